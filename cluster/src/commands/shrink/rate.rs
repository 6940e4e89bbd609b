//! Measures how often a plan fails as a saved run did.

use std::fs;
use std::ops::Range;

use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::result::{CheckId, RunResult};
use paxosctl_engine::schedule::expand_random;
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_search::shrink::FailureRate;
use paxosctl_search::shrink::flaky::{self, ClaimGuard, Trace, Trial};

use super::processes::MinimizeOptions;
use super::runner::SubprocessRunner;
use crate::backend::external::{find_program, search_path};
use crate::commands::check_run::{self, saved_result};
use crate::exit::Failure;
use crate::state::RunDir;

/// A violated run, whose failure other runs are compared with.
pub(in crate::commands) struct Reference<'a> {
    pub plan: &'a Plan,
    pub result: &'a RunResult,
    pub stop: &'a (dyn Fn() -> bool + Sync),
}

pub(in crate::commands) struct Measured {
    pub rate: FailureRate,
    /// That of the last failing run.
    pub trace: Option<Trace>,
    /// Whether a run had too few operations around its faults for a pass.
    pub lacks_traffic: bool,
    /// The runs that had nothing to compare.
    pub vacuous: u32,
}

/// Runs the unchanged plan of a violated run once per job, with consecutive seeds. `None` unless they all end within the time.
///
/// # Errors
/// The run is not saved.
pub(in crate::commands) fn sample_rate(
    dir: &RunDir,
    options: &MinimizeOptions,
    stop: &(dyn Fn() -> bool + Sync),
) -> Result<Option<FailureRate>, Failure> {
    let (plan, result) = (check_run::saved_plan(dir)?, &saved_result(dir)?);
    let plan = &Plan {
        seed: Some(result.seed),
        ..expand_random(&plan, result.seed)
    };
    let measured = Reference { plan, result, stop }.measure(
        plan,
        result.world,
        0..options.jobs as u32,
        options,
    );
    Ok(measured.ok().flatten().map(|measured| measured.rate))
}

impl Reference<'_> {
    /// `None` if the run does not show the failure that the options name.
    pub fn trace(&self, options: &MinimizeOptions) -> Option<Trace> {
        options.signature_in(self.result)?.trace(self.result)
    }

    /// Counts the runs of a plan that fail in the same way and within the same claim, at these offsets from its seed. `None` unless
    /// they all end within the time. No run counts if the system acknowledged nothing in any.
    ///
    /// # Errors
    /// No run could be started.
    pub fn measure(
        &self,
        plan: &Plan,
        mode: ExecutionMode,
        offsets: Range<u32>,
        options: &MinimizeOptions,
    ) -> Result<Option<Measured>, Failure> {
        let Some((signature, trace)) = options.signature_in(self.result).zip(self.trace(options))
        else {
            return Ok(None);
        };
        let mut runner = SubprocessRunner::new(&signature, mode, &options.work_dir, self.stop);
        let mut guard = ClaimGuard::new(self.plan, self.result.seed, &trace, &mut runner);
        let plans = offsets.map(|offset| flaky::reseeded(plan, offset));
        let Some(trials) = flaky::run_all(&mut guard, plans, options.jobs_for(plan), options.time)
        else {
            return Ok(None);
        };
        let (mut rate, mut trace) = (FailureRate { failed: 0, runs: 0 }, None);
        for trial in trials {
            rate.runs += u32::from(!matches!(trial, Trial::Void));
            if let Trial::Failed(failing) = trial {
                (rate.failed, trace) = (rate.failed + 1, Some(failing));
            }
        }
        if runner.unserved == rate.runs {
            rate.runs = 0;
        }
        let lacks_traffic = runner.inconclusive(plan, CheckId::Traffic).is_some();
        match runner.failure.take() {
            Some(failure) if rate.runs == 0 => Err(failure),
            _ => Ok(Some(Measured {
                rate,
                trace,
                lacks_traffic,
                vacuous: runner.vacuous,
            })),
        }
    }
}

/// A checksum of the files that the servers' commands name, and of the programs that the description needs.
pub(in crate::commands) fn programs_checksum(plan: &Plan) -> Option<u32> {
    let description = plan.system.description()?;
    let (here, path) = (&description.here, search_path());
    let processes = description.server_specs().flat_map(|spec| spec.start);
    let words = processes.flat_map(|process| process.command.0);
    let words = words.chain(description.needs.iter().map(|need| need.program.clone()));
    let words = Vec::from_iter(words);
    // A shell's script is one word.
    let files = words
        .iter()
        .flat_map(|word| word.split_whitespace())
        .filter_map(|word| {
            let file = here.join(word.replace("{here}", "."));
            if file.is_file() {
                Some(file)
            } else {
                find_program(word, &path)
            }
        });
    let contents = files.filter_map(|file| fs::read(file).ok());
    contents
        .map(|bytes| crc32c::crc32c(&bytes))
        .reduce(|sum, next| crc32c::crc32c_append(sum, &next.to_le_bytes()))
}
