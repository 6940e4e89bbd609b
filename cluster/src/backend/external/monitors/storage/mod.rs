//! Detects servers that store data outside their fault-injecting disk, where disk faults miss it. Such a run never passes.
//!
//! A plain command can write only to its disk and to tmpfs. A program in an image can also write to the image's layer
//! and to shared mounts, which outlive any fault. A file there counts as data if
//!
//! 1. it changed while the server served: files written during startup, such as a generated configuration, do not
//!    count;
//! 2. it is no pid file or the like, nor a log that another process follows, unless the disk holds no data either (see [`scan`]);
//! 3. it was read after its last change before the restart. A file that nobody reads back cannot influence the verdict.
//!
//! Reads show in the access time: under `relatime` the first read after a change updates it. For files in a tmpfs, and
//! under `noatime`, the first two conditions decide, and no log counts. Changes show in the modification time, or else in a checksum
//! that is taken whenever the server becomes ready.

mod followers;
mod scan;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::PathBuf;
use std::thread::JoinHandle;
use std::time::SystemTime;
use std::{fs, thread};

use paxosctl_engine::saved::record::{Fact, Fate, OutsideData};
use paxosctl_hosts::Access;
use paxosctl_sim::guest::is_simulated;

use crate::backend::external::journal::Journal;
use crate::backend::external::nodes::Nodes;
use crate::backend::external::server::Server;
use crate::redact;
use crate::sync_util::join;
use scan::{Area, Candidate, Fingerprints, Serving};

/// Files in one record of the history.
const MAX_RECORDED: usize = 8;

/// Files that the sandbox itself writes to a layer.
const SANDBOX_FILES: [&str; 4] = [
    "/etc/hosts",
    "/etc/host.conf",
    "/etc/hostname",
    "/etc/resolv.conf",
];

/// Tracks the files that servers keep outside their disks.
#[derive(Debug, Default)]
pub struct Storage {
    /// By the index of the server.
    servers: BTreeMap<usize, ServerStorage>,
    /// Servers whose disks had a rule in force.
    with_rules: BTreeSet<usize>,
    /// Whether the disks are recorded for `crash`, which simulates a power loss at every moment.
    is_recording: bool,
    is_finished: bool,
}

#[derive(Debug, Default)]
struct ServerStorage {
    /// From each restart until the server was ready again.
    startups: Vec<Range<SystemTime>>,
    starting_since: Option<SystemTime>,
    baseline: Fingerprints,
    followed: BTreeSet<PathBuf>,
    /// The thread that takes the next baseline.
    pending_baseline: Option<JoinHandle<Fingerprints>>,
    /// Whether data was ever found on its disk.
    uses_disk: bool,
    /// When a disk fault struck that no restart has followed yet.
    fault_us: Option<u64>,
    /// Files that outlived the last disk fault, with the time of that fault.
    survivors: Option<(Option<u64>, Vec<Candidate>)>,
}

impl Server {
    /// `None` without an image.
    fn layer_created(&self) -> Option<SystemTime> {
        let layer = fs::metadata(&self.rootfs.as_ref()?.layer);
        Some(
            layer
                .and_then(|dir| dir.created())
                .unwrap_or(SystemTime::UNIX_EPOCH),
        )
    }

    fn volatile_areas(&self) -> Vec<Area> {
        let all = self.tmpfs().into_iter();
        all.map(|tmpfs| Area::new(tmpfs.outside, tmpfs.path))
            .collect()
    }

    /// The image's layer and the shared mounts.
    fn persistent_areas(&self) -> Vec<Area> {
        let Some(instance) = &self.rootfs else {
            return Vec::new();
        };
        let shared = instance.mounts.iter();
        let shared = shared.filter(|mount| mount.access == Access::Write);
        let shared = shared.map(|mount| Area::new(mount.from.clone(), mount.to.clone()));
        let (changes, is_overlay) = instance.changes();
        let mut layer = Area::new(changes, "/".into());
        // Overlayfs updates access times whatever the mount options of the file system below it.
        layer.tracks_reads |= is_overlay;
        shared.chain([layer]).collect()
    }
}

type Scan = JoinHandle<Vec<Candidate>>;

/// The search for the files that survive a restart, with the time of the disk fault before it.
#[derive(Debug)]
pub struct RestartScan(Option<(Option<u64>, Option<Scan>)>);

