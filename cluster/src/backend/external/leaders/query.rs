//! Runs the leader query for one node, again and again or as one process that keeps running.

use std::time::Duration;

use paxosctl_engine::system::{Command, tracked_key};

use super::votes::{Answer, Effect, ProbeVote, RunState};
use crate::backend::external::host::{Exec, ExecResult, Sandbox};
use crate::backend::external::node_map::{NodeMap, OBSERVER};
use crate::clients::login::mask_output;
use crate::clock::monotonic;

/// Effectively no timeout: the command may keep running and print each change.
const NO_TIMEOUT: Duration = Duration::from_secs(1 << 30);
/// The answer of a command that keeps running, while no server leads.
const NO_LEADER: &str = "-";
/// The least time that a new run has for its first line. Otherwise it has twice the probe's startup time.
const MIN_STARTUP_LIMIT: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub(super) struct LeaderQuery {
    pub node: String,
    /// The monotonic time at which the next run is due.
    pub next_at: Duration,
    vote: ProbeVote,
    current: Option<Exec>,
    superseded: Option<Exec>,
    /// The monotonic time at which the current run began, until it has printed something.
    silent_since: Option<Duration>,
    /// The monotonic time from which a new run has been awaited. Further restarts of servers do not extend the wait.
    awaited_since: Duration,
    /// The shortest time from the beginning of a run to its first line.
    startup: Option<Duration>,
}

impl LeaderQuery {
    pub fn new(node: String) -> LeaderQuery {
        LeaderQuery {
            node,
            next_at: Duration::ZERO,
            vote: ProbeVote::default(),
            current: None,
            superseded: None,
            silent_since: None,
            awaited_since: Duration::ZERO,
            startup: None,
        }
    }

    pub fn vote(&self) -> &ProbeVote {
        &self.vote
    }

    /// Discards the answer and starts the command anew. A command that keeps running prints only changes, and after a power
    /// loss it might wait forever.
    pub fn reset(&mut self, sandbox: &mut Sandbox) {
        self.vote.reset();
        self.restart(sandbox);
        kill(&mut self.superseded, sandbox);
    }

    /// Starts a new run beside the current one. Only the new run may vote for the server that has `restarted`.
    pub fn supersede(&mut self, restarted: Option<&str>, sandbox: &mut Sandbox) {
        if self.superseded.is_none() {
            (self.superseded, self.awaited_since) = (self.current.take(), monotonic());
        }
        if self.superseded.is_some() {
            self.vote.supersede(restarted);
            self.restart(sandbox);
        }
    }

    fn restart(&mut self, sandbox: &mut Sandbox) {
        kill(&mut self.current, sandbox);
        self.next_at = Duration::ZERO;
    }

    fn is_overdue(&self) -> bool {
        let limit = MIN_STARTUP_LIMIT.max(self.startup.unwrap_or_default() * 2);
        self.silent_since.is_some() && monotonic() > self.awaited_since + limit
    }

    /// Starts the command when it is due and parses its output. Returns a description of any new result.
    pub fn poll(
        &mut self,
        command: &Command,
        sandbox: &mut Sandbox,
        map: &NodeMap,
        pause: Duration,
    ) -> Option<String> {
        if let Some(batch) = Batch::read(&mut self.superseded, sandbox)
            && self.vote.read_superseded(batch.answers(map), batch.state()) == Effect::Restart
        {
            self.awaited_since = monotonic();
            self.restart(sandbox);
        }
        let Some(batch) = Batch::read(&mut self.current, sandbox) else {
            if monotonic() < self.next_at {
                return None;
            }
            (self.next_at, self.silent_since) = (monotonic() + pause, Some(monotonic()));
            self.vote.start_run();
            let exec = start(command, &self.node, sandbox, map);
            return exec.map(|exec| self.current = Some(exec)).err();
        };
        if batch.done.is_some() {
            self.next_at = monotonic() + pause;
        }
        if let Some(since) = self.silent_since.take_if(|_| !batch.lines.is_empty()) {
            let startup = monotonic().saturating_sub(since);
            self.startup = Some(self.startup.map_or(startup, |it| it.min(startup)));
        }
        let mut answers = batch.answers(map);
        // Silence, too, may be the probe's way to say "no leader".
        answers.extend((self.superseded.is_some() && self.is_overdue()).then_some(Answer::Other));
        if self.vote.read_current(answers, batch.state()) == Effect::Restart {
            self.restart(sandbox);
        }
        if !self.vote.has_superseded() {
            kill(&mut self.superseded, sandbox);
        }
        let line = batch.lines.last().map(|it| mask_output(it));
        match batch.done {
            Some(done) if !done.is_well() => Some(format!(
                "the leader query failed ({}): {}",
                done.status,
                line.unwrap_or_default()
            )),
            Some(_) if self.silent_since.is_some() => {
                Some("the leader query printed nothing".into())
            }
            _ => line.map(|line| format!("the leader query printed `{line}`")),
        }
    }
}

/// The output of a run since the last poll.
struct Batch {
    /// Not masked, and not empty.
    lines: Vec<String>,
    done: Option<ExecResult>,
}

impl Batch {
    /// Also clears `run` if it has exited.
    fn read(run: &mut Option<Exec>, sandbox: &mut Sandbox) -> Option<Batch> {
        let exec = run.as_mut()?;
        let done = exec.try_wait(sandbox);
        let mut lines = match &done {
            Some(done) => vec![done.answer.clone()],
            None => exec.take_lines(),
        };
        lines.retain(|it| !it.is_empty());
        if done.is_some() {
            *run = None;
        }
        Some(Batch { lines, done })
    }

    fn answers(&self, map: &NodeMap) -> Vec<Answer> {
        let parse = |line: &String| match map.resolve_server(line) {
            Some(server) => Answer::Server(server),
            None if line == NO_LEADER => Answer::NoLeader,
            None => Answer::Other,
        };
        self.lines.iter().map(parse).collect()
    }

    fn state(&self) -> RunState {
        match &self.done {
            None => RunState::Running,
            Some(done) if done.is_well() => RunState::Succeeded,
            Some(_) => RunState::Failed,
        }
    }
}

fn kill(run: &mut Option<Exec>, sandbox: &mut Sandbox) {
    if let Some(exec) = run.take() {
        exec.kill(sandbox);
    }
}

fn start(
    command: &Command,
    node: &str,
    sandbox: &mut Sandbox,
    map: &NodeMap,
) -> Result<Exec, String> {
    let key = tracked_key(&map.description, map.workload);
    let program = map.leader_probe(command, node, OBSERVER, key)?;
    Exec::start(sandbox, NO_TIMEOUT, false, program).map_err(|error| error.to_string())
}
