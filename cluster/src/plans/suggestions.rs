//! Suggests built-in plans for a name that is not one.
//!
//! The system comes before the spelling: `etcd/leaderkill` leads to `etcd/leader-kill`, never to `leader-kill`, which
//! tests the Paxos chat.

use std::path::Path;

use paxosctl_engine::plan::closest;

use super::BUILT_IN;

/// Other names of the systems that have a folder of plans. The chat's plans are in no folder.
const SYSTEM_ALIASES: [(&str, &str); 5] = [
    ("chat paxos", ""),
    ("postgresql pg psql", "postgres"),
    ("mariadb mysql", "galera"),
    ("zk", "zookeeper"),
    ("valkey valkey-cluster", "redis-cluster"),
];

/// Words for a scenario, each with the parts of the plan names that cover it.
const TOPICS: [(&str, &str); 8] = [
    (
        "demo example hello tutorial start default smoke test getting-started",
        "quickstart",
    ),
    (
        "partition network-partition netsplit isolate",
        "split-brain",
    ),
    (
        "kill kill-leader leader-crash leader-failure primary-kill master-kill failover election",
        "leader-kill master-dies failover switchover",
    ),
    ("clock-skew skew time", "clocks sentinel-tilt"),
    (
        "power-loss power-off power-cut power-failure crash durability fsync",
        "power-loss power-off",
    ),
    ("chaos nemesis fuzz", "random"),
    ("membership reconfiguration", "members"),
    ("corruption bitflip", "damage"),
];

/// A name without case and separators.
fn letters(name: &str) -> String {
    name.to_lowercase().replace(['-', '_', ' '], "")
}

fn is_among(words: &str, name: &str) -> bool {
    words.split(' ').any(|word| letters(word) == letters(name))
}

/// Splits a built-in plan's name into its folder, which is empty for the chat, and the rest.
fn split(plan: &str) -> (&str, &str) {
    plan.split_once('/').unwrap_or(("", plan))
}

fn folders() -> impl Iterator<Item = &'static str> {
    let all = BUILT_IN.iter().map(|plan| split(plan.name).0);
    all.filter(|folder| !folder.is_empty())
}

/// The folder of the system that `name` names, abbreviates or misspells.
fn folder_of(name: &str) -> Option<&'static str> {
    let alias = SYSTEM_ALIASES.iter().find(|(all, _)| is_among(all, name));
    let abbreviated = || folders().find(|folder| name.len() > 4 && folder.starts_with(name));
    (alias.map(|(_, folder)| *folder))
        .or_else(|| closest(name, folders()))
        .or_else(abbreviated)
}

/// The plans among `plans` that `name` probably means: by its letters, else by topic, else by spelling or as a part.
fn matching(name: &str, plans: &[&'static str]) -> Vec<&'static str> {
    let select = |is_meant: &dyn Fn(&str) -> bool| -> Vec<&'static str> {
        let meant = plans.iter().filter(|plan| is_meant(split(plan).1));
        meant.copied().collect()
    };
    let misspelled = closest(name, plans.iter().map(|plan| split(plan).1));
    let covers = |own: &str| {
        let mut topics = TOPICS.iter();
        topics.any(|(words, names)| is_among(words, name) && is_among(names, own))
    };
    let attempts = [
        select(&|own| letters(own) == letters(name)),
        select(&covers),
        select(&|own| Some(own) == misspelled || name.len() > 2 && own.contains(name)),
    ];
    let mut attempts = attempts.into_iter();
    attempts.find(|found| !found.is_empty()).unwrap_or_default()
}

/// What to offer for an unknown plan.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Suggestion {
    /// Possibly none.
    Similar(Vec<&'static str>),
    /// The argument names a system, but none of its plans. These are all of them.
    OfSystem(Vec<&'static str>),
    /// The argument has the form `SYSTEM/PLAN`, and no plans are built in for that system.
    UnknownSystem,
}

pub(super) fn suggest(arg: &Path) -> Suggestion {
    let stem = arg.file_stem().unwrap_or_default().to_string_lossy();
    let parent = arg.parent().unwrap_or(Path::new(""));
    let dir = parent.file_name().unwrap_or_default().to_string_lossy();
    let all: Vec<&str> = BUILT_IN.iter().map(|plan| plan.name).collect();
    let in_folder = |folder: &str, name: &str| {
        let mut plans = all.clone();
        plans.retain(|plan| split(plan).0 == folder);
        match matching(name, &plans) {
            found if found.is_empty() => Suggestion::OfSystem(plans),
            found => Suggestion::Similar(found),
        }
    };
    if let Some(folder) = folder_of(&dir) {
        return in_folder(folder, &stem);
    }
    let is_system_name = *parent == *Path::new(&*dir) && !["", "plans"].contains(&&*dir);
    if is_system_name && arg.extension().is_none() && !parent.exists() {
        return Suggestion::UnknownSystem;
    }
    // `etcd`, `etcd-leader-kill` or `etcd:leader-kill`.
    let (first, rest) = stem.split_once(['-', '_', ':']).unwrap_or((&stem, ""));
    match (folder_of(first), matching(&stem, &all)) {
        (Some(folder), found) if found.is_empty() || folders().any(|own| own == first) => {
            in_folder(folder, rest)
        }
        (_, found) => Suggestion::Similar(found),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_system_comes_before_the_spelling() {
        for (typed, expected) in [
            ("etcd/leaderkill", "etcd/leader-kill"),
            ("etcd/kill-leader", "etcd/leader-kill"),
            ("etdc/leader-kill", "etcd/leader-kill"),
            ("etcd-leader-kill", "etcd/leader-kill"),
            ("etcd:LeaderKill", "etcd/leader-kill"),
            ("none/etcd/leader_kill.yaml", "etcd/leader-kill"),
            ("zk/leader-kill", "zookeeper/leader-kill"),
            ("rabbit/leader-kill", "rabbitmq/leader-kill"),
            ("postgresql/writeskew", "postgres/write-skew"),
            ("redis/partition", "redis/split-brain"),
            ("chat/leader-kill", "leader-kill"),
            ("demo", "quickstart"),
        ] {
            let suggestion = suggest(Path::new(typed));
            assert_eq!(suggestion, Suggestion::Similar(vec![expected]), "{typed}");
        }
    }

    #[test]
    fn another_system_is_never_suggested() {
        for typed in ["etcd", "etcd/split-brain", "etcd/quickstart"] {
            let Suggestion::OfSystem(plans) = suggest(Path::new(typed)) else {
                panic!("{typed}");
            };
            assert!(plans.contains(&"etcd/leader-kill"), "{typed}");
            assert!(plans.iter().all(|plan| plan.starts_with("etcd/")));
        }
        let unknown = suggest(Path::new("cassandra/leader-kill"));
        assert_eq!(unknown, Suggestion::UnknownSystem);
    }
}
