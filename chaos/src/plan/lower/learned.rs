//! Lowers `learned`: time bounds for servers to have a message in their logs.

use crate::fault::NodeSelector;
use crate::plan::error::SourceSpan;
use crate::plan::node_names::NodeNames;
use crate::plan::raw::{RawEntry, RawLearned};
use crate::plan::reader::Reader;
use crate::plan::{Learned, selectors};
use crate::units::format_duration;

/// Parses the expectations, each with servers and at least one bound.
pub(super) fn read_learned(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    names: &NodeNames,
) -> Vec<Learned> {
    let items = reader.items(entry, RawLearned::read);
    let demands = items.iter();
    demands
        .filter_map(|(span, raw)| learned_item(reader, *span, raw, names))
        .collect()
}

fn learned_item(
    reader: &mut Reader,
    span: SourceSpan,
    raw: &RawLearned,
    names: &NodeNames,
) -> Option<Learned> {
    let by = match raw.by {
        Some(by) => read_learners(reader, by, names),
        None => {
            let help = "name servers: learned: [{by: \"s2,s3\", within: 1s}]";
            reader.error(span, "`learned` needs `by`", help);
            None
        }
    };
    let after = reader.duration(raw.after);
    let within = reader.positive_duration(raw.within);
    if raw.after.is_none() && raw.within.is_none() {
        let help = "write after: 30s (earliest), within: 33s (latest), or both";
        reader.error(span, "`learned` needs `after` or `within`", help);
    }
    if let (Some(after), Some(within), Some(entry)) = (after, within, raw.within)
        && within <= after
    {
        let message = format!(
            "learned after {} and within {}: the interval is empty",
            format_duration(after),
            format_duration(within)
        );
        let help =
            "both are measured from when the message was sent: make `within` longer than `after`";
        reader.error(entry.value.span, message, help);
    }
    Some(Learned {
        by: by?,
        after,
        within,
    })
}

/// Parses a list of servers that is fixed before the run.
fn read_learners(reader: &mut Reader, entry: RawEntry, names: &NodeNames) -> Option<Vec<String>> {
    let mut learners: Vec<String> = Vec::new();
    let mut is_valid = true;
    for node in reader.texts(entry) {
        let named = match selectors::nodes(node.text().unwrap_or_default(), names) {
            Ok(NodeSelector::Servers) => (1..=names.servers).map(|n| format!("s{n}")).collect(),
            Ok(NodeSelector::Named(named)) if named.iter().all(|name| names.is_server(name)) => {
                named
            }
            Ok(other) => {
                is_valid = false;
                let help = "name servers, such as s1 or \"s2,s3\", or write servers for all";
                let message = format!("`{other}` is not a list of servers");
                reader.error(node.span, message, help);
                continue;
            }
            Err(parse_errors) => {
                is_valid = false;
                reader.add_parse_errors(node, parse_errors);
                continue;
            }
        };
        for name in named {
            if !learners.contains(&name) {
                learners.push(name);
            }
        }
    }
    (is_valid && !learners.is_empty()).then_some(learners)
}
