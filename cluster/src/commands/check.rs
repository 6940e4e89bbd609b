//! `check`: checks a saved run again, including its servers' disks.

use paxosctl_engine::saved::result::RunResult;

use super::check_run;
use super::reporting::Reports;
use crate::cli::CheckArgs;
use crate::exit::{Exit, Failure};
use crate::state::RunDir;

/// Reports the verdict of the current checkers. The result saved by the run is not modified.
pub fn check(args: CheckArgs) -> Result<Exit, Failure> {
    let [run_dir] = &args.paths[..] else {
        return Err(Failure::Usage(
            "only one saved run can be checked at a time; several history files need --model"
                .into(),
        ));
    };
    if run_dir.is_file() {
        return Err(Failure::Usage(format!(
            "{} is a file, but a saved run is a directory. To check a history file, name its model: --model register, cas-register, kv, log, set, queue, \
             counter, list-append or rw-register",
            run_dir.display()
        )));
    }
    let dir = RunDir::open(run_dir)?;
    let reports = Reports::new(args.reports, false)?.with_verbose(args.verbose);
    let plan = check_run::saved_plan(&dir)?;
    let mut checked = check_run::saved_run(&dir, &plan)?;
    // The history of a minimized plan's run knows neither its explanation nor where it was moved.
    if let Some(saved) = RunResult::saved_in(dir.path()).filter(|it| it.explanation.is_some()) {
        checked.result.explanation = saved.explanation;
        checked.result.set_command(saved.command);
    }
    checked.find_key_events(&dir);
    checked.result.run_dir = Some(dir.path().display().to_string());
    reports.report_to_ci(&checked.result, &plan);
    reports.show(&checked)?;
    reports.finish()?;
    check_run::exit_status(&checked.result)
}
