//! Method names of releases before 819984cc.

#[doc(hidden)]
impl crate::ports::Ports {
    pub fn one_more(
        &mut self,
        taken: &paxosctl_node::io::ServerAddresses,
        random: &mut impl rand::Rng,
    ) -> Result<std::net::SocketAddr, crate::ports::PortError> {
        Self::allocate_one(self, taken, random)
    }

    pub fn lost(&self) -> Vec<(String, std::net::SocketAddr)> {
        Self::stolen(self)
    }

    pub fn places(
        &self,
        servers: &std::collections::BTreeSet<paxosctl_node::ids::ServerId>,
    ) -> paxosctl_node::io::ServerAddresses {
        Self::addresses(self, servers)
    }

    pub fn of_running(
        balancer: std::net::SocketAddr,
        servers: Vec<std::net::SocketAddr>,
    ) -> crate::ports::Ports {
        Self::from_running(balancer, servers)
    }
}

#[doc(hidden)]
impl crate::ports::FixedPorts {
    pub fn name(self, node: &str) -> bool {
        Self::is_fixed(self, node)
    }
}

#[doc(hidden)]
impl crate::state::RecordHeader {
    pub fn of_kept(
        cluster: &crate::state::SupervisedCluster,
        plan: &paxosctl_chaos::plan::Plan,
    ) -> crate::state::RecordHeader {
        Self::for_external(cluster, plan)
    }
}

#[doc(hidden)]
impl crate::state::ActiveFaults {
    pub fn next_fault(&mut self) -> String {
        Self::next_fault_id(self)
    }

    pub fn note_down(&mut self, changes: &[paxosctl_chaos::under_test::NodeChange]) {
        Self::track_down_nodes(self, changes)
    }

    pub fn ended_by(&self, fault: &str) -> Vec<String> {
        Self::crashed_by(self, fault)
    }

    pub fn note_struck<'a>(&mut self, down: impl IntoIterator<Item = &'a String>) -> bool {
        Self::track_crashes(self, down)
    }
}

#[doc(hidden)]
impl crate::state::Clusters {
    pub fn in_force(&self, name: &str) -> Result<crate::state::ActiveFaults, crate::exit::Failure> {
        Self::active_faults(self, name)
    }

    pub fn write_in_force(
        &self,
        name: &str,
        active: &crate::state::ActiveFaults,
    ) -> Result<(), crate::exit::Failure> {
        Self::write_active_faults(self, name, active)
    }

    pub fn note_member(
        &self,
        name: &str,
        server: paxosctl_node::ids::ServerId,
        is_member: bool,
    ) -> Result<(), crate::exit::Failure> {
        Self::record_member(self, name, server, is_member)
    }

    pub fn lock_soon(&self, name: &str) -> Result<crate::state::Lock, crate::exit::Failure> {
        Self::lock_waiting(self, name)
    }

    pub fn write_kept(
        &self,
        cluster: &crate::state::SupervisedCluster,
    ) -> Result<(), crate::exit::Failure> {
        Self::write_supervised(self, cluster)
    }

    pub fn remove_kept(&self, name: &str) -> Result<(), crate::exit::Failure> {
        Self::remove_supervised(self, name)
    }

    pub fn kept(
        &self,
        name: &str,
    ) -> Result<Option<crate::state::SupervisedCluster>, crate::exit::Failure> {
        Self::supervised(self, name)
    }

    pub fn kept_file(&self, name: &str) -> std::path::PathBuf {
        Self::supervised_file(self, name)
    }

    pub fn expect_in_sight(
        &self,
        cluster: &crate::state::RunningCluster,
    ) -> Result<(), crate::exit::Failure> {
        Self::require_visible(self, cluster)
    }

    pub fn expect_kept_in_sight(
        &self,
        cluster: &crate::state::SupervisedCluster,
    ) -> Result<(), crate::exit::Failure> {
        Self::require_supervised_visible(self, cluster)
    }

