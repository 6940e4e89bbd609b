//! Lowers operator actions on an external system: upgrades and named steps.

use std::collections::BTreeSet;

use paxosctl_judge::workloads::Restore;

use super::{FaultScope, read_nodes};
use crate::fault::step::STEP;
use crate::fault::{FaultEffect, FaultKind, FaultSpec, ParamValue, Selector, Upgrade};
use crate::plan::description::{NO_IMAGE, reject_unmarked};
use crate::plan::error::{SourceSpan, suggest_or_list};
use crate::plan::lower::releases::{check_release, check_release_target};
use crate::plan::raw::{KeyMap, RawEntry};
use crate::plan::reader::Reader;
use crate::plan::{Fault, Plan};
use crate::system::{Description, Release, System};
use crate::units::format_duration;

/// Checks that the targets of a restart have what it replaces.
pub(super) fn check_upgrade(
    reader: &mut Reader,
    keys: &KeyMap,
    upgrade: &Upgrade,
    scope: &FaultScope,
) {
    let node = keys.get("node");
    for (key, name) in [("program", &upgrade.program), ("image", &upgrade.image)] {
        let Some((entry, name)) = keys.get(key).zip(name.as_deref()) else {
            continue;
        };
        match Release::from_placeholder(name) {
            Some(release) => {
                check_release_target(reader, node, scope);
                check_release(reader, entry, release, scope.system);
            }
            None if key == "image" => check_has_image(reader, entry, node, scope),
            None => check_replaceable(reader, entry, node, name, scope),
        }
    }
}

/// Checks that each named target is a whole node with an image. The other targets are known only at injection time.
fn check_has_image(
    reader: &mut Reader,
    entry: RawEntry,
    node: Option<RawEntry>,
    scope: &FaultScope,
) {
    let Some(description) = scope.system.and_then(System::description) else {
        return;
    };
    let targets = node.and_then(|node| node.value.text()).unwrap_or_default();
    let lacks_image = |target: &str| {
        let is_named = scope.names.is_server(target)
            || description.role(target).is_some()
            || description.sidecars.contains_key(target);
        is_named && description.server_spec(target).container.image.is_none()
    };
    if description.images().is_empty() || targets.split(',').map(str::trim).any(lacks_image) {
        reader.error(entry.key.span, NO_IMAGE.0, NO_IMAGE.1);
    } else if targets.contains('/') {
        let message = "the processes of a server share its image";
        reader.error(entry.key.span, message, "restart the whole server");
    }
}

/// Checks that the description identifies the program that `program` replaces.
fn check_replaceable(
    reader: &mut Reader,
    entry: RawEntry,
    node: Option<RawEntry>,
    program: &str,
    scope: &FaultScope,
) {
    let description = scope.system.and_then(System::description);
    let Some(description) = description else {
        return;
    };
    let shared = description.server_specs().next().unwrap_or_default();
    let first = shared
        .start
        .first()
        .map_or("", |process| process.name.as_str());
    let target = node.and_then(|node| node.value.text()).unwrap_or_default();
    let process = target.split_once('/').map_or(first, |(_, process)| process);
    // The target's role is known only at injection time, so reject only what no role allows.
    let replace = |description: &mut Description| description.replace_program(process, program);
    let roles = description.roles().into_iter();
    let by_role = roles.map(|role| description.clone().edit_role(&role.name, replace));
    let result = by_role.reduce(Result::or);
    if let Err(unmarked) = result.unwrap_or_else(|| replace(&mut description.clone())) {
        reject_unmarked(reader, entry, &unmarked);
    }
}

