//! Checks with a real kill whether a failure needs a power cut at all.
//!
//! Every crash state is tried on a rebooted host, which has a new boot id and an empty `/tmp`. A failure there proves nothing
//! about a plain kill, even if no data is lost. The hosts of the recorded run are therefore kept: their servers are killed with
//! SIGKILL, and restarted in place on the files that they had at the moment in question.

use std::path::Path;
use std::time::Duration;

use paxosctl_hosts::DiskSnapshot;

use super::crash_states::{CrashPoint, SurvivingState};
use super::explore::{Cause, CrashFinding};
use super::recover::{CrashContext, RecoveryTester, SEQUELS, Sequel};
use crate::backend::external::SmokeCluster;
use crate::exit::Failure;

/// Decides the cause of the failures that lose no data, as far as the hosts of the recorded run can tell.
///
/// # Errors
/// The machine refuses, or the user interrupts.
pub fn check_kills(
    context: CrashContext,
    mut hosts: SmokeCluster,
    found: &mut [CrashFinding],
    dir: &Path,
) -> Result<(), Failure> {
    let is_open = |found: &CrashFinding| found.cause == Cause::Restart && !found.in_recovery;
    if !found.iter().any(is_open) {
        return Ok(());
    }
    let last = CrashPoint::at(&context.acked.recorded.disks, usize::MAX);
    let last = last.apply(&SurvivingState::All).disks;
    let mut tester = RecoveryTester::new(context, &dir.join("kill"));
    let after_reboot = tester.test(&last, Duration::MAX)?;
    let (first, later) = SEQUELS.split_at(1);
    // The servers were killed when the run ended, and their files are untouched.
    let untouched = tester.test_restart(&mut hosts, first[0], Duration::MAX)?;
    let mut kind_after = |sequels: &[Sequel], disks: &[DiskSnapshot], before: Duration| {
        for &sequel in sequels {
            hosts.swap_files(disks)?;
            if let Some(failure) = tester.test_restart(&mut hosts, sequel, before)? {
                return Ok(Some(failure.kind));
            }
        }
        Ok::<_, Failure>(None)
    };
    let after_kill = match untouched {
        Some(failure) => Some(failure.kind),
        None => {
            let kind = kind_after(later, &last, Duration::MAX)?;
            // If what passed on the untouched files fails too, the exchange breaks the servers, and decides nothing.
            if kind.is_some() && kind_after(first, &last, Duration::MAX)?.is_some() {
                return Ok(hosts.swap_files(&last)?);
            }
            kind
        }
    };
    let mut kind_on = |disks: &[DiskSnapshot], before| kind_after(&SEQUELS, disks, before);
    for found in found.iter_mut().filter(|found| is_open(found)) {
        let kind = Some(&found.failure.kind);
        found.cause = match (after_kill.as_ref(), &after_reboot) {
            (killed @ Some(_), _) if killed == kind => Cause::Kill,
            (None, Some(failure)) if Some(&failure.kind) == kind => Cause::Reboot,
            // Either the last state fails in another way, or the servers keep data outside their disks, which cannot be rewound.
            (Some(_), _) | (None, Some(_)) => Cause::Restart,
            (None, None) if kind_on(&found.disks, found.before)?.as_ref() != kind => Cause::Reboot,
            // A control: exchanging the files under a running host must not be what breaks the servers.
            (None, None) if kind_on(&last, Duration::MAX)?.is_none() => Cause::Kill,
            (None, None) => Cause::Restart,
        };
    }
    // The run's directory shows the files as the recording left them.
    Ok(hosts.swap_files(&last)?)
}