    pub fn dir_of(&self, name: &str) -> std::path::PathBuf {
        Self::cluster_dir(self, name)
    }
}

#[doc(hidden)]
impl crate::state::RunningCluster {
    pub fn is_left_behind(&self) -> bool {
        Self::has_stale_pids(self)
    }

    pub fn set_aside(
        &self,
        server: paxosctl_node::ids::ServerId,
    ) -> Result<(), crate::exit::Failure> {
        Self::archive_server_dir(self, server)
    }

    pub fn places(&self) -> paxosctl_node::io::ServerAddresses {
        Self::server_addresses(self)
    }

    pub fn keeper(&self) -> Option<crate::process::Identity> {
        Self::supervisor(self)
    }
}

#[doc(hidden)]
impl crate::state::RunningNode {
    pub fn of(
        spec: &crate::process::NodeSpec,
        address: Option<std::net::SocketAddr>,
        process: &crate::process::Process,
    ) -> crate::state::RunningNode {
        Self::from_process(spec, address, process)
    }
}

#[doc(hidden)]
impl crate::state::SupervisedCluster {
    pub fn left(&self) -> Vec<String> {
        Self::live_pids(self)
    }
}

#[doc(hidden)]
impl crate::state::RunDir {
    pub fn open_judged(
        path: &std::path::Path,
    ) -> Result<crate::state::RunDir, crate::exit::Failure> {
        Self::open_with_result(path)
    }
}

#[doc(hidden)]
impl crate::state::ChecksummedFile {
    pub fn sum(&self) -> String {
        Self::summary(self)
    }
}

#[doc(hidden)]
impl crate::membership::MembershipView {
    pub fn needs(&self, server: paxosctl_node::ids::ServerId, leaves: bool) -> Option<String> {
        Self::quorum_loss_reason(self, server, leaves)
    }

    pub fn of(
        &self,
        server: paxosctl_node::ids::ServerId,
    ) -> Option<&crate::membership::MemberReport> {
        Self::report_from(self, server)
    }
}

#[doc(hidden)]
impl crate::membership::ServerEndpoints {
    pub fn ask(
        &self,
        goal: Option<crate::membership::MembershipGoal>,
    ) -> crate::membership::MembershipView {
        Self::query(self, goal)
    }
}

impl crate::backend::external::ExternalBackend {
    /// Does nothing: an action returns only when its servers have exited, so each change has its exit status.
    pub fn await_exits(&mut self, _changes: &mut [paxosctl_chaos::under_test::NodeChange]) {}
}

#[doc(hidden)]
impl crate::backend::external::ExternalBackend {
    pub fn await_ended(&mut self, changes: &mut [paxosctl_chaos::under_test::NodeChange]) {
        Self::await_exits(self, changes)
    }

    pub fn stay(&mut self) {
        Self::detach_from_run(self)
    }

    pub fn first_processes(&self) -> Vec<crate::process::Identity> {
        Self::init_processes(self)
    }

    pub fn way_in(
        &self,
        node: &str,
    ) -> Result<Option<crate::backend::external::EnterInfo>, String> {
        Self::enter_info(self, node)
    }
}

#[doc(hidden)]
impl crate::backend::common::output_timestamps::TimestampIndex {
    pub fn note(&mut self, now: std::time::Duration, offset: u64) -> std::io::Result<()> {
        Self::record(self, now, offset)
    }

    pub fn leave_out(&mut self, from: u64, until: u64, to: u64) -> std::io::Result<()> {
        Self::elide(self, from, until, to)
    }
}

#[doc(hidden)]
impl crate::backend::external::SmokeCluster {
    pub fn on(
        plan: &paxosctl_chaos::plan::Plan,
        description: &paxosctl_chaos::system::Description,
        dir: &std::path::Path,
        interrupt: crate::interrupt::Interrupt,
    ) -> Result<crate::backend::external::SmokeCluster, crate::backend::external::StartError> {
        Self::for_plan(plan, description, dir, interrupt)
    }

