//! The commands with which a team tests its system: the setup, the load and the checks, or Antithesis's test templates.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Command, Container};

/// The placeholder for the time that a long load command is to last.
pub const SECONDS_PLACEHOLDER: &str = "{seconds}";

/// The keys `setup`, `load`, `checks` and `templates` of a description.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TestCommands {
    /// In the order of the description.
    pub named: Vec<TestCommand>,
    pub templates: Option<Templates>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestCommand {
    pub name: String,
    pub role: CommandRole,
    pub run: Command,
    pub settings: CommandSettings,
}

/// The place and the environment in which a command runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CommandSettings {
    pub env: BTreeMap<String, String>,
    /// The command's own image, if it has one.
    pub container: Container,
    /// The server or sidecar in which it runs, and in whose image, instead of the commands' own host.
    pub node: Option<String>,
    pub timeout: Option<Duration>,
    /// For a setup command, the roles, servers and sidecars that it waits for. If there are none, it waits for all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<String>,
    /// For a load command, the exit codes that mean a violation. Those of a check are in its [`CheckRules`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub violating_codes: Vec<i32>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CommandRole {
    Setup,
    /// Repeated, several at a time.
    Load,
    /// Runs until after the last heal.
    LongLoad,
    Check(CheckRules),
    // The roles of a template's commands, which have the names of their prefixes. A `first_` command is a setup.
    ParallelDriver,
    SerialDriver,
    SingletonDriver,
    Anytime,
    Finally,
    Eventually,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckRules {
    /// Whether a failure after the recovery is retried for `settle`.
    pub retries: bool,
    /// Whether it also runs during the faults.
    pub is_continuous: bool,
    /// The exit codes that mean a violation. If there are none, all but 0 do.
    pub violating_codes: Vec<i32>,
}

/// The source of Antithesis's test templates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Templates {
    /// A template or a directory of templates, relative to the description. `None` for those in the nodes' images.
    pub dir: Option<String>,
    /// The only template to run. Otherwise the seed chooses one.
    pub name: Option<String>,
    /// Whether the commands wait until a program signals `setup_complete`.
    pub awaits_signal: bool,
    pub settings: CommandSettings,
}

impl CommandRole {
    /// The role that the prefix of this file name gives a template's command.
    pub fn of_file(name: &str) -> Option<CommandRole> {
        let prefixes = [
            ("first_", CommandRole::Setup),
            ("parallel_driver_", CommandRole::ParallelDriver),
            ("serial_driver_", CommandRole::SerialDriver),
            ("singleton_driver_", CommandRole::SingletonDriver),
            ("anytime_", CommandRole::Anytime),
            ("finally_", CommandRole::Finally),
            ("eventually_", CommandRole::Eventually),
        ];
        let mut prefixes = prefixes.into_iter();
        prefixes.find_map(|(prefix, role)| name.starts_with(prefix).then_some(role))
    }

    pub fn is_driver(&self) -> bool {
        use CommandRole::{ParallelDriver, SerialDriver, SingletonDriver};
        matches!(self, ParallelDriver | SerialDriver | SingletonDriver)
    }

    pub fn is_load(&self) -> bool {
        matches!(self, CommandRole::Load | CommandRole::LongLoad)
    }

    /// Whether its exit code is a verdict.
    pub fn is_judged(&self) -> bool {
        *self != CommandRole::Setup && !self.is_load()
    }

    /// Whether it runs again and again during the faults, one instance at a time.
    pub fn is_continuous(&self) -> bool {
        match self {
            CommandRole::Check(rules) => rules.is_continuous,
            role => *role == CommandRole::Anytime,
        }
    }
}

impl TestCommand {
    /// Whether it is a load with `violates`.
    pub fn is_judged_load(&self) -> bool {
        !self.settings.violating_codes.is_empty()
    }

    /// Whether it is told for how long to run, and then ends by itself.
    pub fn is_timed(&self) -> bool {
        let mut texts = self.run.0.iter().chain(self.settings.env.values());
        texts.any(|text| text.contains(SECONDS_PLACEHOLDER))
    }
}

impl TestCommands {
    pub fn is_empty(&self) -> bool {
        *self == TestCommands::default()
    }

    /// Whether they can drive a system without clients.
    pub fn has_load(&self) -> bool {
        self.templates.is_some() || self.named.iter().any(|command| command.role.is_load())
    }

    /// The role of the command with this name. A template's files are not known before a run.
    pub fn role_of(&self, name: &str) -> Option<CommandRole> {
        let named = self.named.iter().find(|command| command.name == name);
        let of_template = self.templates.as_ref().and(CommandRole::of_file(name));
        named.map(|command| command.role.clone()).or(of_template)
    }

    /// Whether the command with this name is a load with `violates`.
    pub fn is_judged_load(&self, name: &str) -> bool {
        let mut named = self.named.iter();
        named.any(|command| command.name == name && command.is_judged_load())
    }

    pub(crate) fn settings_mut(&mut self) -> impl Iterator<Item = &mut CommandSettings> {
        let named = self.named.iter_mut().map(|command| &mut command.settings);
        named.chain(self.templates.iter_mut().map(|all| &mut all.settings))
    }

    /// The commands' own images, each once. That of the load comes first.
    pub fn containers(&self) -> Vec<&Container> {
        let (loads, others): (Vec<_>, Vec<_>) =
            (self.named.iter()).partition(|command| command.role.is_load());
        let named = loads.into_iter().chain(others);
        let templates = self.templates.iter().map(|all| &all.settings);
        let mut containers = Vec::new();
        for settings in templates.chain(named.map(|command| &command.settings)) {
            if !settings.container.is_empty() && !containers.contains(&&settings.container) {
                containers.push(&settings.container);
            }
        }
        containers
    }
}
