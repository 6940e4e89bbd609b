//! A simulated server's WAL: recovery, which is checked against the durable writes, and the write path.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use paxosctl_faults::ServerId;
use paxosctl_faults::host::ActiveDiskFaults;
use paxosctl_node::host_faults::LocalHost;
use paxosctl_node::planted;
use paxosctl_node::server::{Registration, Server, ServerInit};
use paxosctl_node::wal::{
    Checkpoint, Identity, LogLimits, Record, RecoveredLog, open_or_set_aside,
};
use rand::RngExt;

use super::super::disk::{DiskFaultLog, FaultyDirectory, Power};
use super::super::queue::{ProcessRun, SimEvent};
use super::super::step::{SimStep, server_at};
use super::super::tamper::Tamper;
use super::super::world::Simulation;
use super::ServerProcess;

impl Simulation {
    /// Opens the WAL and creates the server. On failure the process exits and `None` is returned.
    pub(in super::super) fn open_server(
        &mut self,
        run: ProcessRun,
        id: ServerId,
    ) -> Option<Box<ServerProcess>> {
        let disk = self.nodes[run.node].directory.log();
        let fault_log = Arc::new(DiskFaultLog::new(disk));
        let faults = Arc::new(ActiveDiskFaults::new(self.rng.random(), fault_log.clone()));
        let mut machine = LocalHost::new(faults.clone());
        let name = self.nodes[run.node].name.clone();
        if let Some(table) = self.host_faults.table(&name) {
            let events = machine.set(Duration::ZERO, table);
            self.report_all(run.node, events);
        }
        let identity = Identity {
            cluster: self.cluster,
            server: id,
            servers: self.servers,
        };
        let (tamper, list) = (self.tamper(), self.server_list());
        let mut candidates: [u64; 2] = self.rng.random();
        let node = &mut self.nodes[run.node];
        let first = *node.first_incarnation.get_or_insert(candidates[0]);
        if tamper == Some(Tamper::EmptyDiskVotes) {
            candidates = [first; 2];
        }
        let mut incarnations = candidates.into_iter().cycle();
        let mut set_aside = None;
        let directory = FaultyDirectory {
            directory: &self.nodes[run.node].directory,
            faults,
        };
        // Small segments, so that runs roll over often and preallocate little.
        let limits = LogLimits {
            segment_bytes: 64 << 10,
            first_segment_bytes: 4 << 10,
            group_bytes: 128 << 20,
            memory_bytes: 16 << 20,
            checkpoint_bytes: self.checkpoint_bytes,
        };
        let mut open = || {
            open_or_set_aside(
                &directory,
                identity,
                limits,
                list.can_restore(id),
                &mut || incarnations.next().unwrap_or_default(),
                &mut |log| set_aside = Some(log),
            )
        };
        let mut opened = open();
        if let Ok(log) = &mut opened
            && let Some(unread) = &mut log.unread
            && (0..unread.segments()).any(|_| unread.read_next().is_err())
        {
            // A real server finds this corruption while scrubbing, and restarts in-process.
            opened = open();
        }
        if let Some(log) = set_aside {
            self.record_step(|| SimStep::Emptied { server: id });
            self.log(run.node, log.to_string());
            self.report(run.node, log.event());
        }
        let (_, hits) = fault_log.take();
        let killed = self.report_fault_hits(run, hits);
        let opened = match opened {
            _ if killed => return None,
            Ok(opened) => opened,
            Err(error) => {
                self.fail(run, error.to_string());
                return None;
            }
        };
        if let Err(reason) = self.check_recovery(run, &opened.recovered) {
            self.fail(run, reason);
            return None;
        }
        let mut recovered = opened.recovered;
        if let Some(tamper) = tamper {
            tamper.alter_recovered(&mut recovered);
        }
        self.record_start(id, &recovered, opened.unread.is_some());
        self.report(run.node, recovered.to_event());
        let incarnation = recovered.incarnation;
        let drift = i64::from(self.noise.drift_ppm);
        let drift = self.rng.random_range(-drift..=drift);
        let start = ServerInit {
            me: id,
            servers: self.servers,
            list,
            address: name,
            first_leader: self.first_leader,
            seed: self.rng.random(),
            first_read: self.rng.random::<u64>() >> 1,
            recovered,
            history: opened.history,
        };
        let server = match Server::new(start, machine.now(Duration::ZERO)) {
            Ok(server) => server,
            Err(error) => {
                self.fail(run, error.to_string());
                return None;
            }
        };
        if let Err(reason) = self.check_applied(run, &server) {
            self.fail(run, reason);
            return None;
        }
        Some(Box::new(ServerProcess {
            server,
            machine,
            drift_ppm: drift,
            incarnation,
            registration: Registration::default(),
            writer: opened.writer,
            disk: self.nodes[run.node].directory.log(),
            fault_log,
            writes: VecDeque::new(),
            writing: None,
            due: Duration::ZERO,
            clients: BTreeSet::new(),
            draining: false,
            observed: Vec::new(),
        }))
    }

