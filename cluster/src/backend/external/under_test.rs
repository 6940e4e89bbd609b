//! The interface through which the run loop drives an external system.

use std::time::Duration;

use paxosctl_engine::plan::{Load, Watch};
use paxosctl_engine::saved::record::{Circumstances, CpuWait, HeldCall};
use paxosctl_engine::system::Rejoin;
use paxosctl_engine::under_test::{
    Action, Backend, BackendError, ClientBackend, ClosingStage, CommandId, CommandResult,
    CommandStage, Delivery, JobId, LeaderStatus, NodeChange, Observation, Op, OperatorBackend,
    ProbeBackend, ServerQuery, StageStatus, TriggerBackend,
};
use paxosctl_engine::workload::{ModelExt, SessionState};

use super::ExternalBackend;
use super::faults::{require_names, survey_changed_clocks, survey_initial_skews};
use super::leaders::is_answered_by_tracker;
use super::lifecycle::{JobStage, Turn};
use super::server::Server;
use super::triggers::{is_triggered, trigger_hint};
use crate::process::wait::{ProcessMonitor, not_started};

impl Backend for ExternalBackend {
    fn world(&self) -> paxosctl_engine::under_test::ExecutionMode {
        crate::clock::execution_mode()
    }

    fn now(&self) -> Duration {
        self.journal.now()
    }

    fn apply(&mut self, action: &Action) -> Result<Vec<NodeChange>, BackendError> {
        if let Action::Machine { rules } = action {
            require_names(rules, &self.nodes)?;
        }
        self.note_fault();
        paxosctl_sim::guest::tick();
        let mut changes = self.execute(action)?;
        changes.extend(survey_changed_clocks(
            &changes,
            &mut self.nodes,
            &mut self.journal,
        ));
        Ok(changes)
    }

    fn begin_action(&mut self, action: &Action) -> Option<JobId> {
        self.begin_part(action, action)
    }

    fn begin_part(&mut self, part: &Action, whole: &Action) -> Option<JobId> {
        self.note_fault();
        paxosctl_sim::guest::tick();
        let stage = match Turn::new(part, whole, &self.nodes) {
            Some(turn) => JobStage::Queued(turn),
            None => JobStage::Running(self.begin_job(part)?),
        };
        Some(self.lifecycle.add_job(part.clone(), stage))
    }

    fn poll_action(&mut self, id: JobId) -> Option<Vec<NodeChange>> {
        if let Some(action) = self.lifecycle.due_action(id, &self.nodes) {
            let job = self.begin_queued_job(&action);
            let job = job.expect("only starts and stops of nodes are queued");
            self.lifecycle.run_job(id, action, job);
        }
        self.lifecycle.poll_job(
            id,
            &mut self.nodes,
            &mut self.faults,
            &mut self.operator,
            &mut self.monitors,
            &mut self.journal,
        )
    }

    fn cancel_action(&mut self, id: JobId) {
        self.lifecycle
            .cancel_job(id, &mut self.nodes, &mut self.operator);
    }

    fn triggers(&mut self) -> Option<&mut dyn TriggerBackend> {
        Some(self)
    }

    fn probes(&mut self) -> Option<&mut dyn ProbeBackend> {
        Some(self)
    }

    fn clients(&mut self) -> Option<&mut dyn ClientBackend> {
        Some(self)
    }

    fn operator(&mut self) -> Option<&mut dyn OperatorBackend> {
        Some(self)
    }

    fn failure(&self) -> Option<BackendError> {
        self.clients.failure().cloned().map(BackendError)
    }

    fn submit(&mut self, op: Op) {
        match op {
            Op::Join { client } => {
                if let Err(error) = self.clients.join(&client, 1, &self.nodes) {
                    self.journal.push(not_started(&client, &error));
                }
            }
            Op::Leave { client } => {
                self.clients.remove(&client);
            }
            Op::Do {
                id,
                client,
                operation,
            } => {
                if let Some(key) = &operation.key {
                    self.ending.record_key(key);
                }
                self.clients
                    .submit(&client, id, operation, &mut self.journal);
            }
            Op::Load { name, load } => self.start_load(&name, &load),
            Op::EndLoad { name } => {
                self.commands
                    .end_load(&name, &mut self.nodes, &mut self.journal);
                self.end_load(name);
            }
            Op::Settle => {
                self.faults.allow_stalls(None, &self.nodes);
                self.nodes.begin_settling();
            }
            Op::ReadLogs => {
                let unready = self.nodes.unsettled().map(|(server, _)| server.to_owned());
                self.journal.circumstances_mut().unready = unready.collect();
                self.faults.count_link_hits(&self.nodes, &mut self.journal);
                survey_initial_skews(&mut self.nodes, &mut self.journal);
                self.triggers.save_file_operations(&self.nodes);
                self.ending.begin_final_reads(
                    &mut self.nodes,
                    &mut self.clients,
                    &self.faults,
                    &mut self.journal,
                );
            }
            // Only the chat has these operations.
            Op::Say { .. } | Op::Read { .. } => {}
        }
    }

