//! `run --watch`: shows a run on the dashboard during and after its execution.

use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{Builder, JoinHandle};

use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::history::Line;
use paxosctl_engine::saved::result::RunResult;
use paxosctl_hosts::Network;
use paxosctl_text::sanitize;

use super::apply_events::timestamp_us;
use super::frame_buffer::FrameBuffer;
use super::live::LiveCluster;
use super::playback::{Playback, saved_result};
use super::{Dashboard, DashboardState, FRAME_INTERVAL};
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::output::note;
use crate::state::{Clusters, RunDir};
use crate::supervisor::DashboardData;
use crate::sync_util::lock;

/// Receives a run's history lines, and emits frames on a background thread until dropped.
pub struct RunFeed {
    dashboard: Arc<DashboardState>,
    /// The thread exits when the sender is dropped.
    frame_thread: Option<(Sender<()>, JoinHandle<()>)>,
}

impl Dashboard {
    /// Opens the dashboard for a run that is about to start.
    ///
    /// # Errors
    /// No port is available.
    pub fn for_run(plan: &Plan, no_open: bool) -> Result<Dashboard, Failure> {
        let mut buffer = FrameBuffer::default();
        buffer
            .update_about(|about| (about.title, about.is_live) = ("Starting the run".into(), true));
        buffer.update_about(|about| about.set_topology(&plan.system, plan.cluster.servers));
        let dashboard = Dashboard::open(None, no_open, buffer)?;
        lock(&dashboard.state.view).system = Some(Arc::new(plan.system.clone()));
        Ok(dashboard)
    }

    /// Starts the dashboard's clock and frame thread. Packets on `network` are counted.
    ///
    /// # Errors
    /// The thread cannot be spawned.
    pub fn start_feed(&self, network: Option<Network>) -> Result<RunFeed, Failure> {
        let (stop_tx, stop_rx) = channel();
        let dashboard = self.state.clone();
        dashboard.now_us();
        let frame_thread = Builder::new().name("frames".into()).spawn(move || {
            while stop_rx.recv_timeout(FRAME_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let packets = network.as_ref().map(DashboardData::packet_counts);
                lock(&dashboard.view).count_packets(packets.unwrap_or_default());
                dashboard.emit_frame();
            }
            dashboard.emit_frame();
        });
        let frame_thread = frame_thread
            .map_err(|error| Failure::Cluster(format!("cannot start a thread: {error}")))?;
        Ok(RunFeed {
            dashboard: self.state.clone(),
            frame_thread: Some((stop_tx, frame_thread)),
        })
    }

    /// Keeps serving until Ctrl-C: the run's cluster if it was left running in `live_clusters`, otherwise the saved run. Errors
    /// are printed and do not affect the verdict.
    pub fn serve_after_run(
        self,
        result: &RunResult,
        live_clusters: Option<&Clusters>,
        interrupt: &Interrupt,
    ) {
        let Some(dir) = result.run_dir.as_ref().filter(|_| !interrupt.is_set()) else {
            return;
        };
        let saved = RunDir::open(Path::new(dir)).ok();
        let saved = saved.as_ref().and_then(saved_result);
        let detailed = saved.as_ref().unwrap_or(result);
        lock(&self.state.frames).update_about(|about| about.set_result(detailed));
        let serve = || -> Result<(), Failure> {
            if let Some(clusters) = live_clusters
                && clusters.any(&result.plan)?.is_some()
            {
                note(
                    "the page now shows the live cluster; Ctrl-C closes the page and leaves the cluster running",
                );
                LiveCluster::open(clusters, &result.plan, interrupt)?.run(&self.state, interrupt);
                return Ok(());
            }
            let (playback, buffer) = Playback::load(&RunDir::open(Path::new(dir))?)?;
            lock(&self.state.frames).replace(buffer);
            note("the page now plays back the run; press Ctrl-C to stop");
            self.play(playback, interrupt);
            Ok(())
        };
        if let Err(failure) = serve() {
            note(&format!("warning: cannot keep serving the page: {failure}"));
        }
    }
}

impl RunFeed {
    pub fn push_line(&self, line: &Line) {
        if let Line::Run(header) = line {
            lock(&self.dashboard.frames).update_about(|about| {
                about.title = format!("{} · seed {}", sanitize(&header.plan), header.seed);
                about.system = header.system.as_deref().map(sanitize);
            });
        }
        if let Some(at_us) = timestamp_us(line) {
            lock(&self.dashboard.view).apply_line(at_us, line);
        }
    }
}

impl Drop for RunFeed {
    fn drop(&mut self) {
        if let Some((stop_tx, frame_thread)) = self.frame_thread.take() {
            drop(stop_tx);
            let _ = frame_thread.join();
        }
    }
}
