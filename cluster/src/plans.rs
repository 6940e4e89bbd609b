//! The built-in plans, and the resolution of a plan argument to a file or a built-in plan.

mod suggestions;

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use paxosctl_engine::plan::{self, Plan, PlanErrors};
use paxosctl_engine::system::builtin;

use crate::output::note;
use suggestions::{Suggestion, suggest};

/// A plan from `plans/`, embedded in the binary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BuiltIn {
    /// The path within `plans/`, without `.yaml`.
    pub name: &'static str,
    /// The file's contents, including comments.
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

/// All built-in plans, in listing order.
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
    "etcd/deletes"
    "etcd/peer-port"
    "etcd/stale-reads"
    "etcd/watch"
    "etcd/fresh-reads"
    "etcd/divergence"
    "etcd/power-loss"
    "etcd/hung-disk"
    "etcd/new-address"
    "etcd/grow"
    "etcd/grow-to-five"
    "etcd/write-errors"
    "etcd/read-errors"
    "etcd/lease"
    "etcd/lease-safe"
    "etcd/rejoin"
    "etcd/rejoin-safe"
    "etcd/resources"
    "etcd/restore"
    "redis/master-dies"
    "redis/master-dies-safe"
    "redis/split-brain"
    "redis/split-brain-safe"
    "redis/power-loss"
    "redis/power-loss-safe"
    "redis/removals"
    "redis/failover"
    "redis/failover-safe"
    "redis/sentinel-tilt"
    "redis/sentinel-no-tilt"
    "redis/lock"
    "redis/lock-safe"
    "redis-cluster/loss"
    "redis-cluster/loss-safe"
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
    "postgres/restore"
    "postgres/migration"
    "postgres/migration-safe"
    "postgres/cancel"
    "postgres/cancel-safe"
    "postgres/replica-reads"
    "postgres/replica-reads-safe"
    "postgres/power-loss"
    "postgres/no-power-loss"
    "postgres/fsync-off"
    "postgres/lost-updates"
    "postgres/write-skew"
    "postgres/serializable"
    "patroni/lost-rows"
    "patroni/no-lost-rows"
    "patroni/etcd-down"
    "patroni/etcd-down-safe"
    "mongodb/rollback"
    "mongodb/rollback-safe"
    "mongodb/stale-reads"
    "mongodb/stale-reads-safe"
    "galera/lost-updates"
    "galera/no-lost-updates"
    "sqlite/power-loss"
    "sqlite/no-power-loss"
    "zookeeper/leader-kill"
    "zookeeper/stale-reads"
    "zookeeper/sequential"
    "rabbitmq/leader-kill"
    "kafka/acks-1"
    "kafka/acks-1-safe"
    "kafka/unclean-election"
    "kafka/unclean-election-safe"
    "kafka/power-loss"
    "kafka/power-loss-safe"
    "kafka/transactions"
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
    /// Looks up a built-in plan by name.
    pub fn find(name: &Path) -> Option<&'static BuiltIn> {
        BUILT_IN.iter().find(|plan| Path::new(plan.name) == name)
    }

    /// The plan's one-line summary: its first comment.
    pub fn summary(&self) -> &'static str {
        let first = self.text.lines().next().unwrap_or_default();
        first.trim_start_matches("# ").trim_end_matches('.')
    }
}

/// Loads and validates a plan: the file of that name, with or without `.yaml`, or else the built-in plan. If both
/// exist, uses the file and says so on stderr.
///
/// # Errors
/// Neither exists, or the plan has errors, all of which are reported.
pub fn load(arg: &Path) -> Result<Plan, PlanErrors> {
    let built_in = BuiltIn::find(arg);
    match (file(arg), built_in) {
        (Some(file), None) => plan::load(&file),
        (Some(file), Some(built_in)) => {
            note(&format!(
                "`{}` is the file {} here, not the built-in plan of that name",
                built_in.name,
                file.display()
            ));
            plan::load(&file)
        }
        (None, Some(built_in)) => plan::parse(arg, built_in.text),
        (None, None) => plan::load(arg).map_err(|mut errors| {
            if !arg.exists() {
                errors.errors[0].help = Some(unknown_plan_hint(arg));
            }
            errors
        }),
    }
}

