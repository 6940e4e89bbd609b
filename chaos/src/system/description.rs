//! How to run a system of somebody's own: its servers, when it is ready, and how clients reach it.
//!
//! Texts hold placeholders such as `{dir}`, which [`Places`](super::Places) fills in.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Maelstrom;
use super::changed::marked as marked_in;
use super::{Claim, Container, Service, Sessions, Until};
use crate::workload::Model;

/// A program with its arguments, split as a shell does, with placeholders.
///
/// `paxosctl` as the program means this very program. A program with a `/` in it lies beside the
/// description, others are looked for in `PATH`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command(pub Vec<String>);

/// Everything that a description says, checked. A plan holds it whole, with what the plan itself
/// changed in it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Description {
    pub name: String,
    /// One line for people.
    #[serde(default)]
    pub about: String,
    /// How a plan says that it uses a built-in description with changes: `{use: etcd, env: {A: b}}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used: Option<String>,
    /// The directory of the description: `{here}`.
    pub here: PathBuf,
    pub needs: Vec<Need>,
    pub servers: Recipe,
    /// What is different at single servers, by name.
    pub only: BTreeMap<String, Changes>,
    /// What runs beside the servers, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub beside: BTreeMap<String, Service>,
    pub lists: BTreeMap<String, ListText>,
    /// Run at s1 when all servers are ready, again and again until it exits 0.
    pub once_ready: Option<Command>,
    pub leader: Option<Leader>,
    /// Prints a number that grows with what a server has.
    pub position: Option<Command>,
    /// What operators do, by the name that plans use.
    pub steps: BTreeMap<String, Command>,
    /// Speaks JSON lines on standard input and output.
    pub client: Command,
    /// What can be asked of it; the first is what a plan means that does not say.
    pub workloads: Vec<Model>,
    /// Of the workload that the plan has; without a plan, of the first.
    pub claims: Claim,
    /// What power cuts are tried with.
    #[serde(default)]
    pub crash: Crash,
    #[serde(default)]
    pub sessions: Sessions,
    /// Its servers speak Maelstrom's protocol, and are run without hosts of their own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maelstrom: Option<Maelstrom>,
}

/// What `paxosctl crash` takes for granted of a system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Crash {
    /// The fewest servers that serve.
    pub servers: u16,
    /// A power cut may take what was acknowledged so shortly before it: the system says so itself.
    pub may_lose: Duration,
}

impl Default for Crash {
    fn default() -> Crash {
        Crash {
            servers: 1,
            may_lose: Duration::ZERO,
        }
    }
}

/// A program that must be installed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Need {
    pub program: String,
    /// The command that installs it, where that is known.
    pub install: Option<String>,
}

/// How one server is run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Recipe {
    /// Once, on an empty directory.
    pub prepare: Vec<Command>,
    /// Written before the first start only.
    pub files_once: Vec<FileText>,
    /// Written before each start.
    pub files: Vec<FileText>,
    /// One or several processes. In an image, an empty command means the image's own.
    pub start: Vec<Process>,
    /// Instead of `start` from the second time on.
    pub restart: Option<Vec<Process>>,
    pub env: BTreeMap<String, String>,
    /// The server that must be ready before this one is prepared and started.
    pub after: Option<String>,
    /// Further nodes that it waits for.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub waits_for: BTreeMap<String, Until>,
    /// All of these must succeed. Without any, its image tells.
    pub ready: Vec<Ready>,
    pub ready_within: Duration,
    /// What asks the processes that were started to end in order; else all that runs gets SIGTERM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop: Option<StopSignal>,
    #[serde(default, skip_serializing_if = "Container::is_empty")]
    pub container: Container,
}

impl Recipe {
    /// What is not said is empty.
    pub(crate) fn of(said: Changes, ready_within: Duration) -> Recipe {
        let of_image = Process {
            name: String::new(),
            command: Command(Vec::new()),
        };
        Recipe {
            prepare: said.prepare.unwrap_or_default(),
            files_once: said.files_once.unwrap_or_default(),
            files: said.files.unwrap_or_default(),
            start: said.start.unwrap_or(vec![of_image]),
            restart: said.restart,
            env: said.env.unwrap_or_default(),
            after: said.after,
            waits_for: said.waits_for,
            ready: said.ready.unwrap_or_default(),
            ready_within,
            stop: said.stop,
            container: said.container,
        }
    }

