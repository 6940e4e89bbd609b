//! Tests of recovery from a checkpoint, including invalid checkpoints.

use super::crash::crash_states;
use super::*;
use crate::wal::checkpoint::{Checkpoint, FILE};

/// Limits under which a checkpoint is due whenever the log has grown by an eighth.
const FREQUENT_CHECKPOINTS: LogLimits = LogLimits {
    checkpoint_bytes: 0,
    ..SMALL
};

/// Models a server's use of the log: it pushes chosen values into its history, and learns their locations one commit
/// late.
struct MockServer {
    opened: OpenedLog,
    /// Locations that have not yet been passed to the history.
    pending_locations: Vec<LocatedValue>,
    accepted: BTreeMap<Slot, (Ballot, Value)>,
    latest: BTreeMap<Slot, Value>,
}

impl MockServer {
    fn start(disk: &MemoryDisk) -> Result<MockServer, LogError> {
        let mut opened = open_with(disk, FREQUENT_CHECKPOINTS)?;
        replay(&mut opened.history);
        let recovered = opened.recovered.accepted.iter().cloned();
        let accepted: BTreeMap<_, _> = recovered
            .map(|(slot, ballot, value)| (slot, (ballot, value)))
            .collect();
        Ok(MockServer {
            latest: (accepted.iter())
                .map(|(&slot, (_, value))| (slot, value.clone()))
                .collect(),
            opened,
            pending_locations: Vec::new(),
            accepted,
        })
    }

    fn commit(&mut self, records: &[Record]) -> Result<(), LogError> {
        let locations = std::mem::take(&mut self.pending_locations);
        self.opened.history.located(&locations);
        for record in records {
            match record {
                Record::Accepted {
                    slot,
                    ballot,
                    value,
                } => {
                    self.accepted.insert(*slot, (*ballot, value.clone()));
                    self.latest.insert(*slot, value.clone());
                }
                Record::Learned { slot, value } => {
                    self.latest.insert(*slot, value.clone());
                    if *slot == self.opened.history.chosen().next() {
                        self.choose(*slot);
                    }
                }
                Record::Chosen { upto } => {
                    while self.opened.history.chosen() < *upto {
                        self.choose(self.opened.history.chosen().next());
                    }
                }
                _ => {}
            }
        }
        self.pending_locations = commit(&mut self.opened, records)?;
        Ok(())
    }

    fn choose(&mut self, slot: Slot) {
        self.accepted.remove(&slot);
        let value = self.latest[&slot].clone();
        self.opened.history.push(slot, value.clone());
        index(&mut self.opened.history, slot, &value);
    }

    /// Builds a checkpoint of the current state.
    fn build_checkpoint(&self) -> Checkpoint {
        let history = &self.opened.history;
        let sessions = history.chosen().to_string().into_bytes();
        let accepted = self.accepted.iter();
        let accepted = accepted.map(|(&slot, (ballot, value))| (slot, *ballot, value.clone()));
        history.checkpoint(sessions, accepted.collect())
    }

    fn checkpoint(&mut self) -> Result<(), LogError> {
        let again = self.opened.writer.checkpoint(self.build_checkpoint())?;
        self.pending_locations.extend(again);
        commit(&mut self.opened, &[])?;
        Ok(())
    }
}

fn index(history: &mut History, slot: Slot, value: &Value) {
    let next = history.last_index() + 1 + value.commands().len() as u64;
    history.record_index(slot, next, &[]);
}

/// Replays the history as a server does at startup. Returns the number of slots that the checkpoint let it skip.
fn replay(history: &mut History) -> Slot {
    let upto = match history.take_sessions() {
        Some((upto, sessions)) => {
            assert_eq!(sessions, upto.to_string().into_bytes());
            upto
        }
        None => Slot(0),
    };
    let values = history.read(upto.next(), usize::MAX).unwrap();
    for (slot, value) in (upto.0 + 1..).zip(&values) {
        index(history, Slot(slot), value);
    }
    upto
}

/// Runs the commits with a checkpoint before every third. Returns the number of commits that succeeded.
fn run_commits(disk: &MemoryDisk, commits: &[Vec<Record>]) -> usize {
    let Ok(mut server) = MockServer::start(disk) else {
        return 0;
    };
    let mut done = 0;
    for commit in commits {
        let made = match done % 3 == 2 {
            true => server.checkpoint(),
            false => Ok(()),
        };
        if made.and_then(|()| server.commit(commit)).is_err() {
            break;
        }
        done += 1;
    }
    done
}

/// Scrubs the segments that the checkpoint let recovery skip.
fn scrub(opened: OpenedLog) -> Result<(), LogError> {
    let mut unread = opened.unread.expect("the checkpoint saved reading");
    while unread.read_next()? {}
    Ok(())
}

