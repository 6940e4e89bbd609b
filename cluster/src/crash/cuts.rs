//! The disks that power cuts could have left, the likeliest faults first.

use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;
use std::time::{Duration, Instant};

use paxosctl_chaos::history::Line;
use paxosctl_chaos::workload::{Operation, Outcome};
use paxosctl_hosts::{Choice, Files, Keep, Missing, Recording, Replay, Spare};
use paxosctl_judge::OrderBy;

/// How many disks are drawn of each moment, and of those at which most can be lost.
const DRAWS: u64 = 2;
const MANY_DRAWS: u64 = 10;
/// Disks with a page that is half written come behind so many that lack the same.
const LATE: usize = 4;

/// What clients asked while disks were recorded, and what these were told meanwhile.
#[derive(Debug)]
pub struct Recorded {
    /// The calls and answers of the run, after its first line.
    pub lines: Vec<Line>,
    /// Of each server.
    pub disks: Arc<Vec<Recording>>,
    /// When the times of the history begin, on the clock of the disks'.
    pub ready: Duration,
}

/// A moment at which the power is cut, and what that leaves.
#[derive(Debug, Clone)]
pub struct Cut {
    /// So many changes and syncs had been made on all disks.
    pub after: usize,
    /// The next one came at this time, on the clock of the disks': all that clients were told before must be there.
    pub before: Duration,
    pub leaves: Leaves,
}

/// What is left on the disks.
#[derive(Debug, Clone)]
pub enum Leaves {
    /// Everything: only the programs were killed.
    All,
    /// The power was lost everywhere.
    Some(Choice),
    /// It was lost at one server, by its place, while the others were only killed.
    SomeAt(usize, Choice),
}

/// The disks of all servers at one moment.
#[derive(Debug)]
struct Moment<'a> {
    disks: Vec<Replay<'a>>,
    after: usize,
}

impl<'a> Moment<'a> {
    fn first(recordings: &'a [Recording]) -> Moment<'a> {
        Moment {
            disks: recordings.iter().map(Recording::replay).collect(),
            after: 0,
        }
    }

    /// The disk that is changed or synced next, and when.
    fn next(&self) -> Option<(usize, Duration)> {
        let disks = self.disks.iter().enumerate();
        let next = disks.filter_map(|(place, disk)| Some((place, disk.next_at()?)));
        next.min_by_key(|&(place, at)| (at, place))
    }

    fn go_on(&mut self) -> bool {
        let Some((place, _)) = self.next() else {
            return false;
        };
        self.disks[place].go_on();
        self.after += 1;
        true
    }

    fn leave(&self, leaves: &Leaves) -> Vec<(Files, Option<Spare>)> {
        let disks = self.disks.iter().enumerate();
        disks
            .map(|(place, disk)| match leaves {
                Leaves::Some(choice) => lost(disk, choice),
                Leaves::SomeAt(at, choice) if *at == place => lost(disk, choice),
                Leaves::SomeAt(..) | Leaves::All => (disk.files().clone(), None),
            })
            .collect()
    }
}

fn lost(disk: &Replay, choice: &Choice) -> (Files, Option<Spare>) {
    let (files, spare) = disk.choose(choice);
    (files, Some(spare))
}

fn digest(disks: &[(Files, Option<Spare>)]) -> u64 {
    let mut hasher = DefaultHasher::new();
    for (files, _) in disks {
        hasher.write_u64(files.digest());
    }
    hasher.finish()
}

/// The disks of a cut, and what might be spared of what is lost there.
#[derive(Debug)]
pub struct Left {
    pub disks: Vec<Files>,
    pub spare: Vec<Option<Spare>>,
    /// What the disks lack of what was done, with the server's place.
    pub missing: Vec<(usize, Missing)>,
}

/// What is left of disks by these cuts, one after the other.
pub fn left(recordings: &[Recording], cut: &Cut) -> Left {
    let mut moment = Moment::first(recordings);
    while moment.after < cut.after && moment.go_on() {}
    let (disks, spare): (Vec<Files>, _) = moment.leave(&cut.leaves).into_iter().unzip();
    let torn = cut.leaves.is_torn();
    let both = disks.iter().zip(&moment.disks).enumerate();
    let missing = both.flat_map(|(place, (left, whole))| {
        let missing = left.lacks(whole.files(), torn).into_iter();
        missing.map(move |missing| (place, missing))
    });
    Left {
        missing: missing.collect(),
        disks,
        spare,
    }
}

/// The disks to try, in that order.
#[derive(Debug)]
pub struct Cuts {
    pub all: Vec<Cut>,
    /// Moments were left out for lack of time: there are more disks.
    pub is_part: bool,
}

/// Keeps the work on a recording within a time, by leaving out moments all along it: where a program never syncs, each
/// moment takes longer than the one before.
struct Pace {
    begun: Instant,
    within: Duration,
    /// How many changes and syncs there are.
    steps: usize,
}

impl Pace {
    fn new(recordings: &[Recording], within: Duration) -> Pace {
        let mut last = Moment::first(recordings);
        while last.go_on() {}
        Pace {
            begun: Instant::now(),
            within,
            steps: last.after,
        }
    }

