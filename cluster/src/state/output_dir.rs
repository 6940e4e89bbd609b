//! The owner of an output directory, which may also hold the user's files.
//!
//! A command claims the names that it may write before it writes any. It replaces or deletes an entry only if that is
//! recognized as paxosctl's. Recognition goes by content, so it also covers earlier releases and moved directories.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use paxosctl_hosts::remove_all;

use super::private_dir;
use crate::exit::Failure;

/// The part of a file in which its signature is searched for.
const HEAD_BYTES: u64 = 8 << 10;

/// A condition for recognizing an entry of an output directory.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Mark {
    /// The head of the file contains one of these texts.
    Signature(&'static [&'static str]),
    /// The entry of this name is recognized too.
    Beside(&'static str),
    /// It is the directory of a run.
    Run,
    /// It is a directory of runs.
    Runs,
}

/// The names that a command may write, each with the conditions under which an existing entry is paxosctl's.
pub(crate) type Layout = &'static [(&'static str, &'static [Mark])];

const IN_RUN: Mark = Mark::Beside("plan.json");
const IN_EXPLORATION: Mark = Mark::Beside("exploration.json");
const RESULT: Mark = Mark::Signature(&["{\n  \"schema_version\": "]);
const SERIES: Mark = Mark::Signature(&[",\n  \"series\": {\n    \"plans\": ["]);
const COVERAGE: Mark = Mark::Signature(&[",\"programs\":[{\"path\":"]);
const PAGE_POLICY: &str = "content=\"default-src 'none'; style-src 'unsafe-inline'; ";
const PAGE: Mark = Mark::Signature(&[PAGE_POLICY]);

/// The files of `run`, `crash` and `shrink`.
#[rustfmt::skip]
pub(crate) const RUN: Layout = &[
    ("plan.json", &[Mark::Signature(&["\",\n  \"source\": \""])]),
    ("plan.yaml", &[IN_RUN]), ("history.jsonl", &[IN_RUN]), ("nodes", &[IN_RUN]),
    ("plan.project.json", &[IN_RUN, Mark::Signature(&[",\n  \"work_dir\": "])]),
    ("schedule.txt", &[IN_RUN, Mark::Signature(&["  servers "])]),
    ("history.sum", &[IN_RUN, Mark::Signature(&[" bytes, CRC32C "])]),
    ("result.json", &[IN_RUN, RESULT]), ("report.html", &[IN_RUN, PAGE]),
    ("private.json", &[Mark::Signature(&["{\"private_dir\":"])]),
    ("room", &[IN_RUN]), ("reserve", &[IN_RUN]),
    ("execution.json", &[IN_RUN, Mark::Signature(&[",\"epoch\":"])]),
    ("calls.txt", &[IN_RUN]), ("first-calls.json", &[IN_RUN]),
    ("coverage.json", &[IN_RUN, COVERAGE]), ("coverage.lcov", &[Mark::Beside("coverage.json")]),
    ("recorded", &[IN_RUN]), ("disks", &[IN_RUN]),
    ("cuts.json", &[IN_RUN, Mark::Signature(&["\"property\": \"power-cuts\""])]),
    ("shrunk.yaml", &[IN_RUN, Mark::Signature(&["# Violates `", "\nseed: "])]),
    ("minimized", &[IN_RUN, Mark::Run]),
];

#[rustfmt::skip]
pub(crate) const EXPLORATION: Layout = &[
    ("exploration.json", &[RESULT]), ("report.html", &[IN_EXPLORATION, PAGE]), (".partial", &[IN_EXPLORATION]),
    ("ledger.json", &[Mark::Signature(&[",\"sweeps\":{"])]),
    ("coverage.json", &[IN_EXPLORATION, COVERAGE]), ("coverage.lcov", &[Mark::Beside("coverage.json")]),
    ("runs", &[IN_EXPLORATION, Mark::Runs]), ("passing", &[IN_EXPLORATION, Mark::Run]),
];

/// The files of one part of a series. Each of its runs gets a new directory.
#[rustfmt::skip]
pub(crate) const SHARD: Layout = &[("series.json", &[SERIES]), ("series.superseded.json", &[SERIES])];

