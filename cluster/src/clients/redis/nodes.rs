//! The topology of a Redis Cluster, as one server reports it in `CLUSTER NODES`:
//! <https://redis.io/docs/latest/commands/cluster-nodes/>.

use super::super::address::Address;
use super::super::leaders::LeaderView;
use super::super::stream::{BufferedStream, OpError};
use super::connection::endpoint;
use super::{call, fields, info};

/// One line of `CLUSTER NODES`.
#[derive(Debug)]
pub struct Node<'a> {
    pub id: &'a str,
    /// `ip:port`, where a server may leave out its own ip.
    address: &'a str,
    flags: &'a str,
    /// The id of its master, or `-`.
    pub master: &'a str,
    config_epoch: u64,
    is_connected: bool,
    /// Slots and ranges of slots. Those in brackets are migrating.
    pub slots: Vec<&'a str>,
}

impl Node<'_> {
    fn parse(line: &str) -> Option<Node<'_>> {
        let words: Vec<&str> = line.split(' ').collect();
        let [
            id,
            address,
            flags,
            master,
            _ping,
            _pong,
            epoch,
            link,
            slots @ ..,
        ] = &words[..]
        else {
            return None;
        };
        Some(Node {
            id,
            address: address.split('@').next()?,
            flags,
            master,
            config_epoch: epoch.parse().ok()?,
            is_connected: *link == "connected",
            slots: slots.to_vec(),
        })
    }

    pub fn owns(&self, slot: i64) -> bool {
        self.slots.iter().any(|range| {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            matches!((first.parse(), last.parse()), (Ok(first), Ok(last)) if (first..=last).contains(&slot))
        })
    }

    pub fn has_flag(&self, flag: &str) -> bool {
        self.flags.split(',').any(|other| other == flag)
    }

    fn is_healthy(&self) -> bool {
        self.is_connected
            && !["fail", "fail?", "handshake"]
                .iter()
                .any(|flag| self.has_flag(flag))
    }
}

pub fn parse(nodes: &str) -> impl Iterator<Item = Node<'_>> {
    nodes.lines().filter_map(Node::parse)
}

/// The master of a key's slot. Of two servers that claim a slot, the one with the higher config epoch wins.
pub async fn leader_view(
    wire: &mut BufferedStream,
    server: &Address,
    key: &str,
) -> Result<LeaderView, OpError> {
    let slot = call(wire, &["CLUSTER", "KEYSLOT", key]).await?.number();
    let nodes = call(wire, &["CLUSTER", "NODES"]).await?;
    let mut nodes = parse(nodes.text().unwrap_or_default());
    let owner = slot.and_then(|slot| nodes.find(|node| node.owns(slot)));
    Ok(owner.map_or_else(LeaderView::default, |owner| LeaderView {
        me: None,
        leader: endpoint(owner.address, &server.text),
        term: owner.config_epoch,
    }))
}

/// The address of a replica of a key's shard, according to `server`.
pub async fn replica(
    wire: &mut BufferedStream,
    server: &str,
    key: &str,
) -> Result<Option<String>, OpError> {
    let slot = call(wire, &["CLUSTER", "KEYSLOT", key]).await?.number();
    let nodes = call(wire, &["CLUSTER", "NODES"]).await?;
    let replica = slot.and_then(|slot| best_replica(nodes.text()?, slot));
    Ok(replica.and_then(|replica| endpoint(replica.address, server)))
}

/// Chooses among the replicas that the cluster has not declared failed. A replica that is only suspected still counts:
/// it may be cut off from its master and reachable for clients, which is when its reads are stale.
fn best_replica(nodes: &str, slot: i64) -> Option<Node<'_>> {
    let owner = parse(nodes).find(|node| node.owns(slot))?;
    let replicas = parse(nodes).filter(|node| node.master == owner.id && !node.has_flag("fail"));
    replicas.min_by_key(|node| (!node.has_flag("myself"), !node.is_healthy(), node.id))
}

/// Checks that a server serves, reaches all others, and is connected to its master if it has one. A server that is
/// probed alone is also ready before it has joined a cluster, because only then can the cluster be created.
pub async fn ready(wire: &mut BufferedStream, probed: usize) -> Result<(), OpError> {
    let not_ready = |reason: String| Err(OpError::Failed(reason));
    let nodes = call(wire, &["CLUSTER", "NODES"]).await?;
    let nodes: Vec<Node> = parse(nodes.text().unwrap_or_default()).collect();
    if probed == 1 && matches!(&nodes[..], [alone] if alone.slots.is_empty()) {
        return Ok(());
    }
    if nodes.len() < probed {
        return not_ready(format!("it knows {} of {probed} servers", nodes.len()));
    }
    if let Some(node) = nodes.iter().find(|node| !node.is_healthy()) {
        return not_ready(format!("it does not reach {}", node.address));
    }
    let state = fields(&call(wire, &["CLUSTER", "INFO"]).await?);
    if state.get("cluster_state").is_none_or(|state| state != "ok") {
        return not_ready("the cluster is down".into());
    }
    match info(wire).await?.get("master_link_status") {
        Some(status) if status != "up" => not_ready("not connected to a master".into()),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_belongs_to_the_server_that_lists_it() {
        let nodes = "a 10.0.0.1:6379@16379,host myself,master - 0 0 1 connected 0-10 12 [11-<-b]\n\
                     b 10.0.0.2:6379@16379 master,fail? - 0 0 7 connected 11\n\
                     c 10.0.0.3:6379@16379 slave b 0 0 7 connected\n";
        let owner = |slot| {
            let node = parse(nodes).find(|node| node.owns(slot))?;
            Some((node.address, node.config_epoch, node.is_healthy()))
        };
        assert_eq!(owner(10), Some(("10.0.0.1:6379", 1, true)));
        assert_eq!(owner(12), owner(0));
        assert_eq!(owner(11), Some(("10.0.0.2:6379", 7, false)));
        assert_eq!(owner(13), None);
    }
}
