//! The virtual network: a TUN device for each host, and a user-space switch that injects link faults.

pub(crate) mod dns;
pub(crate) mod link;
pub(crate) mod network;
pub(crate) mod observer;
pub(crate) mod packet;
pub(crate) mod subnet;
pub(crate) mod switch;
pub(crate) mod tcp;
pub(crate) mod tun;
