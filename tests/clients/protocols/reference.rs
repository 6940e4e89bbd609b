//! docs/reference/clients.md must list every option of every built-in client.

use paxosctl_engine::system::{COMMON_OPTIONS, PROTOCOLS};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/clients.md");

/// The names in backticks in the first column of the tables below a heading.
fn listed<'a>(page: &'a str, heading: &str) -> Vec<&'a str> {
    let (_, rest) = page
        .split_once(&format!("\n## {heading}\n"))
        .expect(heading);
    let rows = rest.split("\n## ").next().unwrap().lines();
    let cells = rows.filter_map(|row| row.strip_prefix("| ")?.split(" |").next());
    cells
        .flat_map(|cell| cell.split('`').skip(1).step_by(2))
        .collect()
}

#[apply(fast!)]
fn the_reference_lists_every_option_of_every_client() {
    let page = std::fs::read_to_string(PAGE).expect(PAGE);
    let common = listed(&page, "Common options");
    assert!(COMMON_OPTIONS.iter().all(|option| common.contains(option)));
    for protocol in PROTOCOLS {
        let name = protocol.name;
        let own = listed(&page, &format!("`{name}`"));
        let keys = protocol.options.iter().chain(protocol.access_keys());
        for key in keys.filter(|key| !["tls", "env"].contains(key)) {
            assert!(own.contains(key), "{name} lacks `{key}`");
        }
        for key in &own {
            let exists = protocol.options.contains(key) || protocol.access_keys().contains(key);
            assert!(exists, "{name} has no `{key}`");
        }
    }
}
