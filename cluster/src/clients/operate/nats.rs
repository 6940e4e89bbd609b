//! Leadership and membership changes of NATS JetStream.
//!
//! A server's Raft identity derives from its name. A removed server that returns under the same name replays its own
//! removal, so it rejoins as `NAME-1`, `NAME-2` and so on.

use clap::{Args, ValueEnum};
use serde_json::{Value, json};

use super::super::address::Address;
use super::super::http1::HttpConnection;
use super::super::login::Login;
use super::super::nats::{PASSWORD_ENV, USER_ENV};
use super::super::nats_client::NatsClient;
use super::super::stream::{BufferedStream, OpError, protocol_error};
use super::{NO_REPLICA, Report, SERVER_TIMEOUT, failed, items, text, through_any, within};
use crate::randomness::random_u64;

#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum Action {
    /// Make the leader of each stream step down
    StepDown,
    /// Remove the server from the JetStream cluster
    Remove,
    /// Succeed once the server has joined and all streams have their replicas
    Add,
    /// Print the replicas, last sequence number and size of the workload's stream, given the monitoring port
    Digest,
}

#[derive(Debug, Args)]
pub struct Options {
    /// The server's original name
    #[arg(long, required_if_eq_any = [("action", "remove"), ("action", "add")])]
    name: Option<String>,
    /// A user of the system account, without a password
    #[arg(long, value_name = "USER", default_value = "operator")]
    system_user: String,
}

impl Options {
    /// Whether this is a name that the server has or had.
    fn names(&self, peer: &str) -> bool {
        let suffix = self.name.as_ref().and_then(|name| peer.strip_prefix(name));
        let is_join = |it: &str| {
            it.strip_prefix('-')
                .is_some_and(|it| it.parse::<u64>().is_ok())
        };
        suffix.is_some_and(|suffix| suffix.is_empty() || is_join(suffix))
    }

    fn system_login(&self) -> Login {
        Login {
            user: Some(self.system_user.clone()),
            ..Login::default()
        }
    }
}

pub async fn run(action: Action, servers: &[Address], options: &Options) -> Report {
    let (own, others) = (&servers[0], &servers[1..]);
    match action {
        Action::StepDown => within(SERVER_TIMEOUT, step_down(own)).await,
        Action::Remove => {
            through_any(others, async |via| {
                remove(via, options, servers.len()).await
            })
            .await
        }
        Action::Add => within(SERVER_TIMEOUT, add(own, options)).await,
        Action::Digest => within(SERVER_TIMEOUT, digest(own)).await,
    }
}

fn client_login() -> Login {
    Login::from_environment().or_variables(USER_ENV, PASSWORD_ENV)
}

/// Connects without creating the workload's stream.
async fn connect(server: &Address, login: &Login) -> Result<NatsClient, OpError> {
    let id = random_u64().or_else(|error| failed(error.to_string()))?;
    let wire = BufferedStream::connect_plain(server).await?;
    NatsClient::handshake(wire, server, &format!("{id:016x}"), login).await
}

async fn call(client: &mut NatsClient, subject: &str, body: Value) -> Result<Value, OpError> {
    let body = client
        .call(subject, "", body.to_string().as_bytes())
        .await?;
    let response: Value =
        serde_json::from_slice(&body).map_err(|_| protocol_error("NATS", &body))?;
    match response["error"]["description"].as_str() {
        Some(error) => failed(error),
        None => Ok(response),
    }
}

async fn streams(client: &mut NatsClient) -> Result<Vec<String>, OpError> {
    let response = call(client, "$JS.API.STREAM.NAMES", json!({})).await?;
    Ok(items(&response["streams"])
        .iter()
        .map(|it| text(it).to_owned())
        .collect())
}

/// The members of a Raft group, from its leader's report.
fn peers(group: &Value) -> Vec<String> {
    let replicas = items(&group["replicas"])
        .iter()
        .map(|replica| &replica["name"]);
    replicas
        .chain([&group["leader"]])
        .map(|name| text(name).to_owned())
        .collect()
}

/// The group that manages the JetStream cluster.
async fn meta_group(system: &mut NatsClient) -> Result<Value, OpError> {
    let mut response = call(
        system,
        "$SYS.REQ.SERVER.PING.JSZ",
        json!({ "leader_only": true }),
    )
    .await?;
    Ok(response["data"]["meta_cluster"].take())
}

