//! `ps`: shows the current state of a cluster's nodes.

mod chat;
mod external;
mod json;

use std::collections::BTreeMap;

use paxosctl_text::sanitize;

use crate::cli::PsArgs;
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::{columns, note, print};
use crate::state::{AnyCluster, Clusters};
use crate::supervisor::{Connection, FaultCategory, ManualFault, killed_message};
use json::{ClusterJson, NodeJson};

/// A cluster's state, formatted for display.
struct StatusReport {
    /// Name of the system; `None` for the chat.
    system: Option<String>,
    /// A row for each node.
    table: String,
    nodes: Vec<NodeJson>,
    faults: Vec<ManualFault>,
    /// Column header for the hit counts of link faults.
    hits_header: &'static str,
    hits: BTreeMap<String, u64>,
    /// Remarks that do not fit in the table.
    notes: Vec<String>,
}

pub fn ps(clusters: &Clusters, args: &PsArgs) -> Result<Exit, Failure> {
    let name = args.cluster.as_deref().or(args.cluster_flag.as_deref());
    show(clusters, name, args.json)
}

pub(super) fn show(clusters: &Clusters, name: Option<&str>, json: bool) -> Result<Exit, Failure> {
    let nothing_running = || {
        if json {
            print(&ClusterJson::default().render())?;
        }
        Ok(Exit::Success)
    };
    let Some(cluster) = clusters.open(name, "`paxosctl ps NAME`")? else {
        note(&clusters.nothing_up(name)?);
        return nothing_running();
    };
    let supervisor = Connection::open(clusters, &cluster, &Interrupt::default());
    let status = match supervisor.and_then(|mut supervisor| supervisor.status()) {
        Err(_) if !cluster.is_up() => {
            note(&killed_message(&cluster));
            return nothing_running();
        }
        status => status?,
    };
    let (plan, report) = match &cluster {
        AnyCluster::Chat(cluster) => (&cluster.plan, chat::status_report(cluster, status)?),
        AnyCluster::Kept(cluster) => (
            &cluster.plan,
            external::status_report(clusters, cluster, status),
        ),
    };
    if json {
        let plan = plan.display().to_string();
        print(&ClusterJson::new(cluster.name(), plan, report).render())?;
        return Ok(Exit::Success);
    }
    let system = report.system.as_deref();
    let system = system.map_or(String::new(), |system| {
        format!("  system {}", sanitize(system))
    });
    print(&format!(
        "cluster {}{system}  plan {}\n{}",
        cluster.name(),
        sanitize(&plan.display().to_string()),
        report.table
    ))?;
    let (network, others): (Vec<&ManualFault>, Vec<&ManualFault>) =
        (report.faults.iter()).partition(|fault| fault.category == FaultCategory::Network);
    if !network.is_empty() {
        let table = link_fault_table(&network, report.hits_header, &report.hits);
        print(&format!("\n{table}"))?;
    }
    if !others.is_empty() {
        print(&format!("\n{}", node_fault_table(&others)))?;
    }
    report.notes.iter().for_each(|text| note(text));
    Ok(Exit::Success)
}

/// Table of the active link faults and their hit counts.
fn link_fault_table(
    faults: &[&ManualFault],
    hits_header: &str,
    hits: &BTreeMap<String, u64>,
) -> String {
    columns(
        &["NETWORK FAULT", "DESCRIPTION", hits_header],
        faults.iter().map(|fault| {
            let id = fault.id.to_string();
            let hits = hits.get(&id).copied().unwrap_or_default();
            vec![id, fault.description.clone(), hits.to_string()]
        }),
    )
}

/// Table of the active faults on processes, disks, clocks and addresses.
fn node_fault_table(faults: &[&ManualFault]) -> String {
    let rows = faults.iter().map(|fault| {
        let nodes = fault.nodes().join(", ");
        vec![fault.id.to_string(), fault.description.clone(), nodes]
    });
    columns(&["SERVER FAULT", "DESCRIPTION", "NODES"], rows)
}
