//! Sidecar services (`beside:`). Faults affect them where they name them, and they are not under test. A sidecar that
//! fails is restarted; one that a fault terminated stays down until the fault heals.

use std::fs;
use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::fault::partition::PARTITION;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::system::{ReadinessProbe, RestartPolicy, SidecarLifetime};
use paxosctl_hosts::Network;

use super::Server;
use super::exits::UnexpectedExit;
use super::readiness::Prober;
use super::restart_policy::Restarts;
use crate::backend::external::error::StartError;
use crate::backend::external::node_map::NodeMap;
use crate::clock::monotonic;
use crate::output::note;

/// Delay before a failed sidecar is restarted.
const RESTART_DELAY: Duration = Duration::from_secs(1);
/// Number of failures at startup, while no other node is still starting, at which a sidecar is given up unless its
/// restart policy allows more.
const MAX_FAILURES: u32 = 3;
/// Time after which a sidecar that neither exits nor listens counts as ready. The second value is for `runs: always`.
const ASSUME_READY_AFTER: [Duration; 2] = [Duration::from_secs(30), Duration::from_secs(1)];
/// Marker file written when a sidecar exits successfully, so that it is not run again over the servers' stored data.
const DONE_FILE: &str = "done";

/// A sidecar service and its startup state.
#[derive(Debug)]
pub struct Sidecar {
    pub server: Server,
    runs: Option<SidecarLifetime>,
    state: SidecarState,
    failures: u32,
    restarts: Restarts,
    /// Whether an exit after startup was reported. A crash loop gets one warning.
    has_reported_exit: bool,
    /// Whether a healing fault started it again, and it has not been reported as ready since.
    is_recovering: bool,
    /// Whether it exited by itself after startup, and has not been ready since.
    has_exited: bool,
}

#[derive(Debug)]
enum SidecarState {
    /// To be started at this time, once its dependencies are up.
    Due(Duration),
    Starting(Box<Prober>),
    Ready,
    /// Runs without having passed its health check.
    Unhealthy,
    Done,
    /// Failed after startup, and its restart policy leaves it down.
    Failed,
    /// Terminated by a fault.
    Down {
        was_healthy: bool,
    },
}

/// A warning if running sidecars bridge a partition of the plan: a failover manager would not notice it. A partition
/// that names some sidecar shows that its author has thought of them, and the end of a call may be a sidecar.
pub fn partition_warning(plan: &Plan, sidecars: &[Sidecar]) -> Option<String> {
    let running = sidecars
        .iter()
        .filter(|sidecar| !matches!(sidecar.state, SidecarState::Done));
    let names: Vec<&str> = running
        .map(|sidecar| sidecar.server.name.as_str())
        .collect();
    let mut partitions = plan
        .faults
        .iter()
        .filter(|fault| *fault.spec.kind == PARTITION && !fault.spec.on.uses_call());
    let first = names.first()?;
    partitions.find(|fault| !fault.spec.names_node(&|node| names.contains(&node)))?;
    Some(format!(
        "warning: sidecars ({}) reach both sides of a partition that does not name them; put them into a group, as in \"s1 | rest,{first}\", or use `isolate`",
        names.join(", ")
    ))
}

impl Sidecar {
    /// Creates the sidecar's directory and host.
    pub fn new(
        name: &str,
        runs: Option<SidecarLifetime>,
        map: &NodeMap,
        network: &Network,
    ) -> Result<Sidecar, StartError> {
        let server = Server::new(name, map, network)?;
        Ok(Sidecar {
            restarts: Restarts::new(server.spec.options.restart_policy),
            server,
            runs,
            state: SidecarState::Due(Duration::ZERO),
            failures: 0,
            has_reported_exit: false,
            is_recovering: false,
            has_exited: false,
        })
    }

    /// Records that the servers start from the data of an earlier run.
    pub fn mark_recovering(&mut self, map: &NodeMap) {
        self.server.mark_recovering();
        if self.runs == Some(SidecarLifetime::Once)
            || map.dir(&self.server.name).join(DONE_FILE).exists()
        {
            self.state = SidecarState::Done;
        }
    }

    /// Keeps a running sidecar from being restarted when a fault terminates it.
    pub fn hold_down(&mut self) {
        if self.server.is_up(None) {
            let was_healthy = !matches!(self.state, SidecarState::Unhealthy);
            (self.state, self.is_recovering) = (SidecarState::Down { was_healthy }, false);
        }
    }

