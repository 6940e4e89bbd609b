//! Enumerates the crash states that a power cut could leave, those likeliest to expose a bug first.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;
use std::time::{Duration, Instant};

use paxosctl_engine::saved::history::Line;
use paxosctl_engine::workload::{Operation, Outcome};
use paxosctl_hosts::{
    Condition, CrashChoice, DiskSnapshot, LostChange, OptionalLoss, Recording, Replay, Scenario,
    UnsyncedPolicy,
};
use paxosctl_judge::OrderBy;

/// Random crash states sampled per crash point: usually, and at the points where most can be lost.
const SAMPLES: u64 = 2;
const MANY_SAMPLES: u64 = 10;
/// A state with a torn page ranks behind this many states with the same kind of loss.
const TORN_PENALTY: usize = 4;

/// A recorded run: the clients' history, and the disk operations made meanwhile.
#[derive(Debug)]
pub struct RecordedRun {
    /// The header line, then the invocations and completions.
    pub lines: Vec<Line>,
    /// One recording per server.
    pub disks: Arc<Vec<Recording>>,
    /// Time origin of the history, on the recordings' clock.
    pub ready: Duration,
}

/// A crash point, and the state that survives it.
#[derive(Debug, Clone)]
pub struct PowerCut {
    /// Number of changes and syncs made on all disks before the cut.
    pub after: usize,
    /// Time of the next disk operation, on the recordings' clock. Everything acknowledged before it must survive.
    pub before: Duration,
    pub survives: SurvivingState,
    /// Conditions that real ext4 needs to reach this crash state, rarest first.
    pub conditions: Vec<Condition>,
    /// `after` and `before` of the last crash point at which the disks are in this state without any loss.
    pub lossless_at: Option<(usize, Duration)>,
}

impl PowerCut {
    /// The cut that leaves the same state without losing anything, if there is one.
    pub fn lossless(&self) -> Option<PowerCut> {
        let (after, before) = self.lossless_at?;
        Some(PowerCut {
            after,
            before,
            survives: SurvivingState::All,
            conditions: Vec::new(),
            lossless_at: self.lossless_at,
        })
    }
}

/// The state that survives on the disks.
#[derive(Debug, Clone)]
pub enum SurvivingState {
    /// Everything that was written, synced or not.
    All,
    /// All servers lost power.
    PowerLoss(Scenario),
    /// The server with this index lost power; the others were only killed.
    PowerLossAt(usize, Scenario),
}

/// The disks of all servers at one point in the replay.
#[derive(Debug)]
pub struct CrashPoint<'a> {
    disks: Vec<Replay<'a>>,
    after: usize,
}

