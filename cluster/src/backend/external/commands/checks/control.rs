//! The control of a failed check: the same command without anything that the run has produced.
//!
//! It runs in a twin of the check's host, alone in a network. The twin's directories are below a root of their own, where those
//! of the nodes are empty and those of the commands are as they were before the load.

use std::ffi::OsString;

use paxosctl_hosts::Network;

use super::files::Files;
use super::junit::Report;
use super::snapshot::Listing;
use super::symptom::Symptom;
use crate::backend::external::commands::execution::Invocation;
use crate::backend::external::commands::workspace::private_dirs;
use crate::backend::external::error::StartError;
use crate::backend::external::host::Exec;
use crate::backend::external::node_map::{ControlDir, NodeMap};
use crate::backend::external::server::Server;

/// The fields are dropped in their order, so the host ends before its directories are removed.
#[derive(Debug)]
pub(super) struct Control {
    /// The running command, with the listing from before it.
    execution: Option<(Exec, Listing)>,
    /// The symptom of the previous execution.
    previous: Option<Symptom>,
    host: Server,
    map: NodeMap,
    _dir: ControlDir,
}

impl Control {
    /// Creates a twin of `original` with the entries of `listing`.
    ///
    /// # Errors
    /// The host cannot be created.
    pub fn new(
        original: &Server,
        run: &NodeMap,
        files: &Files,
        listing: &Listing,
    ) -> Result<Control, StartError> {
        let (map, dir) = run.for_control()?;
        files.copy(listing, run.root(), map.root());
        let host = Server::with_spec(
            &original.name,
            original.spec.clone(),
            &map,
            &Network::start(0)?,
        )?;
        Ok(Control {
            execution: None,
            previous: None,
            host,
            map,
            _dir: dir,
        })
    }

    /// Starts the command. `sdk_env` is the original's, since a failure may print its environment. The control cannot write the
    /// run's file of assertions that it names.
    ///
    /// # Errors
    /// The command cannot start.
    pub fn start(
        &mut self,
        invocation: Invocation,
        sdk_env: &[(OsString, OsString)],
    ) -> Result<(), StartError> {
        let before = list(&self.host, &self.map);
        self.execution = Some((
            invocation.start(&mut self.host, &self.map, sdk_env)?,
            before,
        ));
        Ok(())
    }

    /// The symptom of the latest execution that printed something.
    pub fn symptom(&self) -> Option<&Symptom> {
        self.previous.as_ref()
    }

    /// Whether the command has failed with this symptom, once it has ended.
    pub fn reproduces(&mut self, symptom: &Symptom) -> Option<bool> {
        let (exec, before) = self.execution.as_mut()?;
        let status = exec.try_wait(&mut self.host.sandbox)?.status;
        let as_original = |text: &String| ControlDir::as_original(text);
        let report = Report::read(&list(&self.host, &self.map), before);
        let tests = Vec::from_iter(report.failed_tests.iter().map(as_original));
        let output = as_original(&exec.output().join("\n"));
        let Some(own) = Symptom::new(&status, &output, &tests) else {
            return Some(false);
        };
        let mut previous = self.previous.iter();
        let is_same = own == *symptom || previous.any(|first| symptom.is_shown_by(first, &own));
        self.previous = Some(own);
        Some(is_same)
    }
}

/// Lists the files that commands have written in the control's host.
fn list(host: &Server, map: &NodeMap) -> Listing {
    let private = private_dirs(host, map).into_iter().map(|dir| dir.written);
    Listing::of([map.shared_dir()].into_iter().chain(private))
}