    /// Starts the sidecar again after a fault. Returns its PID.
    ///
    /// # Errors
    /// The sidecar cannot be started.
    pub fn restart(&mut self, map: &NodeMap, network: &Network) -> Result<u32, StartError> {
        self.server.renew_host(map, network)?;
        self.server.sandbox.reset();
        self.server.clear_image_tmpfs();
        let pids = self.server.launch(map, None)?;
        self.state = match self.state {
            // Its health check failed before the fault too, so do not wait for it.
            SidecarState::Down { was_healthy: false } => SidecarState::Unhealthy,
            _ => SidecarState::Starting(Prober::at_startup(&self.server, map).into()),
        };
        // It was running when the fault struck, so there is no need to wait and see whether it exits.
        self.runs = Some(SidecarLifetime::Always);
        self.is_recovering = true;
        Ok(pids.first().map_or(0, |pid| pid.as_raw() as u32))
    }

    pub fn is_recovering(&self) -> bool {
        self.is_recovering
    }

    /// Whether the sidecar has become ready since a fault restarted it. True only once per restart.
    pub fn take_recovered(&mut self) -> bool {
        self.is_ready() && std::mem::take(&mut self.is_recovering)
    }

    /// Whether the sidecar is out of service for a reason other than a fault.
    pub fn has_exited(&self) -> bool {
        self.has_exited
    }

    pub fn is_done(&self) -> bool {
        matches!(self.state, SidecarState::Done)
    }

    /// Takes it for a service that keeps running, unless the description says otherwise.
    pub fn expect_to_stay(&mut self) {
        self.runs.get_or_insert(SidecarLifetime::Always);
    }

    pub fn is_started(&self) -> bool {
        !matches!(self.state, SidecarState::Due(_))
    }

    pub fn is_ready(&self) -> bool {
        !matches!(self.state, SidecarState::Due(_) | SidecarState::Starting(_))
    }

