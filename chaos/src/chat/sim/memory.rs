//! Estimates the memory of a simulation, which holds the history and every server's disk.

use crate::plan::{Plan, TrafficAction};
use crate::schedule;

// These sizes are fitted to the peak memory of release builds with 3 and 9 servers.
/// Bytes for each operation, apart from its text.
const OPERATION_BYTES: f64 = 750.0;
/// Bytes for each delivery of a message to a named client.
const DELIVERY_BYTES: f64 = 130.0;
/// Bytes for each slot on each server.
const SLOT_BYTES: f64 = 900.0;
/// Slots per second, beyond which operations are batched.
const MAX_SLOT_RATE: f64 = 1000.0;
/// Operations per second of each client in a closed loop.
const CLOSED_LOOP_RATE: f64 = 250.0;

/// Refuses a plan whose simulation would not fit into `available` bytes.
///
/// # Errors
/// A message that names the line of the traffic at which the memory runs out.
pub fn check_memory(plan: &Plan, available: u64) -> Result<(), String> {
    let servers = f64::from(plan.cluster.servers);
    let text_copies = 6.0 + 2.3 * servers;
    let loads =
        (plan.traffic.iter()).filter(|item| matches!(item.what, TrafficAction::Load { .. }));
    let named_clients = schedule::clients(plan).len().saturating_sub(loads.count());
    let operation_bytes = OPERATION_BYTES + DELIVERY_BYTES * named_clients as f64;
    let mut needed = 0.0;
    for traffic in &plan.traffic {
        let (rate, seconds, text_bytes) = match &traffic.what {
            TrafficAction::Say { text, .. } => (1.0, 1.0, text.len() as f64),
            TrafficAction::Load { load, .. } => (
                (load.mean_rate()).unwrap_or(CLOSED_LOOP_RATE * f64::from(load.clients)),
                load.lasts.as_secs_f64(),
                f64::from(load.bytes.0 + load.bytes.1) / 2.0,
            ),
            _ => continue,
        };
        needed += seconds * rate * (operation_bytes + text_copies * text_bytes);
        needed += seconds * rate.min(MAX_SLOT_RATE) * servers * SLOT_BYTES;
        if needed > available as f64 {
            let help = match &traffic.what {
                TrafficAction::Load { load, .. } => load.advice(&["for"]),
                _ => "send fewer messages".to_owned(),
            };
            return Err(format!(
                "simulating the traffic up to this item needs about {:.1} GB of memory, but {:.1} GB are available\n --> {}:{}\n  = help: {help}",
                needed / 1e9,
                available as f64 / 1e9,
                paxosctl_text::sanitize(&plan.path.to_string_lossy()),
                traffic.line
            ));
        }
    }
    Ok(())
}
