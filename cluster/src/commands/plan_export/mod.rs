//! `plan export`: turns a cluster's manual faults into a plan that replays them.

mod chat;
mod faults;
mod names;
mod text;

use std::fs::{self, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use names::ServerRenames;
use paxosctl_engine::plan::{self, Plan, shell_path};
use paxosctl_judge::OrderBy;

use crate::exit::{Exit, Failure};
use crate::output::{note, print};
use crate::state::output_dir::check_output;
use crate::state::{Clusters, FaultRecord};

/// Writes a plan of the faults injected since the cluster became ready. The cluster may be down by now.
pub fn export(
    clusters: &Clusters,
    cluster: Option<String>,
    output: Option<&Path>,
) -> Result<Exit, Failure> {
    let name = cluster.map_or_else(|| default_cluster(clusters), Ok)?;
    let Some((header, mut records)) = clusters.fault_records(&name)? else {
        return Err(Failure::Usage(format!(
            "there is no record of a cluster `{name}`; `paxosctl up PLAN -d` starts one"
        )));
    };
    // A step is logged when it ends, and steps overlap.
    records.order_by(FaultRecord::at_us);
    let mut names = ServerRenames::initial(&header);
    let faults = faults::from_records(header.system(), &records, &mut names);
    if faults.is_empty() {
        return Err(Failure::Usage(format!(
            "no faults were injected manually into the cluster `{name}`; commands such as `paxosctl \
             kill leader` are recorded for export"
        )));
    }
    let chat = match &header.subject {
        None => chat::said(clusters, &header, text::PlanSpan::from_faults(&faults))?,
        Some(_) => chat::Transcript::default(),
    };
    // Parse the result, so that an invalid plan is never emitted.
    let exported = text::plan(&header, &records, &faults, &names, &chat.messages)
        .and_then(|text| plan::parse(Path::new("exported.yaml"), &text))
        .map_err(|errors| {
            Failure::Cluster(format!(
                "the recorded commands do not form a valid plan:\n{errors}"
            ))
        })?;
    let (text, secrets) = (&exported.source, secrets(&exported));
    let mut is_private = false;
    match output {
        None => print(text)?,
        Some(path) => {
            paxosctl_engine::input_files::record(&clusters.cluster_dir(&name));
            check_output(path)?;
            let written = match secrets {
                Some(_) => write_private(path, text),
                None => fs::write(path, text).map(|()| false),
            };
            is_private = written.map_err(|error| Failure::file("write", path, error))?;
            note(&format!(
                "{} written to {path}; replay with `paxosctl run {path}`",
                match faults.len() {
                    1 => "1 fault is".to_owned(),
                    many => format!("{many} faults are"),
                },
                path = shell_path(path)
            ));
        }
    }
    if let Some(secrets) = secrets {
        let mode = if is_private {
            ", so the file has mode 0600"
        } else {
            ""
        };
        note(&format!(
            "the plan contains {secrets} in clear text{mode}; review it before you share it"
        ));
    }
    if header.system().lacks_traffic() {
        note("for a verdict, add `clients` or `load` to its system, and `traffic` to the plan");
    }
    for left_out in &chat.omissions {
        note(left_out);
    }
    Ok(Exit::Success)
}

/// Names the confidential values that an exported plan may contain.
fn secrets(plan: &Plan) -> Option<&'static str> {
    let system = plan.system.description()?;
    if system.server_specs().any(|it| it.options.service.is_some()) {
        return Some("the Compose services' literal variables and secrets");
    }
    // A `{secret:NAME}` is exported unresolved.
    plan.literal_passwords().max_len().map(|_| "passwords")
}

/// Writes a file that only its owner may read, even if it exists. Returns false for a device or a pipe, whose mode is
/// left unchanged.
fn write_private(path: &Path, text: &str) -> io::Result<bool> {
    let mut file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .open(path)?;
    let is_file = file.metadata()?.is_file();
    if is_file {
        file.set_permissions(Permissions::from_mode(0o600))?;
        file.set_len(0)?;
    }
    file.write_all(text.as_bytes())?;
    Ok(is_file)
}

/// The only running cluster, or else the only one with a record.
fn default_cluster(clusters: &Clusters) -> Result<String, Failure> {
    if let Some(cluster) = clusters.pick(None, "`paxosctl plan export NAME`")? {
        return Ok(cluster.name().to_owned());
    }
    let mut names = clusters.recorded()?;
    match names.len() {
        1 => Ok(names.remove(0)),
        0 => Err(Failure::Usage(
            "there is no record of any cluster; `paxosctl up PLAN -d` starts one".into(),
        )),
        _ => Err(Failure::Usage(format!(
            "no cluster is running, and several were recorded: {}; name one: `paxosctl plan export NAME`",
            names.join(", ")
        ))),
    }
}
