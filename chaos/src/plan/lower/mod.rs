//! From what was typed to what it means, with everything that is wrong told at once.
//!
//! Each function here reads one thing, records its mistakes and answers none if there was one; the
//! caller goes on with the next.

mod claims;
mod cluster;
mod expect;
mod faults;
mod inline_script;
mod learned;
mod load;
mod maelstrom;
mod operations;
mod people;
mod presence;
mod scripts;
mod subject;
mod system;
mod traffic;
mod values;
mod work;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::error::{Errors, Place, PlanErrors};
use super::raw::{RawPlan, RawTraffic, Typed, is_a_description};
use super::script::ScriptLine;
use super::targets::Names;
use super::yaml::{self, Content, Node};
use super::{DiskKind, Fault, Plan, Traffic, abilities};
use crate::name::{self, is_of_word};
use crate::system::{Claim, Description, ServerNames, System};
use crate::workload::Model;
use scripts::Script;
pub use system::FirstFiles;
use system::Origin;
pub(super) use system::{first_files, is_compose};
pub(super) use work::{usual_keys, usual_mix};

/// The largest cluster: what one machine runs with a disk and a process a server.
const MOST_SERVERS: u64 = 9;

/// How long a cluster may take to come level when the plan does not say.
const DEFAULT_SETTLE: Duration = Duration::from_secs(10);

/// Reads and checks a whole plan.
pub(super) fn plan(path: &Path, text: &str) -> Result<Plan, PlanErrors> {
    let mut lowering = Lowering::new(path, text);
    let root = yaml::read(text, &mut lowering.errors);
    let plan = root.and_then(|root| lowering.plan(path, text, &root));
    lowering.errors.finish(plan)
}

/// Reads and checks a file that describes a system.
pub(super) fn description(
    path: &Path,
    text: &str,
    is_built_in: bool,
) -> Result<Description, PlanErrors> {
    let mut lowering = Lowering::new(path, text);
    let root = yaml::read(text, &mut lowering.errors);
    let origin = Origin {
        path,
        is_file: true,
        is_built_in,
    };
    let description = root.and_then(|root| lowering.description(&root, &origin));
    lowering.errors.finish(description)
}

/// Reads one fault that stands in no plan, for nodes by these names.
pub(super) fn fault(text: &str, names: Names, system: &System) -> Result<Fault, PlanErrors> {
    let mut lowering = Lowering {
        names,
        system: Some(system.clone()),
        ..Lowering::new(Path::new(""), text)
    };
    let root = yaml::read(text, &mut lowering.errors);
    if let Some(root) = &root {
        abilities::check_fault(root, system, &mut lowering.errors);
    }
    let fault = root.and_then(|root| lowering.lone_fault(&root));
    lowering.errors.finish(fault)
}

/// What the parts share: the mistakes so far, the nodes of the plan, and what it is for.
struct Lowering {
    errors: Errors,
    names: Names,
    /// None if it cannot be told, because of mistakes.
    system: Option<System>,
    workload: Model,
    /// Whether that is what was meant, and not only assumed because of a mistake.
    is_workload_known: bool,
    /// What the system's description claims of single workloads, if it does not have one word for all.
    claims_of: Option<BTreeMap<Model, Claim>>,
    /// Where the plan sets an isolation level that only transactions have.
    isolation: Option<Place>,
    /// Where it says how long locks last.
    ttl: Option<Place>,
    /// What servers' directories lie on, if the plan says it, and where it does.
    disk: Option<(DiskKind, Place)>,
    /// The plan itself, which relative paths start from.
    path: PathBuf,
}

impl Lowering {
    fn new(path: &Path, text: &str) -> Lowering {
        Lowering {
            errors: Errors::new(path, text),
            names: Names {
                // Until the plan says how many: a missing number makes no server unknown.
                servers: MOST_SERVERS as u16,
                added: 0,
                clients: Vec::new(),
                called: ServerNames::default(),
                has_balancer: true,
            },
            system: Some(System::Chat),
            workload: Model::default(),
            is_workload_known: true,
            claims_of: None,
            isolation: None,
            ttl: None,
            disk: None,
            path: path.to_owned(),
        }
    }

