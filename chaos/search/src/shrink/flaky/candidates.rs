//! The plans to try in place of a failing plan, each weighted by how promising it is.
//!
//! | candidate | purpose |
//! |---|---|
//! | a few consecutive faults; the plan without one fault, one kind, or some traffic | fewer faults |
//! | the same faults repeated with `every` and `times`, with up to six times as much traffic | more chances in each run |
//! | `leader` or `follower` in place of the server that a fault hit, or that server's name in place of a random choice | independence from elections and seeds |
//! | `when` in place of `at`: after the election or the recovery that preceded the fault | independence from timing |
//! | shorter or longer faults and pauses, another target, another trigger probability | a higher rate |

use std::collections::BTreeSet;
use std::time::Duration;

use paxosctl_text::count;

use super::repeat::{is_repeatable, recovery_gap, repeated, span};
use super::rewrite::{
    Naming, as_happened, by_events, by_name, pruned, pruned_after_prefix, retargeted, round_up,
    start, whole_millis, with_faults,
};
use super::trace::{Firing, Trace};
use super::{failovers, failpoints, milder};
use crate::shrink::lists::without_traffic;
use paxosctl_engine::check::presuppositions::fault_dependency;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::fault::{NodeSelector, Partition, PartitionShape, Selector};
use paxosctl_engine::plan::{Fault, Plan, TriggerEvent};

/// Number of faults up to which single faults are varied.
pub const SMALL: usize = 4;
/// Number of faults or traffic items up to which each is removed on its own, and the number of chunks above it.
const MAX_CHUNKS: usize = 8;
/// Number of runs of consecutive faults that are tried for each length.
const MAX_WINDOWS: usize = 12;

/// Time after an acknowledgement within which a fault is as likely to have lost the write as the fault before it.
const SOON: Duration = Duration::from_millis(300);

#[derive(Debug)]
pub(super) struct Candidate {
    /// The change, such as `without fault f3`.
    pub what: String,
    pub plan: Plan,
    /// Its share of the runs, relative to the other candidates.
    pub weight: f64,
    /// Whether it is smaller. Any other candidate is meant to raise the rate.
    pub is_smaller: bool,
    /// Further tries in a simulation, for a plan so different that the failing seed means nothing to it.
    pub extra_seeds: u32,
}

/// The candidates for a plan that failed as `trace` says. Only repeated failovers may last beyond `longest`.
pub(super) fn candidates(plan: &Plan, trace: &Trace, longest: Duration) -> Vec<Candidate> {
    if fault_dependency(plan).is_some() {
        return Vec::new();
    }
    // Under harsher faults, a correct system also takes longer to converge.
    let trace = &Trace {
        is_expectation: trace.is_expectation
            || plan
                .expect
                .converged_within
                .is_some_and(|it| it < plan.settle),
        ..trace.clone()
    };
    let singles = as_happened(plan, trace);
    let period = plan.faults.iter().filter_map(|fault| fault.every).max();
    let gap = period.and_then(|period| period.checked_sub(span(&singles)));
    let mut generator = Generator {
        plan,
        trace,
        gap: gap.unwrap_or_else(|| recovery_gap(&singles, trace)),
        singles,
        longest,
        found: failpoints::each_alone(plan, trace),
    };
    // Fewer clients or servers may violate an expectation by themselves.
    if !trace.is_expectation {
        generator
            .found
            .extend(milder::candidates(plan, plan.faults.len() <= SMALL));
    }
    if !trace.is_expectation {
        generator
            .found
            .extend(failovers::candidates(plan, trace, longest));
    }
    generator.until_first_wrong_response();
    generator.windows();
    generator.removals();
    generator.less_traffic();
    generator.without_failpoints();
    let unstalled = plan.stalls.map(|_| Plan {
        stalls: None,
        ..plan.clone()
    });
    generator.add("without stalls".to_owned(), 2.0, unstalled);
    let mut plain = Plan {
        prepare_for: Vec::new(),
        ..plan.clone()
    };
    plain.cluster.disk.take_if(|_| plan.needs_disks());
    generator.add(
        "with only the setup that its faults need".to_owned(),
        1.0,
        (setup_size(&plain) < setup_size(plan)).then_some(plain),
    );
    let reductions = generator.found.len();
    generator.rewrites();
    if plan.faults.len() > SMALL {
        // A smaller plan is the surer way to a higher rate, because its faults can be repeated more often.
        (generator.found[reductions..].iter_mut()).for_each(|rewrite| rewrite.weight /= 8.0);
    }
    if plan.faults.len() <= SMALL && !trace.is_expectation {
        generator.variations();
    }
    generator.found
}