    /// Half of the time is there from the beginning, and the rest comes with the moments. The last one is never left out.
    fn has_time(&self, moment: &Moment) -> bool {
        let done = moment.after as f64 / self.steps.max(1) as f64;
        moment.after == self.steps || self.begun.elapsed() < self.within.mul_f64((1.0 + done) / 2.0)
    }
}

/// Every disk once, by the last moment at which it was possible: that one asks for the most.
///
/// First come those that lack something that no other disk lacks, such as what only a checkpoint writes: of a thousand
/// commits that are all alike, one tells nearly as much as all. Pages that are half written come late.
///
/// It takes not much longer than `within`.
pub fn cuts(recordings: &[Recording], answers: &[Duration], seed: u64, within: Duration) -> Cuts {
    let pace = Pace::new(recordings, within);
    let mut is_part = false;
    let mut cuts: Vec<(usize, Cut)> = Vec::new();
    let mut known: HashMap<u64, usize> = HashMap::new();
    let mut seen: HashMap<Vec<Lack>, usize> = HashMap::new();
    let mut roles = Roles::default();
    let mut moment = Moment::first(recordings);
    let mut since = Duration::ZERO;
    loop {
        let next = moment.next();
        let before = next.map_or(Duration::MAX, |(_, at)| at);
        if !pace.has_time(&moment) {
            (is_part, since) = (true, before);
            moment.go_on();
            continue;
        }
        let is_answered = answers.iter().any(|at| (since..before).contains(at));
        let is_before_sync = next.is_some_and(|(place, _)| moment.disks[place].is_before_sync());
        let is_rich = is_answered || is_before_sync;
        for leaves in leaves(recordings.len(), moment.after, is_rich, seed) {
            let left = moment.leave(&leaves);
            let next = cuts.len();
            let place = *known.entry(digest(&left)).or_insert(next);
            let cut = Cut {
                after: moment.after,
                before,
                leaves,
            };
            match cuts.get_mut(place) {
                None => {
                    let times = seen.entry(roles.lacks(&moment, &left)).or_default();
                    let late = if cut.leaves.is_torn() { LATE } else { 0 };
                    cuts.push((*times + late, cut));
                    *times += 1;
                }
                // What is there without a page that is half written is not told apart.
                Some((_, earlier)) if cut.leaves.is_torn() && !earlier.leaves.is_torn() => {}
                Some((_, earlier)) => *earlier = cut,
            }
            let can_lose = |spare: &Spare| !spare.pages.is_empty() || spare.unnamed > 0;
            let mut spare = left.iter().map(|(_, spare)| spare.as_ref());
            if spare.all(|spare| spare.is_some_and(|spare| !can_lose(spare))) {
                // There is nothing to lose at this moment, and so nothing to draw.
                break;
            }
        }
        since = before;
        if !moment.go_on() {
            break;
        }
    }
    cuts.order_by(|(times, cut)| (*times, (cut.after as u32).reverse_bits()));
    let all = cuts.into_iter().map(|(_, cut)| cut).collect();
    Cuts { all, is_part }
}

/// Something that a disk lacks: the file's role, and about how many of its pages; or how many names and lengths.
type Lack = (String, u32);

/// What files are for, by their names without numbers: the next log does what the last one did.
#[derive(Default)]
struct Roles(HashMap<u64, String>);

impl Roles {
    fn lacks(&mut self, moment: &Moment, left: &[(Files, Option<Spare>)]) -> Vec<Lack> {
        let mut lacks = BTreeMap::new();
        for (disk, (_, spare)) in moment.disks.iter().zip(left) {
            for (file, _) in spare.iter().flat_map(|spare| &spare.pages) {
                let role = self.0.entry(*file).or_insert_with(|| {
                    let path = disk.files().path_of(*file).unwrap_or_default();
                    let name = path.to_string_lossy().into_owned();
                    name.replace(|letter: char| letter.is_ascii_hexdigit(), "")
                });
                *lacks.entry(role.clone()).or_insert(0_u32) += 1;
            }
            let unnamed = spare.as_ref().map_or(0, |spare| spare.unnamed);
            *lacks.entry(String::new()).or_insert(0) += unnamed as u32;
        }
        let lacks = lacks.into_iter();
        lacks
            .map(|(role, times)| (role, times.checked_ilog2().map_or(0, |log| log + 1)))
            .collect()
    }
}

/// What is tried of one moment.
fn leaves(servers: usize, after: usize, is_rich: bool, seed: u64) -> Vec<Leaves> {
    let seed = |draw: u64| (seed << 40) ^ ((after as u64) << 8) ^ draw;
    let draws = if is_rich { MANY_DRAWS } else { DRAWS };
    let mut all = vec![Leaves::Some(Choice::new(0, Keep::None)), Leaves::All];
    for draw in 0..draws {
        let choice = Choice::new(seed(draw), Keep::Any);
        all.push(Leaves::Some(choice.clone()));
        if servers > 1 {
            let place = (after + draw as usize) % servers;
            all.push(Leaves::SomeAt(place, choice.clone()));
        }
        if draw < DRAWS {
            let torn = Choice {
                torn: true,
                ..choice
            };
            all.push(Leaves::Some(torn));
        }
    }
    all
}

impl Leaves {
    /// Whether a page may be half written.
    pub fn is_torn(&self) -> bool {
        match self {
            Leaves::All => false,
            Leaves::Some(choice) | Leaves::SomeAt(_, choice) => choice.torn,
        }
    }
}

impl Recorded {
    /// When clients got an answer, on the clock of the disks'.
    pub fn answers(&self) -> Vec<Duration> {
        let answers = self.lines.iter().filter_map(|line| match line {
            Line::Return(answer) if answer.outcome == Outcome::Ok => Some(answer.at_us),
            _ => None,
        });
        answers
            .map(|at_us| self.ready + Duration::from_micros(at_us))
            .collect()
    }

