//! Method names of releases before 819984cc.

#[doc(hidden)]
impl crate::fault::FaultEffect {
    pub fn ends(&self) -> crate::fault::HealPolicy {
        Self::heal_policy(self)
    }

    pub fn is_momentary(&self) -> bool {
        Self::is_instantaneous(self)
    }

    pub fn is_of_disks(&self) -> bool {
        Self::is_disk_fault(self)
    }

    pub fn is_for_good(&self) -> bool {
        Self::is_permanent(self)
    }

    pub fn ends_processes(&self) -> bool {
        Self::terminates_processes(self)
    }
}

#[doc(hidden)]
impl crate::under_test::HostFaultTables {
    pub fn begun(&mut self, node: &str) {
        Self::process_started(self, node)
    }

    pub fn going_on(
        tables: std::collections::BTreeMap<String, paxosctl_tables::host::HostFaults>,
    ) -> crate::under_test::HostFaultTables {
        Self::from_tables(tables)
    }

    pub fn may_end(&self, node: &str) -> bool {
        Self::may_crash(self, node)
    }

    pub fn fell(
        &mut self,
        node: &str,
        status: &str,
        hit_rules: &[String],
    ) -> Option<crate::under_test::Observation> {
        Self::explain_exit(self, node, status, hit_rules)
    }
}

#[doc(hidden)]
impl crate::fault::GeneratedFault {
    pub fn saying(
        self,
        key: &'static str,
        value: crate::fault::ParamValue,
    ) -> crate::fault::GeneratedFault {
        Self::with_param(self, key, value)
    }
}

#[doc(hidden)]
impl crate::fault::FaultGenerator {
    pub fn some_servers(&mut self, budget: usize) -> Option<(crate::fault::NodeSelector, usize)> {
        Self::pick_servers(self, budget)
    }
}

#[doc(hidden)]
impl crate::fault::FaultKind {
    pub fn usual(&self) -> crate::fault::Params {
        Self::default_params(self)
    }

    pub fn does_usually(&self) -> crate::fault::FaultEffect {
        Self::default_effect(self)
    }

    pub fn all_that_heal(
        is_chat: bool,
        servers: u16,
        spare_majority: bool,
    ) -> Vec<&'static crate::fault::FaultKind> {
        Self::random_defaults(is_chat, servers, spare_majority)
    }

    pub fn called(name: &str) -> Option<&'static crate::fault::FaultKind> {
        Self::by_name(name)
    }

    pub fn instead(&self, classes: &[crate::fault::SystemClass]) -> Option<&'static str> {
        Self::unsupported_hint(self, classes)
    }
}

#[doc(hidden)]
impl crate::fault::FaultSpec {
    pub fn said(
        &self,
    ) -> impl Iterator<Item = (&'static crate::fault::ParamSpec, &crate::fault::ParamValue)> {
        Self::non_default_params(self)
    }

    pub fn means(&self, wanted: &crate::fault::NodeSelector) -> bool {
        Self::selects(self, wanted)
    }

    pub fn does(&self) -> crate::fault::FaultEffect {
        Self::effect(self)
    }

    pub fn spares_some(&self) -> bool {
        Self::is_partial(self)
    }
}

#[doc(hidden)]
impl crate::chat::sim::SimulatedRun {
    pub fn judge(&self, plan: &crate::plan::Plan) -> crate::report::RunResult {
        Self::check(self, plan)
    }
}

#[doc(hidden)]
impl crate::plan::Load {
    pub fn of_chat(&self) -> paxosctl_node::client::ChatLoad {
        Self::to_chat_load(self)
    }
}

#[doc(hidden)]
impl crate::workload::OpGenerator {
    pub fn answered(
        &mut self,
        operation: &crate::workload::Operation,
        read: Option<&serde_json::Value>,
    ) {
        Self::record_ok(self, operation, read)
    }

    pub fn draw(&mut self) -> crate::workload::Operation {
        Self::generate(self)
    }

    pub fn leave_alone(&mut self) {
        Self::enable_witnesses(self)
    }

    pub fn of_maelstrom(
        config: &crate::system::MaelstromConfig,
        work: &crate::workload::OpMix,
        seed: u64,
        load_position: (u64, u64),
    ) -> crate::workload::OpGenerator {
        Self::for_maelstrom(config, work, seed, load_position)
    }
}

#[doc(hidden)]
impl crate::plan::Fault {
    pub fn adds(&self) -> Option<&str> {
        Self::added_server(self)
    }

    pub fn firing(&self, number: u32) -> std::time::Duration {
        Self::injection_time(self, number)
    }

    pub fn last_firing(&self) -> std::time::Duration {
        Self::last_injection_time(self)
    }
}

#[doc(hidden)]
impl crate::report::FailureGroups {
    pub fn earlier(&mut self, result: &crate::report::RunResult) -> Option<u64> {
        Self::earlier_seed(self, result)
    }
}

#[doc(hidden)]
impl crate::report::RunResult {
    pub fn counts_as(&self) -> crate::report::Verdict {
        Self::effective_verdict(self)
    }

    pub fn word(&self) -> &'static str {
        Self::verdict_label(self)
    }
}

#[doc(hidden)]
impl crate::system::Description {
    pub fn run_as(
        &mut self,
        process: &str,
        program: &str,
    ) -> Result<(), crate::system::UnmarkedProgram> {
        Self::replace_program(self, process, program)
    }

    pub fn stores_elsewhere(&self) -> Option<String> {
        Self::off_disk_storage(self)
    }

    pub fn counted(&self) -> Option<u16> {
        Self::fixed_server_count(self)
    }

    pub fn recipes(&self) -> impl Iterator<Item = crate::system::ServerSpec> {
        Self::server_specs(self)
    }

    pub fn recipe(&self, server: &str) -> crate::system::ServerSpec {
        Self::server_spec(self, server)
    }

    pub fn of_maelstrom(
        name: String,
        here: std::path::PathBuf,
        command: crate::system::Command,
        config: crate::system::MaelstromConfig,
    ) -> crate::system::Description {
        Self::from_maelstrom(name, here, command, config)
    }
}

#[doc(hidden)]
impl crate::system::Claim {
    pub fn is_of(self, model: crate::workload::Model) -> bool {
        Self::applies_to(self, model)
    }

    pub fn about(self, model: crate::workload::Model) -> crate::system::Claim {
        Self::for_workload(self, model)
    }

    pub fn word(self) -> &'static str {
        Self::as_str(self)
    }

    pub fn of(plan: &crate::plan::Plan) -> crate::system::Claim {
        Self::for_plan(plan)
    }
}

#[doc(hidden)]
impl crate::schedule::ClusterView {
    pub fn of(plan: &crate::plan::Plan) -> crate::schedule::ClusterView {
        Self::from_plan(plan)
    }
}

#[doc(hidden)]
impl crate::system::ServerSpec {
    pub fn awaits(&self) -> impl Iterator<Item = (&String, crate::system::StartCondition)> {
        Self::dependencies(self)
    }
}

#[doc(hidden)]
impl crate::system::MaelstromWorkload {
    pub fn word(self) -> &'static str {
        Self::as_str(self)
    }
}

#[doc(hidden)]
impl crate::system::System {
    pub fn needs_keeper(&self) -> bool {
        Self::needs_supervisor(self)
    }

    pub fn who(&self) -> Vec<crate::fault::SystemClass> {
        Self::classes(self)
    }
}

#[doc(hidden)]
impl crate::system::Placeholders<'_> {
    pub fn fill(&self, text: &str) -> Result<String, String> {
        Self::expand(self, text)
    }
}
