//! Simulates whole clusters under random faults and audits every step: what is durable when a message is sent, and what
//! each server considers chosen. Logs get checkpoints where no corruption is to be detected. Then all faults are
//! healed, and the history is checked too.
//!
//! `SEED=7` runs only that seed; `SEEDS=1000` sets the number of seeds.
//!
//! The faults include lost, replaced and rolled-back disks, and clock skew.

use std::time::Duration;

use paxosctl_engine::chat::sim::{self, PlantedBug, SimBackend, SimOptions, SimStep};
use paxosctl_engine::fault::FaultEffect;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::history::HistoryWriter;
use paxosctl_engine::saved::result::{Outcome, RunResult};
use paxosctl_engine::schedule;
use paxosctl_engine::under_test::{Action, Backend, Observation};
use paxosctl_faults::ServerId;
use paxosctl_node::event::Event;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::support::judge::StepChecker;
use crate::support::read::read;

/// The random fault kinds, apart from disk damage.
const STORM: &str =
    "kill, stop, restart, pause, partition, isolate, delay, drop, duplicate, reorder, slow_disk";

struct AuditedRun {
    history: Vec<u8>,
    result: RunResult,
    steps: Vec<SimStep>,
    judge: StepChecker,
    /// Number of disk and clock rule injections.
    clocks: usize,
}

/// Runs a plan in simulation and audits its steps.
fn audited(plan: &str, seed: u64, plant: Option<PlantedBug>) -> AuditedRun {
    let plan = schedule::expand_random(&read(plan), seed);
    let setting = SimOptions {
        steps: true,
        plant,
        ..SimOptions::default()
    };
    let mut writer = HistoryWriter::new(Vec::new());
    let mut write = |line: &_| writer.write(line).expect("memory takes it");
    let simulated = sim::run(&plan, seed, setting, &mut write, &mut |_| {}, &|| false);
    let mut simulated = simulated.unwrap_or_else(|error| panic!("{error}"));
    let steps = simulated.target.take_steps();
    AuditedRun {
        judge: StepChecker::check_steps(plan.cluster.servers, &steps),
        result: simulated.check(&plan),
        history: writer.finish().expect("memory takes it"),
        clocks: clocks(&plan),
        steps,
    }
}

fn clocks(plan: &Plan) -> usize {
    let faults = plan.faults.iter();
    let host_faults = faults.filter(|fault| matches!(fault.spec.effect(), FaultEffect::Machine(_)));
    host_faults.map(|fault| fault.times as usize).sum()
}

impl AuditedRun {
    /// Asserts safety only. Neither convergence nor that every fault takes effect is required.
    fn assert_safe(self) -> AuditedRun {
        let violated = self.result.violated();
        let violated = Vec::from_iter(violated.filter(|check| *check != "convergence"));
        let reasons = &self.result.reasons;
        assert!(violated.is_empty(), "{violated:?}: {reasons:#?}");
        self
    }

    /// Asserts that every message is eventually stored and delivered everywhere.
    fn assert_converged(self) -> AuditedRun {
        for property in ["convergence", "acked", "prefix"] {
            let mut checks = self.result.checks.iter();
            let check = checks.find(|check| check.property == property);
            let outcome = check.map(|check| check.outcome);
            assert_eq!(outcome, Some(Outcome::Holds), "{property}: {check:#?}");
        }
        self.assert_safe()
    }
}

/// Plan endings that require convergence, and that require only safety.
const SETTLED: &str = "settle: 12s\nexpect: {acked: 100%}\n";
const CALM: &str = "settle: 2s\n";

fn servers(seed: u64) -> u16 {
    [3, 5, 3, 1][seed as usize % 4]
}

