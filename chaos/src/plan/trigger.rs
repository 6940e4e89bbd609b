//! Triggers: the events that a fault with `when` waits for.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use paxosctl_faults::ServerId;
use serde::{Deserialize, Serialize};

use super::{Failpoint, Fault};
use crate::fault::{CallPattern, CallStage, FilePattern};
use crate::units::{format_duration, format_share};

/// An event that a fault waits for, and the period in which it counts.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Trigger {
    pub event: TriggerEvent,
    /// `None`: the start of the run.
    pub from: Option<Arming>,
    /// The time at which the trigger is disarmed. `None`: the end of the traffic.
    pub until: Option<Duration>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TriggerEvent {
    /// This many operations were acknowledged.
    Acked(u64),
    /// The leader changed this many times.
    LeaderChanged(u64),
    /// This server, or every server, is ready again after being unready.
    Ready(Option<ServerId>),
    /// The last injection of the fault with this id has healed, and the affected servers are ready again.
    After(String),
    /// The server printed this text since the run began. Unlike a [`Match`], it counts no occurrences, and does not
    /// report which server printed it.
    Prints {
        server: WatchedServer,
        text: String,
    },
    Match(Match),
    Command(CommandEvent),
}

impl TriggerEvent {
    /// The first call that matches.
    pub fn call(stage: CallStage, pattern: CallPattern) -> TriggerEvent {
        TriggerEvent::Match(Match {
            server: WatchedServer::Any,
            activity: Activity::Call(CallActivity { stage, pattern }),
            nth: 1,
            probability: 1.0,
        })
    }
}

/// The start or the end of an execution of one of the description's commands.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandEvent {
    pub name: String,
    pub has_ended: bool,
}

impl CommandEvent {
    /// The key in `when`.
    pub fn key(&self) -> &'static str {
        if self.has_ended { "ends" } else { "starts" }
    }
}

/// The server whose output or files a trigger watches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WatchedServer {
    Server(ServerId),
    Any,
    Leader,
    /// Any follower.
    Follower,
}

impl WatchedServer {
    /// Parses a keyword. `servers` and `followers`, as targets are written, mean any of them.
    pub(super) fn from_keyword(keyword: &str) -> Option<WatchedServer> {
        match keyword {
            "any" | "servers" => Some(WatchedServer::Any),
            "leader" => Some(WatchedServer::Leader),
            "follower" | "followers" => Some(WatchedServer::Follower),
            _ => None,
        }
    }
}

/// The name of the server, or the keyword, as in a plan.
impl fmt::Display for WatchedServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WatchedServer::Server(server) => write!(f, "{server}"),
            WatchedServer::Any => f.write_str("any"),
            WatchedServer::Leader => f.write_str("leader"),
            WatchedServer::Follower => f.write_str("follower"),
        }
    }
}

/// The moment at which a trigger is armed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Arming {
    Time(Duration),
    /// The first injection of the fault with this id.
    Fault(String),
}

/// One of the occurrences of an activity on some servers.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Match {
    pub server: WatchedServer,
    pub activity: Activity,
    /// The first occurrence that can fire, from 1.
    pub nth: u64,
    /// The probability that an occurrence fires, above 0.
    pub probability: f64,
}

/// Something that a server does, and that a trigger can wait for.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Activity {
    /// It prints this text.
    Prints(String),
    File(FileActivity),
    /// It satisfies the assertion with this message for the first time.
    Reaches(String),
    /// One of its threads reaches this failpoint.
    Failpoint(Failpoint),
    /// A call passes the switch. Its pattern names the nodes, so the watched server is `any`.
    Call(CallActivity),
}

/// The request or the response of a matching call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallActivity {
    pub stage: CallStage,
    pub pattern: CallPattern,
}

/// An operation on a matching file.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FileActivity {
    /// The key in a plan: `writes`, or one of [`FileActivity::EVENTS`].
    pub event: String,
    pub pattern: FilePattern,
    /// Whether the trigger fires before the operation takes effect, rather than after.
    pub is_before: bool,
}

impl FileActivity {
    pub const EVENTS: [&str; 4] = ["creates", "syncs", "renames", "removes"];

    /// Whether the pattern matches this path, which is relative to the server's directory.
    pub fn matches(&self, path: &Path) -> bool {
        match self.pattern.to_string().as_str() {
            "*" => true,
            "." => path.as_os_str().is_empty(),
            _ => !path.as_os_str().is_empty() && self.pattern.matches(path),
        }
    }
}

/// An armed trigger, which a backend watches for.
#[derive(Debug, Clone, PartialEq)]
pub struct Watch {
    /// A server's name, or a role: `leader`, `follower` or `any`.
    pub server: String,
    pub activity: Activity,
    /// The occurrence that fires, counted from 1 since the arming.
    pub occurrence: u64,
    /// The same for the next arming, if there is one. A trigger on calls is armed again before its caller can retry.
    pub next_occurrence: Option<u64>,
    /// The time from the occurrence until the fault is due.
    pub delay: Duration,
    /// Whether only plain HTTP calls match, because the fault answers the call.
    pub needs_http: bool,
}

