//! Tests of the file system without a FUSE mount: random histories against the reference model, and the effects of time
//! and fsync.

use std::time::Duration;

use paxosctl_faults::host::{LostData, UnsyncedPolicy};
use proptest::prelude::*;
use tempfile::TempDir;

use super::super::FaultState;
use super::super::durability::tests::any_step;
use super::super::fuse_protocol::{AttrChanges, ROOT};
use super::super::model::{FileData, FileOp, HALF_PAGE, Model, VisibleFiles};
use super::super::snapshot::DiskSnapshot;
use super::super::syncs::PendingSync;
use super::*;

const THREAD: u32 = 7;
const SYNC: FuseOp = FuseOp::Sync { data_only: false };

/// A disk with the directories `a` and `b`, driven by synthetic FUSE requests.
struct TestDisk {
    temp: TempDir,
    store: FileSystem,
}

impl TestDisk {
    fn new() -> TestDisk {
        let temp = TempDir::new().expect("a place");
        let [live, beside] = ["live", "beside"].map(|name| temp.path().join(name));
        for dir in [&live.join("a"), &live.join("b"), &beside] {
            fs::create_dir_all(dir).expect("a directory");
        }
        let owner = Owner { user: 0, group: 0 };
        let faults = Arc::new(ActiveDiskFaults::new(0, Arc::<FaultState>::default()));
        let store = FileSystem::new(&live, &beside, owner, faults).expect("a disk");
        TestDisk { temp, store }
    }

    /// Sends a request. Returns the first `u64` of the response: the node ID after a lookup or create.
    #[track_caller]
    fn send(&mut self, node: u64, call: FuseOp) -> u64 {
        let request = request(node, call);
        let mut response = Response::default();
        response.reset();
        self.store
            .handle(&request, &mut response)
            .expect("it is done");
        if request.needs_sync() {
            let syncing = self.store.begin_sync(&request).expect("a sync");
            self.end_sync(&syncing);
        }
        let number = response.finish(1, Ok(())).get(16..24);
        number.map_or(0, |number| {
            u64::from_ne_bytes(number.try_into().expect("8 bytes"))
        })
    }

    fn begin_sync(&mut self, node: u64) -> PendingSync {
        self.store.begin_sync(&request(node, SYNC)).expect("a sync")
    }

    fn end_sync(&mut self, syncing: &PendingSync) {
        self.store
            .finish_sync(syncing, Ok(()))
            .expect("it is synced");
    }

    fn fail_sync(&mut self, syncing: &PendingSync) {
        let failed = self.store.finish_sync(syncing, Err(Errno::EIO));
        assert_eq!(failed, Err(Errno::EIO));
    }

    fn sync(&mut self, node: u64, call: FuseOp) {
        let syncing = self.store.begin_sync(&request(node, call)).expect("a sync");
        self.end_sync(&syncing);
    }

    /// A file's directory and its name there.
    fn dir_and_name(&mut self, path: &'static str) -> (u64, &'static OsStr) {
        let (dir, name) = path.split_once('/').expect("both");
        let dir = self.send(ROOT, FuseOp::Lookup { name: dir.as_ref() });
        (dir, name.as_ref())
    }

    fn node(&mut self, path: &'static str) -> u64 {
        let (dir, name) = self.dir_and_name(path);
        self.send(dir, FuseOp::Lookup { name })
    }

    fn create(&mut self, path: &'static str) -> u64 {
        let (dir, name) = self.dir_and_name(path);
        let (mode, exclusive) = (0o600, true);
        let call = FuseOp::Create {
            name,
            mode,
            exclusive,
        };
        let node = self.send(dir, call);
        self.send(node, FuseOp::Release);
        node
    }

    fn write(&mut self, node: u64, offset: u64, bytes: &[u8], safe: SyncMode) {
        let strips = false;
        let call = FuseOp::Write {
            offset,
            bytes,
            strip_setuid: strips,
            sync_mode: safe,
        };
        self.send(node, call);
    }

    fn rename(&mut self, from: &'static str, to: &'static str) {
        let ((dir, name), (to, to_name)) = (self.dir_and_name(from), self.dir_and_name(to));
        let call = FuseOp::Rename {
            name,
            to,
            to_name,
            flags: 0,
        };
        self.send(dir, call);
    }

    fn remove(&mut self, path: &'static str) {
        let (node, (dir, name)) = (self.node(path), self.dir_and_name(path));
        self.send(dir, FuseOp::Unlink { name });
        self.send(ROOT, FuseOp::Forget(vec![(node, 1000)]));
    }

    fn set_time(&mut self, seconds: u64) {
        self.store.set_time(Duration::from_secs(seconds));
    }

