//! A command's locked handle on a running cluster: its active manual faults, and the means to inject more.

mod chat;
mod external;

use paxosctl_engine::fault::{NodeSelector, SelectorKind};
use paxosctl_engine::history::micros;
use paxosctl_engine::plan::{self, Fault, FaultContext, PlanError};
use paxosctl_engine::schedule::{
    ClusterView, ResolveError, ResolvedTarget, injection_rng, resolve_in,
};
use paxosctl_engine::under_test::{Action, NodeChange, ServerQuery};
use paxosctl_tables::ServerId;

use super::super::services::ServiceNames;
use super::disks::DiskSupport;
use crate::program::cli::quoting_hint;
use crate::program::clock::monotonic;
use crate::program::exit::Failure;
use crate::program::interrupt::Interrupt;
use crate::program::process::Identity;
use crate::program::state::{
    ActiveFaults, AnyCluster, Clusters, FaultRecord, Lock, RawFault, RecordHeader,
};
pub(super) use chat::ChatControl;
use external::ExternalControl;

/// Handle on a running cluster. The cluster's lock is held until it is dropped.
pub(super) struct ClusterHandle<'a> {
    clusters: &'a Clusters,
    pub name: String,
    pub in_force: ActiveFaults,
    control: ClusterControl,
    pub beginning: RecordHeader,
    _lock: Lock,
}

/// Backend-specific executor of actions.
enum ClusterControl {
    Chat(Box<ChatControl>),
    External(Box<ExternalControl>),
}

/// Start and end time of one step, for its record.
pub(super) struct ActionTimes {
    pub at_us: u64,
    pub done_us: u64,
}