fn has_checkpoint(disk: &MemoryDisk) -> bool {
    disk.list().unwrap().iter().any(|file| file == FILE)
}

/// Returns a disk whose log has a checkpoint that covers at least two segments.
fn with_checkpoint() -> MemoryDisk {
    let disk = MemoryDisk::new();
    assert_eq!(
        run_commits(&disk, &sample_commits()),
        sample_commits().len()
    );
    assert!(has_checkpoint(&disk));
    disk
}

/// Opens the log with and without its checkpoint, and asserts that both recover the same state. Returns the last slot
/// that the checkpoint covers, or the reason that it was rejected.
#[track_caller]
fn open_both(disk: &MemoryDisk) -> Result<Slot, String> {
    let (with, without) = (disk.fork(), disk.fork());
    if has_checkpoint(&without) {
        without.remove(FILE).unwrap();
    }
    let [mut with, mut without] =
        [with, without].map(|disk| open_with(&disk, FREQUENT_CHECKPOINTS).expect("a sound log"));
    assert_eq!(with.recovered, without.recovered);
    let saved = replay(&mut with.history);
    assert_eq!(replay(&mut without.history), Slot(0));
    assert_eq!(summary(&with), summary(&without));
    assert_eq!(with.history.last_index(), without.history.last_index());
    for index in 0..=with.history.last_index() + 1 {
        assert_eq!(with.history.find(index), without.history.find(index));
        let page = |history: &History| history.messages(index, 3, 1 << 20).unwrap();
        assert_eq!(page(&with.history), page(&without.history));
    }
    if let Some(mut unread) = with.unread {
        while unread.read_next().expect("a sound log") {}
    }
    match with.refused_checkpoint {
        None => Ok(saved),
        Some(reason) => Err(reason),
    }
}

proptest! {
    #![proptest_config(test_settings::seeded(60))]

    #[test]
    fn recovery_is_the_same_with_and_without_checkpoint(
        commits in any_commits(),
        checkpoints in prop::collection::vec(any::<bool>(), 20),
        restarts in prop::collection::vec(prop::bool::weighted(0.2), 20),
    ) {
        let disk = MemoryDisk::new();
        let mut server = MockServer::start(&disk).unwrap();
        for ((commit, checkpoint), restart) in commits.iter().zip(checkpoints).zip(restarts) {
            server.commit(commit).unwrap();
            if checkpoint {
                server.checkpoint().unwrap();
            }
            if restart {
                drop(server);
                prop_assert!(open_both(&disk).is_ok());
                server = MockServer::start(&disk).unwrap();
            }
        }
        disk.crash();
        prop_assert!(open_both(&disk).is_ok());
        prop_assert_eq!(reopen(&disk), Summary::from_commits(&commits));
    }
}

#[test]
fn checkpoint_skips_old_segments() {
    let disk = with_checkpoint();
    assert!(open_both(&disk).unwrap() > Slot(3));
    let opened = open_with(&disk, FREQUENT_CHECKPOINTS).unwrap();
    assert!(opened.unread.is_some());
    assert_eq!(summary(&opened), Summary::from_commits(&sample_commits()));
    // A small log has no checkpoint.
    let small = disk_with_commits(&sample_commits());
    assert!(!has_checkpoint(&small) && open(&small).unwrap().unread.is_none());
}

#[test]
fn a_checkpoint_is_due_when_the_log_has_grown_by_an_eighth() {
    let disk = MemoryDisk::new();
    let mut server = MockServer::start(&disk).unwrap();
    let (mut last, mut made) = (0, 0);
    for slot in 1..=200 {
        let upto = Slot(slot);
        let text = value(slot, "some of it");
        (server.commit(&[accepted(slot, 1, text), Record::Chosen { upto }])).unwrap();
        let bytes = |name: &String| content(&disk, name).len();
        let bytes: usize = segments(&disk).iter().map(bytes).sum();
        let is_due = bytes - last >= bytes / 8;
        assert_eq!(server.opened.writer.checkpoint_is_due(), is_due);
        if is_due {
            server.checkpoint().unwrap();
            (last, made) = (bytes, made + 1);
        }
    }
    assert!((10..100).contains(&made), "{made}");
}

/// The values that a stale checkpoint lacks are in segments that recovery would skip.
#[test]
fn stale_checkpoint_is_not_written() {
    let disk = MemoryDisk::new();
    let mut server = MockServer::start(&disk).unwrap();
    let commits = self::sample_commits();
    let (before, after) = commits.split_at(7);
    for commit in before {
        server.commit(commit).unwrap();
    }
    let old = server.build_checkpoint();
    for commit in after {
        server.commit(commit).unwrap();
    }
    assert!(server.opened.writer.checkpoint_is_due());
    assert_eq!(server.opened.writer.checkpoint(old).unwrap(), []);
    assert!(server.opened.writer.next_maintenance().is_none());
    assert_eq!(reopen(&disk), Summary::from_commits(&commits));
}

