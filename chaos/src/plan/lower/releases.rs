//! Lowers a plan's `release`, and checks its upgrades against the description's `previous`.

use super::faults::FaultScope;
use crate::plan::Plan;
use crate::plan::raw::RawEntry;
use crate::plan::reader::Reader;
use crate::system::{Release, System};

pub(super) fn read_release(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    system: Option<&System>,
) -> Option<Release> {
    const NAMES: [(&str, Release); 2] = [
        ("current", Release::Current),
        ("previous", Release::Previous),
    ];
    let entry = entry?;
    let release = reader.one_of(entry, &NAMES, "not a release", "write previous or current")?;
    check_release(reader, entry, release, system);
    Some(release)
}

/// Rejects a named node or process to which `previous` does not apply.
pub(super) fn check_release_target(
    reader: &mut Reader,
    node: Option<RawEntry>,
    scope: &FaultScope,
) {
    let description = scope
        .system
        .and_then(System::description)
        .filter(|it| it.previous.is_some());
    let Some((node, description)) = node.zip(description) else {
        return;
    };
    let targets = node.value.text().unwrap_or_default().split(',');
    for target in targets.map(str::trim) {
        let (server, process) = target
            .split_once('/')
            .map_or((target, None), |(server, process)| (server, Some(process)));
        let first = description.server_spec(server).start.into_iter().next();
        let is_named = scope.names.is_server(server)
            || description.role(server).is_some()
            || description.sidecars.contains_key(server);
        if process
            .zip(first)
            .is_some_and(|(process, first)| process != first.name)
            || (is_named && description.previous_of(server).is_none())
        {
            let message = format!("{target} has no previous release");
            let help = "`previous` applies to the first process of each server of its role";
            reader.error(node.value.span, message, help);
        }
    }
}

/// Rejects an upgrade to the release that all servers run anyway.
pub(super) fn check_upgrades(reader: &mut Reader, plan: &Plan, faults: Option<RawEntry>) {
    if let Some(faults) = faults
        && plan.release.is_current()
        && plan
            .restart_upgrades()
            .any(|upgrade| upgrade.release() == Some(Release::Current))
        && plan.upgrades().is_empty()
    {
        let message = "the servers already run the current release";
        let help = "start them from the previous one: release: previous";
        reader.error(faults.key.span, message, help);
    }
}

/// Checks that the description has this release.
pub(super) fn check_release(
    reader: &mut Reader,
    entry: RawEntry,
    release: Release,
    system: Option<&System>,
) {
    let description = system.and_then(System::description);
    if !release.is_current() && description.is_some_and(|it| it.previous.is_none()) {
        let help = "name it in the system description: previous: ./kv-old";
        reader.error(entry.value.span, "the system has no previous release", help);
    }
}
