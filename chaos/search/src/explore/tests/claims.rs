//! The property that every generated plan stays within the system's claim, whatever the search has learned.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
use crate::explore::{FileOperationCount, observe};
use paxosctl_engine::fault::stall::STALL;
use paxosctl_engine::fault::step::STEP;
use paxosctl_engine::fault::{FaultKind, HealPolicy};
use paxosctl_engine::plan::{Activity, Fault, Match, TriggerEvent};
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::result::{
    CodeHit, CodeOrigin, FunctionCoverage, ProgramCoverage, ProgramRun, Reached,
};
use paxosctl_engine::schedule::{self, ClusterView, injection_rng};

const ACTIONS: &str = "do: {defrag: {run: a, safe: any}, resign: {run: b, safe: leader}, \
    remove: {run: c, safe: any, membership: remove}, add: {run: d, membership: add}, promote: e}";

/// A result in which each fault fires half a second after its arming, and takes effect.
pub(super) fn as_planned(plan: &Plan) -> RunResult {
    let view = ClusterView {
        leader: Some("s1".to_owned()),
        ..ClusterView::from_plan(plan)
    };
    let mut result = holds(plan);
    for (row, fault) in result.faults.iter_mut().zip(&plan.faults) {
        let target = schedule::resolve(&fault.spec, &view, &mut injection_rng(1, &fault.id, 1));
        let armed = fault
            .when
            .as_ref()
            .map(|when| micros(when.earliest_arming()) + 500_000);
        row.resolved = target.map_or(row.resolved.clone(), |target| target.names());
        row.fired_at_us = armed.unwrap_or(0) + micros(fault.at);
        row.healed_at_us = Some(row.fired_at_us + micros(fault.lasts.unwrap_or_default()));
    }
    result
}

/// Records a run that syncs a WAL and calls `apply` all the time, and after each fault writes a file and calls a function
/// that are named for its kind.
pub(super) fn learn_from(explorer: &mut Explorer, trial: &Trial, plan: &Plan, result: &RunResult) {
    let operation = |event: &str, file: String, times_us: Vec<u64>| FileOperationCount {
        event: event.to_owned(),
        file,
        count: times_us.len() as u64,
        times_us,
    };
    let mut files = vec![operation(
        "syncs",
        "./wal".to_owned(),
        Vec::from_iter((0..32).map(|n| 1 + n * 50_000)),
    )];
    let names = Vec::from_iter(
        ["apply"]
            .into_iter()
            .chain(paxosctl_engine::fault::KINDS.iter().map(|kind| kind.name)),
    );
    let hit = |function, at_us| CodeHit {
        function,
        site: None,
        synchronizes: false,
        at_us: Some(at_us),
    };
    let mut hits = vec![hit(0, 1)];
    for (row, fault) in result
        .faults
        .iter()
        .zip(&plan.faults)
        .filter(|(row, _)| row.bit)
    {
        let (kind, at_us) = (fault.spec.kind.name, row.healed_at_us.unwrap_or(0) + 30_000);
        files.push(operation("writes", format!("./after-{kind}"), vec![at_us]));
        hits.extend(
            names
                .iter()
                .position(|name| *name == kind)
                .map(|function| hit(function, at_us)),
        );
    }
    let function = |name: &&str| FunctionCoverage {
        selector: None,
        definition: paxosctl_engine::saved::result::SourceLocation {
            function: (*name).to_owned(),
            ..Default::default()
        },
        unit: String::new(),
        origin: CodeOrigin::Own,
        reached: Reached::Never,
    };
    let program = ProgramCoverage {
        is_previous: false,
        path: "kv".to_owned(),
        checksum: 1,
        functions: names.iter().map(function).collect(),
    };
    let code = Vec::from_iter(
        explorer
            .subject()
            .is_simulated
            .then_some(ProgramRun { program, hits }),
    );
    let mut events = observe(Path::new("no-nodes"), &files, trial, plan, result);
    explorer.learn_code(trial, result, code, Some(&mut events));
    explorer.record(trial, plan, result, trial.length(), false);
    explorer.learn(trial, events);
}

/// The one server that a fault can make faulty, as a name or a selector; `None` if it may hit several.
fn victim(fault: &Fault) -> Option<String> {
    let watched = match fault.when.as_ref().map(|when| &when.event) {
        Some(TriggerEvent::Match(Match { server, .. }) | TriggerEvent::Prints { server, .. }) => {
            server.to_string()
        }
        Some(TriggerEvent::Ready(server)) => server.as_ref()?.to_string(),
        _ => String::new(),
    };
    let selectors = format!("{} {watched}", fault.spec.on);
    let mut targets = BTreeSet::new();
    for word in selectors.split(|ch: char| !ch.is_ascii_alphanumeric() && ch != '_') {
        match word {
            "servers" | "followers" | "all" | "halves" | "bridge" | "majorities" => return None,
            "s1" | "s2" | "s3" | "s4" | "s5" | "leader" | "follower" | "random" | "any" => {
                targets.insert(word.to_owned())
            }
            _ => false,
        };
    }
    targets.pop_first().filter(|_| targets.is_empty())
}

