//! Candidates that try each failpoint of a plan alone.
//!
//! The failpoints of a search are independent trials, and any removal changes the schedule of the later ones. So a short run
//! that repeats one failpoint finds the culprit sooner than halving the plan does.

use std::time::Duration;

use super::candidates::Candidate;
use super::repeat::{LEAD_IN, TAIL, is_repeatable, recovery_gap, with_traffic_until};
use super::rewrite::{round_up, with_faults};
use super::trace::Trace;
use paxosctl_engine::plan::{Arming, Failpoint, Fault, Plan};

/// The failpoints that are tried. A plan may have hundreds, which would leave no runs for the general reductions.
const MAX_SUSPECTS: usize = 8;
const ROUNDS: u32 = 4;
/// A hold of less than half this length is also tried with this length, which widens the window of a race.
const LONG_HOLD: Duration = Duration::from_millis(300);
/// The bounds of the weights. The failpoints nearest to the violation are tried before any general reduction.
const MIN_WEIGHT: f64 = 4.0;
const MAX_WEIGHT: f64 = 12.0;

pub(super) fn each_alone(plan: &Plan, trace: &Trace) -> Vec<Candidate> {
    let failpoints = plan.faults.iter().filter(|it| it.failpoint().is_some());
    let mut fired =
        Vec::from_iter(failpoints.filter_map(|it| Some((trace.firing(&it.id)?.at, it))));
    if fired.len() < 2 || trace.is_expectation {
        return Vec::new();
    }
    fired.sort_by_key(|(at, _)| at.abs_diff(trace.began.unwrap_or_default()));
    let mut found = Vec::from_iter(at_one_place(plan, None, "without failpoints", MAX_WEIGHT));
    for (rank, (_, fault)) in fired.into_iter().take(MAX_SUSPECTS).enumerate() {
        let nearness = (MAX_WEIGHT - MIN_WEIGHT) / (1 + rank) as f64;
        let what = format!("without failpoints at other places than {}", fault.id);
        found.extend(at_one_place(
            plan,
            fault.failpoint(),
            &what,
            MIN_WEIGHT + nearness / 2.0,
        ));
        let mut add = |what: &str, weight, held: Fault| {
            let what = format!("only the failpoint of {}{what}", fault.id);
            found.extend(alone(plan, trace, held).map(|plan| Candidate {
                what,
                plan,
                weight,
                is_smaller: true,
                extra_seeds: 0,
            }));
        };
        let longer = held_longer(fault);
        add(
            "",
            MIN_WEIGHT + nearness / if longer.is_some() { 4.0 } else { 1.0 },
            fault.clone(),
        );
        if let Some(longer) = longer {
            add(", held longer", MIN_WEIGHT + nearness, longer);
        }
    }
    found
}

/// The plan without its other failpoints and the faults that wait for them. Actions and timed faults stay, since they may lead to the place.
fn at_one_place(
    plan: &Plan,
    place: Option<&Failpoint>,
    what: &str,
    weight: f64,
) -> Option<Candidate> {
    let mut kept: Vec<Fault> = Vec::new();
    for fault in &plan.faults {
        let awaited = fault.when.as_ref().and_then(|when| when.awaited_fault());
        if fault.failpoint().is_none_or(|own| Some(own) == place)
            && awaited.is_none_or(|id| kept.iter().any(|earlier| earlier.id == *id))
        {
            kept.push(fault.clone());
        }
    }
    (!kept.is_empty()).then(|| Candidate {
        what: what.to_owned(),
        plan: with_faults(plan, kept),
        weight,
        is_smaller: true,
        extra_seeds: 0,
    })
}

/// A fault without a delay stays so, because its system may not claim to survive pauses.
fn held_longer(fault: &Fault) -> Option<Fault> {
    let mut longer = fault.clone();
    let hold = if fault.is_stall() {
        longer.lasts.as_mut()?
    } else {
        &mut longer.at
    };
    let before = std::mem::replace(hold, LONG_HOLD);
    (!before.is_zero() && before < LONG_HOLD / 2).then_some(longer)
}

