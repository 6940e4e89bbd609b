//! The label by which a history names a fault: `kill leader`, `kill s1,s2`.

use crate::name;

/// Whether a label ends with the nodes or links that its fault resolved to.
pub(crate) fn names_targets(label: &str, resolved: &[&str]) -> bool {
    label.ends_with(&resolved.join(",")) || label.ends_with(&name::list(resolved))
}
