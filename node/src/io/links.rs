//! Loads the link fault rules from the node's directory, at startup and on request.

use std::path::Path;

use super::link_filter::LinkFilter;
use super::reporter::Reporter;
use super::rule_file;
use crate::event::Event;
use crate::net_faults::{LinkRules, NodeLinks, Rule};

/// Name of the link rule file in a node's directory.
pub const LINKS_FILE: &str = "links.json";

/// Builds a starting node's link filter from its rule file, if any, and the `permanent` rules that apply for the
/// lifetime of the process.
pub fn load_filter(me: &str, dir: &Path, permanent: Vec<Rule>, reporter: Reporter) -> LinkFilter {
    let mut links = NodeLinks::new(me, permanent);
    match read(dir) {
        Ok(Some(table)) => drop(links.load(table)),
        Ok(None) => {}
        Err(reason) => reporter.event(Event::LinksRefused { reason }),
    }
    LinkFilter::new(links)
}

/// Applies the rule file, and reports the effects of the rules that ended.
pub fn reload(filter: &LinkFilter, dir: &Path, reporter: Reporter) {
    match read(dir) {
        Ok(table) => reporter.events(filter.reload(table.unwrap_or_default())),
        Err(reason) => reporter.event(Event::LinksRefused { reason }),
    }
}

fn read(dir: &Path) -> Result<Option<LinkRules>, String> {
    let path = dir.join(LINKS_FILE);
    let table: Option<LinkRules> = rule_file::read(&path)?;
    if let Some(table) = &table {
        let validation = table.check();
        validation.map_err(|error| format!("{}: {error}", path.display()))?;
    }
    Ok(table)
}
