//! Compares the durability model with a naive reference model, on all short histories and on long random ones.

use std::collections::BTreeSet;

use paxosctl_faults::host::UnsyncedPolicy;
use proptest::prelude::*;

use super::super::model::{FileData, FileOp, Model};
use super::*;

fn torn(seed: u64, keep: UnsyncedPolicy) -> CrashChoice {
    CrashChoice {
        torn: true,
        ..CrashChoice::new(seed, keep)
    }
}

/// All operations on three file names in two directories.
fn all_steps() -> Vec<FileOp> {
    let names = ["a/x", "a/y", "b/x"];
    let mut all = vec![FileOp::SyncDir];
    for name in names {
        all.extend([
            FileOp::Create(name),
            FileOp::Write(name, 0),
            FileOp::Remove(name),
        ]);
        all.push(FileOp::Sync(name));
        all.extend(names.map(|to| FileOp::Rename(name, to)));
    }
    all.extend([
        FileOp::Write("a/x", 2),
        FileOp::Resize("a/x", 0),
        FileOp::Close("a/x"),
        FileOp::SyncData("a/x"),
        FileOp::WriteSynced("a/x", 2),
    ]);
    all.retain(|step| !matches!(step, FileOp::Rename(from, to) if from == to));
    all
}

/// Checks every history that extends `steps` by up to `left` steps.
fn search(steps: &mut Vec<FileOp>, left: usize, count: &mut u64) {
    let model = Model::from_steps(steps);
    *count += 1;
    if let Err(error) = model.check(0..3) {
        panic!("after {steps:?}: {error}");
    }
    if left == 0 {
        return;
    }
    for step in all_steps() {
        // Inapplicable steps lead to no new state.
        let has = |name| model.live.names.get(name);
        let can = match step {
            FileOp::Create(name) => has(name).is_none(),
            FileOp::Close(name) => has(name).is_some_and(|file| model.renewed.contains(file)),
            _ => step.required_file().is_none_or(|name| has(name).is_some()),
        };
        if can {
            steps.push(step);
            search(steps, left - 1, count);
            steps.pop();
        }
    }
}

/// Searches from an empty disk and from one with a synced file. Returns the number of histories checked.
fn search_all(steps: usize) -> u64 {
    let mut count = 0;
    search(&mut Vec::new(), steps, &mut count);
    let mut begun = vec![
        FileOp::Create("a/x"),
        FileOp::Write("a/x", 0),
        FileOp::Sync("a/x"),
    ];
    search(&mut begun, steps, &mut count);
    println!("{count} histories");
    count
}

#[test]
#[ignore = "slow: full tier"]
fn short_histories_match_reference_model() {
    assert!(search_all(4) > 1000);
}

#[test]
#[ignore = "manual: takes a minute"]
fn manual_longer_histories_match_reference_model() {
    assert!(search_all(5) > 100_000);
}

pub fn any_step() -> impl Strategy<Value = FileOp> {
    let name = || prop::sample::select(vec!["a/x", "a/y", "b/x", "b/y"]);
    prop_oneof![
        2 => name().prop_map(FileOp::Create),
        6 => (name(), 0..7_u64).prop_map(|(name, at)| FileOp::Write(name, at)),
        2 => (name(), 0..7_u64).prop_map(|(name, to)| FileOp::Resize(name, to)),
        2 => (name(), name()).prop_map(|(from, to)| FileOp::Rename(from, to)),
        1 => name().prop_map(FileOp::Remove),
        1 => name().prop_map(FileOp::Close),
        1 => name().prop_map(FileOp::Sync),
        1 => name().prop_map(FileOp::SyncData),
        1 => (name(), 0..7_u64).prop_map(|(name, at)| FileOp::WriteSynced(name, at)),
        1 => Just(FileOp::SyncDir),
        1 => (name(), 0..7_u64).prop_map(|(name, at)| FileOp::SyncDuringWrite(name, at)),
        1 => (name(), name()).prop_map(|(from, to)| FileOp::SyncDuringRename(from, to)),
        1 => prop::sample::select(vec![FileOp::Wait, FileOp::WaitLong]),
    ]
}