impl<'a> CrashPoint<'a> {
    fn first(recordings: &'a [Recording]) -> CrashPoint<'a> {
        CrashPoint {
            disks: recordings.iter().map(Recording::replay).collect(),
            after: 0,
        }
    }

    /// After so many changes and syncs, or at the end.
    pub fn at(recordings: &'a [Recording], after: usize) -> CrashPoint<'a> {
        let mut point = CrashPoint::first(recordings);
        while point.after < after && point.advance() {}
        point
    }

    /// Index of the disk with the next change or sync, and its time.
    fn next_op(&self) -> Option<(usize, Duration)> {
        let disks = self.disks.iter().enumerate();
        let next = disks.filter_map(|(index, disk)| Some((index, disk.next_at()?)));
        next.min_by_key(|&(index, at)| (at, index))
    }

    fn advance(&mut self) -> bool {
        let Some((index, _)) = self.next_op() else {
            return false;
        };
        self.disks[index].advance();
        self.after += 1;
        true
    }

    /// The disks that a power cut at this moment leaves.
    pub fn apply(&self, leaves: &SurvivingState) -> CrashedDisks {
        let mut left = CrashedDisks::default();
        for (index, disk) in self.disks.iter().enumerate() {
            let scenario = match leaves {
                SurvivingState::PowerLossAt(at, _) if *at != index => None,
                _ => leaves.scenario(),
            };
            let (files, spare) = match scenario.map(|scenario| disk.crash(scenario)) {
                Some(state) => {
                    left.conditions.extend(state.conditions);
                    (state.files, Some(state.spare))
                }
                None => (disk.files().clone(), None),
            };
            left.disks.push(files);
            left.spare.push(spare);
        }
        left.conditions.sort_unstable_by(|a, b| b.cmp(a));
        left.conditions.dedup();
        left
    }

    /// Changes that were written but are missing from `left`, each with its server's index.
    pub fn missing(&self, left: &CrashedDisks) -> Vec<(usize, LostChange)> {
        let torn = left.conditions.contains(&Condition::TornPage);
        let both = left.disks.iter().zip(&self.disks).enumerate();
        let missing = both.flat_map(|(index, (left, whole))| {
            let missing = left.lacks(whole.files(), torn).into_iter();
            missing.map(move |missing| (index, missing))
        });
        missing.collect()
    }
}

/// The disks of all servers after a cut.
#[derive(Debug, Default)]
pub struct CrashedDisks {
    pub disks: Vec<DiskSnapshot>,
    /// Per disk, the changes that were lost although they could have survived; `None` for a server that was only
    /// killed.
    spare: Vec<Option<OptionalLoss>>,
    /// Conditions that real ext4 needs to reach this crash state, rarest first.
    pub conditions: Vec<Condition>,
}

impl CrashedDisks {
    pub fn digest(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        for files in &self.disks {
            hasher.write_u64(files.digest());
        }
        hasher.finish()
    }

    /// Orders states for the minimizer: common ones first, and among those the smaller loss.
    pub fn cost(&self) -> (&[Condition], usize) {
        let spare = self.spare.iter().flatten();
        let size = spare.map(|spare| spare.pages.len() + spare.unnamed);
        (&self.conditions, size.sum())
    }

    /// The lost pages of all disks, by file and offset, in order.
    pub fn lost_pages(&self) -> Vec<(u64, u64)> {
        let spare = self.spare.iter().flatten();
        let pages: BTreeSet<_> = spare.flat_map(|spare| &spare.pages).collect();
        pages.into_iter().copied().collect()
    }

    /// The most journal entries that a disk lost.
    pub fn unnamed(&self) -> usize {
        let spare = self.spare.iter().flatten();
        spare.map(|spare| spare.unnamed).max().unwrap_or(0)
    }
}

/// The power cuts to try, in order.
#[derive(Debug)]
pub struct CutList {
    pub all: Vec<PowerCut>,
    /// Whether crash points were skipped for lack of time, so that more states exist.
    pub is_partial: bool,
}

/// Bounds the time spent on a recording by skipping crash points throughout it. If a program never syncs, each point
/// takes longer than the one before.
struct EnumerationBudget {
    begun: Instant,
    limit: Duration,
    /// Total number of changes and syncs.
    steps: usize,
}

impl EnumerationBudget {
    fn new(recordings: &[Recording], limit: Duration) -> EnumerationBudget {
        let last = CrashPoint::at(recordings, usize::MAX);
        EnumerationBudget {
            begun: Instant::now(),
            limit,
            steps: last.after,
        }
    }

    /// Half of the time is available at once, and the rest accrues with progress. The last crash point is never
    /// skipped.
    fn has_time(&self, point: &CrashPoint) -> bool {
        let done = point.after as f64 / self.steps.max(1) as f64;
        point.after == self.steps || self.begun.elapsed() < self.limit.mul_f64((1.0 + done) / 2.0)
    }
}

/// Lists each distinct crash state once, at the last point at which it is possible, because that point requires the
/// most data to survive.
///
/// States with a kind of loss that no other state has come first, such as pages that only a checkpoint writes: among a
/// thousand similar commits, one reveals nearly as much as all. Torn pages come late.
///
/// Takes little longer than `limit`.
pub fn cuts(
    recordings: &[Recording],
    ack_times: &[Duration],
    seed: u64,
    limit: Duration,
) -> CutList {
    let budget = EnumerationBudget::new(recordings, limit);
    let mut is_partial = false;
    let mut cuts: Vec<(usize, PowerCut)> = Vec::new();
    let mut known: HashMap<u64, usize> = HashMap::new();
    let mut seen: HashMap<(Vec<LossClass>, bool), usize> = HashMap::new();
    let mut roles = FileRoles::default();
    let mut point = CrashPoint::first(recordings);
    let mut since = Duration::ZERO;
    loop {
        let next = point.next_op();
        let before = next.map_or(Duration::MAX, |(_, at)| at);
        if !budget.has_time(&point) {
            (is_partial, since) = (true, before);
            point.advance();
            continue;
        }
        let has_ack = ack_times.iter().any(|at| (since..before).contains(at));
        let is_before_sync = next.is_some_and(|(index, _)| point.disks[index].is_before_sync());
        let is_critical = has_ack || is_before_sync;
        let all = leaves(recordings.len(), point.after, is_critical, seed);
        for (number, leaves) in all.into_iter().enumerate() {
            let left = point.apply(&leaves);
            let next = cuts.len();
            let index = *known.entry(left.digest()).or_insert(next);
            // The first state loses all that can be lost. If that is nothing, there is nothing to sample.
            let is_clean = number == 0 && left.cost().1 == 0;
            let lossless_at = match is_clean || leaves.scenario().is_none() {
                true => Some((point.after, before)),
                false => cuts.get(index).and_then(|(_, cut)| cut.lossless_at),
            };
            let cut = PowerCut {
                lossless_at,
                after: point.after,
                before,
                survives: leaves,
                conditions: left.conditions.clone(),
            };
            match cuts.get_mut(index) {
                None => {
                    // A rare state does not use up the turn of a common one that lacks as much.
                    let is_rare = cut.conditions.first() > Some(&Condition::ConcurrentCommit);
                    let lacks = (roles.classify_loss(&point, &left), is_rare);
                    let times = seen.entry(lacks).or_default();
                    let late = if cut.survives.is_torn() {
                        TORN_PENALTY
                    } else {
                        0
                    };
                    cuts.push((*times + late, cut));
                    *times += 1;
                }
                // A state that is reachable without a torn page is not marked as torn.
                Some((_, earlier)) if cut.survives.is_torn() && !earlier.survives.is_torn() => {}
                Some((_, same)) if same.after == cut.after && same.conditions < cut.conditions => {}
                Some((_, earlier)) => *earlier = cut,
            }
            cuts[index].1.lossless_at = lossless_at;
            if is_clean {
                break;
            }
        }
        since = before;
        if !point.advance() {
            break;
        }
    }
    cuts.order_by(|(times, cut)| (*times, (cut.after as u32).reverse_bits()));
    let all = cuts.into_iter().map(|(_, cut)| cut).collect();
    CutList { all, is_partial }
}

/// A class of loss: a file's role and the rough number of its lost pages, or the rough number of lost directory and
/// length changes.
type LossClass = (String, u32);

/// Each file's role: its name without numbers, so that successive log segments share one.
#[derive(Default)]
struct FileRoles(HashMap<u64, String>);

impl FileRoles {
    fn classify_loss(&mut self, point: &CrashPoint, left: &CrashedDisks) -> Vec<LossClass> {
        let mut losses = BTreeMap::new();
        for (disk, spare) in point.disks.iter().zip(&left.spare) {
            for (file, _) in spare.iter().flat_map(|spare| &spare.pages) {
                let role = self.0.entry(*file).or_insert_with(|| {
                    let path = disk.files().path_of(*file).unwrap_or_default();
                    let name = path.to_string_lossy().into_owned();
                    name.replace(|c: char| c.is_ascii_hexdigit(), "")
                });
                *losses.entry(role.clone()).or_insert(0_u32) += 1;
            }
            let unnamed = spare.as_ref().map_or(0, |spare| spare.unnamed);
            *losses.entry(String::new()).or_insert(0) += unnamed as u32;
        }
        let losses = losses.into_iter();
        losses
            .map(|(role, times)| (role, times.checked_ilog2().map_or(0, |log| log + 1)))
            .collect()
    }
}

/// The surviving states to try at one crash point.
fn leaves(servers: usize, after: usize, is_critical: bool, seed: u64) -> Vec<SurvivingState> {
    let seed = |sample: u64| (seed << 40) ^ ((after as u64) << 8) ^ sample;
    let samples = if is_critical { MANY_SAMPLES } else { SAMPLES };
    let mut all = vec![
        SurvivingState::PowerLoss(CrashChoice::new(0, UnsyncedPolicy::None).into()),
        SurvivingState::All,
    ];
    // A journal commit without writeback is what ext4 leaves most often, so it is not left to chance.
    for long in [false, true] {
        let only_journal = CrashChoice {
            unnamed: Some(0),
            long,
            ..CrashChoice::new(0, UnsyncedPolicy::None)
        };
        all.push(SurvivingState::PowerLoss(only_journal.into()));
    }
    for sample in 0..samples {
        let choice = CrashChoice::new(seed(sample), UnsyncedPolicy::Any);
        // Page by page, chance hardly ever keeps or loses a large write as a whole.
        let mut by_extent = Scenario::from(CrashChoice::new(
            seed(samples + sample),
            UnsyncedPolicy::Any,
        ));
        by_extent.by_extent = true;
        all.push(SurvivingState::PowerLoss(by_extent));
        all.push(SurvivingState::PowerLoss(choice.clone().into()));
        if servers > 1 {
            let index = (after + sample as usize) % servers;
            all.push(SurvivingState::PowerLossAt(index, choice.clone().into()));
        }
        if sample < SAMPLES {
            let torn = CrashChoice {
                torn: true,
                ..choice
            };
            all.push(SurvivingState::PowerLoss(torn.into()));
        }
    }
    all
}

impl SurvivingState {
    /// `None` if nothing is lost.
    pub fn scenario(&self) -> Option<&Scenario> {
        match self {
            SurvivingState::All => None,
            SurvivingState::PowerLoss(scenario) | SurvivingState::PowerLossAt(_, scenario) => {
                Some(scenario)
            }
        }
    }

    /// A copy with a changed scenario.
    pub fn changed(&self, change: impl FnOnce(&mut Scenario)) -> SurvivingState {
        let mut leaves = self.clone();
        if let SurvivingState::PowerLoss(scenario) | SurvivingState::PowerLossAt(_, scenario) =
            &mut leaves
        {
            change(scenario);
        }
        leaves
    }

    /// Whether a page may be torn.
    pub fn is_torn(&self) -> bool {
        self.scenario().is_some_and(|scenario| scenario.choice.torn)
    }
}

impl RecordedRun {
    /// Times of the successful completions, on the recordings' clock.
    pub fn ack_times(&self) -> Vec<Duration> {
        let ack_times = self.lines.iter().filter_map(|line| match line {
            Line::Return(response) if response.outcome == Outcome::Ok => Some(response.at_us),
            _ => None,
        });
        ack_times
            .map(|at_us| self.ready + Duration::from_micros(at_us))
            .collect()
    }

    /// The last write acknowledged before `at`, and the first one after.
    pub fn writes_around(&self, at: Duration) -> [Option<String>; 2] {
        let mut writes: HashMap<u64, &Operation> = HashMap::new();
        let mut writes_near = [None, None];
        for line in &self.lines {
            match line {
                Line::Call(call) if !call.operation.only_reads() => {
                    writes.insert(call.id, &call.operation);
                }
                Line::Return(response) if response.outcome == Outcome::Ok => {
                    let Some(operation) = writes.get(&response.id) else {
                        continue;
                    };
                    if self.ready + Duration::from_micros(response.at_us) < at {
                        writes_near[0] = Some(operation.to_string());
                    } else {
                        writes_near[1] = Some(operation.to_string());
                        break;
                    }
                }
                _ => {}
            }
        }
        writes_near
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
    use paxosctl_hosts::{Disk, Host, HostSpec, Network, Program};

    use super::*;

    /// Records the disk operations of a shell command.
    fn recording(line: &str) -> Recording {
        let temp = tempfile::tempdir().expect("a directory");
        let dir = temp.path().join("disk");
        fs::create_dir(&dir).expect("a directory");
        let disk = Disk::new(&dir, &temp.path().join("beside")).expect("a disk");
        let spec = HostSpec {
            disk: Some(disk.clone()),
            ..HostSpec::new("s1", [10, 0, 0, 1].into(), &dir)
        };
        let network = Network::start(1).expect("a network");
        let mut host = Host::start(&network, &spec).expect("a host");
        disk.record().expect("it is recorded");
        let argv = ["sh", "-ec", line].map(Into::into).to_vec();
        let output = File::create(temp.path().join("words")).expect("a file");
        host.run(Program::new(argv, &dir, output).expect("a program"))
            .expect("it starts");
        while host.ended().is_empty() {
            let _ = poll(
                &mut [PollFd::new(host.fd(), PollFlags::POLLIN)],
                PollTimeout::NONE,
            );
        }
        disk.recorded().expect("a recording")
    }

    #[test]
    #[ignore = "full tier: needs user namespaces, /dev/net/tun and /dev/fuse"]
    fn state_listed_with_a_loss_keeps_its_lossless_crash_point() {
        let recordings = [recording("echo 1 > old; sync old .; mv old new")];
        let digest = |cut: &PowerCut| {
            let point = CrashPoint::at(&recordings, cut.after);
            point.apply(&cut.survives).digest()
        };
        let cuts = cuts(&recordings, &[], 1, Duration::from_secs(3600)).all;
        let last = CrashPoint::at(&recordings, usize::MAX);
        let whole = last.apply(&SurvivingState::All).digest();
        let loses_rename = |cut: &&PowerCut| cut.after == last.after && digest(cut) != whole;
        let lossy = cuts.iter().find(loses_rename).expect("a lost rename");
        let lossless = lossy.lossless().expect("the point before the rename");
        assert!(lossless.after < lossy.after && lossless.before < lossy.before);
        assert_eq!(digest(&lossless), digest(lossy));
    }

    #[test]
    #[ignore = "full tier: needs user namespaces, /dev/net/tun and /dev/fuse"]
    fn crash_points_are_skipped_when_out_of_time() {
        let recordings = [recording(
            "for n in 1 2 3; do echo $n >> log; sync log; done",
        )];
        let [hurried, whole] =
            [0, 3600].map(|within_s| cuts(&recordings, &[], 1, Duration::from_secs(within_s)));
        assert_eq!((hurried.is_partial, whole.is_partial), (true, false));
        assert!(
            (1..whole.all.len()).contains(&hurried.all.len()),
            "{hurried:?} {whole:?}"
        );
    }
}
