//! Applies disk fault rules: slow and failed syncs, a full disk and torn writes.

mod fuse;

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::{FilePattern, HostFault, HostFaults, IoFault};
use crate::hold::{Hold, RuleToken};

/// errno values for an I/O error and a full device.
const EIO: i32 = 5;
const ENOSPC: i32 = 28;
/// The delay of a hung call, which only a heal ends: ten years.
const HANG_TIME: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// A report that a rule took effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FaultHit {
    /// Generation of the table in force.
    pub generation: u64,
    /// The rule's id.
    pub rule: String,
    /// Number of hits so far.
    pub hits: u64,
    /// Description of this hit.
    pub what: String,
    /// Whether the process must be killed at once.
    pub kills: bool,
}

/// Callbacks for the effects of disk faults outside the disk.
pub trait DiskHooks: Send + Sync {
    /// Blocks the caller for the total of the hold, which shrinks when one of its rules is removed.
    fn hold(&self, hold: Hold);

    /// Reports a failed sync of the file: its dirty data may be lost, although it can still be read.
    fn sync_failed(&self, _file: &str) {}

    /// Reports the first hit of a rule. If the hit kills, the process must not run any further.
    fn strike(&self, on_hit: FaultHit);
}

/// The active disk faults, shared between the disk's users and the code that installs rules.
pub struct ActiveDiskFaults {
    state: Mutex<State>,
    hooks: Arc<dyn DiskHooks>,
}

struct State {
    generation: u64,
    rules: Vec<DiskRule>,
    rng: ChaCha8Rng,
}

struct DiskRule {
    id: String,
    files: Option<FilePattern>,
    fault: HostFault,
    hits: u64,
    /// For a full-disk rule, the bytes that still fit.
    free_bytes: u64,
    last_message: String,
    token: RuleToken,
}

impl DiskRule {
    /// A file with an unknown path matches only rules for all files.
    fn applies_to(&self, file: Option<&Path>) -> bool {
        let files = self.files.as_ref();
        files.is_none_or(|files| file.is_some_and(|file| files.matches(file)))
    }

    fn io_fault(&self) -> Option<IoFault> {
        match self.fault {
            HostFault::Io(fault) => Some(fault),
            _ => None,
        }
    }

    fn fills_disk(&self) -> bool {
        matches!(self.fault, HostFault::Full { .. })
    }
}

impl ActiveDiskFaults {
    /// Creates an empty set of faults. `seed` drives random choices; `hooks` is notified of each rule's first hit
    /// before anything else happens.
    pub fn new(seed: u64, hooks: Arc<dyn DiskHooks>) -> ActiveDiskFaults {
        ActiveDiskFaults {
            state: Mutex::new(State {
                generation: 0,
                rules: Vec::new(),
                rng: ChaCha8Rng::seed_from_u64(seed),
            }),
            hooks,
        }
    }

    /// Installs the disk rules of `table`; a rule that was already in force keeps its state. Returns the totals of
    /// the removed rules that hit more than once.
    pub fn set(&self, table: &HostFaults) -> Vec<FaultHit> {
        let mut state = self.lock();
        let mut before = std::mem::take(&mut state.rules);
        for rule in table.rules.iter().filter(|rule| rule.what.is_disk_fault()) {
            let same = |known: &DiskRule| known.id == rule.id && known.fault == rule.what;
            let known = before.iter().position(same);
            let existing = known.map(|at| before.remove(at));
            state.rules.push(existing.unwrap_or_else(|| DiskRule {
                id: rule.id.clone(),
                files: rule.files.clone(),
                fault: rule.what,
                hits: 0,
                free_bytes: match rule.what {
                    HostFault::Full { after_bytes } => after_bytes,
                    _ => 0,
                },
                last_message: String::new(),
                token: RuleToken::default(),
            }));
        }
        let ended = totals(state.generation, &before);
        state.generation = table.generation;
        ended
    }

    /// The totals of the active rules that hit more than once.
    pub fn hit_totals(&self) -> Vec<FaultHit> {
        let state = self.lock();
        totals(state.generation, &state.rules)
    }

