//! Method names of releases before 819984cc.

#[doc(hidden)]
impl crate::under_test::NodeState {
    pub fn hinders(self, action: crate::under_test::NodeAction) -> Option<&'static str> {
        Self::why_noop(self, action)
    }
}

#[doc(hidden)]
impl crate::under_test::NodeChange {
    pub fn nothing(node: &str, reason: &str) -> crate::under_test::NodeChange {
        Self::noop(node, reason)
    }
}

#[doc(hidden)]
impl crate::under_test::Action {
    pub fn is_of_no_node(&self) -> bool {
        Self::has_no_nodes(self)
    }
}

#[doc(hidden)]
impl crate::fault::DiskDamage {
    pub fn is_for_good(self) -> bool {
        Self::is_permanent(self)
    }
}

#[doc(hidden)]
impl crate::fault::ParamSpec {
    pub fn usual(&self) -> Option<crate::fault::ParamValue> {
        Self::default_value(self)
    }

    pub fn may_be_left_out(&self) -> bool {
        Self::is_optional(self)
    }
}

#[doc(hidden)]
impl crate::fault::Params {
    pub fn times(&mut self) -> impl Iterator<Item = &mut std::time::Duration> {
        Self::durations_mut(self)
    }

    pub fn word<T: for<'a> serde::Deserialize<'a>>(&self, key: &str) -> Option<T> {
        Self::variant(self, key)
    }

    pub fn leave_out(&mut self, key: &crate::fault::ParamSpec) {
        Self::reset(self, key)
    }
}

#[doc(hidden)]
impl crate::chat::sim::PlantedBug {
    pub fn what(self) -> &'static str {
        Self::description(self)
    }

    pub fn is_possible(self) -> bool {
        Self::is_available(self)
    }
}

#[doc(hidden)]
impl crate::chat::sim::Tamper {
    pub fn what(self) -> &'static str {
        Self::description(self)
    }
}

#[doc(hidden)]
impl crate::chat::history::Message {
    pub fn speaker(&self) -> &str {
        Self::author(self)
    }
}

#[doc(hidden)]
impl crate::chat::history::ChatHistory {
    pub fn speaker(&self, message: &crate::chat::history::Message) -> &str {
        Self::sender(self, message)
    }
}

#[doc(hidden)]
impl crate::chat::history::Ack {
    pub fn names_place(&self) -> bool {
        Self::has_position(self)
    }
}

#[doc(hidden)]
impl crate::bench::LinearizabilityRun {
    pub fn is_sound(&self) -> bool {
        Self::no_violation(self)
    }
}

#[doc(hidden)]
impl crate::result::Verdict {
    pub fn word(self) -> &'static str {
        Self::label(self)
    }
}

#[doc(hidden)]
impl crate::system::ResponseMatchers {
    pub fn fit(&self, operation: &str, status: u16, body: &[u8]) -> Option<Result<(), String>> {
        Self::check(self, operation, status, body)
    }
}

#[doc(hidden)]
impl crate::chat::check::DiskLog {
    pub fn of(
        read: Result<Option<crate::chat::check::DiskLog>, String>,
    ) -> crate::chat::check::DiskLog {
        Self::from_read(read)
    }
}

#[doc(hidden)]
impl crate::under_test::ReplicaLog {
    pub fn of_dead_server(
        read: Result<Option<crate::chat::check::DiskLog>, String>,
        location: &str,
    ) -> crate::under_test::ReplicaLog {
        Self::from_dead_server(read, location)
    }
}

#[doc(hidden)]
impl crate::history::RunRecord {
    pub fn firings(&self) -> Vec<crate::history::Injection<'_>> {
        Self::injections(self)
    }
}

#[doc(hidden)]
impl crate::history::export::Kind {
    pub fn word(self) -> &'static str {
        Self::as_str(self)
    }
}

#[doc(hidden)]
impl crate::history::export::Function<'_> {
    pub fn word(self) -> std::borrow::Cow<'static, str> {
        Self::name(self)
    }
}

#[doc(hidden)]
impl crate::history::Injection<'_> {
    pub fn healing_us(&self) -> Option<u64> {
        Self::heal_started_us(self)
    }

    pub fn on_links(&self) -> bool {
        Self::is_link_fault(self)
    }
}

#[doc(hidden)]
impl crate::history::ProcessStates {
    pub fn moments(&self) -> impl Iterator<Item = u64> {
        Self::change_times(self)
    }

    pub fn of(
        record: &crate::history::RunRecord,
        added: &[String],
    ) -> crate::history::ProcessStates {
        Self::new(record, added)
    }
}

#[doc(hidden)]
impl crate::system::MountMode {
    pub const ENDINGS: [(&str, crate::system::MountMode); 3] = Self::SUFFIXES;
}

#[doc(hidden)]
impl crate::system::ServerNames {
    pub fn of_maelstrom(self) -> bool {
        Self::is_maelstrom(self)
    }
}

#[doc(hidden)]
impl crate::system::Topology {
    pub fn word(self) -> &'static str {
        Self::as_str(self)
    }
}

#[doc(hidden)]
impl crate::system::ProtocolSpec {
    pub fn of(command: &crate::system::Command) -> Option<&'static crate::system::ProtocolSpec> {
        Self::from_command(command)
    }
}

#[doc(hidden)]
impl crate::system::Command {
    pub fn does(&self, function: paxosctl_judge::workloads::OpKind) -> bool {
        Self::supports_op(self, function)
    }
}

#[doc(hidden)]
impl crate::history::VoterSet {
    pub fn of_all(servers: usize) -> Vec<crate::history::VoterSet> {
        Self::all_servers(servers)
    }
}
