//! The system under exploration, and the part of a plan's text that all its runs share.

use std::path::Path;
use std::time::Duration;

use super::candidate::Candidate;
use super::candidate::fault::PlannedFault;
use super::kinds::is_claimed;
use paxosctl_engine::fault::{NodeSelector, Pick};
use paxosctl_engine::plan::emit::{self, quoted};
use paxosctl_engine::plan::{DiskKind, Expect, Plan, RandomFaults, Requirement, TrafficAction};
use paxosctl_engine::system::{CommandRole, Description};
use paxosctl_engine::workload::{Model, ModelExt};

/// The system to explore, with its settings.
#[derive(Debug, Clone)]
pub struct Subject {
    /// Whether the runs are in virtual time.
    pub is_simulated: bool,
    pub(super) base: Plan,
    /// The `random` blocks of the user's plan, which no run uses.
    random: Vec<RandomFaults>,
    /// The value of `system` in generated plans. `None` if the user gave a plan, whose own settings are then written.
    system: Option<String>,
    /// The workloads and cluster sizes to try. The first of each is the default.
    pub(super) workloads: Vec<Model>,
    pub(super) sizes: Vec<u16>,
}

/// The share of the runs that a workload gets.
pub(super) fn weight(workload: Model) -> u32 {
    workload.spec().search.weight
}

impl Subject {
    /// A system without a plan. `base` is a plan for it without traffic, and `file` its description, unless it is built in.
    pub fn system(base: Plan, file: Option<&Path>) -> Subject {
        let system = match file {
            Some(file) => quoted(&file.display().to_string()),
            None => base.system.name().to_owned(),
        };
        let description = base.system.description();
        let mut workloads = description.map_or(Vec::new(), |known| known.workloads.clone());
        // A description that names no workloads allows all, but its client need not implement them.
        if workloads.is_empty() || workloads == Model::ALL {
            workloads = vec![base.workload];
        }
        let mut sizes = vec![base.cluster.servers];
        if base.cluster.servers == 3 && description.is_none_or(is_resizable) {
            // Some quorum bugs need a majority of more than two servers, or an even number of servers.
            sizes.extend([5, 4]);
            // A single server commits without a round trip, and two have no server to spare.
            sizes.extend(description.map_or(&[][..], |_| &[2, 1]));
        }
        Subject {
            is_simulated: false,
            base,
            random: Vec::new(),
            system: Some(system),
            workloads,
            sizes,
        }
    }

    /// A plan as the starting point. Its system, workload, claim, cluster, loads and `settle` are kept.
    pub fn plan(mut base: Plan) -> Subject {
        base.name = "explore".to_owned();
        base.seed = None;
        base.expect = Expect::default();
        let random = std::mem::take(&mut base.random);
        // Concurrent runs cannot share ports.
        (base.cluster.balancer_port, base.cluster.server_port) = (None, None);
        // Single operations assert results that hold only under the plan's own faults.
        let traffic = &mut base.traffic;
        traffic.retain(|item| matches!(item.what, TrafficAction::Load { .. }));
        // The generators aim faults at all servers.
        if base.cluster.members.take().is_some() {
            base.faults.clear();
        }
        let mut kinds = base.faults.iter().map(|fault| fault.spec.kind);
        if !kinds.all(|kind| is_claimed(&base.system, kind) && !super::kinds::is_destructive(kind))
        {
            base.faults.clear();
        }
        Subject {
            is_simulated: false,
            random,
            system: None,
            workloads: vec![base.workload],
            sizes: vec![base.cluster.servers],
            base,
        }
    }

