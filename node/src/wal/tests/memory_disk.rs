//! Property test of `MemoryDisk` against a reference model that keeps two full copies of a file.

use proptest::prelude::*;

use crate::wal::{Disk, MemoryDisk, Unsynced};

#[derive(Debug, Clone)]
enum DiskOp {
    Write { at: usize, bytes: Vec<u8> },
    Truncate { length: usize },
    Sync,
    FailedSync,
    PowerCut { keep: bool },
}

fn call() -> impl Strategy<Value = DiskOp> {
    let bytes = prop::collection::vec(1..=9_u8, 1..900);
    prop_oneof![
        6 => (0..1500_usize, bytes).prop_map(|(at, bytes)| DiskOp::Write { at, bytes }),
        2 => (0..1500_usize).prop_map(|length| DiskOp::Truncate { length }),
        3 => Just(DiskOp::Sync),
        1 => Just(DiskOp::FailedSync),
        1 => any::<bool>().prop_map(|keep| DiskOp::PowerCut { keep }),
    ]
}

/// Reference model of a file: its visible contents, its durable contents, and the unsynced operations in between.
#[derive(Default)]
struct ReferenceFile {
    visible: Vec<u8>,
    durable: Vec<u8>,
    unsynced: Vec<DiskOp>,
}

fn apply_op(contents: &mut Vec<u8>, call: &DiskOp) {
    match call {
        DiskOp::Write { at, bytes } => {
            contents.resize(contents.len().max(at + bytes.len()), 0);
            contents[*at..at + bytes.len()].copy_from_slice(bytes);
        }
        DiskOp::Truncate { length } => contents.truncate(*length),
        _ => unreachable!("it changes nothing"),
    }
}

proptest! {
    #![proptest_config(test_settings::seeded(test_settings::sample_or_all(64, 256)))]

    #[test]
    fn matches_the_reference_model(calls in prop::collection::vec(call(), 1..40)) {
        let disk = MemoryDisk::new();
        disk.create("f").unwrap();
        disk.sync_dir().unwrap();
        let mut reference = ReferenceFile::default();
        for mut call in calls {
            match &mut call {
                DiskOp::Write { at, bytes } => {
                    *at = (*at).min(reference.visible.len());
                    disk.write_at("f", *at as u64, bytes).unwrap();
                }
                DiskOp::Truncate { length } => disk.truncate("f", *length as u64).unwrap(),
                DiskOp::Sync => disk.sync("f").unwrap(),
                DiskOp::FailedSync => {
                    disk.fail_next_sync();
                    disk.sync("f").unwrap_err();
                }
                DiskOp::PowerCut { keep } => disk.crash_keeping(&mut |_: Unsynced<'_>| *keep),
            }
            match call {
                DiskOp::Write { .. } | DiskOp::Truncate { .. } => {
                    apply_op(&mut reference.visible, &call);
                    reference.unsynced.push(call);
                }
                DiskOp::FailedSync => reference.unsynced.clear(),
                DiskOp::Sync | DiskOp::PowerCut { .. } => {
                    let unsynced = std::mem::take(&mut reference.unsynced);
                    if !matches!(call, DiskOp::PowerCut { keep: false }) {
                        unsynced.iter().for_each(|call| apply_op(&mut reference.durable, call));
                    }
                    if matches!(call, DiskOp::PowerCut { .. }) {
                        reference.visible = reference.durable.clone();
                    }
                }
            }
            prop_assert_eq!(&disk.contents("f"), &reference.visible);
            let after = disk.fork();
            after.crash();
            prop_assert_eq!(&after.contents("f"), &reference.durable);
        }
    }
}
