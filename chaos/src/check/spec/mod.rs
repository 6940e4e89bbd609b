//! Declares each check once. Plans, verdicts, searches and reports identify a check by its [`CheckId`], and classify it by its
//! [`CheckSpec`].

mod reasons;
mod table;

pub(crate) use reasons::Overload;
pub use reasons::ReasonCode;
pub use table::CheckId;

#[derive(Debug)]
pub struct CheckSpec {
    pub id: CheckId,
    /// The name in plans and JSON.
    pub name: &'static str,
    /// The property that holds if the check passes.
    pub title: &'static str,
    expected_by: ExpectedBy,
    pub subject: Subject,
    pub timing: Timing,
    tags: &'static [Tag],
}

/// The plans that may list a check in `expect.violated`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ExpectedBy {
    Chat,
    External,
    Any,
    Never,
}

/// What a check examines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subject {
    /// The data that clients see.
    Data,
    /// That data, in the order of each session.
    Sessions,
    /// The promises, acceptances and choices of the chat's servers. Clients play no part.
    Protocol,
    /// That servers keep running, and recover after healing.
    Health,
    /// The system's own assertions.
    Assertions,
    /// A requirement that the plan adds.
    Expectation,
    /// The test itself. Such a check is never violated.
    Harness,
}

/// The way in which slowness can violate a check, which determines its time limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Timing {
    /// No waiting undoes a violation.
    Untimed,
    /// Servers must be ready within the limit on convergence.
    Readiness,
    /// Replicas may lag until the limit on convergence, if the claim allows stale reads.
    Lag,
    /// Digests may differ until the limit on convergence, under every claim.
    Digests,
    /// Watches may lag until `settle` is over, under every claim.
    Watches,
    /// A command may be retried until `settle` is over.
    Retries,
    /// `expect.recovered_within`
    Recovery,
    /// `expect.unavailable`
    Outage,
    /// `expect.ack_latency`
    AckLatency,
    /// `expect.stable_latency`
    StableLatency,
    /// Requests must be served before they time out.
    Service,
    /// An event must occur by a time that follows from the plan.
    Scripted,
    /// Like `Scripted` if the claim allows stale reads, and untimed otherwise.
    ScriptedRead,
    /// A program may exit if its own work misses a deadline.
    Watchdog,
}

impl Timing {
    /// Whether a longer outage can violate the check.
    pub(crate) fn limits_outages(self) -> bool {
        matches!(
            self,
            Timing::Outage
                | Timing::Recovery
                | Timing::Service
                | Timing::AckLatency
                | Timing::StableLatency
        )
    }
}

/// A property that few checks have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tag {
    /// A violation is lost data, which reports put first.
    Loss,
    StaleRead,
    Duplicate,
    /// A diverged replica violates the check as a stale read does.
    ShowsDivergence,
    /// Its messages cite a line of the plan.
    CitesPlanLine,
    /// The name means nothing without the title.
    OpaqueName,
    /// An expected violation counts only if this check is decided.
    Precondition,
    /// A harsher plan can violate it on a correct system, as is true of every expectation.
    PlanSensitive,
    /// It examines the disks after the run, and not the history.
    AfterRun,
}

impl CheckId {
    pub fn spec(self) -> &'static CheckSpec {
        table::CHECKS.get(self as usize).unwrap_or(&table::COMMAND)
    }

    /// The name in plans and JSON.
    pub fn name(self) -> &'static str {
        self.spec().name
    }
}

impl AsRef<str> for CheckId {
    fn as_ref(&self) -> &str {
        self.name()
    }
}

