//! The operator's part of a description: the properties of its actions, and the digest of a replica's state.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Command, DROPPED_ARGUMENTS, Description, ProtocolSpec};
use crate::fault::{FaultEffect, FaultSpec};

/// In the `args` of an action that adds a server: a number that differs for each such addition in a run.
pub const JOIN_PLACEHOLDER: &str = "{join}";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Operator {
    /// The actions that are written as maps, and therefore run in the background. [`Description::steps`] has the
    /// commands of all actions.
    pub actions: BTreeMap<String, OperatorAction>,
    pub digest: Option<DigestProbe>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OperatorAction {
    /// The servers on which the action may run at any moment without breaking the system's claims.
    pub safe: Option<SafeTarget>,
    /// The role to which `safe` is limited.
    pub role: Option<String>,
    /// Whether the command is repeated until it succeeds. It then runs in a host that no fault affects.
    pub retry: bool,
    /// Arguments that all servers need in a plan that has this action.
    pub server_args: Vec<String>,
    pub membership: Option<Membership>,
    /// Whether the server may abort or panic during this membership change.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub may_abort: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SafeTarget {
    Any,
    Leader,
    Follower,
}

impl SafeTarget {
    pub(crate) const NAMES: [(&str, SafeTarget); 3] = [
        ("any", SafeTarget::Any),
        ("leader", SafeTarget::Leader),
        ("follower", SafeTarget::Follower),
    ];
}

/// The membership change that an action makes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Membership {
    Remove,
    Add(Rejoin),
    /// Adds a server that does not vote until it is promoted.
    Learner(Rejoin),
    Promote,
}

impl Membership {
    /// `None` unless the change starts a server.
    pub(crate) fn rejoin(&self) -> Option<&Rejoin> {
        match self {
            Membership::Add(rejoin) | Membership::Learner(rejoin) => Some(rejoin),
            Membership::Remove | Membership::Promote => None,
        }
    }
}

/// The way in which a joining server is started.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Rejoin {
    /// Whether it starts with an empty directory.
    pub wipe: bool,
    /// Further arguments of its first process, from then on.
    pub args: Vec<String>,
    /// Whether it starts before the action's command runs, instead of after.
    pub start_first: bool,
}

/// A command whose output is the same on all replicas of a shard once they have converged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DigestProbe {
    pub run: Command,
    /// Whether the check is skipped, instead of inconclusive, if the command gives nothing to compare.
    pub optional: bool,
}

impl DigestProbe {
    pub fn is_built_in(&self) -> bool {
        self.run.0.iter().take(2).eq(["paxosctl", "operate"])
    }
}

impl Operator {
    pub fn membership(&self, action: &str) -> Option<&Membership> {
        self.actions.get(action)?.membership.as_ref()
    }

    /// Whether this action removes a server.
    pub fn removes(&self, action: &str) -> bool {
        self.membership(action) == Some(&Membership::Remove)
    }

    /// The name of the action that adds a removed server again.
    pub fn add_action(&self) -> Option<&str> {
        self.rejoin().map(|(name, _)| name)
    }

    pub(crate) fn rejoin(&self) -> Option<(&str, &Rejoin)> {
        (self.actions.iter()).find_map(|(name, action)| match &action.membership {
            Some(Membership::Add(rejoin)) => Some((name.as_str(), rejoin)),
            _ => None,
        })
    }

    /// Whether some action starts a server that is no member.
    pub(crate) fn can_add(&self) -> bool {
        self.actions.keys().any(|name| self.adds(name))
    }

    /// Whether this action starts a server that is no member.
    pub fn adds(&self, action: &str) -> bool {
        self.membership(action)
            .and_then(Membership::rejoin)
            .is_some()
    }

    /// The name of the action that promotes a learner.
    pub fn promote_action(&self) -> Option<&str> {
        let mut names = self.actions.keys().map(String::as_str);
        names.find(|name| self.membership(name) == Some(&Membership::Promote))
    }

    /// Whether this fault removes a server.
    pub(crate) fn is_removal(&self, spec: &FaultSpec) -> bool {
        matches!(spec.effect(), FaultEffect::Step(action) if self.removes(&action))
    }
}

impl Description {
    /// This description, with the `server_args` of these actions.
    pub fn for_actions(&self, actions: &[String]) -> Description {
        let mut description = self.clone();
        for (name, action) in &self.operator.actions {
            if action.server_args.is_empty() || !actions.contains(name) {
                continue;
            }
            let spec = self.server_spec(action.role.as_deref().unwrap_or("s1"));
            let process = spec.start.first().map_or("", |process| &process.name);
            let append = |it: &mut Description| it.append_arguments(process, &action.server_args);
            match &action.role {
                Some(role) => description.edit_role(role, append),
                None => append(&mut description),
            }
        }
        description
    }

    /// The reason that an action cannot work in a cluster of these `servers`, and its help. The servers for which `rejoins` holds
    /// are added again.
    pub fn action_problem(
        &self,
        name: &str,
        servers: &[String],
        rejoins: &dyn Fn(&str) -> bool,
    ) -> Option<(&'static str, &'static str)> {
        let action = self.operator.actions.get(name)?;
        let rejoin = match &action.membership {
            Some(Membership::Remove) => self.operator.rejoin().map(|(_, it)| it),
            other => other.as_ref().and_then(Membership::rejoin),
        };
        let has_join_args = rejoin.is_some_and(|it| !it.args.is_empty());
        let is_nats = ProtocolSpec::from_command(&self.client).is_some_and(|it| it.name == "nats");
        let needs_account = is_nats
            && action
                .server_args
                .iter()
                .any(|it| it.ends_with("/operator.conf"));
        for server in servers.iter().filter(|it| {
            action.role.is_none() || action.role == self.role_of(it).map(|role| role.name)
        }) {
            let spec = self.server_spec(server);
            let gets_arguments =
                !action.server_args.is_empty() || (has_join_args && rejoins(server));
            for first in [&spec.start]
                .into_iter()
                .chain(&spec.restart)
                .filter_map(|all| all.first())
            {
                if gets_arguments && first.command.drops_arguments() {
                    return Some(DROPPED_ARGUMENTS);
                }
                let mut options = first
                    .command
                    .0
                    .iter()
                    .filter_map(|it| it.strip_prefix('-')?.split('=').next());
                if needs_account
                    && options.any(|it| ["user", "auth"].contains(&it.trim_start_matches('-')))
                {
                    return Some((
                        "it needs a system account, which NATS does not allow together with `--user` or `--auth`",
                        "list the login in nats.conf instead, with `files`: authorization { users: [{user: app, password: …}] }",
                    ));
                }
            }
        }
        None
    }

    /// Whether this is the command of the digest or of a background action.
    pub fn is_operator_command(&self, command: &Command) -> bool {
        let actions = self.operator.actions.keys();
        let commands = actions.filter_map(|name| self.steps.get(name));
        let digest = self.operator.digest.iter().map(|digest| &digest.run);
        commands.chain(digest).any(|known| known == command)
    }
}