    fn lose(&mut self, keep: UnsyncedPolicy) -> LostData {
        self.store.lose_unsynced(1, keep, false).expect("a loss")
    }

    /// Total size of the files in the scratch directory.
    fn scratch_bytes(&self) -> u64 {
        let files = fs::read_dir(self.temp.path().join("beside")).expect("a list");
        let length = |file: io::Result<fs::DirEntry>| file?.metadata().map(|found| found.len());
        files.map(|file| length(file).expect("a file")).sum()
    }

    /// Executes a step that the model has just applied.
    fn mirror(&mut self, step: FileOp, model: &Model) {
        let half = |name, at| {
            let value = model.live.texts[&model.live.names[name]][at as usize];
            [value; HALF_PAGE as usize]
        };
        match step {
            FileOp::Create(name) => drop(self.create(name)),
            FileOp::Write(name, at) => {
                let node = self.node(name);
                self.write(node, at * HALF_PAGE, &half(name, at), SyncMode::Buffered);
            }
            FileOp::WriteSynced(name, at) => {
                let node = self.node(name);
                let data_only = true;
                // Alternate between buffered and direct I/O.
                if at % 2 == 0 {
                    self.write(node, at * HALF_PAGE, &half(name, at), SyncMode::SyncFollows);
                    self.sync(node, FuseOp::Sync { data_only });
                } else {
                    self.write(
                        node,
                        at * HALF_PAGE,
                        &half(name, at),
                        SyncMode::Immediate { data_only },
                    );
                }
            }
            FileOp::Resize(name, to) => {
                let size = Some(to * HALF_PAGE);
                let changes = AttrChanges {
                    size,
                    ..AttrChanges::default()
                };
                let node = self.node(name);
                self.send(node, FuseOp::SetAttributes(changes));
            }
            FileOp::Rename(from, to) => self.rename(from, to),
            FileOp::Remove(name) => self.remove(name),
            FileOp::Close(name) => {
                let node = self.node(name);
                self.send(node, FuseOp::Release);
            }
            FileOp::Sync(name) => {
                let node = self.node(name);
                self.sync(node, SYNC);
            }
            FileOp::SyncData(name) => {
                let node = self.node(name);
                self.sync(node, FuseOp::Sync { data_only: true });
            }
            FileOp::SyncDir => self.sync(ROOT, FuseOp::SyncDir),
            FileOp::FailSync(name) => {
                let node = self.node(name);
                let syncing = self.begin_sync(node);
                self.fail_sync(&syncing);
            }
            FileOp::SyncDuringWrite(name, at) => {
                let node = self.node(name);
                let syncing = self.begin_sync(node);
                self.write(node, at * HALF_PAGE, &half(name, at), SyncMode::Buffered);
                self.end_sync(&syncing);
            }
            FileOp::SyncDuringRename(from, to) => {
                let node = self.node(from);
                let syncing = self.begin_sync(node);
                if from != to {
                    self.rename(from, to);
                }
                self.end_sync(&syncing);
            }
            FileOp::Wait | FileOp::WaitLong => self.store.set_time(model.now),
        }
    }

    fn files(&self) -> DiskSnapshot {
        DiskSnapshot::read(&self.temp.path().join("live"), &MetadataExt::ino).expect("files")
    }

    /// The backing directory's contents in the model's representation.
    fn visible(&self) -> VisibleFiles {
        let names = ["a/x", "a/y", "b/x", "b/y"].into_iter();
        let text = |name| {
            let bytes = fs::read(self.temp.path().join("live").join(name)).ok()?;
            let halves = bytes.chunks(HALF_PAGE as usize);
            let value = |half: &[u8]| {
                assert!(half.iter().all(|byte| *byte == half[0]), "a torn half");
                half[0]
            };
            Some((name, halves.map(value).collect::<FileData>()))
        };
        names.filter_map(text).collect()
    }
}

fn request(node: u64, call: FuseOp) -> Request {
    Request {
        unique: 1,
        thread: THREAD,
        node,
        call,
    }
}

proptest! {
    #![proptest_config(test_settings::seeded(150))]

    #[test]
    fn a_power_loss_leaves_what_the_model_has(
        steps in prop::collection::vec(any_step(), 0..50),
        keep in prop::sample::select(vec![UnsyncedPolicy::None, UnsyncedPolicy::Prefix]),
    ) {
        let mut disk = TestDisk::new();
        let mut model = Model::default();
        for step in steps {
            if model.apply(step) {
                disk.mirror(step, &model);
            }
        }
        prop_assert_eq!(disk.visible(), model.live.visible());
        disk.lose(keep);
        let seen = disk.visible();
        prop_assert!(model.allowed(keep).contains(&seen), "{:?} of {:?}", seen, model.allowed(keep));
    }
}

