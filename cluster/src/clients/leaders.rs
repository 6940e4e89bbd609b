//! Leader discovery by polling the servers, once or continuously.

use std::cell::Cell;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::address::Address;
use super::login::is_refusal;
use super::protocol::Protocol;
use super::task::erased;

/// Timeout for asking one server for the leader.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
/// Time to wait for further responses once a leader is known, since they may name a newer leader.
const GRACE: Duration = Duration::from_millis(100);
/// Polling interval while tracking the leader. Among three servers, a change is detected within 100 ms.
const POLL_INTERVAL: Duration = Duration::from_millis(80);
/// Polling interval for the leader itself. It can be longer because the other servers report a new leader.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(300);
/// If this environment variable is set, all intervals are longer by this factor.
pub(crate) const SLOW_POLLS_ENV: &str = "PAXOSCTL_SLOW_POLLS";
pub(crate) const SLOW_POLLS_FACTOR: u32 = 4;

/// One server's view of the leader.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LeaderView {
    /// Id of this server in such views, if they do not use addresses.
    pub me: Option<String>,
    /// Id or address of the leader.
    pub leader: Option<String>,
    /// A higher term means a newer leader.
    pub term: u64,
}

/// The latest view of each witness: a server or sentinel that is asked for the leader.
#[derive(Debug)]
pub struct LeaderViews {
    servers: Rc<[Address]>,
    /// Id of each server, known once it has responded.
    names: Vec<Option<String>>,
    views: Vec<Option<LeaderView>>,
}

impl LeaderViews {
    pub fn new(servers: Rc<[Address]>, witnesses: usize) -> LeaderViews {
        LeaderViews {
            names: vec![None; servers.len()],
            views: vec![None; witnesses],
            servers,
        }
    }

    /// Records a witness's view, or `None` if it stopped responding.
    pub fn record(&mut self, witness: usize, view: Option<LeaderView>) {
        if let Some(LeaderView { me: Some(me), .. }) = &view {
            self.names[witness] = Some(me.clone());
        }
        self.views[witness] = view;
    }

    /// Index of the server that leads in the highest term. Among equal terms, the server named by the most views wins.
    pub fn leader(&self) -> Option<usize> {
        let views = self.views.iter().flatten();
        let claims: Vec<(&str, u64)> = views
            .filter_map(|view| Some((view.leader.as_deref()?, view.term)))
            .collect();
        let newest = claims.iter().map(|&(_, term)| term).max()?;
        let claims = claims.iter().filter(|&&(_, term)| term == newest);
        let leaders: Vec<&str> = claims.map(|&(leader, _)| leader).collect();
        let votes = |leader: &&&str| leaders.iter().filter(|other| other == leader).count();
        let leader = *leaders.iter().max_by_key(votes)?;
        // Until their election timeout, followers still name a leader that has restarted.
        let mut views = self.views.iter().flatten();
        if views.any(|it| it.me.as_deref() == Some(leader) && it.leader != it.me) {
            return None;
        }
        (0..self.servers.len()).find(|&server| {
            self.names[server].as_deref() == Some(leader) || self.servers[server].matches(leader)
        })
    }
}

/// Queries all witnesses concurrently and returns the index of the leader.
///
/// # Errors
/// There is no leader, or no witness reports one.
pub async fn find<P: Protocol>(protocol: &Rc<P>, servers: &Rc<[Address]>) -> Result<usize, String> {
    let witnesses = protocol.witnesses(servers);
    let mut leader_views = LeaderViews::new(servers.clone(), witnesses.len());
    let mut queries = JoinSet::new();
    for (witness, address) in witnesses.iter().cloned().enumerate() {
        let protocol = protocol.clone();
        queries.spawn_local(erased(async move {
            (witness, query_view(&*protocol, &address).await)
        }));
    }
    let mut reasons = Vec::new();
    loop {
        let response = match leader_views.leader() {
            Some(leader) => match timeout(GRACE, queries.join_next()).await {
                Ok(Some(response)) => response,
                Ok(None) | Err(_) => return Ok(leader),
            },
            None => match queries.join_next().await {
                Some(response) => response,
                None if reasons.is_empty() => return Err("there is no leader".into()),
                None => return Err(format!("there is no leader: {}", reasons.join("; "))),
            },
        };
        match response.expect("a question neither panics nor is cancelled") {
            (witness, Ok(view)) => leader_views.record(witness, Some(view)),
            (_, Err(reason)) => reasons.push(reason),
        }
    }
}

async fn query_view<P: Protocol>(protocol: &P, address: &Address) -> Result<LeaderView, String> {
    let query = async {
        let mut connection = protocol.connect(address).await?;
        let view = protocol.leader_view(&mut connection, address).await;
        view.map_err(|error| format!("{}: {error}", address.text))
    };
    let late = |_| format!("{}: no answer within {QUERY_TIMEOUT:?}", address.text);
    timeout(QUERY_TIMEOUT, query).await.map_err(late)?
}