/// A plan in which some clients chat for four seconds under random faults, while the balancer is killed twice.
fn storm(seed: u64, servers: u16, more: &str) -> String {
    let clients = 1 + seed % 4;
    // A single server gets only process faults.
    let kinds = match servers {
        1 => "kill, stop, restart, pause",
        _ => STORM,
    };
    format!(
        "
version: 1
name: audited
cluster: {{servers: {servers}, clients: [ann]}}
traffic:
  - {{at: 0s, for: 4s, load: {{clients: {clients}, rate: {}/s, mix: {{send: 8, read: 2}}}}}}
  - {{at: 100ms, every: 200ms, times: 19, as: ann, say: still there?}}
faults:
  - {{at: 10ms, for: 3900ms, name: storm, random: {{pick: [{kinds}], every: 20ms..300ms, lasts: 20ms..1s, spare: none}}}}
  - {{at: 1s, every: 1300ms, times: 2, kill: balancer, restart_after: 600ms}}
  - {{at: 2500ms, kill: servers, restart_after: 200ms}}
{more}",
        10 * clients
    )
}

/// Faults that repeatedly corrupt or wipe the disks of these servers.
fn disk_faults(seed: u64, damage: &str, of: impl Iterator<Item = u16>) -> String {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let (of, mut at_ms, mut faults) = (Vec::from_iter(of), 0, String::new());
    while at_ms < 2900
        && let Some(server) = of.choose(&mut rng)
    {
        at_ms += rng.random_range(100..1000);
        let down_ms = rng.random_range(20..400);
        faults +=
            &format!("  - {{at: {at_ms}ms, {damage}: s{server}, restart_after: {down_ms}ms}}\n");
    }
    faults
}

/// Runs the seeds on two threads, and names the seed of a run that fails.
fn run_seeds(default: u64, run: impl Fn(u64) -> AuditedRun + Sync) -> Vec<AuditedRun> {
    let number = |name| std::env::var(name).ok()?.parse::<u64>().ok();
    let seeds = match number("SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..number("SEEDS").unwrap_or(test_settings::sample_or_all(default / 10, default)),
    };
    let run_one = |seed| {
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| run(seed)));
        let mut run = result.unwrap_or_else(|_| panic!("seed {seed} failed, see above"));
        // Free the steps and the history, which are large.
        (run.steps, run.history) = (Vec::new(), Vec::new());
        run
    };
    let middle = seeds.start + (seeds.end - seeds.start) / 2;
    std::thread::scope(|scope| {
        let upper = scope.spawn(|| Vec::from_iter((middle..seeds.end).map(run_one)));
        let mut runs = Vec::from_iter((seeds.start..middle).map(run_one));
        runs.extend(upper.join().expect("the other thread's seeds hold"));
        runs
    })
}

/// Asserts that the runs exercised what they are meant to.
fn assert_more(runs: &[AuditedRun], count: fn(&AuditedRun) -> usize, than: usize, label: &str) {
    let total = runs.iter().map(count).sum::<usize>();
    println!("{label}: {total} in {} runs", runs.len());
    assert!(runs.len() == 1 || total > than, "{label}: {total}");
}

#[test]
#[ignore = "slow: full tier"]
fn every_message_is_stored_once_and_delivered_to_all() {
    let runs = run_seeds(160, |seed| {
        // Wipe or corrupt as many disks as the cluster can lose.
        let (servers, damage) = (servers(seed), ["wipe", "flip_byte"][seed as usize / 4 % 2]);
        let some = (0..(servers - 1) / 2).map(|number| (seed as u16 + number) % servers + 1);
        let plan = storm(seed, servers, &disk_faults(seed, damage, some));
        audited(&(plan + SETTLED), seed, None).assert_converged()
    });
    assert_more(
        &runs,
        |run| run.judge.messages() as usize,
        20 * runs.len(),
        "messages",
    );
    assert_more(&runs, |run| run.judge.restarts, runs.len(), "restarts");
    assert_more(&runs, |run| run.judge.emptied, runs.len() / 4, "disks lost");
    assert_more(
        &runs,
        |run| run.judge.from_checkpoint,
        runs.len() / 4,
        "starts from checkpoints",
    );
}

