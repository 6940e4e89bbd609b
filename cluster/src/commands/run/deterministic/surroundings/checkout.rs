//! Describes the checkout of a run, and recognizes its copies.

use std::path::{Path, PathBuf};

use paxosctl_engine::plan::{Plan, Project, is_repository};
use paxosctl_sim::{Summary, checksum};

use super::{files, is_unchanged};
use crate::commands::run::paths::normalize;
use crate::state::Checkout;

const MAX_MARKERS: usize = 100;

/// The outermost pair of directories below which two paths have the same names, up to the limit of the first.
fn common_root<'a>(
    mut first: &'a Path,
    mut second: &'a Path,
    limit: &Path,
) -> Option<(&'a Path, &'a Path)> {
    while first != limit && first.file_name() == second.file_name() {
        (first, second) = first.parent().zip(second.parent())?;
    }
    Some((first, second))
}

impl Checkout {
    pub(super) fn of(plan: &Plan) -> Option<Checkout> {
        let (root, here) = Project::checkout(plan)?;
        let entries = here
            .read_dir()
            .into_iter()
            .flatten()
            .flatten()
            .map(|it| it.path());
        let is_yaml = |path: &PathBuf| {
            path.to_str()
                .is_some_and(|it| it.ends_with(".yaml") || it.ends_with(".yml"))
        };
        let link =
            common_root(&here, &plan.system.description()?.here, &root).filter(|(target, link)| {
                target != link && link.canonicalize().is_ok_and(|it| it == *target)
            });
        let checkout = Checkout {
            plan: plan.path.canonicalize().ok().zip(checksum(&plan.path)),
            markers: entries.filter(is_yaml).take(MAX_MARKERS).collect(),
            is_repository: is_repository(&root),
            link_texts: link
                .iter()
                .flat_map(|it| it.1.ancestors())
                .filter_map(|it| Some((it.to_owned(), it.read_link().ok()?)))
                .collect(),
            link: link.map(|(target, link)| (link.to_owned(), target.to_owned())),
            root,
            here,
        };
        // JSON holds only UTF-8.
        serde_json::to_string(&checkout).is_ok().then_some(checkout)
    }

    /// Forgets the links that the copy `real` has itself: they are part of the project, and may have been changed on purpose.
    /// A replay that is started in the recorded target means that directory, wherever the link now leads.
    pub(super) fn follow_own_links(&mut self, recorded: &Path, real: &Path, work_dir: &Path) {
        let moved = |path: &Path| Some(real.join(path.strip_prefix(recorded).ok()?));
        if self
            .link
            .as_ref()
            .and_then(|(_, target)| moved(target))
            .is_some_and(|it| work_dir.starts_with(it))
        {
            return;
        }
        let is_own = |link: &PathBuf, text: &mut PathBuf| {
            moved(link)
                .is_some_and(|it| it.exists() || it.read_link().is_ok_and(|own| own != *text))
        };
        let count = self.link_texts.len();
        self.link_texts.retain(|link, text| !is_own(link, text));
        self.link.take_if(|_| self.link_texts.len() < count);
    }

    /// A recorded path without the link and without `..`, if it belongs to the checkout.
    pub(super) fn locate(&self, path: &Path) -> Option<PathBuf> {
        let linked = self
            .link
            .as_ref()
            .and_then(|(link, target)| Some(target.join(path.strip_prefix(link).ok()?)));
        let normal = normalize(linked.as_deref().unwrap_or(path));
        normal.starts_with(&self.root).then_some(normal)
    }

    /// The number of signs that `real` is a copy of `recorded`. The name of one file is not enough.
    fn resemblance(&self, summary: &Summary, recorded: &Path, real: &Path) -> usize {
        let moved = |file: &Path| {
            Some(real.join(self.locate(file)?.strip_prefix(recorded).ok()?))
                .filter(|it| it.is_file())
        };
        let present = Vec::from_iter(files(summary).filter_map(|it| it.to_str().zip(moved(it))));
        let plan = self
            .plan
            .as_ref()
            .and_then(|(file, sum)| Some((moved(file)?, *sum)));
        let is_marked = plan.is_some() || self.markers.iter().any(|it| moved(it).is_some());
        let is_copy = (is_marked
            && (!present.is_empty()
                || (self.is_repository && recorded == self.root && is_repository(real))))
            || plan.is_some_and(|(file, sum)| checksum(&file) == Some(sum))
            || (self.markers.is_empty() && !present.is_empty())
            || present
                .iter()
                .any(|(name, file)| is_unchanged(summary, name, file));
        if is_copy {
            present.len() + usize::from(is_marked)
        } else {
            0
        }
    }

    /// The copy that contains `work_dir`, after the recorded directory that it stands for.
    pub(super) fn find_copy<'a>(
        &'a self,
        summary: &Summary,
        work_dir: &'a Path,
    ) -> Option<(&'a Path, &'a Path)> {
        if let Some(clone) = work_dir
            .ancestors()
            .find(|it| self.is_repository && is_repository(it))
            && self.resemblance(summary, &self.root, clone) > 0
        {
            return Some((&self.root, clone));
        }
        // A saved run has a copy of the plan too.
        let mut candidates = work_dir
            .ancestors()
            .filter(|it| it.parent().is_some() && !it.join("execution.json").exists());
        let (_, recorded, real) = candidates.find_map(|real| {
            let levels = self
                .here
                .ancestors()
                .filter(|it| it.starts_with(&self.root));
            levels
                .map(|recorded| (self.resemblance(summary, recorded, real), recorded, real))
                .max_by_key(|it| it.0)
                .filter(|it| it.0 > 0)
        })?;
        common_root(recorded, real, &self.root)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_restored_unless_the_copy_has_its_own() {
        for (text, work_dir, is_restored) in [
            (None, "", true),
            (Some("/ci/v1"), "", true),
            (Some("unbuilt"), "", false),
            (Some("."), "", false),
            (Some("."), "v1", true),
        ] {
            let copy = tempfile::tempdir().unwrap();
            if let Some(text) = text {
                std::os::unix::fs::symlink(text, copy.path().join("link")).unwrap();
            }
            let link = (PathBuf::from("/ci/link"), PathBuf::from("/ci/v1"));
            let mut checkout = Checkout {
                root: "/ci".into(),
                here: link.1.clone(),
                plan: None,
                markers: Default::default(),
                is_repository: true,
                link_texts: [link.clone()].into(),
                link: Some(link),
            };
            checkout.follow_own_links(Path::new("/ci"), copy.path(), &copy.path().join(work_dir));
            assert_eq!(checkout.link.is_some(), is_restored, "{text:?} {work_dir}");
        }
    }
}