/// Polls over persistent connections and calls `changed` with the leader's index whenever it changes. Returns the first
/// error of `changed`, or calls `refused` if a witness refuses the login while no leader is known.
pub async fn follow<P: Protocol, E>(
    protocol: &Rc<P>,
    servers: &Rc<[Address]>,
    mut changed: impl FnMut(Option<usize>) -> Result<(), E>,
    refused: impl FnOnce(&str) -> E,
) -> E {
    let witnesses = protocol.witnesses(servers);
    let mut leader_views = LeaderViews::new(servers.clone(), witnesses.len());
    let current_leader = Rc::new(Cell::new(None));
    let (sender, mut views) = mpsc::unbounded_channel();
    let mut watching = JoinSet::new();
    for (witness, address) in witnesses.iter().cloned().enumerate() {
        let watch = ViewPoller {
            protocol: protocol.clone(),
            address,
            witness,
            interval: poll_interval(witnesses.len()),
            factor: std::env::var_os(SLOW_POLLS_ENV).map_or(1, |_| SLOW_POLLS_FACTOR),
            // Witnesses other than the servers are all polled at the full rate.
            current_leader: (witnesses == &servers[..]).then(|| current_leader.clone()),
            sender: sender.clone(),
        };
        watching.spawn_local(erased(watch.run()));
    }
    loop {
        let (witness, view) = views.recv().await.expect("`sender` is still here");
        leader_views.record(witness, view.as_ref().ok().cloned());
        let leader = leader_views.leader();
        if let Err(reason) = view
            && leader.is_none()
            && is_refusal(&reason)
        {
            return refused(&reason);
        }
        if current_leader.replace(leader) != leader
            && let Err(error) = changed(leader)
        {
            return error;
        }
    }
}

/// The polling interval for a follower. One follower suffices to report a new leader, so each of many is asked less often.
fn poll_interval(witnesses: usize) -> Duration {
    (POLL_INTERVAL * (witnesses as u32 / 2).max(1)).min(LEADER_POLL_INTERVAL)
}

/// Task that polls one witness.
struct ViewPoller<P> {
    protocol: Rc<P>,
    address: Address,
    witness: usize,
    interval: Duration,
    /// The factor on all intervals.
    factor: u32,
    current_leader: Option<Rc<Cell<Option<usize>>>>,
    sender: mpsc::UnboundedSender<(usize, Result<LeaderView, String>)>,
}

impl<P: Protocol> ViewPoller<P> {
    async fn run(self) {
        let mut last_view = None;
        loop {
            // Any error may be transient, so retry.
            let Err(reason) = self.poll_until_error(&mut last_view).await;
            if last_view.take().is_some() || is_refusal(&reason) {
                let _ = self.sender.send((self.witness, Err(reason)));
            }
            sleep(POLL_INTERVAL * self.factor).await;
        }
    }

    async fn poll_until_error(
        &self,
        last_view: &mut Option<LeaderView>,
    ) -> Result<Infallible, String> {
        let late = |_| String::from("no answer");
        let connection = timeout(QUERY_TIMEOUT, self.protocol.connect(&self.address));
        let mut connection = connection.await.map_err(late)??;
        loop {
            let view = timeout(
                QUERY_TIMEOUT,
                self.protocol.leader_view(&mut connection, &self.address),
            )
            .await;
            let view = view.map_err(late)?.map_err(|error| error.to_string())?;
            if last_view.as_ref() != Some(&view) {
                *last_view = Some(view.clone());
                let _ = self.sender.send((self.witness, Ok(view)));
            }
            let current_leader = self
                .current_leader
                .as_ref()
                .and_then(|current_leader| current_leader.get());
            let interval = match current_leader {
                Some(leader) if leader == self.witness => LEADER_POLL_INTERVAL,
                Some(_) => self.interval,
                None => POLL_INTERVAL,
            };
            sleep(interval * self.factor).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leader_views(servers: usize) -> LeaderViews {
        let servers = (1..=servers).map(|port| format!("127.0.0.1:{port}"));
        let servers = servers.map(|server| Address::resolve(&server, 1).expect("an address"));
        let servers: Rc<[Address]> = servers.collect();
        let witnesses = servers.len();
        LeaderViews::new(servers, witnesses)
    }

    fn view(me: &str, leader: Option<&str>, term: u64) -> Option<LeaderView> {
        Some(LeaderView {
            me: Some(me.into()),
            leader: leader.map(str::to_owned),
            term,
        })
    }

    #[test]
    fn newer_leader_overrides_a_partitioned_one() {
        let mut leader_views = leader_views(3);
        assert_eq!(leader_views.leader(), None);
        leader_views.record(0, view("a", Some("a"), 3));
        assert_eq!(leader_views.leader(), Some(0));
        // The new leader's id is not yet mapped to a server.
        leader_views.record(1, view("b", Some("c"), 4));
        assert_eq!(leader_views.leader(), None);
        leader_views.record(2, view("c", Some("c"), 4));
        assert_eq!(leader_views.leader(), Some(2));
        // A partitioned server campaigns with ever higher terms.
        leader_views.record(1, view("b", None, 90));
        assert_eq!(leader_views.leader(), Some(2));
        leader_views.record(2, None);
        assert_eq!(leader_views.leader(), Some(0));
        leader_views.record(0, None);
        assert_eq!(leader_views.leader(), None);
    }

    #[test]
    fn a_server_that_denies_leading_is_not_the_leader() {
        let mut leader_views = leader_views(3);
        leader_views.record(1, view("b", Some("a"), 3));
        leader_views.record(2, view("c", Some("a"), 3));
        for (own, expected) in [(None, None), (Some("a"), Some(0))] {
            leader_views.record(0, view("a", own, 3));
            assert_eq!(leader_views.leader(), expected);
        }
    }

    #[test]
    fn without_terms_the_majority_decides() {
        let mut leader_views = leader_views(3);
        for (witness, leader) in ["127.0.0.1:1", "127.0.0.1:3", "127.0.0.1:3"]
            .iter()
            .enumerate()
        {
            leader_views.record(witness, view("", Some(leader), 0));
        }
        assert_eq!(leader_views.leader(), Some(2));
    }
}
