//! The plans that come with the program, and which plan is meant by what was typed.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use paxosctl_chaos::plan::{self, Plan, PlanErrors};
use paxosctl_chaos::system::builtin;

use crate::output::note;

/// A plan of the folder `plans/`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BuiltIn {
    /// Its path in the folder, without `.yaml`.
    pub name: &'static str,
    /// The file, with its comments.
    pub text: &'static str,
}

macro_rules! built_in {
    ($($name:literal)+) => {
        &[$(BuiltIn {
            name: $name,
            text: include_str!(concat!("../../plans/", $name, ".yaml")),
        }),+]
    };
}

/// All plans of the folder, in the order in which they are listed.
pub const BUILT_IN: &[BuiltIn] = built_in![
    "quickstart"
    "leader-kill"
    "split-brain"
    "rolling-restart"
    "all-down"
    "balancer-down"
    "no-majority"
    "partial-connectivity"
    "disk"
    "damage"
    "power-off"
    "set-back"
    "members"
    "clocks"
    "load"
    "traffic"
    "five"
    "seven"
    "links"
    "shapes"
    "random"
    "beyond-the-budget"
    "modes"
    "etcd/leader-kill"
    "etcd/stale-reads"
    "etcd/fresh-reads"
    "etcd/divergence"
    "etcd/power-loss"
    "etcd/lease"
    "etcd/lease-safe"
    "redis/master-dies"
    "redis/master-dies-safe"
    "redis/split-brain"
    "redis/split-brain-safe"
    "redis/power-loss"
    "redis/power-loss-safe"
    "redis/failover"
    "redis/failover-safe"
    "redis/sentinel-tilt"
    "redis/sentinel-no-tilt"
    "redis/lock"
    "redis/lock-safe"
    "nats/leader-kill"
    "nats/power-loss"
    "nats/power-loss-safe"
    "nats/split-brain"
    "nats/split-brain-safe"
    "nats/max-age"
    "nats/max-age-safe"
    "postgres/lost-rows"
    "postgres/no-lost-rows"
    "postgres/switchover"
    "postgres/cancel"
    "postgres/cancel-safe"
    "postgres/power-loss"
    "postgres/no-power-loss"
    "postgres/fsync-off"
    "postgres/lost-updates"
    "postgres/write-skew"
    "postgres/serializable"
    "galera/lost-updates"
    "galera/no-lost-updates"
    "sqlite/power-loss"
    "sqlite/no-power-loss"
    "zookeeper/leader-kill"
    "zookeeper/stale-reads"
    "zookeeper/sequential"
    "rabbitmq/leader-kill"
    "stores/beanstalkd"
    "stores/duckdb"
    "stores/ladybug"
    "stores/lmdb-js"
    "stores/postgres"
    "stores/pysyncobj"
    "stores/redis-rewrite"
    "stores/unqlite"
    "stores/zodb"
    "stores/zvec"
    "seed/test1"
    "seed/test2"
    "seed/test3"
    "seed/walkthrough"
];

impl BuiltIn {
    /// The one of this name.
    pub fn find(name: &Path) -> Option<&'static BuiltIn> {
        BUILT_IN.iter().find(|plan| Path::new(plan.name) == name)
    }

    /// What it shows, in one line: the first of its comments.
    pub fn summary(&self) -> &'static str {
        let first = self.text.lines().next().unwrap_or_default();
        first.trim_start_matches("# ").trim_end_matches('.')
    }
}

/// Reads and checks the plan that is meant: the file of that name, with `.yaml` behind it or not, else
/// the built-in plan. Where there are both, says on standard error that it is the file.
///
/// # Errors
/// There is neither, or the plan has mistakes; all of them are told.
pub fn load(typed: &Path) -> Result<Plan, PlanErrors> {
    let built_in = BuiltIn::find(typed);
    match (file(typed), built_in) {
        (Some(file), None) => plan::load(&file),
        (Some(file), Some(built_in)) => {
            note(&format!(
                "`{}` is the file {} here, not the built-in plan of that name",
                built_in.name,
                file.display()
            ));
            plan::load(&file)
        }
        (None, Some(built_in)) => plan::parse(typed, built_in.text),
        (None, None) => plan::load(typed).map_err(|mut errors| {
            if !typed.exists() {
                errors.errors[0].help = Some(unknown(typed));
            }
            errors
        }),
    }
}