/// The number of facilities that a run sets up, with each failpoint as one.
pub(super) fn setup_size(plan: &Plan) -> usize {
    usize::from(plan.needs_disks())
        + plan.prepared_actions().len()
        + usize::from(plan.stalls.is_some())
        + plan.faults.iter().filter_map(Fault::failpoint).count()
}

struct Generator<'a> {
    plan: &'a Plan,
    trace: &'a Trace,
    /// The faults as they happened.
    singles: Vec<Fault>,
    /// The pause between two rounds of all faults.
    gap: Duration,
    longest: Duration,
    found: Vec<Candidate>,
}

impl Generator<'_> {
    fn add(&mut self, what: String, weight: f64, plan: Option<Plan>) {
        let Some(plan) = plan else {
            return;
        };
        let is_smaller = plan.faults.len() < self.plan.faults.len()
            || setup_size(&plan) < setup_size(self.plan)
            || plan.traffic.len() < self.plan.traffic.len()
            || plan.traffic_end() < self.plan.traffic_end();
        self.found.push(Candidate {
            what,
            plan,
            weight,
            is_smaller,
            extra_seeds: 0,
        });
    }

    fn repeated(&self, singles: &[Fault], gap: Duration, end: Duration) -> Option<Plan> {
        let may_repeat = !self.trace.is_expectation;
        may_repeat.then(|| repeated(self.plan, singles, gap, end))?
    }

    /// The end of the traffic of a repeated plan. Very short runs would spend most of their time on start-up.
    fn rounds_end(&self) -> Duration {
        self.plan.traffic_end().max(round_up(self.longest / 3))
    }

    /// Adds the plan with only these faults: repeated if that is possible, and as they are.
    fn add_subset(&mut self, what: &str, weight: f64, kept: &[Fault]) {
        let is_kept = |fault: &&Fault| kept.iter().any(|kept| kept.id == fault.id);
        let own: Vec<Fault> = self.plan.faults.iter().filter(is_kept).cloned().collect();
        let (gap, end) = (recovery_gap(kept, self.trace), self.rounds_end());
        let rounds = self.repeated(kept, gap, end);
        // A fault that waits for a removed fault must be given a time.
        let is_whole = own.iter().all(|fault| {
            let awaited = (fault.when.as_ref()).and_then(|when| when.awaited_fault().cloned());
            awaited.is_none_or(|awaited| own.iter().any(|other| other.id == awaited))
        });
        let own = with_faults(self.plan, if is_whole { own } else { kept.to_vec() });
        let injections = |plan: &Plan| plan.faults.iter().map(|it| it.times).sum::<u32>();
        // The variants of a subset share its weight.
        let Some(rounds) = rounds.filter(|rounds| injections(rounds) > injections(&own)) else {
            return self.add(what.to_owned(), weight, Some(own));
        };
        if kept.len() <= SMALL {
            let roles = with_faults(self.plan, kept.to_vec());
            let roles = retargeted(&roles, self.trace, Naming::Role);
            let roles = self.repeated(&roles.faults, gap, end);
            self.add(format!("{what}, by role, repeated"), weight * 0.9, roles);
        }
        self.add(format!("{what}, repeated"), weight, Some(rounds));
        self.add(what.to_owned(), weight / 4.0, Some(own));
    }

    fn until_first_wrong_response(&mut self) {
        let Some(wrong) = self
            .trace
            .first_wrong
            .filter(|it| Some(*it) < self.trace.complete)
        else {
            return;
        };
        let early = pruned_after_prefix(
            self.plan,
            &Trace {
                complete: Some(wrong),
                ..self.trace.clone()
            },
        );
        if early.faults.len() < self.plan.faults.len() {
            let what = "without the faults after the first wrong response";
            self.add(what.to_owned(), 13.0, Some(early));
        }
    }

    /// Runs of consecutive faults, preferring those near the violation.
    fn windows(&mut self) {
        let singles = self.singles.clone();
        let total = singles.len();
        let trace = self.trace;
        let position = |firing: &Firing| singles.iter().position(|it| it.id == firing.fault);
        // The last fault before the violation. For a lost write, the culprit may also be the next.
        let before = |began| trace.firings.iter().rfind(|it| it.at <= began);
        let focus = (trace.began).map(|began| before(began).and_then(position).unwrap_or(0));
        let next = trace.began.and_then(|began| {
            let next = trace.firings.iter().find(|it| it.at > began)?;
            position(next).filter(|_| next.at < began + SOON)
        });
        let lengths: BTreeSet<usize> = [1, 2, 3, 4, 6, total.div_ceil(2)].into();
        for length in lengths
            .into_iter()
            .filter(|length| (1..total).contains(length))
        {
            let starts = total - length + 1;
            let stride = (length / 3).max(1);
            let distance = |first: usize| match focus {
                _ if Some(first) == next => 0,
                Some(focus) if first > focus => first - focus,
                Some(focus) => 2 * focus.saturating_sub(first + length - 1),
                None => 2 + total / length / 2,
            };
            let mut firsts: Vec<usize> = (0..starts).rev().step_by(stride).collect();
            firsts.sort_by_key(|first| distance(*first));
            for first in firsts.into_iter().take(MAX_WINDOWS) {
                let kept = &singles[first..first + length];
                let what = match kept {
                    [only] => format!("only fault {}", only.id),
                    _ => format!("only {length} faults from {}", kept[0].id),
                };
                self.add_subset(&what, 2.0 / (1 + distance(first)) as f64, kept);
            }
        }
    }

    /// Removals of single faults, chunks and kinds, for essential faults that are not consecutive.
    fn removals(&mut self) {
        let singles = self.singles.clone();
        let without = |is_gone: &dyn Fn(&Fault) -> bool| -> Vec<Fault> {
            singles.iter().filter(|it| !is_gone(it)).cloned().collect()
        };
        if !self.plan.faults.is_empty() {
            let none = with_faults(self.plan, Vec::new());
            self.add("without faults".to_owned(), 0.3, Some(none));
        }
        let sizes: BTreeSet<usize> = [3, MAX_CHUNKS]
            .map(|parts| singles.len().div_ceil(parts).max(1))
            .into();
        let chunks = sizes.into_iter().flat_map(|size| singles.chunks(size));
        for gone in chunks.filter(|_| singles.len() > 2) {
            let kept = without(&|fault| gone.contains(fault));
            let what = match gone {
                [one] => format!("without fault {}", one.id),
                _ => format!("without {} faults from {}", gone.len(), gone[0].id),
            };
            let is_minor = singles.len() > MAX_CHUNKS && gone.len() * 4 < singles.len();
            self.add_subset(&what, if is_minor { 0.6 } else { 1.5 }, &kept);
        }
        let kinds: BTreeSet<&str> = singles.iter().map(|fault| fault.spec.kind.name).collect();
        for kind in kinds
            .iter()
            .filter(|_| singles.len() > SMALL && kinds.len() > 1)
        {
            let is_of_kind = |fault: &Fault| fault.spec.kind.name == *kind;
            self.add_subset(&format!("without `{kind}`"), 1.6, &without(&is_of_kind));
            self.add_subset(
                &format!("only `{kind}`"),
                1.6,
                &without(&|it| !is_of_kind(it)),
            );
        }
        let trace = self.trace;
        let effective = without(&|fault| !trace.firings_of(&fault.id).any(|it| it.took_effect));
        if effective.len() < singles.len() {
            self.add_subset("without the faults that had no effect", 3.0, &effective);
        }
        let early = pruned(self.plan, self.trace);
        if early.faults.len() < self.plan.faults.len() {
            let what = "without the faults that did not fire or came after the violation";
            self.add(what.to_owned(), 3.0, Some(early));
        }
    }

    /// The plan with a time in place of a failpoint. Without any, it also runs in real time.
    fn without_failpoints(&mut self) {
        let (singles, trace) = (self.singles.clone(), self.trace);
        for (index, fault) in singles
            .iter()
            .enumerate()
            .filter(|(_, it)| singles.len() <= SMALL && it.failpoint().is_some())
        {
            let Some(firing) = trace.firing(&fault.id) else {
                continue;
            };
            let mut faults = singles.clone();
            let timed = &mut faults[index];
            (timed.when, timed.at) = (None, whole_millis(firing.at));
            timed.spec.on = by_name(&fault.spec.on, firing).unwrap_or(fault.spec.on.clone());
            if fault.is_stall() {
                timed.spec.kind = &PAUSE;
            }
            let rounds = self.repeated(&faults, self.gap, self.rounds_end());
            self.add(
                format!("without the failpoint of {}", fault.id),
                1.0,
                rounds.or_else(|| Some(with_faults(self.plan, faults))),
            );
        }
    }

    fn less_traffic(&mut self) {
        let items = self.plan.traffic.len();
        // An expectation can fail merely because traffic is missing.
        if items < 2 || self.trace.is_expectation {
            return;
        }
        let chunks: BTreeSet<usize> = [items.div_ceil(2), items.div_ceil(MAX_CHUNKS)].into();
        for chunk in chunks {
            for first in (0..items).step_by(chunk) {
                let (what, plan) = without_traffic(self.plan, first..items.min(first + chunk));
                self.add(what, 0.5, Some(plan));
            }
        }
    }

    /// The same faults, expressed so that they depend less on chance.
    fn rewrites(&mut self) {
        let (plan, trace) = (self.plan, self.trace);
        for (naming, what) in [(Naming::Role, "by role"), (Naming::Name, "by name")] {
            let aimed = retargeted(plan, trace, naming);
            self.add(format!("with targets {what}"), 2.0, Some(aimed.clone()));
            let events = by_events(&aimed, trace);
            if events.faults.iter().any(|fault| fault.when.is_some()) {
                self.add(format!("{what} and event"), 1.0, Some(events));
            }
        }
        let end = self.rounds_end();
        self.add(
            "repeated".to_owned(),
            3.0,
            self.repeated(&self.singles, self.gap, end),
        );
        let earliest = round_up(span(&self.singles) * 2 + self.gap * 2);
        let longer = round_up(end * 2).max(earliest).min(self.longest);
        if end > self.longest / 2 {
            let rounds = self.repeated(&self.singles, self.gap, round_up(end / 2));
            self.add("repeated for half as long".to_owned(), 0.5, rounds);
        }
        if longer > end {
            let rounds = self.repeated(&self.singles, self.gap, longer);
            let what = format!("repeated for {}", count(longer.as_secs(), "second"));
            self.add(what, 8.0, rounds);
        }
    }

    /// Changes to the pace, and to the target, duration and timing of single faults.
    fn variations(&mut self) {
        let (gap, end) = (self.gap, self.rounds_end());
        for (gap, what) in [(gap / 3, "shorter"), (gap * 3, "longer")] {
            let rounds = self.repeated(&self.singles, gap, end);
            self.add(
                format!("with {what} pauses between the rounds"),
                1.0,
                rounds,
            );
        }
        for (index, fault) in self.singles.clone().iter().enumerate() {
            let previous = index
                .checked_sub(1)
                .map(|index| start(&self.singles[index]));
            for (what, varied) in variations_of(fault, previous) {
                let mut singles = self.singles.clone();
                singles[index] = varied;
                let rounds = self.repeated(&singles, gap, end);
                let plan = rounds.unwrap_or_else(|| with_faults(self.plan, singles));
                self.add(format!("with {} {what}", fault.id), 1.0, Some(plan));
            }
        }
    }
}

