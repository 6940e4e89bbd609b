//! The disk model, compared with real ext4 on short sequences of system calls. `docs/measurements.md` has the results.
//!
//! These tests need root, loop devices and `mkfs.ext4`. With `--nocapture` the comparison prints its counts.
//!
//! Between the calls, the test triggers what the kernel normally does in the background: writeback with
//! `sync_file_range`, and journal commits with an `fsync` of another file. The device can hold data writes back, so
//! that a commit overtakes them. A crash state of the device is everything before one flush, plus any subset of the
//! requests before the next, or one request torn at a page boundary. The test mounts each state, which replays the
//! journal, and reads its files. The test fails if
//!
//! - ext4 leaves a state that the model lacks;
//! - the model says that a state needs a condition which the trial did not provide; or
//! - the model says that an idle disk leaves a state, and ext4 never did.

mod device;
mod real;
mod sequences;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;

use paxosctl_hosts::{Condition, CrashChoice, DiskSnapshot, Scenario, UnsyncedPolicy};

use self::real::{Step, Trial, crash_states};
use self::sequences::{Caller, REPLACE, SEQUENCES, Sequence, prepare, show};
use crate::harness::{Need, require};
use crate::support::disk_host::DiskHost;
use crate::support::hosts::{role_arg, spawn_role, wait_for_program};

/// States that are drawn from the model at each moment of a sequence.
const DRAWS: u64 = 400;

/// Prepares the sequence of this index, or makes its calls, on a breakable disk.
#[apply(role!)]
fn sequence_role() {
    let (arg, dir) = (role_arg(), Path::new("dir"));
    let (phase, index) = arg.split_once(' ').expect("two words");
    let sequence = SEQUENCES[index.parse::<usize>().expect("an index")];
    if phase == "prepare" {
        std::fs::create_dir_all(dir).expect("a directory");
        return prepare(dir, sequence);
    }
    let mut caller = Caller::new(dir);
    sequence.1.iter().for_each(|call| caller.call(*call));
    // FUSE reports a close asynchronously. This request queues behind it.
    show(dir);
}

/// The crash states that the model allows for one sequence.
#[derive(Default)]
struct Modelled {
    /// At any moment, each with the alternative lists of conditions under which the model says that ext4 leaves it.
    any: BTreeMap<String, BTreeSet<Vec<Condition>>>,
    /// After the last call.
    late: BTreeSet<String>,
    /// Between two calls, and on an idle disk. The trials never write back in the middle of a call.
    ordinary: BTreeSet<String>,
}

/// The files as the program sees them before and after each call.
fn between_calls(sequence: Sequence) -> BTreeSet<String> {
    let dir = tempfile::tempdir().expect("a directory");
    prepare(dir.path(), sequence);
    let mut caller = Caller::new(dir.path());
    let mut states = BTreeSet::from([show(dir.path())]);
    for call in sequence.1 {
        caller.call(*call);
        states.insert(show(dir.path()));
    }
    states
}

fn modelled(machine: &mut DiskHost, index: usize) -> Modelled {
    for phase in ["prepare", "call"] {
        machine.disk.record().expect("it is recorded");
        let dir = machine.dir.clone();
        let arg = format!("{phase} {index}");
        let pid = spawn_role(machine.host(), &dir, "sequence_role", &arg);
        let (status, output) = wait_for_program(machine.host(), &dir, pid);
        assert_eq!(status, "exit 0", "{output}");
    }
    let recording = machine.disk.recorded().expect("a recording");
    let (mut replay, mut modelled) = (recording.replay(), Modelled::default());
    let mut cache: HashMap<u64, String> = HashMap::new();
    let mut render = |files: &DiskSnapshot| {
        let render = cache.entry(files.digest()).or_insert_with(|| {
            let dir = tempfile::tempdir().expect("a directory");
            files.write(dir.path()).expect("written");
            show(&dir.path().join("dir"))
        });
        render.clone()
    };
    let between_calls = between_calls(SEQUENCES[index]);
    loop {
        modelled.late.clear();
        let is_between_calls = between_calls.contains(&render(replay.files()));
        for seed in 0..DRAWS {
            let mut scenario = Scenario::from(CrashChoice::new(seed, UnsyncedPolicy::Any));
            scenario.by_extent = seed % 2 == 0;
            let state = replay.crash(&scenario);
            let files = render(&state.files);
            if is_between_calls && state.conditions.is_empty() {
                modelled.ordinary.insert(files.clone());
            }
            modelled.late.insert(files.clone());
            let explanations = modelled.any.entry(files).or_default();
            explanations.insert(state.conditions);
        }
        if replay.next_at().is_none() {
            return modelled;
        }
        replay.advance();
    }
}

