//! The running commands that have a [mark](crate::clients::caller).

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, Weak};

use crate::sync_util::lock;

/// The search for a marked process delays each connection, so it is on in a node only while a marked command runs there.
#[derive(Debug, Clone, Default)]
pub struct MarkedCommands(Arc<Mutex<Vec<MarkedCommand>>>);

#[derive(Debug)]
struct MarkedCommand {
    host: String,
    init_pid: u32,
    handle: Weak<()>,
}

impl MarkedCommands {
    /// Adds a command that is about to start. It counts as running until its handle is dropped.
    pub fn add(&self, host: &str, init_pid: u32, handle: &Arc<()>) {
        let mut commands = lock(&self.0);
        commands.retain(|command| command.handle.strong_count() > 0);
        commands.push(MarkedCommand {
            host: host.to_owned(),
            init_pid,
            handle: Arc::downgrade(handle),
        });
    }

    /// The PIDs of the inits under which marked commands run in a host of this name. A host may have been replaced meanwhile.
    pub(super) fn init_pids(&self, host: &str) -> BTreeSet<u32> {
        let commands = lock(&self.0);
        let running = (commands.iter())
            .filter(|command| command.host == host && command.handle.strong_count() > 0);
        running.map(|command| command.init_pid).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_searched_only_while_a_marked_command_runs() {
        let (commands, handles) = (MarkedCommands::default(), [Arc::new(()), Arc::new(())]);
        for handle in &handles {
            commands.add("s1", 7, handle);
        }
        assert!(commands.init_pids("s2").is_empty());
        for handle in handles {
            assert_eq!(commands.init_pids("s1"), [7].into());
            drop(handle);
        }
        assert!(commands.init_pids("s1").is_empty());
    }
}
