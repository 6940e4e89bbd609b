//! Reports the result of crash-state exploration as a check of the run.

use std::collections::BTreeMap;

use paxosctl_engine::check::spec::CheckId;
use paxosctl_engine::saved::result::{CheckResult, Conclusion, Damage, ReasonCode, Violation};
use paxosctl_hosts::Condition;
use paxosctl_judge::workloads::Amount;
use paxosctl_text::sanitize;

use super::super::event_format::count;
use crate::crash::{Cause, CrashFinding, Exploration, FailureKind, LossTest};
use crate::redact::{mask, mask_all};

/// Maximum number of lost changes listed.
const MAX_LOSSES_LISTED: usize = 5;
/// Fewer crash states than this are inconclusive, unless there are no more.
const MIN_CRASH_STATES: usize = 50;

impl Exploration {
    /// Whether a crash state failed without a torn page.
    pub fn has_failure(&self) -> bool {
        self.findings.iter().any(|found| !found.needs_torn_page())
    }

    /// The check of whether the system recovers from every crash state. `reproduce_command` maps an index into [`Exploration::findings`] to
    /// the command that starts the system on that state.
    pub fn check(&self, reproduce_command: impl Fn(usize) -> String) -> CheckResult {
        if let Some(file) = &self.unrecorded {
            let evidence = format!(
                "a restart fails although the disk loses nothing, but the crash states lack {}, which a server wrote outside \
                 its breakable disk; put its directory into `volumes`",
                sanitize(&mask(&file.to_string_lossy()))
            );
            let conclusion = Conclusion::Inconclusive(ReasonCode::DataOutsideDisk);
            return CheckResult::new(CheckId::PowerCuts, conclusion, evidence).with_comparisons(0);
        }
        let found = self.findings.iter().enumerate();
        let (whole, torn): (Vec<_>, Vec<_>) =
            found.partition(|(_, found)| !found.needs_torn_page());
        let is_few =
            self.tried < MIN_CRASH_STATES && !self.is_exhaustive() && self.earlier_recordings == 0;
        let conclusion = if !whole.is_empty() {
            Conclusion::Violated
        } else if self.starved > 0 {
            Conclusion::Inconclusive(ReasonCode::Starved)
        } else if self.unconfirmed.is_some() {
            Conclusion::Inconclusive(ReasonCode::Unreproduced)
        } else if self.loss_test == LossTest::AnswerUnmatched {
            Conclusion::Inconclusive(ReasonCode::AnswerUnmatched)
        } else if self.loss_test != LossTest::Tested || is_few {
            Conclusion::Inconclusive(ReasonCode::FewCrashStates)
        } else {
            Conclusion::Holds
        };
        let mut summary = self.summary();
        if whole.is_empty()
            && (is_few || self.loss_test == LossTest::NotReached && !self.is_exhaustive())
        {
            summary += ": too few; allow more time with --for";
        }
        if self.flaky > 0 {
            summary += &format!("; {} failed once but did not reproduce", self.flaky);
        }
        if let Some(example) = &self.unconfirmed {
            summary +=
                &format!(", with wrong data ({example}): repeat the test with another --seed");
        }
        if self.starved > 0 {
            summary += &format!(
                "; {} timed out while the machine was overloaded: repeat the test on an idle machine",
                self.starved
            );
        }
        for (_, found) in torn {
            summary += &format!(
                "; with a torn page, which many databases assume cannot happen: {}",
                found.describe_loss()
            );
        }
        let failing: usize = whole.iter().map(|(_, found)| found.occurrences).sum();
        let tried = (self.tried + self.of_recoveries) as u64;
        let kinds = whole
            .iter()
            .map(|(_, found)| (&found.failure.kind, found.occurrences));
        let amount = Amount::new(
            failing as u64,
            "tested crash state",
            &describe_failures(kinds),
        );
        let mut damage = Damage::new(&amount.of(tried));
        damage.faults = vec!["simulated power loss".to_owned()];
        let check = CheckResult {
            violations: whole
                .into_iter()
                .map(|(number, found)| found.violation(&reproduce_command(number)))
                .collect(),
            ..CheckResult::new(CheckId::PowerCuts, conclusion, summary)
        };
        // Each crash state counts as one comparison with the acknowledged operations.
        check.with_comparisons(tried).with_damage(damage)
    }
}

