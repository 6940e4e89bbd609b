//! Tests that a short search ends with a plan that serves as a regression test.

use super::*;

#[test]
fn a_short_search_tries_repeated_failovers_early() {
    let bug = Bug {
        steps: &[("kill", true), ("kill", true)],
        within: Duration::from_secs(4),
        chance: 0.8,
        has_time: false,
    };
    let limits = Limits::new(Duration::from_secs(45), 2);
    let small = minimized(&parsed(DENSE), &mut Model::new(bug, 1), &limits)
        .plan
        .expect("a plan");
    assert_eq!(
        Vec::from_iter(small.faults.iter().map(|it| it.spec.to_string())),
        ["kill leader"]
    );
}

#[test]
fn a_search_without_a_small_plan_uses_its_reserve() {
    let (plan, mut model) = (parsed(DENSE), Model::new(BUGS[0], 1));
    let (seed, trace) = model.find(&plan);
    model.bug.chance = 0.0;
    let limits = Limits {
        reserve: Duration::from_secs(60),
        ..Limits::new(Duration::from_secs(30), 2)
    };
    minimize(&plan, seed, &trace, &limits, &mut model, &mut |_| {});
    assert!((31..=90).contains(&model.now.as_secs()), "{:?}", model.now);
}

#[test]
fn a_minimized_safety_violation_keeps_no_expectation_that_its_changes_could_break() {
    let reads = "}}, {at: 1s, as: ann, write: {x: 1}}, {at: 2s, as: ann, read: x, sees: 1}]";
    let expect = "expect: {violated: [linearizable, sees], unavailable: {max: 2s}}";
    let plan = parsed(&(DENSE.replace("}}]", reads) + expect));
    let small = minimized(
        &plan,
        &mut Model::new(BUGS[1], 1),
        &Limits::new(Duration::from_secs(60), 4),
    )
    .plan
    .expect("a plan");
    assert!(
        !small.source.contains("sees") && !small.source.contains("unavailable"),
        "{}",
        small.source
    );
    assert_eq!(small.expect.violated, ["linearizable"]);
}

/// Fails under any fault: with seed 1, or with all of its 30 clients.
struct Crowded(Vec<(usize, Trial)>, Trace);

fn one_firing() -> Trace {
    let firing = Firing {
        fault: "f1".to_owned(),
        at: Duration::from_secs(1),
        took_effect: true,
        ..Firing::default()
    };
    Trace {
        firings: vec![firing],
        ..Trace::default()
    }
}

impl Runner for Crowded {
    fn start(&mut self, id: usize, plan: &Plan) {
        let fails = !plan.faults.is_empty()
            && (plan.seed == Some(1) || plan.source.contains("clients: 30"));
        self.0.push((
            id,
            if fails {
                Trial::Failed(self.1.clone())
            } else {
                Trial::Passed
            },
        ));
    }

    fn wait(&mut self, _deadline: Duration) -> Option<(usize, Trial)> {
        self.0.pop()
    }

    fn cancel(&mut self) {
        self.0.clear();
    }

    fn now(&self) -> Duration {
        Duration::ZERO
    }
}

#[test]
fn a_simulated_plan_keeps_the_traffic_that_other_seeds_need() {
    let plan = parsed(
        "version: 1\nsystem: etcd\ncluster: {servers: 3}\ntraffic: [{at: 0s, for: 3s, load: {clients: 30}}]\nfaults: [{at: 1s, for: 1s, pause: s1}]",
    );
    let limits = Limits {
        is_deterministic: true,
        tries: Some(1),
        ..Limits::new(TEN_MINUTES, 1)
    };
    let found = minimize(
        &plan,
        1,
        &one_firing(),
        &limits,
        &mut Crowded(Vec::new(), one_firing()),
        &mut |_| {},
    );
    assert_eq!((found.rate.failed, found.rate.runs), (10, 10));
}

