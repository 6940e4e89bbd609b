//! Validates a raw plan and lowers it to a `Plan`, reporting all errors at once.
//!
//! Each function lowers one element. On an error it records a diagnostic and returns `None`, and the caller continues
//! with the next element.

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
mod scripts;
mod system;
mod system_choice;
mod totals;
mod traffic;
mod values;
mod watch;
mod workload;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::compose::is_compose;
use super::error::{Diagnostics, PlanErrors, SourceSpan};
use super::node_names::NodeNames;
use super::raw::{RawEntry, RawPlan, RawRegression, RawTraffic, is_a_description};
use super::script::ScriptLine;
use super::yaml::{self, Content, YamlNode};
use super::{DiskKind, Fault, Plan, Regression, Traffic, capabilities, shell_path};
use crate::name::{self, is_word_char};
use crate::system::{Claim, Description, ServerNames, System};
use crate::workload::Model;
use scripts::Script;
pub(super) use system::IN_IMAGES;
#[cfg(test)]
pub(crate) use system::roles_tests;
pub(super) use system::{Origin, is_free_name, is_host_name, is_merged_key};
pub(super) use workload::{default_keys, default_mix};

/// The largest cluster of an external system.
pub(super) const MAX_SERVERS: u64 = crate::system::MAX_SERVERS as u64;
/// The largest cluster of the built-in chat.
const MAX_CHAT_SERVERS: u64 = 9;

/// Default time for a cluster to converge.
const DEFAULT_SETTLE: Duration = Duration::from_secs(10);

/// Parses and validates a whole plan.
pub(super) fn plan(path: &Path, text: &str) -> Result<Plan, PlanErrors> {
    let mut lowering = Lowering::new(path, text);
    let root = yaml::read(text, &mut lowering.errors);
    let plan = root.and_then(|root| lowering.plan(path, text, &root));
    lowering.errors.finish(plan)
}

/// Parses and validates a system description file.
pub(super) fn description(
    path: &Path,
    text: &str,
    is_built_in: bool,
) -> Result<Description, PlanErrors> {
    let mut lowering = Lowering::new(path, text);
    lowering.names.servers = MAX_SERVERS as u16;
    let root = yaml::read(text, &mut lowering.errors);
    let origin = Origin {
        path,
        is_file: true,
        is_built_in,
    };
    let description = root.and_then(|root| lowering.description(&root, &origin));
    lowering.errors.finish(description)
}

/// Applies `arguments` from the command line to a description, as a plan does beside `use`.
///
/// # Errors
/// The text is invalid, or the servers would not get the arguments.
pub fn add_arguments(
    description: &mut Description,
    servers: u16,
    arguments: &str,
) -> Result<(), PlanErrors> {
    let text = if arguments.starts_with('{') && arguments.contains(": ") {
        format!("arguments: {arguments}")
    } else {
        format!("arguments: {}", serde_json::Value::from(arguments))
    };
    let mut lowering = Lowering::new(Path::new("--arguments"), &text);
    lowering.names.servers = servers;
    if let Some(root) = yaml::read(&text, &mut lowering.errors) {
        lowering.apply_shorthands(&root, description);
    }
    // An exported plan must now spell the system out.
    description.used = None;
    lowering.errors.finish(Some(()))
}

/// Parses one standalone fault, for nodes with these names.
pub(super) fn fault(text: &str, names: NodeNames, system: &System) -> Result<Fault, PlanErrors> {
    let mut lowering = Lowering {
        names,
        system: Some(system.clone()),
        ..Lowering::new(Path::new(""), text)
    };
    let root = yaml::read(text, &mut lowering.errors);
    if let Some(root) = &root {
        capabilities::check_fault(root, system, &mut lowering.errors);
    }
    let fault = root.and_then(|root| lowering.standalone_fault(&root));
    lowering.errors.finish(fault)
}