fn assert_within_claim(plan: &Plan, claimed: &BTreeSet<&str>, spared: Option<&[String]>) {
    let (text, faults) = (&plan.source, &plan.faults);
    for fault in faults {
        let kind = fault.spec.kind;
        let activity = fault.when.as_ref().and_then(|when| match &when.event {
            TriggerEvent::Match(Match { activity, .. }) => Some(activity),
            _ => None,
        });
        let stalls = *kind == STALL
            || (matches!(activity, Some(Activity::Failpoint(_))) && !fault.at.is_zero());
        assert!(!stalls || claimed.contains("pause"), "{text}");
        assert!(
            [&STALL, &STEP].contains(&kind) || claimed.contains(kind.name),
            "{text}"
        );
        assert!(
            paxosctl_engine::plan::unsafe_action(plan, fault).is_none(),
            "{text}"
        );
        if fault.spec.effect().is_permanent() {
            assert!(
                faults.len() == 1 && fault.times == 1 && victim(fault).is_some(),
                "{text}"
            );
            assert!(
                plan.stalls.is_none()
                    && (activity.is_none()
                        || fault.at.is_zero()
                        || matches!(activity, Some(Activity::Prints(_)))),
                "{text}"
            );
        }
    }
    let Some(spared) = spared.filter(|_| plan.cluster.members.is_none()) else {
        return;
    };
    let victims = Vec::from_iter(
        faults
            .iter()
            .map(|fault| victim(fault).unwrap_or_else(|| panic!("{text}"))),
    );
    let may_be_spared = |victim: &String| {
        spared.contains(victim) || (!spared.is_empty() && !plan.servers().contains(victim))
    };
    let is_of_role = |fault: &Fault| fault.spec.to_string().contains(" of data");
    assert!(
        victims
            .iter()
            .zip(faults)
            .all(|(victim, fault)| is_of_role(fault) || !may_be_spared(victim)),
        "{text}"
    );
    let has_one_victim = victims
        .iter()
        .all(|victim| *victim == victims[0] && plan.servers().contains(victim));
    let awaited = |fault: &Fault| {
        fault
            .when
            .as_ref()
            .and_then(|when| when.awaited_fault())
            .cloned()
    };
    // Each fault follows the recovery from the one before it, or accompanies it on the same server.
    let follows = |index: usize| {
        let (before, fault) = (&faults[index - 1], &faults[index]);
        let is_together = awaited(fault) == awaited(before)
            && victims[index] == victims[index - 1]
            && plan.servers().contains(&victims[index]);
        let is_healed =
            before.lasts.is_some() || before.spec.effect().heal_policy() == HealPolicy::AtOnce;
        is_together
            || (is_healed
                && faults[..index]
                    .iter()
                    .rev()
                    .take(2)
                    .any(|earlier| Some(&earlier.id) == awaited(fault).as_ref()))
    };
    assert!(has_one_victim || (1..faults.len()).all(follows), "{text}");
}

fn subject(faults: &[&str], spares: bool, has_roles: bool) -> Subject {
    let spare = if spares { ", spare: majority" } else { "" };
    let survives = format!("survives: {{faults: [{}]{spare}}}", faults.join(", "));
    if !has_roles {
        return described(3, &format!("leader: {{run: probe}}, {survives}, {ACTIONS}"));
    }
    Subject::plan(parse(&format!(
        "version: 1\nsystem: {{name: kv, servers: {{start: kv, ready: {{tcp: 1}}}}, clients: {{run: client}}, workloads: [set], \
         roles: {{data: {{count: 3}}, proxy: {{count: 1}}}}, {survives}}}\n"
    )))
}

proptest! {
    #![proptest_config(test_settings::seeded(test_settings::sample_or_all(8, 100)))]

    #[test]
    fn no_plan_exceeds_the_claim(
        faults in proptest::sample::subsequence(Vec::from_iter(FaultKind::explored().iter().map(|(kind, _)| kind.name)), 1..16),
        (spares, has_roles, is_simulated, seed) in any::<(bool, bool, bool, u32)>(),
    ) {
        let mut subject = subject(&faults, spares, has_roles);
        subject.is_simulated = is_simulated;
        let spared = spares.then(|| subject.spared(subject.sizes[0]));
        let mut explorer = calibrated(subject, seed.into());
        explorer.profile.has_disks = Some(true);
        for number in 1..=24 {
            let source = match number % 3 {
                _ if number == 2 => Source::Survey,
                0 => Source::Generator,
                1 if explorer.profile.allows_failpoints() => Source::Failpoints,
                _ => Source::Events,
            };
            let Some(trial) = explorer.search_with(number, source, Limits::default(), &|_| true) else {
                continue;
            };
            let plan = plan_of(&explorer, &trial);
            assert_within_claim(&plan, &BTreeSet::from_iter(faults.iter().copied()), spared.as_deref());
            learn_from(&mut explorer, &trial, &plan, &as_planned(&plan));
        }
    }
}