/// `do: {promote: "ahead()"}`
pub(super) fn read_step(
    reader: &mut Reader,
    kind: &'static FaultKind,
    entry: &RawEntry,
    scope: &FaultScope,
) -> Option<FaultSpec> {
    const EXAMPLE: &str = "do: {promote: s2}";
    let pairs = reader.pairs(*entry, EXAMPLE);
    let [(step, on)] = pairs.as_slice() else {
        if entry.value.is_map() {
            let help = format!("write {EXAMPLE}; put each further action in a separate item");
            reader.error(entry.value.span, "`do` takes exactly one action", help);
        }
        return None;
    };
    let description = scope.system.and_then(System::description);
    if let Some(description) = description
        && !description.steps.contains_key(*step)
    {
        let names: Vec<&str> = description.steps.keys().map(String::as_str).collect();
        let help = match names.as_slice() {
            [] => format!("add it to the system description: do: {{{step}: \"./{step} {{dir}}\"}}"),
            names => suggest_or_list(step, names, "the system description defines"),
        };
        let message = format!("{} has no operator action `{step}`", description.name);
        reader.error(on.key.span, message, help);
    }
    let mut spec = FaultSpec::new(kind, Selector::Nodes(read_nodes(reader, on, scope.names)?));
    spec.params
        .set("step", ParamValue::Text((*step).to_owned()));
    Some(spec)
}

/// The value of `restores`: the name of an earlier operator action.
pub(super) fn backup_name(
    reader: &mut Reader,
    entry: RawEntry,
    restore: &Fault,
    earlier: &[(SourceSpan, Fault)],
) -> Option<String> {
    if *restore.spec.kind != STEP {
        reject_restores(reader, entry);
        return None;
    }
    let name = reader.text(entry)?;
    let actions = earlier.iter().map(|(_, fault)| fault);
    let mut actions = actions.filter(|fault| *fault.spec.kind == STEP);
    let (message, help) = match actions.find(|fault| fault.id == name) {
        None => (
            format!("no earlier `do` is named `{name}`"),
            format!("list the backup first: {{at: 2s, do: {{backup: s1}}, name: {name}}}"),
        ),
        Some(backup)
            if backup.when.is_none() && restore.when.is_none() && backup.at >= restore.at =>
        {
            (
                format!("the backup `{name}` is not taken before this restore"),
                format!("restore it later than {}", format_duration(backup.at)),
            )
        }
        Some(_) => return Some(name.to_owned()),
    };
    reader.error(entry.value.span, message, help);
    None
}

pub(super) fn reject_restores(reader: &mut Reader, entry: RawEntry) {
    let message = "only an operator action can restore a backup";
    let help = "write {at: 6s, do: {restore: s1}, restores: NAME}";
    reader.error(entry.key.span, message, help);
}

/// Rejects the faults whose operator action cannot work.
pub(in crate::plan::lower) fn check_actions(
    reader: &mut Reader,
    plan: &Plan,
    faults: Option<RawEntry>,
) {
    let (Some(description), Some(entry)) = (plan.system.description(), faults) else {
        return;
    };
    if !Restore::supports(plan.workload) && plan.faults.iter().any(|it| it.restores.is_some()) {
        let workload = plan.workload.as_str();
        let message = format!("the `{workload}` workload cannot be checked across a restore");
        let help = "use the workload set, log or register, or remove `restores`";
        reader.error(entry.key.span, message, help);
    }
    let mut reported = BTreeSet::new();
    for fault in &plan.faults {
        let FaultEffect::Step(name) = fault.spec.effect() else {
            continue;
        };
        let adds = fault.lasts.is_some() || !description.operator.removes(&name);
        let is_target = |server: &str| {
            !fault.spec.names_node(&|_| true) || fault.spec.names_node(&|it| it == server)
        };
        if let Some((problem, help)) =
            description.action_problem(&name, &plan.servers(), &|it| adds && is_target(it))
            && reported.insert(name.clone())
        {
            let message = format!("`{name}` cannot run: {problem}");
            reader.error(entry.key.span, message, help);
        }
    }
}

/// The value of `prepare_for`.
pub(in crate::plan::lower) fn prepared_actions(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    system: Option<&System>,
) -> Vec<String> {
    let mut names = Vec::new();
    for node in reader.texts(entry) {
        let name = node.text().unwrap_or_default();
        if system.is_some_and(|system| {
            system
                .description()
                .is_none_or(|it| !it.steps.contains_key(name))
        }) {
            let message = format!("the system has no operator action {}", node.describe());
            let help = "name an entry of its description's `do`";
            reader.error(node.span, message, help);
        }
        names.push(name.to_owned());
    }
    names
}
