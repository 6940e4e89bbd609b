//! Keeps the calls of the setup and the checks apart from those of the load, whose hosts they share.

use paxosctl_engine::saved::record::CallOrigin;
use paxosctl_engine::system::CommandRole;

use super::Commands;
use crate::backend::external::nodes::Nodes;

/// Whether the calls of a command have the origin [`CallOrigin::Load`]. Every other command gets a mark.
pub(super) fn makes_load(role: &CommandRole) -> bool {
    role.is_load() || role.is_driver()
}

impl Commands {
    /// Tells the observer who may open connections in a command's host. Call it before the command starts, and after it has ended.
    ///
    /// The search for a marked process delays each connection, so it is on only while the load has company.
    pub(super) fn update_origin(&mut self, entry: usize, is_starting: bool, nodes: &Nodes) {
        let name = &self.entries[entry].place.host;
        let Some(host) = self.hosts.iter_mut().find(|host| host.name == *name) else {
            // The background processes of a load outlive its command, so the search stays on.
            if is_starting && makes_load(self.entries[entry].role()) {
                let init_pid = nodes
                    .all()
                    .find(|node| node.name == *name)
                    .map(|node| node.sandbox.host.init_pid());
                nodes.calls().set_origin(name, CallOrigin::Node, init_pid);
            }
            return;
        };
        let is_setup = *self.entries[entry].role() == CommandRole::Setup;
        if is_setup && !is_starting && !host.sandbox.host.alive().is_empty() {
            self.hosts_with_background.insert(name.clone());
        }
        let running = self.running.iter().map(|execution| execution.entry);
        let active = running.chain(is_starting.then_some(entry));
        let active = active.map(|index| &self.entries[index]);
        let mut active = active.filter(|entry| entry.place.host == *name);
        let has_load = active.clone().any(|entry| makes_load(entry.role()));
        let has_check = active.any(|entry| !makes_load(entry.role()));
        let (origin, is_shared) = if has_check && !has_load {
            (CallOrigin::Check, false)
        } else {
            (
                CallOrigin::Load,
                has_check || self.hosts_with_background.contains(name),
            )
        };
        let init_pid = host.sandbox.host.init_pid();
        nodes
            .calls()
            .set_origin(name, origin, is_shared.then_some(init_pid));
    }

    /// The successful calls of the long loads, unless short commands or clients provide operations to count.
    pub fn acked_calls(&self, nodes: &Nodes) -> u64 {
        let has = |role| !self.select(|own| *own == role).is_empty();
        if !self.records_operations || has(CommandRole::Load) || !has(CommandRole::LongLoad) {
            return 0;
        }
        nodes
            .calls()
            .load_totals()
            .map_or(0, |totals| totals.succeeded)
    }
}
