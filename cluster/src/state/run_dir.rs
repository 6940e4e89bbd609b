//! The directory of one run: `.paxosctl/runs/PLAN/UTC-sSEED/`, or the one given by `--out`. PLAN is the plan's name if
//! that is a safe file name, or else a unique name derived from it.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use paxosctl_engine::name::runs_dir_name;
use paxosctl_engine::plan::{Plan, shell_path};
use paxosctl_faults::name::dir_name;

use super::output_dir::{self, OutputDir};
use super::private_dir::{self, PrivateDir};
use super::{home, tree};
use crate::clock::utc_stamp;
use crate::exit::Failure;
use crate::{private_fs, redact};

/// The log of messages between nodes, next to the nodes' directories.
pub const MESSAGES_FILE: &str = "messages.jsonl";

/// The directory of a run that holds one directory per node.
pub const NODES_DIR: &str = "nodes";
/// Symlink to the latest run.
const LATEST_LINK: &str = "latest";
/// The entries that a run saves only once it has started.
const RESULTS: &[&str] = &[
    "history.jsonl",
    NODES_DIR,
    "private.json",
    "recorded",
    "disks",
    "minimized",
];

/// Location at which runs are saved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RunLocation {
    /// Under `.paxosctl`, with one `latest` symlink per plan and one across all plans.
    Home(PathBuf),
    /// Likewise, for runs of `crash`, whose directories also hold disk recordings.
    Crashes(PathBuf),
    /// Exactly this directory.
    Out(PathBuf),
    /// One subdirectory per run.
    Below(PathBuf),
}

/// A run's directory, and the paths of its files.
#[derive(Debug, Clone)]
pub struct RunDir {
    path: PathBuf,
    /// The servers' working directory, if the run is in progress and has secrets.
    private: Option<Arc<PrivateDir>>,
}

impl RunDir {
    fn at(path: &Path) -> RunDir {
        RunDir {
            path: path.to_owned(),
            private: None,
        }
    }

    /// # Errors
    /// The directory cannot be created, or already holds a run or other files with the names of one.
    pub fn create(location: &RunLocation, plan: &str, seed: u64) -> Result<RunDir, Failure> {
        let path = match location {
            RunLocation::Out(dir) => {
                let output = OutputDir::claim(dir, output_dir::RUN)?;
                // Servers started on an earlier run's disks would continue its chat.
                if has_results(dir, &output) {
                    return Err(Failure::Usage(format!(
                        "{} already contains a run; choose another directory with --out, or remove it",
                        dir.display()
                    )));
                }
                // A run that could not start leaves its plan and its result.
                output.clear()?;
                make(dir)?;
                dir.clone()
            }
            RunLocation::Below(dir) => {
                make(dir)?;
                private_dir::exclude(dir);
                create_unique(dir, &format!("{}-s{seed}", runs_dir_name(plan)))?
            }
            RunLocation::Home(home) | RunLocation::Crashes(home) => {
                let all = home.join(match location {
                    RunLocation::Crashes(_) => "crashes",
                    _ => "runs",
                });
                let runs = all.join(plan_dir_name(plan));
                make(&runs)?;
                let path = create_unique(&runs, &format!("{}-s{seed}", utc_stamp()))?;
                point_latest(&runs, &path)?;
                // An older release may have saved the runs of a plan named `latest` there.
                if !all.join(LATEST_LINK).is_dir() || all.join(LATEST_LINK).is_symlink() {
                    point_latest(&all, &path)?;
                }
                path
            }
        };
        Ok(RunDir::at(&path))
    }

    /// Opens a saved run.
    ///
    /// # Errors
    /// The directory has no history.
    pub fn open(path: &Path) -> Result<RunDir, Failure> {
        let run = RunDir::at(path);
        if run.history().is_file() {
            return Ok(run.recorded_as_input());
        }
        require_exists(path)?;
        let advice = if path.join("cluster.json").is_file() {
            format!(
                "; `paxosctl log compare {}` compares the logs of a cluster's servers",
                shell_path(path)
            )
        } else {
            String::new()
        };
        Err(Failure::Usage(format!(
            "{} is not a saved run: it has no history.jsonl{advice}",
            path.display()
        )))
    }

    /// Opens a run that has a result. A run that never started has no history.
    ///
    /// # Errors
    /// The directory has no result.
    pub fn open_with_result(path: &Path) -> Result<RunDir, Failure> {
        let run = RunDir::at(path);
        if run.result().is_file() {
            return Ok(run.recorded_as_input());
        }
        require_exists(path)?;
        let advice = if run.history().is_file() {
            format!("; `paxosctl check {}` checks its history", shell_path(path))
        } else {
            String::new()
        };
        Err(Failure::Usage(format!(
            "{} is not a checked run: it has no result.json{advice}",
            path.display()
        )))
    }

