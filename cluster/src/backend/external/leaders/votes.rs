//! Turns the output of a leader query's runs into one vote. This state machine does no I/O.
//!
//! Normally there is one run at a time, and its last line is the vote. After a server has restarted, that run may hold an outdated
//! view or a dead connection, so a second run supersedes it. A probe may take seconds to start, so the superseded run keeps voting
//! until the new run has a vote. That vote may date from the new run's start, so it counts only if nothing newer contradicts it.
//!
//! Meanwhile the runs may contradict each other, and their output does not show which one is right: `none` may be a banner or a
//! report of an election, and a silent run may be idle or hung. Waiting would move a fault, and guessing may hit the wrong server.
//! So the vote is *disputed*, and a fault that rests on it is not injected.

use std::collections::BTreeSet;

/// How often a new run's first vote may be rejected as outdated. Without a limit, a superseded run that keeps logging would
/// never be replaced.
const MAX_REJECTIONS: u32 = 2;

/// One line of a probe's output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    Server(String),
    NoLeader,
    /// A log line, or the probe's own word for "no leader".
    Other,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RunState {
    Running,
    Succeeded,
    Failed,
}

/// Whether the caller must kill the current run and start another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use]
pub(super) enum Effect {
    Keep,
    Restart,
}

/// The output of one run so far.
#[derive(Debug, Default)]
struct Output {
    last: Option<Answer>,
    /// The last answer that was not [`Answer::Other`].
    vote: Option<Answer>,
}

impl Output {
    /// Returns whether there was any answer. A run that fails, or exits without a vote, answers that there is no leader.
    fn read(&mut self, mut answers: Vec<Answer>, state: RunState) -> bool {
        let has_vote = self.vote.is_some() || answers.iter().any(|it| *it != Answer::Other);
        if state == RunState::Failed || (state == RunState::Succeeded && !has_vote) {
            answers.push(Answer::NoLeader);
        }
        let Some(last) = answers.last() else {
            return false;
        };
        self.last = Some(last.clone());
        let vote = answers.into_iter().rfind(|it| *it != Answer::Other);
        self.vote = vote.or(self.vote.take());
        true
    }

    fn server(&self) -> Option<&String> {
        match &self.last {
            Some(Answer::Server(server)) => Some(server),
            _ => None,
        }
    }
}

/// A run that may have read its view before some servers restarted.
#[derive(Debug)]
struct Superseded {
    output: Output,
    /// The servers for which it may not vote.
    restarted: BTreeSet<String>,
    /// Whether it has printed more than a banner since the current run began. That may be newer than the current run's first vote.
    has_answered: bool,
    /// Whether the probe exits after each vote. Its other lines are then known to be no answers.
    is_one_shot: bool,
    rejections: u32,
}

#[derive(Debug, Default)]
pub(super) struct ProbeVote {
    current: Output,
    superseded: Option<Superseded>,
    /// Whether the last run that ended was successful.
    has_succeeded: bool,
    server: Option<String>,
    is_disputed: bool,
}

impl ProbeVote {
    /// The leader according to the probe.
    pub fn server(&self) -> Option<&str> {
        self.server.as_deref()
    }

    pub fn is_disputed(&self) -> bool {
        self.is_disputed
    }

    /// Whether a superseded run is still needed.
    pub fn has_superseded(&self) -> bool {
        self.superseded.is_some()
    }

    /// Discards all runs and their answers.
    pub fn reset(&mut self) {
        *self = ProbeVote {
            has_succeeded: self.has_succeeded,
            ..ProbeVote::default()
        };
    }

    pub fn start_run(&mut self) {
        self.current = Output::default();
        if let Some(old) = &mut self.superseded {
            old.has_answered = false;
        }
    }

    /// Supersedes the current run. If there is a superseded run already, that one goes on instead.
    pub fn supersede(&mut self, restarted: Option<&str>) {
        let output = std::mem::take(&mut self.current);
        let old = self.superseded.get_or_insert_with(|| Superseded {
            is_one_shot: self.has_succeeded && output.vote.is_none(),
            output,
            restarted: BTreeSet::new(),
            has_answered: false,
            rejections: 0,
        });
        old.restarted.extend(restarted.map(str::to_owned));
    }

    pub fn read_superseded(&mut self, answers: Vec<Answer>, state: RunState) -> Effect {
        let Some(old) = &mut self.superseded else {
            return Effect::Keep;
        };
        let before = old.output.vote.clone();
        if old.output.read(answers, state) {
            old.has_answered |= old.output.vote.is_some();
            let named = old.output.server();
            self.server = named.filter(|it| !old.restarted.contains(*it)).cloned();
            let names_restarted = named.is_some() && self.server.is_none();
            let is_news = old.output.vote != before && (before.is_some() || names_restarted);
            // The run is alive, and only a run that starts after this change can confirm it.
            if is_news && state == RunState::Running {
                (self.current, self.is_disputed) = (Output::default(), false);
                return Effect::Restart;
            }
        }
        self.dispute_other_output();
        if state != RunState::Running {
            self.superseded = None;
        }
        Effect::Keep
    }

