//! `coverage`: shows, merges and exports saved code coverage.

use paxosctl_engine::report::TerminalStyle;
use paxosctl_engine::saved::result::{CodeCoverage, FunctionCoverage, Reached};

use super::reporting::write;
use crate::cli::CoverageArgs;
use crate::exit::{Exit, Failure};
use crate::output::{self, Stream, width};
use crate::state::code;

/// CI systems collect the directories of all parts this deep.
const LEVELS: u32 = 2;

pub(super) fn coverage(args: &CoverageArgs) -> Result<Exit, Failure> {
    let mut sum = CodeCoverage::default();
    for dir in &args.dirs {
        let part = code::load(dir, LEVELS)?;
        if part.is_empty() {
            return Err(Failure::Usage(format!(
                "{} is not a directory with code coverage; `explore --sim` and `run --sim --coverage` save that",
                dir.display()
            )));
        }
        sum.merge(part);
    }
    let style = TerminalStyle {
        width: Some(width()),
        colour: Stream::Out.styled(),
    };
    let text = args.function.as_deref().unwrap_or_default().to_lowercase();
    let is_wanted = |it: &FunctionCoverage| {
        (!args.never || it.reached == Reached::Never)
            && it
                .definition
                .file
                .iter()
                .chain([&it.definition.function])
                .any(|name| name.to_lowercase().contains(&text))
    };
    match &args.lcov {
        Some(path) => {
            match sum.lcov() {
                lcov if lcov.is_empty() => return Err(Failure::Usage(
                    "no function has a source location; build the server with debug information"
                        .into(),
                )),
                lcov => write(path, &lcov)?,
            }
        }
        None if args.never || args.function.is_some() => {
            output::show(&sum.function_list(&is_wanted, style))?
        }
        None => output::show(&sum.text(style))?,
    }
    Ok(Exit::Success)
}