    pub fn leave_words(self) -> bool {
        Self::remove_data(self)
    }

    pub fn last_words(&self) -> Vec<String> {
        Self::last_output(self)
    }

    pub fn client_words(&self) -> Vec<String> {
        Self::client_stderr(self)
    }

    pub fn stay_connected(
        &mut self,
        workload: paxosctl_chaos::workload::Model,
    ) -> Result<(), crate::backend::external::StartError> {
        Self::ensure_connected(self, workload)
    }

    pub fn on_disks(
        plan: &paxosctl_chaos::plan::Plan,
        description: &paxosctl_chaos::system::Description,
        dir: &std::path::Path,
        disks: &[paxosctl_hosts::DiskSnapshot],
        interrupt: crate::interrupt::Interrupt,
    ) -> Result<crate::backend::external::SmokeCluster, crate::backend::external::StartError> {
        Self::from_snapshots(plan, description, dir, disks, interrupt)
    }

    pub fn start_lived(&mut self) -> Result<(), crate::backend::external::StartError> {
        Self::start_recovering(self)
    }

    pub fn expendable(&self, leader: Option<&str>) -> String {
        Self::pick_victim(self, leader)
    }

    pub fn put(
        &mut self,
        disks: &[paxosctl_hosts::DiskSnapshot],
    ) -> Result<(), crate::backend::external::StartError> {
        Self::restore_disks(self, disks)
    }

    pub fn ask(
        &mut self,
        operation: paxosctl_chaos::workload::Operation,
    ) -> Result<paxosctl_chaos::workload::Return, crate::backend::external::StartError> {
        Self::execute(self, operation)
    }

    pub fn start_again(&mut self, name: &str) -> Result<(), String> {
        Self::restart(self, name)
    }
}

#[doc(hidden)]
impl crate::backend::chat::ChatBackend {
    pub fn end_server(
        &mut self,
        server: paxosctl_node::ids::ServerId,
    ) -> Result<Vec<paxosctl_chaos::under_test::NodeChange>, paxosctl_chaos::under_test::BackendError>
    {
        Self::retire_server(self, server)
    }

    pub fn begin_server(
        &mut self,
        server: paxosctl_node::ids::ServerId,
    ) -> Result<(), paxosctl_chaos::under_test::BackendError> {
        Self::start_server(self, server)
    }

    pub fn pursue(
        &mut self,
        wanted: crate::membership::MembershipGoal,
        timeout: std::time::Duration,
        report: &mut dyn FnMut(&str),
    ) -> Result<paxosctl_node::ids::Slot, String> {
        Self::reconfigure(self, wanted, timeout, report)
    }

    pub fn set_links_in_force(&mut self, rules: Vec<paxosctl_tables::link::Rule>) {
        Self::assume_links(self, rules)
    }
}

#[doc(hidden)]
impl crate::process::MemoryUsage {
    pub fn of(pid: u32) -> Option<crate::process::MemoryUsage> {
        Self::read(pid)
    }
}

#[doc(hidden)]
impl crate::process::Process {
    pub fn of_another(name: &str, identity: crate::process::Identity) -> crate::process::Process {
        Self::from_identity(name, identity)
    }
}

#[doc(hidden)]
impl crate::process::Runtime {
    pub fn of_program(program: std::path::PathBuf) -> crate::process::Runtime {
        Self::from_program(program)
    }
}

#[doc(hidden)]
impl crate::backend::chat::ClusterSpec {
    pub fn of_plan(
        cluster: &paxosctl_chaos::plan::Cluster,
        dir: std::path::PathBuf,
        id: u64,
        seed: u64,
    ) -> crate::backend::chat::ClusterSpec {
        Self::from_plan(cluster, dir, id, seed)
    }
}
