//! Maintenance and runtime reconfiguration of etcd.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::ValueEnum;
use serde_json::{Value, json};

use super::super::address::Address;
use super::super::args::Reads;
use super::super::etcd::Etcd;
use super::super::etcd_client::EtcdClient;
use super::super::protocol::Protocol;
use super::super::stream::{OpError, protocol_error};
use super::{Report, failed, items, text, through_any};

/// The key `\0` in base64. As the end of a range, it means no end.
const ZERO_KEY: &str = "AA==";
const KEYS_PER_PAGE: u32 = 10_000;

#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum Action {
    /// Discard the history before the current revision
    Compact,
    /// Rewrite the server's database file
    Defrag,
    /// Make the next member the leader
    TransferLeader,
    /// Remove the server from the cluster
    Remove,
    /// Announce the server as a new member
    Add,
    /// Announce the server as a new member that does not vote
    AddLearner,
    /// Make the learner a voting member
    Promote,
    /// Print the server's revision and a hash of its keys
    Digest,
}

pub async fn run(action: Action, servers: &[Address], peer_port: u16) -> Report {
    let (own, others) = (&servers[0], &servers[1..]);
    let peer = format!("://{}:{peer_port}", own.host());
    match action {
        Action::Compact => compact(&mut connect(own).await?).await,
        Action::Defrag => {
            call(
                &mut connect(own).await?,
                "maintenance/defragment",
                json!({}),
            )
            .await?;
            Ok("defragmented".to_owned())
        }
        Action::TransferLeader => transfer_leader(&mut connect(own).await?).await,
        Action::Remove => {
            through_any(others, async |via| remove(via, &peer, servers.len()).await).await
        }
        Action::Add => {
            let added = through_any(others, async |via| add(via, &peer, false).await).await;
            match (added, others) {
                (Err(_), [founder]) if awaits_second_member(founder, peer_port, &peer).await => {
                    Ok("added".to_owned())
                }
                (added, _) => added,
            }
        }
        Action::AddLearner => through_any(others, async |via| add(via, &peer, true).await).await,
        Action::Promote => through_any(others, async |via| promote(via, &peer).await).await,
        Action::Digest => digest(&mut connect(own).await?).await,
    }
}

async fn connect(server: &Address) -> Result<EtcdClient, OpError> {
    let etcd = Etcd::new(Reads::Linearizable, Duration::ZERO, 0);
    etcd.connect(server).await.map_err(OpError::Failed)
}

async fn call(client: &mut EtcdClient, method: &str, body: Value) -> Result<Value, OpError> {
    let body = client.call(method, &body).await?;
    serde_json::from_slice(&body).map_err(|_| protocol_error("etcd", &body))
}

/// The cluster's revision, by a linearizable read.
async fn revision(client: &mut EtcdClient) -> Report {
    let response = call(client, "kv/range", json!({ "key": ZERO_KEY })).await?;
    Ok(text(&response["header"]["revision"]).to_owned())
}

async fn compact(client: &mut EtcdClient) -> Report {
    let revision = revision(client).await?;
    // With `physical`, the response waits until the old revisions are deleted.
    match call(
        client,
        "kv/compaction",
        json!({ "revision": revision, "physical": true }),
    )
    .await
    {
        Err(error) if !error.to_string().ends_with("has been compacted") => Err(error),
        _ => Ok(format!("compacted at revision {revision}")),
    }
}

/// The current members. etcd 3.4 lists them from local state, which the read brings up to date.
async fn members(client: &mut EtcdClient) -> Result<Vec<Value>, OpError> {
    revision(client).await?;
    let response = call(client, "cluster/member/list", json!({})).await?;
    Ok(items(&response["members"]).to_vec())
}

fn has_peer_url(member: &Value, peer: &str) -> bool {
    items(&member["peerURLs"])
        .iter()
        .any(|url| text(url).ends_with(peer))
}