    /// Whether any rule is limited to some files. If none is, callers need not pass paths.
    pub fn need_paths(&self) -> bool {
        self.lock().rules.iter().any(|rule| rule.files.is_some())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a hit of a rule, and reports it if it is the first.
    fn record_hit(&self, id: &str, fault: HostFault, message: String, kills: bool) {
        let mut state = self.lock();
        let generation = state.generation;
        let mut rules = state.rules.iter_mut();
        // The rule may have been removed meanwhile, but the hit still happened.
        let mut hits = 1;
        if let Some(rule) = rules.find(|rule| rule.id == id && rule.fault == fault) {
            rule.hits += 1;
            rule.last_message.clone_from(&message);
            hits = rule.hits;
        }
        drop(state);
        if hits == 1 {
            self.hooks.strike(FaultHit {
                generation,
                rule: id.to_owned(),
                hits,
                what: message,
                kills,
            });
        }
    }

    /// Delays or fails the sync that is about to start.
    ///
    /// # Errors
    /// `EIO`, if a rule fails the sync.
    pub fn sync(&self, file: Option<&Path>) -> Result<(), io::Error> {
        self.apply_to_sync(|rule| rule.applies_to(file))
    }

    /// Delays or fails a sync by the rules that `applies` selects.
    fn apply_to_sync(&self, applies: impl Fn(&DiskRule) -> bool) -> io::Result<()> {
        let mut hits = Vec::new();
        let mut hold = Hold::default();
        let mut fails = false;
        let mut state = self.lock();
        let State { rules, rng, .. } = &mut *state;
        for rule in rules.iter_mut().filter(|rule| applies(rule)) {
            match rule.fault {
                HostFault::Io(IoFault::Hang) => {
                    hold.add_share(&rule.token, HANG_TIME);
                    hits.push((rule.id.clone(), rule.fault, "a sync hung".to_owned()));
                }
                HostFault::FailSync if rule.hits == 0 => {
                    fails = true;
                    hits.push((rule.id.clone(), rule.fault, "a sync failed".to_owned()));
                }
                HostFault::SlowSync {
                    by_us,
                    jitter_us,
                    probability,
                } if rng.random_bool(probability) => {
                    let min_us = by_us.saturating_sub(jitter_us);
                    let longer_us = rng.random_range(min_us..=by_us.saturating_add(jitter_us));
                    hold.add_share(&rule.token, Duration::from_micros(longer_us));
                    let message = format!("a sync was delayed by {longer_us} µs");
                    hits.push((rule.id.clone(), rule.fault, message));
                }
                _ => {}
            }
        }
        drop(state);
        for (id, fault, message) in hits {
            self.record_hit(&id, fault, message, false);
        }
        self.wait(hold);
        match fails {
            true => Err(io::Error::from_raw_os_error(EIO)),
            false => Ok(()),
        }
    }

    fn wait(&self, hold: Hold) {
        if !hold.total().is_zero() {
            self.hooks.hold(hold);
        }
    }

    /// Checks whether the disk allows preallocation.
    ///
    /// # Errors
    /// `ENOSPC`, if a full-disk rule is in force: the remaining space is reserved for writes.
    pub fn extend(&self, file: Option<&Path>) -> io::Result<()> {
        let fills = |rule: &DiskRule| rule.fills_disk() && rule.applies_to(file);
        match self.lock().rules.iter().any(fills) {
            true => Err(io::Error::from_raw_os_error(ENOSPC)),
            false => Ok(()),
        }
    }

    /// [`ActiveDiskFaults::extend`] for a caller that may exit when it is refused space, so that the refusal is a strike.
    ///
    /// # Errors
    /// A rule in force fills the disk.
    pub fn allocate(&self, file: Option<&Path>) -> io::Result<()> {
        let fills = |rule: &&DiskRule| rule.fills_disk() && rule.applies_to(file);
        let state = self.lock();
        let Some(rule) = state.rules.iter().find(fills) else {
            return Ok(());
        };
        let (id, fault) = (rule.id.clone(), rule.fault);
        drop(state);
        self.record_hit(&id, fault, "no space left to allocate".to_owned(), false);
        Err(io::Error::from_raw_os_error(ENOSPC))
    }

    /// The callbacks for effects outside the disk.
    pub fn hooks(&self) -> &dyn DiskHooks {
        &*self.hooks
    }

    /// Returns the point at which a write of `length` bytes is cut short, if it is. Its last `new` bytes need newly
    /// allocated space. `may_tear` allows the write to be torn.
    pub fn write(
        &self,
        file: Option<&Path>,
        length: u64,
        new: u64,
        may_tear: bool,
    ) -> Option<ShortWrite> {
        let mut state = self.lock();
        let State { rules, rng, .. } = &mut *state;
        for rule in rules.iter_mut().filter(|rule| rule.applies_to(file)) {
            let bytes = match rule.fault {
                // Omit at least two bytes: one missing byte would look like a corrupted byte.
                HostFault::TornAppend if rule.hits == 0 && length > 2 && may_tear => {
                    rng.random_range(1..length - 1)
                }
                HostFault::Full { .. } if rule.free_bytes < new => {
                    length - new + std::mem::take(&mut rule.free_bytes)
                }
                HostFault::Full { .. } => {
                    rule.free_bytes -= new;
                    continue;
                }
                _ => continue,
            };
            return Some(ShortWrite {
                rule: rule.id.clone(),
                fault: rule.fault,
                bytes,
            });
        }
        None
    }

    /// Reports that a write of `all` bytes was cut short, and returns the error for the writer.
    pub fn report_short_write(&self, cut: &ShortWrite, all: usize) -> io::Error {
        let written = cut.bytes;
        let (message, error) = match cut.kills() {
            true if written == 0 => (
                format!("killed in the middle of a write: its {all} bytes were lost whole"),
                EIO,
            ),
            true => (
                format!("killed in the middle of a write: torn after {written} of {all} bytes"),
                EIO,
            ),
            false => (
                format!("no space left: {written} of {all} bytes written"),
                ENOSPC,
            ),
        };
        self.record_hit(&cut.rule, cut.fault, message, cut.kills());
        io::Error::from_raw_os_error(error)
    }
}

/// A write that is cut short.
#[derive(Debug)]
pub struct ShortWrite {
    rule: String,
    fault: HostFault,
    /// Number of bytes written.
    pub bytes: u64,
}

impl ShortWrite {
    /// Whether the process is killed after the write.
    pub fn kills(&self) -> bool {
        self.fault == HostFault::TornAppend
    }
}

fn totals(generation: u64, rules: &[DiskRule]) -> Vec<FaultHit> {
    let repeated = rules.iter().filter(|rule| rule.hits > 1);
    repeated
        .map(|rule| FaultHit {
            generation,
            rule: rule.id.clone(),
            hits: rule.hits,
            what: rule.last_message.clone(),
            kills: false,
        })
        .collect()
}
