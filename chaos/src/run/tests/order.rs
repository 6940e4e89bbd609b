//! Tests of what a step waits for, on a backend whose stops, actions and probes take time.

use proptest::prelude::*;

use super::*;
use crate::fault::FaultEffect;
use crate::saved::record::{PlanStep, StepDelay};

const SYSTEM: &str = "{servers: {start: kv, ready: {tcp: 1}}, clients: {run: client}, position: {run: lsn}, \
    do: {backup: backup, compact: {run: compact, safe: any}}}";

/// Runs faults and one operation a second. Each stop of s3 and each action takes `slow_ms`, and a probe 300 ms.
fn run_slowly(faults: &str, slow_ms: u64) -> (Plan, FakeBackend, Vec<ActionLine>, Vec<StepDelay>) {
    let traffic = (0..10).map(|second| format!("{{at: {second}s, as: ann, read: x}}"));
    let text = format!(
        "version: 1\nsystem: {SYSTEM}\ncluster: {{servers: 3}}\nsettle: 1s\ntraffic: [{}]\nfaults: [{faults}]\n",
        Vec::from_iter(traffic).join(", ")
    );
    let plan = plan::parse(Path::new("a.yaml"), &text).unwrap_or_else(|errors| panic!("{errors}"));
    let mut fake = FakeBackend::new(&plan);
    fake.slow_job_time = Some(Duration::from_millis(slow_ms));
    let (mut actions, mut waits) = (Vec::new(), Vec::new());
    for line in run_fake(&plan, &mut fake).0 {
        match line {
            Line::Action(action) => actions.push(action),
            Line::End { circumstances, .. } => waits = circumstances.step_delays,
            _ => {}
        }
    }
    actions.sort_by_key(|line| line.at_us);
    (plan, fake, actions, waits)
}

/// The start of each action in milliseconds, as `1000 f1 stop`.
fn starts(faults: &str) -> String {
    let starts = run_slowly(faults, 1500).2.into_iter().map(|line| {
        let action = format!("{:?}", line.action).to_lowercase();
        let verb = action.split(' ').next().unwrap_or_default();
        format!("{} {} {verb}", line.at_us / 1000, line.fault)
    });
    Vec::from_iter(starts).join(", ")
}

#[test]
fn unrelated_steps_run_on_time() {
    for (faults, expected) in [
        (
            "{at: 1s, stop: s3, restart_after: 2s}, {at: 1200ms, kill: s2, restart_after: 100ms}",
            "1000 f1 stop, 1200 f2 kill, 1300 f2 start, 3000 f1 start",
        ),
        (
            "{at: 800ms, kill: s2, restart_after: 300ms}, {at: 1s, do: {backup: s3}}",
            "800 f1 kill, 1000 f2 step, 1100 f1 start",
        ),
        (
            "{at: 1s, do: {compact: s1}}, {at: 1200ms, restart: s2}",
            "1000 f1 step, 1200 f2 stop, 1200 f2 start",
        ),
        (
            "{at: 1s, pause: 'ahead()', for: 1s}, {at: 1100ms, pause: s2, for: 100ms}",
            "1100 f2 pause, 1200 f2 resume, 1300 f1 pause, 2300 f1 resume",
        ),
        (
            "{at: 1s, stop: s3, restart_after: 2s}, {at: 1200ms, isolate: s3, for: 100ms}",
            "1000 f1 stop, 1200 f2 links, 1300 f2 links, 3000 f1 start",
        ),
    ] {
        assert_eq!(starts(faults), expected, "{faults}");
    }
}

#[test]
fn an_injection_waits_for_a_foreground_action_and_keeps_its_duration() {
    assert_eq!(
        starts("{at: 1s, do: {backup: 's1,s3'}}, {at: 1200ms, pause: s2, for: 100ms}"),
        "1000 f1 step, 4000 f2 pause, 4100 f2 resume"
    );
}