    /// The last write that was acknowledged before this time, and the first one after it.
    pub fn around(&self, at: Duration) -> [Option<String>; 2] {
        let mut asked: HashMap<u64, &Operation> = HashMap::new();
        let mut around = [None, None];
        for line in &self.lines {
            match line {
                Line::Call(call) if !call.operation.only_reads() => {
                    asked.insert(call.id, &call.operation);
                }
                Line::Return(answer) if answer.outcome == Outcome::Ok => {
                    let Some(operation) = asked.get(&answer.id) else {
                        continue;
                    };
                    if self.ready + Duration::from_micros(answer.at_us) < at {
                        around[0] = Some(operation.to_string());
                    } else {
                        around[1] = Some(operation.to_string());
                        break;
                    }
                }
                _ => {}
            }
        }
        around
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
    use paxosctl_hosts::{Disk, Host, HostSpec, Network, Program};

    use super::*;

    /// Records what a shell command does to a disk.
    fn recording(line: &str) -> Recording {
        let place = tempfile::tempdir().expect("a directory");
        let dir = place.path().join("disk");
        fs::create_dir(&dir).expect("a directory");
        let disk = Disk::new(&dir, &place.path().join("beside")).expect("a disk");
        let spec = HostSpec {
            disk: Some(disk.clone()),
            ..HostSpec::new("s1", [10, 0, 0, 1].into(), &dir)
        };
        let network = Network::start(1).expect("a network");
        let mut host = Host::start(&network, &spec).expect("a host");
        disk.record().expect("it is recorded");
        let argv = ["sh", "-ec", line].map(Into::into).to_vec();
        let words = File::create(place.path().join("words")).expect("a file");
        host.run(Program::new(argv, &dir, words).expect("a program"))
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
    fn moments_are_left_out_where_there_is_no_time_to_work_out_their_disks() {
        let recordings = [recording(
            "for n in 1 2 3; do echo $n >> log; sync log; done",
        )];
        let [hasty, whole] =
            [0, 3600].map(|within_s| cuts(&recordings, &[], 1, Duration::from_secs(within_s)));
        assert_eq!((hasty.is_part, whole.is_part), (true, false));
        assert!(
            (1..whole.all.len()).contains(&hasty.all.len()),
            "{hasty:?} {whole:?}"
        );
    }
}
