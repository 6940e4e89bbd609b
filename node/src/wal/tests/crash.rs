//! Crash-consistency tests that inject a crash during every disk operation.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;

/// Writes the commits until the disk fails. Returns the number of commits that succeeded.
fn run_commits(disk: &MemoryDisk, commits: &[Vec<Record>]) -> usize {
    let Ok(mut opened) = open(disk) else {
        return 0;
    };
    let done = commits
        .iter()
        .take_while(|commit| self::commit(&mut opened, commit).is_ok())
        .count();
    if done < commits.len() {
        assert!(matches!(
            opened.writer.commit(&commits[0]),
            Err(LogError::Poisoned { .. })
        ));
    }
    done
}

/// Returns possible post-crash states, in which unsynced data is lost, kept, torn, or kept in part at random.
pub(super) fn crash_states(disk: &MemoryDisk, seed: u64) -> Vec<MemoryDisk> {
    let mut crash_states = Vec::new();
    let mut add_state = |crash: &dyn Fn(&MemoryDisk)| {
        let disk = disk.fork();
        crash(&disk);
        crash_states.push(disk);
    };
    add_state(&|disk| disk.restart());
    add_state(&|disk| disk.crash());
    add_state(&|disk| disk.crash_keeping(&mut |_| true));
    for bytes in [1, 30, 60, 200] {
        add_state(&|disk| disk.crash_torn(bytes));
    }
    for round in 0..4 {
        add_state(&|disk| {
            let mut random = ChaCha8Rng::seed_from_u64(seed * 10 + round);
            disk.crash_keeping(&mut |_| random.random());
        });
    }
    let whole = disk.fork();
    whole.restart();
    crash_states.retain(|torn| !looks_corrupt(&whole, torn));
    crash_states
}

/// Whether a torn group was rejected as corrupt because one of its sectors has a single nonzero byte, whose loss is
/// indistinguishable from corruption. No other torn group may be rejected.
fn looks_corrupt(whole: &MemoryDisk, torn: &MemoryDisk) -> bool {
    let Err(LogError::Damaged { file, offset, .. }) = open(&torn.fork()).map(|_| ()) else {
        return false;
    };
    let contents = whole.contents(file.trim_start_matches("memory/"));
    let mut begin = offset as usize;
    while begin < contents.len() {
        let end = (begin / 512 + 1) * 512;
        let part = &contents[begin..end.min(contents.len())];
        if part.iter().filter(|&&byte| byte != 0).count() == 1 {
            return true;
        }
        begin = end;
    }
    false
}

/// Asserts that recovery finds every commit that returned, and at most the one in flight. Returns the number of commits
/// found.
#[track_caller]
fn assert_recovered(disk: &MemoryDisk, commits: &[Vec<Record>], done: usize) -> usize {
    let found = reopen(disk);
    let upto = (done + 1).min(commits.len());
    (done..=upto)
        .find(|&number| found == Summary::from_commits(&commits[..number]))
        .unwrap_or_else(|| panic!("after {done} commits: {found:?}"))
}

#[test]
fn crash_at_every_disk_operation() {
    let commits = sample_commits();
    let mut operation = 1;
    loop {
        let disk = MemoryDisk::new();
        disk.die_at(operation);
        let done = run_commits(&disk, &commits);
        for after in crash_states(&disk, operation) {
            let found = assert_recovered(&after, &commits, done);
            // The recovered log accepts the remaining commits.
            let mut opened = open(&after).unwrap();
            for commit in &commits[found..] {
                opened.writer.commit(commit).unwrap();
            }
            after.crash();
            assert_eq!(reopen(&after), Summary::from_commits(&commits));
        }
        if disk.operations() < operation {
            assert_eq!(done, commits.len());
            break;
        }
        operation += 1;
    }
    // Two operations per commit, six per new segment, plus those of formatting.
    assert!(operation > 30, "{operation}");
}

#[test]
fn crash_at_every_operation_of_recovery() {
    let commits = sample_commits();
    for operation in (1..40).step_by(test_settings::sample_or_all(6, 2)) {
        let disk = MemoryDisk::new();
        disk.die_at(operation);
        let done = run_commits(&disk, &commits);
        for torn in crash_states(&disk, operation) {
            for recovery_operation in 1.. {
                let again = torn.fork();
                again.die_at(recovery_operation);
                if open(&again).is_ok() {
                    break;
                }
                for after in crash_states(&again, recovery_operation) {
                    assert_recovered(&after, &commits, done);
                }
            }
        }
    }
}

proptest! {
    #![proptest_config(test_settings::seeded(test_settings::sample_or_all(10, 40)))]

    #[test]
    fn crash_at_random_operation_of_random_commits(commits in any_commits(), operation in 1..60u64) {
        let disk = MemoryDisk::new();
        disk.die_at(operation);
        let done = run_commits(&disk, &commits);
        for after in crash_states(&disk, operation) {
            assert_recovered(&after, &commits, done);
        }
    }
}

#[test]
fn a_failed_sync_poisons_and_is_never_tried_again() {
    let commits = sample_commits();
    for failing in 0..commits.len() {
        let disk = MemoryDisk::new();
        let mut opened = open(&disk).unwrap();
        for commit in &commits[..failing] {
            opened.writer.commit(commit).unwrap();
        }
        disk.fail_next_sync();
        let error = opened.writer.commit(&commits[failing]).unwrap_err();
        assert!(matches!(error, LogError::Disk(_)), "{error}");
        let operations = disk.operations();
        for _ in 0..3 {
            assert_eq!(
                opened.writer.commit(&commits[failing]).unwrap_err(),
                LogError::Poisoned {
                    cause: error.to_string()
                }
            );
        }
        assert_eq!(disk.operations(), operations, "the disk is left alone");

        // The next process must not treat data that is only in the page cache as durable.
        disk.restart();
        let mut opened = open(&disk).unwrap();
        assert_eq!(summary(&opened), Summary::from_commits(&commits[..failing]));
        for commit in &commits[failing..] {
            opened.writer.commit(commit).unwrap();
        }
        disk.crash();
        assert_eq!(reopen(&disk), Summary::from_commits(&commits));
    }
}

#[test]
fn a_failed_sync_while_formatting() {
    let disk = MemoryDisk::new();
    disk.fail_next_sync();
    assert!(matches!(open(&disk), Err(LogError::Disk(_))));
    let mut opened = open(&disk).unwrap();
    opened.writer.commit(&sample_commits()[0]).unwrap();
    disk.crash();
    assert_eq!(reopen(&disk), Summary::from_commits(&sample_commits()[..1]));
}

#[test]
fn a_full_disk() {
    let commits = sample_commits();
    let disk = disk_with_commits(&commits);
    let whole: u64 = (segments(&disk).iter())
        .map(|name| content(&disk, name).len() as u64)
        .sum();
    // Write lengths vary, so a step of 3 still hits every kind of position.
    for capacity in (0..whole).step_by(3) {
        let disk = MemoryDisk::new();
        disk.set_capacity(Some(capacity));
        let done = run_commits(&disk, &commits);
        assert!(done < commits.len());
        disk.set_capacity(None);
        for after in crash_states(&disk, capacity) {
            assert_eq!(assert_recovered(&after, &commits, done), done);
        }
    }
}