    fn poll(&mut self, until: Duration, _: Delivery, observed: &mut Vec<Observation>) {
        self.pump();
        while self.journal.inbox().is_empty() && !self.interrupt.is_set() {
            let now = self.journal.now();
            if now >= until {
                break;
            }
            self.wait(until - now);
        }
        if self.journal.inbox().contains(&Observation::AllRead) {
            self.monitors
                .after_final_reads(&self.nodes, &mut self.journal);
        }
        if self.monitors.cpu().is_due() {
            self.sample_cpu();
        }
        self.monitors.sample(&self.nodes, &self.journal);
        std::mem::swap(observed, self.journal.inbox_mut());
    }

    fn circumstances(&mut self) -> Circumstances {
        self.sample_cpu();
        let since = self.journal.began_at().unwrap_or_default();
        let recreations = self.nodes.map().creations.recreations(since);
        if let Some(first) = recreations.first() {
            crate::output::note(&format!("warning: {first}"));
        }
        let events = self.triggers.take_event_counter();
        let observed = self.monitors.finish(events, &mut self.nodes, &self.journal);
        let assumed = self.nodes.all().filter(|node| node.is_assumed_ready);
        Circumstances {
            recreations,
            assumed_ready: assumed.map(|node| node.name.clone()).collect(),
            commands: self.commands.summary(),
            calls: self.nodes.calls().log(self.journal.now_us()).map(Box::new),
            unmatched_answer: self.nodes.map().pointer_evidence.unmatched().map(Box::new),
            ..observed
        }
    }

    fn final_stop(&mut self, circumstances: &mut Circumstances) {
        if self.lifecycle.has_final_stop() {
            // A server may wait for its clients to leave.
            self.clients.clear();
            self.lifecycle.stop_servers(
                circumstances,
                &mut self.nodes,
                &mut self.faults,
                &mut self.monitors,
                &mut self.journal,
                &self.interrupt,
            );
        }
    }

    fn unplug(&mut self, servers: &[String]) {
        // Without a breakable disk, the power loss is refused.
        let is_target =
            |server: &&mut Server| server.disk.is_some() && servers.contains(&server.name);
        for server in self.nodes.servers_mut().iter_mut().filter(is_target) {
            server.sandbox.host.disconnect();
        }
    }

    fn acked_calls(&self) -> u64 {
        self.commands.acked_calls(&self.nodes)
    }

    fn cpu_waits(&self) -> &[CpuWait] {
        self.monitors.cpu().waits()
    }
}

impl TriggerBackend for ExternalBackend {
    fn has_printed(&mut self, server: &str, text: &str) -> bool {
        is_triggered(
            server,
            text,
            &self.nodes,
            self.leaders.terms(),
            &self.journal,
        )
    }

    fn why_not_printed(&mut self, server: &str, text: &str) -> String {
        trigger_hint(server, text, &self.nodes, &self.journal)
    }

    fn watch(&mut self, id: usize, watch: &Watch) {
        self.triggers
            .arm(id, watch, &self.nodes, self.leaders.terms());
    }

    fn watch_fired_on(&mut self, id: usize) -> Option<String> {
        self.triggers
            .fired_on(id, &self.nodes, self.leaders.terms(), &mut self.journal)
    }

    fn held_call(&mut self, id: usize) -> Option<HeldCall> {
        self.triggers.calls.held(id).cloned()
    }

    fn why_watch_not_fired(&mut self, id: usize) -> Option<String> {
        self.triggers
            .watch_hint(id, &self.nodes, self.leaders.terms(), &self.journal)
    }

    fn end_watch(&mut self, id: usize) {
        self.triggers.disarm(id, &self.nodes, &mut self.journal);
    }

    fn has_lost_thread(&mut self, id: usize) -> bool {
        self.triggers.has_lost_thread(id, self.journal.now_us())
    }
}

impl ClientBackend for ExternalBackend {
    fn client_awaited_since(&self, id: u64) -> Option<Duration> {
        self.clients.awaited_since(id)
    }

