//! The preparation that the runs of a system share, if its description allows them to reuse the data of `prepare`.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use super::{Cluster, DiskKind, Expect, Plan, PlanEvents};
use crate::system::DependencyOrder;

impl Plan {
    /// The servers whose prepared data may come from another run. A server that waits for another is prepared from it, so that
    /// one must be among them. In an image, `prepare` can write outside the server's directory.
    pub fn reusable_servers(&self) -> BTreeSet<String> {
        let Some(description) = self.system.description() else {
            return BTreeSet::new();
        };
        let order = DependencyOrder::new(description, self.cluster.servers);
        let mut servers = BTreeSet::from_iter(self.servers());
        servers.retain(|server| {
            let spec = description.server_spec(server);
            spec.is_reusable
                && spec.container.image.is_none()
                && !self.newcomers().contains(server)
                && (order.setups().iter()).all(|setup| !setup.before.contains(server))
        });
        let all = self.servers();
        let is_replica_of = |server: &String, primary: &String| {
            (order.dependencies(server).iter()).any(|dependency| dependency.name == *primary)
        };
        while let Some(excluded) = servers.iter().find(|server| {
            let mut awaited = order.dependencies(server).iter();
            // The readiness of a replica may depend on the other replicas.
            awaited.any(|dependency| {
                !servers.contains(&dependency.name)
                    || all.iter().any(|other| {
                        is_replica_of(other, &dependency.name) && !servers.contains(other)
                    })
            })
        }) {
            servers.remove(&excluded.clone());
        }
        servers
    }

    /// The plan under which [`Plan::reusable_servers`] are prepared, if there are any. It has nothing of this plan's workload, traffic
    /// or faults, so that the data is the same whichever run makes it.
    pub fn preparation(&self) -> Option<Plan> {
        self.reusable_servers().first()?;
        let mut system = self.system.clone();
        let description = system.description_mut()?;
        description.claims = Default::default();
        Some(Plan {
            path: PathBuf::new(),
            source: String::new(),
            name: "preparation".to_owned(),
            seed: None,
            workload: description.workloads.first().copied().unwrap_or_default(),
            system,
            claims: None,
            cluster: Cluster {
                clients: Vec::new(),
                own_servers: Default::default(),
                disk: Some(DiskKind::Plain),
                clocks: None,
                is_dynamic: self.has_dynamic_addresses(),
                takes_shortcuts: false,
                ..self.cluster.clone()
            },
            traffic: Vec::new(),
            faults: Vec::new(),
            random: Vec::new(),
            stalls: None,
            prepare_for: Vec::new(),
            events: PlanEvents::default(),
            release: self.release,
            fail_fast: false,
            probe: None,
            requests_calls: false,
            regression: None,
            faults_until: None,
            settle: Duration::ZERO,
            expect: Expect::default(),
            time_scale: 1.0,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{emit, parse};

    fn plan(system: &str, rest: &str) -> Plan {
        let text = format!(
            "version: 1\nsystem: {{use: postgres, {system}}}\ncluster: {{servers: 3}}\n{rest}"
        );
        parse("plan.yaml".as_ref(), &text).unwrap_or_else(|errors| panic!("{errors}"))
    }

    #[test]
    fn a_replaced_preparation_is_not_reused_and_neither_are_its_copies() {
        for (system, expected) in [
            ("", &["s1", "s2", "s3"][..]),
            ("servers: {prepare: clone}", &["s1"]),
            ("only: {s3: {prepare: clone}}", &["s1"]),
            ("only: {s1: {prepare: init}}", &[]),
            ("only: {s1: {prepare: {reuse: false}}}", &[]),
            (
                "only: {s1: {prepare: {run: [a, b], reuse: true}}}",
                &["s1", "s2", "s3"],
            ),
        ] {
            let plan = plan(system, "");
            assert_eq!(
                Vec::from_iter(&plan.reusable_servers()),
                expected,
                "{system}"
            );
            let again = parse("plan.yaml".as_ref(), &emit::yaml(&plan)).expect("a valid plan");
            assert_eq!(
                again.reusable_servers(),
                plan.reusable_servers(),
                "{system}"
            );
        }
    }

    #[test]
    fn the_preparation_is_independent_of_the_workload_and_the_faults() {
        let busy = "workload: mutex\ntraffic: [{at: 0s, for: 2s, load: {clients: 2}}]\nfaults: [{at: 1s, power_off: s1}]";
        let preparation = plan("", "").preparation();
        assert!(preparation.is_some() && preparation == plan("", busy).preparation());
        assert_ne!(preparation, plan("arguments: -d1", "").preparation());
    }
}
