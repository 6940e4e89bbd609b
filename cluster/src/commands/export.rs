//! `export`: converts a saved run's history to a format that other tools read.

use std::fs::File;
use std::io::{self, BufWriter, Write};

use paxosctl_engine::saved::history::export::Format;
use paxosctl_engine::system::System;

use super::check_run;
use crate::cli::{ExportArgs, ExportFormat};
use crate::exit::{Exit, Failure};
use crate::output::stdout_error;
use crate::state::RunDir;
use crate::state::output_dir::check_output;

/// Writes the history, line by line.
///
/// # Errors
/// The history cannot be read, or the file cannot be written.
pub fn export(args: &ExportArgs) -> Result<Exit, Failure> {
    let dir = RunDir::open(&args.run_dir)?;
    let path = dir.history();
    let file = File::open(&path).map_err(|error| Failure::file("read", &path, error))?;
    let format = match args.format {
        ExportFormat::Edn => Format::Edn,
        ExportFormat::Jsonl => Format::JsonLines,
    };
    // A plan that cannot be read is from an older version, which ran only the chat.
    let system = check_run::saved_plan(&dir).map_or(System::Chat, |plan| plan.system);
    let history = system.read(file).map_err(|error| {
        Failure::Cluster(format!("{} cannot be exported: {error}", path.display()))
    })?;
    let write = |out: Box<dyn Write>| {
        let mut out = BufWriter::new(out);
        history.export(format, &mut out)?;
        out.flush()
    };
    match &args.output {
        Some(path) => {
            check_output(path)?;
            let failed = |error| Failure::file("write", path, error);
            let file = File::create(path).map_err(failed)?;
            write(Box::new(file)).map_err(failed)?;
        }
        None => write(Box::new(io::stdout().lock())).map_err(stdout_error)?,
    }
    Ok(Exit::Success)
}