    fn client_startup(&self) -> Duration {
        self.clients.longest_startup()
    }

    fn set_restoring(&mut self, is_restoring: bool) {
        self.clients.set_restoring(is_restoring);
    }

    fn poll_closing(&mut self, stage: ClosingStage, is_late: bool) -> StageStatus {
        self.ending.advance(
            stage,
            is_late,
            &mut self.nodes,
            &mut self.clients,
            &self.faults,
            &mut self.journal,
        )
    }

    fn expect_injections(&mut self, are_pending: bool) {
        self.commands.expect_injections(are_pending);
    }

    fn poll_test_commands(&mut self, stage: CommandStage, is_late: bool) -> Option<String> {
        let are_members_able =
            self.ending
                .are_members_able(&self.nodes, &self.clients, &self.faults);
        let awaited = self.commands.advance_stage(
            stage,
            is_late,
            are_members_able,
            &mut self.nodes,
            &self.faults,
            &mut self.journal,
        );
        if awaited.is_none() {
            self.monitors.after_commands(&mut self.journal);
        }
        awaited
    }

    fn watches_exits(&self, settle: Duration, deadline: Duration) -> bool {
        self.lifecycle
            .allowed_exits()
            .is_watching(settle, deadline, &self.nodes, &self.journal)
    }

    fn unconfirmed_uptime(&self) -> Option<Duration> {
        let workers = (self.nodes.all()).filter(|node| node.is_assumed_ready && node.is_up(None));
        let started_at = workers.map(|node| node.started_at).max()?;
        Some(crate::clock::monotonic().saturating_sub(started_at))
    }
}

impl ProbeBackend for ExternalBackend {
    fn begin_probe(&mut self, query: Option<&ServerQuery>) -> JobId {
        self.leaders.start_probe(query, &self.nodes)
    }

    fn poll_probe(&mut self, id: JobId) -> Option<Result<String, String>> {
        self.leaders
            .poll_probe(id, &mut self.nodes, &mut self.journal)
    }

    fn cancel_probe(&mut self, id: JobId) {
        self.leaders.end_probe(id, &self.nodes, &mut self.journal);
    }

    fn asks_leader_probe(&self, query: &ServerQuery) -> bool {
        is_answered_by_tracker(query, &self.nodes)
    }

    fn leader_status(&self) -> LeaderStatus {
        self.leaders.status(&self.nodes, &self.journal)
    }
}

impl OperatorBackend for ExternalBackend {
    fn start_action(&mut self, node: &str, action: &str) -> CommandId {
        self.note_fault();
        self.operator.start_action(node, action, &mut self.nodes)
    }

    fn start_digest(&mut self, server: &str) -> CommandId {
        self.operator.start_digest(server, &mut self.nodes)
    }

    fn digest_difference(&self, servers: [&str; 2]) -> Option<String> {
        self.operator.digest_difference(servers, &self.nodes)
    }

    fn initial_digests(&self) -> Vec<(String, CommandResult)> {
        self.operator.initial_digests()
    }

    fn take_result(&mut self, command: CommandId) -> Option<CommandResult> {
        self.operator.take_result(command)
    }

    fn cancel(&mut self, command: CommandId) {
        self.operator.cancel(command, &mut self.nodes);
    }

    fn set_member(&mut self, server: &str, is_member: bool) {
        self.nodes.set_member(server, is_member);
    }

    fn prepare_rejoin(&mut self, server: &str, rejoin: &Rejoin) {
        self.operator
            .prepare_rejoin(server, rejoin, &mut self.nodes);
    }
}

impl ExternalBackend {
    fn start_load(&mut self, name: &str, load: &Load) {
        if self
            .commands
            .start_load(name, load, &self.nodes, &self.journal)
        {
            return;
        }
        let keys = load.work.as_ref().map_or(10, |work| work.keys);
        if self.nodes.map().workload.has_keys() {
            for key in 0..keys {
                self.ending.record_key(&format!("k{key}").into());
            }
        }
        self.ending.note_load(name, load);
        self.clients
            .start_load(name, load, &self.nodes, &mut self.journal);
    }

    /// Stops a load early. In the `watch` workload its processes stay, because they hold the watches. The load has
    /// run out by then, unless the run is ending, and its last operations time out.
    fn end_load(&mut self, name: String) {
        if self.nodes.map().workload.spec().session != SessionState::Watches
            || self.interrupt.is_set()
        {
            self.clients.remove(&name);
        }
        self.journal.push(Observation::LoadDone { name });
    }
}
