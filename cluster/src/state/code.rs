//! `coverage.json` and `coverage.lcov` of a run or an exploration, and the supervisor's reports that they come from.

use std::path::Path;
use std::{fs, io};

use paxosctl_engine::saved::result::{
    CodeCoverage, CodeHit, CodeOrigin, FunctionCoverage, ProgramCoverage, ProgramRun, Reached,
    SourceLocation, Stack,
};
use paxosctl_search::explain::FunctionCall;
use paxosctl_sim::code::{Coverage, Firing, Frame, Hit, Origin};

use crate::exit::Failure;
use crate::private_fs;

const FILE: &str = "coverage.json";
const LCOV_FILE: &str = "coverage.lcov";
/// The file in which a trial passes its calls to the minimization.
const CALLS_FILE: &str = "first-calls.json";

fn location(
    Frame {
        function,
        file,
        line,
    }: Frame,
) -> SourceLocation {
    SourceLocation {
        function,
        file,
        line,
    }
}

pub(super) fn stack(
    Firing {
        fault,
        server,
        thread,
        at_us,
        stack,
    }: Firing,
) -> Stack {
    Stack {
        fault,
        server,
        thread,
        at_us,
        frames: stack.into_iter().map(location).collect(),
    }
}

pub fn program_run(
    Coverage {
        path,
        checksum,
        is_previous,
        catalog,
        hits,
    }: Coverage,
) -> ProgramRun {
    let functions = catalog.into_iter().map(|entry| FunctionCoverage {
        definition: location(entry.definition),
        unit: entry.unit,
        selector: entry.selector,
        origin: match entry.origin {
            Origin::Own => CodeOrigin::Own,
            Origin::Dependency => CodeOrigin::Dependency,
            Origin::Standard => CodeOrigin::Standard,
        },
        reached: if entry.may_run_unseen {
            Reached::NotObservable
        } else {
            Reached::Never
        },
    });
    let hit = |it: Hit| CodeHit {
        function: it.function,
        site: it.site,
        synchronizes: it.synchronizes,
        at_us: it.at_us,
    };
    ProgramRun {
        program: ProgramCoverage {
            path,
            checksum,
            is_previous,
            functions: functions.collect(),
        },
        hits: hits.into_iter().map(hit).collect(),
    }
}

/// # Errors
/// A file cannot be written.
pub fn save(coverage: &CodeCoverage, dir: &Path) -> Result<(), Failure> {
    for (name, text) in [(FILE, coverage.json()), (LCOV_FILE, coverage.lcov())] {
        if !coverage.is_empty() && !text.is_empty() {
            let path = dir.join(name);
            private_fs::write(&path, text).map_err(|error| Failure::file("write", &path, error))?;
        }
    }
    Ok(())
}

/// The coverage that is saved in `dir`, or else the sum of that up to `levels` below it.
///
/// # Errors
/// A file is unreadable or damaged.
pub fn load(dir: &Path, levels: u32) -> Result<CodeCoverage, Failure> {
    let (path, mut sum) = (dir.join(FILE), CodeCoverage::default());
    match fs::read(&path) {
        Ok(bytes) => {
            paxosctl_engine::input_files::record(&path);
            return CodeCoverage::from_json(&bytes).map_err(|problem| {
                Failure::Usage(format!("cannot read {}: {problem}", path.display()))
            });
        }
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
            ) => {}
        Err(error) => return Err(Failure::file("read", &path, error)),
    }
    for entry in fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .filter(|_| levels > 0)
    {
        sum.merge(load(&entry.path(), levels - 1)?);
    }
    Ok(sum)
}

/// No verdict depends on the calls, so a failure is ignored.
pub fn save_calls(runs: &[ProgramRun], dir: &Path) {
    let _ = private_fs::write(
        &dir.join(CALLS_FILE),
        serde_json::to_vec(&FunctionCall::all(runs)).expect("calls are JSON"),
    );
}

pub fn load_calls(dir: &Path) -> Vec<FunctionCall> {
    serde_json::from_slice(&fs::read(dir.join(CALLS_FILE)).unwrap_or_default()).unwrap_or_default()
}
