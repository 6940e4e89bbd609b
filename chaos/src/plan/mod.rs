//! The plan model and its parser. A plan defines the system, traffic, faults and expectations of a run.
//!
//! Text becomes a [`Plan`] in three steps: `yaml` parses it into a tree in which every scalar has its source span;
//! `raw` maps the tree to structs with one optional field per key, and rejects unknown keys; `lower` validates the
//! values and builds the types in this module. All three add their errors to one list, so that all errors are reported
//! at once.
//!
//! System descriptions and Compose files take the same steps, and are lowered in `description` and `compose`. A plan
//! can hold a description, and a description can import a Compose file; no reader depends on one that uses it. All
//! three read values through `reader::Reader`, whose only state is the list of errors.
//!
//! [`EXAMPLE`], which `paxosctl plan example` prints, shows the format. Selectors, links, groups and partition shapes
//! are documented in the modules that parse them, and the letters of a mode in [`paxosctl_node::link::Mode`]'s module.
//! The fault kinds are declared in [`crate::fault`].

mod capabilities;
mod ordering;

mod compose;
mod confusables;
mod container_values;
mod delimiters;
mod description;
mod disks;
mod display;
mod error;
mod events;
#[cfg(test)]
mod example_tests;
pub mod expect;
mod failpoint;
mod files;
mod growth;
mod header;
mod history_size;
mod http_matchers;
mod json;
mod kubernetes;
mod lints;
mod load;
mod lower;
mod members;
mod node_names;
mod overrides;
mod partition_shapes;
mod path_suggestions;
mod preparation;
pub mod probe;
mod project;
mod raw;
mod reader;
mod regression;
mod role_selectors;
mod saved;
mod script;
mod selectors;
mod shell;
mod spanned_str;
mod synonyms;
mod syntax_hints;
mod time_scale;
mod topology;
mod trigger;
mod upgrades;

pub mod emit;
mod yaml;

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub use compose::{ComposeProject, Scaffold, dotenv_passwords, resolve_secret};
#[cfg(test)]
pub(crate) use description::roles_tests;
use description::standalone_description;
pub use description::{absolute_image, add_arguments};
use error::{Diagnostics, FileId};
pub use error::{PlanError, PlanErrors, error_message};
pub use events::{PlanEvents, Requirement};
pub use expect::{AckLatency, Expect, MinTraffic};
pub use failpoint::Failpoint;
pub use growth::{Growth, Resource};
pub use http_matchers::parse_http_matchers;
pub use lints::{Lint, lints};
pub use load::Load;
pub use node_names::FaultContext;
pub use ordering::{depends_on_order, is_foreground_action, unsafe_action};
pub(crate) use overrides::overrides;
pub use path_suggestions::nearest;
pub use project::{Project, is_repository, lint as checkout_lint};
use reader::Reader;
pub use regression::Regression;
pub use saved::{SavedPlanError, upgrade_system};
pub use shell::{join_words, shell_path, shell_quote, split_words};
pub use time_scale::{MAX_SCALE, MIN_SCALE};
pub use trigger::{
    Activity, Arming, CallActivity, CommandEvent, FileActivity, Match, Trigger, TriggerEvent,
    Watch, WatchedServer,
};

use paxosctl_faults::ServerId;
use paxosctl_faults::link::PortRange;
pub use paxosctl_node::client::{Arrivals, Burst, Mix};
use paxosctl_text::decode;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::fault::{FaultKind, FaultSpec};
use crate::system::{BuiltIn, Claim, Description, Release, System};
pub use crate::units::{closest, parse_duration};
use crate::workload::{Model, Operation};

/// A commented example plan that shows every key.
///
/// ```yaml
#[doc = include_str!("example.yaml")]
/// ```
pub const EXAMPLE: &str = include_str!("example.yaml");

/// A commented example plan that shows the keys for external systems.
///
/// ```yaml
#[doc = include_str!("example_described.yaml")]
/// ```
pub const EXAMPLE_EXTERNAL: &str = include_str!("example_described.yaml");

/// Loads and validates the plan at `path` and the scripts that it names.
///
/// # Errors
/// All errors in the plan, at once.
pub fn load(path: &Path) -> Result<Plan, PlanErrors> {
    parse(path, &read_text(path, "the plan")?)
}

