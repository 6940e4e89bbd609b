//! The languages of clients that paxosctl speaks itself, as `paxosctl speak NAME`.

use super::Command;
use crate::workload::{Function, Model};

/// A language, and what a description can say of how it is spoken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Speaker {
    pub name: &'static str,
    /// Where its servers listen if nobody says otherwise.
    pub port: Option<u16>,
    /// Options of its own: `reads` in a description is `--reads` of the command.
    pub options: &'static [&'static str],
}

/// Options of every speaker.
pub const COMMON_OPTIONS: [&str; 4] = ["talk_to", "timeout", "concurrency", "own"];

pub const SPEAKERS: [Speaker; 9] = [
    Speaker {
        name: "etcd",
        port: Some(2379),
        options: &["reads", "ttl"],
    },
    Speaker {
        name: "redis",
        port: Some(6379),
        options: &["sentinels", "wait", "ttl"],
    },
    Speaker {
        name: "nats",
        port: Some(4222),
        options: &["replicas", "max_age"],
    },
    Speaker {
        name: "postgres",
        port: Some(5432),
        options: &["isolation", "warnings"],
    },
    Speaker {
        name: "mariadb",
        port: Some(3306),
        options: &["isolation"],
    },
    Speaker {
        name: "zookeeper",
        port: Some(2181),
        options: &["ttl"],
    },
    Speaker {
        name: "rabbitmq",
        port: Some(5672),
        options: &[],
    },
    Speaker {
        name: "lines",
        port: Some(7000),
        options: &[],
    },
    Speaker {
        name: "http",
        port: None,
        options: &[
            "read", "write", "delete", "cas", "add", "append", "enqueue", "dequeue", "answer",
            "header", "fails", "ok", "failed",
        ],
    },
];

impl Command {
    /// Whether it is known to do this, as a client: a program may lack `cas`, and an HTTP API all that no request
    /// is described for.
    pub fn does(&self, function: Function) -> bool {
        match Speaker::of(self) {
            None => function != Function::Cas,
            Some(speaker) if speaker.options.contains(&function.word()) => {
                let option = format!("--{}", function.word());
                self.0.contains(&option)
            }
            Some(_) => true,
        }
    }
}

impl Speaker {
    /// The one of this name.
    pub fn find(name: &str) -> Option<&'static Speaker> {
        SPEAKERS.iter().find(|speaker| speaker.name == name)
    }

    /// The one that this command runs.
    pub fn of(command: &Command) -> Option<&'static Speaker> {
        match command.0.as_slice() {
            [program, speak, name, ..] if program == "paxosctl" && speak == "speak" => {
                Speaker::find(name)
            }
            _ => None,
        }
    }

    /// Whether this client implements the operations of a workload.
    pub fn supports(&self, workload: Model) -> bool {
        use Model::*;
        match self.name {
            "etcd" | "redis" => !matches!(workload, ListAppend | RwRegister),
            "nats" => matches!(workload, Register | Set | Log | Queue | UniqueIds),
            "mariadb" => matches!(
                workload,
                Register | RwRegister | ListAppend | Bank | LongFork
            ),
            "zookeeper" => !matches!(workload, ListAppend | RwRegister | Bank | LongFork),
            "rabbitmq" => workload == Queue,
            // A store behind `paxosctl serve` is not told which client asks, so a lock has no holder.
            "lines" => workload != Mutex,
            "http" => matches!(workload, Register | Set | Log | Queue | Counter),
            _ => true,
        }
    }

    /// What a description can say, its own options first.
    pub fn all_options(&self) -> impl Iterator<Item = &'static str> {
        self.options.iter().copied().chain(COMMON_OPTIONS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_does_what_it_is_described_to_do() {
        let does = |command: &str, function| {
            let words = command.split(' ').map(str::to_owned).collect();
            Command(words).does(function)
        };
        let http = "paxosctl speak http --read GET --write PUT";
        for (command, cas) in [
            ("python3 client.py", false),
            ("paxosctl speak etcd", true),
            (http, false),
            (&format!("{http} --cas POST"), true),
        ] {
            assert!(does(command, Function::Write), "{command}");
            assert_eq!(does(command, Function::Cas), cas, "{command}");
        }
    }
}
