//! Variants of a minimized plan for a regression test: one that survives edits of the program, and those that may fail more often.

use super::repeat::{is_repeatable, recovery_gap, repeated, with_traffic_until};
use super::rewrite::as_happened;
use super::trace::Trace;
use paxosctl_engine::check::presuppositions::{fault_dependency, presupposes_traffic};
use paxosctl_engine::fault::NodeSelector;
use paxosctl_engine::plan::{
    Activity, Arming, Failpoint, Fault, Plan, TrafficAction, TriggerEvent,
};

/// The growth of the firings and the traffic in one step.
const FACTOR: u32 = 3;
/// A failpoint that stands for several places fires at a hit with at most this probability, so that each place gets its turn.
const MAX_PROBABILITY: f64 = 0.1;
/// The name of a call that runs a Redis script ends with this text and the script's digest.
const SCRIPT_COMMAND: &str = "EVAL ";

/// The plan without the ordinals that an edit changes: those of sites, and those that `generalize` removes from the names of functions.
/// That also gets the id of the fault, if its site has a number. `None` if the plan has no ordinals.
pub fn without_ordinals(
    plan: &Plan,
    generalize: &dyn Fn(&str, Option<&str>) -> String,
) -> Option<Plan> {
    let mut general = plan.clone();
    for fault in &mut general.faults {
        let Some(trigger) = &mut fault.when else {
            continue;
        };
        let TriggerEvent::Match(wanted) = &mut trigger.event else {
            continue;
        };
        let Activity::Failpoint(failpoint) = &mut wanted.activity else {
            continue;
        };
        let (wider, site) = match &*failpoint {
            Failpoint::ClockRead => continue,
            Failpoint::Entry(function) => (Failpoint::Entry(generalize(function, None)), None),
            Failpoint::Site(function, site) => {
                let function = generalize(function, site.map(|_| fault.id.as_str()));
                (Failpoint::Site(function, None), *site)
            }
        };
        if std::mem::replace(failpoint, wider.clone()) != wider {
            // A late site must not be starved by those before it.
            let percent = (100 / site.unwrap_or(1).max(1)).max(1);
            wanted.probability = wanted
                .probability
                .min(MAX_PROBABILITY)
                .min(f64::from(percent) / 100.0);
            wanted.nth = 1;
        }
    }
    (general.faults != plan.faults).then_some(general)
}

/// The plan without the times of its triggers, and without the digests of Redis scripts, which an edit changes. Each fault is armed
/// by the one before it instead. `None` if it has neither, if a fault does not wait for a call, or if the faults must not overlap.
pub fn without_call_details(plan: &Plan) -> Option<Plan> {
    if plan.faults.len() > 1 && may_change_victim(plan) {
        return None;
    }
    let mut general = plan.clone();
    let mut previous: Option<String> = None;
    for fault in &mut general.faults {
        let trigger = fault.when.as_mut()?;
        let TriggerEvent::Match(wanted) = &mut trigger.event else {
            return None;
        };
        let Activity::Call(call) = &mut wanted.activity else {
            return None;
        };
        if let Some(name) = &mut call.pattern.name
            && let Some((context, _)) = name.split_once(SCRIPT_COMMAND)
        {
            *name = format!("{context}{SCRIPT_COMMAND}*");
        }
        if matches!(trigger.from, Some(Arming::Time(_))) {
            trigger.from = previous.map(Arming::Fault);
        }
        trigger.until = None;
        previous = Some(fault.id.clone());
    }
    (general.faults != plan.faults).then_some(general)
}

/// The plan with longer traffic, throughout which its faults repeat. `None` if a correct system might not survive that. `trace` is that
/// of one of its failing runs.
pub fn with_more_firings(plan: &Plan, trace: &Trace) -> Option<Plan> {
    if !may_be_harsher(plan, trace)
        || !plan.faults.iter().all(is_repeatable)
        || may_change_victim(plan)
    {
        return None;
    }
    let end = plan.traffic_end() * FACTOR;
    let mut longer = with_traffic_until(plan, end);
    // A trigger on a call is armed again after each firing, and needs no times for that.
    let repeats = |fault: &Fault| fault.times > 1 || fault.awaited_call().is_some();
    if plan.faults.iter().all(repeats) {
        for fault in &mut longer.faults {
            fault.times *= FACTOR;
            fault.when.iter_mut().for_each(|when| when.until = None);
        }
        return Some(longer);
    }
    let singles = as_happened(plan, trace);
    repeated(plan, &singles, recovery_gap(&singles, trace), end)
}

