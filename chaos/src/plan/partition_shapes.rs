//! Parser for named partition shapes.
//!
//! | shape | cuts |
//! |---|---|
//! | `halves` | the servers into two groups, one of them a majority if their number is odd |
//! | `bridge` | the servers into two groups, with one server that still reaches both |
//! | `chain` | all links but those between neighbours, so that the servers form a line |
//! | `majorities-ring` | links so that each server sees a majority, and no two see the same one |
//! | `isolate(s2)` | these nodes from all others, and from each other |
//!
//! The seed assigns the servers to positions unless they are named: `bridge(s3)`, `chain(s1,s2,s3)`. So that the cut
//! takes effect, a random bridge is not the leader, and a random chain has the leader at an end.

use super::node_names::NodeNames;
use super::selectors::nodes;
use crate::fault::{NodeSelector, PartitionShape};
use crate::name::SHAPES;
use crate::units::ParseError;

/// Parses a shape; `None` if the text does not begin with a shape's name.
pub(super) fn shape(
    text: &str,
    names: &NodeNames,
) -> Option<Result<PartitionShape, Vec<ParseError>>> {
    let trimmed = text.trim();
    let start = text.chars().count() - text.trim_start().chars().count();
    let end = trimmed
        .find(|c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c))
        .unwrap_or(trimmed.len());
    let (name, rest) = trimmed.split_at(end);
    let name = name.replace('_', "-");
    if !SHAPES.contains(&name.as_str()) {
        return None;
    }
    let shape_error = |message: String, help: &str| {
        let error = ParseError::new(start, trimmed.chars().count(), message, help);
        Err(vec![error])
    };
    let argument = match argument(rest) {
        Ok(argument) => argument,
        Err(message) => {
            return Some(shape_error(
                message,
                "write halves, bridge(s3) or isolate(s2)",
            ));
        }
    };
    let named = argument.map(|argument| {
        let offset = text.find(argument).unwrap_or(0);
        let shift = text[..offset].chars().count();
        nodes(argument, names).map_err(|parse_errors| shifted(parse_errors, shift))
    });
    let named = match named.transpose() {
        Ok(named) => named,
        Err(parse_errors) => return Some(Err(parse_errors)),
    };
    Some(match (name.as_str(), named) {
        ("isolate", None) => shape_error(
            "`isolate` needs a node".to_owned(),
            "write isolate: s2, or isolate: leader",
        ),
        ("isolate", Some(nodes)) => Ok(PartitionShape::Isolate(nodes)),
        ("halves" | "majorities-ring", Some(_)) => shape_error(
            format!("`{name}` takes no node"),
            "the seed assigns servers to groups; to choose them, list the groups: \"s1,s2 | s3\"",
        ),
        (_, named) if too_few(&name, names) => {
            let _ = named;
            shape_error(
                format!("`{name}` needs more than {} servers", names.servers),
                "with two servers write \"s1 | s2\"",
            )
        }
        ("halves", None) => Ok(PartitionShape::Halves),
        ("majorities-ring", None) => Ok(PartitionShape::MajoritiesRing),
        ("bridge", None) => Ok(PartitionShape::Bridge(None)),
        ("bridge", Some(hub)) if is_one_server(&hub, names) => {
            Ok(PartitionShape::Bridge(Some(hub)))
        }
        ("bridge", Some(_)) => shape_error(
            "the bridge must be a single server".to_owned(),
            "write bridge(s3) or bridge(leader), or just bridge for a random server",
        ),
        (_, None) => Ok(PartitionShape::Chain(Vec::new())),
        (_, Some(NodeSelector::Named(order))) if lists_all_servers(&order, names) => {
            Ok(PartitionShape::Chain(order))
        }
        (_, Some(_)) => shape_error(
            "a chain must list every server exactly once, in order".to_owned(),
            "write chain(s1,s2,s3), or just chain for a random order",
        ),
    })
}

