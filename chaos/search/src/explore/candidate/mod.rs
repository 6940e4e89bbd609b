//! The input of one run: loads, faults and a seed. Repetitions change these values, and YAML is emitted last.

pub(super) mod fault;
pub(super) mod load;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::corpus::ledger::Aim;
use super::generate::specs;
use super::generate::traffic::Volume;
use super::modes::Mode;
use super::subject::Subject;
use fault::PlannedFault;
use load::{Load, Operations};
use paxosctl_engine::fault::FaultKind;
use paxosctl_engine::fault::restart::RESTART;
use paxosctl_engine::fault::search::millis;
use paxosctl_engine::plan::{Plan, emit};
use paxosctl_engine::system::Release;
use paxosctl_engine::units::format_duration;
use paxosctl_engine::workload::Model;

/// The operations per second of the traffic that a repetition adds.
const LIGHT_RATE: f64 = 5.0;
/// A server that serves nothing costs about as much as this many operations per second.
const IDLE_RATE: f64 = 15.0;

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Candidate {
    pub workload: Model,
    pub mode: Mode,
    pub servers: u16,
    /// The number of initial members, if the cluster grows.
    pub members: Option<u16>,
    pub seed: u64,
    /// The duration of the loads.
    pub length: Duration,
    /// Empty if the user's plan has loads.
    pub loads: Vec<Load>,
    /// The duration of a light load that follows them, and its operations.
    pub extension: Duration,
    pub operations: Operations,
    pub probe: Option<Probe>,
    /// Whether the faults of the user's plan precede `faults`.
    pub has_own_faults: bool,
    /// The failing plan of an earlier search whose cluster, traffic and faults it repeats, after the signature of its finding.
    pub inherited: Option<(String, Arc<Plan>)>,
    pub faults: Vec<PlannedFault>,
    /// The longest stall of a thread, in seconds.
    pub stalls: Option<f64>,
    pub settle: Duration,
    /// Seconds per pace.
    pub pace: f64,
    pub volume: Volume,
    /// The release with which the servers start.
    pub release: Release,
    /// Whether the disks are breakable even if no fault needs that, so that file operations are observed.
    pub is_breakable: bool,
    pub is_saturating: bool,
    pub takes_shortcuts: bool,
}

/// A last light load, with the expectation that acknowledgements resume.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Probe {
    pub length: Duration,
    pub limit: Duration,
}

impl Candidate {
    /// `length` in whole milliseconds.
    pub fn rounded_length(&self) -> Duration {
        Duration::from_millis(self.length.as_nanos().div_ceil(1_000_000) as u64)
    }

    /// The duration of all traffic.
    pub fn total_length(&self) -> Duration {
        self.rounded_length() + self.extension + self.probe.map_or(Duration::ZERO, |it| it.length)
    }

    /// The names of the operator actions among the faults.
    pub fn actions(&self) -> Vec<&str> {
        Vec::from_iter(BTreeSet::from_iter(
            self.faults
                .iter()
                .filter_map(|fault| fault.spec.action_name()),
        ))
    }

    pub fn kinds(&self) -> BTreeSet<&'static FaultKind> {
        self.faults.iter().map(|fault| fault.spec.kind).collect()
    }

    /// Makes every restart start this release.
    pub fn restart_with(&mut self, release: Release) {
        for fault in &mut self.faults {
            if *fault.spec.kind == RESTART {
                fault.spec = specs::restart(fault.spec.on.clone(), release);
            }
        }
    }

    /// The pairs that it tries, each with the position of its fault.
    pub fn aims(&self) -> impl Iterator<Item = (usize, &Aim)> {
        let faults = self.faults.iter().enumerate();
        faults.filter_map(|(position, fault)| Some((position, fault.aim.as_ref()?)))
    }

    /// The pair that the plan's fault with this id tries.
    pub fn aim_of(&self, id: &str) -> Option<&Aim> {
        let mut faults = self.faults.iter();
        faults
            .find(|own| fault::fault_id(own.id) == id)?
            .aim
            .as_ref()
    }

    /// An estimate of the run's work, in operations.
    pub fn effort(&self) -> f64 {
        let rate: f64 = self.loads.iter().map(|it| it.rate).sum();
        rate * self.length.as_secs_f64()
            + IDLE_RATE * f64::from(self.servers) * self.total_length().as_secs_f64()
    }

    /// The number of faults that precede `faults` in the plan.
    pub fn own_faults(&self, subject: &Subject) -> usize {
        if self.has_own_faults {
            subject.base.faults.len()
        } else {
            0
        }
    }

    /// The plan's text after its name.
    pub fn yaml(&self, subject: &Subject) -> String {
        let mut parts = subject.parts(self);
        if let Some((_, plan)) = &self.inherited {
            parts = emit::Parts {
                system: parts.system,
                options: parts.options,
                ..emit::Parts::of(plan)
            };
        }
        parts.traffic.extend(
            self.loads
                .iter()
                .map(|load| load.yaml(Duration::ZERO, self.length)),
        );
        let light = Load::new(
            self.servers.min(5) * 2,
            LIGHT_RATE,
            None,
            self.operations.clone(),
        );
        let mut at = self.rounded_length();
        for length in [
            self.extension,
            self.probe.map_or(Duration::ZERO, |it| it.length),
        ] {
            parts
                .traffic
                .extend((!length.is_zero()).then(|| light.yaml(at, length)));
            at += length;
        }
        let mut text = format!("seed: {}\n{}", self.seed, parts.system);
        for (key, lines) in [
            ("cluster", parts.cluster),
            ("traffic", parts.traffic),
            ("faults", parts.faults),
        ] {
            text += &emit::section(key, &lines);
        }
        text += &parts.options;
        text.extend(
            self.stalls
                .map(|longest| format!("stalls: {}\n", format_duration(millis(longest)))),
        );
        text.extend(
            self.probe
                .map(|it| format!("expect: {{recovered_within: {}s}}\n", it.limit.as_secs())),
        );
        text + &format!("settle: {}s\n", self.settle.as_secs())
    }
}