/// Shared lowering state: the errors so far, the plan's nodes and its system.
pub(super) struct Lowering {
    pub errors: Diagnostics,
    names: NodeNames,
    /// `None` if errors left the system unknown.
    system: Option<System>,
    workload: Model,
    /// False if `workload` is only a fallback after an error.
    is_workload_known: bool,
    /// The description's claim for each workload, unless it has one claim for all.
    workload_claims: Option<BTreeMap<Model, Claim>>,
    /// Span at which the plan sets an isolation level, which only transactions have.
    isolation_span: Option<SourceSpan>,
    /// Span at which the plan sets the TTL of locks.
    ttl_span: Option<SourceSpan>,
    /// The kind of disk that the plan requests, if any, and its span.
    disk: Option<(DiskKind, SourceSpan)>,
    /// Whether the plan gives the number of servers.
    has_plan_size: bool,
    /// The roles that the plan resizes, each with its size and the span of its entry.
    role_sizes: Vec<(String, u16, SourceSpan)>,
    /// While a part is lowered: the roles of the system around it, which its texts may name too.
    outer_roles: Vec<String>,
    /// The number of descriptions that use the one being read.
    use_depth: usize,
    /// Relative paths start in the directory of this path: that of the plan, or the root of its `project`.
    path: PathBuf,
    /// The sum so far of each [`totals::Total`], by its subject.
    totals: BTreeMap<&'static str, u64>,
}

impl Lowering {
    pub(super) fn new(path: &Path, text: &str) -> Lowering {
        Lowering {
            errors: Diagnostics::new(path, text),
            names: NodeNames {
                // Assume the maximum until the count is read, so that a missing count makes no server unknown.
                servers: MAX_CHAT_SERVERS as u16,
                added: 0,
                clients: Vec::new(),
                server_naming: ServerNames::default(),
                has_balancer: true,
                ..NodeNames::default()
            },
            system: Some(System::Chat),
            workload: Model::default(),
            is_workload_known: true,
            workload_claims: None,
            isolation_span: None,
            ttl_span: None,
            disk: None,
            has_plan_size: false,
            role_sizes: Vec::new(),
            outer_roles: Vec::new(),
            use_depth: 0,
            path: path.to_owned(),
            totals: BTreeMap::new(),
        }
    }