    pub fn read_current(&mut self, answers: Vec<Answer>, state: RunState) -> Effect {
        if state != RunState::Running {
            self.has_succeeded = state == RunState::Succeeded;
        }
        if !self.current.read(answers, state) {
            return Effect::Keep;
        }
        if let Some(old) = &mut self.superseded {
            if self.current.vote.is_none() {
                if old.output.server().is_none() {
                    self.server = None;
                }
                self.dispute_other_output();
                return Effect::Keep;
            }
            let may_be_outdated = old.has_answered && old.output.server() != self.current.server();
            if may_be_outdated && old.rejections < MAX_REJECTIONS {
                old.rejections += 1;
                self.is_disputed = true;
                return Effect::Restart;
            }
        }
        self.superseded = None;
        self.server = self.current.server().cloned();
        self.is_disputed = false;
        Effect::Keep
    }

    /// Disputes a superseded run's vote if the current run has printed a line that may mean "no leader".
    fn dispute_other_output(&mut self) {
        let has_vote = |old: &Superseded| old.output.server().is_some() && !old.is_one_shot;
        self.is_disputed |= self.current.last == Some(Answer::Other)
            && self.superseded.as_ref().is_some_and(has_vote);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a script of steps, each with the expected vote after its `=`. In the vote, `?` marks a dispute and `!` a restart.
    ///
    /// `new` and `old` give the lines of the current and the superseded run, where `ok` and `fail` are exits. `start` begins the
    /// next run, and `restart` supersedes the current run because of a server.
    fn check(script: &str) {
        let mut vote = ProbeVote::default();
        for step in script.split(';') {
            let (input, expected) = step.split_once('=').unwrap();
            let mut words: Vec<&str> = input.split_whitespace().collect();
            let state = match words.pop_if(|it| matches!(*it, "ok" | "fail")) {
                Some("ok") => RunState::Succeeded,
                Some(_) => RunState::Failed,
                None => RunState::Running,
            };
            let answers = words[1..].iter().map(|word| match *word {
                "-" => Answer::NoLeader,
                "s1" | "s2" | "s3" => Answer::Server((*word).into()),
                _ => Answer::Other,
            });
            let effect = match words[0] {
                "new" => vote.read_current(answers.collect(), state),
                "old" => vote.read_superseded(answers.collect(), state),
                _ => {
                    words[1..].iter().for_each(|it| vote.supersede(Some(it)));
                    vote.start_run();
                    Effect::Keep
                }
            };
            let mut actual = vote.server().unwrap_or("-").to_owned();
            actual.extend(vote.is_disputed().then_some('?'));
            if effect == Effect::Restart {
                actual.push('!');
                vote.start_run();
            }
            assert_eq!(actual, expected.trim(), "at `{step}` in `{script}`");
        }
    }

    #[test]
    fn the_last_line_of_a_single_run_is_the_vote() {
        check("new log = -; new s1 s2 = s2; new = s2; new log = -; new s1 = s1; new ok = s1");
        check("new s1 ok = s1; start = s1; new = s1; new ok = -");
        check("new s1 = s1; new fail = -; start = -; new s1 fail = -");
    }

    #[test]
    fn a_superseded_run_votes_until_the_new_run_does() {
        check("new s2 = s2; restart s1 = s2; old s3 = s3!; old - = -!; new - = -; old s2 = -");
        check("new s2 = s2; restart s1 = s2; new s3 = s3; old s2 = s3");
        check("new s2 = s2; restart s1 = s2; new fail = -");
        check("new s2 = s2; restart s1 = s2; old s3 ok = s3; new s2 = s2");
    }

    #[test]
    fn other_output_of_the_new_run_disputes_the_vote() {
        let disputed = "new s2 = s2; restart s1 = s2; new none = s2?";
        for rest in [
            "old s2 = s2?; new s2 = s2",
            "old s3 = s3!; old = s3",
            "old ok = s2?; new s1 = s1",
            "restart s3 = s2?; new - = -",
        ] {
            check(&format!("{disputed}; {rest}"));
        }
        check("restart s1 = -; new none = -; old s2 = s2?");
        check("new - = -; restart s1 = -; new none = -");
    }

    #[test]
    fn the_banner_of_a_one_shot_probe_is_no_dispute() {
        let superseded = "new s2 ok = s2; start = s2; restart s1 = s2";
        for rest in [
            "new log = -; old s2 = s2; old ok = s2; new = s2",
            "old s1 ok = -; new s2 = s2",
        ] {
            check(&format!("{superseded}; {rest}"));
        }
        check("new s2 ok = s2; start = s2; new s2 = s2; restart s1 = s2; new log = s2?");
    }

    #[test]
    fn a_vote_for_a_restarted_server_needs_a_later_run() {
        check("new s2 = s2; restart s1 = s2; old s1 = -!; old log s1 = -; new s1 = s1");
        check("new s2 = s2; restart s1 = s2; restart s3 = s2; old s3 = -!; new s2 = s2");
        check("restart s1 = -; old s1 = -!; new s1 = s1");
    }

    #[test]
    fn a_first_vote_does_not_override_later_output() {
        check("new s2 = s2; restart s1 = s2; old s2 = s2; new s3 = s2?!; new s3 = s3");
        check("new s2 = s2; restart s1 = s2; old none = -; new s2 = -?!; new s3 = s3");
        check("new s2 log = -; restart s1 = -; old none = -; new s2 = -?!");
        check("restart s1 = -; old s3 = s3; new s2 s3 = s3");
        check("restart s1 = -; old log = -; new s2 = s2");
    }

    #[test]
    fn a_run_that_keeps_logging_is_replaced_in_the_end() {
        let rejections = "old log = -; new s2 = -?!; old log = -?; new s2 = -?!";
        check(&format!(
            "new s2 = s2; restart s1 = s2; {rejections}; old log = -?; new s2 = s2"
        ));
    }
}
