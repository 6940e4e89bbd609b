//! Sharded systems, in which each key belongs to one group of servers with its own leader.

use super::{Command, Description, KEY_PLACEHOLDER, ProtocolSpec, escape_braces};
use crate::workload::{Model, ModelExt};

impl Description {
    /// Whether keys are known to be spread over several groups of servers.
    pub fn is_sharded(&self) -> bool {
        let mut roles = self.server_groups.iter();
        self.leader_has_placeholder() || roles.any(|role| role.shard_size.is_some())
    }

    /// Whether the `leader` command can be asked about a key.
    pub fn has_leader_per_key(&self) -> bool {
        self.leader_has_placeholder() || self.leader_knows_slots()
    }

    /// Whether the leader probe is the built-in one for Redis, which takes the key from its environment.
    fn leader_knows_slots(&self) -> bool {
        let protocol = self
            .leader
            .as_ref()
            .and_then(|leader| ProtocolSpec::from_command(&leader.run));
        protocol.is_some_and(|known| known.name == "redis")
    }

    /// Whether the `leader` command has `{key}`. A list named `key` and the shell's `${key}` do not count.
    fn leader_has_placeholder(&self) -> bool {
        let mut args = self.leader.iter().flat_map(|leader| &leader.run.0);
        !self.lists.contains_key("key") && args.any(|arg| with_key(arg, "") != *arg)
    }

    /// The command that prints the leader of this key's shard, or the only leader.
    pub fn leader_command(&self, key: &str) -> Option<Command> {
        let Command(args) = &self.leader.as_ref()?.run;
        let args = match self.leader_has_placeholder() {
            true => args.iter().map(|arg| with_key(arg, key)).collect(),
            false => args.clone(),
        };
        Some(Command(args))
    }
}

/// In a system with a leader per key, the key whose leader is tracked: the first key of a load. The built-in clients store
/// a counter and the last unique id under the workload's name.
pub fn tracked_key(description: &Description, workload: Model) -> Option<&'static str> {
    let key = if workload.spec().has_single_key {
        workload.as_str()
    } else {
        "k0"
    };
    description.has_leader_per_key().then_some(key)
}

/// Replaces each `{key}` that does not follow a `$`.
fn with_key(arg: &str, key: &str) -> String {
    let mut parts = arg.split(KEY_PLACEHOLDER);
    let mut filled = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match filled.ends_with('$') {
            true => filled += KEY_PLACEHOLDER,
            false => filled += &escape_braces(key),
        }
        filled += part;
    }
    filled
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_variable_is_not_the_placeholder() {
        assert_eq!(with_key("a {key} ${key}{key}", "k1"), "a k1 ${key}k1");
        assert_eq!(with_key("{key}", "{ip}"), "{brace}ip}");
    }
}
