//! The members and addresses of a cluster, where they may change during a run.

use super::{Lint, Plan};
use crate::fault::new_address::NEW_ADDRESS;
use crate::system::Description;

impl Plan {
    /// The number of servers that are members at the start.
    pub fn initial_members(&self) -> u16 {
        self.cluster
            .servers
            .min(self.cluster.members.unwrap_or(u16::MAX))
    }

    /// The servers of an external system that run only once an operator action adds them.
    pub fn newcomers(&self) -> Vec<String> {
        self.servers().split_off(self.initial_members().into())
    }

    /// Whether nodes find each other by name, through the name server, because the plan requests that or its faults need it.
    pub fn has_dynamic_addresses(&self) -> bool {
        self.cluster.is_dynamic || self.effects().any(|effect| effect.is_address_fault())
    }
}

impl Description {
    /// Whether nodes are given the IP addresses of their peers, which are wrong after a move. A system may still learn the new ones.
    pub(crate) fn fixes_addresses(&self) -> bool {
        self.lists.values().any(|list| list.each.contains("{ip}"))
            || serde_json::to_string(self).is_ok_and(|text| text.contains(".ip}"))
    }

    /// A file that holds a server's first address for good.
    pub(crate) fn file_with_own_address(&self) -> Option<String> {
        let mut files = self.server_specs().flat_map(|spec| spec.files_once);
        files
            .find(|file| file.text.contains("{ip}"))
            .map(|file| file.path)
    }
}

/// Warns of a new address that the description cannot follow.
pub(super) fn lint(plan: &Plan) -> Option<Lint> {
    let description = plan.system.description()?;
    let fault = plan.faults.iter().find(|it| *it.spec.kind == NEW_ADDRESS)?;
    description.fixes_addresses().then(|| Lint {
        line: fault.line,
        message: format!(
            "the description of {} gives servers the IP addresses of their peers, so they may not find a server that has moved",
            paxosctl_text::sanitize(&description.name)
        ),
        help: "write {name_or_ip} for {ip} in its lists and advertised addresses, and {s1.name_or_ip} for {s1.ip}".to_owned(),
    })
}