/// The ways in which writeback and commits are interleaved with a sequence, each with the conditions that it provides.
fn schedules(sequence: Sequence) -> Vec<(Trial, Vec<Condition>)> {
    use Condition::{ConcurrentCommit, EarlyWriteback};
    use Step::{Commit, Hold, StartWriteback, Writeback};
    let calls: Vec<Step> = sequence.1.iter().copied().map(Step::Call).collect();
    let idle: &[Step] = &[Writeback, Commit];
    let busy: &[Step] = &[
        Commit,
        Hold(true),
        StartWriteback,
        Commit,
        Hold(false),
        Writeback,
        Commit,
    ];
    let mut schedules = Vec::new();
    let mut add = |calls: &[&[Step]], ending: &[Step], conditions: &[Condition]| {
        let steps = [&calls.concat()[..], &[Step::Checkpoint], ending].concat();
        schedules.push((Trial { sequence, steps }, conditions.to_vec()));
    };
    add(&[&calls], idle, &[]);
    add(&[&calls], busy, &[ConcurrentCommit]);
    let slow = [&[Hold(true)], &calls[..], &[Commit, Hold(false)]];
    add(&slow, idle, &[ConcurrentCommit]);
    for at in 1..calls.len() {
        let (before, after) = calls.split_at(at);
        add(&[before, idle, after], idle, &[EarlyWriteback]);
        let both = [EarlyWriteback, ConcurrentCommit];
        add(&[before, busy, after], busy, &both);
    }
    schedules
}

#[apply(slow!)]
fn the_model_and_real_ext4_leave_the_same_states() {
    require(&[Need::AllTests]);
    let mut trials = Vec::new();
    let mut provided = Vec::new();
    for (index, sequence) in SEQUENCES.iter().enumerate() {
        for (trial, conditions) in schedules(*sequence) {
            trials.push(trial);
            provided.push((index, conditions));
        }
    }
    let real = crash_states(&trials);
    assert_eq!(real.len(), trials.len());

    let mut machine = DiskHost::new();
    let mut differences = BTreeSet::new();
    // By the rarest condition: the states of the model, and how many of them ext4 left.
    let mut counts: BTreeMap<Option<Condition>, (usize, usize)> = BTreeMap::new();
    for (index, (_, calls)) in SEQUENCES.iter().enumerate() {
        let model = modelled(&mut machine, index);
        let mut differ = |files: &str, reason: String| {
            differences.insert(format!("{calls:?}: {files}: {reason}"));
        };
        let mut seen = BTreeSet::new();
        let schedules = provided.iter().zip(&real);
        for ((_, conditions), states) in schedules.filter(|((of, _), _)| *of == index) {
            for state in states {
                seen.insert(&state.files);
                let is_provided = |condition: &Condition| {
                    conditions.contains(condition)
                        || state.is_torn && *condition == Condition::TornWrite
                };
                match model.any.get(&state.files) {
                    None => differ(&state.files, "the model lacks it".into()),
                    Some(_) if state.is_late && !model.late.contains(&state.files) => {
                        differ(
                            &state.files,
                            "the model lacks it after the last call".into(),
                        );
                    }
                    Some(needs) if !needs.iter().any(|all| all.iter().all(is_provided)) => {
                        let reason = format!("ext4 needs {conditions:?}, the model {needs:?}");
                        differ(&state.files, reason);
                    }
                    Some(_) => {}
                }
            }
        }
        for (files, needs) in &model.any {
            let rarest = needs.first().and_then(|needs| needs.first().copied());
            let count = counts.entry(rarest).or_default();
            *count = (count.0 + 1, count.1 + usize::from(seen.contains(files)));
            if model.ordinary.contains(files) && !seen.contains(files) {
                differ(
                    files,
                    "the model calls it ordinary, but ext4 never left it".into(),
                );
            }
        }
    }
    println!("{} trials; modelled and seen: {counts:?}", trials.len());
    assert!(differences.is_empty(), "{differences:#?}");
    let overtaken = counts[&Some(Condition::ConcurrentCommit)];
    assert!(overtaken.1 > 0, "no commit overtook data: {counts:?}");
}

#[apply(slow!)]
fn ext4_makes_a_replacing_file_durable_with_the_commit_after_its_writeback() {
    let calls = REPLACE.1.iter().copied().map(Step::Call);
    let held: Vec<Step> = [Step::Hold(true)].into_iter().chain(calls).collect();
    // Nothing syncs the file or starts its writeback, except the rename.
    let ending = [Step::Hold(false), Step::AwaitCommit, Step::Checkpoint];
    let trial = Trial {
        sequence: REPLACE,
        steps: [&held[..], &ending].concat(),
    };
    let states = crash_states(&[trial]).remove(0);
    let late = states.iter().filter(|state| state.is_late);
    let late: BTreeSet<&str> = late.map(|state| &*state.files).collect();
    assert_eq!(late, ["f[b5000]"].into(), "{states:?}");
}
