//! `execution.json`: what a deterministic run saves so that a replay can be compared with it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::{fs, io};

use paxosctl_engine::plan::Project;
use paxosctl_engine::plan::shell_path;
use paxosctl_engine::saved::result::{Replay, Simulation, SimulationGap, Throttling};
use paxosctl_sim::{CHECKPOINT_INTERVAL, GapKind, Summary};
use serde::{Deserialize, Serialize};

use super::{Inputs, Platform, RunDir};
use crate::exit::Failure;

const VERSION: u32 = 1;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Execution {
    version: u32,
    pub seed: u64,
    /// The virtual wall clock at the start, in seconds since 1970.
    pub epoch: u64,
    /// The checksum of the history.
    history: String,
    pub summary: Summary,
    pub replay: Option<Replay>,
    /// An interruption comes in real time, so no replay can match it.
    #[serde(default)]
    pub was_interrupted: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inputs: Option<Inputs>,
    /// The checksums that the summary omits because their paths contain a password, by masked path.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub masked_files: BTreeMap<String, u32>,
    /// The saved run's `plan.project.json`, which a replay passes on.
    #[serde(skip)]
    pub project: Option<Project>,
    /// The directory from which it was loaded.
    #[serde(skip)]
    pub dir: Option<RunDir>,
}

fn path(dir: &RunDir) -> PathBuf {
    dir.path().join("execution.json")
}

impl Execution {
    pub fn new(dir: &RunDir, seed: u64, epoch: u64, summary: Summary) -> Execution {
        let history = fs::read_to_string(dir.history_sum()).unwrap_or_default();
        Execution {
            version: VERSION,
            seed,
            epoch,
            history,
            summary,
            replay: None,
            was_interrupted: false,
            inputs: None,
            masked_files: BTreeMap::new(),
            project: None,
            dir: None,
        }
    }

    /// `None` for a run that has no such file.
    ///
    /// # Errors
    /// The file is damaged, or from a later release.
    pub fn load(dir: &RunDir) -> Result<Option<Execution>, Failure> {
        let path = path(dir);
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.map_err(|error| Failure::file("read", &path, error))?,
        };
        let problem = match serde_json::from_slice::<Execution>(&bytes) {
            Ok(execution) if execution.version == VERSION => {
                return Ok(Some(Execution {
                    project: Project::load(dir.path()),
                    dir: Some(dir.clone()),
                    ..execution
                }));
            }
            Ok(execution) => format!("its version is {}; upgrade paxosctl", execution.version),
            Err(error) => error.to_string(),
        };
        Err(Failure::Usage(format!(
            "cannot read {}: {problem}",
            path.display()
        )))
    }

    /// # Errors
    /// The file cannot be written.
    pub fn save(&self, dir: &RunDir) -> Result<(), Failure> {
        dir.save(
            &path(dir),
            &serde_json::to_string(self).expect("an execution is JSON"),
        )
    }

    pub fn replay_command(dir: &RunDir) -> String {
        format!("paxosctl run --sim {}", shell_path(dir.path()))
    }

    pub fn compare(&self, original: &Execution) -> Replay {
        let (new, old) = (&self.summary, &original.summary);
        let agreed = new
            .checkpoints
            .iter()
            .zip(&old.checkpoints)
            .take_while(|(new, old)| new == old)
            .count();
        let differs = new.digest != old.digest || self.history != original.history;
        let changed = new
            .programs
            .iter()
            .filter(|&(path, sum)| match old.programs.get(path) {
                Some(before) => before != sum,
                // The same name in another directory, as after a change of `PATH`.
                None => old.programs.keys().any(|other| {
                    !new.programs.contains_key(other)
                        && other.rsplit('/').next() == path.rsplit('/').next()
                }),
            });
        let files = new
            .files
            .iter()
            .filter(|&(path, sum)| old.files.get(path).is_some_and(|it| it != sum));
        let masked = self
            .masked_files
            .iter()
            .filter(|&(path, sum)| original.masked_files.get(path).is_some_and(|it| it != sum));
        let mut changed: Vec<String> = changed
            .chain(masked)
            .map(|it| it.0)
            .chain(files.map(|it| it.0))
            .cloned()
            .collect();
        changed.sort();
        changed.dedup();
        Replay {
            differences: Platform::current()
                .changes_since(original.inputs.as_ref().map(|it| &it.platform)),
            directory: None,
            diverged_after_us: differs
                .then(|| agreed as u64 * CHECKPOINT_INTERVAL.as_micros() as u64),
            changed_programs: changed,
        }
    }

    /// Like [`Execution::compare`], for an execution that was stopped early.
    pub fn compare_beginning(&self, original: &Execution) -> Replay {
        let mut replay = self.compare(original);
        let agrees = (original.summary.checkpoints).starts_with(&self.summary.checkpoints);
        replay.diverged_after_us.take_if(|_| agrees);
        replay
    }

    pub fn into_result(self) -> Simulation {
        let (mut gaps, mut fallbacks) = (Vec::new(), BTreeSet::new());
        let mut unemulated_randomness = BTreeSet::new();
        for gap in self.summary.gaps {
            let call = match gap.kind {
                GapKind::Call(call) => Some(call),
                GapKind::Preemption => None,
                GapKind::Randomness => {
                    unemulated_randomness.insert(gap.program);
                    continue;
                }
                GapKind::Fallback(call) => {
                    fallbacks.insert(call);
                    continue;
                }
            };
            gaps.push(SimulationGap {
                node: gap.node,
                program: gap.program,
                call,
                first_us: gap.first_us,
                times: gap.count,
            });
        }
        Simulation {
            digest: format!("{:016x}", self.summary.digest),
            calls: self.summary.calls,
            stalls: self.summary.stalls,
            throttling: self.summary.throttling.map(|it| Throttling {
                node: it.node,
                delay_us: it.delay_us,
            }),
            gaps,
            fallbacks: Vec::from_iter(fallbacks),
            unemulated_randomness: Vec::from_iter(unemulated_randomness),
            replay: self.replay,
            failpoints: self
                .summary
                .firings
                .into_iter()
                .map(super::code::stack)
                .collect(),
            code_coverage: None,
            code_notes: self.summary.code_notes,
        }
    }
}