/// The plan with more clients and requests. `None` if it has no load, or a correct system might not keep up with more.
pub fn with_more_load(plan: &Plan, trace: &Trace) -> Option<Plan> {
    let mut busier = plan.clone();
    for traffic in &mut busier.traffic {
        if let TrafficAction::Load { load, .. } = &mut traffic.what {
            load.clients *= 2;
            load.rate = load.rate.map(|rate| rate * f64::from(FACTOR));
        }
    }
    (may_be_harsher(plan, trace) && !presupposes_traffic(plan) && busier.traffic != plan.traffic)
        .then_some(busier)
}

/// Whether a majority must be spared, and the calls decide which server a fault hits. A trigger on a call does not wait for the
/// recovery of the previous victim.
fn may_change_victim(plan: &Plan) -> bool {
    let layout = plan.layout();
    let is_one_server = |party: &Option<String>| {
        let hosts = party.as_ref().map(|party| layout.hosts_of(party, &[]));
        matches!(hosts.as_deref(), Some([host]) if layout.group_of(host).is_some())
    };
    let has_open_victim = |fault: &Fault| {
        fault.awaited_call().is_some_and(|call| {
            let (from, to) = (&call.pattern.from, &call.pattern.to);
            if fault.spec.selects(&NodeSelector::Caller) {
                !is_one_server(from)
            } else if fault.spec.selects(&NodeSelector::Callee) {
                !is_one_server(to)
            } else {
                // The firings of a single hold follow each other, and need no recovery.
                let may_overlap = fault.lasts.is_some() && plan.faults.len() > 1;
                may_overlap && !is_one_server(from) && !is_one_server(to)
            }
        })
    };
    plan.system.spares_majority() && plan.faults.iter().any(has_open_victim)
}

fn may_be_harsher(plan: &Plan, trace: &Trace) -> bool {
    let is_hurried = plan
        .expect
        .converged_within
        .is_some_and(|limit| limit < plan.settle);
    !trace.is_expectation && !is_hurried && fault_dependency(plan).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;
    use paxosctl_engine::plan::{emit, parse};

    fn plan(fault: &str) -> Plan {
        let text = format!(
            "version: 1\nsystem: etcd\ncluster: {{servers: 3}}\ntraffic: [{{at: 0s, for: 4s, load: {{clients: 3, rate: 30/s}}}}]\nfaults: [{fault}]"
        );
        parse("plan.yaml".as_ref(), &text).unwrap()
    }

    #[test]
    fn a_numbered_site_becomes_any_site_with_a_probability() {
        let stall = |when| {
            plan(&format!(
                "{{when: {{calls: {{any: put}}, {when}}}, stall: trigger(), for: 20ms}}"
            ))
        };
        for (when, expected) in [
            ("site: 3, nth: 2", Some("site: any, probability: 10%")),
            ("site: 25", Some("site: any, probability: 4%")),
            ("nth: 2", None),
        ] {
            let general = without_ordinals(&stall(when), &|name, _| name.to_owned());
            assert_eq!(
                general.as_ref().map(emit::yaml),
                expected.map(|when| emit::yaml(&stall(when)))
            );
        }
    }

    #[test]
    fn a_plan_gets_harsher_only_if_a_correct_system_must_survive_that() {
        let kills = plan("{at: 1s, every: 1s, times: 2, kill: s1, restart_after: 100ms}");
        let longer = with_more_firings(&kills, &Trace::default()).unwrap();
        assert_eq!(
            (longer.faults[0].times, longer.traffic_end().as_secs()),
            (6, 12)
        );
        assert!(with_more_load(&kills, &Trace::default()).is_some());
        let expectation = Trace {
            is_expectation: true,
            ..Trace::default()
        };
        assert!(with_more_firings(&kills, &expectation).is_none());
        assert!(with_more_load(&kills, &expectation).is_none());
        let wipe = plan("{at: 1s, wipe: s1, restart_after: 100ms}");
        assert!(with_more_firings(&wipe, &Trace::default()).is_none());
    }
}