#[test]
fn a_crash_at_every_operation() {
    let commits = sample_commits();
    let mut checkpoints = 0;
    for operation in 1.. {
        let disk = MemoryDisk::new();
        disk.die_at(operation);
        let done = run_commits(&disk, &commits);
        for after in crash_states(&disk, operation) {
            checkpoints += usize::from(has_checkpoint(&after));
            open_both(&after).unwrap();
            let found = reopen(&after);
            let matches_prefix = |number| found == Summary::from_commits(&commits[..number]);
            assert!((done..=(done + 1).min(commits.len())).any(matches_prefix));
            // The recovered log accepts further commits and checkpoints.
            let mut server = MockServer::start(&after).unwrap();
            server.commit(&[Record::Lost]).unwrap();
            server.checkpoint().unwrap();
            after.crash();
            open_both(&after).unwrap();
            assert!(reopen(&after).lost);
        }
        if disk.operations() < operation {
            break;
        }
    }
    assert!(checkpoints > 100);
}

/// The scrubber reads the skipped segments later, so no corruption in them goes unnoticed: the next start detects it as
/// if there had been no checkpoint.
#[test]
fn scrub_finds_corrupt_byte_in_skipped_segment() {
    let intact = with_checkpoint();
    let unread = open_with(&intact.fork(), FREQUENT_CHECKPOINTS)
        .unwrap()
        .unread
        .unwrap();
    let mut found = 0;
    for number in 1..=unread.segments() {
        let name = format!("{number:08}.log");
        for offset in 0..content(&intact, &name).len() as u64 {
            let disk = intact.fork();
            disk.flip_bit(&name, offset, (offset % 8) as u8);
            let Ok(opened) = open_with(&disk, FREQUENT_CHECKPOINTS) else {
                // Checkpoint validation reads the segment headers.
                assert!(offset < 48, "{name}, byte {offset}");
                continue;
            };
            assert!(is_damage(&scrub(opened)), "{name}, byte {offset}");
            found += 1;
            disk.crash();
            assert!(!has_checkpoint(&disk));
            assert!(is_damage(&open_with(&disk, FREQUENT_CHECKPOINTS)));
        }
    }
    assert!(found > 500, "{found}");
}

/// Includes zeroing from a group boundary, which leaves only valid groups.
#[test]
fn scrub_finds_zeroed_tail_of_skipped_segment() {
    let intact = with_checkpoint();
    let unread = open_with(&intact.fork(), FREQUENT_CHECKPOINTS)
        .unwrap()
        .unread
        .unwrap();
    for number in 1..=unread.segments() {
        let name = format!("{number:08}.log");
        // Zeroing only the very last byte loses no data.
        for from in 48..content(&intact, &name).len() - 1 {
            let disk = intact.fork();
            zero_tail(&disk, &name, from);
            let found = open_with(&disk, FREQUENT_CHECKPOINTS).and_then(scrub);
            assert!(is_damage(&found), "{name}, blank from {from} on");
        }
    }
}

#[test]
fn reading_corrupt_data_invalidates_checkpoint() {
    let disk = with_checkpoint();
    let mut opened = open_with(&disk, FREQUENT_CHECKPOINTS).unwrap();
    // Corrupt every copy of the first slot's message text.
    for name in segments(&disk) {
        for (at, bytes) in content(&disk, &name).windows(5).enumerate() {
            if bytes == b"hello" {
                disk.flip_bit(&name, at as u64, 1);
            }
        }
    }
    assert!(is_damage(&opened.history.read(Slot(1), 1 << 20)));
    // The next start reads the whole log, so the scrubber can stop.
    let mut unread = opened.unread.take().expect("not read yet");
    assert!(!unread.read_next().expect("it is left alone"));
    // No new checkpoint is written after invalidation.
    commit(&mut opened, &[Record::Lost]).unwrap();
    let sessions = opened.history.chosen().to_string().into_bytes();
    opened.history.reset_index();
    opened.history.record_index(Slot(1), 2, &[]);
    for slot in 2..=opened.history.chosen().0 {
        opened.history.record_index(Slot(slot), 2, &[]);
    }
    let checkpoint = opened.history.checkpoint(sessions, Vec::new());
    opened.writer.checkpoint(checkpoint).unwrap();
    commit(&mut opened, &[]).unwrap();
    disk.crash();
    assert!(!has_checkpoint(&disk));
    assert!(is_damage(&open_with(&disk, FREQUENT_CHECKPOINTS)));
}