proptest! {
    #![proptest_config(test_settings::seeded(500))]

    #[test]
    fn long_histories_do_the_same(steps in prop::collection::vec(any_step(), 0..60)) {
        let model = Model::from_steps(&steps);
        prop_assert_eq!(model.check(0..5), Ok(()));
    }

    #[test]
    fn failing_syncs_leave_only_what_was_there(
        steps in prop::collection::vec(prop_oneof![
            4 => any_step(),
            1 => prop::sample::select(vec!["a/x", "a/y", "b/x", "b/y"]).prop_map(FileOp::FailSync),
        ], 0..60)
    ) {
        let model = Model::from_steps(&steps);
        for keep in [UnsyncedPolicy::None, UnsyncedPolicy::Prefix, UnsyncedPolicy::Any] {
            for seed in 0..5 {
                for (file, text) in &model.lose(seed, keep).texts {
                    let before = model.texts_before.values().filter(|(of, _)| of == file);
                    let texts = before.map(|(_, text)| text).chain([&model.live.texts[file]]);
                    for (at, half) in text.iter().enumerate() {
                        let was_there = |text: &FileData| text.get(at) == Some(half);
                        prop_assert!(*half == 0 || texts.clone().any(was_there));
                    }
                }
                model.durability.power_loss(&torn(seed, keep));
            }
        }
    }
}

/// Contents of one file after a power loss that keeps no unsynced data.
fn left(steps: &[FileOp]) -> FileData {
    let mut all = vec![
        FileOp::Create("f"),
        FileOp::Write("f", 0),
        FileOp::Sync("f"),
    ];
    all.extend(steps);
    let tree = Model::from_steps(&all).lose(0, UnsyncedPolicy::None);
    tree.visible().remove("f").unwrap_or_default()
}

#[test]
fn fsync_does_not_retry_failed_writeback() {
    let (write, far) = (FileOp::Write("f", 0), FileOp::Write("f", 2));
    let (fail, sync) = (FileOp::FailSync("f"), FileOp::Sync("f"));
    let before = left(&[]);
    assert_eq!(left(&[write, fail, sync]), before);
    assert_eq!(left(&[write, fail, far, sync])[..1], before);
    // The page is written again, whole.
    let after = left(&[write, fail, FileOp::Write("f", 1), sync]);
    assert_eq!(after.len(), 2);
    assert_ne!(after[..1], before);
}

/// Possible contents of `a/x` after a power loss with `UnsyncedPolicy::Any`.
fn outcomes(steps: &[FileOp]) -> BTreeSet<FileData> {
    let model = Model::from_steps(steps);
    let left = |seed| {
        model
            .lose(seed, UnsyncedPolicy::Any)
            .visible()
            .remove("a/x")
    };
    (0..200).filter_map(left).collect()
}

#[test]
fn a_file_that_replaced_another_may_be_zeros() {
    let (old, new) = ("a/x", "a/y");
    let mut steps = vec![
        FileOp::Create(old),
        FileOp::Write(old, 0),
        FileOp::Sync(old),
    ];
    steps.extend([FileOp::Create(new), FileOp::Write(new, 0)]);
    steps.extend([FileOp::Rename(new, old), FileOp::SyncDir]);
    assert_eq!(outcomes(&steps), [vec![0], vec![4]].into());
    let sure = Model::from_steps(&steps).lose(0, UnsyncedPolicy::None);
    assert_eq!(sure.visible(), [(old, vec![0])].into());
}

#[test]
fn zeroed_tail_may_survive_a_lost_truncation() {
    let file = "a/x";
    let mut steps = vec![FileOp::Create(file), FileOp::Write(file, 0)];
    steps.extend([
        FileOp::Write(file, 1),
        FileOp::Sync(file),
        FileOp::Resize(file, 1),
    ]);
    let expected = [vec![2], vec![2, 0], vec![2, 3]];
    assert_eq!(outcomes(&steps), expected.into());
}

#[test]
fn torn_page_mixes_old_and_new_sectors() {
    let mut account = DurabilityModel::default();
    account.wrote(1, 2 * PAGE, 100..PAGE + 100, false);
    let mut ends = BTreeSet::new();
    for seed in 0..200 {
        let loss = account.power_loss(&torn(seed, UnsyncedPolicy::None));
        let [lost] = &loss.files[..] else {
            panic!("one file: {loss:?}");
        };
        assert_eq!(lost.length, 2 * PAGE);
        // The second page has no sector that was written whole.
        let (_, range) = lost.parts.last().expect("a part");
        assert_eq!(range.end, PAGE + 100);
        ends.insert(range.start);
    }
    assert_eq!(ends, (1..8).map(|sector| sector * SECTOR).collect());
    // A write within one sector is atomic.
    let mut account = DurabilityModel::default();
    account.wrote(1, PAGE, 0..SECTOR, false);
    let loss = account.power_loss(&torn(0, UnsyncedPolicy::None));
    assert_eq!(loss.files[0].parts, [(1, 0..SECTOR)]);
}