    fn plan(&mut self, path: &Path, text: &str, root: &Node) -> Option<Plan> {
        if root.content == Content::Empty {
            self.errors.add_help(
                root.place,
                "the plan is empty",
                "begin with version: 1 and cluster: {servers: 3}",
            );
            return None;
        }
        let start = Place {
            length: 1,
            ..root.place
        };
        if is_compose(root) {
            self.refuse_compose(start, path, "a plan");
            return None;
        }
        if is_a_description(root) {
            let help = format!(
                "a plan names it, as system: {0}; `paxosctl system check {0}` checks it",
                path.file_name().unwrap_or_default().to_string_lossy()
            );
            let message = "this describes a system, and is no plan";
            self.errors.add_help(start, message, help);
            return None;
        }
        let raw = RawPlan::read(root, &mut self.errors)?;
        if !raw.is_meant("version") {
            self.version(raw.version, start, "plan");
        }
        let name = self.plan_name(raw.name, path);
        let seed = raw
            .seed
            .and_then(|seed| self.whole_number(seed, 0, u64::MAX));
        self.names.called = maelstrom::server_names(&raw);
        let (clients, cluster) = match raw.is_meant("cluster") {
            true => (None, None),
            false => self.cluster(raw.cluster, start),
        };
        self.subject(&raw, path);
        self.check_client(&raw);
        self.check_count(&raw, cluster.as_ref());
        let claims = self.claims_of_plan(&raw);
        if let Some(system) = &self.system {
            abilities::check(root, system, &mut self.errors);
        }
        let items = self.items::<RawTraffic>(raw.traffic, RawTraffic::read);
        let (clients, cluster) = self.with_who_acts(clients, cluster, &items);
        let mistakes = self.errors.count();
        let scripts = self.scripts(path, raw.script, &items);
        let lines: Vec<(&Script, Vec<ScriptLine>)> = scripts
            .iter()
            .map(|script| {
                let lines = super::script::read(script.file, &script.text, &mut self.errors);
                (script, lines)
            })
            .collect();
        if let Some(faults) = raw.faults {
            self.name_added_servers(faults.value);
        }
        // Faults and traffic point at each other's names: collect them before either is checked.
        self.collect_clients(clients.as_deref().unwrap_or_default(), &items);
        let traffic = self.traffic(clients.as_deref(), &items, &lines);
        // An end that another mistake makes unknown is no reason for one more.
        let end = (self.errors.count() == mistakes).then(|| end_of_traffic(&traffic));
        let (faults, random) = self.faults(raw.faults, end);
        let settle = raw.settle.map_or(Some(DEFAULT_SETTLE), |settle| {
            self.positive_duration(settle)
        });
        let expect = self.expect(raw.expect, &faults);
        Some(Plan {
            path: path.to_owned(),
            source: text.to_owned(),
            name,
            seed,
            system: self.system.clone()?,
            workload: self.workload,
            claims,
            cluster: cluster?,
            traffic,
            faults,
            random,
            settle: settle?,
            expect,
            time_scale: 1.0,
        })
    }

    /// Which format of a `plan` or `description` it is.
    fn version(&mut self, version: Option<Typed>, start: Place, what: &str) {
        let Some(version) = version else {
            self.errors.add_help(
                start,
                "`version` is missing",
                format!("begin the {what} with version: 1"),
            );
            return;
        };
        if version.value.text() != Some("1") {
            self.errors.add_help(
                version.value.place,
                format!("unknown {what} version {}", version.value.describe()),
                "this paxosctl reads version: 1",
            );
        }
    }

    fn plan_name(&mut self, name: Option<Typed>, path: &Path) -> String {
        match name {
            Some(name) => self.title(name, "a plan"),
            None => name_by_file(path, "plan"),
        }
    }

    /// The name of `what`: `a plan`.
    fn title(&mut self, typed: Typed, what: &str) -> String {
        let Some(text) = self.text(typed) else {
            return String::new();
        };
        name::of_title(text).unwrap_or_else(|help| {
            let message = format!("`{text}` cannot name {what}");
            self.errors.add_help(typed.value.place, message, help);
            String::new()
        })
    }
}

/// What is called like its file, as far as a name may be.
fn name_by_file(path: &Path, otherwise: &str) -> String {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let is_kept = |c: char| is_of_word(c) || matches!(c, '-' | '_');
    let fit = |c: char| if is_kept(c) { c } else { '-' };
    let stem: String = stem.chars().map(fit).collect();
    match stem.trim_matches('-') {
        "" => otherwise.to_owned(),
        stem => stem.to_owned(),
    }
}

/// When the last message can be said.
fn end_of_traffic(traffic: &[Traffic]) -> Duration {
    let ends = traffic.iter().map(Traffic::ends);
    ends.max().unwrap_or_default()
}

/// Whether the name of a fault may have it.
fn is_name_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '-' | '_')
}