impl CheckSpec {
    pub fn named(name: &str) -> &'static CheckSpec {
        CheckId::named(name).spec()
    }

    /// The built-in checks.
    pub fn all() -> impl Iterator<Item = &'static CheckSpec> {
        table::CHECKS.iter()
    }

    /// The names that `expect.violated` accepts for the chat, or for any other system.
    pub fn expectable(is_chat: bool) -> Vec<&'static str> {
        let own = if is_chat {
            ExpectedBy::Chat
        } else {
            ExpectedBy::External
        };
        let specs = table::CHECKS
            .iter()
            .filter(|it| [own, ExpectedBy::Any].contains(&it.expected_by));
        specs.map(|spec| spec.name).collect()
    }

    /// The checks with this timing. Latencies are in the order p50, p95, p99, max.
    pub fn timed_by(timing: Timing) -> impl Iterator<Item = CheckId> {
        let specs = table::CHECKS.iter().filter(move |it| it.timing == timing);
        specs.map(|spec| spec.id)
    }

    /// Whether the check is one of the description's commands.
    pub fn is_of_command(&self) -> bool {
        self.id == CheckId::Command
    }

    pub fn has(&self, tag: Tag) -> bool {
        self.tags.contains(&tag)
    }

    /// Whether deciding the check is evidence for the system's claim.
    pub fn is_evidence(&self) -> bool {
        matches!(
            self.subject,
            Subject::Data | Subject::Sessions | Subject::Protocol
        )
    }

    /// Whether a longer `settle` could undo a violation. `may_lag` says whether the claim allows stale reads.
    pub fn waits_for_settle(&self, may_lag: bool) -> bool {
        matches!(
            self.timing,
            Timing::Readiness | Timing::Digests | Timing::Watches | Timing::Retries
        ) || (may_lag && self.timing == Timing::Lag)
    }
}

/// The readable title of a check: `faults took effect` for `faults-bit`. `None` for an unknown name.
pub fn check_title(check: &str) -> Option<&'static str> {
    let spec = CheckSpec::named(check);
    (!spec.is_of_command()).then_some(spec.title)
}

/// `faults-bit (faults took effect)`
pub fn titled(check: &str) -> String {
    match check_title(check) {
        Some(title) => format!("{check} ({title})"),
        None => check.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::{Path, PathBuf};

    use super::*;

    #[test]
    fn names_are_unique_and_any_other_is_that_of_a_command() {
        for spec in table::CHECKS {
            assert!(std::ptr::eq(CheckSpec::named(spec.name), spec), "{spec:?}");
        }
        assert!(CheckSpec::named("charged-once").is_of_command());
        assert!(!table::CHECKS.iter().any(CheckSpec::is_of_command));
    }

    #[test]
    fn every_check_can_be_expected_to_be_violated() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let mut found = 0;
        for (dir, is_chat) in [
            ("src/chat/check", true),
            ("src/external/check", false),
            ("src/external/check/watch", false),
            ("judge/src/workloads", false),
            ("judge/src/workloads/kafka", false),
            ("src/check", true),
        ] {
            let entries = fs::read_dir(root.join(dir)).expect(dir);
            let files = entries.map(|entry| entry.expect("a file").path());
            for file in files.filter(|file| file.is_file()) {
                for name in checks_in(&file) {
                    let is_known = CheckSpec::expectable(is_chat).contains(&name.as_str());
                    // `anomalies` has an expectation of its own.
                    let is_exempt =
                        CheckSpec::named(&name).subject == Subject::Harness || name == "anomalies";
                    assert!(is_known || is_exempt, "{name} in {}", file.display());
                    found += 1;
                }
            }
        }
        assert!(found > 40, "{found}");
    }

    /// The names of the checks that a source file defines.
    fn checks_in(file: &PathBuf) -> Vec<String> {
        let text = fs::read_to_string(file).expect("a source file");
        let checks = text.split("Findings::new(").skip(1);
        let arguments = checks.filter_map(|rest| Some(rest.split_once(')')?.0));
        let names = arguments.filter_map(|text| match text.split_once("CheckId::") {
            Some((_, id)) => (table::CHECKS.iter())
                .find(|spec| format!("{:?}", spec.id) == id)
                .map(|spec| spec.name),
            None => text.split('"').nth(1),
        });
        let names = names.filter(|name| !name.is_empty());
        names.map(str::to_owned).collect()
    }
}
