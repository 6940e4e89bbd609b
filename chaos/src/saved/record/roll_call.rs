//! The roll call: each server of an external system is asked for a read and a write, before the run and after it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::system::Layout;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollCall {
    /// The time at which the roll call after the run ended.
    pub to_us: u64,
    pub servers: Vec<Attendance>,
    /// Whether there was no roll call before the run, so that the first answers to the plan's clients stand for it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_only_final: bool,
}

/// The answers of one server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attendance {
    /// `None` if the client chooses its server by itself.
    pub server: Option<String>,
    pub read: Answers,
    pub write: Answers,
    /// Whether the server need not answer after the run: it was removed, has exited, or needs an operator.
    pub is_exempt: bool,
    pub is_removed: bool,
    /// Whether the server was no member before the run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_new: bool,
}

/// Whether a server answered one kind of operation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answers {
    pub before: bool,
    pub after: bool,
    /// The last error after the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// A shard, or the roles without shards, in which fewer servers answer one kind of operation than before the run.
#[derive(Debug)]
pub struct Shortfall<'a> {
    /// `read` or `write`.
    pub kind: &'static str,
    pub before: usize,
    pub after: usize,
    /// The servers that answered only before the run.
    pub silent: Vec<(Option<&'a str>, &'a Answers)>,
}

impl RollCall {
    /// The servers that have joined, and have not answered after the run.
    pub fn silent_newcomers(&self) -> impl Iterator<Item = &str> {
        let silent = self
            .servers
            .iter()
            .filter(|it| it.is_new && !it.is_exempt && !it.read.after && !it.write.after);
        silent.filter_map(|it| it.server.as_deref())
    }

    /// Counts servers instead of comparing names, because another server may have become the leader. It may have another role, but
    /// not another shard.
    pub fn shortfalls(&self, layout: &Layout) -> Vec<Shortfall<'_>> {
        let shard = |it: &Attendance| {
            let group = layout.group_of(it.server.as_deref()?)?;
            group.shard.map(|_| &group.name)
        };
        let mut shortfalls = Vec::new();
        for name in BTreeSet::from_iter(self.servers.iter().map(shard)) {
            let members = self.servers.iter().filter(|it| shard(it) == name);
            for (kind, is_write) in [("read", false), ("write", true)] {
                let answers = members
                    .clone()
                    .map(|it| (it, if is_write { &it.write } else { &it.read }));
                let after = answers.clone().filter(|(_, it)| it.after).count();
                // If no server answers, another should have taken over from a removed leader.
                let needs_successor = after == 0 && members.clone().any(|it| !it.is_exempt);
                // New servers must answer if all initial members did, and two servers show that not only a leader answers.
                let mut initial = answers.clone().filter(|(server, _)| !server.is_new);
                let all_answer =
                    initial.clone().count().max(after) > 1 && initial.all(|(_, it)| it.before);
                let due = answers.filter(|(server, it)| {
                    (it.before || (server.is_new && all_answer && !server.is_exempt))
                        && (it.after || !server.is_exempt || (server.is_removed && needs_successor))
                });
                let silent = due.clone().filter(|(_, it)| !it.after);
                shortfalls.push(Shortfall {
                    kind,
                    before: due.count(),
                    after,
                    silent: silent
                        .map(|(server, it)| (server.server.as_deref(), it))
                        .collect(),
                });
            }
        }
        shortfalls.retain(|it| it.after < it.before);
        shortfalls
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each server answers writes `b`efore and `a`fter the run, is e`x`empt, or was `r`emoved.
    #[test]
    fn servers_are_counted_by_shard() {
        let roles = "roles: {primary: {count: 1}, replicas: {count: 3}}";
        for (servers, answers, expected) in [
            ("", "ba ba ba b", Some("s4")),
            ("", "ba ba ba bx", None),
            ("", "ba b ba bxr", Some("s2")),
            ("", "b a - -", None),
            ("", "bx - - -", None),
            ("", "bxr - - -", Some("s1")),
            ("", "bxr a - -", None),
            (roles, "b a - -", None),
            ("shards", "b a b a", None),
            ("shards", "b - ba a", Some("s1")),
        ] {
            let (size, roles) = if servers == "shards" {
                (", shard_size: 2", "")
            } else {
                ("", servers)
            };
            let text = format!(
                "version: 1\nname: kv\nservers: {{start: kv, ready: {{tcp: 1}}{size}}}\n{roles}\nclients: {{speaks: lines}}"
            );
            let description = crate::plan::parse_description("kv.yaml".as_ref(), &text);
            let layout = description
                .unwrap_or_else(|errors| panic!("{errors}"))
                .layout(4);
            let servers = (1..)
                .zip(answers.split(' '))
                .map(|(number, flags)| Attendance {
                    server: Some(format!("s{number}")),
                    write: Answers {
                        before: flags.contains('b'),
                        after: flags.contains('a'),
                        error: None,
                    },
                    is_exempt: flags.contains('x'),
                    is_removed: flags.contains('r'),
                    ..Attendance::default()
                });
            let roll_call = RollCall {
                servers: servers.collect(),
                ..RollCall::default()
            };
            let silent = roll_call
                .shortfalls(&layout)
                .first()
                .and_then(|it| it.silent[0].0);
            assert_eq!(silent, expected, "{answers}");
        }
    }
}