    /// The nodes that it waits for.
    pub fn awaits(&self) -> impl Iterator<Item = (&String, Until)> {
        let others = self.waits_for.iter().map(|(node, until)| (node, *until));
        others.chain(self.after.iter().map(|server| (server, Until::Ready)))
    }
}

/// A signal that stops a server in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum StopSignal {
    #[serde(rename = "SIGTERM")]
    Terminate,
    #[serde(rename = "SIGINT")]
    Interrupt,
    #[serde(rename = "SIGQUIT")]
    Quit,
    #[serde(rename = "SIGHUP")]
    HangUp,
    #[serde(rename = "SIGUSR1")]
    User1,
    #[serde(rename = "SIGUSR2")]
    User2,
}

impl StopSignal {
    /// As a description writes them.
    pub const NAMES: [(&str, StopSignal); 6] = [
        ("SIGTERM", StopSignal::Terminate),
        ("SIGINT", StopSignal::Interrupt),
        ("SIGQUIT", StopSignal::Quit),
        ("SIGHUP", StopSignal::HangUp),
        ("SIGUSR1", StopSignal::User1),
        ("SIGUSR2", StopSignal::User2),
    ];

    /// As images and Compose files write one: `SIGINT`, `int` or `2`.
    pub fn named(typed: &str) -> Option<StopSignal> {
        let typed = typed.trim().to_uppercase();
        let mut all = StopSignal::NAMES
            .into_iter()
            .zip(["15", "2", "3", "1", "10", "12"]);
        let found = all.find(|((name, _), number)| [name, &name[3..], number].contains(&&*typed));
        found.map(|((_, signal), _)| signal)
    }
}

/// What is different at one server.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Changes {
    pub prepare: Option<Vec<Command>>,
    pub files_once: Option<Vec<FileText>>,
    pub files: Option<Vec<FileText>>,
    pub start: Option<Vec<Process>>,
    pub restart: Option<Vec<Process>>,
    pub env: Option<BTreeMap<String, String>>,
    pub after: Option<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub waits_for: BTreeMap<String, Until>,
    pub ready: Option<Vec<Ready>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop: Option<StopSignal>,
    #[serde(default, skip_serializing_if = "Container::is_empty")]
    pub container: Container,
}

impl Changes {
    /// Takes over what `other` says. Variables and what is waited for add up.
    pub(crate) fn change(&mut self, other: Changes) {
        self.prepare = other.prepare.or(self.prepare.take());
        self.files_once = other.files_once.or(self.files_once.take());
        self.files = other.files.or(self.files.take());
        self.start = other.start.or(self.start.take());
        self.restart = other.restart.or(self.restart.take());
        if let Some(env) = other.env {
            self.env.get_or_insert_default().extend(env);
        }
        self.after = other.after.or(self.after.take());
        self.waits_for.extend(other.waits_for);
        self.ready = other.ready.or(self.ready.take());
        self.stop = other.stop.or(self.stop);
        self.container.change(other.container);
    }
}

impl From<Recipe> for Changes {
    /// What is empty is not said.
    fn from(recipe: Recipe) -> Changes {
        let is_said = |all: &Vec<Process>| all.iter().any(|process| !process.command.0.is_empty());
        Changes {
            prepare: Some(recipe.prepare).filter(|all| !all.is_empty()),
            files_once: Some(recipe.files_once).filter(|all| !all.is_empty()),
            files: Some(recipe.files).filter(|all| !all.is_empty()),
            start: Some(recipe.start).filter(is_said),
            restart: recipe.restart,
            env: Some(recipe.env).filter(|all| !all.is_empty()),
            after: recipe.after,
            waits_for: recipe.waits_for,
            ready: Some(recipe.ready).filter(|all| !all.is_empty()),
            stop: recipe.stop,
            container: recipe.container,
        }
    }
}

