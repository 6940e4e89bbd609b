//! A command's connection to a running cluster, with the means to parse a fault and to resolve its target.

mod chat;

use paxosctl_engine::fault::{NodeSelector, SelectorKind};
use paxosctl_engine::name::server_of;
use paxosctl_engine::plan::{self, Fault, FaultContext, PlanError};
use paxosctl_engine::schedule::{
    ClusterView, ResolveError, ResolvedTarget, injection_rng, resolve_in,
};
use paxosctl_engine::under_test::ServerQuery;
use paxosctl_faults::ServerId;

use super::super::services::ServiceNames;
use crate::cli::{ClusterArg, quoting_hint};
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::membership::ServerEndpoints;
use crate::state::{AnyCluster, Clusters, RawFault, RecordHeader, RunningCluster};
use crate::supervisor::{ClusterStatus, Connection, Report, Request, Response};

pub(super) struct ClusterHandle {
    pub cluster: AnyCluster,
    pub supervisor: Connection,
    pub beginning: RecordHeader,
    /// As of the last query.
    pub status: ClusterStatus,
}

impl ClusterHandle {
    /// # Errors
    /// No such cluster is running.
    pub fn open(
        clusters: &Clusters,
        on: &ClusterArg,
        interrupt: &Interrupt,
    ) -> Result<ClusterHandle, Failure> {
        let Some(cluster) = clusters.open(on.cluster.as_deref(), "`--cluster NAME`")? else {
            return Err(Failure::Cluster(
                "no such cluster is running in this directory; `paxosctl up PLAN -d` starts one"
                    .into(),
            ));
        };
        let mut supervisor = Connection::open(clusters, &cluster, interrupt)?;
        let name = cluster.name();
        let Some(beginning) = clusters.fault_header(name)? else {
            return Err(Failure::Cluster(format!(
                "the fault log of the cluster `{name}` was deleted; restart the cluster with \
                 `paxosctl down {name}` and `paxosctl up`"
            )));
        };
        Ok(ClusterHandle {
            status: supervisor.status()?,
            cluster,
            supervisor,
            beginning,
        })
    }

    /// Accepts a server, one of its processes such as `s1/redis`, a sidecar, or the balancer.
    pub fn has_node(&self, name: &str) -> bool {
        let view = &self.status.view;
        let mut nodes = view.servers.iter().chain(&view.others);
        nodes.any(|node| node == server_of(name))
    }

    pub fn is_chat(&self) -> bool {
        matches!(self.cluster, AnyCluster::Chat(_))
    }

    /// # Errors
    /// The cluster is another system.
    pub fn chat(&self) -> Result<&RunningCluster, Failure> {
        match &self.cluster {
            AnyCluster::Chat(chat) => Ok(chat),
            AnyCluster::Kept(cluster) => Err(Failure::Usage(format!(
                "the cluster `{}` runs an external system; only the Paxos chat supports membership changes",
                cluster.name
            ))),
        }
    }

    /// Endpoints for querying the chat's servers, except those that are down or paused.
    ///
    /// # Errors
    /// The cluster is another system, or has stopped.
    pub fn endpoints(&mut self) -> Result<ServerEndpoints, Failure> {
        self.status = self.supervisor.status()?;
        let absent = self.status.view.paused.union(&self.status.view.down);
        Ok(ServerEndpoints {
            key: self.chat()?.key()?,
            hosts: None,
            places: self.status.addresses.clone(),
            paused: absent.filter_map(|node| node.parse().ok()).collect(),
        })
    }

    /// Queries the current state of the cluster.
    ///
    /// # Errors
    /// The cluster has stopped.
    pub fn view(&mut self) -> Result<ClusterView, Failure> {
        if !self.is_chat() {
            self.status = self.supervisor.status()?;
            return Ok(self.status.view.clone());
        }
        let statuses = self.endpoints()?.statuses();
        let mut view = self.status.view.clone();
        chat::complete_view(&mut view, &statuses);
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
        let mut view = view.clone();
        if fault.spec.selects(&NodeSelector::Ahead) {
            view.ahead = self.locate(None)?.ok();
        }
        let layout = self.beginning.system().layout(self.beginning.servers);
        let mut failure = None;
        let mut locate = |query: &ServerQuery| {
            self.locate(Some(query.clone())).unwrap_or_else(|error| {
                failure = Some(error);
                Err(query.unknown())
            })
        };
        let mut rng = injection_rng(seed, &fault.id, 1);
        let resolved = resolve_in(&fault.spec, &view, &layout, &mut locate, &mut rng);
        failure.map_or(Ok(resolved), Err)
    }

    /// The server that the system's probes name, or the reason that they name none.
    fn locate(&mut self, query: Option<ServerQuery>) -> Result<Result<String, String>, Failure> {
        match self.supervisor.request(&Request::Locate(query))? {
            Response::Located(server) => Ok(server),
            _ => Err(self.supervisor.unexpected_response()),
        }
    }

    /// Sends a request that heals, and waits for its end.
    ///
    /// # Errors
    /// The supervisor refused, or the cluster has stopped.
    pub fn report(&mut self, request: &Request) -> Result<Report, Failure> {
        match self.supervisor.request(request)? {
            Response::Done(report) => Ok(report),
            _ => Err(self.supervisor.unexpected_response()),
        }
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
        let context = match self.cluster {
            AnyCluster::Chat(_) => FaultContext::ChatCluster,
            AnyCluster::Kept(_) => FaultContext::ExternalCluster,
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

    /// Translates a Compose file's service names to server names.
    pub fn with_server_names(&self, raw: &str) -> String {
        let description = self.beginning.system().description();
        description.map_or_else(|| raw.to_owned(), |known| known.with_server_names(raw))
    }
}

/// Formats an error without its position, which is meaningless in generated YAML.
fn format_plan_error(error: &PlanError) -> String {
    match &error.help {
        Some(help) => format!("{}\n  = help: {help}", error.message),
        None => error.message.clone(),
    }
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