/// Where a plan that was loaded is, for what outlives the working directory of this command: the
/// name of a built-in plan or system, else an absolute path.
pub fn lasting(path: &Path) -> PathBuf {
    let is_system = path.to_str().and_then(builtin).is_some();
    if (is_system || BuiltIn::find(path).is_some()) && file(path).is_none() {
        return path.to_owned();
    }
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

/// The file that is meant. A directory is none: runs are often saved in one called like their plan.
pub(crate) fn file(typed: &Path) -> Option<PathBuf> {
    let mut with_ending = OsString::from(typed);
    with_ending.push(".yaml");
    let mut files = [typed.to_owned(), PathBuf::from(with_ending)].into_iter();
    files.find(|path| path.exists() && !path.is_dir())
}

/// What to do about a name that no file and no built-in plan has.
pub fn unknown(typed: &Path) -> String {
    let name = typed.file_stem().unwrap_or_default().to_string_lossy();
    let names = || BUILT_IN.iter().map(|plan| plan.name);
    let near = plan::closest(&name, names());
    // `test1` is one of `seed/test1`, `leader` of `leader-kill`.
    let parts = names().filter(|known| name.len() > 2 && known.contains(&*name));
    let mut near: Vec<String> = near
        .into_iter()
        .chain(parts)
        .map(|name| format!("`{name}`"))
        .collect();
    near.dedup();
    if let Some(file) = plan::nearest(typed) {
        near.insert(0, file.display().to_string());
    }
    const LIST: &str = "`paxosctl plan list` shows the built-in plans";
    match near.is_empty() {
        true => format!("is the path right? {LIST}"),
        false => format!("did you mean {}? {LIST}", near.join(" or ")),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;

    use super::*;

    #[test]
    fn every_plan_of_the_folder_is_built_in() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("plans");
        let mut files = BTreeSet::new();
        // Those must be refused, and these need files beside them.
        let apart = ["broken", "own"].map(|name| root.join(name));
        let entries = |dir: &Path| -> Vec<PathBuf> {
            let entries = fs::read_dir(dir).expect("the plans");
            entries
                .map(|entry| entry.expect("an entry").path())
                .collect()
        };
        let dirs = entries(&root).into_iter().filter(|path| path.is_dir());
        for dir in dirs
            .chain([root.clone()])
            .filter(|dir| !apart.contains(dir))
        {
            for path in entries(&dir) {
                if path.extension().is_some_and(|ending| ending == "yaml") {
                    let name = path.strip_prefix(&root).expect("below it");
                    files.insert(name.with_extension("").display().to_string());
                }
            }
        }
        let names: BTreeSet<String> = BUILT_IN.iter().map(|plan| plan.name.into()).collect();
        assert_eq!(names, files);
        assert_eq!(names.len(), BUILT_IN.len(), "a plan is there twice");
    }

    #[test]
    fn a_built_in_plan_needs_no_other_file_and_says_what_it_shows() {
        for built_in in BUILT_IN {
            let path = Path::new("/nowhere").join(built_in.name);
            plan::parse(&path, built_in.text).unwrap_or_else(|errors| panic!("{errors}"));
            assert!(built_in.text.starts_with("# "), "{}", built_in.name);
            assert!(built_in.summary().len() > 20, "{}", built_in.name);
        }
    }

    #[test]
    fn an_unknown_name_is_answered_with_near_ones() {
        let answer = |name: &str| unknown(Path::new(name));
        const LIST: &str = "`paxosctl plan list` shows the built-in plans";
        let near = [
            ("/none/quikstart", "did you mean `quickstart`?"),
            ("/none/quickstart.yaml", "did you mean `quickstart`?"),
            ("/none/test2", "did you mean `seed/test2`?"),
            (
                "/none/split",
                "did you mean `split-brain` or `redis/split-brain` or `redis/split-brain-safe` or \
                 `nats/split-brain` or `nats/split-brain-safe`?",
            ),
            ("/none/down", "did you mean `all-down` or `balancer-down`?"),
            ("/none/my-own-plan", "is the path right?"),
        ];
        for (typed, told) in near {
            assert_eq!(answer(typed), format!("{told} {LIST}"));
        }
    }
}
