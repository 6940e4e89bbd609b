//! The arguments of `node`.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use paxosctl_faults::ServerId;
use paxosctl_node::net_faults::Mode;

#[derive(Debug, Subcommand)]
pub enum NodeCommand {
    /// A server: a replica of the log
    Server(ServerArgs),
    /// The balancer: directs each client to the least loaded server
    Balancer(BalancerArgs),
    /// A chat client: reads commands as JSON lines, or generates load
    Client(ClientArgs),
    /// A process of another system, for `bench --compare`
    Companion(CompanionArgs),
}

#[derive(Debug, Args)]
pub struct CompanionArgs {
    /// The node's directory
    #[arg(long)]
    pub dir: PathBuf,
    /// Exit when this process exits; it must be the parent
    #[arg(long, value_name = "PID")]
    pub die_with_parent: Option<u32>,
    /// The program and its arguments
    #[arg(required = true, last = true)]
    pub command: Vec<OsString>,
}

/// The options of every node.
#[derive(Debug, Args)]
pub struct NodeArgs {
    /// The node's directory
    #[arg(long)]
    pub dir: PathBuf,
    /// The cluster's id, 16 hexadecimal digits; nodes of other clusters are rejected
    #[arg(long, value_name = "HEX", value_parser = parse_hex)]
    pub cluster: u64,
    /// File with the cluster's shared secret, 64 hexadecimal digits (`openssl rand -hex 32`) [default: no
    /// authentication beyond the cluster's id]
    #[arg(long, value_name = "FILE")]
    pub secret: Option<PathBuf>,
    /// Exit when this process exits; it must be the parent
    #[arg(long, value_name = "PID")]
    pub die_with_parent: Option<u32>,
}

#[derive(Debug, Args)]
pub struct ServerArgs {
    #[command(flatten)]
    pub node: NodeArgs,
    /// The server's number: 1 is s1
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub id: u16,
    /// The addresses of all servers, including this one: s1=127.0.0.1:7001,s2=…
    #[arg(long, value_name = "LIST", required = true, value_delimiter = ',', value_parser = parse_member)]
    pub members: Vec<(ServerId, SocketAddr)>,
    /// The initial number of servers, if membership has changed since [default: all of --members]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub servers: Option<u16>,
    /// The balancer's address
    #[arg(long, value_name = "ADDRESS")]
    pub balancer: SocketAddr,
    /// The first candidate for leader in a new cluster
    #[arg(long, value_name = "SERVER")]
    pub first_leader: Option<ServerId>,
    /// Random seed for election timeouts
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub seed: u64,
    /// Delay the handling of prepares (p), accepts (a), commits (c), log reads (g), requests (r) or all (s) by a
    /// number of seconds, such as p:10::a:20::c:30; d never responds
    #[arg(long, value_name = "MODE")]
    pub mode: Option<Mode>,
    /// What to do if the log is corrupt: move it aside and catch up from the peers without voting, or exit
    #[arg(long, value_name = "WHAT", value_enum, default_value_t = OnDamageArg::Repair)]
    pub on_damage: OnDamageArg,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum OnDamageArg {
    Repair,
    Stop,
}

#[derive(Debug, Args)]
pub struct BalancerArgs {
    #[command(flatten)]
    pub node: NodeArgs,
    /// The address to listen on
    #[arg(long, value_name = "ADDRESS")]
    pub listen: SocketAddr,
    /// Number of servers: s1 … sN
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub servers: u16,
}

#[derive(Debug, Args)]
pub struct ClientArgs {
    #[command(flatten)]
    pub node: NodeArgs,
    /// The node's name, which is also its name in the chat
    #[arg(long)]
    pub name: String,
    /// The balancer's address
    #[arg(long, value_name = "ADDRESS")]
    pub balancer: SocketAddr,
    /// The session's id, 16 hexadecimal digits [default: random]
    #[arg(long, value_name = "HEX", value_parser = parse_hex)]
    pub id: Option<u64>,
    /// Generate load instead of reading commands:
    /// {"sessions":8,"rate":200.0,"bytes":[32,256],"lasts_ms":40000,"seed":1}
    #[allow(rustdoc::broken_intra_doc_links, reason = "help text")]
    #[arg(long, value_name = "JSON", value_parser = parse_load)]
    pub load: Option<paxosctl_node::client::ChatLoad>,
}

fn parse_hex(text: &str) -> Result<u64, String> {
    u64::from_str_radix(text, 16)
        .map_err(|_| format!("`{text}` is not a number of up to 16 hexadecimal digits"))
}

fn parse_member(text: &str) -> Result<(ServerId, SocketAddr), String> {
    let (server, address) = text
        .split_once('=')
        .ok_or_else(|| format!("`{text}` is not of the form s1=127.0.0.1:7001"))?;
    let address = address
        .parse()
        .map_err(|_| format!("`{address}` is not an address such as 127.0.0.1:7001"))?;
    Ok((server.parse()?, address))
}

fn parse_load(text: &str) -> Result<paxosctl_node::client::ChatLoad, String> {
    serde_json::from_slice(text.as_bytes()).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_parsed_with_their_addresses() {
        let address: SocketAddr = "127.0.0.1:7001".parse().expect("address");
        assert_eq!(
            parse_member("s1=127.0.0.1:7001"),
            Ok((ServerId(1), address))
        );
        assert!(
            parse_member("s1")
                .expect_err("no address")
                .contains("s1=127.0.0.1:7001")
        );
        assert!(parse_member("x1=127.0.0.1:7001").is_err());
        assert!(parse_member("s1=here").is_err());
    }
}