async fn step_down(server: &Address) -> Report {
    let client = &mut connect(server, &client_login()).await?;
    let streams = streams(client).await?;
    for stream in &streams {
        call(
            client,
            &format!("$JS.API.STREAM.LEADER.STEPDOWN.{stream}"),
            json!({}),
        )
        .await?;
    }
    match streams.is_empty() {
        true => failed("there is no stream"),
        false => Ok(format!("the leader of {} stepped down", streams.join(", "))),
    }
}

/// Succeeds only when the removal shows: older releases acknowledge the request before it is committed.
async fn remove(via: &Address, options: &Options, servers: usize) -> Report {
    let client = &mut connect(via, &client_login()).await?;
    for stream in streams(client).await? {
        let info = call(client, &format!("$JS.API.STREAM.INFO.{stream}"), json!({})).await?;
        if info["config"]["num_replicas"].as_u64() < Some(3) {
            return failed(format!("{stream} has fewer than three replicas"));
        }
    }
    let system = &mut connect(via, &options.system_login()).await?;
    loop {
        let members = peers(&meta_group(system).await?);
        match members.iter().find(|peer| options.names(peer)) {
            Some(peer) => call(system, "$JS.API.SERVER.REMOVE", json!({ "peer": peer })).await?,
            None if (2..servers).contains(&members.len()) => return Ok("removed".to_owned()),
            None => {
                return failed(format!(
                    "the server is none of the members {}",
                    members.join(", ")
                ));
            }
        };
        tokio::time::sleep(SERVER_TIMEOUT / 10).await;
    }
}

async fn add(server: &Address, options: &Options) -> Report {
    let system = &mut connect(server, &options.system_login()).await?;
    let members = peers(&meta_group(system).await?);
    let name = &system.server.name;
    if !members.contains(name) {
        return failed(format!("{name} has not joined yet"));
    }
    let client = &mut connect(server, &client_login()).await?;
    for stream in streams(client).await? {
        let info = call(client, &format!("$JS.API.STREAM.INFO.{stream}"), json!({})).await?;
        let peers = peers(&info["cluster"]);
        // A stream may keep a removed peer for which there was no replacement.
        if let Some(peer) = peers
            .iter()
            .find(|peer| options.names(peer) && *peer != name)
        {
            call(
                client,
                &format!("$JS.API.STREAM.PEER.REMOVE.{stream}"),
                json!({ "peer": peer }),
            )
            .await?;
        }
        let is_complete = info["config"]["num_replicas"] == peers.len()
            && peers.iter().all(|peer| members.contains(peer))
            && items(&info["cluster"]["replicas"])
                .iter()
                .all(|it| it["current"] == true);
        if !is_complete {
            return failed(format!(
                "{stream} lacks a current replica: it is on {}",
                peers.join(", ")
            ));
        }
    }
    Ok(format!("joined as {name}"))
}

async fn digest(monitor: &Address) -> Report {
    let mut http = HttpConnection::new(BufferedStream::connect_plain(monitor).await?, monitor);
    let body = http
        .call(
            "GET",
            "/jsz?accounts=true&streams=true&config=true",
            "",
            b"",
        )
        .await?
        .body;
    let state: Value = serde_json::from_slice(&body).map_err(|_| protocol_error("NATS", &body))?;
    let accounts = items(&state["account_details"]).iter();
    let streams = accounts.flat_map(|account| items(&account["stream_detail"]));
    // Other streams may be placed on other servers than the workload's.
    let mut own = streams.filter(|stream| text(&stream["name"]).contains("paxosctl"));
    match (own.next(), own.next()) {
        (None, _) => Ok(NO_REPLICA.to_owned()),
        (Some(stream), None) => Ok(stream_digest(stream)),
        _ => failed("the server has the streams of several workloads"),
    }
}

/// The number of messages is left out if messages expire or are deleted, because each replica does that on its own.
fn stream_digest(stream: &Value) -> String {
    let (config, state) = (&stream["config"], &stream["state"]);
    let limits = ["max_age", "max_msgs", "max_bytes", "max_msgs_per_subject"];
    let keeps_all =
        config["retention"] == "limits" && limits.iter().all(|it| config[it].as_i64() <= Some(0));
    let digest = format!(
        "replicas={} last sequence {}",
        config["num_replicas"], state["last_seq"]
    );
    match keeps_all {
        true => format!("{digest}, {} messages", state["messages"]),
        false => digest,
    }
}
