//! A loopback port that can refuse connections without being lost to another program.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use tokio::net::TcpSocket;

/// A bound socket that never listens. The kernel refuses connections to its port unless the port has a listener too.
#[derive(Debug)]
pub(super) struct ReservedPort {
    socket: TcpSocket,
    pub address: SocketAddr,
}

impl ReservedPort {
    /// Reserves this port, or any free port for 0.
    pub fn bind(port: u16) -> io::Result<ReservedPort> {
        let socket = TcpSocket::new_v4()?;
        // The connections of an earlier cluster may be in TIME-WAIT.
        socket.set_reuseaddr(true)?;
        socket.bind((Ipv4Addr::LOCALHOST, port).into())?;
        let address = socket.local_addr()?;
        let reserved = ReservedPort { socket, address };
        // Until a port has had a listener, Linux lets every socket with `SO_REUSEADDR` bind it.
        reserved.listen()?;
        Ok(reserved)
    }

    /// Opens a non-blocking listener. `SO_REUSEADDR` shares the port only for the duration of this call.
    pub fn listen(&self) -> io::Result<TcpListener> {
        self.socket.set_reuseaddr(true)?;
        let listener = TcpListener::bind(self.address);
        self.socket.set_reuseaddr(false)?;
        let listener = listener?;
        listener.set_nonblocking(true)?;
        Ok(listener)
    }
}