impl<'a> ClusterHandle<'a> {
    /// # Errors
    /// No such cluster is running, or another command holds its lock.
    pub fn open(
        clusters: &'a Clusters,
        name: Option<&str>,
        interrupt: &Interrupt,
    ) -> Result<ClusterHandle<'a>, Failure> {
        let hint = "`--cluster NAME`";
        let Some(picked) = clusters.pick(name, hint)? else {
            return Err(Failure::Cluster(
                "no such cluster is running in this directory; `paxosctl up PLAN -d` starts one"
                    .into(),
            ));
        };
        let name = picked.name();
        let lock = clusters.lock_waiting(name)?;
        let (control, in_force, beginning) = match clusters.any(name)? {
            None => {
                return Err(Failure::Cluster(format!(
                    "the cluster `{name}` was stopped by another command"
                )));
            }
            Some(AnyCluster::Chat(cluster)) => {
                let in_force = clusters.load_active_faults(name)?;
                let beginning = record_header(clusters, name, || RecordHeader::now(&cluster))?;
                let chat = ChatControl::open(clusters, *cluster, &in_force, interrupt)?;
                (ClusterControl::Chat(Box::new(chat)), in_force, beginning)
            }
            Some(AnyCluster::Kept(cluster)) => {
                let (external, in_force) = ExternalControl::open(clusters, &cluster, interrupt)?;
                let Some((beginning, _)) = clusters.fault_records(name)? else {
                    return Err(Failure::Cluster(format!(
                        "the fault log of the cluster `{name}` was deleted; restart the cluster with \
                         `paxosctl down {name}` and `paxosctl up`"
                    )));
                };
                (
                    ClusterControl::External(Box::new(external)),
                    in_force,
                    beginning,
                )
            }
        };
        Ok(ClusterHandle {
            clusters,
            name: name.to_owned(),
            in_force,
            control,
            beginning,
            _lock: lock,
        })
    }

    pub fn has_node(&self, name: &str) -> bool {
        match &self.control {
            ClusterControl::Chat(chat) => chat.has_node(name),
            ClusterControl::External(external) => external.has_node(name),
        }
    }

    /// PID of the foreground `up`, if the nodes exit with that process and a node started from here would not.
    pub fn foreground(&self) -> Option<u32> {
        match &self.control {
            ClusterControl::Chat(chat) => chat.foreground(),
            ClusterControl::External(_) => None,
        }
    }

    /// # Errors
    /// The cluster runs in the foreground: its nodes exit with that process, but a node started from here would not.
    pub fn refuse_foreground(&self) -> Result<(), Failure> {
        match self.foreground() {
            None => Ok(()),
            Some(pid) => Err(Failure::Usage(format!(
                "the cluster `{}` runs in the foreground (pid {pid}); nodes of the Paxos chat can be \
                 restarted only after `paxosctl up -d` or `paxosctl up --watch`",
                self.name
            ))),
        }
    }

    /// The chat, for membership changes.
    ///
    /// # Errors
    /// The cluster is another system.
    pub fn chat(&mut self) -> Result<&mut ChatControl, Failure> {
        match &mut self.control {
            ClusterControl::Chat(chat) => Ok(chat),
            ClusterControl::External(_) => Err(not_a_chat(&self.name)),
        }
    }

    /// Releases the lock for other commands, and returns the chat for further monitoring.
    ///
    /// # Errors
    /// The cluster is another system.
    pub fn unlock(self) -> Result<Box<ChatControl>, Failure> {
        match self.control {
            ClusterControl::Chat(chat) => Ok(chat),
            ClusterControl::External(_) => Err(not_a_chat(&self.name)),
        }
    }

    /// Starts a server that is to join, unless it is already running.
    ///
    /// # Errors
    /// The server does not start.
    pub fn start_joining_server(&mut self, server: ServerId) -> Result<(), Failure> {
        let clusters = self.clusters;
        let started = self.chat()?.start_joining_server(server);
        // Record the member, so that a restart of the cluster includes it.
        clusters.record_member(&self.name, server, true)?;
        let unreleased = self.chat()?.save_processes(clusters)?;
        started.and(unreleased.map_or(Ok(()), Err))
    }

    /// Terminates a server and moves its log aside.
    ///
    /// # Errors
    /// The server does not exit, or its directory cannot be changed.
    pub fn wipe_disk(&mut self, server: ServerId) -> Result<(), Failure> {
        self.chat()?.wipe_disk(server)
    }

    /// Terminates a removed server and moves its directory aside.
    ///
    /// # Errors
    /// The server does not exit, or a file cannot be changed.
    pub fn retire_server(&mut self, server: ServerId) -> Result<(), Failure> {
        let clusters = self.clusters;
        clusters.record_member(&self.name, server, false)?;
        self.chat()?.retire_server(clusters, server)
    }

    /// The supervisor process with which the whole cluster exits, if there is one.
    pub fn supervisor(&self) -> Option<Identity> {
        match &self.control {
            ClusterControl::Chat(_) => None,
            ClusterControl::External(external) => Some(external.supervisor),
        }
    }

    /// The disk faults that the servers' storage supports.
    pub fn disks(&self) -> DiskSupport {
        match &self.control {
            ClusterControl::Chat(chat) => DiskSupport::ChatWal {
                can_roll_back: chat.can_roll_back(),
            },
            ClusterControl::External(external) => external.disks,
        }
    }

    /// Queries the current state of the cluster.
    ///
    /// # Errors
    /// The cluster has stopped.
    pub fn view(&mut self) -> Result<ClusterView, Failure> {
        let view = match &mut self.control {
            ClusterControl::Chat(chat) => chat.view(),
            ClusterControl::External(external) => external.view()?,
        };
        if self.in_force.track_crashes(&view.down) {
            // A one-shot rule must be gone before the crashed servers restart.
            let rules = self.in_force.disk_rules();
            self.apply([Action::Machine { rules }])?;
        }
        Ok(view)
    }

    /// Adds the information that only this fault's selector needs.
    ///
    /// # Errors
    /// The cluster has stopped.
    pub fn view_for(
        &mut self,
        fault: &Fault,
        mut view: ClusterView,
    ) -> Result<ClusterView, Failure> {
        if let ClusterControl::External(external) = &mut self.control
            && fault.spec.selects(&NodeSelector::Ahead)
        {
            view.ahead = external.ahead()?;
        }
        Ok(view)
    }

    /// Resolves a fault's selector. The inner error is the reason that it matches no node at the moment.
    ///
    /// # Errors
    /// The cluster has stopped.
    pub fn resolve(
        &mut self,
        fault: &Fault,
        view: &ClusterView,
        seed: u64,
    ) -> Result<Result<ResolvedTarget, ResolveError>, Failure> {
        let layout = self.beginning.system().layout(self.beginning.servers);
        let mut failure = None;
        let mut locate = |query: &ServerQuery| match &mut self.control {
            ClusterControl::Chat(_) => Err(query.unknown()),
            ClusterControl::External(external) => external.locate(query).unwrap_or_else(|error| {
                failure = Some(error);
                Err(query.unknown())
            }),
        };
        let mut rng = injection_rng(seed, &fault.id, 1);
        let resolved = resolve_in(&fault.spec, view, &layout, &mut locate, &mut rng);
        failure.map_or(Ok(resolved), Err)
    }

    /// Parses a command-line fault with the plan parser.
    ///
    /// # Errors
    /// The fault would be invalid in a plan too.
    pub fn parse_fault(
        &self,
        raw: &RawFault,
        duration: Option<(&str, &str)>,
        view: &ClusterView,
    ) -> Result<Fault, Failure> {
        let duration = duration.map_or_else(String::new, |(key, length)| {
            let length = serde_json::to_string(length).expect("text is JSON");
            format!("{key}: {length}, ")
        });
        let text = format!(
            "{{at: 0s, {duration}{}}}",
            raw.yaml(std::slice::from_ref(&raw.on))
        );
        // Use the highest ID, not the count: some IDs may belong to removed servers.
        let servers = view.servers.iter().filter_map(|name| name.parse().ok());
        let servers = servers.map(|ServerId(number)| number).max().unwrap_or(0);
        let context = match self.control {
            ClusterControl::Chat(_) => FaultContext::ChatCluster,
            ClusterControl::External(_) => FaultContext::ExternalCluster,
        };
        let system = self.beginning.system();
        plan::parse_fault_in(context, &text, system, servers, &view.clients).map_err(|errors| {
            let errors: Vec<String> = errors.errors.iter().map(format_plan_error).collect();
            Failure::Usage(self.explain_target(raw, errors.join("\nerror: ")))
        })
    }

    /// Improves a parse error whose cause is specific to the command line.
    fn explain_target(&self, raw: &RawFault, error: String) -> String {
        let services = ServiceNames::new(self.beginning.system().description());
        let words = raw.on.split([' ', ',', '|', '<', '>', '(', ')']);
        let mut words = words.map(|word| word.trim_matches('-'));
        let layout = self.beginning.system().layout(self.beginning.servers);
        let runs_once = |word: &&str| {
            services
                .sidecars(word)
                .iter()
                .any(|it| !layout.is_sidecar(it))
        };
        if let Some(name) = words.find(runs_once) {
            return format!("`{name}` is a sidecar that runs once, so no fault can target it");
        }
        match raw.fault_kind() {
            // `partition s1 | s2` without quotes passes only `s1`.
            Some(kind)
                if kind.target == SelectorKind::Groups
                    && raw.on.split(',').all(|node| self.has_node(node)) =>
            {
                format!("{error}\n  = help: {}", quoting_hint(kind))
            }
            _ => error,
        }
    }

    /// The log of manual faults and their healing.
    ///
    /// # Errors
    /// The log cannot be read.
    pub fn records(&self) -> Result<Vec<FaultRecord>, Failure> {
        let log = self.clusters.fault_records(&self.name)?;
        Ok(log.map(|(_, records)| records).unwrap_or_default())
    }

    /// Translates a Compose file's service names to server names.
    pub fn with_server_names(&self, raw: &str) -> String {
        let description = self.beginning.system().description();
        description.map_or_else(|| raw.to_owned(), |known| known.with_server_names(raw))
    }

    /// Applies actions in order and returns all observed changes.
    ///
    /// # Errors
    /// An action failed.
    pub fn apply(
        &mut self,
        actions: impl IntoIterator<Item = Action>,
    ) -> Result<(Vec<NodeChange>, ActionTimes), Failure> {
        let at_us = self.now_us();
        let mut changes = Vec::new();
        let mut first_error = None;
        for action in actions {
            let applied = match &mut self.control {
                ClusterControl::Chat(chat) => chat.apply(&action),
                ClusterControl::External(external) => external.apply(action, &self.in_force),
            };
            match applied {
                Ok(effect) => changes.extend(effect.changes),
                Err(failure) => {
                    first_error = Some(failure);
                    break;
                }
            }
        }
        let done_us = self.now_us();
        if let ClusterControl::Chat(chat) = &mut self.control {
            let unreleased = chat.save_processes(self.clusters)?;
            first_error = first_error.or(unreleased);
        }
        match first_error {
            Some(failure) => Err(failure),
            None => Ok((changes, ActionTimes { at_us, done_us })),
        }
    }

    /// Saves the record of a step and the faults that are now active.
    ///
    /// # Errors
    /// A file cannot be written, or the cluster has stopped.
    pub fn save(&mut self, record: &FaultRecord) -> Result<(), Failure> {
        match &mut self.control {
            ClusterControl::Chat(_) => self
                .clusters
                .store_active_faults(&self.name, &self.in_force)?,
            ClusterControl::External(external) => external.save_active_faults(&self.in_force)?,
        }
        self.clusters.append_fault_record(&self.name, record)
    }

    pub fn now_us(&self) -> u64 {
        micros(monotonic()).saturating_sub(self.beginning.ready_us)
    }
}

