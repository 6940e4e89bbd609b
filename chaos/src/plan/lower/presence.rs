//! Validates that no client acts before joining or after leaving.

use std::collections::BTreeMap;
use std::time::Duration;

use super::system_choice::SystemChoice;
use super::traffic::TrafficItem;
use crate::plan::TrafficAction;
use crate::plan::error::did_you_mean;
use crate::plan::node_names::NodeNames;
use crate::plan::reader::Reader;
use crate::units::format_duration;

/// Whether a client is in the chat.
enum Presence {
    In,
    Left(Duration),
}

/// Walks the traffic in time order and checks that each acting client is present.
pub(super) fn check_presence(
    reader: &mut Reader,
    first: &[String],
    items: &mut [TrafficItem],
    choice: &SystemChoice,
    names: &NodeNames,
) {
    let joins: BTreeMap<String, Duration> = items
        .iter()
        .rev()
        .filter_map(|item| match &item.traffic.what {
            TrafficAction::Join { client } => Some((client.clone(), item.traffic.at)),
            _ => None,
        })
        .collect();
    let mut present: BTreeMap<String, Presence> = BTreeMap::new();
    for client in first {
        present.insert(client.clone(), Presence::In);
    }
    let there = match choice.supports("workload") {
        true => "there",
        false => "in the chat",
    };
    for item in items {
        let at = item.traffic.at;
        let mut check_present = |client: &str, action: &str| {
            let event = format!("{client} {action} at {}", format_duration(at));
            match (present.get(client), joins.get(client)) {
                (Some(Presence::In), _) => {}
                (Some(Presence::Left(left)), _) => {
                    let message = format!("{event}, but left at {}", format_duration(*left));
                    let help = format!("make {client} leave later, or join again");
                    reader.error(item.client, message, help);
                }
                (None, Some(joins)) => {
                    let message = format!("{event}, but joins at {}", format_duration(*joins));
                    reader.error(item.client, message, "make the client join first");
                }
                (None, None) => {
                    let message = format!("{event}, but never joined");
                    let help = format!(
                        "add {client} to `clients` in `cluster`, or add an earlier item {{at: …, join: {client}}}"
                    );
                    let known = names.clients.iter().map(String::as_str);
                    reader.error(item.client, message, did_you_mean(client, known, help));
                }
            }
        };
        match &mut item.traffic.what {
            TrafficAction::Join { client } => {
                if let Some(Presence::In) = present.get(client) {
                    let message = format!(
                        "{client} joins at {}, but is already {there}",
                        format_duration(at)
                    );
                    let help = "clients listed in `clients` join before the run starts; a client can join only once";
                    reader.error(item.client, message, help);
                }
                present.insert(client.clone(), Presence::In);
            }
            TrafficAction::Leave { client } => {
                check_present(client, "leaves");
                if present.contains_key(client) {
                    present.insert(client.clone(), Presence::Left(at));
                }
            }
            TrafficAction::Read { client } => check_present(client, "reads"),
            TrafficAction::Say {
                client, seen_by, ..
            } => {
                check_present(client, "sends");
                if let Some(span) = item.seen_by_all {
                    *seen_by = others(&present, client);
                    if seen_by.is_empty() {
                        let message =
                            format!("{client} is the only client in the chat at that time");
                        let help = "let another client join, or remove `seen_by`";
                        reader.error(span, message, help);
                    }
                }
            }
            TrafficAction::Do { client, .. } => check_present(client, "acts"),
            TrafficAction::Load { .. } => {}
        }
    }
}

fn others(present: &BTreeMap<String, Presence>, sender: &str) -> Vec<String> {
    present
        .iter()
        .filter(|(client, presence)| matches!(presence, Presence::In) && client.as_str() != sender)
        .map(|(client, _)| client.clone())
        .collect()
}
