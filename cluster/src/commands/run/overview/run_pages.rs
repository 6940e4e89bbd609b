//! Finds the HTML reports of the runs that the shards of a series saved.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Component, Path, PathBuf};

use paxosctl_engine::under_test::ExecutionMode;
use serde::Deserialize;

use super::PassCounts;
use crate::commands::run::paths::normalize;
use crate::state::RunDir;

/// Depth of a run directory below a directory of artifacts: job, shard, run.
const MAX_DEPTH: u32 = 3;

/// The reports by plan and seed, as paths relative to the overview page.
#[derive(Debug, Default)]
pub(super) struct RunPages {
    by_plan: BTreeMap<(String, ExecutionMode), BTreeMap<u64, PathBuf>>,
}

/// The fields of `result.json` that identify a run.
#[derive(Deserialize)]
struct RunIdentity {
    plan: String,
    seed: u64,
    #[serde(default)]
    world: ExecutionMode,
}

impl RunPages {
    /// Searches `dirs` for saved runs. A run whose files cannot be read gets no link.
    pub fn find(dirs: &[PathBuf], overview: &Path) -> RunPages {
        let mut pages = RunPages::default();
        let base = resolved(overview.parent().unwrap_or(overview));
        for dir in dirs {
            pages.search(&resolved(dir), &base, MAX_DEPTH);
        }
        pages
    }

    fn search(&mut self, dir: &Path, base: &Path, depth: u32) {
        if let Ok(run) = RunDir::open_with_result(dir) {
            let result = fs::read(run.result()).ok().filter(|_| run.page().is_file());
            let identity = result.and_then(|json| serde_json::from_slice(&json).ok());
            if let Some(RunIdentity { plan, seed, world }) = identity {
                let by_seed = self.by_plan.entry((plan, world)).or_default();
                by_seed.insert(seed, relative(&run.page(), base));
            }
        } else if depth > 0 {
            let entries = fs::read_dir(dir).into_iter().flatten().flatten();
            let mut below: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
            below.sort();
            for dir in below {
                self.search(&dir, base, depth - 1);
            }
        }
    }

    /// The reports of one plan, by seed.
    pub fn of(&self, plan: &PassCounts) -> &BTreeMap<u64, PathBuf> {
        static NONE: BTreeMap<u64, PathBuf> = BTreeMap::new();
        let pages = self.by_plan.get(&(plan.plan.clone(), plan.world));
        pages.unwrap_or(&NONE)
    }
}

/// An absolute path without `..`. Symbolic links are not followed, because a browser does not follow them either when it
/// resolves a link.
fn resolved(path: &Path) -> PathBuf {
    normalize(&std::env::current_dir().unwrap_or_default().join(path))
}

/// The path that leads from the directory `base` to `path`. Both are absolute.
fn relative(path: &Path, base: &Path) -> PathBuf {
    let pairs = path.components().zip(base.components());
    let shared = pairs.take_while(|(one, other)| one == other).count();
    let up = base.components().skip(shared).map(|_| Component::ParentDir);
    up.chain(path.components().skip(shared)).collect()
}
