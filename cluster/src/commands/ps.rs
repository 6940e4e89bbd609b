//! `ps`: shows the current state of a cluster's nodes.

mod chat;
mod external;
mod json;

use std::collections::BTreeMap;

use paxosctl_text::sanitize;

use crate::program::cli::PsArgs;
use crate::program::exit::{Exit, Failure};
use crate::program::output::{columns, note, print};
use crate::program::state::{ActiveFaults, AnyCluster, Clusters};
use json::{ClusterJson, NodeJson};

/// A cluster's state, formatted for display.
struct StatusReport {
    /// Name of the system; `None` for the chat.
    system: Option<String>,
    /// A row for each node.
    table: String,
    nodes: Vec<NodeJson>,
    in_force: ActiveFaults,
    /// Column header for the hit counts of link faults.
    hits_header: &'static str,
    hits: BTreeMap<String, u64>,
    /// Remarks that do not fit in the table.
    notes: Vec<String>,
}

pub fn ps(clusters: &Clusters, args: &PsArgs) -> Result<Exit, Failure> {
    let name = args.cluster.as_deref().or(args.cluster_flag.as_deref());
    let nothing_running = || {
        if args.json {
            print(&ClusterJson::default().render())?;
        }
        Ok(Exit::Success)
    };
    let Some(cluster) = clusters.pick(name, "`paxosctl ps NAME`")? else {
        note(&clusters.nothing_up(name)?);
        return nothing_running();
    };
    let (plan, report) = match &cluster {
        AnyCluster::Chat(cluster) => (&cluster.plan, chat::status_report(clusters, cluster)?),
        AnyCluster::Kept(cluster) => match external::status_report(clusters, cluster)? {
            Some(report) => (&cluster.plan, report),
            None => return nothing_running(),
        },
    };
    if args.json {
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
    let in_force = &report.in_force;
    if !in_force.links.is_empty() {
        let table = link_fault_table(in_force, report.hits_header, &report.hits);
        print(&format!("\n{table}"))?;
    }
    if !in_force.disks.is_empty() {
        print(&format!("\n{}", host_fault_table(in_force)))?;
    }
    report.notes.iter().for_each(|text| note(text));
    Ok(Exit::Success)
}

/// Table of the active link faults and their hit counts.
fn link_fault_table(
    in_force: &ActiveFaults,
    hits_header: &str,
    hits: &BTreeMap<String, u64>,
) -> String {
    columns(
        &["NETWORK FAULT", "DESCRIPTION", hits_header],
        in_force.links.iter().map(|links| {
            let hits = hits.get(&links.fault).copied().unwrap_or_default();
            vec![links.fault.clone(), links.words.clone(), hits.to_string()]
        }),
    )
}

/// Table of the active disk, clock and address faults.
fn host_fault_table(in_force: &ActiveFaults) -> String {
    let disks = in_force.disks.iter();
    columns(
        &["SERVER FAULT", "DESCRIPTION"],
        disks.map(|disks| vec![disks.fault.clone(), disks.words.clone()]),
    )
}