/// The argument in parentheses or after a colon, if any.
fn argument(rest: &str) -> Result<Option<&str>, String> {
    let rest = rest.trim();
    if rest.is_empty() {
        return Ok(None);
    }
    if let Some(inside) = rest.strip_prefix('(') {
        let inside = inside.strip_suffix(')');
        return match inside.map(str::trim) {
            None => Err("missing `)`".to_owned()),
            Some("") => Err("the parentheses are empty".to_owned()),
            Some(inside) => Ok(Some(inside)),
        };
    }
    match rest.strip_prefix(':').map(str::trim) {
        Some("") => Ok(None),
        Some(argument) => Ok(Some(argument)),
        None => Err(format!("unexpected `{rest}` after the partition shape")),
    }
}

fn shifted(parse_errors: Vec<ParseError>, by: usize) -> Vec<ParseError> {
    parse_errors
        .into_iter()
        .map(|error| ParseError {
            start: error.start + by,
            ..error
        })
        .collect()
}

fn too_few(name: &str, names: &NodeNames) -> bool {
    let min = if name == "halves" { 2 } else { 3 };
    name != "isolate" && names.servers < min
}

fn is_one_server(nodes: &NodeSelector, names: &NodeNames) -> bool {
    match nodes {
        NodeSelector::Leader
        | NodeSelector::Follower
        | NodeSelector::Random(1)
        | NodeSelector::ServerOf(_)
        | NodeSelector::Caller
        | NodeSelector::Callee
        | NodeSelector::Trigger => true,
        NodeSelector::Role(selector) => selector.is_one_server(),
        NodeSelector::Named(named) => named.len() == 1 && names.is_server(&named[0]),
        _ => false,
    }
}

fn lists_all_servers(order: &[String], names: &NodeNames) -> bool {
    order.len() == usize::from(names.servers) && order.iter().all(|name| names.is_server(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names() -> NodeNames {
        NodeNames {
            servers: 3,
            added: 0,
            clients: vec!["ann".into()],
            server_naming: Default::default(),
            has_balancer: true,
            ..NodeNames::default()
        }
    }

    fn read(text: &str) -> Result<PartitionShape, Vec<(usize, usize, String)>> {
        shape(text, &names())
            .expect("a shape")
            .map_err(|parse_errors| {
                parse_errors
                    .into_iter()
                    .map(|error| (error.start, error.length, error.message))
                    .collect()
            })
    }

    #[test]
    fn shapes_are_read_with_and_without_nodes() {
        assert_eq!(read("halves"), Ok(PartitionShape::Halves));
        assert_eq!(
            read(" majorities_ring "),
            Ok(PartitionShape::MajoritiesRing)
        );
        assert_eq!(read("bridge"), Ok(PartitionShape::Bridge(None)));
        assert_eq!(
            read("bridge(leader)"),
            Ok(PartitionShape::Bridge(Some(NodeSelector::Leader)))
        );
        assert_eq!(read("chain"), Ok(PartitionShape::Chain(Vec::new())));
        let order = ["s2", "s1", "s3"].map(String::from).to_vec();
        assert_eq!(read("chain(s2, s1, s3)"), Ok(PartitionShape::Chain(order)));
        let ann = NodeSelector::Named(vec!["ann".into()]);
        assert_eq!(
            read("isolate: ann"),
            Ok(PartitionShape::Isolate(ann.clone()))
        );
        assert_eq!(read("isolate(ann)"), Ok(PartitionShape::Isolate(ann)));
        assert!(shape("leader | rest", &names()).is_none());
        assert!(shape("s1 -> s2", &names()).is_none());
    }

    #[test]
    fn invalid_shapes_are_reported_with_their_span() {
        let one = |text: &str| read(text).expect_err("wrong").remove(0);
        assert_eq!(one("isolate").2, "`isolate` needs a node");
        assert_eq!(one("isolate(s9)"), (8, 2, "unknown server `s9`".into()));
        assert_eq!(one("bridge(ann)").2, "the bridge must be a single server");
        assert!(one("chain(s1,s2)").2.contains("every server exactly once"));
        assert_eq!(one("halves(s1)").2, "`halves` takes no node");
        assert_eq!(one("bridge(s1").2, "missing `)`");
        let two = NodeNames {
            servers: 2,
            added: 0,
            ..names()
        };
        let parse_errors = shape("bridge", &two).expect("a shape").expect_err("two");
        assert_eq!(
            parse_errors[0].message,
            "`bridge` needs more than 2 servers"
        );
    }
}