impl Exploration {
    /// Formats the counts: `991 of 4250 crash states tested, plus 120 during recovery`.
    pub fn summary(&self) -> String {
        let recoveries = match self.of_recoveries {
            0 => String::new(),
            number => format!(", plus {number} during recovery"),
        };
        let all = count(self.total, "crash state");
        let more = if self.is_partial { "more than " } else { "" };
        let recordings = match self.earlier_recordings {
            0 => String::new(),
            earlier => format!(", in {} recordings", earlier + 1),
        };
        let untested = match self.loss_test {
            LossTest::Tested => None,
            LossTest::NoWrites => Some("no write was acknowledged"),
            LossTest::NotDrained => {
                return "no crash state was tested, because the recording did not drain the queue: a dequeue from an empty \
                        queue must return null, or fail with the error `empty`".to_owned();
            }
            LossTest::AnswerUnmatched => {
                return "no crash state was tested, because the `answer` pointer never matched in the recording".to_owned();
            }
            LossTest::WithinMayLose => Some("`may_lose` is longer than the recording"),
            LossTest::NotReached => Some("none of these states had to keep a write"),
        };
        let caveat = untested.map_or_else(String::new, |reason| {
            format!("; the loss of writes was NOT tested, because {reason}")
        });
        format!(
            "{} of {more}{all} tested{recoveries}{recordings}{caveat}",
            self.tried
        )
    }
}

impl CrashFinding {
    fn needs_torn_page(&self) -> bool {
        self.conditions.contains(&Condition::TornPage)
    }

    /// Describes the loss that suffices to make the system fail.
    fn describe_loss(&self) -> String {
        let several = self.disks.len() > 1;
        let missing = self.missing.iter().map(|(server, missing)| match several {
            true => format!("s{} {missing}", server + 1),
            false => missing.to_string(),
        });
        let mut missing: Vec<String> = mask_all(missing);
        let more = missing.len().saturating_sub(MAX_LOSSES_LISTED);
        missing.truncate(MAX_LOSSES_LISTED);
        if more > 0 {
            missing.push(format!("{more} more"));
        }
        let lost = match (missing.as_slice(), self.is_minimal) {
            ([], _) => self.without_loss().into(),
            ([one], true) => format!("minimal loss: {one}"),
            (several, true) => format!("minimal loss: {}", several.join(", ")),
            // Not minimized, so some of the losses may be irrelevant.
            (several, false) => format!("lost (not minimized): {}", several.join(", ")),
        };
        let when = match &self.between {
            [Some(last), Some(next)] => format!(", between the responses to `{last}` and `{next}`"),
            [Some(last), None] => format!(", after the response to `{last}`"),
            [None, Some(next)] => format!(", before the response to `{next}`"),
            [None, None] => String::new(),
        };
        let recovery = match self.in_recovery {
            true => ", during recovery from an earlier power loss",
            false => "",
        };
        sanitize(&format!("{lost}{when}{recovery}"))
    }

    /// The cause of a failure in which no data and no names are lost.
    fn without_loss(&self) -> &'static str {
        match self.cause {
            Cause::Loss => "minimal loss: a change of file permissions",
            Cause::Kill => "no power loss is needed: killing the servers is enough",
            Cause::Reboot => {
                "the disk loses nothing, but it takes a reboot (new boot id, empty /tmp): a plain kill did not reproduce it"
            }
            Cause::Restart => {
                "the disk loses nothing, and the host reboots (new boot id, empty /tmp); not confirmed with a plain kill"
            }
        }
    }

    /// A line that says under which conditions real ext4 leaves the state, if the disks lose anything.
    fn needs(&self) -> String {
        if self.cause != Cause::Loss {
            return String::new();
        }
        let conditions = self.conditions.iter().copied().map(describe);
        match conditions.collect::<Vec<_>>().join(", and ").as_str() {
            "" => "on ext4 this state needs only an idle disk\n".to_owned(),
            conditions => format!("on ext4 this state needs {conditions}\n"),
        }
    }

    fn violation(&self, reproduce_command: &str) -> Violation {
        let others = match self.occurrences - 1 {
            0 => String::new(),
            others => format!(
                "; {} with the same failure",
                count(others, "other crash state")
            ),
        };
        let mut message = format!(
            "{}: {}\n{}{others}\n{}`{reproduce_command}` starts the system on this crash state",
            self.failure.kind,
            self.failure.message,
            self.describe_loss(),
            self.needs(),
        );
        for line in &self.failure.output {
            message += &format!("\n  | {line}");
        }
        Violation {
            property: CheckId::PowerCuts.name().into(),
            message,
            ..Violation::default()
        }
    }
}

