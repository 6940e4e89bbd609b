//! Temporal reachability: whether a quorum could be collected one server after another.

use super::{Connectivity, FaultSpan};

/// Propagation state of one proposal and its acceptances.
struct Propagation {
    /// For each server, whether it has the proposal.
    has_proposal: Vec<bool>,
    /// For each server, the servers whose acceptances it knows of, including its own.
    known_acceptances: Vec<Vec<bool>>,
    /// Messages in flight to each server, which may reach it whenever it runs, however late.
    proposal_in_flight: Vec<bool>,
    acceptances_in_flight: Vec<Vec<bool>>,
}

impl Connectivity {
    /// Whether a value proposed at or after `from_us` can have been known to be accepted by a quorum at `to_us`, over
    /// any route: one process run of some server proposed it, every server of a quorum received and accepted it, and
    /// some server learned of all those acceptances.
    ///
    /// This need not happen simultaneously. An acceptance is durable, so it counts even if its server has crashed
    /// since, together with that of a server that restarted only later. A message to a server that is down or paused
    /// may still reach it afterwards.
    pub fn may_be_chosen_within(&self, from_us: u64, to_us: u64) -> bool {
        let first = self.change_times.partition_point(|&at_us| at_us <= from_us);
        let after = self.change_times.partition_point(|&at_us| at_us <= to_us);
        let times = &self.change_times[first.saturating_sub(1)..after];
        (0..self.servers.len()).any(|proposer| {
            let is_down = |at_us| self.lifetimes.surely_down(&self.servers[proposer], at_us);
            // A proposal belongs to one process run, so try each run.
            (0..times.len())
                .filter(|&index| !is_down(times[index]))
                .filter(|&index| index == 0 || is_down(times[index - 1]))
                .any(|index| self.chosen_by(proposer, &times[index..]))
        })
    }

    /// Whether a proposal by this server's process run at the first of these times can have been chosen.
    fn chosen_by(&self, proposer: usize, times: &[u64]) -> bool {
        let count = self.servers.len();
        let mut state = Propagation {
            has_proposal: vec![false; count],
            known_acceptances: vec![vec![false; count]; count],
            proposal_in_flight: vec![false; count],
            acceptances_in_flight: vec![vec![false; count]; count],
        };
        state.has_proposal[proposer] = true;
        times.iter().any(|&at_us| {
            if self.lifetimes.surely_down(&self.servers[proposer], at_us) {
                state.has_proposal[proposer] = false;
            }
            self.propagate(&mut state, at_us);
            // A quorum of any voter set in force during the interval may have sufficed.
            let mut voter_sets = (self.voter_sets.iter())
                .filter(|voter_set| voter_set.from_us <= at_us && times[0] < voter_set.to_us);
            voter_sets.any(|voter_set| {
                state
                    .known_acceptances
                    .iter()
                    .any(|of| voter_set.is_majority(|it| of[it]))
            })
        })
    }

    /// Propagates the proposal and the acceptances to a fixed point at one time.
    fn propagate(&self, state: &mut Propagation, at_us: u64) {
        let servers = 0..self.servers.len();
        let out: Vec<bool> = (self.servers.iter())
            .map(|name| self.processes.surely_out(name, at_us))
            .collect();
        let sends = self.open_links(at_us, FaultSpan::surely, |_| false);
        let mut changed = true;
        while changed {
            changed = false;
            for server in servers.clone().filter(|&server| !out[server]) {
                changed |= set_if(
                    &mut state.has_proposal[server],
                    state.proposal_in_flight[server],
                );
                for of in servers.clone() {
                    changed |= set_if(
                        &mut state.known_acceptances[server][of],
                        state.acceptances_in_flight[server][of],
                    );
                }
                let accepts = state.has_proposal[server] && self.may_vote(server, at_us);
                changed |= set_if(&mut state.known_acceptances[server][server], accepts);
                for to in servers.clone().filter(|&to| sends[server][to]) {
                    changed |= set_if(
                        &mut state.proposal_in_flight[to],
                        state.has_proposal[server],
                    );
                    for of in servers.clone() {
                        changed |= set_if(
                            &mut state.acceptances_in_flight[to][of],
                            state.known_acceptances[server][of],
                        );
                    }
                }
            }
        }
    }
}

/// Sets `flag` if `condition` is true, and returns whether that changed it.
fn set_if(flag: &mut bool, condition: bool) -> bool {
    let is_new = condition && !*flag;
    *flag |= condition;
    is_new
}
