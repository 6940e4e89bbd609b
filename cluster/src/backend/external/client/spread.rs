//! Spreads the processes of a client over the servers.

use crate::backend::external::node_map::{NodeMap, ProcessShare};

/// Concurrency of a client's next process, so that work is spread as evenly as possible over all servers. `others` is
/// the concurrency of the existing processes.
pub(super) fn share(wanted: u32, others: u32, process: usize, servers: usize) -> u32 {
    let left = servers.saturating_sub(process).max(1) as u32;
    let max = wanted.div_ceil(servers.max(1) as u32).max(1);
    let missing = wanted.saturating_sub(others);
    missing.div_ceil(left).clamp(1, max)
}

/// The number of servers that a client's processes are spread over; 1 if the program chooses its server by itself.
pub fn lane_count(client: &str, map: &NodeMap) -> usize {
    match map.own_server_name(client, ProcessShare::WHOLE) {
        Some(_) => map.layout.client_servers().len(),
        None => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::share;

    #[test]
    fn work_is_spread_over_all_servers() {
        let spread = |wanted: u32, servers: usize| {
            let mut shares = Vec::new();
            while shares.iter().sum::<u32>() < wanted {
                let others = shares.iter().sum();
                shares.push(share(wanted, others, shares.len(), servers));
            }
            shares
        };
        assert_eq!(spread(4, 3), [2, 1, 1]);
        assert_eq!(spread(6, 5), [2, 1, 1, 1, 1]);
        assert_eq!(spread(6, 3), [2, 2, 2]);
        assert_eq!(spread(1, 3), [1]);
        // One process exited after all had started: its replacement gets the same share.
        assert_eq!(share(6, 4, 3, 3), 2);
    }
}
