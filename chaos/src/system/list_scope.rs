//! The servers that a list placeholder covers: the `of` and `per` of an entry of `lists`.

use serde::{Deserialize, Serialize};

use super::{Description, Layout};

/// The servers of a list. The default is all servers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ListScope {
    /// A role, or `shard` for the shard of the node that the text is for.
    pub of: Option<String>,
    /// Whether the list has only the first server of each shard.
    pub per_shard: bool,
    /// Whether the list leaves out the other servers that are removed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub members: bool,
}

impl ListScope {
    /// Whether the list has an entry for `server` when it is expanded for `node`.
    pub(super) fn includes(&self, server: &str, node: &str, layout: &Layout) -> bool {
        let Some(group) = layout.group_of(server) else {
            return false;
        };
        let is_covered = match self.of.as_deref() {
            None => true,
            Some("shard") => group.contains(node),
            Some(role) => group.role == role,
        };
        is_covered && (!self.per_shard || group.servers[0] == server)
    }
}

impl Description {
    pub(crate) fn list_scope(&self, list: &str) -> ListScope {
        self.list_scopes.get(list).cloned().unwrap_or_default()
    }
}
