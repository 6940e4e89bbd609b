//! Live migration of a Redis Cluster slot, by the procedure of `CLUSTER SETSLOT`.
//!
//! An interrupted migration leaves the slot open, with its keys on two shards. The next attempt finishes it.

use super::super::address::Address;
use super::super::redis::call;
use super::super::redis::nodes::{Node, parse, ready};
use super::super::resp::Reply;
use super::super::stream::{BufferedStream, OpError};
use super::redis::{client, connect, keys};
use super::{Report, SERVER_TIMEOUT, failed, within};

/// A slot, and the indexes of the two masters.
#[derive(Debug, PartialEq, Eq)]
struct Migration {
    slot: i64,
    from: usize,
    to: usize,
}

/// Like `redis-cli --cluster reshard`, this acts only on a healthy cluster.
pub(super) async fn migrate(servers: &[Address]) -> Report {
    let others = servers.iter().filter(|it| it.text != servers[0].text);
    let servers: Vec<&Address> = servers.iter().take(1).chain(others).collect();
    let (mut wires, mut views) = (Vec::new(), Vec::new());
    for server in &servers {
        let ask = async {
            let mut wire = connect(server).await?;
            ready(&mut wire, servers.len()).await?;
            Ok((call(&mut wire, &["CLUSTER", "NODES"]).await?, wire))
        };
        let (view, wire) = within(SERVER_TIMEOUT, ask).await?;
        views.push(view);
        wires.push(wire);
    }
    let nodes = views
        .iter()
        .map(|view| parse(view.text()?).find(|it| it.has_flag("myself")));
    let Some(nodes) = nodes.collect::<Option<Vec<Node>>>() else {
        return failed("a server does not list itself");
    };
    let Migration { slot, from, to } = match interrupted(&nodes) {
        Some(migration) => migration,
        None => choose(&nodes, &mut wires).await?,
    };
    let slot = &slot.to_string();
    let set = |state, index: usize| ["CLUSTER", "SETSLOT", slot, state, nodes[index].id];
    if from != to {
        call(&mut wires[to], &set("IMPORTING", from)).await?;
        call(&mut wires[from], &set("MIGRATING", to)).await?;
        move_keys(&mut wires[from], slot, servers[to]).await?;
    }
    // The new owner must learn first, or the slot may be left without one.
    let others = (0..nodes.len()).filter(|&it| it != to && nodes[it].has_flag("master"));
    for master in [to].into_iter().chain(others) {
        call(&mut wires[master], &set("NODE", to)).await?;
        call(&mut wires[master], &["CLUSTER", "SETSLOT", slot, "STABLE"]).await?;
    }
    Ok(format!("slot {slot} moved to {}", servers[to].host()))
}

/// The master of the shard of the server with this id.
fn master_of(nodes: &[Node], id: &str) -> Option<usize> {
    let node = nodes.iter().find(|node| node.id == id)?;
    nodes
        .iter()
        .position(|it| it.has_flag("master") && [node.id, node.master].contains(&it.id))
}

/// The migration of an open slot: `[7->-ID]` on its source, or `[7-<-ID]` on its destination.
fn interrupted(nodes: &[Node]) -> Option<Migration> {
    let masters = nodes.iter().filter(|node| node.has_flag("master"));
    let mut slots = masters.flat_map(|node| node.slots.iter().map(move |slot| (node, slot)));
    slots.find_map(|(node, slot)| {
        let open = slot.strip_prefix('[')?.strip_suffix(']')?;
        let importing = || Some((open.split_once("-<-")?.0, node.id));
        let (slot, destination) = open.split_once("->-").or_else(importing)?;
        let (slot, to) = (slot.parse().ok()?, master_of(nodes, destination)?);
        let from = [to]
            .into_iter()
            .chain(0..nodes.len())
            .find(|&it| nodes[it].owns(slot))?;
        Some(Migration { slot, from, to })
    })
}

/// A slot with keys that leaves the first server's shard, or enters it if that shard has no keys.
async fn choose(nodes: &[Node<'_>], wires: &mut [BufferedStream]) -> Result<Migration, OpError> {
    let own = master_of(nodes, nodes[0].id);
    let others = (0..nodes.len()).filter(|&it| Some(it) != own && nodes[it].has_flag("master"));
    let masters: Vec<usize> = own.into_iter().chain(others).collect();
    for &from in &masters {
        let to = masters.iter().find(|&&it| it != from);
        if let (Some(key), Some(&to)) = (keys(&mut wires[from]).await?.first(), to)
            && let Some(slot) = call(&mut wires[from], &["CLUSTER", "KEYSLOT", key])
                .await?
                .number()
        {
            return Ok(Migration { slot, from, to });
        }
    }
    failed("no slot has keys and another shard to move to")
}

async fn move_keys(source: &mut BufferedStream, slot: &str, to: &Address) -> Result<(), OpError> {
    let port = to.text.rsplit_once(':').map_or("6379", |(_, port)| port);
    let login = client().login;
    // The source serves a key for as long as it has it, so a copy from an attempt that timed out is stale.
    let mut command = vec!["MIGRATE", to.host(), port, "", "0", "1000", "REPLACE"];
    if login.has_credentials() {
        command.extend(["AUTH2", login.user_or("default"), login.password_or("")]);
    }
    command.push("KEYS");
    loop {
        let keys = call(source, &["CLUSTER", "GETKEYSINSLOT", slot, "1000"]).await?;
        let keys: Vec<&str> = keys.items().iter().filter_map(Reply::text).collect();
        if keys.is_empty() {
            return Ok(());
        }
        call(source, &[&command[..], &keys].concat()).await?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_open_slot_is_resumed_from_either_end() {
        let resumed = |a: &str, b: &str| {
            let text = format!(
                "a :1@2 master - 0 0 1 connected {a}\nb :1@2 master - 0 0 2 connected {b}\nc :1@2 slave b 0 0 2 connected"
            );
            interrupted(&parse(&text).collect::<Vec<_>>()).map(|it| (it.slot, it.from, it.to))
        };
        assert_eq!(resumed("0-7", "8"), None);
        assert_eq!(resumed("0-7", "8 [7-<-a]"), Some((7, 0, 1)));
        // The destination has failed over.
        assert_eq!(resumed("0-7 [7->-c]", "8"), Some((7, 0, 1)));
        // Only the source has yet to learn of the new owner.
        assert_eq!(resumed("0-7 [7->-b]", "7-8"), Some((7, 1, 1)));
    }
}