#[test]
fn a_violated_expectation_keeps_what_it_presupposes() {
    let plan = parsed(
        "version: 1\nsystem: etcd\ncluster: {servers: 3}\n\
         traffic: [{at: 0s, for: 9s, load: {clients: 30}}]\n\
         faults: [{at: 1s, for: 2s, pause: s1}, {at: 2s, for: 1s, pause: s2}]\n\
         expect: {no_ack_during: [f2], acked: 70%}",
    );
    let limits = Limits::new(TEN_MINUTES, 1);
    for (check, faults) in [("no-ack-during", 2), ("acked", 1)] {
        let trace = Trace {
            check: check.to_owned(),
            is_expectation: true,
            ..one_firing()
        };
        let runner = &mut Crowded(Vec::new(), trace.clone());
        let found = minimize(&plan, 1, &trace, &limits, runner, &mut |_| {});
        let small = reduce_reliable(found, &limits, runner, &mut |_| {})
            .plan
            .expect("a plan");
        assert_eq!(small.faults.len(), faults, "{check}");
        assert_eq!(small.traffic_end(), plan.traffic_end(), "{check}");
        assert_eq!(small.expect.acked.is_some(), check == "acked");
        assert_eq!(small.expect.no_ack_during.is_empty(), check == "acked");
    }
}

#[test]
fn faults_that_may_depend_on_each_other_all_stay() {
    let read = ", {at: 5s, as: ann, read: x, sees: 1}";
    for (second, traffic, expect, stay) in [
        ("restart: s1", "", "acked: 70%", true),
        ("restart: s1", "", "unavailable: {max: 1s}", true),
        ("restart: s1", "", "", false),
        ("pause: s2", "", "acked: 70%", false),
        ("pause: s2", read, "", true),
        ("do: {promote: s2}", "", "", true),
        ("do: {flush: s2}", "", "", false),
    ] {
        let plan = parsed(&format!(
            "version: 1\ncluster: {{servers: 3}}\nexpect: {{{expect}}}\n\
             system: {{name: kv, servers: {{start: kv, ready: {{tcp: 1}}}}, clients: {{run: kv}}, \
             workloads: [register], do: {{promote: sync, flush: {{run: sync, safe: any}}}}}}\n\
             traffic: [{{at: 0s, for: 9s, load: {{clients: 3}}}}{traffic}]\n\
             faults: [{{at: 1s, kill: s1}}, {{at: 2s, {second}}}]"
        ));
        let found = candidates::candidates(&plan, &one_firing(), TEN_MINUTES);
        assert_eq!(found.is_empty(), stay, "{}", plan.source);
    }
}

#[test]
fn the_first_candidate_keeps_every_fault_before_the_first_wrong_response() {
    let plan = parsed(
        "version: 1\nsystem: etcd\ncluster: {servers: 3}\n\
         traffic: [{at: 0s, for: 9s, load: {clients: 3}}]\n\
         faults: [{at: 1s, kill: s1}, {at: 2s, pause: leader}, {at: 5s, kill: s2}]",
    );
    let second = Duration::from_secs(1);
    let firing = |id: &str, at| Firing {
        fault: id.to_owned(),
        at: second * at,
        ..Firing::default()
    };
    let trace = Trace {
        firings: vec![firing("f1", 1), firing("f3", 5)],
        misfires: vec![firing("f2", 2)],
        first_wrong: Some(second * 3),
        complete: Some(second * 10),
        ..Trace::default()
    };
    let mut found = candidates::candidates(&plan, &trace, TEN_MINUTES);
    found.sort_by(|one, other| other.weight.total_cmp(&one.weight));
    assert!(
        found[0]
            .plan
            .faults
            .iter()
            .map(|it| &it.id)
            .eq(["f1", "f2"])
    );
}

#[test]
fn one_server_crashes_again_just_after_it_catches_up() {
    let ms = Duration::from_millis;
    let restart = Firing {
        at: ms(1000),
        healed: Some(ms(3000)),
        ready: ms(300),
        ..Firing::default()
    };
    let trace = Trace {
        firings: vec![restart],
        ..Trace::default()
    };
    let plan = paxosctl_engine::schedule::expand_random(&parsed(DENSE), 1);
    let found = failovers::candidates(&plan, &trace, TEN_MINUTES);
    let mut faults = found.iter().flat_map(|it| &it.plan.faults);
    let crash = faults
        .find(|it| it.spec.to_string() == "kill s3")
        .expect("a candidate");
    assert_eq!((crash.lasts, crash.every), (Some(ms(2000)), Some(ms(2500))));
}
