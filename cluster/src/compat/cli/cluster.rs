//! The arguments of `up`, `exec`, `logs` and `watch`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;

use super::DiskArg;
use crate::program::cli::{self as working, ComposeOptions, PlanParser};

#[derive(Debug, Args)]
pub struct UpArgs {
    /// A plan (file or built-in name; its traffic and faults are ignored), a built-in system such as etcd, a system
    /// description, or a Compose file
    #[arg(value_parser = PlanParser, hide_possible_values = true)]
    pub plan: PathBuf,
    /// Number of servers [default: the plan's, or 3]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=i64::from(paxosctl_engine::system::MAX_SERVERS)))]
    pub servers: Option<u16>,
    /// Run in the background: return as soon as the cluster is ready
    #[arg(short = 'd', long)]
    pub detach: bool,
    /// Also open the live dashboard, like `paxosctl watch`
    #[arg(long)]
    pub watch: bool,
    /// The Compose services that are the servers, such as kv1,kv2,kv3; the others run as sidecars
    #[arg(
        long,
        value_name = "NAMES",
        value_delimiter = ',',
        conflicts_with = "servers"
    )]
    pub services: Vec<String>,
    /// The cluster's name, to run several side by side [default: the plan's name]
    #[arg(long)]
    pub name: Option<String>,
    /// Delete the data left by an earlier `up` of this cluster
    #[arg(long)]
    pub fresh: bool,
    /// Kind of storage for the servers' data; overrides the plan
    #[arg(long, value_enum, value_name = "KIND")]
    pub disk: Option<DiskArg>,
    /// Start the servers on copies of DIR/s1, DIR/s2, …, such as a crash state saved by `crash`
    #[arg(long, value_name = "DIR", conflicts_with_all = ["fresh", "restored"])]
    pub on: Option<PathBuf>,
    /// Paxos chat only: the servers' directories were restored from backups of different times; continue from their
    /// combined contents
    #[arg(long, conflicts_with = "fresh")]
    pub restored: bool,
}

impl UpArgs {
    pub(super) fn into_working(self) -> working::UpArgs {
        let UpArgs {
            plan,
            servers,
            detach,
            watch,
            services,
            name,
            fresh,
            disk,
            on,
            restored,
        } = self;
        working::UpArgs {
            plan,
            servers,
            detach,
            watch,
            services,
            name,
            fresh,
            disk,
            on,
            restored,
            publish: Vec::new(),
            more_files: Vec::new(),
            file_flags: 0,
            compose: ComposeOptions::default(),
        }
    }
}

#[derive(Debug, Args)]
pub struct ExecArgs {
    /// The node: a server such as s1, or a Compose service name
    pub node: String,
    /// The command and its arguments, such as `-- etcdctl get x`
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
    pub command: Vec<OsString>,
    /// For a node that runs from an image: take the program from this machine, not from the image
    #[arg(long)]
    pub host: bool,
    /// The cluster's name; required if several are running
    #[arg(long, value_name = "NAME")]
    pub cluster: Option<String>,
}

impl ExecArgs {
    pub(super) fn into_working(self) -> working::ExecArgs {
        let ExecArgs {
            node,
            command,
            host,
            cluster,
        } = self;
        working::ExecArgs {
            node,
            command,
            host,
            cluster,
            interactive: false,
            tty: false,
            no_tty: false,
        }
    }
}

#[derive(Debug, Args)]
pub struct LogsArgs {
    /// Show only these nodes: servers such as s1, or Compose service names [default: all]
    pub node: Option<String>,
    /// Keep printing new lines, until Ctrl-C
    #[arg(short, long)]
    pub follow: bool,
    /// The cluster's name; required if several are running
    #[arg(long, value_name = "NAME")]
    pub cluster: Option<String>,
}

impl LogsArgs {
    pub(super) fn into_working(self) -> working::LogsArgs {
        let LogsArgs {
            node,
            follow,
            cluster,
        } = self;
        working::LogsArgs {
            nodes: Vec::from_iter(node),
            follow,
            cluster,
            tail: None,
        }
    }
}

#[derive(Debug, Default, Args)]
pub struct WatchArgs {
    /// The directory of a saved run to replay, or a cluster's name (required if several are running)
    #[arg(value_name = "RUN_DIR|CLUSTER")]
    pub what: Option<PathBuf>,
    /// Port to listen on, on 127.0.0.1 [default: any free port]
    #[arg(long, value_name = "N")]
    pub port: Option<u16>,
    /// Print the URL instead of opening a browser (the default without a display)
    #[arg(long)]
    pub no_open: bool,
}

impl WatchArgs {
    pub(super) fn into_working(self) -> working::WatchArgs {
        let WatchArgs {
            what,
            port,
            no_open,
        } = self;
        working::WatchArgs {
            what,
            port,
            no_open,
            cluster_flag: None,
        }
    }
}