#[test]
fn an_append_can_survive_without_the_truncation_before_it() {
    let file = "a/x";
    let mut steps = vec![FileOp::Create(file)];
    steps.extend([0, 1, 2].map(|half| FileOp::Write(file, half)));
    steps.extend([FileOp::Sync(file), FileOp::Resize(file, 1)]);
    steps.push(FileOp::Write(file, 1));
    let outcomes = outcomes(&steps);
    assert!(outcomes.contains(&vec![2, 6, 4]), "{outcomes:?}");
}

#[test]
fn a_replacing_file_is_zeros_only_until_a_commit_follows_its_writeback() {
    // The file replaces another at time 0, and the directory is synced at once.
    let is_zeros = |later_sync_ms: Option<u64>, cut_ms: u64| {
        let mut account = DurabilityModel::default();
        account.wrote(1, 0, 0..100, true);
        account.replaced(1, 100);
        account.changed_metadata(&[1, 2], false);
        account.synced(0, account.dir_sync_scope(), &WHOLE_FILE);
        if let Some(ms) = later_sync_ms {
            account.set_time(Duration::from_millis(ms));
            account.wrote(3, 0, 0..1, true);
            account.synced(3, account.sync_scope(3, true), &WHOLE_FILE);
        }
        account.set_time(Duration::from_millis(cut_ms));
        let loss = account.power_loss(&CrashChoice::new(0, UnsyncedPolicy::None));
        assert_eq!(loss.files[0].length, 100);
        !loss.files[0].parts.is_empty()
    };
    assert!(is_zeros(None, 0));
    assert!(is_zeros(None, 5_000));
    assert!(is_zeros(Some(200), 3_000));
    assert!(!is_zeros(Some(1_500), 1_500));
    assert!(!is_zeros(None, 6_000));
    assert!(!is_zeros(None, 46_000));
}

#[test]
fn states_are_classified_by_what_ext4_needs_to_leave_them() {
    use Condition::*;
    // Of the writes to a file of `length` bytes, these pages survive, and with `long` the new length.
    let conditions = |length: u64, writes: &[(u64, u64)], kept_pages: &[u64], long: bool| {
        let mut model = DurabilityModel::default();
        for (start, end) in writes {
            model.wrote(1, length, start * PAGE..end * PAGE, false);
        }
        let choice = CrashChoice {
            spared: kept_pages.iter().map(|page| (1, page * PAGE)).collect(),
            long,
            ..CrashChoice::new(0, UnsyncedPolicy::None)
        };
        rarest_first(model.sample(&choice.into()).conditions(|_| true))
    };
    assert_eq!(conditions(0, &[(0, 3)], &[], false), []);
    assert_eq!(conditions(0, &[(0, 3)], &[0, 1, 2], true), []);
    assert_eq!(conditions(0, &[(0, 3)], &[], true), [ConcurrentCommit]);
    let hole = conditions(0, &[(0, 3)], &[0, 2], true);
    assert_eq!(hole, [PartialExtent, ConcurrentCommit]);
    let second_is_zeros = conditions(0, &[(0, 1), (1, 2)], &[0], true);
    assert_eq!(second_is_zeros, [EarlyWriteback, ConcurrentCommit]);
    assert_eq!(conditions(3 * PAGE, &[(0, 3)], &[0], false), [TornWrite]);
    // Separate requests may complete in any order.
    assert_eq!(conditions(3 * PAGE, &[(0, 1), (2, 3)], &[2], false), []);
}

#[test]
fn losing_old_changes_needs_delayed_writeback() {
    let mut account = DurabilityModel::default();
    account.changed_metadata(&[1], true);
    let conditions = |account: &DurabilityModel| {
        let draw = account.sample(&CrashChoice::new(0, UnsyncedPolicy::None).into());
        draw.conditions(|_| true)
    };
    assert_eq!(conditions(&account), []);
    account.set_time(2 * JOURNAL_COMMIT_AGE);
    assert_eq!(conditions(&account), [Condition::DelayedWriteback]);
}
