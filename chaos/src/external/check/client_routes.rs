//! Finds the clients that cannot fail over, and the times at which faults cut them off from their servers.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_judge::workloads::Operation;

use super::Context;
use crate::check::Gap;
use crate::plan::TrafficAction;
use crate::schedule::assigned_server;
use crate::system::ProtocolSpec;

/// Sorted by their start.
type Spans = Vec<(u64, u64)>;

/// The times at which one client may have been cut off while a quorum existed. All are empty if it can fail over.
#[derive(Default)]
pub(super) struct Cuts {
    pub by_server: BTreeMap<String, Spans>,
    pub from_all: Spans,
    pub from_any: Spans,
    /// Other servers may answer the client. It is then unknown which server a request went to first, and whether the client needs its own.
    pub is_redirected: bool,
}

/// Computes each client's cuts when they are first needed.
pub(super) struct ClientRoutes<'a> {
    context: &'a Context<'a>,
    by_client: BTreeMap<u32, Cuts>,
}

impl<'a> ClientRoutes<'a> {
    pub fn new(context: &'a Context<'a>) -> Self {
        ClientRoutes {
            context,
            by_client: BTreeMap::new(),
        }
    }

    /// The cuts of an operation's client, and those of its own server, which only a success names.
    pub fn cuts(&mut self, operation: &Operation) -> (&Cuts, Option<&Spans>) {
        let history = &self.context.history.asked;
        let entry = self.by_client.entry(history.client_index(operation));
        let cuts =
            entry.or_insert_with_key(|it| client_cuts(self.context, *it).unwrap_or_default());
        (
            cuts,
            history
                .server(operation)
                .filter(|_| !cuts.is_redirected)
                .and_then(|it| cuts.by_server.get(it)),
        )
    }
}

fn client_cuts(context: &Context, index: u32) -> Option<Cuts> {
    let history = &context.history.asked;
    let client = &history.clients[index as usize];
    let servers = pinned_servers(context, client)?;
    let own = history
        .operations
        .iter()
        .filter(|it| history.client_index(it) == index);
    let is_redirected = context.is_sharded()
        || own
            .filter_map(|it| history.server(it))
            .any(|it| !servers.contains(it));
    let via = |uses: &dyn Fn(&str) -> bool| -> Spans {
        let spans = context.connectivity.unavailable_spans_via(client, uses);
        spans
            .into_iter()
            .flat_map(|(from_us, to_us)| Gap { from_us, to_us }.without(&context.gaps.no_quorum))
            .map(|it| (it.from_us, it.to_us))
            .collect()
    };
    let mut cuts = Cuts {
        from_all: via(&|it| servers.contains(it)),
        is_redirected,
        ..Cuts::default()
    };
    for server in servers {
        let spans = via(&|it| it == server);
        cuts.from_any.extend(&spans);
        cuts.by_server.insert(server, spans);
    }
    cuts.from_any.sort_unstable();
    Some(cuts)
}

/// The only servers that a client's command lets it use.
fn pinned_servers(context: &Context, client: &str) -> Option<BTreeSet<String>> {
    let command = &context.plan.system.description()?.client;
    let option = |flag| command.0.iter().skip_while(|it| *it != flag).nth(1);
    let addresses = match ProtocolSpec::from_command(command) {
        Some(_) if option("--talk-to").is_some_and(|it| it == "leader") => return None,
        Some(_) => option("--own")?.clone(),
        None => command.0.join(" "),
    };
    let all = context.history.header.servers.iter();
    let mut servers = BTreeSet::from_iter(
        all.filter(|it| addresses.contains(&format!("{{{it}.")))
            .cloned(),
    );
    if addresses.contains("{server:") {
        servers.extend(assigned_servers(context, client));
    }
    (!servers.is_empty() && !addresses.contains("{servers")).then_some(servers)
}

fn assigned_servers(context: &Context, client: &str) -> Vec<String> {
    if let Some(server) = context.plan.cluster.own_servers.get(client) {
        return vec![server.to_string()];
    }
    let sessions = context.plan.traffic.iter().find_map(|it| match &it.what {
        TrafficAction::Load { name, load } if name == client => Some(load.clients),
        _ => None,
    });
    let (servers, seed) = (
        context.connectivity.layout.client_servers(),
        context.history.header.seed,
    );
    (0..sessions.unwrap_or(1))
        .take(servers.len())
        .filter_map(|process| assigned_server(&servers, seed, client, process))
        .map(|it| it.to_string())
        .collect()
}
