//! Runs the setup commands: those with `after` between the roles, and the others once all servers are ready.

use std::time::Duration;

use paxosctl_engine::system::CommandRole;

use super::InitialData;
use crate::backend::external::ExternalBackend;
use crate::backend::external::error::StartError;
use crate::backend::external::nodes::Startup;
use crate::backend::external::startup_progress::{NotReadyInfo, ProgressReporter};
use crate::clock::monotonic;

const LATE_SETUP_HELP: &str = "`setup` has not run yet, because it waits for all servers. If this node needs its result, \
    name the role that it must follow, and that this node waits for: setup: {run: \"…\", after: db}";

impl ExternalBackend {
    /// Begins the setup command that the startup has made due, or collects the one that is running.
    ///
    /// # Errors
    /// The command fails.
    pub(super) fn advance_early_setup(&mut self, startup: &mut Startup) -> Result<(), StartError> {
        if self.nodes.order().setups().is_empty() {
            return Ok(());
        }
        self.commands
            .pump(&mut self.nodes, &self.faults, &mut self.journal);
        let is_new = startup.begin_setup_command(&self.nodes).is_some();
        let mut commands = self.commands.setup_commands().into_iter();
        let running =
            commands.find(|(_, name)| startup.running_setup_command() == Some(name.as_str()));
        let Some((index, name)) = running else {
            return Ok(());
        };
        if is_new {
            self.commands
                .begin_setup(index, &mut self.nodes, &mut self.journal);
        }
        if self.has_setup_succeeded(index, &name)? {
            startup.end_setup_command();
        }
        Ok(())
    }

    /// Runs the setup commands without `after` in their order, once a template's system has signalled that it is ready.
    ///
    /// # Errors
    /// One of them fails.
    pub(super) fn run_setup(&mut self, progress: &mut ProgressReporter) -> Result<(), StartError> {
        self.await_setup_signal(progress)?;
        let mut commands = self.commands.setup_commands();
        let early = self.nodes.order().setups();
        commands.retain(|(_, name)| early.iter().all(|setup| setup.command != *name));
        for (index, name) in commands {
            progress.reset();
            self.commands
                .begin_setup(index, &mut self.nodes, &mut self.journal);
            while !self.has_setup_succeeded(index, &name)? {
                let awaited = format!("the setup command {name}");
                progress.report_if_due(|| vec![NotReadyInfo::new(&awaited, "it is running")]);
                self.wait_while_starting()?;
                self.nodes.check_alive()?;
            }
        }
        Ok(())
    }

    /// # Errors
    /// The command has failed.
    fn has_setup_succeeded(&self, index: usize, name: &str) -> Result<bool, StartError> {
        match self.commands.setup_result(index) {
            Some(Err(failure)) => Err(StartError::NotReady {
                what: format!("the setup command {name} failed ({})", failure.status),
                why: "that is a fault of the test, not of the system".to_owned(),
                within: Duration::ZERO,
                last_lines: failure.output.clone(),
            }),
            result => Ok(result.is_some()),
        }
    }

    /// Adds a hint to the failure of a node that may have needed a setup command which was yet to run.
    pub(super) fn with_setup_help(&self, mut error: StartError, data: InitialData) -> StartError {
        let description = self.nodes.description();
        let mut commands = description.commands.named.iter();
        let may_help = data == InitialData::Empty
            && description.roles().len() + description.sidecars.len() > 1
            && commands.any(|own| own.role == CommandRole::Setup && own.settings.after.is_empty());
        match &mut error {
            StartError::Ended { help, .. } if may_help => {
                help.get_or_insert(LATE_SETUP_HELP);
            }
            StartError::NotReady { why, .. } if may_help => {
                *why = format!("{why}; {LATE_SETUP_HELP}");
            }
            _ => {}
        }
        error
    }

    fn await_setup_signal(&mut self, progress: &mut ProgressReporter) -> Result<(), StartError> {
        let templates = self.nodes.description().commands.templates.as_ref();
        if !templates.is_some_and(|templates| templates.awaits_signal) {
            return Ok(());
        }
        let (began, within) = (monotonic(), self.nodes.description().servers.ready_within);
        let reason = "no program has written it to $ANTITHESIS_OUTPUT_DIR/sdk.jsonl";
        progress.reset();
        while !self.monitors.has_setup_signal() {
            if monotonic() > began + within {
                return Err(StartError::NotReady {
                    what: "`setup_complete` was not signalled".to_owned(),
                    why: format!(
                        "{reason}; if none does, add `setup_complete: false` to `templates`"
                    ),
                    within,
                    last_lines: Vec::new(),
                });
            }
            progress.report_if_due(|| vec![NotReadyInfo::new("`setup_complete`", reason)]);
            self.wait_while_starting()?;
            self.nodes.check_alive()?;
        }
        Ok(())
    }
}
