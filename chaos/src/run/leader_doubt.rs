//! Doubts about the leader, which keep a fault that depends on it from being injected.

use std::time::Duration;

use super::Run;
use crate::plan::{Activity, Trigger, WatchedServer};
use crate::schedule::ResolveError;
use crate::under_test::{DETECTION_LAG, LeaderStatus};

#[derive(Debug)]
pub(super) enum LeaderDoubt {
    /// Two runs of the leader query disagreed.
    Disputed,
    /// The probe's votes for this restarted server were rejected.
    Restarted(String),
}

impl LeaderDoubt {
    /// The reason for omitting a fault that needed the leader. `when` is a clause that says at which time.
    pub fn explain(&self, when: &str) -> ResolveError {
        let doubt = match self {
            LeaderDoubt::Disputed => "two runs of the leader query disagreed".to_owned(),
            LeaderDoubt::Restarted(server) => {
                format!("{server} had restarted, and the leader query cannot tell whether it led")
            }
        };
        ResolveError(format!(
            "{doubt} {when}; see \"Restarted leaders\" in docs/reference/descriptions.md"
        ))
    }
}

/// The state of an armed trigger.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TriggerStatus {
    Waiting,
    Matched,
    /// The traffic is over, so it may not fire again.
    Expired,
}

impl Run<'_> {
    pub(super) fn leader_status(&mut self) -> LeaderStatus {
        self.backend
            .probes()
            .map(|probes| probes.leader_status())
            .unwrap_or_default()
    }

    /// A doubt that may have hidden the trigger's event, delayed its match, or attributed it to the wrong server.
    pub(super) fn trigger_doubt(
        &self,
        leader: &LeaderStatus,
        trigger: &Trigger,
        armed_at: Duration,
        status: TriggerStatus,
    ) -> Option<LeaderDoubt> {
        let role = trigger.watched_role()?;
        let now = self.backend.now();
        // The event may precede the leader's detection.
        let recently = Some(armed_at.max(now.saturating_sub(DETECTION_LAG)));
        if status == TriggerStatus::Matched && leader.disputed_until >= recently {
            return Some(LeaderDoubt::Disputed);
        }
        // Output and assertions count as a follower's once any other server leads. Other events match at once or never.
        let may_match_late = role == WatchedServer::Follower
            && matches!(
                trigger.activity(),
                None | Some(Activity::Prints(_) | Activity::Reaches(_))
            );
        let casts_doubt = |server: &String| {
            let doubt = leader.of(server);
            // A presumed leader may have led all along, while the trigger matched nothing.
            doubt.awaited_until > Some(armed_at)
                || match status {
                    TriggerStatus::Waiting => false,
                    TriggerStatus::Matched => may_match_late && doubt.doubted_until > recently,
                    TriggerStatus::Expired => doubt.doubted_until > Some(now),
                }
        };
        let mut servers = self.tracker.view().servers.into_iter();
        servers.find(casts_doubt).map(LeaderDoubt::Restarted)
    }
}