/// A short plan that repeats one fault, with those that share its trigger or wait for it.
fn alone(plan: &Plan, trace: &Trace, held: Fault) -> Option<Plan> {
    let belongs = |it: &&Fault| {
        it.id != held.id
            && (it.when == held.when
                || it.when.as_ref().and_then(|when| when.awaited_fault()) == Some(&held.id))
    };
    let mut faults = vec![held.clone()];
    faults.extend(plan.faults.iter().filter(belongs).cloned());
    let mut end = LEAD_IN + TAIL + recovery_gap(&faults, trace) * 2;
    for fault in &mut faults {
        if fault.when == held.when {
            let trigger = fault.when.as_mut()?;
            (trigger.from, trigger.until) = (Some(Arming::Time(LEAD_IN)), None);
            fault.times = ROUNDS;
        }
        end += (fault.at + fault.lasts.unwrap_or_default()) * fault.times;
    }
    faults
        .iter()
        .all(is_repeatable)
        .then(|| with_traffic_until(&with_faults(plan, faults), round_up(end)))
}

#[cfg(test)]
mod tests {
    use super::super::trace::Firing;
    use super::*;
    use paxosctl_engine::plan::{emit, parse};

    #[test]
    fn the_nearest_failpoint_comes_first_and_keeps_its_follower() {
        let text =
            "version: 1\nsystem: etcd\ncluster: {servers: 3}\ntraffic: [{at: 0s, for: 20s, load: {clients: 1}}]\nfaults:
- {when: {calls: {any: put}, from: 1s}, kill: trigger(), restart_after: 1s}
- {when: {calls: {any: apply}, from: 9s}, stall: trigger(), for: 20ms}
- {when: {after: f2}, kill: servers, restart_after: 1s}";
        let plan = parse("plan.yaml".as_ref(), text).unwrap();
        let firings = [("f1", 1), ("f2", 9), ("f3", 10)].map(|(id, at)| Firing {
            fault: id.to_owned(),
            at: Duration::from_secs(at),
            ..Firing::default()
        });
        let trace = Trace {
            firings: firings.to_vec(),
            began: Some(Duration::from_secs(11)),
            ..Trace::default()
        };
        let mut found = each_alone(&plan, &trace);
        found.sort_by(|one, other| other.weight.total_cmp(&one.weight));
        let plans = found
            .iter()
            .map(|it| parse(&plan.path, &emit::yaml(&it.plan)).unwrap());
        let summaries = plans.map(|it| {
            (
                it.faults.len(),
                it.faults[0].times,
                it.faults[0].lasts.unwrap().as_millis(),
            )
        });
        assert_eq!(
            Vec::from_iter(summaries),
            [
                (2, 4, 300),
                (2, 1, 20),
                (1, 4, 1000),
                (2, 4, 20),
                (1, 1, 1000)
            ]
        );
    }

    #[test]
    fn hundreds_of_stalls_are_dropped_at_once_while_the_action_stays() {
        let stalls = (0..200).map(|number| {
            format!("\n- {{when: {{calls: {{any: put{number}}}}}, stall: trigger(), for: 5ms}}")
        });
        let text = format!(
            "version: 1\nsystem: etcd\ncluster: {{servers: 3}}\ntraffic: [{{at: 0s, for: 20s, load: {{clients: 1}}}}]\nfaults:\n- {{at: 1s, do: {{defrag: s1}}}}{}",
            String::from_iter(stalls)
        );
        let plan = parse("plan.yaml".as_ref(), &text).unwrap();
        let firings = plan.faults.iter().zip(0..).map(|(fault, at)| Firing {
            fault: fault.id.clone(),
            at: Duration::from_millis(at),
            ..Firing::default()
        });
        let trace = Trace {
            firings: firings.collect(),
            began: Some(Duration::from_millis(70)),
            ..Trace::default()
        };
        let found = each_alone(&plan, &trace);
        let has = |ids: &[&str]| {
            let mut plans = found.iter().map(|candidate| &candidate.plan);
            plans.any(|plan| plan.faults.iter().map(|fault| &fault.id).eq(ids))
        };
        assert!(has(&["f1"]) && has(&["f1", "f71"]) && found.len() < 30);
    }
}
