use std::sync::Mutex;
use std::time::Duration;

use super::*;
use crate::host_faults::{DiskHooks, HostFault, HostFaultRule, HostFaults};
use crate::ids::{Ballot, ServerId};
use crate::wal::{Identity, Log, LogError, LogWriter, MemoryDisk, Record};

/// Hooks that record hits and delays.
#[derive(Default)]
struct RecordingHooks {
    hits: Mutex<Vec<FaultHit>>,
    delays: Mutex<Vec<Duration>>,
}

impl DiskHooks for RecordingHooks {
    fn hold(&self, hold: paxosctl_faults::Hold) {
        self.delays.lock().unwrap().push(hold.total());
    }

    fn strike(&self, strike: FaultHit) {
        self.hits.lock().unwrap().push(strike);
    }
}

/// Hooks that simulate killing the process, by a panic.
struct KillingHooks;

impl DiskHooks for KillingHooks {
    fn hold(&self, _: paxosctl_faults::Hold) {}

    fn strike(&self, strike: FaultHit) {
        std::panic::panic_any(strike);
    }
}

/// A WAL on a faulty disk, with the reported hits.
struct Fixture {
    disk: MemoryDisk,
    faults: Arc<ActiveDiskFaults>,
    hooks: Arc<RecordingHooks>,
    writer: LogWriter,
    round: u64,
}

impl Fixture {
    fn new() -> Fixture {
        let hooks = Arc::new(RecordingHooks::default());
        let faults = Arc::new(ActiveDiskFaults::new(7, hooks.clone()));
        let disk = MemoryDisk::new();
        let writer = open(&disk, &faults).unwrap();
        Fixture {
            disk,
            faults,
            hooks,
            writer,
            round: 0,
        }
    }

    fn set(&self, generation: u64, fault: &[HostFault]) -> Vec<FaultHit> {
        let rules = fault.iter().map(|&fault| HostFaultRule {
            id: "f1".into(),
            node: "s1".into(),
            files: None,
            what: fault,
        });
        self.faults.set(&HostFaults {
            generation,
            rules: rules.collect(),
        })
    }

    fn write(&mut self) -> Result<(), LogError> {
        self.round += 1;
        let ballot = Ballot::new(self.round, ServerId(1));
        let written = self.writer.commit(&[Record::Promised { ballot }]);
        written.map(drop)
    }

    /// Written length of the WAL, excluding the preallocated zeros.
    fn length(&self) -> usize {
        let contents = self.disk.contents("00000001.log");
        let last = contents.iter().rposition(|&byte| byte != 0);
        last.map_or(0, |last| last + 1)
    }

    fn reported(&self) -> Vec<FaultHit> {
        self.hooks.hits.lock().unwrap().clone()
    }
}

fn open(disk: &MemoryDisk, faults: &Arc<ActiveDiskFaults>) -> Result<LogWriter, LogError> {
    let disk = FaultyDisk::new(disk.clone(), faults.clone());
    let identity = Identity {
        cluster: 1,
        server: ServerId(1),
        servers: 3,
    };
    Ok(Log::open(Arc::new(disk), identity, 5)?.writer)
}

#[test]
fn failed_sync_is_reported_and_poisons_the_wal() {
    let mut fixture = Fixture::new();
    fixture.write().unwrap();
    let before = fixture.length();
    fixture.set(1, &[HostFault::FailSync]);
    let error = fixture.write().unwrap_err().to_string();
    assert_eq!(
        error,
        "cannot sync memory/00000001.log: Input/output error (os error 5)"
    );
    assert_eq!(
        fixture.length(),
        before,
        "what was not synced is taken back"
    );
    assert_eq!(
        fixture.reported(),
        [FaultHit {
            generation: 1,
            rule: "f1".into(),
            hits: 1,
            what: "a sync failed".into(),
            kills: false,
        }]
    );
    assert!(matches!(fixture.write(), Err(LogError::Poisoned { .. })));
    // The fault hits once: the next process finds a healthy disk.
    let mut writer = open(&fixture.disk, &fixture.faults).unwrap();
    assert!(writer.commit(&[Record::Formed]).is_ok());
}