async fn transfer_leader(client: &mut EtcdClient) -> Report {
    let members = members(client).await?;
    let status = call(client, "maintenance/status", json!({})).await?;
    let Some(leader) = members.iter().position(|it| it["ID"] == status["leader"]) else {
        return failed("there is no leader");
    };
    let next = &members[(leader + 1) % members.len()];
    let transfer = call(
        client,
        "maintenance/transfer-leadership",
        json!({ "targetID": next["ID"] }),
    );
    // etcd waits indefinitely for a member that is down.
    super::within(super::SERVER_TIMEOUT, transfer).await?;
    Ok(format!("leadership moved to {}", text(&next["name"])))
}

async fn remove(via: &Address, peer: &str, servers: usize) -> Report {
    let client = &mut connect(via).await?;
    let members = members(client).await?;
    match members.iter().find(|member| has_peer_url(member, peer)) {
        Some(member) => drop(
            call(
                client,
                "cluster/member/remove",
                json!({ "ID": member["ID"] }),
            )
            .await?,
        ),
        // The server is a member under another URL, and must not be wiped.
        None if members.len() >= servers => {
            return failed(format!("no member has the peer URL http{peer}"));
        }
        None => {}
    }
    Ok("removed".to_owned())
}

async fn add(via: &Address, peer: &str, is_learner: bool) -> Report {
    let client = &mut connect(via).await?;
    let members = members(client).await?;
    if !members.iter().any(|member| has_peer_url(member, peer)) {
        let other = members
            .first()
            .and_then(|it| text(&it["peerURLs"][0]).split_once("://"));
        let scheme = other.map_or("http", |(scheme, _)| scheme);
        call(
            client,
            "cluster/member/add",
            json!({ "peerURLs": [format!("{scheme}{peer}")], "isLearner": is_learner }),
        )
        .await?;
    }
    Ok("added".to_owned())
}

/// Whether a cluster of one has added this member, which has yet to start. Until then it has no quorum, and after a restart it serves
/// only its peer port.
async fn awaits_second_member(founder: &Address, peer_port: u16, peer: &str) -> bool {
    let list = async {
        let mut client = connect(&Address::unresolved(founder.host(), peer_port)).await?;
        client.http.call("GET", "/members", "", b"").await
    };
    let Ok(response) = super::within(super::SERVER_TIMEOUT, list).await else {
        return false;
    };
    let members: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    // A member gets its name when it first joins.
    let is_awaited =
        |member: &Value| has_peer_url(member, peer) && text(&member["name"]).is_empty();
    items(&members).len() == 2 && items(&members).iter().any(is_awaited)
}

async fn promote(via: &Address, peer: &str) -> Report {
    let client = &mut connect(via).await?;
    let members = members(client).await?;
    let Some(member) = members.iter().find(|member| has_peer_url(member, peer)) else {
        return failed(format!("no member has the peer URL http{peer}"));
    };
    if member["isLearner"] == true {
        call(
            client,
            "cluster/member/promote",
            json!({ "ID": member["ID"] }),
        )
        .await?;
    }
    Ok("promoted".to_owned())
}

/// Reads the server's own keys. etcd's `HashKV` also covers the history, which members compact at different times.
async fn digest(client: &mut EtcdClient) -> Report {
    let mut range = json!({ "key": ZERO_KEY, "range_end": ZERO_KEY, "serializable": true, "limit": KEYS_PER_PAGE });
    let (mut hasher, mut keys) = (DefaultHasher::new(), 0);
    loop {
        let page = call(client, "kv/range", range.clone()).await?;
        if range["revision"].is_null() {
            range["revision"] = page["header"]["revision"].clone();
        }
        let pairs = items(&page["kvs"]);
        keys += pairs.len();
        for pair in pairs {
            let fields = ["key", "value", "create_revision", "mod_revision", "version"];
            fields.map(|field| text(&pair[field])).hash(&mut hasher);
        }
        let Some(last) = pairs.last().filter(|_| page["more"] == true) else {
            let revision = text(&range["revision"]);
            return Ok(format!(
                "revision {revision}, {keys} keys, hash {:016x}",
                hasher.finish()
            ));
        };
        let last = STANDARD.decode(text(&last["key"]));
        let last = last.map_err(|_| protocol_error("etcd", b"a key is not base64"))?;
        range["key"] = STANDARD.encode([last, vec![0]].concat()).into();
    }
}
