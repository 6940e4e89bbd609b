//! Tests of how lost and surviving data are related to a fault. In each run, s1 is killed at 300 ms.

use super::faults::kill;
use super::synthetic_run;
use crate::saved::history::Line;
use crate::saved::record::{Fact, Fate, OutsideData, Record};
use crate::system::Claim;
use crate::workload::Model;

#[test]
fn a_survivor_separates_a_loss_from_a_fault_only_if_it_overlaps_neither() {
    for (times, expected) in [("21..299", 1), ("20..299", 0), ("21..300", 0)] {
        let script = format!("ann 10..20 add 1\nbob {times} add 2\nbob 1010..1020 read [2]");
        let mut run = synthetic_run(Model::Set, Claim::Linearizable, &script);
        kill(&mut run);
        let result = run.check();
        let loss = result.check("lost").and_then(|it| it.loss.as_ref());
        assert_eq!(
            loss.map(|it| it.survivors_until_fault),
            Some(expected),
            "{times}"
        );
    }
}

#[test]
fn data_outside_the_disk_voids_only_a_fault_that_it_survived() {
    for (server, fate, fault_us, took_effect) in [
        ("s1", Fate::Survived, 300_000, false),
        ("s1", Fate::Survived, 299_999, true),
        ("s2", Fate::Survived, 300_000, true),
        ("s1", Fate::Emptied, 300_000, true),
    ] {
        let mut run = synthetic_run(Model::Set, Claim::Linearizable, "ann 10..20 add 1");
        kill(&mut run);
        let files = vec![("/var/kv/wal".to_owned(), 4_096)];
        run.lines.push(Line::Record(Record {
            at_us: 600_000,
            fact: Fact::OutsideData(OutsideData::new(server, fate, Some(fault_us), files)),
        }));
        assert_eq!(
            run.check().faults[0].bit,
            took_effect,
            "{server} {fate:?} {fault_us}"
        );
    }
}