    /// Checks the recovered state against the oracle. Skipped with a planted bug, which the checkers must detect.
    fn check_recovery(&self, run: ProcessRun, recovered: &RecoveredLog) -> Result<(), String> {
        if planted::any() {
            return Ok(());
        }
        let directory = &self.nodes[run.node].directory;
        let is_lost = !directory.damaged().is_empty();
        let compared =
            (directory.log()).with_oracle(|oracle| oracle.check_recovery(recovered, is_lost));
        compared.map_err(|mismatch| format!("the log lost or fabricated records: {mismatch}"))
    }

    /// Checks the sessions and voters that the server derived from the chosen slots against the oracle.
    fn check_applied(&self, run: ProcessRun, server: &Server) -> Result<(), String> {
        let is_same = self.nodes[run.node].directory.log().with_oracle(|oracle| {
            let (sessions, roster) = oracle.applied(self.servers);
            (sessions, &roster) == server.applied()
        });
        match planted::any() || is_same {
            true => Ok(()),
            false => Err("its sessions or members do not match the chosen slots".into()),
        }
    }

    /// Starts one write for all queued records. Its result is computed immediately, but it is durable only at
    /// [`Simulation::complete_write`]. Returns false if the process has exited.
    pub(super) fn begin_write(&mut self, run: ProcessRun) -> bool {
        let is_doomed = self
            .running(run)
            .is_some_and(|process| process.effects_until_kill.is_some());
        let Some((process, _)) = self.server(run) else {
            return false;
        };
        let Some((mut number, mut records, mut checkpoint)) = process.writes.pop_front() else {
            return true;
        };
        while checkpoint.is_none()
            && let Some(next) = process.writes.pop_front()
        {
            number = next.0;
            records.extend(next.1);
            checkpoint = next.2;
        }
        if is_doomed && let Some(checkpoint) = checkpoint {
            return self.die_in_checkpoint(run, records, *checkpoint);
        }
        process.disk.defer_syncs();
        let written = process.writer.commit(&records).and_then(|mut located| {
            if let Some(checkpoint) = checkpoint {
                located.extend(process.writer.checkpoint(*checkpoint)?);
            }
            Ok(located)
        });
        let syncs = process.disk.record_write(records);
        process.writing = Some((number, written));
        let (stall, hits) = process.fault_log.take();
        if self.report_fault_hits(run, hits) {
            return false;
        }
        let mut at = self.now_us;
        for _ in 0..syncs.max(1) {
            at += self.noise.sync.sample(&mut self.rng);
        }
        self.schedule_held(at, stall, SimEvent::Written(run));
        true
    }

    /// Kills a doomed process at a random point of its checkpoint: in the write, in the checkpoint itself, or in the
    /// maintenance after it. Always returns false, since the process has exited.
    fn die_in_checkpoint(
        &mut self,
        run: ProcessRun,
        records: Vec<Record>,
        checkpoint: Checkpoint,
    ) -> bool {
        let dies_at = self.rng.random_range(1..=14);
        if let Some((process, _)) = self.server(run) {
            process.disk.memory.die_at(dies_at);
            let writer = &mut process.writer;
            let written = writer
                .commit(&records)
                .and_then(|_| writer.checkpoint(checkpoint));
            process.disk.record_write(records);
            while written.is_ok()
                && let Some(task) = writer.next_maintenance()
            {
                let _ = task.run();
            }
        }
        self.die(run, "signal 9", Power::Fails);
        false
    }

    /// Completes the write in flight, successfully or not.
    pub(in super::super) fn complete_write(&mut self, run: ProcessRun) {
        if !self.permit_effect(run) {
            return;
        }
        let lies = self.tamper() == Some(Tamper::LyingDisk) && self.rng.random_bool(0.9);
        let Some((process, uptime_us)) = self.server(run) else {
            return;
        };
        let succeeded = matches!(process.writing, Some((_, Ok(_))));
        let before = match lies {
            true => {
                process.disk.drop_syncs();
                None
            }
            false => process.disk.complete_syncs(succeeded),
        };
        match process.writing.take() {
            Some((number, Ok(located))) => {
                let now = process.now(uptime_us);
                process.server.persisted(now, number, &located);
                if process.writer.checkpoint_is_due() {
                    process.server.request_checkpoint();
                }
                while let Some(task) = process.writer.next_maintenance() {
                    // As in the I/O layer, maintenance errors are ignored.
                    let _ = task.run();
                }
                if self.steps.is_some()
                    && let Some(before) = before
                {
                    let disk = self.nodes[run.node].directory.log();
                    self.record_step(|| SimStep::Durable {
                        server: server_at(run.node),
                        records: disk.with_oracle(|oracle| oracle.records_after(before)),
                    });
                }
                self.schedule_flush(run);
                self.begin_write(run);
            }
            Some((_, Err(error))) => self.fail(run, error.to_string()),
            None => {}
        }
    }
}
