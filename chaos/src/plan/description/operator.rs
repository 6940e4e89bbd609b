//! Lowers a description's operator actions and its digest.

use std::collections::BTreeMap;

use super::commands::read_command;
use super::placeholders::PlaceholderScope;
use crate::plan::error::suggest_or_list;
use crate::plan::raw::{RawAction, RawDigest, RawEntry};
use crate::plan::reader::Reader;
use crate::system::{
    Command, Description, DigestProbe, JOIN_PLACEHOLDER, Membership, OperatorAction, Rejoin,
    SafeTarget,
};

/// A value of `membership`.
#[derive(Clone, Copy)]
enum Change {
    Remove,
    Add,
    Learner,
    Promote,
}

/// Lowers `do` into the description.
pub(super) fn operator_actions(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    known: &PlaceholderScope,
    description: &mut Description,
) {
    const EXAMPLE: &str = "do: {promote: \"pg_ctl promote -D {dir}\"}";
    let mut spans = BTreeMap::new();
    for (name, entry) in reader.pairs(entry, EXAMPLE) {
        let command = match entry.value.is_map() {
            false => read_command(reader, entry, known),
            true => operator_action(reader, entry, known).map(|(command, action)| {
                spans.insert(name, entry.key.span);
                description.operator.actions.insert(name.to_owned(), action);
                command
            }),
        };
        description
            .steps
            .extend(command.map(|command| (name.to_owned(), command)));
    }
    let add = description.operator.add_action();
    for (name, action) in &description.operator.actions {
        let role = action.role.as_ref().and_then(|role| description.role(role));
        let has_leader = description.leader.is_some() || role.is_some_and(|it| it.leader.is_some());
        let (problem, help) = match (&action.membership, action.safe) {
            (None, _) if action.may_abort => (
                "has `may_abort`, but changes no membership",
                "remove the key, or add `membership`",
            ),
            (Some(Membership::Add(_)), _) if add != Some(name) => {
                ("is a second action with `membership: add`", "keep only one")
            }
            (
                Some(Membership::Add(_) | Membership::Learner(_)),
                Some(SafeTarget::Leader | SafeTarget::Follower),
            ) => (
                "adds a server, which is neither leader nor follower yet",
                "write safe: any, so that `explore` adds servers",
            ),
            (Some(Membership::Learner(_)), _)
                if description.operator.promote_action().is_none() =>
            {
                (
                    "adds a learner, but no action promotes it",
                    "define an action with `membership: promote`",
                )
            }
            (Some(Membership::Promote), Some(_)) => (
                "promotes a learner, and cannot be `safe`",
                "declare the learner's addition safe: `explore` then promotes it",
            ),
            (Some(Membership::Remove), Some(_)) if add.is_none() => (
                "is safe only if the server can be added again",
                "define an action with `membership: add`",
            ),
            (_, Some(SafeTarget::Leader | SafeTarget::Follower)) if !has_leader => (
                "depends on the leader, but there is no leader query",
                "add one: leader: {run: \"./kv leader {ip}\"}",
            ),
            _ => continue,
        };
        reader.error(spans[name.as_str()], format!("`{name}` {problem}"), help);
    }
}

fn operator_action(
    reader: &mut Reader,
    entry: RawEntry,
    known: &PlaceholderScope,
) -> Option<(Command, OperatorAction)> {
    let raw = RawAction::read(entry.value, &mut reader.errors)?;
    let membership = read_membership(reader, &raw, known);
    let help = "name the servers on which it is safe: any, leader or follower";
    let action = OperatorAction {
        safe: reader.one_of(raw.safe, &SafeTarget::NAMES, "not a value of `safe`", help),
        role: raw.role.and_then(|role| action_role(reader, role, known)),
        may_abort: reader.is_set(raw.may_abort),
        retry: reader.is_set(raw.retry) || membership.is_some(),
        server_args: argument_list(reader, raw.server_args, known),
        membership,
    };
    let command = required_run(reader, entry, raw.run, raw.is_meant("run"), known)?;
    Some((command, action))
}

fn read_membership(
    reader: &mut Reader,
    raw: &RawAction,
    known: &PlaceholderScope,
) -> Option<Membership> {
    let names = [
        ("remove", Change::Remove),
        ("add", Change::Add),
        ("learner", Change::Learner),
        ("promote", Change::Promote),
    ];
    let help = "write remove, add, learner or promote";
    let change = match raw.membership {
        Some(entry) => Some(reader.one_of(entry, &names, "not a membership change", help)?),
        None => None,
    };
    if !matches!(change, Some(Change::Add | Change::Learner)) {
        for RawEntry { key, .. } in [raw.wipe, raw.args, raw.start_first].into_iter().flatten() {
            let message = format!(
                "`{}` needs `membership: add`",
                key.text().unwrap_or_default()
            );
            let help = "it applies to the start of a server that joins";
            reader.error(key.span, message, help);
        }
        return change.map(|change| match change {
            Change::Promote => Membership::Promote,
            _ => Membership::Remove,
        });
    }
    let mut known = known.clone();
    known.lists.push(JOIN_PLACEHOLDER.replace(['{', '}'], ""));
    let rejoin = Rejoin {
        wipe: reader.is_set(raw.wipe),
        args: argument_list(reader, raw.args, &known),
        start_first: reader.is_set(raw.start_first),
    };
    Some(match change {
        Some(Change::Learner) => Membership::Learner(rejoin),
        _ => Membership::Add(rejoin),
    })
}

pub(super) fn action_role(
    reader: &mut Reader,
    entry: RawEntry,
    known: &PlaceholderScope,
) -> Option<String> {
    let role = reader.text(entry)?;
    let roles: Vec<&str> = known.roles.iter().map(String::as_str).collect();
    if !roles.contains(&role) {
        let help = match roles.is_empty() {
            true => "the description has no `roles`; remove the key".to_owned(),
            false => suggest_or_list(role, &roles, "the roles are"),
        };
        reader.error(entry.value.span, format!("unknown role `{role}`"), help);
    }
    Some(role.to_owned())
}

/// Lowers `digest`: `{run: …}`, or `false` for none.
pub(super) fn read_digest(
    reader: &mut Reader,
    entry: RawEntry,
    known: &PlaceholderScope,
    description: &Description,
) -> Option<DigestProbe> {
    if entry.value.boolean() == Some(false) {
        return None;
    }
    let mut groups = description.server_groups.iter();
    if description.is_sharded() && groups.all(|role| role.shard_size.is_none()) {
        let message = "`digest` compares the replicas of a shard, but the shards are not known";
        reader.error(entry.key.span, message, "set `shard_size`");
    }
    let raw = RawDigest::read(entry.value, &mut reader.errors)?;
    Some(DigestProbe {
        optional: reader.is_set(raw.optional),
        run: required_run(reader, entry, raw.run, raw.is_meant("run"), known)?,
    })
}

fn required_run(
    reader: &mut Reader,
    map: RawEntry,
    run: Option<RawEntry>,
    is_misspelled: bool,
    known: &PlaceholderScope,
) -> Option<Command> {
    if run.is_none() && !is_misspelled {
        let message = format!("`{}` has no command", map.name());
        reader.error(map.value.span, message, "add run: \"./program {ip}\"");
    }
    read_command(reader, run?, known)
}

fn argument_list(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    known: &PlaceholderScope,
) -> Vec<String> {
    let command = entry.and_then(|entry| read_command(reader, entry, known));
    command.map_or_else(Vec::new, |Command(args)| args)
}
