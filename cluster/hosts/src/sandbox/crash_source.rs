//! Receives the crashes of a host's child processes from their observer.

use std::net::Ipv4Addr;
use std::os::fd::{AsFd, OwnedFd};

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use paxosctl_sim::code::{Reply, Request};
use paxosctl_sim::guest;
use paxosctl_sim::lineage::ChildCrash;

use super::channel::Channel;
use crate::spec::HostSpec;
use crate::tracer::can_observe_children;

#[derive(Debug)]
pub(super) enum CrashSource {
    Tracer(Channel),
    /// With the host's address, and the simulation's number of crashes at the last query.
    Supervisor(Ipv4Addr, u64),
}

impl CrashSource {
    /// The source for a new host, if it is to have one and can, and the tracer's end of its channel.
    pub fn open(spec: &HostSpec) -> nix::Result<(Option<CrashSource>, Option<OwnedFd>)> {
        if spec.observes_children && guest::is_simulated() {
            Ok((Some(CrashSource::Supervisor(spec.address, 0)), None))
        } else if spec.observes_children && can_observe_children() {
            let (reader, writer) = Channel::pair()?;
            fcntl(&writer, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
            Ok((Some(CrashSource::Tracer(reader)), Some(writer)))
        } else {
            Ok((None, None))
        }
    }

    /// Whether a host that has just started has an observer. Init closes the channel if it cannot install the filter.
    pub fn is_connected(&self) -> bool {
        !matches!(self, CrashSource::Tracer(channel) if !guest::would_block(channel.as_fd()))
    }

    /// The crashes since the last call. Never blocks.
    pub fn take(&mut self) -> Vec<ChildCrash> {
        let mut crashes = Vec::new();
        match self {
            CrashSource::Tracer(channel) => {
                while !guest::would_block(channel.as_fd())
                    && let Ok(received) = channel.receive()
                {
                    crashes.push(received.message);
                }
            }
            CrashSource::Supervisor(address, seen) => {
                if std::mem::replace(seen, guest::crashes()) != *seen
                    && let Reply::Crashes(taken) =
                        guest::ask(&Request::TakeCrashes((*address).into()))
                {
                    crashes = taken;
                }
            }
        }
        crashes
    }
}