/// A directory in which each name of a layout is free, or paxosctl's.
#[derive(Debug)]
pub(crate) struct OutputDir {
    path: PathBuf,
    layout: Layout,
}

impl OutputDir {
    /// Writes nothing. The directory need not exist.
    ///
    /// # Errors
    /// Something else has one of the layout's names.
    pub fn claim(path: &Path, layout: Layout) -> Result<OutputDir, Failure> {
        private_dir::exclude(path);
        let dir = OutputDir {
            path: path.to_owned(),
            layout,
        };
        let names = layout.iter().map(|(name, _)| *name);
        let foreign =
            Vec::from_iter(names.filter(|name| is_taken(&path.join(name)) && !dir.owns(name)));
        if foreign.is_empty() {
            return Ok(dir);
        }
        Err(Failure::Usage(format!(
            "{} contains {}, which paxosctl did not save there and would replace; move that, or choose another directory",
            path.display(),
            foreign.join(", ")
        )))
    }

    /// Whether an entry exists, and is paxosctl's.
    pub fn owns(&self, name: &str) -> bool {
        let path = self.path.join(name);
        let holds = |mark: &Mark| match mark {
            Mark::Signature(texts) => has_signature(&path, texts),
            Mark::Beside(other) => self.owns(other),
            Mark::Run => OutputDir::of_run(&path).owns("plan.json"),
            Mark::Runs => fs::read_dir(&path).is_ok_and(|all| {
                all.flatten()
                    .all(|run| OutputDir::of_run(&run.path()).owns("plan.json"))
            }),
        };
        let mut entries = self.layout.iter();
        path.exists()
            && !path.is_symlink()
            && entries.any(|(own, marks)| *own == name && marks.iter().all(holds))
    }

    /// Deletes paxosctl's entries.
    ///
    /// # Errors
    /// One cannot be deleted.
    pub fn clear(&self) -> Result<(), Failure> {
        private_dir::remove(&self.path)
            .map_err(|error| Failure::file("empty", &self.path, error))?;
        let own = self.layout.iter().filter(|(name, _)| self.owns(name));
        // The entries by which others are recognized go last.
        for (name, marks) in Vec::from_iter(own).into_iter().rev() {
            let path = self.path.join(name);
            let failed = |error| Failure::file("remove", &path, error);
            match marks {
                [.., Mark::Run] => OutputDir::remove_run(&path)?,
                _ if path.is_dir() => remove_all(&path).map_err(failed)?,
                _ => fs::remove_file(&path).map_err(failed)?,
            }
        }
        Ok(())
    }

    /// Deletes the run at this path, if there is one. Other files stay, with their directory.
    ///
    /// # Errors
    /// A file cannot be deleted.
    pub fn remove_run(path: &Path) -> Result<(), Failure> {
        OutputDir::of_run(path).clear()?;
        let _ = fs::remove_dir(path);
        Ok(())
    }

    fn of_run(path: &Path) -> OutputDir {
        OutputDir {
            path: path.to_owned(),
            layout: RUN,
        }
    }
}

/// Whether an HTML report may be written at a path that the user did not name.
pub(crate) fn is_free_for_page(path: &Path) -> bool {
    !is_taken(path) || has_signature(path, &[PAGE_POLICY])
}

/// # Errors
/// The file that the user named as an output is also an input.
pub(crate) fn check_output(path: &Path) -> Result<(), Failure> {
    if paxosctl_engine::input_files::contains(path) {
        let path = path.display();
        return Err(Failure::Usage(format!(
            "{path} is an input of this command; choose another file for the output"
        )));
    }
    Ok(())
}

fn is_taken(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}

fn has_signature(path: &Path, texts: &[&str]) -> bool {
    let head = || -> io::Result<String> {
        let mut head = Vec::new();
        File::open(path)?.take(HEAD_BYTES).read_to_end(&mut head)?;
        Ok(String::from_utf8_lossy(&head).into_owned())
    };
    // Opening a pipe would block.
    path.is_file() && head().is_ok_and(|head| texts.iter().any(|text| head.contains(text)))
}