    /// The state as `ps` shows it.
    pub fn state_name(&self) -> &'static str {
        match self.state {
            SidecarState::Down { .. } => "down",
            _ if self.server.sandbox.is_paused() => "paused",
            SidecarState::Due(at) if at.is_zero() => "waiting",
            SidecarState::Due(_) => "restarting",
            SidecarState::Starting(_) => "starting",
            SidecarState::Ready => "up",
            SidecarState::Unhealthy => "unhealthy",
            SidecarState::Done => "completed",
            SidecarState::Failed => "failed",
        }
    }

    /// The reason that a started sidecar is not ready.
    pub fn not_ready_reason(&self) -> Option<&str> {
        match &self.state {
            SidecarState::Due(at) if !at.is_zero() => Some("it failed and is being restarted"),
            SidecarState::Starting(_) if self.runs == Some(SidecarLifetime::Once) => {
                Some("it has not exited yet")
            }
            SidecarState::Starting(_) if self.grace_period().is_some() => Some(
                "it has neither exited nor opened a port; if that is expected, set `restart: always` in a Compose file, or \
                 `runs: always` in the description",
            ),
            SidecarState::Starting(probe) => Some(&probe.last),
            SidecarState::Due(_)
            | SidecarState::Ready
            | SidecarState::Done
            | SidecarState::Unhealthy
            | SidecarState::Down { .. }
            | SidecarState::Failed => None,
        }
    }

    /// Time to wait for readiness if the description gives no readiness probe.
    fn grace_period(&self) -> Option<Duration> {
        let has_default_probe = self.server.spec.ready == [ReadinessProbe::Listens];
        has_default_probe
            .then_some(ASSUME_READY_AFTER[usize::from(self.runs == Some(SidecarLifetime::Always))])
    }

    /// Whether it is starting and has never exited.
    pub fn is_on_first_start(&self) -> bool {
        matches!(self.state, SidecarState::Starting(_)) && self.server.restarts == 0
    }

    /// Advances the sidecar while the cluster starts. Returns its exit once it has failed too often. Failures do not
    /// count while `others_progress`.
    ///
    /// # Errors
    /// The sidecar cannot be started.
    pub fn advance_startup(
        &mut self,
        map: &NodeMap,
        others_progress: bool,
    ) -> Result<Option<UnexpectedExit>, StartError> {
        let Some(ended) = self.step(map)? else {
            return Ok(None);
        };
        self.failures += u32::from(!others_progress);
        let by_policy = self
            .restarts
            .after_exit(&ended.status, monotonic(), others_progress);
        Ok((by_policy.is_none() && self.failures >= MAX_FAILURES).then_some(ended))
    }

    /// Advances the sidecar of a running cluster. It is restarted after a failure, unless its restart policy forbids it.
    ///
    /// # Errors
    /// The sidecar cannot be started.
    pub fn advance(&mut self, map: &NodeMap) -> Result<(), StartError> {
        let was_ready = matches!(self.state, SidecarState::Ready);
        let ended = self.step(map)?;
        // A job ends successfully by design.
        let is_service = match self.runs {
            Some(runs) => runs == SidecarLifetime::Always,
            None => self.grace_period().is_none(),
        };
        self.has_exited = match self.state {
            SidecarState::Ready | SidecarState::Unhealthy => false,
            SidecarState::Done => is_service && (was_ready || self.has_exited),
            _ => self.has_exited || ended.is_some(),
        };
        if let Some(ended) = ended {
            if !std::mem::replace(&mut self.has_reported_exit, true) {
                let (name, status) = (&self.server.name, &ended.status);
                note(&format!(
                    "warning: the sidecar {name} exited ({status}); the servers are not blamed for an outage that it may cause"
                ));
            }
            let restarts = u32::try_from(self.server.restarts).unwrap_or(u32::MAX);
            let policy = self.server.spec.options.restart_policy;
            if policy.is_some_and(|policy| !policy.allows(true, restarts)) {
                self.state = SidecarState::Failed;
            }
        }
        Ok(())
    }

    /// Starts the sidecar if it is due, and updates its state. If it has failed, schedules a restart and returns its
    /// exit.
    fn step(&mut self, map: &NodeMap) -> Result<Option<UnexpectedExit>, StartError> {
        if let Some(ended) = self.server.pump(map).pop() {
            let is_always = self.server.spec.options.restart_policy == Some(RestartPolicy::Always);
            if ended.status.is_success() && !(is_always && map.has_had_fault) {
                let done = map.dir(&self.server.name).join(DONE_FILE);
                self.state = SidecarState::Done;
                return fs::write(&done, "")
                    .map(|()| None)
                    .map_err(|error| StartError::File(done, error));
            }
            self.state = SidecarState::Due(monotonic() + RESTART_DELAY);
            return Ok(Some(ended));
        }
        if self.server.sandbox.is_paused() {
            return Ok(None);
        }
        let grace = self.grace_period();
        match &mut self.state {
            SidecarState::Due(at) if monotonic() >= *at && self.server.prepare(map)? => {
                if !at.is_zero() && self.server.rootfs.is_some() {
                    // A container's other processes do not outlive its main process.
                    self.server.signal(None, Signal::SIGKILL);
                }
                *at = monotonic() + RESTART_DELAY;
                // Files of other users stay: a service keeps its host.
                self.server.clear_image_tmpfs();
                self.server.launch(map, None)?;
                self.state = SidecarState::Starting(Prober::at_startup(&self.server, map).into());
            }
            SidecarState::Starting(probe) if self.runs != Some(SidecarLifetime::Once) => {
                let is_over =
                    grace.is_some_and(|grace| monotonic() > self.server.started_at + grace);
                if (is_over && self.server.hooks.are_done()) || probe.poll(&mut self.server, map) {
                    self.state = SidecarState::Ready;
                } else if grace.is_none()
                    && probe
                        .gate
                        .is_some_and(|gate| gate.gives_up_on(&self.server))
                {
                    let (name, reason) = (&self.server.name, &probe.last);
                    let note = format!(
                        "{name} is unhealthy ({reason}); no node waits for it, so the startup continues"
                    );
                    self.server.notes.push(note);
                    self.state = SidecarState::Unhealthy;
                }
            }
            SidecarState::Due(_)
            | SidecarState::Starting(_)
            | SidecarState::Ready
            | SidecarState::Done
            | SidecarState::Unhealthy
            | SidecarState::Down { .. }
            | SidecarState::Failed => {}
        }
        Ok(None)
    }
}