/// The cluster may lose its quorum, but must not lose agreement.
#[test]
#[ignore = "slow: full tier"]
fn wiped_disks_never_vote() {
    let runs = run_seeds(80, |seed| {
        let servers = [3, 5][seed as usize % 2];
        let wipes = disk_faults(seed, "wipe", 2..=servers);
        audited(&(storm(seed, servers, &wipes) + CALM), seed, None).assert_safe()
    });
    assert_more(&runs, |run| run.judge.emptied, runs.len(), "wipes");
}

#[test]
#[ignore = "slow: full tier"]
fn a_log_that_was_damaged_never_votes_again_even_if_all_are() {
    let runs = run_seeds(80, |seed| {
        let servers = [3, 5][seed as usize % 2];
        let damage = disk_faults(seed, "flip_byte", 1..=servers);
        audited(&(storm(seed, servers, &damage) + CALM), seed, None).assert_safe()
    });
    assert_more(&runs, |run| run.judge.emptied, runs.len(), "logs set aside");
}

/// Disks that join vote, and the disks that they replace do not.
#[test]
#[ignore = "slow: full tier"]
fn membership_changes_survive_random_faults() {
    let runs = run_seeds(120, |seed| {
        let member_changes = "  - {at: 100ms, for: 3500ms, name: comings, random: {pick: [add, remove, replace], \
                       every: 100ms..600ms, spare: none}}\n";
        let servers = [3, 5][seed as usize % 2];
        let plan = storm(seed, servers, member_changes);
        audited(&(plan + SETTLED), seed, None).assert_converged()
    });
    assert_more(&runs, |run| run.judge.changes, 2 * runs.len(), "changes");
}

/// The returning server waits for responses from former members, which were removed or lost their disks. The only
/// up-to-date server cannot lead without its vote.
#[test]
fn server_down_during_reconfig_votes_again() {
    let plan = "
version: 1
cluster: {servers: 3, clients: [ann]}
traffic:
  - {at: 100ms, every: 100ms, times: 10, as: ann, say: hello}
  - {at: 3s, as: ann, say: is anybody there?}
faults:
  - {at: 200ms, add: s4}
  - {at: 600ms, kill: s4, restart_after: 1900ms}
  - {at: 900ms, remove: s2}
  - {at: 2s, kill: s1, restart_after: 500ms}
  - {at: 2s, wipe: s3, restart_after: 500ms}
";
    for seed in 0..test_settings::sample_or_all(3, 10) {
        audited(&format!("{plan}{SETTLED}"), seed, None).assert_converged();
    }
}

/// The protocol trusts no clock: neither agreement nor progress suffers when clocks jump, drift and are reset.
#[test]
#[ignore = "slow: full tier"]
fn clock_skew_harms_neither_safety_nor_liveness() {
    let runs = run_seeds(120, |seed| {
        let clocks = "
  - {at: 50ms, every: 500ms, times: 8, for: 450ms, clock: {node: servers, jump: -30s}}
  - {at: 300ms, every: 700ms, times: 5, for: 600ms, clock: {node: random(1), jump: 60s}}
  - {at: 200ms, every: 900ms, times: 4, for: 800ms, clock: {node: random(1), rate: 0.2}}
  - {at: 400ms, every: 1100ms, times: 3, for: 900ms, clock: {node: random(1), rate: 5}}
";
        let servers = servers(seed);
        let plan = storm(seed, servers, &clocks[1..]);
        audited(&(plan + SETTLED), seed, None).assert_converged()
    });
    assert_more(&runs, |run| run.clocks, 5 * runs.len(), "clocks");
}

/// A cluster that ran undisturbed for a while, and its leader.
fn with_a_leader(seed: u64) -> (SimBackend, ServerId) {
    let plan = read(&format!(
        "
version: 1
cluster: {{servers: {}, clients: [ann, bob]}}
traffic: [{{at: 1s, as: ann, say: hi}}]
",
        [3, 5][seed as usize % 2]
    ));
    let mut target = SimBackend::start(&plan, seed, &SimOptions::default()).expect("it gets ready");
    let led = elections_during(&mut target, Duration::from_secs(2));
    let (_, leader) = led.last().expect("somebody leads").clone();
    let leader = leader[1..].parse().expect("a server");
    (target, ServerId(leader))
}