#[test]
fn a_procedure_keeps_its_order() {
    for (faults, expected) in [
        // The last stop waits for a heal that is late, and not yet due.
        (
            "{at: 1s, stop: s3, restart_after: 500ms}, {at: 1600ms, stop: s2, restart_after: 500ms}, {at: 2200ms, restart: s1}",
            "1000 f1 stop, 2500 f1 start, 2500 f2 stop, 3000 f2 start, 3000 f3 stop, 3000 f3 start",
        ),
        (
            "{at: 1s, stop: s3, restart_after: 1s}, {at: 1100ms, do: {backup: s3}}",
            "1000 f1 stop, 2500 f2 step, 4000 f1 start",
        ),
        (
            "{at: 1s, pause: 'ahead()', for: 1s}, {at: 1s, kill: s2, restart_after: 2s}",
            "1300 f1 pause, 1300 f2 kill, 2300 f1 resume, 3300 f2 start",
        ),
        (
            "{at: 1s, kill: 'ahead()', restart_after: 3s}, {at: 1s, do: {backup: s2}}",
            "1300 f1 kill, 1300 f2 step, 4300 f1 start",
        ),
    ] {
        assert_eq!(starts(faults), expected, "{faults}");
    }
}

#[test]
fn only_a_kill_or_a_triggered_fault_interrupts_a_shutdown() {
    for (fault, expected) in [
        ("at: 1200ms, kill: s3", "1200 f3 kill"),
        ("at: 1200ms, wipe: s3", "2500 f3 damage"),
        ("when: {after: f1, and: 600ms}, wipe: s3", "1200 f3 kill"),
        ("when: {after: f1, and: 600ms}, stop: s2", "1200 f3 stop"),
        (
            "when: {after: f1, and: 600ms}, restart: s3",
            "2500 f3 start",
        ),
    ] {
        let starts = starts(&format!(
            "{{at: 500ms, pause: s1, for: 100ms}}, {{at: 1s, stop: s3, restart_after: 4s}}, {{{fault}}}"
        ));
        assert_eq!(starts.split(", ").nth(3), Some(expected), "{starts}");
    }
}

#[test]
fn a_kill_during_a_restart_or_an_upgrade_keeps_its_server_down() {
    for (restart, start) in [("s3", "start"), ("{node: s3, program: kv2}", "upgrade")] {
        assert_eq!(
            starts(&format!(
                "{{at: 500ms, isolate: s1, for: 100ms}}, {{at: 1s, restart: {restart}}}, \
                {{when: {{after: f1, and: 600ms}}, kill: s3, restart_after: 3s}}"
            )),
            format!("500 f1 links, 600 f1 links, 1000 f2 stop, 1200 f3 kill, 4200 f3 {start}")
        );
    }
}

#[test]
fn a_process_that_is_killed_in_its_servers_shutdown_starts_with_the_server() {
    let text = "version: 1\nsystem: redis\ncluster: {servers: 3}\nsettle: 1s\ntraffic: [{at: 9s, as: ann, read: all}]\n\
        faults: [{at: 1s, stop: s3, restart_after: 3s}, {at: 1200ms, kill: s3/sentinel, restart_after: 200ms}]\n";
    let plan = plan::parse(Path::new("a.yaml"), text).unwrap_or_else(|errors| panic!("{errors}"));
    let mut fake = FakeBackend::new(&plan);
    fake.slow_job_time = Some(Duration::from_millis(1500));
    let mut starts = actions(&plan, &mut fake);
    starts.retain(|action| action.ends_with(" up"));
    assert_eq!(starts, ["4s f1.1 heal start [s3] s3 up"]);
}

#[test]
fn the_final_heal_waits_only_for_the_action_that_ends_the_plan() {
    for (last, expected) in [
        (
            "at: 8900ms, stop: s3",
            "8900 f2 stop, 9000 heal start, 10400 heal start",
        ),
        (
            "at: 8900ms, do: {backup: s1}",
            "8900 f2 step, 9000 heal start",
        ),
        ("at: 9s, do: {backup: s1}", "9000 f2 step, 10500 heal start"),
    ] {
        let faults = format!("{{at: 1s, kill: s2}}, {{{last}}}");
        assert_eq!(starts(&faults), format!("1000 f1 kill, {expected}"));
        let actions = run_slowly(&faults, 1500).2;
        let healed_us = crate::saved::history::injections(&actions)[0].healed_us();
        assert_eq!(healed_us == Some(9_000_000), !last.contains("9s"));
    }
}