/// A file in the server's directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileText {
    pub path: String,
    pub text: String,
}

/// One of a server's processes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Process {
    /// Plans name it as `s1/redis`; empty for the only one.
    pub name: String,
    pub command: Command,
}

/// `{peers}` in texts: `each` for every server, joined.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListText {
    pub each: String,
    pub join: String,
}

/// How a server shows that it serves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ready {
    /// It accepts connections at this port.
    Tcp(u16),
    Http(Http),
    /// A line of its output holds this text.
    Prints(String),
    /// This exits 0.
    Run(Command),
    /// Others reach it at a port: the one that its clients or its image name, or after a while any.
    Listens,
}

/// A GET that is answered with a status of 200 to 299, and with `contains` in it if that is given.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Http {
    pub port: u16,
    pub path: String,
    pub contains: Option<String>,
}

/// How to find out who leads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leader {
    /// Prints a server's name, address or number, and ends; or goes on, and prints a line whenever it
    /// changes.
    pub run: Command,
}

impl Description {
    /// How this server is run, or this service beside them.
    pub fn recipe(&self, server: &str) -> Recipe {
        let mut recipe = match self.beside.get(server) {
            Some(service) => Recipe::of(service.how.clone(), self.servers.ready_within),
            None => {
                let mut all = Changes::from(self.servers.clone());
                all.change(self.only.get(server).cloned().unwrap_or_default());
                Recipe::of(all, self.servers.ready_within)
            }
        };
        // A server cannot wait for itself.
        recipe.after = recipe.after.filter(|after| after != server);
        recipe.waits_for.remove(server);
        recipe
    }

    /// The recipe of all servers, and each other one that it has.
    pub fn recipes(&self) -> impl Iterator<Item = Recipe> {
        let others = self.only.keys().chain(self.beside.keys());
        let others = others.map(|node| self.recipe(node));
        [self.servers.clone()].into_iter().chain(others)
    }

    /// Where a program is: one with a `/` in its name lies beside the description.
    pub fn program(&self, name: &str) -> String {
        if !name.contains('/') {
            return name.to_owned();
        }
        let path = self.here.join(name);
        let path = std::path::absolute(&path).unwrap_or(path);
        path.display().to_string()
    }

    /// Adds the programs of its commands to what it needs.
    pub(crate) fn add_needs(&mut self) {
        for program in self.programs() {
            if !self.needs.iter().any(|need| need.program == program) {
                self.needs.push(Need {
                    program,
                    install: None,
                });
            }
        }
    }

    /// The programs that its commands run, where they are to be found in `PATH`.
    pub(crate) fn programs(&self) -> BTreeSet<String> {
        let leader = self.leader.as_ref().map(|leader| &leader.run);
        let questions = [self.once_ready.as_ref(), leader, self.position.as_ref()];
        let commands = questions.into_iter().flatten().chain(self.steps.values());
        let mut commands: Vec<Command> = commands.chain([&self.client]).cloned().collect();
        for recipe in self.recipes() {
            let processes = recipe
                .start
                .into_iter()
                .chain(recipe.restart.into_iter().flatten());
            let processes = processes.filter(|_| recipe.container.image.is_none());
            commands.extend(processes.map(|process| process.command));
            commands.extend(recipe.prepare);
            commands.extend(recipe.ready.into_iter().filter_map(|ready| match ready {
                Ready::Run(command) => Some(command),
                _ => None,
            }));
        }
        commands.retain(|command| command.in_image().is_none());
        let marked = commands.iter().flat_map(|command| &command.0);
        let marked = marked.flat_map(|word| marked_in(word));
        let programs = commands.iter().filter_map(|command| command.0.first());
        // Every system has `sh`, and this program is running.
        let is_looked_for = |program: &String| {
            !program.contains(['/', '{']) && !["paxosctl", "sh"].contains(&program.as_str())
        };
        let programs = programs.cloned().chain(marked);
        programs.filter(is_looked_for).collect()
    }
}
