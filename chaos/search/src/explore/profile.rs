//! The results of calibration. Generators only read them.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::modes::Mode;
use super::review::saturation::WriteLimit;
use super::subject::Subject;
use super::timing::Timing;
use paxosctl_engine::fault::FaultKind;
use paxosctl_engine::plan::DiskKind;
use paxosctl_engine::workload::Model;

#[derive(Debug)]
pub(super) struct Profile {
    pub subject: Subject,
    seed: u64,
    /// The fault kinds that the search combines.
    pub kinds: BTreeSet<&'static FaultKind>,
    /// The claimed kinds that only sweeps of calls inject.
    pub call_kinds: BTreeSet<&'static FaultKind>,
    /// The workloads and cluster sizes that passed without faults. The first of each is the default.
    pub workloads: Vec<Model>,
    pub sizes: Vec<u16>,
    /// The optional modes that passed without faults.
    pub modes: Vec<Mode>,
    pub uses_cas: bool,
    /// The traffic without faults that a run needs for a progress notification to arrive.
    pub notification_wait: Duration,
    pub timing: Timing,
    pub write_limit: WriteLimit,
    /// Whether the system works on breakable disks; `None` until that is known.
    pub has_disks: Option<bool>,
    pub can_upgrade: bool,
}

impl Profile {
    pub fn new(subject: Subject, seed: u64, failover: Option<Duration>) -> Profile {
        Profile {
            kinds: BTreeSet::new(),
            call_kinds: BTreeSet::new(),
            workloads: subject.workloads[..1].to_vec(),
            sizes: subject.sizes[..1].to_vec(),
            modes: Vec::new(),
            uses_cas: true,
            notification_wait: Duration::ZERO,
            timing: Timing {
                own_settle: subject.base.settle,
                after_crash: failover,
                is_given: failover.is_some(),
                is_single_server: subject.sizes[0] == 1,
                start_limit: subject.start_limit(),
                ..Timing::default()
            },
            write_limit: WriteLimit::new(subject.is_simulated),
            has_disks: (!subject.is_observable()
                || subject.base.cluster.disk == Some(DiskKind::Plain))
            .then_some(false),
            can_upgrade: !subject.upgradable(subject.sizes[0]).is_empty(),
            subject,
            seed,
        }
    }

    /// The smallest cluster that has passed and allows a fault, unless that is the default.
    pub fn smallest_size(&self) -> Option<u16> {
        let smaller = self
            .sizes
            .iter()
            .copied()
            .filter(|size| *size < self.sizes[0]);
        smaller
            .filter(|size| !self.kinds_at(*size).is_empty())
            .min()
    }

    pub fn workloads_with_modes(&self) -> Vec<(Model, Mode)> {
        let with_modes = |&model| (self.modes_of(model).into_iter()).map(move |mode| (model, mode));
        self.workloads.iter().flat_map(with_modes).collect()
    }

    /// An independent random stream for each trial, so that a plan does not depend on the order of the runs.
    pub fn rng(&self, trial_name: &str) -> ChaCha8Rng {
        let mut rng = ChaCha8Rng::seed_from_u64(self.seed);
        rng.set_stream(crc32c::crc32c(trial_name.as_bytes()).into());
        rng
    }
}