/// A reference to a loaded plan that does not depend on the working directory: the name of a built-in plan or system,
/// or else an absolute path.
pub fn stable_path(path: &Path) -> PathBuf {
    let is_chat = path == Path::new(paxosctl_engine::system::BuiltIn::CHAT.name);
    let is_system = is_chat || path.to_str().and_then(builtin).is_some();
    if (is_system || BuiltIn::find(path).is_some()) && file(path).is_none() {
        return path.to_owned();
    }
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

/// The plan file for an argument. Directories are skipped, because runs are often saved in one named after their plan.
pub(crate) fn file(arg: &Path) -> Option<PathBuf> {
    let mut with_extension = OsString::from(arg);
    with_extension.push(".yaml");
    let mut files = [arg.to_owned(), PathBuf::from(with_extension)].into_iter();
    files.find(|path| path.exists() && !path.is_dir())
}

/// A hint for a name that is neither a file nor a built-in plan.
pub fn unknown_plan_hint(arg: &Path) -> String {
    const LIST: &str = "`paxosctl plan list` shows the built-in plans";
    let quoted =
        |plans: &[&str]| -> Vec<String> { plans.iter().map(|name| format!("`{name}`")).collect() };
    let mut near = Vec::from_iter(plan::nearest(arg).map(|file| file.display().to_string()));
    match suggest(arg) {
        Suggestion::Similar(plans) => near.extend(quoted(&plans)),
        _ if !near.is_empty() => {}
        Suggestion::OfSystem(plans) => {
            let folder = plans[0].split_once('/');
            let system = folder.map_or("chat", |(folder, _)| folder);
            let plans = quoted(&plans).join(", ");
            return format!("the built-in plans for `{system}` are {plans}");
        }
        Suggestion::UnknownSystem => {
            return format!("no directory or built-in system has that name; {LIST}");
        }
    }
    match near.split_last() {
        None => format!("check the path; {LIST}"),
        Some((only, [])) => format!("did you mean {only}? {LIST}"),
        Some((last, others)) => format!("did you mean {} or {last}? {LIST}", others.join(", ")),
    }
}

/// Warns, even without progress output, if a plan may test another checkout than the user expects.
pub fn warn_about_checkout(plan: &Plan) {
    if let Some(lint) = paxosctl_engine::plan::checkout_lint(plan) {
        crate::output::note(&paxosctl_text::sanitize(&format!(
            "warning: {}; {}",
            lint.message, lint.help
        )));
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
        // The plans in `broken` are invalid on purpose, and those in `own` need neighbouring files.
        let excluded = ["broken", "own"].map(|name| root.join(name));
        let entries = |dir: &Path| -> Vec<PathBuf> {
            let entries = fs::read_dir(dir).expect("the plans");
            entries
                .map(|entry| entry.expect("an entry").path())
                .collect()
        };
        let dirs = entries(&root).into_iter().filter(|path| path.is_dir());
        for dir in dirs
            .chain([root.clone()])
            .filter(|dir| !excluded.contains(dir))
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
    fn unknown_name_gets_suggestions() {
        let hint = |name: &str| unknown_plan_hint(Path::new(name));
        const LIST: &str = "`paxosctl plan list` shows the built-in plans";
        let near = [
            ("/none/quikstart", "did you mean `quickstart`?"),
            ("/none/quickstart.yaml", "did you mean `quickstart`?"),
            ("/none/test2", "did you mean `seed/test2`?"),
            (
                "/none/split",
                "did you mean `split-brain`, `redis/split-brain`, `redis/split-brain-safe`, \
                 `nats/split-brain` or `nats/split-brain-safe`?",
            ),
            (
                "/none/down",
                "did you mean `all-down`, `balancer-down`, `patroni/etcd-down` or `patroni/etcd-down-safe`?",
            ),
            ("/none/my-own-plan", "check the path;"),
        ];
        for (arg, expected) in near {
            assert_eq!(hint(arg), format!("{expected} {LIST}"));
        }
    }
}