/// Reads a text file in any supported encoding. `subject` names its role in errors: `the plan`.
fn read_text(path: &Path, subject: &str) -> Result<String, PlanErrors> {
    let bytes = files::read(path, files::MAX_FILE_BYTES).map_err(|error| {
        if let Some(errors) = kubernetes::manifest_in(path) {
            return errors;
        }
        let help =
            match path_suggestions::nearest(path).filter(|_| error.kind() == ErrorKind::NotFound) {
                Some(near) => format!("did you mean {}?", near.display()),
                None => "check the path".to_owned(),
            };
        PlanErrors::unreadable(path, subject, &error.to_string(), &help)
    })?;
    decode(bytes).or_else(|decode_failure| {
        let mut errors = Diagnostics::new(path, &decode_failure.text);
        errors.decode_error(FileId::PLAN, &decode_failure);
        errors.finish(None)
    })
}

/// Parses and validates a plan. `path` names it in errors, and its scripts are resolved relative to `path`.
///
/// # Errors
/// All errors in the plan, at once.
pub fn parse(path: &Path, text: &str) -> Result<Plan, PlanErrors> {
    Reader::parse(path, text, |reader, root| {
        lower::read_plan(reader, path, text, root)
    })
}

/// Loads and validates the system description at `path`.
///
/// # Errors
/// All errors in the description, at once.
pub fn load_description(path: &Path) -> Result<Description, PlanErrors> {
    parse_description(path, &read_text(path, "the system description")?)
}

/// Parses and validates a description. `path` names it in errors, and its programs are resolved relative to `path`.
///
/// # Errors
/// All errors in the description, at once.
pub fn parse_description(path: &Path, text: &str) -> Result<Description, PlanErrors> {
    Reader::parse(path, text, |reader, root| {
        standalone_description(reader, root, path, false)
    })
}

/// Whether the file at `path` is a system description or a Compose file, valid or not, rather than a plan.
pub fn describes_system(path: &Path) -> bool {
    let text = read_text(path, "the file").unwrap_or_default();
    let root = yaml::read_tagged(&text, FileId::PLAN, &mut Diagnostics::new(path, &text));
    root.is_some_and(|root| raw::is_a_description(&root) || compose::is_compose(&root))
}

/// Whether the file at `path` is a Compose file.
pub fn is_compose(path: &Path) -> bool {
    let text = read_text(path, "the file").unwrap_or_default();
    let root = yaml::read_tagged(&text, FileId::PLAN, &mut Diagnostics::new(path, &text));
    // If the file is not valid YAML, decide by its name.
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    root.map_or(name.contains("compose"), |root| compose::is_compose(&root))
}

/// Loads the Compose file at `path` and generates a description and a plan for the working directory. `services` are
/// the servers, which are guessed if it is empty. `name` defaults to the project name.
///
/// # Errors
/// All errors and unsupported features in the file, at once.
#[cfg(test)]
fn describe_compose(
    path: &Path,
    services: &[String],
    name: Option<&str>,
) -> Result<Scaffold, PlanErrors> {
    let project = ComposeProject {
        files: vec![path.to_owned()],
        services: services.to_vec(),
        ..ComposeProject::default()
    };
    project.scaffold(name).map(|(scaffold, _)| scaffold)
}

impl ComposeProject {
    /// The notes on the Compose project that a plan or a description imports. `path` and `text` are those of the plan
    /// or the description.
    pub fn notes(path: &Path, text: &str) -> Vec<String> {
        let reader = &mut Reader::new(path, text);
        match yaml::read(text, &mut reader.errors) {
            Some(root) if raw::is_a_description(&root) || compose::is_importer(&root) => {
                standalone_description(reader, &root, path, false);
            }
            Some(root) => drop(lower::read_plan(reader, path, text, &root)),
            None => {}
        }
        reader.errors.take_notes()
    }
}

impl BuiltIn {
    /// Parses the built-in description.
    ///
    /// # Errors
    /// The text is invalid, which a test rules out.
    pub fn description(&self) -> Result<Description, PlanErrors> {
        let path = Path::new(self.name);
        Reader::parse(path, self.text, |reader, root| {
            standalone_description(reader, root, path, true)
        })
    }
}

