//! Lowers `previous`, the release from which a system is upgraded.

use super::shorthands::{reject_unmarked, unresolved_program};
use crate::plan::raw::{RawEntry, RawPrevious};
use crate::plan::reader::Reader;
use crate::system::{Description, Previous};

/// Parses `./kv-old`, or `{program: ./kv-old, role: data, downgrade: true}`.
pub(super) fn read_previous(
    reader: &mut Reader,
    entry: RawEntry,
    description: &Description,
) -> Option<Previous> {
    let (program, role, downgrade) = match entry.value.is_map() {
        true => RawPrevious::read(entry.value, &mut reader.errors)
            .map(|raw| (raw.program, raw.role, raw.downgrade))?,
        false => (Some(entry), None, None),
    };
    let Some(program) = program else {
        let help = "write previous: {program: ./kv-old}";
        reader.error(entry.value.span, "`previous` needs `program`", help);
        return None;
    };
    let written = unresolved_program(reader, program)?;
    let roles = description.roles();
    let names = Vec::from_iter(roles.iter().map(|it| it.name.as_str()));
    let role = match role {
        Some(role) => {
            reader.text(role)?;
            Some(
                reader
                    .known_names(
                        role,
                        str::to_owned,
                        &names,
                        "unknown role",
                        "name one of `roles`",
                    )
                    .pop()?,
            )
        }
        None => None,
    };
    let previous = Previous {
        program: written.replace("{here}/", "./"),
        role,
        downgrade: reader.is_set(downgrade),
    };
    let first_process = |node: &str| description.server_spec(node).start.into_iter().next();
    let programs = |role: &str| first_process(role).map(|it| it.command.programs());
    if previous.role.is_none()
        && let Some(other) = names.iter().find(|it| programs(it) != programs(names[0]))
    {
        let help = format!("name the role: previous: {{program: …, role: {other}}}");
        reader.error(entry.value.span, "the roles run different programs", help);
    }
    let node = previous.role.as_deref().unwrap_or("s1");
    let mut one = Description {
        servers: description.server_spec(node),
        only: Default::default(),
        ..description.clone()
    };
    if let Err(unmarked) = one.replace_program(&first_process(node)?.name, &previous.program) {
        reject_unmarked(reader, program, &unmarked);
    }
    Some(previous)
}