proptest! {
    #![proptest_config(test_settings::seeded(300))]

    /// A replayed recording loses exactly what the disk loses.
    #[test]
    #[ignore = "slow: full tier"]
    fn a_recording_loses_what_the_disk_loses(
        before in prop::collection::vec(any_step(), 0..10),
        steps in prop::collection::vec(any_step(), 0..40),
        keep in prop::sample::select(vec![UnsyncedPolicy::None, UnsyncedPolicy::Prefix, UnsyncedPolicy::Any]),
        seed in 0..1000_u64,
        torn: bool,
    ) {
        let mut disk = TestDisk::new();
        let mut model = Model::default();
        let mut take = |disk: &mut TestDisk, steps| {
            for step in steps {
                if model.apply(step) {
                    disk.mirror(step, &model);
                }
            }
        };
        take(&mut disk, before);
        disk.store.record().expect("it is recorded");
        take(&mut disk, steps);
        let recording = disk.store.recorded().expect("a recording");
        let mut replay = recording.replay();
        while replay.advance().is_some() {}
        prop_assert_eq!(replay.lose(seed, keep, torn), {
            disk.store.lose_unsynced(seed, keep, torn).expect("a loss");
            disk.files()
        });
        let left = replay.lose(seed, keep, torn);
        let temp = TempDir::new().expect("a place");
        left.write(temp.path()).expect("it is written");
        let written = DiskSnapshot::read(temp.path(), &MetadataExt::ino).expect("files");
        prop_assert_eq!(written.digest(), left.digest());
    }
}

#[test]
fn linked_tmpfile_is_recorded_with_its_mode() {
    let mut disk = TestDisk::new();
    disk.store.record().expect("it is recorded");
    let file = disk.send(ROOT, FuseOp::TmpFile { mode: 0o640 });
    disk.write(file, 0, b"text", SyncMode::Buffered);
    let name = "late".as_ref();
    disk.send(ROOT, FuseOp::Link { file, name });
    let recording = disk.store.recorded().expect("a recording");
    let mut replay = recording.replay();
    while replay.advance().is_some() {}
    assert_eq!(*replay.files(), disk.files());
}

#[test]
fn concurrent_fsyncs_cover_only_earlier_writes() {
    let mut disk = TestDisk::new();
    let node = disk.create("a/x");
    disk.write(node, 0, b"one", SyncMode::Buffered);
    let first = disk.begin_sync(node);
    disk.write(node, 3, b"two", SyncMode::Buffered);
    let second = disk.begin_sync(node);
    disk.write(node, 6, b"three", SyncMode::Buffered);
    disk.end_sync(&second);
    disk.end_sync(&first);
    disk.lose(UnsyncedPolicy::None);
    let left = fs::read(disk.temp.path().join("live/a/x")).expect("it is there");
    assert_eq!(left, b"onetwo");
}

#[test]
fn write_during_failed_fsync_is_synced_by_the_next() {
    let mut disk = TestDisk::new();
    let node = disk.create("a/x");
    disk.sync(node, SYNC);
    disk.write(node, 0, &[1; 4096], SyncMode::Buffered);
    let syncing = disk.begin_sync(node);
    disk.write(node, 4096, &[1; 4096], SyncMode::Buffered);
    disk.fail_sync(&syncing);
    disk.sync(node, SYNC);
    let lost = disk.lose(UnsyncedPolicy::None);
    // The first page is forgotten.
    assert_eq!((lost.bytes, lost.failed_bytes), (4096, 4096));
    assert_eq!(disk.visible(), [("a/x", vec![0, 0, 1, 1])].into());
}

#[test]
fn fsync_from_another_thread_covers_whole_file() {
    for (thread, left) in [(THREAD, vec![0, 0, 1, 1]), (THREAD + 1, vec![1; 4])] {
        let mut disk = TestDisk::new();
        let node = disk.create("a/x");
        disk.write(node, 0, &[1; 4096], SyncMode::Buffered);
        disk.write(node, 4096, &[1; 4096], SyncMode::SyncFollows);
        let request = Request {
            thread,
            ..request(node, SYNC)
        };
        let syncing = disk.store.begin_sync(&request).expect("a sync");
        disk.end_sync(&syncing);
        disk.lose(UnsyncedPolicy::None);
        assert_eq!(disk.visible(), [("a/x", left)].into());
    }
}