    pub(super) fn plan(&mut self, path: &Path, text: &str, root: &YamlNode) -> Option<Plan> {
        if root.content == Content::Empty {
            self.errors.error_with_help(
                root.span,
                "the plan is empty",
                "begin with version: 1 and cluster: {servers: 3}",
            );
            return None;
        }
        let start = SourceSpan {
            length: 1,
            ..root.span
        };
        if is_compose(root) {
            self.refuse_compose(start, path, "a plan");
            return None;
        }
        if is_a_description(root) {
            let help = format!(
                "refer to it from a plan with `system: {}`, or check it with `paxosctl system check {}`",
                path.file_name().unwrap_or_default().to_string_lossy(),
                shell_path(path)
            );
            let message = "this file is a system description, not a plan";
            self.errors.error_with_help(start, message, help);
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
        if let Some(entry) = raw.project {
            self.enter_project(entry)?;
        }
        let base = &self.path.clone();
        self.names.server_naming = maelstrom::server_names(&raw);
        // The description refers to servers by name, and may itself say how many there are.
        let requested = self.requested_cluster(&raw);
        if self.choose_system(&raw, base).is_none() {
            self.check_without_system(&raw);
            return None;
        }
        let (clients, cluster) = self.cluster(&raw, requested, start);
        self.check_client(&raw);
        let claims = self.plan_claim(&raw);
        if let Some(system) = &self.system {
            capabilities::check(root, system, &mut self.errors);
        }
        let errors_before = self.errors.count();
        let items = self.items::<RawTraffic>(raw.traffic, RawTraffic::read);
        let (clients, cluster) = self.add_implicit_clients(clients, cluster, &items);
        let scripts = self.scripts(base, raw.script, &items);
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
        // Faults and traffic refer to each other's names: collect them before either is checked.
        self.collect_clients(clients.as_deref().unwrap_or_default(), &items)?;
        let traffic = self.traffic(clients.as_deref(), &items, &lines);
        // If another error leaves the end unknown, avoid follow-up errors. A system that takes no traffic has no end.
        let is_end_known = self.errors.count() == errors_before
            && !raw.is_meant("traffic")
            && self.is_workload_known
            && !self.system.as_ref().is_some_and(System::lacks_traffic);
        let end = is_end_known.then(|| end_of_traffic(&traffic));
        let (faults, random) = self.faults(raw.faults, end);
        let settle = raw.settle.map_or(Some(self.default_settle()), |settle| {
            self.positive_duration(settle)
        });
        let stalls = raw
            .stalls
            .and_then(|longest| self.positive_duration(longest));
        let prepare_for = raw
            .prepare_for
            .map_or(Vec::new(), |entry| self.prepared_actions(entry));
        let expect = self.expect(raw.expect, &faults);
        let (events, fail_fast) = (self.plan_events(&raw), self.is_set(raw.fail_fast));
        let probe = raw
            .probe
            .and_then(|entry| self.parse_scalar(entry, crate::units::boolean));
        let release = raw
            .release
            .and_then(|entry| self.release(entry))
            .unwrap_or_default();
        let regression = raw.regression.and_then(|entry| self.regression(entry));
        let plan = Plan {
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
            stalls,
            prepare_for,
            events,
            release,
            fail_fast,
            probe,
            regression,
            faults_until: None,
            settle: settle?,
            expect,
            time_scale: 1.0,
        };
        self.check_actions(&plan, raw.faults);
        self.check_upgrades(&plan, raw.faults);
        Some(plan)
    }

    /// A server that may take long to start may take as long to recover.
    fn default_settle(&self) -> Duration {
        let description = self.system.as_ref().and_then(|system| system.description());
        let hosted = description.filter(|description| description.maelstrom.is_none());
        let specs = hosted
            .into_iter()
            .flat_map(|description| description.server_specs());
        specs
            .map(|spec| spec.ready_within)
            .fold(DEFAULT_SETTLE, Duration::max)
    }

    fn regression(&mut self, entry: RawEntry) -> Option<Regression> {
        let raw = RawRegression::read(entry.value, &mut self.errors)?;
        let runs = raw.runs.map_or(Some(1), |runs| {
            self.whole_number(runs, 1, Regression::MAX_RUNS.into())
        });
        Some(Regression {
            is_simulated: self.is_set(raw.sim),
            runs: runs? as u32,
        })
    }

    /// Makes the root of the project the base of relative paths.
    fn enter_project(&mut self, entry: RawEntry) -> Option<()> {
        let file = self.text(entry)?;
        let Some(root) = super::project::find_root(&self.path, file) else {
            let message =
                format!("cannot find the project: no directory above the plan has {file}");
            let help = "keep the plan in the project, or run it from there";
            self.errors.error_with_help(entry.value.span, message, help);
            return None;
        };
        self.path = root.join(self.path.file_name().unwrap_or("plan.yaml".as_ref()));
        Some(())
    }

    /// Validates the format version; `file_kind` is `plan` or `description`.
    fn version(&mut self, version: Option<RawEntry>, start: SourceSpan, file_kind: &str) {
        let Some(version) = version else {
            self.errors.error_with_help(
                start,
                "`version` is missing",
                format!("begin the {file_kind} with version: 1"),
            );
            return;
        };
        if version.value.text() != Some("1") {
            self.errors.error_with_help(
                version.value.span,
                format!("unknown {file_kind} version {}", version.value.describe()),
                "this paxosctl reads version: 1",
            );
        }
    }

    fn plan_name(&mut self, name: Option<RawEntry>, path: &Path) -> String {
        match name {
            Some(name) => self.parse_name(name, "a plan", name::parse_plan_title),
            None => name_from_path(path, "plan"),
        }
    }

    /// Parses the name of `subject`, such as `a system`.
    fn title(&mut self, entry: RawEntry, subject: &str) -> String {
        self.parse_name(entry, subject, name::parse_title)
    }

    fn parse_name(
        &mut self,
        entry: RawEntry,
        subject: &str,
        parse: fn(&str) -> Result<String, &'static str>,
    ) -> String {
        let Some(text) = self.text(entry) else {
            return String::new();
        };
        parse(text).unwrap_or_else(|help| {
            let message = format!("`{text}` is not a valid name for {subject}");
            self.errors.error_with_help(entry.value.span, message, help);
            String::new()
        })
    }
}

/// Derives a name from the file stem, replacing invalid characters.
pub(super) fn name_from_path(path: &Path, fallback: &str) -> String {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let is_kept = |c: char| is_word_char(c) || matches!(c, '-' | '_');
    let fit = |c: char| if is_kept(c) { c } else { '-' };
    let stem: String = stem.chars().map(fit).collect();
    match stem.trim_matches('-') {
        "" => fallback.to_owned(),
        stem => stem.to_owned(),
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