    /// Protects the evidence of the run from being named as an output. Its reports can be made again.
    fn recorded_as_input(self) -> RunDir {
        let names = output_dir::RUN.iter().map(|(name, _)| self.path.join(name));
        let evidence = names.filter(|path| {
            ![self.result(), self.page()].contains(path) && !path.ends_with("coverage.lcov")
        });
        evidence.for_each(|path| paxosctl_engine::input_files::record(&path));
        self
    }

    /// If the plan has secrets, keeps the servers' files in a private directory until [`RunDir::publish`].
    pub(crate) fn guarded(self, plan: &Plan) -> Result<RunDir, Failure> {
        let private = PrivateDir::of(&self.path, redact::needs_private_dir(plan));
        let private = private
            .map_err(|error| Failure::file("create a private directory for", &self.path, error))?;
        Ok(RunDir {
            private: private.map(Arc::new),
            ..self
        })
    }

    /// Moves a run from a temporary directory to `to`, and leaves it [`RunDir::guarded`].
    pub(crate) fn import(from: &Path, to: &Path, plan: &Plan) -> Result<RunDir, Failure> {
        make(to)?;
        let run = RunDir::at(to).guarded(plan)?;
        let moved = || {
            fs::read_dir(from)?.try_for_each(|entry| {
                let name = entry?.file_name();
                let dir = if name == NODES_DIR {
                    run.work_dir()
                } else {
                    to
                };
                tree::rename(&from.join(&name), &dir.join(&name))
            })
        };
        moved().map_err(|error| Failure::file("write", to, error))?;
        Ok(run)
    }

    /// Saves those of the servers' files that hold no secret. Returns a note on the others.
    pub(crate) fn publish(&self) -> Option<String> {
        self.private.as_ref()?.publish()
    }

    /// The directory for files that may hold a secret.
    pub(crate) fn work_dir(&self) -> &Path {
        self.private
            .as_ref()
            .map_or(&self.path, |private| &private.path)
    }

    /// The path of an entry that may hold a secret: in the saved directory once it is there.
    pub(crate) fn locate(&self, name: &str) -> PathBuf {
        let saved = self.path.join(name);
        if saved.exists() {
            saved
        } else {
            self.work_dir().join(name)
        }
    }