/// Parses a single item of `faults`, for this system with this many servers and these clients. Errors name no file.
///
/// # Errors
/// All errors in the fault, at once.
pub fn parse_fault(
    text: &str,
    system: &System,
    servers: u16,
    clients: &[String],
) -> Result<Fault, PlanErrors> {
    parse_fault_in(FaultContext::Plan, text, system, servers, clients)
}

/// Like [`parse_fault`], with errors that are worded for this context.
///
/// # Errors
/// All errors in the fault, at once.
pub fn parse_fault_in(
    context: FaultContext,
    text: &str,
    system: &System,
    servers: u16,
    clients: &[String],
) -> Result<Fault, PlanErrors> {
    let names = node_names::NodeNames {
        servers,
        added: 0,
        clients: clients.to_vec(),
        server_naming: system.server_names(),
        has_balancer: system.description().is_none(),
        layout: system.layout(servers),
        context,
    };
    Reader::parse(Path::new(""), text, |reader, root| {
        lower::standalone_fault(reader, root, system, names)
    })
}

/// A validated plan.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// The plan's source file.
    pub path: PathBuf,
    /// The text of the file, kept with the run.
    pub source: String,
    pub name: String,
    pub seed: Option<u64>,
    #[serde(default)]
    pub system: System,
    /// The workload that clients run against an external system.
    #[serde(default)]
    pub workload: Model,
    /// The claim to check, overriding that of the description.
    #[serde(default)]
    pub claims: Option<Claim>,
    pub cluster: Cluster,
    pub traffic: Vec<Traffic>,
    pub faults: Vec<Fault>,
    /// Faults to be generated from the run's seed; `schedule::expand_random` merges them with the others.
    #[serde(default)]
    pub random: Vec<RandomFaults>,
    /// The longest time for which a deterministic run stalls a single thread of a server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stalls: Option<Duration>,
    /// The operator actions whose `server_args` apply even if no fault runs them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub prepare_for: Vec<String>,
    #[serde(default, skip_serializing_if = "PlanEvents::is_empty")]
    pub events: PlanEvents,
    /// The release with which the servers start.
    #[serde(default, skip_serializing_if = "Release::is_current")]
    pub release: Release,
    /// Whether the run ends soon after a violation that no waiting can undo.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fail_fast: bool,
    /// `false` forbids the probe's writes, and `true` makes it write although the plan has no limit on outages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub probe: Option<bool>,
    /// Whether the plan says `observe: [calls]`; see [`Plan::observes_calls`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub requests_calls: bool,
    /// Describes this plan only, so derived plans do not inherit it.
    #[serde(skip)]
    pub regression: Option<Regression>,
    /// The time from which an experiment heals all faults and injects no more, while the traffic goes on. No key sets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub faults_until: Option<Duration>,
    /// Maximum time after the final heal for all pending requests to complete and all replicas to converge.
    pub settle: Duration,
    pub expect: Expect,
    /// The factor by which the plan's times were multiplied; see [`Plan::scaled`].
    #[serde(default = "time_scale::unscaled")]
    pub time_scale: f64,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Cluster {
    /// Number of initial servers, s1 … sN; faults may add others.
    pub servers: u16,
    pub first_leader: Option<ServerId>,
    /// Clients that join before the run begins, in this order.
    pub clients: Vec<String>,
    /// The server that each client is pinned to, if the plan names it. Other clients get a random server.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub own_servers: BTreeMap<String, ServerId>,
    /// The kind of disk for an external system's servers. Defaults to what the plan's faults need.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<DiskKind>,
    /// Initial clock offsets of an external system's servers, in microseconds. If present, even if empty, each server
    /// has its own settable clock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clocks: Option<BTreeMap<ServerId, i64>>,
    /// Fixed ports, when the plan names them: the balancer's and the first server's (s2 has the
    /// next one, and so on).
    pub balancer_port: Option<u16>,
    pub server_port: Option<u16>,
    /// Whether the plan says `addresses: dynamic`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_dynamic: bool,
    /// The number of servers that form the cluster, if the others join later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members: Option<u16>,
    /// The value of `{shortcuts}`, by which a description may skip slow work that seldom matters.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub takes_shortcuts: bool,
}

/// The kind of storage under a server's directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskKind {
    /// An ordinary directory on the host.
    Plain,
    /// A disk that can be slow, full or corrupted, and can lose power.
    Breakable,
}

