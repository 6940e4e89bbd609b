//! Validates a raw plan and lowers it to a `Plan`.
//!
//! The sections are lowered in the order of their dependencies: the size of the cluster, the system and its workload
//! ([`SystemChoice`]), the names of all nodes ([`NodeNames`]), and then traffic, faults and expectations, which only
//! read them.

mod claims;
mod client_names;
mod cluster;
mod events;
mod expect;
mod faults;
mod inline_script;
mod kafka;
mod learned;
mod load;
mod maelstrom;
mod operations;
mod presence;
mod releases;
mod scripts;
mod system_choice;
mod totals;
mod traffic;

mod watch;
mod workload;

use std::path::{Path, PathBuf};
use std::time::Duration;

use claims::plan_claim;
use client_names::{add_implicit_clients, collect_clients};
use cluster::{RequestedCluster, read_cluster, requested_cluster};
use events::plan_events;
use expect::read_expect;
use faults::{FaultScope, check_actions, name_added_servers, prepared_actions, read_faults};
use releases::{check_upgrades, read_release};
use scripts::{Script, read_scripts};
use system_choice::{check_client, check_without_system, choose_system};
use totals::Totals;
use traffic::read_traffic;

use crate::name;
use crate::plan::compose::{is_compose, refuse_compose};
use crate::plan::description::Implied;
use crate::plan::files::dir_of;
use crate::plan::header::{name_from_path, parse_name, read_version};
use crate::plan::node_names::NodeNames;
use crate::plan::raw::{RawEntry, RawPlan, RawRegression, RawTraffic, is_a_description};
use crate::plan::reader::Reader;
use crate::plan::script::ScriptLine;
use crate::plan::yaml::{Content, YamlNode};
use crate::plan::{Plan, Regression, Traffic, capabilities, shell_path};
use crate::system::System;

pub(super) use faults::standalone_fault;
pub(super) use workload::{default_keys, default_mix};

/// The largest cluster of the built-in chat.
const MAX_CHAT_SERVERS: u64 = 9;

/// Default time for a cluster to converge.
const DEFAULT_SETTLE: Duration = Duration::from_secs(10);

/// Lowers the plan at `path`. `root` is its parsed `text`.
pub(super) fn read_plan(
    reader: &mut Reader,
    path: &Path,
    text: &str,
    root: &YamlNode,
) -> Option<Plan> {
    let start = root.span.first_character();
    check_is_plan(reader, root, path)?;
    let raw = RawPlan::read(root, &mut reader.errors)?;
    if !raw.is_meant("version") {
        read_version(reader, raw.version, start, "plan");
    }
    let name = plan_name(reader, raw.name, path);
    let seed = reader.whole_number(raw.seed, 0, u64::MAX);
    let base = match raw.project {
        Some(entry) => path_in_project(reader, entry, path)?,
        None => path.to_owned(),
    };

    let mut names = NodeNames {
        server_naming: maelstrom::server_names(&raw),
        ..NodeNames::default()
    };
    // The description refers to servers by name, and may itself say how many there are.
    let requested = requested_cluster(reader, &raw, &mut names);
    let sizes = requested.as_ref().map(RequestedCluster::use_scope);
    let mut implied = Implied::assuming(names.servers);
    let Some(mut choice) =
        choose_system(reader, &raw, &base, sizes.unwrap_or_default(), &mut implied)
    else {
        check_without_system(reader, &raw);
        return None;
    };
    names.servers = implied.servers;
    names.has_balancer = matches!(choice.system, Some(System::Chat));
    let totals = &mut Totals::default();
    let system = choice.system.as_ref();
    let mut lowered = read_cluster(reader, &raw, requested, start, system, &mut names, totals);
    check_client(reader, &raw, &choice);
    let claims = plan_claim(reader, &raw, &mut choice, &implied);
    let system = choice.system.as_ref();
    if let Some(system) = system {
        capabilities::check(root, system, &mut reader.errors);
    }

    let errors_before = reader.errors.count();
    let items = reader.items(raw.traffic, RawTraffic::read);
    add_implicit_clients(reader, &mut lowered, &items, &choice, totals);
    let scripts = read_scripts(reader, &base, raw.script, &items, totals);
    let lines: Vec<(&Script, Vec<ScriptLine>)> = scripts
        .iter()
        .map(|script| {
            let lines = super::script::read(script.file, &script.text, &mut reader.errors);
            (script, lines)
        })
        .collect();
    if let Some(faults) = raw.faults {
        name_added_servers(reader, faults.value, system, &mut names);
    }
    // Faults and traffic refer to each other's names: collect them before either is checked.
    let clients = lowered.clients.as_deref();
    names.clients = collect_clients(reader, clients.unwrap_or_default(), &items, totals)?;
    let traffic = read_traffic(reader, clients, &items, &lines, &choice, &names, totals);
    // If another error leaves the end unknown, avoid follow-up errors. A system that takes no traffic has no end.
    let is_end_known = reader.errors.count() == errors_before
        && !raw.is_meant("traffic")
        && choice.is_workload_known
        && !system.is_some_and(System::lacks_traffic);
    let end = is_end_known.then(|| end_of_traffic(&traffic));

    let scope = FaultScope {
        system,
        names: &names,
        plain_disk: lowered.plain_disk,
        dir: dir_of(&base),
    };
    let (faults, random) = read_faults(reader, raw.faults, end, &scope, totals);
    let settle = raw.settle.map_or(Some(default_settle(system)), |settle| {
        reader.positive_duration(settle)
    });
    let stalls = reader.positive_duration(raw.stalls);
    let prepare_for = prepared_actions(reader, raw.prepare_for, system);
    let expect = read_expect(reader, raw.expect, &faults, &choice, &names);
    let events = plan_events(reader, &raw, system, lowered.plain_disk);
    let fail_fast = reader.is_set(raw.fail_fast);
    let probe = reader.parse_scalar(raw.probe, crate::units::boolean);
    let requests_calls = raw.observe.is_some_and(|entry| {
        let help = "write `observe: [calls]`";
        let names = reader.known_names(entry, str::to_owned, &["calls"], "cannot observe", help);
        !names.is_empty()
    });
    let release = read_release(reader, raw.release, system).unwrap_or_default();
    let regression = read_regression(reader, raw.regression);
    let plan = Plan {
        path: path.to_owned(),
        source: text.to_owned(),
        name,
        seed,
        system: choice.system?,
        workload: choice.workload,
        claims,
        cluster: lowered.cluster?,
        traffic,
        faults,
        random,
        stalls,
        prepare_for,
        events,
        release,
        fail_fast,
        probe,
        requests_calls,
        regression,
        faults_until: None,
        settle: settle?,
        expect,
        time_scale: 1.0,
    };
    check_actions(reader, &plan, raw.faults);
    check_upgrades(reader, &plan, raw.faults);
    Some(plan)
}

