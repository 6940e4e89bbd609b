//! Starts a server or sidecar again, as a state machine that never waits.

use std::path::PathBuf;
use std::thread::{self, JoinHandle};
use std::{fs, io};

use paxosctl_engine::under_test::{NodeChange, Observation};
use paxosctl_hosts::remove_all;

use crate::backend::external::error::StartError;
use crate::backend::external::faults::Faults;
use crate::backend::external::journal::Journal;
use crate::backend::external::monitors::{Monitors, RestartScan};
use crate::backend::external::node_map::split_name;
use crate::backend::external::nodes::Nodes;
use crate::sync_util::join;

#[derive(Debug)]
pub(super) enum Restart {
    /// The first state: the previous processes may still be exiting.
    AwaitingExit,
    /// The directory of a rejoining server is being emptied.
    Wiping(JoinHandle<std::io::Result<()>>),
    /// The files outside the disk are being listed. A layer may be a copy of the whole image.
    Scanning(RestartScan),
    /// The `prepare` commands are running.
    Preparing,
}

/// The result of advancing a start.
enum Progress {
    Waiting(Restart),
    /// With the PID of its first process.
    Started(u32),
    AlreadyUp,
}

impl Restart {
    /// Advances the start of a node, or of one of its processes. Returns its change if the start is over, and else the next state.
    pub(super) fn advance(
        self,
        node: &str,
        nodes: &mut Nodes,
        faults: &mut Faults,
        monitors: &mut Monitors,
        journal: &mut Journal,
    ) -> Result<NodeChange, Restart> {
        Ok(match self.step(node, nodes, faults, monitors, journal) {
            Ok(Progress::Waiting(state)) => return Err(state),
            Ok(Progress::Started(pid)) => NodeChange::Started {
                node: node.to_owned(),
                pid,
            },
            Ok(Progress::AlreadyUp) => NodeChange::noop(node, "it is up"),
            Err(error) => NodeChange::noop(node, &error.to_string()),
        })
    }

    /// Lets the thread finish that empties the directory.
    pub fn cancel(self) {
        if let Restart::Wiping(thread) = self {
            drop(join(thread));
        }
    }

    fn step(
        self,
        name: &str,
        nodes: &mut Nodes,
        faults: &mut Faults,
        monitors: &mut Monitors,
        journal: &mut Journal,
    ) -> Result<Progress, StartError> {
        let (node, process) = split_name(name);
        nodes.poll_stopping();
        if nodes
            .node_mut(node)
            .is_some_and(|server| server.sandbox.is_stopping())
        {
            return Ok(Progress::Waiting(self));
        }
        if nodes.sidecar_mut(node).is_some() {
            return Ok(nodes
                .launch_sidecar(node, journal)?
                .map_or(Progress::AlreadyUp, Progress::Started));
        }
        let index = nodes.server_index(node)?;
        if nodes.map().newcomers.iter().any(|it| it == node) {
            return Err(StartError::Description("no action has added it yet".into()));
        }
        let next = match self {
            Restart::AwaitingExit if nodes.server(index).is_up(process) => {
                return Ok(Progress::AlreadyUp);
            }
            Restart::AwaitingExit => match take_wipe(index, nodes) {
                Some(wipe) => Restart::Wiping(thread::spawn(wipe)),
                None => Restart::Scanning(
                    monitors
                        .storage_mut()
                        .begin_restart_scan(index, nodes, journal),
                ),
            },
            Restart::Wiping(thread) if thread.is_finished() => {
                let failed =
                    |error| StartError::Description(format!("its data cannot be deleted: {error}"));
                join(thread).map_err(failed)?;
                Restart::AwaitingExit
            }
            Restart::Scanning(scan) if scan.is_finished() => {
                monitors.storage_mut().end_restart_scan(index, scan);
                nodes.renew_host(node)?;
                if process.is_none() {
                    nodes.server_mut(index).sandbox.reset();
                }
                Restart::Preparing
            }
            Restart::Preparing => {
                let (server, map) = nodes.with_map(index);
                if !server.prepare(map)? {
                    return Ok(Progress::Waiting(Restart::Preparing));
                }
                return launch(index, process, nodes, faults, journal).map(Progress::Started);
            }
            state => return Ok(Progress::Waiting(state)),
        };
        next.step(name, nodes, faults, monitors, journal)
    }
}

fn launch(
    index: usize,
    process: Option<&str>,
    nodes: &mut Nodes,
    faults: &mut Faults,
    journal: &mut Journal,
) -> Result<u32, StartError> {
    faults.before_launch(index, nodes, journal);
    // If the run loop heard only now that a disk fault ended the last process, it would take the new one for down.
    let name = &nodes.server(index).name;
    journal.retain(|seen| !matches!(seen, Observation::Fell { node, .. } if node == name));
    let (server, map) = nodes.with_map(index);
    let pids = server.launch(map, process)?;
    nodes.record_restart(index, journal);
    Ok(pids.first().map_or(0, |pid| pid.as_raw() as u32))
}

/// If the server is to rejoin with an empty directory, ends its host and returns the work of emptying that.
fn take_wipe(index: usize, nodes: &mut Nodes) -> Option<impl FnOnce() -> io::Result<()> + use<>> {
    let (server, map) = nodes.with_map(index);
    if !std::mem::take(&mut server.is_wipe_due) {
        return None;
    }
    server.sandbox.power_off();
    server.mark_wiped();
    let (disk, data) = (server.disk.clone(), map.data(&server.name));
    Some(move || match disk {
        Some(disk) => disk.wipe().map(drop),
        None => clear(data),
    })
}

/// Empties a directory, which other hosts have mounted.
fn clear(dir: PathBuf) -> io::Result<()> {
    fs::read_dir(dir)?.try_for_each(|entry| {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            true => remove_all(&entry.path()),
            false => fs::remove_file(entry.path()),
        }
    })
}