/// A trigger that is armed from the start of the run.
impl From<TriggerEvent> for Trigger {
    fn from(event: TriggerEvent) -> Trigger {
        Trigger {
            event,
            from: None,
            until: None,
        }
    }
}

impl Trigger {
    pub fn activity(&self) -> Option<&Activity> {
        match &self.event {
            TriggerEvent::Match(wanted) => Some(&wanted.activity),
            _ => None,
        }
    }

    /// The watched servers, if they are the leader or the followers.
    pub(crate) fn watched_role(&self) -> Option<WatchedServer> {
        let (TriggerEvent::Prints { server, .. } | TriggerEvent::Match(Match { server, .. })) =
            self.event
        else {
            return None;
        };
        matches!(server, WatchedServer::Leader | WatchedServer::Follower).then_some(server)
    }

    /// The time before which the trigger is certainly not armed.
    pub fn earliest_arming(&self) -> Duration {
        match self.from {
            Some(Arming::Time(time)) => time,
            _ => Duration::ZERO,
        }
    }

    /// The id of the fault that the trigger refers to.
    pub fn awaited_fault(&self) -> Option<&String> {
        match (&self.event, &self.from) {
            (TriggerEvent::After(fault), _) | (_, Some(Arming::Fault(fault))) => Some(fault),
            _ => None,
        }
    }

    /// The server that is to print a text, and the text.
    pub(crate) fn awaited_text(&self) -> Option<(WatchedServer, &str)> {
        match &self.event {
            TriggerEvent::Prints { server, text }
            | TriggerEvent::Match(Match {
                server,
                activity: Activity::Prints(text),
                ..
            }) => Some((*server, text)),
            _ => None,
        }
    }
}

impl Fault {
    /// The call that its trigger waits for.
    pub fn awaited_call(&self) -> Option<&CallActivity> {
        match self.when.as_ref()?.activity()? {
            Activity::Call(call) => Some(call),
            _ => None,
        }
    }

    /// Whether it waits for a call, or acts on calls.
    pub fn involves_calls(&self) -> bool {
        self.awaited_call().is_some() || self.spec.effect().acts_on_calls()
    }

    /// Whether its trigger waits for servers to become ready.
    pub(crate) fn awaits_recovery(&self) -> bool {
        let event = self.when.as_ref().map(|it| &it.event);
        matches!(event, Some(TriggerEvent::Ready(_) | TriggerEvent::After(_)))
    }

    /// Whether each injection waits for the trigger anew, so that `times` is only an upper bound.
    pub(crate) fn rearms(&self) -> bool {
        self.when.is_some() && self.every.is_none() && self.times > 1
    }
}

/// ``syncs `wal/*` ``
impl fmt::Display for Activity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Activity::Prints(text) => write!(f, "prints `{text}`"),
            Activity::Reaches(id) => write!(f, "reaches `{id}`"),
            Activity::Failpoint(failpoint) => write!(f, "{failpoint}"),
            Activity::File(file) => write!(f, "{} `{}`", file.event, file.pattern),
            Activity::Call(call) => match call.stage {
                CallStage::Request => write!(f, "a request of {}", call.pattern),
                CallStage::Response => write!(f, "a response to {}", call.pattern),
            },
        }
    }
}