fn not_a_chat(name: &str) -> Failure {
    Failure::Usage(format!(
        "the cluster `{name}` runs an external system; only the Paxos chat supports membership changes"
    ))
}

/// Formats an error without its position, which is meaningless in generated YAML.
fn format_plan_error(error: &PlanError) -> String {
    match &error.help {
        Some(help) => format!("{}\n  = help: {help}", error.message),
        None => error.message.clone(),
    }
}

/// Returns the header of the fault record, with the time the cluster became ready. A deleted record is started anew.
fn record_header(
    clusters: &Clusters,
    name: &str,
    now: impl FnOnce() -> RecordHeader,
) -> Result<RecordHeader, Failure> {
    if let Some((beginning, _)) = clusters.fault_records(name)? {
        return Ok(beginning);
    }
    let beginning = now();
    clusters.begin_fault_records(&beginning)?;
    Ok(beginning)
}
#[cfg(test)]
mod tests {
    use paxosctl_engine::system::System;

    use super::*;

    #[test]
    fn absent_client_is_distinguished_from_misspelled_name() {
        let error_for = |clients: &[String]| {
            let item = "{at: 0s, kill: \"server-of(ann)\"}";
            let errors =
                plan::parse_fault_in(FaultContext::ChatCluster, item, &System::Chat, 3, clients)
                    .expect_err("nobody of this name");
            format_plan_error(&errors.errors[0])
        };
        let absent = "ann is not in the chat now; join with: paxosctl chat --name ann";
        assert_eq!(error_for(&[]), absent);
        assert_eq!(error_for(&["somebody".into()]), absent);
        assert_eq!(
            error_for(&["anna".into()]),
            "unknown client `ann`\n  = help: did you mean `anna`?"
        );
    }
}
