//! The result of `poll` on a socket, and the state of its beacon.
//!
//! A beacon can show `POLLHUP` and `POLLERR` only for good. Where a socket may leave such a state, its beacon is merely readable, and the
//! supervisor corrects the results of `epoll_wait`.

use libc::{POLLERR, POLLHUP, POLLIN, POLLOUT, POLLRDHUP, POLLRDNORM, POLLWRNORM};

use super::socket::Role;
use super::{Network, Socket, SocketId};
use crate::supervisor::beacon::Readiness;

impl Socket {
    /// Follows `tcp_poll` and `datagram_poll`.
    pub fn poll_events(&self) -> i16 {
        let (has_input, has_room, is_at_end, is_shut) = match &self.role {
            Role::Unconnected => return POLLOUT | POLLWRNORM | POLLHUP,
            Role::Listener { queue, .. } => (!queue.is_empty(), false, false, false),
            Role::Datagram(queue) => (
                !queue.is_empty(),
                true,
                self.is_read_shut,
                self.is_write_shut,
            ),
            Role::Stream(connection) => (
                !connection.incoming.is_empty(),
                connection.was_established()
                    && 2 * connection.send_space() >= connection.outgoing.len(),
                self.is_read_shut || connection.is_at_end(),
                connection.is_shut_down(),
            ),
        };
        let events = [
            (has_input || is_at_end, POLLIN | POLLRDNORM),
            (has_room || is_shut, POLLOUT | POLLWRNORM),
            (is_at_end, POLLRDHUP),
            (is_at_end && is_shut, POLLHUP),
            (self.error.is_some(), POLLERR),
        ];
        events
            .iter()
            .filter(|it| it.0)
            .fold(0, |all, it| all | it.1)
    }
}

impl Network {
    /// The state that the socket's beacon is to show.
    pub fn publish(&mut self, id: SocketId) -> Readiness {
        let socket = &self.sockets[id];
        let events = socket.poll_events();
        let has = |wanted| events & wanted != 0;
        // A beacon that has hung up cannot tell when it is closed, so that waits for the peer's FIN.
        let (is_final, has_ended) = match &socket.role {
            Role::Stream(connection) => (connection.was_established(), connection.is_at_end()),
            role => (matches!(role, Role::Datagram(_)), false),
        };
        let is_hung_up = is_final && has_ended && has(POLLHUP);
        let is_approximate = has(POLLHUP | POLLERR) && !is_hung_up;
        let approximated = &mut self.hosts[socket.node].approximated;
        _ = if is_approximate && !socket.is_orphan {
            approximated.insert(id)
        } else {
            approximated.remove(&id)
        };
        Readiness {
            is_readable: has(POLLIN) || is_approximate,
            arrivals: socket.arrivals,
            is_writable: has(POLLOUT),
            is_at_end: is_final && has(POLLRDHUP),
            is_hung_up,
            has_error: has(POLLERR),
        }
    }
}