/// Advances the simulation and returns the events that nodes reported, with their times.
fn events_during(target: &mut SimBackend, span: Duration) -> Vec<(Duration, String, Event)> {
    let (until, mut reported) = (target.now() + span, Vec::new());
    while target.now() < until {
        for observation in paxosctl_engine::under_test::observe(target, until) {
            if let Observation::Node { node, event } = observation {
                reported.push((Duration::from_micros(event.at_us), node, event.event));
            }
        }
    }
    reported
}

/// Advances the simulation and returns the servers that became leader, with the times.
fn elections_during(target: &mut SimBackend, span: Duration) -> Vec<(Duration, String)> {
    let reported = events_during(target, span).into_iter();
    let led = reported.filter(|(_, _, event)| matches!(event, Event::Leading { .. }));
    led.map(|(at, node, _)| (at, node)).collect()
}

/// The servers persist that the cluster was once complete.
#[test]
fn a_cluster_that_served_once_serves_without_a_server_after_all_were_down() {
    for seed in 0..10 {
        let (mut target, _) = with_a_leader(2 * seed);
        let nodes = ["balancer", "s1", "s2", "s3"].map(str::to_owned).to_vec();
        let without_s3 = nodes[..3].to_vec();
        target
            .apply(&Action::Kill { nodes })
            .expect("all are killed");
        let nodes = without_s3;
        target.apply(&Action::Start { nodes }).expect("they start");
        let reported = events_during(&mut target, Duration::from_secs(3));
        let opens = |(_, _, event): &(_, _, Event)| matches!(event, Event::Opened);
        assert!(reported.iter().any(opens), "seed {seed}");
    }
}

#[test]
fn killed_leader_is_replaced_well_before_election_timeout() {
    for seed in 0..40 {
        let (mut target, leader) = with_a_leader(seed);
        let (killed, nodes) = (target.now(), vec![leader.to_string()]);
        target.apply(&Action::Kill { nodes }).expect("it is killed");
        let led = elections_during(&mut target, Duration::from_millis(200));
        let (at, next) = led.first().expect("another leads");
        assert_ne!(*next, leader.to_string());
        assert!(
            *at - killed < Duration::from_millis(100),
            "seed {seed}: {:?}",
            *at - killed
        );
    }
}

/// Leadership is transferred even if no peer has responded to the leader yet.
#[test]
fn new_leader_transfers_leadership_before_stopping() {
    for seed in 0..40 {
        // One of five is killed and one stops: the others are a quorum.
        let (mut target, leader) = with_a_leader(2 * seed + 1);
        let nodes = vec![leader.to_string()];
        target.apply(&Action::Kill { nodes }).expect("it is killed");
        let mut led = Vec::new();
        while led.is_empty() {
            led = elections_during(&mut target, Duration::from_micros(50));
        }
        let (_, new) = led.remove(0);
        let nodes = vec![new.clone()];
        target.apply(&Action::Stop { nodes }).expect("it stops");
        let reported = events_during(&mut target, Duration::from_millis(1));
        let mut reported = reported.into_iter().filter(|(_, node, _)| *node == new);
        let ends = reported.find_map(|(_, _, event)| match event {
            Event::SteppedDown { .. } | Event::Stopping { .. } => Some(event),
            _ => None,
        });
        let stepped_down = matches!(ends, Some(Event::SteppedDown { .. }));
        assert!(stepped_down, "seed {seed}: {new} leaves as the leader");
    }
}

#[test]
fn a_leader_that_lives_is_not_deposed_because_connections_break() {
    for seed in 0..40 {
        let (mut target, leader) = with_a_leader(seed);
        for to in (1..=3).map(ServerId) {
            target.break_connection(leader, to);
            let led = elections_during(&mut target, Duration::from_millis(300));
            assert_eq!(led, [], "seed {seed}");
        }
    }
}

