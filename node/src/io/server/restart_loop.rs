//! In-process restart loop of a server. A server that finds WAL corruption at run time restarts as a new process would:
//! the whole WAL is read, and set aside. Its promises are on disk, and work in progress ends as if it had been killed.

use std::thread::JoinHandle;

use super::serve;
use crate::io::link_filter::LinkFilter;
use crate::io::machine::HostFaultInjector;
use crate::io::open_log::open_log;
use crate::io::reporter::Reporter;
use crate::io::{NodeError, OnDamage, ServerConfig, peer_addresses, process};
use crate::net_faults::MODE_RULE;
use crate::wal::{LogError, OpenedLog};

/// Resources that a server starts with.
pub(super) struct Startup {
    pub filter: LinkFilter,
    pub machine: HostFaultInjector,
    pub opened: OpenedLog,
}

impl Startup {
    fn load(config: &mut ServerConfig) -> Result<Startup, NodeError> {
        if let Some(table) = peer_addresses::load(&config.dir, Reporter) {
            config.places = table;
        }
        let name = config.server.to_string();
        let mode = config.mode.as_ref();
        let permanent = mode.map_or(Vec::new(), |mode| mode.rules(MODE_RULE, &name));
        let filter = process::start_up(&name, &config.dir, permanent, Reporter);
        let machine = HostFaultInjector::load(&name, &config.dir, Reporter);
        let opened = open_log(config, &machine, Reporter)?;
        machine.end_recovery();
        Ok(Startup {
            filter,
            machine,
            opened,
        })
    }
}

/// Runs a server until SIGTERM (drains, transfers leadership, returns) or a failure.
pub fn run_server(mut config: ServerConfig) -> Result<(), NodeError> {
    let mut signals = process::listen_for_signals()?;
    let mut startup = Startup::load(&mut config)?;
    loop {
        let mut threads: Vec<JoinHandle<()>> = Vec::new();
        let serving = serve(config.clone(), startup, &mut signals, &mut threads);
        // Dropping the runtime closes every connection.
        let result = process::runtime()?.block_on(serving);
        match result {
            Err(NodeError::Log(LogError::Damaged { file, offset, .. }))
                if config.on_damage == OnDamage::Repair && !signals.stop_requested() =>
            {
                Reporter.log(format_args!(
                    "{file}, byte {offset}: the log is corrupt; this server restarts and reads the whole log"
                ));
            }
            result => return result,
        }
        // The WAL stays locked until these threads exit.
        for thread in threads {
            let _ = thread.join();
        }
        startup = Startup::load(&mut config)?;
    }
}