    /// Deletes what a recording left, so that another can take its place.
    pub(crate) fn remove_recording(&self) -> io::Result<()> {
        paxosctl_hosts::remove_all(&self.nodes())?;
        paxosctl_hosts::remove_all(&self.recorded())?;
        fs::remove_file(self.history())
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The plan's source text.
    pub fn plan(&self) -> PathBuf {
        self.path.join("plan.yaml")
    }

    /// The resolved plan, including its scripts, against which the run is checked.
    pub fn resolved_plan(&self) -> PathBuf {
        self.path.join("plan.json")
    }

    /// The plan's timeline.
    pub fn schedule(&self) -> PathBuf {
        self.path.join("schedule.txt")
    }

    /// The message log of Maelstrom nodes.
    pub fn messages(&self) -> PathBuf {
        self.nodes().join(MESSAGES_FILE)
    }

    pub fn history(&self) -> PathBuf {
        self.path.join("history.jsonl")
    }

    /// Size and checksum of the history when it was saved.
    pub fn history_sum(&self) -> PathBuf {
        self.path.join("history.sum")
    }

    pub fn result(&self) -> PathBuf {
        self.path.join("result.json")
    }

    /// The HTML report.
    pub fn page(&self) -> PathBuf {
        self.path.join("report.html")
    }

    /// Recordings of the servers' disk operations, if any.
    pub fn recorded(&self) -> PathBuf {
        self.locate("recorded")
    }

    /// Result of the crash-state exploration.
    pub fn cuts(&self) -> PathBuf {
        self.path.join("cuts.json")
    }

    /// Parent of the nodes' directories.
    pub fn nodes(&self) -> PathBuf {
        self.locate(NODES_DIR)
    }

    /// # Errors
    /// The file cannot be written.
    pub fn save(&self, path: &Path, text: &str) -> Result<(), Failure> {
        private_fs::write(path, text).map_err(|error| Failure::file("write", path, error))
    }
}

/// # Errors
/// The path does not exist. The message suggests the latest run.
fn require_exists(path: &Path) -> Result<(), Failure> {
    if path.exists() {
        return Ok(());
    }
    let example = last_run(&home()).map_or_else(String::new, |run| {
        format!("; the last run is {}", run.display())
    });
    Err(Failure::Usage(format!(
        "no such directory: {}{example}",
        path.display()
    )))
}

/// Whether a directory holds more than a run leaves that could not start, or an edited copy of its plan.
fn has_results(dir: &Path, output: &OutputDir) -> bool {
    let read = |name| fs::read_to_string(dir.join(name)).ok();
    let source = serde_json::to_string(&read("plan.yaml")).unwrap_or_default();
    let is_edited =
        output.owns("plan.yaml") && read("plan.json").is_some_and(|plan| !plan.contains(&source));
    is_edited || RESULTS.iter().any(|name| output.owns(name))
}

/// The symlink to the most recently started run under `home`.
fn last_run(home: &Path) -> Option<PathBuf> {
    let runs = home.join("runs");
    let plans = fs::read_dir(&runs).ok()?;
    let latest = plans.flatten().map(|plan| plan.path().join(LATEST_LINK));
    // Run names start with a timestamp, so they sort by time.
    let found = latest.filter_map(|link| Some((fs::read_link(&link).ok()?, link)));
    found.max().map(|(_, link)| link)
}

/// Directory name for a plan's runs. It never collides with the `latest` symlink.
fn plan_dir_name(plan: &str) -> String {
    match plan {
        LATEST_LINK => dir_name("latest/", "plan"),
        plan => runs_dir_name(plan),
    }
}

fn make(dir: &Path) -> Result<(), Failure> {
    private_fs::make_dir(dir).map_err(|error| Failure::file("create", dir, error))
}

/// Creates a new directory, adding a numeric suffix if the name is taken.
fn create_unique(parent: &Path, name: &str) -> Result<PathBuf, Failure> {
    let mut number = 1;
    loop {
        let path = match number {
            1 => parent.join(name),
            _ => parent.join(format!("{name}-{number}")),
        };
        match DirBuilder::new().mode(0o700).create(&path) {
            Ok(()) => return Ok(path),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => number += 1,
            Err(error) => return Err(Failure::file("make", &path, error)),
        }
    }
}

/// Atomically points the `latest` symlink in `dir` at a run below it.
fn point_latest(dir: &Path, run: &Path) -> Result<(), Failure> {
    let Ok(run) = run.strip_prefix(dir) else {
        return Ok(());
    };
    // Runs may start concurrently, even in one process, so name the temporary link after the run.
    let name = run.display().to_string().replace('/', "-");
    let temporary = dir.join(format!(".latest-{name}"));
    let latest = dir.join(LATEST_LINK);
    symlink(run, &temporary)
        .and_then(|()| fs::rename(&temporary, &latest))
        .map_err(|error| Failure::file("make", &latest, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_never_share_a_directory_and_latest_is_the_last() {
        let home = tempfile::tempdir().expect("temp dir");
        let location = RunLocation::Home(home.path().to_owned());
        let first = RunDir::create(&location, "churn", 42).expect("made");
        let second = RunDir::create(&location, "churn", 42).expect("made");
        assert_ne!(first.path(), second.path());
        let latest = home.path().join("runs/churn/latest");
        assert_eq!(last_run(home.path()), Some(latest.clone()));
        let real = |path: &Path| fs::canonicalize(path).expect("it is there");
        assert_eq!(real(&latest), real(second.path()));

        // The link follows the latest run of any plan. A plan named `latest` gets a different directory.
        for plan in ["München", "leader kill", LATEST_LINK] {
            let run = RunDir::create(&location, plan, 7).expect("made");
            assert_eq!(real(&home.path().join("runs/latest")), real(run.path()));
        }
        let plans = fs::read_dir(home.path().join("runs")).expect("a directory");
        assert_eq!(plans.count(), 4 + 1);
    }

    #[test]
    fn runs_of_one_plan_may_begin_at_the_same_moment() {
        let home = tempfile::tempdir().expect("temp dir");
        let location = RunLocation::Home(home.path().to_owned());
        std::thread::scope(|scope| {
            for seed in 0..8 {
                let location = &location;
                scope.spawn(move || {
                    for _ in 0..50 {
                        RunDir::create(location, "churn", seed).expect("made");
                    }
                });
            }
        });
        let runs = home.path().join("runs/churn");
        assert!(fs::canonicalize(runs.join("latest")).is_ok());
        let entries = fs::read_dir(runs).expect("a directory");
        assert_eq!(entries.count(), 8 * 50 + 1);
    }

    #[test]
    fn a_named_directory_is_used_once() {
        let home = tempfile::tempdir().expect("temp dir");
        let out = home.path().join("out");
        let location = RunLocation::Out(out.clone());
        let run = RunDir::create(&location, "churn", 1).expect("made");
        assert_eq!(run.path(), out);
        run.save(
            &run.resolved_plan(),
            "{\n  \"path\": \"\",\n  \"source\": \"\"}",
        )
        .expect("saved");
        run.save(&run.history(), "").expect("saved");
        let error = RunDir::create(&location, "churn", 1).expect_err("used");
        assert_eq!(error.code(), 2);
        RunDir::open(&out).expect("a saved run");
    }

    #[test]
    fn several_runs_get_a_folder_each() {
        let home = tempfile::tempdir().expect("temp dir");
        let location = RunLocation::Below(home.path().join("all"));
        let first = RunDir::create(&location, "churn", 1).expect("made");
        let second = RunDir::create(&location, "churn", 2).expect("made");
        assert!(first.path().ends_with("all/churn-s1"));
        assert!(second.path().ends_with("all/churn-s2"));
        assert_eq!(RunDir::open(home.path()).expect_err("no run").code(), 2);
        let error = RunDir::open(Path::new("latest")).expect_err("no directory");
        let text = error.to_string();
        assert!(text.starts_with("no such directory: latest"), "{text}");
    }
}