#[test]
fn corrupt_checkpoint_is_rejected() {
    let intact = with_checkpoint();
    let bytes = intact.contents(FILE);
    for length in 0..bytes.len() as u64 {
        let disk = intact.fork();
        disk.truncate(FILE, length).unwrap();
        assert!(open_both(&disk).is_err(), "cut at {length}");
        let disk = intact.fork();
        disk.flip_bit(FILE, length, (length % 8) as u8);
        assert!(open_both(&disk).is_err(), "byte {length}");
    }
}

/// The checksum is recomputed, so that only the magic or the version is wrong.
#[test]
fn checkpoint_of_another_format_is_rejected() {
    let intact = with_checkpoint();
    for (at, reason) in [(0, "it is corrupt"), (8, "another version of paxosctl")] {
        let mut bytes = intact.contents(FILE);
        bytes[at] += 1;
        let all = bytes.len() - 4;
        let crc = crc32c::crc32c(&bytes[..all]);
        bytes[all..].copy_from_slice(&crc.to_le_bytes());
        let disk = intact.fork();
        disk.remove(FILE).unwrap();
        disk.create(FILE).unwrap();
        disk.append(FILE, &bytes).unwrap();
        let refused = open_both(&disk).unwrap_err();
        assert!(refused.contains(reason), "{refused}");
    }
}

#[test]
fn truncated_skipped_segment_is_detected_on_open() {
    let intact = with_checkpoint();
    let unread = open_with(&intact.fork(), FREQUENT_CHECKPOINTS)
        .unwrap()
        .unread
        .unwrap();
    for number in 1..=unread.segments() {
        let disk = intact.fork();
        disk.truncate(&format!("{number:08}.log"), 60).unwrap();
        assert!(is_damage(&open_with(&disk, FREQUENT_CHECKPOINTS)));
    }
}

#[test]
fn failed_checkpoint_does_not_block_the_next() {
    let disk = MemoryDisk::new();
    let mut server = MockServer::start(&disk).unwrap();
    let commit_slots = |server: &mut MockServer, slots: std::ops::Range<u64>| {
        for slot in slots {
            let upto = Slot(slot);
            let text = value(slot, "some of it");
            (server.commit(&[accepted(slot, 1, text), Record::Chosen { upto }])).unwrap();
        }
    };
    commit_slots(&mut server, 1..40);
    let again = server
        .opened
        .writer
        .checkpoint(server.build_checkpoint())
        .unwrap();
    server.pending_locations.extend(again);
    let file = server
        .opened
        .writer
        .next_maintenance()
        .expect("its file is due");
    disk.fail_next_sync();
    assert!(file.run().is_err());
    assert!(!has_checkpoint(&disk));
    commit_slots(&mut server, 40..80);
    server.checkpoint().unwrap();
    assert!(has_checkpoint(&disk));
}

#[test]
fn checkpoint_of_another_log_is_rejected() {
    let ours = with_checkpoint();
    let theirs = MemoryDisk::new();
    drop(
        Log::open_with(
            Arc::new(theirs.clone()),
            IDENTITY,
            INCARNATION + 1,
            FREQUENT_CHECKPOINTS,
        )
        .unwrap(),
    );
    run_commits(&theirs, &sample_commits());
    assert!(has_checkpoint(&theirs));
    ours.remove(FILE).unwrap();
    ours.create(FILE).unwrap();
    ours.append(FILE, &theirs.contents(FILE)).unwrap();
    let reason = open_both(&ours).unwrap_err();
    assert!(reason.contains("does not match the segment"), "{reason}");

    // A leftover checkpoint in the directory of a new log.
    let fresh = MemoryDisk::new();
    fresh.create(FILE).unwrap();
    fresh.append(FILE, &theirs.contents(FILE)).unwrap();
    let opened = open_with(&fresh, FREQUENT_CHECKPOINTS).unwrap();
    assert!(opened.refused_checkpoint.is_some());
    assert!(!has_checkpoint(&fresh));
}

#[test]
fn missing_segment_of_a_checkpoint_is_detected() {
    let intact = with_checkpoint();
    let sealed = open_with(&intact.fork(), FREQUENT_CHECKPOINTS)
        .unwrap()
        .unread
        .unwrap();
    let sealed = sealed.segments() as u32;
    for number in 1..=sealed {
        let disk = intact.fork();
        disk.remove(&format!("{number:08}.log")).unwrap();
        assert!(is_damage(&open_with(&disk, FREQUENT_CHECKPOINTS)));
    }
    // This segment holds the records that the checkpoint repeats.
    let first = format!("{:08}.log", sealed + 1);
    let disk = intact.fork();
    for name in segments(&disk).iter().filter(|name| **name > first) {
        disk.remove(name).unwrap();
    }
    zero_tail(&disk, &first, 100);
    assert!(open_both(&disk).is_err());
    disk.remove(&first).unwrap();
    assert!(open_both(&disk).is_err());
}
