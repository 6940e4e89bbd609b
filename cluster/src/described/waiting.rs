//! What people are told while a system takes its time to start.

use std::time::Duration;

use paxosctl_node::text::message;

use super::look::{self, Listens};
use super::order::Starting;
use super::start::LAST_LINES;
use super::{Described, monotonic};

/// Something that is not ready yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Late {
    /// A server, a client, or what else is waited for.
    pub server: String,
    /// What it was asked last, and answered.
    pub why: String,
    pub last_lines: Vec<String>,
    /// What probably helps, if a look at the server tells.
    pub help: Option<String>,
}

impl Late {
    /// Of what prints nothing.
    pub(super) fn new(name: &str, why: &str) -> Late {
        Late {
            server: name.to_owned(),
            why: why.to_owned(),
            last_lines: Vec::new(),
            help: None,
        }
    }
}

/// Tells from time to time what a start waits for.
pub struct Telling<'a> {
    patience: Duration,
    begun: Duration,
    next: Duration,
    tell: &'a mut dyn FnMut(Duration, &[Late]),
}

impl<'a> Telling<'a> {
    /// First after `patience`, then each time after twice as long, `tell` is given for how long it was waited,
    /// and for what.
    pub fn new(patience: Duration, tell: &'a mut dyn FnMut(Duration, &[Late])) -> Telling<'a> {
        Telling {
            patience,
            begun: monotonic(),
            next: patience,
            tell,
        }
    }

    /// Something else is waited for from now on.
    pub(super) fn begin_anew(&mut self) {
        (self.begun, self.next) = (monotonic(), self.patience);
    }

    /// Tells what `late` finds, if it is time to.
    pub(super) fn look(&mut self, late: impl FnOnce() -> Vec<Late>) {
        let waited = monotonic().saturating_sub(self.begun);
        if waited >= self.next {
            self.next = waited * 2;
            (self.tell)(waited, &late());
        }
    }
}

impl Described {
    /// The servers of which a start waits for an answer.
    pub(super) fn late(&self, starting: &Starting) -> Vec<Late> {
        let asking = starting.asking.iter().zip(&starting.ready).enumerate();
        let open = asking.filter(|(_, (_, is_ready))| !**is_ready);
        let servers = open.filter_map(|(place, (asking, _))| {
            Some(self.late_server(place, &asking.as_ref()?.last))
        });
        let services = self.beside.iter().filter_map(|service| {
            Some(Late {
                last_lines: service.server.last_words(&self.map),
                ..Late::new(&service.server.name, service.lacks()?)
            })
        });
        let preparing = self.nodes().filter_map(|node| {
            let output = node.preparing()?.output();
            Some(Late {
                last_lines: output[output.len().saturating_sub(LAST_LINES)..].to_vec(),
                ..Late::new(&node.name, "`prepare` is running")
            })
        });
        preparing.chain(servers).chain(services).collect()
    }

    fn late_server(&self, place: usize, why: &str) -> Late {
        let server = &self.servers[place];
        let words = server.all_words(&self.map);
        let is_silent =
            (words.iter()).all(|path| path.metadata().is_ok_and(|file| file.len() == 0));
        let ip = self.map.node(&server.name);
        let ip = ip.and_then(|node| node.ip.parse().ok());
        let listens = Listens::of(server.sandbox.host.init_pid());
        Late {
            last_lines: server.last_words(&self.map),
            help: ip.and_then(|ip| look::help(&server.recipe.ready, &listens, ip, is_silent)),
            ..Late::new(&server.name, why)
        }
    }
}

/// What is waited for, what the first of it says, and the last `lines` that it printed.
pub fn still_waiting(late: &[Late], lines: usize) -> String {
    let Some(first) = late.first() else {
        return "some servers wait for others to be ready".to_owned();
    };
    let names: Vec<&str> = late.iter().map(|late| late.server.as_str()).collect();
    let mut text = format!("still waiting for {}", names.join(", "));
    if !first.why.is_empty() {
        text.push_str(&format!(": {}", message(&first.why)));
    }
    let skipped = first.last_lines.len().saturating_sub(lines);
    for line in &first.last_lines[skipped..] {
        text.push_str(&format!("\n  | {}", message(line)));
    }
    if let Some(help) = &first.help {
        text.push_str(&format!("\n= help: {help}"));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_is_late_is_told_with_the_reason_and_the_last_words() {
        let mut late = Late::new("s2", "port 7000: Connection refused");
        late.last_lines = vec!["one".into(), "two \u{1b}[1m".into()];
        late.help = Some("have it listen".into());
        assert_eq!(
            still_waiting(&[late, Late::new("s3", "")], 1),
            "still waiting for s2, s3: port 7000: Connection refused\n  | two \\u{1b}[1m\n= help: have it listen"
        );
        let leader = Late::new("a leader", "");
        assert_eq!(still_waiting(&[leader], 1), "still waiting for a leader");
    }

    #[test]
    fn people_are_told_after_a_while_and_then_less_and_less_often() {
        let mut told = Vec::new();
        let mut tell = |waited: Duration, _: &[Late]| told.push(waited);
        let patience = Duration::from_secs(5);
        let mut telling = Telling::new(patience, &mut tell);
        telling.look(|| unreachable!("it is too early"));
        telling.begun = monotonic().saturating_sub(patience);
        telling.look(Vec::new);
        telling.look(|| unreachable!("they were told just now"));
        assert!(telling.next >= patience * 2);
        telling.begin_anew();
        assert_eq!(telling.next, patience);
        assert_eq!(told.len(), 1);
    }
}