#[test]
fn fsync_does_not_commit_a_concurrent_rename() {
    let mut disk = TestDisk::new();
    let node = disk.create("a/x");
    disk.sync(node, SYNC);
    disk.create("a/y");
    let syncing = disk.begin_sync(node);
    disk.rename("a/x", "b/x");
    disk.end_sync(&syncing);
    disk.lose(UnsyncedPolicy::None);
    assert_eq!(disk.visible(), [("a/x", vec![])].into());
}

#[test]
fn fsync_after_direct_write_covers_whole_file() {
    let mut disk = TestDisk::new();
    let node = disk.create("a/x");
    let page = [1; 4096];
    disk.write(node, 4096, &page, SyncMode::Buffered);
    disk.write(node, 0, &page, SyncMode::Immediate { data_only: true });
    // This fsync may be for the same write or the program's own: there is no telling.
    let syncing = disk.begin_sync(node);
    assert!(syncing.is_done);
    disk.end_sync(&syncing);
    assert!(!disk.begin_sync(node).is_done);
    assert_eq!(disk.lose(UnsyncedPolicy::None).bytes, 0);
}

#[test]
fn unlinked_files_are_freed_after_journal_commit() {
    let mut disk = TestDisk::new();
    let much = vec![1; 600 << 10];
    for name in ["a/x", "a/y", "b/x"] {
        let node = disk.create(name);
        disk.write(node, 0, &much, SyncMode::Buffered);
        disk.sync(node, SYNC);
    }
    disk.set_time(1);
    disk.remove("a/x");
    disk.set_time(60);
    // Small amounts are retained for the worst case, in which nothing was written back.
    assert_eq!(disk.scratch_bytes(), 600 << 10);
    disk.remove("a/y");
    disk.set_time(64);
    // The first file has been freed.
    assert_eq!(disk.scratch_bytes(), 600 << 10);
    let node = disk.node("b/x");
    let changes = AttrChanges {
        size: Some(0),
        ..AttrChanges::default()
    };
    disk.send(node, FuseOp::SetAttributes(changes));
    disk.set_time(66);
    assert_eq!(disk.scratch_bytes(), 0);
    // Below the limit again, unlinked files are retained again.
    disk.remove("b/x");
    let node = disk.create("a/y");
    disk.write(node, 0, &much, SyncMode::Buffered);
    disk.sync(node, SYNC);
    disk.remove("a/y");
    disk.set_time(80);
    assert_eq!(disk.scratch_bytes(), 600 << 10);
    disk.lose(UnsyncedPolicy::None);
    assert_eq!(disk.visible(), [("a/y", vec![1; 300])].into());
}

#[test]
fn deleted_files_do_not_count_as_lost() {
    let mut disk = TestDisk::new();
    let node = disk.create("a/x");
    disk.sync(node, SYNC);
    disk.write(node, 0, b"123", SyncMode::Buffered);
    disk.remove("a/x");
    let node = disk.create("a/y");
    disk.write(node, 0, b"4567", SyncMode::Buffered);
    disk.remove("a/y");
    // The first file comes back, without its unsynced data.
    let lost = disk.lose(UnsyncedPolicy::None);
    assert_eq!((lost.bytes, lost.files), (3, vec!["a/x".to_owned()]));
}

#[test]
fn late_forget_of_a_reused_inode_is_harmless() {
    let mut disk = TestDisk::new();
    let old = disk.create("a/x");
    // As after a wipe, when the real file system reuses the inode number for the next file.
    disk.store.reset().expect("a new beginning");
    let new = disk.node("a/x");
    assert_eq!(new, old);
    disk.send(ROOT, FuseOp::Forget(vec![(old, 1)]));
    disk.write(new, 0, &[7], SyncMode::Buffered);
    assert_eq!(disk.visible(), [("a/x", vec![7])].into());
}

#[test]
fn old_data_that_was_never_synced_is_lost_in_the_worst_case_only() {
    for (keep, bytes, old_bytes) in [
        (UnsyncedPolicy::None, 8, 5),
        (UnsyncedPolicy::Any, 3, 0),
        (UnsyncedPolicy::Prefix, 3, 0),
    ] {
        let mut disk = TestDisk::new();
        let node = disk.create("a/x");
        disk.sync(node, SYNC);
        disk.write(node, 0, b"12345", SyncMode::Buffered);
        disk.set_time(30);
        disk.write(node, 5, b"678", SyncMode::Buffered);
        // No request arrived in between. Nothing is written back while the power is off.
        disk.store.turn_off(Duration::from_secs(36));
        disk.set_time(100);
        let lost = disk.lose(keep);
        assert!(lost.bytes <= bytes, "{keep:?}: {lost:?}");
        assert_eq!(lost.old_bytes, old_bytes, "{keep:?}");
    }
}
