//! Runs the `once_ready` command of each role or shard.

use std::time::Duration;

use paxosctl_engine::system::Command;

use crate::backend::external::error::StartError;
use crate::backend::external::host::Exec;
use crate::backend::external::node_map::NodeMap;
use crate::backend::external::server::Server;
use crate::backend::external::startup_progress::NotReadyInfo;
use crate::clock::monotonic;

/// Pause before a command that failed is run again.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The `once_ready` command of one replication group, until it has succeeded.
#[derive(Debug)]
pub(super) struct GroupSetup {
    group: String,
    role: String,
    /// Index of the server that runs the command.
    first: usize,
    command: Command,
    exec: Option<Exec>,
    retry_at: Duration,
    /// Set when the command first runs.
    deadline: Option<Duration>,
    last_failure: String,
}

impl GroupSetup {
    /// The steps of all groups whose role has a `once_ready` command.
    pub fn all(map: &NodeMap) -> Vec<GroupSetup> {
        let groups = map.layout.groups.iter();
        let commands = groups.flat_map(|group| {
            let role = map.description.role(&group.role).unwrap_or_default();
            let of_part = role.part.filter(|_| group.shard.unwrap_or(1) == 1);
            let commands = [role.once_ready, of_part.and_then(|part| part.once_ready)];
            let commands = commands.into_iter().flatten();
            commands.map(move |command| (group, command))
        });
        let setups = commands.filter_map(|(group, command)| {
            Some(GroupSetup {
                group: group.name.clone(),
                role: group.role.clone(),
                first: map.servers.iter().position(|it| group.contains(&it.name))?,
                command,
                exec: None,
                retry_at: Duration::ZERO,
                deadline: None,
                last_failure: String::new(),
            })
        });
        setups.collect()
    }

    pub fn role(&self) -> &str {
        &self.role
    }

    /// The progress message, once the command has run.
    pub fn waiting(&self) -> Option<NotReadyInfo> {
        let what = format!("`once_ready` of {} to succeed", self.group);
        self.deadline
            .map(|_| NotReadyInfo::new(&what, &self.last_failure))
    }

    /// Runs or retries the command. Returns whether the group is set up.
    ///
    /// # Errors
    /// The command still fails after the role's `within`.
    pub fn advance(&mut self, servers: &mut [Server], map: &NodeMap) -> Result<bool, StartError> {
        let server = &mut servers[self.first];
        if server.has_earlier_data {
            return Ok(true);
        }
        let timeout = server.spec.ready_within;
        let deadline = *self.deadline.get_or_insert(monotonic() + timeout);
        let Some(exec) = &mut self.exec else {
            if monotonic() >= self.retry_at {
                self.exec = Some(server.exec(&self.command, map, timeout)?);
            }
            return Ok(false);
        };
        let Some(done) = exec.try_wait(&mut server.sandbox) else {
            return Ok(false);
        };
        let Err(reason) = done.outcome() else {
            return Ok(true);
        };
        if monotonic() > deadline {
            let node = format!("{} ({})", server.name, self.group);
            return Err(done.step_error(&node, "once_ready"));
        }
        (self.exec, self.last_failure) = (None, reason);
        self.retry_at = monotonic() + RETRY_PAUSE;
        Ok(false)
    }
}
