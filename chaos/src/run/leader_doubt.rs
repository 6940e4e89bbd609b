//! Doubts about the leader, which keep a fault that depends on it from being injected.

use std::time::Duration;

use super::Run;
use crate::plan::WatchedServer;
use crate::schedule::ResolveError;
use crate::under_test::DETECTION_LAG;

#[derive(Debug)]
pub(super) enum LeaderDoubt {
    /// Two runs of the leader probe disagreed.
    Disputed,
    /// The probe's votes for this restarted server were rejected.
    Restarted(String),
}

impl LeaderDoubt {
    /// The reason for omitting a fault that needed the leader. `when` is a clause that says at which time.
    pub fn explain(&self, when: &str) -> ResolveError {
        let doubt = match self {
            LeaderDoubt::Disputed => "two runs of the leader probe disagreed".to_owned(),
            LeaderDoubt::Restarted(server) => {
                format!("{server} had restarted, and the leader probe cannot tell whether it led")
            }
        };
        ResolveError(format!(
            "{doubt} {when}; see \"Restarted leaders\" in topologies.md"
        ))
    }
}

impl Run<'_> {
    /// Judges a trigger on `watched` servers that has just matched. Returns the leader on which the match rests, if that server is
    /// only presumed to lead.
    ///
    /// # Errors
    /// A doubt may have delayed the match, hidden an earlier one, or attributed it to the wrong server.
    pub(super) fn judge_match(
        &self,
        watched: WatchedServer,
        armed_at: Duration,
    ) -> Result<Option<String>, LeaderDoubt> {
        let watches_followers = match watched {
            WatchedServer::Server(_) | WatchedServer::Any => return Ok(None),
            WatchedServer::Leader => false,
            WatchedServer::Follower => true,
        };
        // The event may precede the leader's detection.
        let recently = Some(armed_at.max(self.backend.now().saturating_sub(DETECTION_LAG)));
        if self.backend.leader_disputed_until(None) >= recently {
            return Err(LeaderDoubt::Disputed);
        }
        let casts_doubt = |server: &&String| {
            // A presumed leader may have led all along, while the trigger matched nothing.
            self.backend.presumed_leader_awaited_until(server) > Some(armed_at)
                // Output from a time of doubt counts as a follower's as soon as any other server leads.
                || (watches_followers && self.backend.leader_rejected_at(server) > recently)
        };
        let view = self.tracker.view();
        match view.servers.iter().find(casts_doubt) {
            Some(server) => Err(LeaderDoubt::Restarted(server.clone())),
            None => Ok(view.leader.filter(|it| self.backend.is_presumed_leader(it))),
        }
    }
}
