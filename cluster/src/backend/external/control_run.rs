//! Repeats a run on a new cluster without its faults, to rule out a harmless cause of a failure: that only a leader serves, or that a
//! long load was restarted.

use std::path::{Path, PathBuf};
use std::time::Duration;

use paxosctl_engine::check::checker::state_tracker;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::run::{self, RunOutcome};
use paxosctl_engine::saved::history::Line;
use paxosctl_engine::saved::record::CommandSummary;
use paxosctl_hosts::remove_all;

use super::{ExternalBackend, InitialData};
use crate::interrupt::Interrupt;

/// The control's directory among those of the nodes. It is not a valid node name.
const DIR_NAME: &str = ".control-run";

/// Adds the results of the controls that a run needs to the last line of its history. `nodes` is the nodes' directory.
pub(crate) fn add_control_run(
    line: &mut Line,
    plan: &Plan,
    seed: u64,
    nodes: &Path,
    interrupt: &Interrupt,
    report: &mut dyn FnMut(&str),
) {
    let Line::End {
        interrupted: false,
        circumstances,
        ..
    } = line
    else {
        return;
    };
    let Some(summary) = circumstances.commands.as_deref_mut() else {
        return;
    };
    let mut control = Control {
        plan,
        seed,
        dir: nodes.join(DIR_NAME),
        interrupt,
        report,
    };
    control.rule_out_followers(summary);
    control.rule_out_restarts(summary);
}

struct Control<'a> {
    plan: &'a Plan,
    seed: u64,
    dir: PathBuf,
    interrupt: &'a Interrupt,
    report: &'a mut dyn FnMut(&str),
}

impl Control<'_> {
    /// Asks all peers of the servers that may be followers. If two serve side by side, the loss stands, and otherwise it is none.
    fn rule_out_followers(&mut self, summary: &mut CommandSummary) {
        let Some(services) = summary.services.as_mut().filter(|own| own.was_late) else {
            return;
        };
        let Some(index) = services.lost.iter().position(|lost| lost.may_be_follower) else {
            return;
        };
        let (layout, lost) = (self.plan.layout(), &mut services.lost[index]);
        let peers = layout
            .group_of(&lost.servers[0])
            .map(|group| group.servers.clone())
            .unwrap_or_default();
        (self.report)(
            "a server keeps failing: repeating the run without faults, to learn whether only a leader serves",
        );
        let log = self.run(
            |backend| backend.commands.ask_servers(peers.clone()),
            |backend| {
                backend
                    .nodes
                    .calls()
                    .log(backend.journal.now_us())
                    .ok_or("it has no calls")
            },
        );
        let Some(log) = log else {
            return;
        };
        let was_asked = |peer: &&String| log.of_load().any(|(kind, _)| kind.callee == **peer);
        if peers
            .iter()
            .filter(|peer| log.has_served_load(peer))
            .count()
            > 1
        {
            lost.may_be_follower = false;
            return;
        }
        // Without a second server that was asked, the doubt remains, and needs no further control.
        if let Some(restarts) = &mut summary.restarts {
            restarts.services.remove(&lost.subject());
        }
        if peers.iter().filter(was_asked).count() > 1 {
            services.lost.remove(index);
        }
    }

    fn rule_out_restarts(&mut self, summary: &mut CommandSummary) {
        let Some(restarts) = summary.restarts.as_ref().filter(|own| own.needs_control()) else {
            return;
        };
        (self.report)(
            "a command failed in a run that restarted the load: repeating the run without faults",
        );
        let control = self.run(
            |backend| backend.commands.replay_restarts(restarts),
            |backend| {
                if backend.commands.has_deviated_from_original() {
                    return Err("the load did not exit when it lost its connections");
                }
                backend.commands.summary().ok_or("it has no commands")
            },
        );
        if let Some(control) = control {
            summary.compare_with_control(&control);
        }
    }

    /// `None` if the control has failed, which it reports.
    fn run<T>(
        &mut self,
        prepare: impl FnOnce(&mut ExternalBackend),
        read: impl FnOnce(&ExternalBackend) -> Result<T, &'static str>,
    ) -> Option<T> {
        let backend = self.run_without_faults(prepare);
        let result = backend.and_then(|backend| read(&backend).map_err(String::from));
        if let Err(error) = remove_all(&self.dir) {
            (self.report)(&format!(
                "warning: {} was not removed: {error}",
                self.dir.display()
            ));
        }
        result
            .inspect_err(|cause| {
                (self.report)(&format!("warning: the run without faults failed: {cause}"))
            })
            .ok()
    }

    fn run_without_faults(
        &self,
        prepare: impl FnOnce(&mut ExternalBackend),
    ) -> Result<ExternalBackend, String> {
        // The plan keeps its faults, which also decide its length, its disks and its servers' options.
        let mut plan = self.plan.clone();
        (plan.faults_until, plan.stalls) = (Some(Duration::ZERO), None);
        let description = plan.system.description().ok_or("it has no description")?;
        let (empty, seed, stop) = (InitialData::Empty, self.seed, self.interrupt.clone());
        let mut backend = ExternalBackend::start_cluster(
            &plan,
            description,
            &self.dir,
            empty,
            seed,
            stop,
            &mut |_| {},
        )
        .map_err(|error| error.to_string())?;
        prepare(&mut backend);
        let (tracker, is_stopped) = (state_tracker(&plan), || self.interrupt.is_set());
        match run::run(
            &plan,
            seed,
            tracker,
            &mut backend,
            &mut drop,
            &mut |_| {},
            &is_stopped,
        ) {
            RunOutcome::Complete => Ok(backend),
            RunOutcome::Interrupted => Err("it was interrupted".into()),
            RunOutcome::CouldNotRun(error) => Err(error.to_string()),
        }
    }
}
