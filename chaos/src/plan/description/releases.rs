//! Lowers `previous`, the release from which a system is upgraded, and the variables of an upgrade.

use std::collections::BTreeMap;

use super::placeholders::PlaceholderScope;
use super::server_spec::read_env;
use super::shorthands::{reject_unmarked, unresolved_program};
use crate::fault::Upgrade;
use crate::plan::raw::{RawEntry, RawPrevious};
use crate::plan::reader::Reader;
use crate::system::{Deployment, Description, Previous, ServerSpec};

/// The error for a new image of a node that has none, and its help.
pub(in crate::plan) const NO_IMAGE: (&str, &str) = (
    "the server does not run from an image, so `image` cannot replace one",
    "change its `program` or `env`, or give it an `image` in the system description",
);

/// Parses `./kv-old`, or `{program: ./kv-old, image: kv:1, env: {MODE: old}, role: data, downgrade: true}`.
pub(super) fn read_previous(
    reader: &mut Reader,
    entry: RawEntry,
    description: &Description,
    placeholders: &PlaceholderScope,
) -> Option<Previous> {
    let (program, image, env, role, downgrade) = if entry.value.is_map() {
        let raw = RawPrevious::read(entry.value, &mut reader.errors)?;
        (raw.program, raw.image, raw.env, raw.role, raw.downgrade)
    } else {
        (Some(entry), None, None, None, None)
    };
    let env = env.map(|env| read_env(reader, env, placeholders));
    if program.or(image).is_none() && env.as_ref().is_none_or(BTreeMap::is_empty) {
        let message = "`previous` needs `program`, `image` or `env`";
        let help = "write previous: {program: ./kv-old}";
        reader.error(entry.value.span, message, help);
        return None;
    }
    let path = |written: &str| written.trim().replace("{here}/", "./");
    let upgrade = Upgrade {
        program: program.and_then(|entry| unresolved_program(reader, entry).map(path)),
        image: reader.text(image).map(path),
        env: env.unwrap_or_default(),
    };
    let groups = groups(description);
    let names = Vec::from_iter(groups.keys().map(String::as_str));
    let role = match role {
        Some(role) => {
            reader.text(role)?;
            let help = "name one of `roles`, or a Compose service";
            let mut known = reader.known_names(role, str::to_owned, &names, "unknown role", help);
            Some(known.pop()?)
        }
        None => None,
    };
    if role.is_none() {
        check_uniform(reader, entry, description, &groups, &upgrade);
    }
    let node = role.as_ref().map_or("s1", |role| &groups[role]);
    if let Some(image) = image
        && description.server_spec(node).container.image.is_none()
    {
        reader.error(image.key.span, NO_IMAGE.0, NO_IMAGE.1);
    }
    let mut deployment = Deployment::default();
    deployment.apply(description, node, None, &upgrade);
    if let (Some(program), Err(unmarked)) = (program, deployment.spec(description, node)) {
        reject_unmarked(reader, program, &unmarked);
    }
    Some(Previous {
        upgrade,
        role,
        downgrade: reader.is_set(downgrade),
    })
}

/// The roles, or else the Compose services of the servers, each with a name that has its launch specification.
fn groups(description: &Description) -> BTreeMap<String, String> {
    let roles = description.roles();
    if !roles.is_empty() {
        return BTreeMap::from_iter(roles.into_iter().map(|role| (role.name.clone(), role.name)));
    }
    let servers = description.only.iter();
    let services =
        servers.filter_map(|(server, own)| Some((own.options.service.clone()?, server.clone())));
    services.collect()
}

/// Rejects a previous release of all servers if their groups differ in what it replaces.
fn check_uniform(
    reader: &mut Reader,
    entry: RawEntry,
    description: &Description,
    groups: &BTreeMap<String, String>,
    upgrade: &Upgrade,
) {
    let first = description.server_spec("s1");
    let programs = |spec: &ServerSpec| spec.start.first().map(|first| first.command.programs());
    for (group, node) in groups {
        let spec = description.server_spec(node);
        let key = if upgrade.program.is_some() && programs(&spec) != programs(&first) {
            "program"
        } else if upgrade.image.is_some() && spec.container.image != first.container.image {
            "image"
        } else {
            continue;
        };
        let help = format!("name the role: previous: {{{key}: …, role: {group}}}");
        return reader.error(
            entry.value.span,
            format!("the roles run different {key}s"),
            help,
        );
    }
}

/// Parses the `env` of a restart.
pub(in crate::plan) fn read_variables(
    reader: &mut Reader,
    entry: RawEntry,
    description: &Description,
    servers: u16,
) -> Option<BTreeMap<String, String>> {
    let errors_before = reader.errors.count();
    let placeholders = PlaceholderScope::from_description(description, servers);
    let env = read_env(reader, entry, &placeholders);
    if env.is_empty() && reader.errors.count() == errors_before {
        let help = "write env: {KEY: text}, or remove the key";
        reader.error(entry.key.span, "`env` sets no variable", help);
    }
    (!env.is_empty()).then_some(env)
}