    /// Uses only this workload.
    ///
    /// # Errors
    /// The workloads that the system or the plan offers instead.
    pub fn restrict_workload(&mut self, name: &str) -> Result<(), Vec<&'static str>> {
        let offered = match (self.base.system.description(), &self.system) {
            (None, _) => &[][..],
            (Some(description), Some(_)) => &description.workloads,
            (Some(_), None) => &self.workloads,
        };
        let found = offered.iter().find(|model| model.as_str() == name);
        let names = || {
            offered
                .iter()
                .map(|model| model.as_str())
                .collect::<Vec<_>>()
        };
        self.workloads = vec![*found.ok_or_else(names)?];
        Ok(())
    }

    /// Uses only this number of servers.
    pub fn restrict_servers(&mut self, servers: u16) {
        self.base.cluster.servers = servers;
        self.sizes = vec![servers];
    }

    /// The plan whose system is explored.
    pub fn base(&self) -> &Plan {
        &self.base
    }

    /// [`Subject::base`] with the `random` blocks of the user's plan, whose ports are part of the system's checksum.
    pub fn base_with_random(&self) -> Plan {
        Plan {
            random: self.random.clone(),
            ..self.base.clone()
        }
    }

    /// The longest startup timeout of the servers.
    pub(super) fn start_limit(&self) -> Duration {
        let description = self.base.system.description();
        let limits = description.into_iter().flat_map(|known| {
            let servers = self.base.servers().into_iter();
            servers.map(|server| known.server_spec(&server).ready_within)
        });
        limits.max().unwrap_or_default()
    }

    /// Whether the description spares a majority of a single server, which no fault can do.
    pub fn spares_its_only_server(&self) -> bool {
        self.spares_majority() && self.sizes[0] == 1
    }

    /// Whether faults can target the leader, which needs a probe, and that no server is spared.
    pub(super) fn has_leader(&self) -> bool {
        let description = self.base.system.description();
        description.is_none_or(|known| known.leader.is_some())
            && self.spared(self.sizes[0]).is_empty()
    }

    /// The servers of the groups that tolerate no failure.
    pub(super) fn intolerant(&self, servers: u16) -> Vec<String> {
        let layout = self.base.system.layout(servers);
        let mut names = self.servers(servers);
        names.retain(|name| !layout.has_quorums(|server| server != name));
        names
    }

    /// The servers that `spare: majority` excludes from faults.
    pub(super) fn spared(&self, servers: u16) -> Vec<String> {
        match self.spares_majority() {
            true => self.intolerant(servers),
            false => Vec::new(),
        }
    }

    /// Whether servers have output and files that triggers can watch.
    pub(super) fn is_observable(&self) -> bool {
        let system = &self.base.system;
        system.description().is_some() && system.maelstrom().is_none()
    }

    /// Whether a load command runs throughout, and so has no operations.
    pub(super) fn has_long_load(&self) -> bool {
        let description = self.base.system.description();
        let mut commands = description.into_iter().flat_map(|it| &it.commands.named);
        commands.any(|command| command.role == CommandRole::LongLoad)
    }

    /// The servers that have a previous release.
    pub(super) fn upgradable(&self, servers: u16) -> Vec<String> {
        let mut names = self.servers(servers);
        names.retain(|it| {
            self.base
                .system
                .description()
                .and_then(|known| known.previous_of(it))
                .is_some()
        });
        names
    }

    pub(super) fn allows_downgrade(&self) -> bool {
        self.base
            .system
            .description()
            .and_then(|it| it.previous.as_ref())
            .is_some_and(|it| it.downgrade)
    }

    pub(super) fn spares_majority(&self) -> bool {
        self.base.system.spares_majority()
    }

    /// Targets within each role, if the servers have roles or shards. Groups with a `spared` server are left out.
    pub(super) fn role_targets(&self, servers: u16, spared: &[String]) -> Vec<NodeSelector> {
        let layout = self.base.system.layout(servers);
        let mut targets = Vec::new();
        for group in layout.groups.iter().filter(|_| layout.groups.len() > 1) {
            if spared.iter().any(|server| group.contains(server)) {
                continue;
            }
            let pick = if group.has_leader {
                Pick::Leader
            } else {
                Pick::Random(1)
            };
            targets.push(NodeSelector::of_group(pick, &group.name));
        }
        targets
    }

    /// The server names of a cluster of this size.
    pub(super) fn servers(&self, count: u16) -> Vec<String> {
        let mut plan = self.base.clone();
        plan.cluster.servers = count;
        plan.servers()
    }

    /// The parts of a candidate's plan: the system, the cluster, the faults, and the loads of the user's plan.
    pub(super) fn parts(&self, candidate: &Candidate) -> emit::Parts {
        let mut plan = self.base.clone();
        plan.cluster.servers = candidate.servers;
        plan.cluster.members = candidate.members;
        let has_shortcuts =
            || serde_json::to_string(&plan.system).is_ok_and(|text| text.contains("{shortcuts}"));
        plan.cluster.takes_shortcuts |= candidate.takes_shortcuts && has_shortcuts();
        plan.faults.retain(|_| candidate.has_own_faults);
        plan.faults
            .extend(candidate.faults.iter().map(PlannedFault::to_fault));
        plan.cluster.disk = plan
            .cluster
            .disk
            .or(candidate.is_breakable.then_some(DiskKind::Breakable));
        (plan.release, plan.fail_fast) = (candidate.release, self.is_observable());
        if !plan.required_events().is_empty() {
            // They are required of the search, and not of each run.
            plan.events.own.required.clear();
            plan.events.requirement = Requirement::Waived;
        }
        if let Some((_, failing)) = &candidate.inherited {
            plan.prepare_for.clone_from(&failing.prepare_for);
        }
        let length = candidate.rounded_length();
        for item in &mut plan.traffic {
            if let TrafficAction::Load { load, .. } = &mut item.what {
                (item.at, load.lasts) = (Duration::ZERO, length);
                load.burst = load
                    .burst
                    .filter(|burst| u128::from(burst.every_ms) < length.as_millis());
            }
        }
        let mut parts = emit::Parts::of(&plan);
        if let Some(system) = self
            .system
            .as_ref()
            .filter(|_| plan.system.description().is_some())
        {
            parts.system = format!(
                "system: {system}\nworkload: {}\n",
                candidate.workload.as_str()
            );
        }
        parts
    }
}

/// Whether keys have different leaders in a cluster of this size.
pub(super) fn is_sharded(plan: &Plan, servers: u16) -> bool {
    let layout = plan.system.layout(servers);
    layout.has_key_leaders || layout.groups.iter().any(|group| group.shard.is_some())
}

/// Whether the description works for any number of servers: it derives its peers from a list, and names none itself.
fn is_resizable(description: &Description) -> bool {
    let text = serde_json::to_string(description).unwrap_or_default();
    let lists_peers =
        !description.lists.is_empty() || text.contains("{servers") || text.contains("{others");
    let names_a_server = ["{s2", "{s3", "s3:", "10.77."];
    lists_peers
        && description.only.is_empty()
        && description.server_count().is_none()
        && !description.survives.spare_majority
        && !names_a_server.iter().any(|name| text.contains(name))
}
