//! The index page that every series saves beside its runs.
//!
//! A browser resolves `..` without following symbolic links, so `runs/PLAN/TIME/..` and `runs/latest/..` differ. Each of
//! these directories therefore gets the index, and a run's page links just one level up.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use paxosctl_engine::report::{ParentPage, html_index};
use paxosctl_engine::saved::result::RunResult;
use paxosctl_text::truncate;

use super::RunRequest;
use super::matrix::RunMatrix;
use super::paths::link;
use crate::clock::utc_stamp;
use crate::exit::Failure;
use crate::output::note;
use crate::private_fs;
use crate::state::{RunDir, RunLocation};

const MAX_TITLE_CHARS: usize = 80;

/// Chooses an unused name, since the runs of an earlier series in the same directory link to their own index.
pub(super) fn choose(location: &RunLocation, runs: &RunMatrix) -> ParentPage {
    let (dir, stem) = match location {
        RunLocation::Below(dir) | RunLocation::Out(dir) => (dir.clone(), "index".to_owned()),
        RunLocation::Home(home) | RunLocation::Crashes(home) => (
            home.join("runs"),
            format!("series-{}-{}", utc_stamp(), std::process::id()),
        ),
    };
    let names = std::iter::once(stem.clone()).chain((2..).map(|number| format!("{stem}-{number}")));
    let mut paths = names.map(|name| dir.join(name + ".html"));
    let plans = BTreeSet::from_iter(runs.firsts.iter().map(|run| &*run.written.name));
    let title = format!("series of {}", Vec::from_iter(plans).join(", "));
    let path = paths.find(|path| path.symlink_metadata().is_err());
    ParentPage {
        title: truncate(&title, MAX_TITLE_CHARS),
        path: path.expect("there is always a next number"),
    }
}

/// The copy of the index to which the page of this run links.
pub(super) fn beside(index: &Path, run: &Path) -> PathBuf {
    run.with_file_name(index.file_name().unwrap_or_default())
}

/// Writes the index, and returns its path. An error is only a warning: it must not replace the verdict.
pub(super) fn save<'a>(request: &'a RunRequest, results: &[RunResult]) -> Option<&'a Path> {
    let path = &request.series_index.as_ref()?.path;
    let dir_of =
        |result: &RunResult| RunDir::open_with_result(result.run_dir.as_ref()?.as_ref()).ok();
    let dirs = Vec::from_iter(results.iter().map(dir_of));
    let copies = dirs.iter().flatten().map(|dir| beside(path, dir.path()));
    let write = |copy: PathBuf| {
        let pages = dirs
            .iter()
            .map(|dir| Some(link(&copy, &dir.as_ref()?.page())));
        private_fs::write(&copy, html_index(results.iter().zip(pages)))
    };
    let mut copies = BTreeSet::from_iter(copies.chain([path.clone()])).into_iter();
    let written = private_fs::make_dir(path.parent()?).and_then(|()| copies.try_for_each(write));
    let warn = |error| note(&format!("warning: {}", Failure::file("write", path, error)));
    written.map_err(warn).ok().map(|()| path.as_path())
}