/// Rejects a file that is empty, a description or a Compose file.
fn check_is_plan(reader: &mut Reader, root: &YamlNode, path: &Path) -> Option<()> {
    let start = root.span.first_character();
    if root.content == Content::Empty {
        let help = "begin with version: 1 and cluster: {servers: 3}";
        reader.error(root.span, "the plan is empty", help);
        return None;
    }
    if is_compose(root) {
        refuse_compose(reader, start, path, "a plan");
        return None;
    }
    if is_a_description(root) {
        let help = format!(
            "refer to it from a plan with `system: {}`, or check it with `paxosctl system check {}`",
            path.file_name().unwrap_or_default().to_string_lossy(),
            shell_path(path)
        );
        reader.error(start, "this file is a system description, not a plan", help);
        return None;
    }
    Some(())
}

/// A server that may take long to start may take as long to recover.
fn default_settle(system: Option<&System>) -> Duration {
    let description = system.and_then(System::description);
    let hosted = description.filter(|description| description.maelstrom.is_none());
    let specs = hosted
        .into_iter()
        .flat_map(|description| description.server_specs());
    specs
        .map(|spec| spec.ready_within)
        .fold(DEFAULT_SETTLE, Duration::max)
}

fn read_regression(reader: &mut Reader, entry: Option<RawEntry>) -> Option<Regression> {
    let raw = RawRegression::read(entry?.value, &mut reader.errors)?;
    let runs = raw.runs.map_or(Some(1), |runs| {
        reader.whole_number(runs, 1, Regression::MAX_RUNS.into())
    });
    Some(Regression {
        is_simulated: reader.is_set(raw.sim),
        runs: runs? as u32,
    })
}

/// The path that the plan would have in the root of its `project`, where its relative paths start.
fn path_in_project(reader: &mut Reader, entry: RawEntry, path: &Path) -> Option<PathBuf> {
    let file = reader.text(entry)?;
    let Some(root) = super::project::find_root(path, file) else {
        let message = format!("cannot find the project: no directory above the plan has {file}");
        let help = "keep the plan in the project, or run it from there";
        reader.error(entry.value.span, message, help);
        return None;
    };
    Some(root.join(path.file_name().unwrap_or("plan.yaml".as_ref())))
}

fn plan_name(reader: &mut Reader, name: Option<RawEntry>, path: &Path) -> String {
    match name {
        Some(name) => parse_name(reader, name, "a plan", name::parse_plan_title),
        None => name_from_path(path, "plan"),
    }
}

/// The latest time at which a message can be sent.
fn end_of_traffic(traffic: &[Traffic]) -> Duration {
    let ends = traffic.iter().map(Traffic::ends);
    ends.max().unwrap_or_default()
}

/// Whether the character is allowed in a fault name.
fn is_name_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '-' | '_')
}
