//! `bench load`: a load generator in its own process, so that it can run inside a host. It reads its job from stdin.

use std::io::{self, Read};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use paxosctl_node::wire::ClusterKey;
use serde::{Deserialize, Serialize};

use super::etcd;
use super::load::RunningLoad;
use super::row::{self, LoadShape};
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::print;
use crate::state::read_secret;

/// Period excluded from the measurement, starting once every client has had an acknowledgement.
const WARM_UP: Duration = Duration::from_secs(1);

/// Target, size and duration of the load.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LoadJob {
    pub whom: LoadTarget,
    pub servers: u16,
    pub clients: u32,
    pub connections: u32,
    pub ms: u64,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LoadTarget {
    Chat {
        cluster: u64,
        /// Path of the file that holds the cluster secret.
        secret: PathBuf,
        balancer: SocketAddr,
    },
    Etcd {
        members: Vec<etcd::Endpoint>,
    },
}

/// Measured throughput and median latency.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Rate {
    pub acks_per_s: f64,
    pub p50_us: f64,
}

/// Runs the job given on the first line of stdin, and prints the [`Rate`].
pub fn run_load() -> Result<Exit, Failure> {
    let invalid = |error: String| Failure::Usage(format!("invalid load job: {error}"));
    let mut line = String::new();
    (io::stdin().read_line(&mut line)).map_err(|error| invalid(error.to_string()))?;
    let job: LoadJob =
        serde_json::from_slice(line.as_bytes()).map_err(|error| invalid(error.to_string()))?;
    // Exit at EOF: the parent holds the other end of the pipe for as long as it lives.
    thread::spawn(|| {
        while io::stdin().read(&mut [0]).is_ok_and(|length| length > 0) {}
        std::process::exit(1);
    });
    let interrupt = Interrupt::install()?;
    let load = start(&job, &interrupt)?;
    load.await_first_acks(&interrupt)?;
    load.wait(WARM_UP, &interrupt)?;
    load.stats().begin();
    load.wait(Duration::from_millis(job.ms), &interrupt)?;
    let measured = load.stats().end();
    load.finish()?;
    let measured = measured.filter(|measured| measured.acks() > 0);
    let measured = measured.ok_or_else(|| Failure::Cluster("nothing was acknowledged".into()))?;
    print(&row::json(&Rate {
        acks_per_s: measured.acks_per_s(),
        p50_us: measured.percentile_us(50.0),
    }))?;
    Ok(Exit::Success)
}

fn start(job: &LoadJob, interrupt: &Interrupt) -> Result<RunningLoad, Failure> {
    let shape = LoadShape {
        servers: job.servers,
        clients: job.clients,
        connections: job.connections.min(job.clients),
        in_flight: 1,
        bytes: 64,
    };
    match &job.whom {
        LoadTarget::Etcd { members } => {
            etcd::await_ready(members, interrupt, |index, timed_out| match timed_out {
                true => Err(Failure::Cluster(format!(
                    "the etcd at {} is not ready",
                    members[index].address
                ))),
                false => Ok(()),
            })?;
            let members = members.iter().map(|member| member.address);
            etcd::start_load_on(members.collect(), shape, etcd::Rejections::default())
        }
        LoadTarget::Chat {
            cluster,
            secret,
            balancer,
        } => {
            let secret = read_secret(secret);
            let secret = secret.map_err(|error| Failure::Cluster(error.to_string()))?;
            let key = ClusterKey {
                id: *cluster,
                secret: Some(secret),
            };
            RunningLoad::start_chat(key, *balancer, shape)
        }
    }
}