#[test]
fn an_answer_is_dropped_if_its_server_is_hit_during_the_next_probe() {
    let text = "version: 1\nsystem: redis-cluster\nsettle: 1s\ntraffic: [{at: 0s, for: 9s, load: {clients: 1}}]\n\
        faults: [{at: 1s, pause: 'leader(k0),leader(k1)', for: 1s}, {at: 1400ms, kill: s1, restart_after: 10ms}]\n";
    let plan = plan::parse(Path::new("a.yaml"), text).unwrap_or_else(|errors| panic!("{errors}"));
    let mut fake = FakeBackend::new(&plan);
    fake.slow_job_time = Some(Duration::ZERO);
    let actions = actions(&plan, &mut fake);
    assert!(
        actions[2].starts_with("1.9s f1.1 break pause"),
        "{actions:#?}"
    );
}

fn any_fault() -> impl Strategy<Value = String> {
    let kinds = [
        "kill: NODE, restart_after: LASTS",
        "stop: NODE, restart_after: LASTS",
        "power_off: NODE, restart_after: LASTS",
        "restart: NODE",
        "pause: NODE, for: LASTS",
        "isolate: NODE, for: LASTS",
        "do: {backup: NODE}",
        "do: {compact: NODE}",
    ];
    (
        prop::sample::select(kinds.to_vec()),
        1..=3,
        1..80_u64,
        1..20_u64,
    )
        .prop_map(|(kind, server, at, lasts)| {
            let kind = kind.replace("NODE", &format!("s{server}"));
            format!(
                "{{at: {}ms, {}}}",
                at * 100,
                kind.replace("LASTS", &format!("{}ms", lasts * 100))
            )
        })
}

proptest! {
    #![proptest_config(test_settings::seeded(64))]

    #[test]
    fn a_step_that_waits_for_nothing_starts_within_one_tick(
        faults in prop::collection::vec(any_fault(), 1..8),
        slow_ms in 1..2000_u64,
    ) {
        let (plan, fake, actions, waits) = run_slowly(&faults.join(", "), slow_ms);
        let tick_us = micros(JOB_TICK);
        for ((at, _), traffic) in fake.ops.iter().zip(&plan.traffic) {
            prop_assert_eq!(*at, traffic.at);
        }
        let fault_of = |id: &str| plan.faults.iter().find(|fault| fault.id == id).expect("a fault");
        for fault in &plan.faults {
            let start_us = |step| actions.iter().find(|line| line.fault == fault.id && line.step == step).map(|line| line.at_us);
            let injected_us = start_us(FaultStep::Break).expect("it is injected");
            let heal = fault.lasts.map(|lasts| (true, injected_us + micros(lasts), start_us(FaultStep::Heal).expect("it is healed")));
            for (is_heal, due_us, begun_us) in [(false, micros(fault.at), injected_us)].into_iter().chain(heal) {
                let is_own = |wait: &&StepDelay| wait.step.injection() == Some((&fault.id, 1)) && matches!(wait.step, PlanStep::Heal { .. }) == is_heal;
                let Some(wait) = waits.iter().find(is_own) else {
                    prop_assert!(begun_us - due_us <= tick_us, "{} is late", fault.id);
                    continue;
                };
                let other = fault_of(wait.blocked_by.injection().expect("a step").0);
                let effect = fault.spec.effect();
                let is_backup = |fault: &plan::Fault| fault.spec.effect() == FaultEffect::Step("backup".into());
                let is_procedure = effect.is_maintenance() && other.spec.effect().is_maintenance();
                let is_on_its_node = fault.spec.nodes().is_some() && fault.spec.nodes() == other.spec.nodes();
                let is_declared = if is_heal {
                    is_on_its_node && effect != FaultEffect::Pause
                } else {
                    is_on_its_node || is_procedure || is_backup(other) || is_backup(fault)
                };
                prop_assert!(is_declared, "{wait}");
                // The wait is recorded in full, and ends with another step.
                prop_assert_eq!((wait.due_us, wait.due_us + wait.delay_us), (due_us, begun_us));
                let mut earlier = actions.iter().filter(|line| line.fault != fault.id || (is_heal && line.step == FaultStep::Break));
                prop_assert!(earlier.any(|line| line.done_us == begun_us || line.at_us == begun_us), "{wait}");
            }
        }
    }
}
