//! Tracks each server's disk and clock fault rules, and attributes crashes to them.

use std::collections::BTreeMap;

use paxosctl_faults::host::{HostFaultRule, HostFaults};

use super::Observation;

/// The latest installed table of disk and clock rules, for each server that ever had a table.
#[derive(Debug, Clone, Default)]
pub struct HostFaultTables {
    generation: u64,
    tables: BTreeMap<String, HostFaults>,
    /// Removed rules that may have crashed the server's current process just before their removal.
    retired: BTreeMap<String, Vec<HostFaultRule>>,
}

impl HostFaultTables {
    /// Generation of the latest update.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// The server's table, if it ever had one.
    pub fn table(&self, node: &str) -> Option<&HostFaults> {
        self.tables.get(node)
    }

    /// All rules in force on the server.
    pub fn rules(&self, node: &str) -> &[HostFaultRule] {
        self.table(node).map_or(&[], |table| &table.rules)
    }

    /// Returns the observation for a server's exit if the server had reported a hit of a fatal rule.
    pub fn explain_exit(
        &mut self,
        node: &str,
        status: &str,
        hit_rules: &[String],
    ) -> Option<Observation> {
        let rule = self.fatal_rule(node, hit_rules)?;
        self.struck(node, &rule);
        Some(Observation::Fell {
            node: node.to_owned(),
            status: status.to_owned(),
            rule,
        })
    }

    /// Id of the rule that crashed the server.
    pub fn fatal_rule(&self, node: &str, hit_rules: &[String]) -> Option<String> {
        let rules = self.fatal_rules(node);
        rules
            .map(|rule| &rule.id)
            .find(|id| hit_rules.contains(id))
            .cloned()
    }

    /// Whether a rule may crash the server.
    pub fn may_crash(&self, node: &str) -> bool {
        self.fatal_rules(node).next().is_some()
    }

    fn fatal_rules(&self, node: &str) -> impl Iterator<Item = &HostFaultRule> {
        let retired = self.retired.get(node).into_iter().flatten();
        let rules = self.rules(node).iter().chain(retired);
        rules.filter(|rule| rule.what.is_fatal())
    }

    /// Forgets the removed rules, which cannot affect the server's new process.
    pub fn process_started(&mut self, node: &str) {
        self.retired.remove(node);
    }

    /// Removes a one-shot rule that has hit, so that the next process does not load it.
    fn struck(&mut self, node: &str, id: &str) {
        if let Some(table) = self.tables.get_mut(node) {
            table
                .rules
                .retain(|rule| rule.id != id || !rule.what.is_one_shot());
        }
    }

    /// Installs `rules` under the next generation, and returns the servers whose tables changed.
    pub fn replace(&mut self, rules: &[HostFaultRule]) -> Vec<String> {
        let known = self.tables.keys().map(|node| (node.clone(), Vec::new()));
        let mut changed: BTreeMap<String, Vec<HostFaultRule>> = known.collect();
        for rule in rules {
            changed
                .entry(rule.node.clone())
                .or_default()
                .push(rule.clone());
        }
        changed.retain(|node, rules| self.rules(node) != rules);
        self.generation += 1;
        let names = changed.keys().cloned().collect();
        for (node, rules) in changed {
            let table = HostFaults {
                generation: self.generation,
                rules,
            };
            let old = self.tables.insert(node.clone(), table).unwrap_or_default();
            self.retired.entry(node).or_default().extend(old.rules);
        }
        names
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changed_servers_get_a_new_table() {
        let rule = |node: &str, id: &str| HostFaultRule {
            id: id.into(),
            node: node.into(),
            files: None,
            what: paxosctl_faults::host::HostFault::FailSync,
        };
        let mut machines = HostFaultTables::default();
        assert_eq!(
            machines.replace(&[rule("s1", "f1"), rule("s2", "f2")]),
            ["s1", "s2"]
        );
        assert_eq!(
            machines.replace(&[rule("s1", "f1"), rule("s3", "f3")]),
            ["s2", "s3"]
        );
        assert_eq!(machines.tables["s1"].generation, 1);
        assert_eq!(machines.tables["s2"].generation, 2);
        assert!(machines.may_crash("s3") && machines.may_crash("s2"));
        let struck = ["f1".to_owned()];
        assert_eq!(machines.fatal_rule("s1", &struck), Some("f1".into()));
        assert_eq!(machines.fatal_rule("s3", &struck), None);
        machines.struck("s1", "f1");
        assert!(!machines.may_crash("s1"));
        // The rule was removed just as it hit.
        let struck = ["f2".to_owned()];
        assert_eq!(machines.fatal_rule("s2", &struck), Some("f2".into()));
        machines.process_started("s2");
        assert_eq!(machines.replace(&[rule("s3", "f3")]), Vec::<String>::new());
    }
}
