//! The plan of a synthetic history.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use crate::plan::{Cluster, Expect, Plan};

pub(super) fn without_traffic(servers: u16, clients: Vec<String>) -> Plan {
    Plan {
        path: PathBuf::from("plans/story.yaml"),
        source: String::new(),
        name: "story".to_string(),
        seed: Some(7),
        system: Default::default(),
        workload: Default::default(),
        claims: None,
        cluster: Cluster {
            servers,
            first_leader: None,
            clients,
            own_servers: BTreeMap::new(),
            clocks: None,
            disk: None,
            balancer_port: None,
            server_port: None,
            is_dynamic: false,
            takes_shortcuts: false,
            members: None,
        },
        traffic: Vec::new(),
        faults: Vec::new(),
        random: Vec::new(),
        stalls: None,
        prepare_for: Vec::new(),
        regression: None,
        requests_calls: false,
        faults_until: None,
        events: Default::default(),
        release: Default::default(),
        fail_fast: false,
        probe: None,
        settle: Duration::from_secs(10),
        expect: Expect::default(),
        time_scale: 1.0,
    }
}