impl RestartScan {
    pub fn is_finished(&self) -> bool {
        let mut threads = self.0.iter().flat_map(|(_, thread)| thread);
        threads.all(JoinHandle::is_finished)
    }
}

impl Storage {
    pub fn begin_recording(&mut self) {
        self.is_recording = true;
    }

    /// A rule that slows or fails requests is in force on this server's disk.
    pub fn record_rule(&mut self, index: usize) {
        self.with_rules.insert(index);
    }

    fn server(&mut self, index: usize) -> &mut ServerStorage {
        self.servers.entry(index).or_default()
    }

    /// To be called when a server has become ready, also at the start of the run.
    pub fn begin_serving(&mut self, index: usize, nodes: &Nodes) {
        let (server, storage) = (nodes.server(index), self.server(index));
        let startup = storage.starting_since.take();
        (storage.startups).extend(startup.map(|since| since..SystemTime::now()));
        // A simulation derives modification times from the mappings themselves.
        if server.disk.is_some()
            && !is_simulated()
            && let Some(since) = server.layer_created()
        {
            let areas = server.persistent_areas();
            storage.pending_baseline =
                Some(thread::spawn(move || scan::fingerprints(&areas, since)));
        }
    }

    /// To be called before a fault ends any of the server's processes.
    pub fn find_followed_files(&mut self, index: usize, nodes: &mut Nodes) {
        let server = nodes.server(index);
        if server.rootfs.is_some() && server.disk.is_some() {
            let sidecars = nodes.sidecars_mut().iter_mut();
            let mut processes =
                Vec::from_iter(sidecars.flat_map(|sidecar| sidecar.server.sandbox.host.alive()));
            processes.extend(nodes.server_mut(index).sandbox.host.alive());
            let files = followers::followed_files(&processes);
            self.server(index).followed.extend(files);
        }
    }

    /// To be called right before a disk fault ends the server's host, and with it every tmpfs.
    pub fn before_disk_fault(&mut self, index: usize, nodes: &Nodes, journal: &mut Journal) {
        let fault_us = Some(journal.now_us());
        self.server(index).fault_us = fault_us;
        self.record_volatile(index, fault_us, nodes, journal);
        self.detect_disk_use(index, nodes, journal);
    }

    /// To be called before a server or one of its processes is started again, and before its host is renewed.
    pub fn begin_restart_scan(
        &mut self,
        index: usize,
        nodes: &mut Nodes,
        journal: &mut Journal,
    ) -> RestartScan {
        let server = nodes.server(index);
        let is_down = !server.is_up(None);
        if is_down && server.rootfs.is_some() {
            self.record_volatile(index, Some(journal.now_us()), nodes, journal);
            let server = nodes.server_mut(index);
            if !server.clear_image_tmpfs() {
                // A new host has new mounts.
                server.sandbox.power_off();
            }
        }
        let fault_us = self.server(index).fault_us.take();
        if fault_us.is_none() && !(is_down && self.is_recording) {
            return RestartScan(None);
        }
        self.record_survivors(index, nodes, journal);
        self.detect_disk_use(index, nodes, journal);
        let mut areas = nodes.server(index).persistent_areas();
        for area in &mut areas {
            // A file that looks like log output may be the WAL if the disk holds no data.
            area.is_only_store = area.tracks_reads && !self.server(index).uses_disk;
            area.awaits_restart = true;
        }
        RestartScan(Some((fault_us, self.begin_scan(index, areas, journal))))
    }

    pub fn end_restart_scan(&mut self, index: usize, scan: RestartScan) {
        if let Some((fault_us, thread)) = scan.0 {
            let files = thread.map(join).unwrap_or_default();
            self.server(index).survivors = Some((fault_us, files));
        }
        let starting_since = &mut self.server(index).starting_since;
        starting_since.get_or_insert_with(SystemTime::now);
    }

