//! Names the inputs in which a replay differs from the saved run.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::result::Replay;
use paxosctl_sim::Summary;

use super::{Surroundings, files, is_bytecode, mode};

const MAX_NAMED: usize = 3;

fn list(paths: impl Iterator<Item = PathBuf>, change: &str) -> Option<String> {
    let mut names = Vec::from_iter(BTreeSet::from_iter(
        paths.map(|it| it.display().to_string()),
    ));
    if names.len() > MAX_NAMED {
        let others = names.split_off(MAX_NAMED).len();
        names.push(format!("{others} more"));
    }
    (!names.is_empty()).then(|| format!("{} ({change})", names.join(" and ")))
}

impl Surroundings {
    /// Adds the differences that a comparison of checksums cannot show, and names each file by its real path.
    pub fn explain(&self, mut replay: Replay, plan: &Plan, [old, new]: [&Summary; 2]) -> Replay {
        let has_diverged = replay.diverged_after_us.is_some();
        let changed = replay
            .changed_programs
            .iter()
            .chain(&self.changed_files)
            .filter(|it| has_diverged || !is_bytecode(it));
        replay.changed_programs = Vec::from_iter(BTreeSet::from_iter(
            changed.map(|it| self.real(Path::new(it)).display().to_string()),
        ));
        replay.directory = self.directory.as_ref().map(|it| it.display().to_string());
        replay.differences.extend(self.differences.iter().cloned());
        if has_diverged && replay.changed_programs.is_empty() && self.differences.is_empty() {
            replay
                .differences
                .extend(self.possible_causes(plan, old, new));
        }
        replay.differences.extend(list(
            self.unlisted_files(),
            "new, and not listed to the programs",
        ));
        replay
    }

    fn unlisted_files(&self) -> impl Iterator<Item = PathBuf> {
        self.listings.iter().flat_map(|(dir, listing)| {
            let entries = self
                .real(Path::new(dir))
                .read_dir()
                .into_iter()
                .flatten()
                .flatten();
            entries
                .filter(|it| {
                    it.file_name()
                        .to_str()
                        .is_some_and(|name| !name.starts_with('.') && !listing.contains_key(name))
                })
                .map(|it| it.path())
                .filter(|it| it.is_file())
        })
    }

    fn possible_causes(
        &self,
        plan: &Plan,
        old: &Summary,
        new: &Summary,
    ) -> impl Iterator<Item = String> {
        let [before, after] = [old, new].map(|it| BTreeSet::from_iter(files(it)));
        let listed = self
            .listings
            .iter()
            .flat_map(|(dir, listing)| listing.keys().map(move |name| Path::new(dir).join(name)));
        let used = old
            .files
            .keys()
            .chain(old.commands.values())
            .map(PathBuf::from)
            .filter(|it| !after.contains(&**it));
        let is_missing = |path: &PathBuf| path.symlink_metadata().is_err();
        let added = after
            .difference(&before)
            .filter(|it| !old.files.is_empty() && self.locate(it).is_some());
        let modes = self.inputs.modes.iter().filter_map(|(path, old)| {
            Some(self.real(path)).filter(|it| mode(it).is_some_and(|new| new != *old))
        });
        let description = serde_json::to_string(&plan.configurations()).unwrap_or_default();
        let variables = paxosctl_engine::passwords::references(&description)
            .filter(|it| !self.inputs.releases.contains_key(*it));
        [
            list(used.map(|it| self.real(&it)).filter(is_missing), "missing"),
            list(added.map(|it| self.real(it)), "read only by the replay"),
            list(
                listed.map(|it| self.real(&it)).filter(is_missing),
                "missing, but listed to the programs",
            ),
            list(modes, "other permissions"),
            list(
                variables.map(PathBuf::from),
                "possibly: values are not saved",
            ),
        ]
        .into_iter()
        .flatten()
    }
}