#[test]
fn a_disk_fills_up_after_so_many_bytes_and_takes_what_fits() {
    let mut fixture = Fixture::new();
    fixture.write().unwrap();
    let (before, ends) = (fixture.length(), 100);
    fixture.set(1, &[HostFault::Full { after_bytes: ends }]);
    let error = loop {
        if let Err(error) = fixture.write() {
            break error.to_string();
        }
    };
    assert_eq!(
        error,
        "cannot write memory/00000001.log: No space left on device (os error 28)"
    );
    assert!(fixture.length() > before);
    let reported = fixture.reported();
    assert_eq!(reported.len(), 1);
    assert!(
        reported[0].what.starts_with("no space left: ") && !reported[0].kills,
        "{reported:?}"
    );
    // The disk stays full, even for another process, until the rule is removed.
    assert!(open(&fixture.disk, &fixture.faults).is_ok());
    let mut writer = open(&fixture.disk, &fixture.faults).unwrap();
    assert!(writer.commit(&[Record::Formed]).is_err());
    fixture.set(2, &[]);
    let mut writer = open(&fixture.disk, &fixture.faults).unwrap();
    assert!(writer.commit(&[Record::Formed]).is_ok());
}

#[test]
fn torn_write_leaves_a_prefix_and_kills() {
    for seed in 0..50 {
        let mut fixture = Fixture::new();
        fixture.write().unwrap();
        let before = fixture.length();
        fixture.faults = Arc::new(ActiveDiskFaults::new(seed, Arc::new(KillingHooks)));
        fixture.writer = open(&fixture.disk, &fixture.faults).unwrap();
        fixture.set(1, &[HostFault::TornAppend]);
        let died = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| fixture.write()));
        let strike = *died.unwrap_err().downcast::<FaultHit>().unwrap();
        assert!(strike.kills && strike.what.starts_with("killed in the middle of a write: "));
        let torn = fixture.length() - before;
        assert!(torn > 0);
        fixture.set(2, &[]);
        let reopened = Log::open(
            Arc::new(fixture.disk.clone()),
            Identity {
                cluster: 1,
                server: ServerId(1),
                servers: 3,
            },
            5,
        );
        let recovered = reopened.unwrap().recovered;
        assert_eq!(recovered.cut_bytes, torn as u64);
        assert_eq!(recovered.promised, Ballot::new(1, ServerId(1)));
    }
}

#[test]
fn slow_syncs_are_counted_and_reported_once() {
    let mut fixture = Fixture::new();
    let slow = HostFault::SlowSync {
        by_us: 3000,
        jitter_us: 1000,
        probability: 1.0,
    };
    fixture.set(4, &[slow]);
    for _ in 0..5 {
        fixture.write().unwrap();
    }
    let delays = fixture.hooks.delays.lock().unwrap().clone();
    assert_eq!(delays.len(), 5);
    let range = Duration::from_millis(2)..=Duration::from_millis(4);
    assert!(delays.iter().all(|by| range.contains(by)), "{delays:?}");
    assert_eq!(fixture.reported().len(), 1);
    assert_eq!(fixture.faults.hit_totals()[0].hits, 5);
    // A rule that stays in a new table keeps its count.
    assert_eq!(fixture.set(5, &[slow]), []);
    fixture.write().unwrap();
    let ended = fixture.set(6, &[]);
    assert_eq!((ended.len(), ended[0].hits, ended[0].generation), (1, 6, 5));
    assert!(ended[0].what.starts_with("a sync was delayed by "));
}

#[test]
fn some_syncs_are_slow() {
    let mut fixture = Fixture::new();
    let slow = HostFault::SlowSync {
        by_us: 1,
        jitter_us: 0,
        probability: 0.3,
    };
    fixture.set(1, &[slow]);
    for _ in 0..200 {
        fixture.write().unwrap();
    }
    let hits = fixture.set(2, &[])[0].hits;
    assert!((20..120).contains(&hits), "{hits}");
}
