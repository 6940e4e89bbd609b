//! Resolves the target of an injection against the current state of the cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use super::InjectionId;
use crate::fault::NodeSelector;
use crate::history::micros;
use crate::record::{PresumedLeader, ProbeDelay};
use crate::run::{Run, Task, TaskQueue};
use crate::schedule::{ResolveError, ResolvedTarget, injection_rng, resolve_in};
use crate::under_test::ServerQuery;

/// Any probe takes some time, so shorter delays count as part of the schedule.
const MIN_PROBE_DELAY: Duration = Duration::from_millis(100);

impl Run<'_> {
    /// Resolves a target that was `due` at this time. Also records the presumed leaders on which the target or the trigger rests.
    pub(super) fn resolve_target(
        &mut self,
        injection: InjectionId,
        due: Duration,
    ) -> Result<ResolvedTarget, ResolveError> {
        let fault = &self.plan.faults[injection.fault];
        let mut rng = injection_rng(self.seed, &fault.id, injection.number);
        let mut view = self.tracker.view();
        view.down.extend(self.absent_servers().cloned());
        view.trigger = self.trigger_target(injection);
        if fault.spec.selects(&NodeSelector::Ahead) {
            view.ahead = self.backend.ahead();
        }
        let mut leaders = BTreeSet::new();
        let mut locate = |query: &ServerQuery| {
            let server = self.backend.locate(query)?;
            if matches!(query, ServerQuery::Leader(_) | ServerQuery::KeyLeader(_)) {
                leaders.insert(server.clone());
            }
            Ok(server)
        };
        let resolved = resolve_in(
            &fault.spec,
            &view,
            &self.plan.layout(),
            &mut locate,
            &mut rng,
        );
        let needs_leader = fault.spec.needs_tracked_leader();
        let resolved = resolved.map_err(|error| {
            let doubt = self.backend.why_no_leader().filter(|_| needs_leader);
            doubt.map_or(error, ResolveError)
        })?;
        if needs_leader || fault.watches_by_leadership() {
            leaders.extend(view.leader);
        }
        leaders.retain(|it| self.backend.presumed_leader_since(it).is_some());
        // The server may have led all along, and then only our doubt has moved the fault.
        let was_in_doubt =
            |server: &&String| self.backend.presumed_leader_since(server) > Some(due);
        if let Some(server) = leaders.iter().find(was_in_doubt) {
            return Err(ResolveError(format!(
                "{server} had restarted, and the leader probe cannot tell whether it led when the fault was due; see \"Restarted leaders\" in topologies.md"
            )));
        }
        let presumed = leaders.into_iter().map(|server| PresumedLeader {
            fault: fault.id.clone(),
            firing: injection.number,
            server,
        });
        self.faults.presumed_leaders.extend(presumed);
        Ok(resolved)
    }

    /// Records the latest probe, which was `begun` at this time, if it was slow. Without it, the fault would have healed at `heals_at`.
    pub(in crate::run) fn note_probe_delay(
        &mut self,
        injection: InjectionId,
        begun: Duration,
        heals_at: Option<Duration>,
        queue: &TaskQueue,
    ) {
        let probe_time = self.faults.probe_time;
        let ended = begun + probe_time;
        let held_up = queue.keys().take_while(|(at, _)| *at < ended);
        // Fast probes add up for as long as some step is overdue.
        self.faults.probe_backlog = match held_up.clone().next() {
            Some((at, _)) => self.faults.probe_backlog + probe_time.min(ended - *at),
            None => Duration::ZERO,
        };
        let delay = probe_time.max(self.faults.probe_backlog);
        if delay < MIN_PROBE_DELAY {
            return;
        }
        self.faults.probe_backlog = Duration::ZERO;
        let longest_held_up = held_up
            .filter_map(|(_, task)| match task {
                Task::Inject(other) => self.plan.faults[other.fault].lasts,
                Task::Heal(_) | Task::Traffic(_) => None,
            })
            .max();
        let mut traffic_changes = self.plan.traffic.iter().flat_map(|it| [it.at, it.ends()]);
        // The recovery moves with the heal, so a step shortly after the late heal is affected too.
        let healed = heals_at.unwrap_or(begun);
        let is_affected = |at: &Duration| *at < ended || (healed..healed + 2 * delay).contains(at);
        self.faults.probe_delays.push(ProbeDelay {
            fault: self.plan.faults[injection.fault].id.clone(),
            firing: injection.number,
            at_us: micros(begun),
            delay_us: micros(delay),
            until_us: micros(healed.max(ended + longest_held_up.unwrap_or_default()) + 2 * delay),
            is_overtaken: traffic_changes.any(|at| begun < at && at < ended),
            meets_other_steps: queue.keys().any(|(at, _)| is_affected(at)),
        });
    }
}