    /// Records what is still open after the first round of final reads.
    pub fn finish(&mut self, nodes: &Nodes, journal: &mut Journal) {
        if std::mem::replace(&mut self.is_finished, true) {
            return;
        }
        let mut servers = self.servers.values();
        let saw_restart = servers.any(|server| server.survivors.is_some());
        for index in 0..nodes.servers().len() {
            self.record_survivors(index, nodes, journal);
            let server = nodes.server(index);
            let (persistent, volatile) = (server.persistent_areas(), server.volatile_areas());
            if self.is_recording {
                self.record_volatile(index, None, nodes, journal);
                if !saw_restart {
                    let files = self.scan(index, persistent, journal);
                    record_files(server, Fate::Survived, None, &files, journal);
                }
            } else if self.with_rules.contains(&index) {
                let files = self.scan(
                    index,
                    persistent.into_iter().chain(volatile).collect(),
                    journal,
                );
                record_files(server, Fate::Bypassed, None, &files, journal);
            }
        }
    }

    fn detect_disk_use(&mut self, index: usize, nodes: &Nodes, journal: &Journal) {
        if nodes.server(index).rootfs.is_none() || self.server(index).uses_disk {
            return;
        }
        let disk = Area::new(nodes.map().data(&nodes.server(index).name), "/".into());
        let serving = self.serving(index, journal);
        let files = serving.map(|serving| scan::candidates(&[disk], &serving));
        self.server(index).uses_disk = files.is_some_and(|files| !files.is_empty());
    }

    fn record_volatile(
        &mut self,
        index: usize,
        fault_us: Option<u64>,
        nodes: &Nodes,
        journal: &mut Journal,
    ) {
        let Some(serving) = self.serving(index, journal) else {
            return;
        };
        // In memory, and so quick enough for the run loop's own thread.
        let server = nodes.server(index);
        let files = scan::candidates(&server.volatile_areas(), &serving);
        record_files(server, Fate::Emptied, fault_us, &files, journal);
    }

    fn record_survivors(&mut self, index: usize, nodes: &Nodes, journal: &mut Journal) {
        if let Some((fault_us, mut files)) = self.server(index).survivors.take() {
            files.retain(Candidate::was_read);
            let server = nodes.server(index);
            record_files(server, Fate::Survived, fault_us, &files, journal);
        }
    }

    fn begin_scan(&mut self, index: usize, areas: Vec<Area>, journal: &Journal) -> Option<Scan> {
        let serving = self.serving(index, journal)?;
        (!areas.is_empty()).then(|| thread::spawn(move || scan::candidates(&areas, &serving)))
    }

    fn scan(&mut self, index: usize, areas: Vec<Area>, journal: &Journal) -> Vec<Candidate> {
        self.begin_scan(index, areas, journal)
            .map(join)
            .unwrap_or_default()
    }

    /// `None` before the run has begun.
    fn serving(&mut self, index: usize, journal: &Journal) -> Option<Serving> {
        journal.began_at()?;
        let now = SystemTime::now();
        let since = now - journal.now();
        let server = self.server(index);
        let mut startups = server.startups.clone();
        startups.extend(server.starting_since.map(|since| since..now));
        if let Some(thread) = server.pending_baseline.take() {
            server.baseline = join(thread);
        }
        Some(Serving {
            since,
            startups,
            baseline: server.baseline.clone(),
            followed: server.followed.clone(),
        })
    }
}

/// A file that a server wrote at any time to its image's layer or to a shared mount. Crash states lack such files.
pub fn unrecorded_file(nodes: &Nodes) -> Option<PathBuf> {
    nodes.servers().iter().find_map(|server| {
        let serving = Serving::since(server.layer_created()?);
        let mut areas = server.persistent_areas();
        areas.iter_mut().for_each(|area| area.is_only_store = true);
        let mut paths = scan::candidates(&areas, &serving)
            .into_iter()
            .map(|file| file.path);
        paths.find(|path| !SANDBOX_FILES.iter().any(|own| path.as_os_str() == *own))
    })
}

fn record_files(
    server: &Server,
    fate: Fate,
    fault_us: Option<u64>,
    files: &[Candidate],
    journal: &mut Journal,
) {
    if files.is_empty() {
        return;
    }
    let files = files.iter().take(MAX_RECORDED);
    let name =
        |file: &Candidate| paxosctl_text::sanitize(&redact::mask(&file.path.to_string_lossy()));
    let files = files.map(|file| (name(file), file.bytes));
    let data = OutsideData::new(&server.name, fate, fault_us, files.collect());
    journal.report(Fact::OutsideData(data));
}
