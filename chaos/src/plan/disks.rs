//! The facilities that a plan requires of its servers: breakable disks, skewable clocks, output triggers, observed calls and a tracked leader.

use paxosctl_faults::host::HostFault;

use super::{Activity, DiskKind, Fault, Plan, TriggerEvent};
use crate::fault::{DiskDamage, FaultEffect, NodeSelector};
use crate::system::ProtocolSpec;

impl Plan {
    /// Whether the switch observes calls, because the plan requests it, its faults need it, or the system is tested with commands.
    pub fn observes_calls(&self) -> bool {
        self.requests_calls
            || self.faults.iter().any(Fault::involves_calls)
            || self.system.description().is_some_and(|description| {
                let protocol = ProtocolSpec::from_command(&description.client);
                !description.commands.is_empty()
                    || protocol.is_some_and(ProtocolSpec::runs_commands)
            })
    }

    /// Whether servers get breakable disks, because the plan requests them or its faults need them. Only a breakable
    /// disk can lose unsynced data.
    pub fn needs_disks(&self) -> bool {
        if let Some(disk) = self.cluster.disk {
            return disk == DiskKind::Breakable;
        }
        let mut triggers = self.faults.iter().filter_map(|fault| fault.when.as_ref());
        if triggers.any(|when| matches!(when.activity(), Some(Activity::File(_))))
            || self
                .required_events()
                .values()
                .any(|it| it.source.is_file())
            || self
                .forbidden_events()
                .values()
                .flatten()
                .any(|event| event.source.is_file())
        {
            return true;
        }
        self.effects().any(|effect| match effect {
            FaultEffect::Damage(DiskDamage::PowerLoss { .. }) => true,
            effect => !self.system.breaks_own_disks() && effect.is_disk_fault(),
        })
    }

    /// Whether a server's disk may be rolled back, by a fault or manually.
    pub fn rolls_back(&self) -> bool {
        self.cluster.disk == Some(DiskKind::Breakable) || self.has_roll_back()
    }

    /// Whether a fault of the plan rolls a disk back.
    pub fn has_roll_back(&self) -> bool {
        self.effects()
            .any(|effect| effect == FaultEffect::Damage(DiskDamage::RollBack))
    }

    /// Whether servers get their own clocks, because the plan requests them or its faults need them.
    pub fn needs_clocks(&self) -> bool {
        self.cluster.clocks.is_some() || self.has_clock_faults()
    }

    pub fn has_clock_faults(&self) -> bool {
        let is_clock_fault =
            |effect| matches!(effect, FaultEffect::Machine(HostFault::Clock { .. }));
        self.effects().any(is_clock_fault)
    }

    /// Whether only the report needs the leader, because the plan has faults and none depends on it. A cluster without planned faults
    /// may get manual ones.
    pub fn only_reports_leader(&self) -> bool {
        let needs_leader = |fault: &Fault| {
            let has_role =
                (fault.spec.on.parts().iter()).any(|nodes| matches!(nodes, NodeSelector::Role(_)));
            let watches_leader = fault.when.as_ref().is_some_and(|when| {
                when.watched_role().is_some()
                    || matches!(when.event, TriggerEvent::LeaderChanged(_))
            });
            fault.spec.needs_tracked_leader() || has_role || watches_leader
        };
        !self.faults.is_empty() && self.random.is_empty() && !self.faults.iter().any(needs_leader)
    }

    /// The operator actions whose `server_args` the servers get.
    pub fn prepared_actions(&self) -> Vec<String> {
        let actions = self
            .system
            .description()
            .into_iter()
            .flat_map(|it| &it.operator.actions);
        let is_used = |name: &String| {
            self.prepare_for.contains(name)
                || self
                    .faults
                    .iter()
                    .any(|it| it.spec.effect() == FaultEffect::Step(name.clone()))
        };
        actions
            .filter(|(name, action)| !action.server_args.is_empty() && is_used(name))
            .map(|it| it.0.clone())
            .collect()
    }

    /// This plan, with the setup that its faults imply written out. A simulated run of a plan that is derived from it by changing
    /// faults or triggers after some time is identical until that time.
    #[must_use]
    pub fn with_fixed_setup(mut self) -> Plan {
        if self
            .system
            .classes()
            .contains(&crate::fault::SystemClass::InHosts)
            && self.system.description().is_some()
        {
            self.cluster.disk = self
                .cluster
                .disk
                .or(self.needs_disks().then_some(DiskKind::Breakable));
            self.cluster.is_dynamic = self.has_dynamic_addresses();
            self.requests_calls |= self.faults.iter().any(Fault::involves_calls);
            self.prepare_for = self.prepared_actions();
        }
        self
    }

    /// The texts that faults wait for, each with the server or role that is to print it.
    pub fn awaited_texts(&self) -> Vec<(String, String)> {
        let events = self.faults.iter().filter_map(|fault| fault.when.as_ref());
        let texts = events.filter_map(|when| {
            let (server, text) = when.awaited_text()?;
            Some((server.to_string(), text.to_owned()))
        });
        texts.collect()
    }

    /// The texts with which the ids of assertions may be compared: those of events and of `reaches` triggers.
    pub fn awaited_assertions(&self) -> Vec<String> {
        let triggers = self.faults.iter().filter_map(|fault| fault.when.as_ref());
        let reached = triggers.filter_map(|when| match when.activity()? {
            super::Activity::Reaches(id) => Some(id.clone()),
            _ => None,
        });
        let events = self.named_events().into_iter();
        reached
            .chain(events.flat_map(|(_, event)| event.patterns.clone()))
            .collect()
    }

    /// The effects of the plan's faults, including those that may be generated at random.
    pub(super) fn effects(&self) -> impl Iterator<Item = FaultEffect> {
        let random_kinds = self.random.iter().flat_map(|random| &random.pick);
        let random_kinds = random_kinds.map(|(kind, _)| kind.default_effect());
        self.faults
            .iter()
            .map(|fault| fault.spec.effect())
            .chain(random_kinds)
    }
}