/// When the whole host stalls, no peer was silent, so there is no reason for an election.
#[test]
fn pausing_all_servers_causes_no_election() {
    for seed in 0..40 {
        let (mut target, leader) = with_a_leader(seed);
        let servers = 1..=[3, 5][seed as usize % 2];
        let nodes: Vec<_> = servers.map(|number| format!("s{number}")).collect();
        let pause = Action::Pause {
            nodes: nodes.clone(),
        };
        target.apply(&pause).expect("all are paused");
        assert_eq!(elections_during(&mut target, Duration::from_secs(5)), []);
        (target.apply(&Action::Resume { nodes })).expect("all go on");
        let led = elections_during(&mut target, Duration::from_secs(1));
        assert_eq!(led, [], "seed {seed}, where {leader} led");
    }
}

/// Rolls s1's log back to before writes that only s1 and s2 acknowledged, while s2 is down. The running servers could
/// then choose other values. Also returns whether one of them became leader meanwhile.
fn with_an_older_copy(seed: u64, plant: Option<PlantedBug>) -> (AuditedRun, bool) {
    let run = audited(
        "
version: 1
name: older-copy
cluster: {servers: 3, clients: [ann]}
traffic:
  - {at: 0s, for: 4500ms, load: {clients: 8, rate: 40/s}}
faults:
  - {at: 1700ms, kill: s3, restart_after: 500ms}
  - {at: 2100ms, roll_back: s1, restart_after: 50ms}
  - {at: 2100ms, kill: s2, restart_after: 1600ms}
settle: 12s
expect: {acked: 100%}
",
        seed,
        plant,
    );
    let begins = |step: &SimStep, id| matches!(step, SimStep::Begun { server: ServerId(it), .. } if *it == id);
    let rolled_back = run
        .steps
        .iter()
        .position(|step| matches!(step, SimStep::SetBack { .. }));
    let since = &run.steps[rolled_back.expect("s1 gets an older copy")..];
    let s2_back = since
        .iter()
        .position(|step| begins(step, 2))
        .expect("s2 comes back");
    let leads = |step: &SimStep| {
        let SimStep::Reported { event, .. } = step else {
            return false;
        };
        matches!(event, Event::Leading { .. })
    };
    let has_led = since[..s2_back].iter().any(leads);
    (run, has_led)
}

#[test]
#[ignore = "slow: full tier"]
fn rolled_back_server_does_not_vote_and_loses_nothing() {
    for seed in 0..test_settings::sample_or_all(4, 20) {
        let (run, has_led) = with_an_older_copy(seed, None);
        assert!(run.judge.messages() > 10 && !has_led, "seed {seed}");
        let violated: Vec<&str> = run.result.violated().collect();
        assert_eq!(violated, [""; 0], "seed {seed}: {:#?}", run.result.reasons);
    }
}

#[cfg(debug_assertions)]
#[test]
#[ignore = "slow: full tier"]
fn an_older_copy_that_votes_is_noticed() {
    let plant = PlantedBug::Inside(paxosctl_node::planted::Bug::OlderCopyVotes);
    for seed in 0..test_settings::sample_or_all(3, 10) {
        let run = std::panic::catch_unwind(|| with_an_older_copy(seed, Some(plant)));
        let is_noticed = run.map_or(true, |(run, _)| {
            let mut violated = run.result.violated();
            violated.any(|check| check == "acceptances-kept")
        });
        assert!(is_noticed, "seed {seed}");
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    for seed in 0..4 {
        let plan = storm(seed, servers(seed), "") + SETTLED;
        let (first, second) = (audited(&plan, seed, None), audited(&plan, seed, None));
        assert!(first.steps.len() > 100 && first.steps == second.steps);
        assert!(first.history == second.history);
        assert_eq!(first.result, second.result);
    }
}
