//! Runs a plan on real processes by invoking `paxosctl run` as a subprocess, in a temporary directory.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use paxosctl_engine::saved::result::RunResult;
use paxosctl_engine::under_test::ExecutionMode;
use tempfile::TempDir;

use super::check_run::saved_result;
use crate::exit::Failure;
use crate::process::{file_limit, trial};
use crate::state::RunDir;

/// A `paxosctl run` in progress. Dropping it removes its files.
pub(super) struct SubprocessRun {
    pub child: Child,
    dir: TempDir,
}

impl SubprocessRun {
    /// Starts the plan in `text`, in a new directory below `parent`. `configure` can add options and environment variables.
    ///
    /// # Errors
    /// paxosctl cannot be run.
    pub fn start(
        text: &str,
        mode: ExecutionMode,
        parent: &Path,
        configure: impl FnOnce(&mut Command),
    ) -> Result<SubprocessRun, Failure> {
        let dir = TempDir::with_prefix_in("paxosctl-run-", parent);
        let dir = dir.map_err(|error| Failure::file("create a directory in", parent, error))?;
        let file = dir.path().join("plan.yaml");
        fs::write(&file, text).map_err(|error| Failure::file("write", &file, error))?;
        let program = std::env::current_exe()
            .map_err(|error| Failure::file("find", Path::new("this program"), error))?;
        let errors = dir.path().join("stderr");
        let errors =
            File::create(&errors).map_err(|error| Failure::file("write", &errors, error))?;
        let mut command = Command::new(&program);
        command
            .args(["run", "--no-shrink", "--progress", "none", "--out"])
            .arg(dir.path().join("run"))
            .args(mode.option().split_whitespace())
            .arg(&file)
            // The outcome of an internal run does not belong in the summary of a CI job.
            .env_remove("GITHUB_STEP_SUMMARY")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(errors);
        file_limit::restore_on_exec(&mut command);
        trial::mark(&mut command);
        configure(&mut command);
        let child = command.spawn();
        let child = child.map_err(|error| Failure::file("run", &program, error))?;
        Ok(SubprocessRun { child, dir })
    }

    pub fn has_ended(&mut self) -> bool {
        !matches!(self.child.try_wait(), Ok(None))
    }

    /// Waits for the run, and returns its result and its directory.
    ///
    /// # Errors
    /// The run left no result.
    pub fn finish(&mut self) -> Result<(RunResult, RunDir), Failure> {
        // If waiting fails, the missing result is reported below.
        let _ = self.child.wait();
        let saved = RunDir::open(&self.dir.path().join("run"));
        let saved = saved.and_then(|dir| Ok((saved_result(&dir)?, dir)));
        saved.map_err(|failure| {
            let printed = fs::read_to_string(self.dir.path().join("stderr")).unwrap_or_default();
            match printed.trim() {
                "" => failure,
                printed => Failure::Cluster(format!("a plan could not be run:\n{printed}")),
            }
        })
    }
}