/// Says how the crash states failed, given the number of states for each kind of failure. Lost writes come first.
fn describe_failures<'a>(kinds: impl Iterator<Item = (&'a FailureKind, usize)>) -> String {
    let mut states: BTreeMap<(bool, String), usize> = BTreeMap::new();
    for (kind, number) in kinds {
        *states
            .entry((!kind.is_loss(), kind.past_tense()))
            .or_default() += number;
    }
    if states.len() == 1 {
        return states.into_keys().map(|(_, phrase)| phrase).collect();
    }
    let parts = states
        .iter()
        .map(|((_, phrase), &number)| format!("{} {phrase}", count(number, "state")));
    format!("failed: {}", parts.collect::<Vec<_>>().join(", "))
}

fn describe(condition: Condition) -> &'static str {
    match condition {
        Condition::ConcurrentCommit => {
            "a concurrent journal commit (another fsync, or the 5 s timer)"
        }
        Condition::TornWrite => "a torn multi-page write",
        Condition::EarlyWriteback => "background writeback between two writes to the file",
        Condition::PartialExtent => "a torn multi-page write inside a new extent, which is rare",
        Condition::DelayedWriteback => "writeback that is later than Linux's defaults allow",
        Condition::TornPage => "a torn page",
        _ => "other conditions",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use paxosctl_engine::saved::result::{InconclusiveCause, Outcome};

    fn outcome(tried: &Exploration) -> Outcome {
        tried.check(|_| String::new()).outcome
    }

    fn explored(tried: usize, total: usize, loss_test: LossTest) -> Exploration {
        Exploration {
            tried,
            total,
            loss_test,
            ..Exploration::default()
        }
    }

    #[test]
    fn a_pass_needs_a_state_that_could_have_lost_a_write() {
        assert_eq!(
            outcome(&explored(80, 200, LossTest::Tested)),
            Outcome::Holds
        );
        for untested in [
            LossTest::NoWrites,
            LossTest::NotDrained,
            LossTest::WithinMayLose,
            LossTest::NotReached,
        ] {
            assert_eq!(outcome(&explored(80, 200, untested)), Outcome::Inconclusive);
        }
    }

    #[test]
    fn an_unfinished_further_recording_does_not_undo_a_pass() {
        let mut further = explored(2, 90, LossTest::NotReached);
        further.include(explored(30, 30, LossTest::Tested));
        assert_eq!(outcome(&further), Outcome::Holds);
        assert_eq!(
            further.summary(),
            "32 of 120 crash states tested, in 2 recordings"
        );
    }

    #[test]
    fn wrong_data_that_does_not_repeat_prevents_a_pass() {
        let mut further = explored(80, 200, LossTest::Tested);
        further.include(Exploration {
            unconfirmed: Some("7 is missing".to_owned()),
            ..explored(30, 30, LossTest::Tested)
        });
        assert_eq!(outcome(&further), Outcome::Inconclusive);
    }

    #[test]
    fn failures_are_counted_by_kind() {
        let lost = FailureKind::Violated("lost".to_owned());
        let kinds = [(&FailureKind::NoStart, 1), (&lost, 3), (&lost, 2)];
        assert_eq!(
            describe_failures(kinds.into_iter().take(1)),
            "did not start"
        );
        assert_eq!(
            describe_failures(kinds.into_iter()),
            "failed: 5 states lost acknowledged writes, 1 state did not start"
        );
    }

    #[test]
    fn a_timeout_on_an_overloaded_machine_is_inconclusive() {
        let starved = Exploration {
            starved: 3,
            ..explored(80, 200, LossTest::Tested)
        };
        let check = starved.check(|_| String::new());
        assert_eq!(check.outcome, Outcome::Inconclusive);
        assert_eq!(check.cause, Some(InconclusiveCause::Starved));
    }
}