/// ``any syncs `wal/*`, match 3, from 2s``
impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.event {
            TriggerEvent::Acked(count) => write!(f, "{count} operations acknowledged")?,
            TriggerEvent::LeaderChanged(count) => write!(f, "{count} leader changes")?,
            TriggerEvent::Ready(Some(server)) => write!(f, "{server} ready again")?,
            TriggerEvent::Ready(None) => f.write_str("all servers ready again")?,
            TriggerEvent::After(fault) => write!(f, "{fault} healed")?,
            TriggerEvent::Command(event) => write!(f, "{} {}", event.name, event.key())?,
            TriggerEvent::Prints { server, text } => write!(f, "{server} prints `{text}`")?,
            TriggerEvent::Match(wanted) => {
                match &wanted.activity {
                    call @ Activity::Call(_) => write!(f, "{call}")?,
                    activity => write!(f, "{} {activity}", wanted.server)?,
                }
                if wanted.nth > 1 {
                    write!(f, ", match {}", wanted.nth)?;
                }
                if wanted.probability < 1.0 {
                    write!(f, ", probability {}", format_share(wanted.probability))?;
                }
            }
        }
        match &self.from {
            Some(Arming::Time(time)) => write!(f, ", from {}", format_duration(*time))?,
            Some(Arming::Fault(fault)) => write!(f, ", from {fault}")?,
            None => {}
        }
        match self.until {
            Some(time) => write!(f, ", until {}", format_duration(time)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{Plan, PlanErrors, emit, parse};

    fn plan(fault: &str) -> Result<Plan, PlanErrors> {
        let text = format!(
            "version: 1\nsystem: etcd\ncluster: {{servers: 3}}\n\
             traffic: [{{at: 0s, for: 9s, load: {{clients: 1}}}}]\n\
             faults: [{{at: 1s, for: 1s, pause: s1}}, {fault}]\n"
        );
        parse(Path::new("x.yaml"), &text)
    }

    #[test]
    fn triggers_survive_emitting_saving_and_scaling() {
        for (fault, needs_disks) in [
            (
                r#"{when: {syncs: {any: "wal/*"}, stage: before, nth: 3, from: 2s}, kill: "trigger()"}"#,
                true,
            ),
            (
                r#"{when: {renames: {leader: "."}, probability: 20%, and: 1s}, times: 5, for: 1s, pause: s2}"#,
                true,
            ),
            (
                r#"{when: {prints: {follower: "a \"b\""}}, for: 1s, partition: "trigger() | rest"}"#,
                false,
            ),
            (
                r#"{when: {calls: {any: "a.(*b).c"}, site: 2, nth: 3, and: 1s}, kill: "trigger()"}"#,
                false,
            ),
            (
                r#"{when: {calls: {s2: f}, site: any}, times: 3, for: 1s, stall: "trigger()"}"#,
                false,
            ),
            (
                r#"{when: {reads_clock: leader, probability: 1%}, for: 1s, stall: "trigger()"}"#,
                false,
            ),
            (
                r#"{when: {leader_changed: 1, from: f1}, kill: leader}"#,
                false,
            ),
            (r#"{when: {after: f1, until: 3s}, kill: s2}"#, false),
            (r#"{when: {prints: {s2: x}, until: 3s}, kill: s2}"#, false),
        ] {
            let plan = plan(fault).unwrap_or_else(|errors| panic!("{errors}"));
            assert_eq!(plan.needs_disks(), needs_disks);
            let again = parse(&plan.path, &emit::yaml(&plan)).expect(fault);
            assert_eq!(
                Fault {
                    line: 5,
                    ..again.faults[1].clone()
                },
                plan.faults[1]
            );
            let saved = serde_json::to_string(&plan.faults).expect("JSON");
            assert_eq!(
                serde_json::from_str::<Vec<Fault>>(&saved).expect(fault),
                plan.faults
            );
        }
        let plan = plan("{when: {creates: {s2: x}, nth: 2, from: 2s, until: 3s}, kill: s2}")
            .expect("valid");
        let when = plan.scaled(2.0).faults[1].when.clone().expect("a trigger");
        assert_eq!(
            when.to_string(),
            "s2 creates `x`, match 2, from 4s, until 6s"
        );
    }

    #[test]
    fn misplaced_keys_are_errors() {
        for (fault, expected) in [
            (
                "{at: 2s, for: 1s, stall: s1}",
                "`stall` needs a failpoint, `trigger()` and `for`",
            ),
            (
                "{when: {reads_clock: any}, stall: trigger()}",
                "`stall` needs a failpoint, `trigger()` and `for`",
            ),
            (
                "{when: {reads_clock: any, site: 1}, kill: s1}",
                "`site` cannot be combined with `reads_clock`",
            ),
            (
                "{when: {reads_clock: any}, every: 2s, times: 2, for: 1s, pause: s2}",
                "`every` cannot be combined with a failpoint",
            ),
            (
                "{at: 2s, kill: trigger()}",
                "`trigger()` needs a trigger that a server fires",
            ),
            (
                "{when: {acked: 1}, isolate: trigger()}",
                "`trigger()` needs a trigger that a server fires",
            ),
            (
                "{when: {acked: 1, nth: 2}, kill: s1}",
                "`nth` cannot be combined with `acked`",
            ),
            (
                "{when: {prints: {any: x}, stage: before}, kill: s1}",
                "`stage` cannot be combined with `prints`",
            ),
            (
                "{when: {after: f1, from: 1s}, kill: s1}",
                "`from` cannot be combined with `after`",
            ),
            (
                "{when: {acked: 1, from: 2s, until: 2s}, kill: s1}",
                "`until` is not after 2s, when the trigger is armed",
            ),
            (
                "{when: {acked: 1, from: f2}, kill: s1}",
                "no earlier fault is named `f2`",
            ),
            (
                "{when: {syncs: {any: ../x}}, kill: s1}",
                "`../x` is not a path inside a server's directory",
            ),
            (
                "{when: {syncs: {any: x}, probability: 0%}, kill: s1}",
                "`0%` is out of range",
            ),
            (
                "{when: {syncs: {any: x}}, times: 2, kill: s1}",
                "the fault repeats but is never healed",
            ),
            (
                "{when: {acked: 1}, times: 2, for: 1s, pause: s2}",
                "`times` needs `every`",
            ),
        ] {
            let errors = plan(fault).expect_err(fault).errors;
            let messages: Vec<&str> = errors.iter().map(|error| error.message.as_str()).collect();
            assert_eq!(messages, [expected]);
        }
    }
}