/// Variants of a single fault that stay within its fault budget. `previous` is the start of the fault before it.
fn variations_of(fault: &Fault, previous: Option<Duration>) -> Vec<(String, Fault)> {
    let mut found = Vec::new();
    if !is_repeatable(fault) {
        return found;
    }
    let mut add = |what: &str, change: &dyn Fn(&mut Fault)| {
        let mut varied = fault.clone();
        change(&mut varied);
        found.push((what.to_owned(), varied));
    };
    for target in [
        NodeSelector::Leader,
        NodeSelector::Follower,
        NodeSelector::Random(1),
    ] {
        add(&format!("on {target}"), &|fault| {
            if let Selector::Nodes(on)
            | Selector::Partition(Partition::Shape(PartitionShape::Isolate(on))) =
                &mut fault.spec.on
                && is_one_server(on)
            {
                *on = target.clone();
            }
        });
    }
    for (what, factor) in [("shorter", 0.5), ("longer", 2.0)] {
        let scaled = |time: Duration| whole_millis(time.mul_f64(factor));
        add(what, &|fault| fault.lasts = fault.lasts.map(scaled));
        if let (Some(previous), None) = (previous, &fault.when) {
            let what = format!("after a {what} delay");
            add(&what, &|fault| {
                fault.at = previous + scaled(fault.at - previous)
            });
        }
    }
    for (what, factor) in [("less likely", 0.25), ("more likely", 4.0)] {
        add(what, &|fault| {
            if let Some(when) = &mut fault.when
                && let TriggerEvent::Match(wanted) = &mut when.event
            {
                wanted.probability = (wanted.probability * factor).min(1.0);
            }
        });
    }
    found.retain(|(_, varied)| varied != fault);
    found
}

fn is_one_server(on: &NodeSelector) -> bool {
    match on {
        NodeSelector::Named(names) => {
            matches!(names.as_slice(), [name] if paxosctl_engine::name::looks_like_server(name))
        }
        on => matches!(
            on,
            NodeSelector::Leader | NodeSelector::Follower | NodeSelector::Random(1)
        ),
    }
}