impl DiskKind {
    /// The kinds with their names in plans and commands.
    pub const NAMES: [(&str, DiskKind); 2] = [
        ("plain", DiskKind::Plain),
        ("breakable", DiskKind::Breakable),
    ];
}

/// One line of traffic.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Traffic {
    pub at: Duration,
    /// Line in the plan file, from 1; for a line of a script, that of the `script` key.
    pub line: usize,
    pub what: TrafficAction,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum TrafficAction {
    Say {
        client: String,
        text: String,
        /// The clients that must receive the message within the given time; empty for no requirement.
        seen_by: Vec<String>,
        within: Option<Duration>,
        /// Time bounds for servers to have the message in their logs.
        #[serde(default)]
        learned: Vec<Learned>,
    },
    Join {
        client: String,
    },
    Leave {
        client: String,
    },
    Read {
        client: String,
    },
    /// One operation on an external system. The id of its call is its zero-based index in the traffic.
    Do {
        client: String,
        operation: Operation,
        /// The value that it must read; `null` means absent.
        #[serde(default, with = "json::or_nothing")]
        sees: Option<Json>,
        /// Whether it starts upon the response to the previous operation in the traffic. Its `at` is then that
        /// operation's.
        follows: bool,
    },
    /// `name` is the node name of the load's process: `load1`, `load2`, …
    Load {
        name: String,
        load: Load,
    },
}

/// Time bounds for some servers to have a message in their logs, counted from when it was sent.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Learned {
    /// The server names.
    pub by: Vec<String>,
    /// The lower bound.
    pub after: Option<Duration>,
    /// The upper bound.
    pub within: Option<Duration>,
}

/// One planned fault. It is injected at `at`, then `times - 1` more times at intervals of `every`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Fault {
    /// The name given in the plan, or `f1`, `f2`, … by position.
    pub id: String,
    pub line: usize,
    /// Time of the first injection; with a trigger, the delay after the trigger.
    pub at: Duration,
    /// The trigger of the first injection.
    #[serde(default)]
    pub when: Option<Trigger>,
    pub every: Option<Duration>,
    pub times: u32,
    /// Duration of a pause or a link fault; for a fault that terminates a process, the time until the restart. `None`:
    /// until the final heal.
    pub lasts: Option<Duration>,
    #[serde(rename = "verb")]
    pub spec: FaultSpec,
    /// The id of the `random` item that generated this fault.
    #[serde(default)]
    pub drawn_by: Option<String>,
    /// For an operator action that restores a backup, the id of the action that took it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restores: Option<String>,
}

impl Traffic {
    /// The end time: a load has a duration, and everything else is instantaneous.
    pub fn ends(&self) -> Duration {
        match &self.what {
            TrafficAction::Load { load, .. } => self.at + load.lasts,
            _ => self.at,
        }
    }
}

impl Fault {
    /// Time of the `number`th injection, counted from 1.
    pub fn injection_time(&self, number: u32) -> Duration {
        self.at + self.every.unwrap_or_default() * number.saturating_sub(1)
    }

    /// Time of the last injection.
    pub fn last_injection_time(&self) -> Duration {
        self.injection_time(self.times)
    }
}

/// A period in which faults are generated at random, one after another.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RandomFaults {
    /// Prefix of the generated faults' ids: `f3.1`, `f3.2`, …
    pub id: String,
    pub line: usize,
    pub at: Duration,
    /// Length of the period. All generated faults heal by its end.
    pub lasts: Duration,
    /// The kinds to generate, with weights above 0.
    pub pick: Vec<(&'static FaultKind, u32)>,
    /// Inclusive range of the interval between faults.
    pub every: (Duration, Duration),
    /// Inclusive range of each fault's duration.
    pub each_lasts: (Duration, Duration),
    /// Whether a quorum of servers always stays healthy and connected.
    pub spare_majority: bool,
    /// Whether each run uses a subset of the kinds, itself chosen by the seed (Groce et al., "Swarm Testing", ISSTA
    /// 2012).
    pub swarm: bool,
    /// The ports to which link faults are limited; empty for all ports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<PortRange>,
}

impl RandomFaults {
    /// The default range of fault durations, derived from the interval between faults.
    fn default_duration((min, max): (Duration, Duration)) -> (Duration, Duration) {
        // Histories count in whole microseconds.
        let half = Duration::from_micros((min.as_micros() as u64 / 2).max(1));
        (half, max)
    }
}
