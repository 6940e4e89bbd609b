//! Request handlers for clients and observers, and delivery of chat messages.

use std::time::Duration;

use super::pending::SubmitResult;
use super::subscribers::JoinResult;
use super::{CHUNK_BYTES, ClientRead, MAX_PENDING_READS, Server};
use crate::ids::{ClientId, ConnId, Slot};
use crate::paxos::{Chosen, MessageStatus};
use crate::value::Command;
use crate::wal::{LogError, Record};
use crate::wire::{ClientMessage, RequestId, ServerMessage, ServerStatus};

/// Maximum number of messages in one Deliver or Page.
const MAX_PAGE_MESSAGES: usize = 512;

/// Maximum bytes of text delivered per output, over all sessions. Output uses memory before it reaches the per-client
/// queue limits.
const MAX_DELIVER_BYTES: usize = 4 << 20;

impl Server {
    /// Handles a message from a client or an observer. Fails only if the log on disk cannot be read.
    pub fn on_client_message(
        &mut self,
        now: Duration,
        conn: ConnId,
        message: ClientMessage,
    ) -> Result<(), LogError> {
        let now = self.advance_clock(now);
        match message {
            ClientMessage::Join { client, name, seen } => {
                self.on_join(now, conn, client, name, seen)
            }
            ClientMessage::Leave { client } => {
                if self.subscribers.conn(client) == Some(conn) {
                    self.subscribers.leave(client);
                }
            }
            ClientMessage::Say(command) => self.on_say(now, conn, command),
            ClientMessage::Read { client, id } => self.on_read(now, conn, client, id),
            ClientMessage::History {
                client,
                from,
                limit,
            } => {
                let first = from.max(1);
                let limit = (limit as usize).min(MAX_PAGE_MESSAGES);
                let messages = self.history.messages(first, limit, CHUNK_BYTES)?;
                let last = self.history.last_index();
                self.respond(
                    conn,
                    ServerMessage::Page {
                        client,
                        first,
                        messages,
                        last,
                    },
                );
            }
            ClientMessage::Ping { client, seen } => self.on_ping(now, conn, client, seen),
            ClientMessage::Status => {
                let status = self.status();
                self.respond(conn, ServerMessage::Status(Box::new(status)));
            }
            // The I/O layer counts sent messages and fills this in.
            ClientMessage::Sent => self.respond(conn, ServerMessage::Sent(Vec::new())),
            ClientMessage::Standing => {
                let not_voting = self.non_voting_reason();
                self.respond(conn, ServerMessage::Standing { not_voting });
            }
            ClientMessage::Members => {
                let status = self.members_status();
                self.respond(conn, ServerMessage::Members(status));
            }
            ClientMessage::Wish(wish) => {
                self.request_change(now, wish);
                let status = self.members_status();
                self.respond(conn, ServerMessage::Members(status));
            }
            ClientMessage::Slots { from } => {
                let from = from.max(Slot(1));
                let chosen = self.replica.chosen();
                let values = if from <= chosen {
                    self.history.read(from, CHUNK_BYTES)?
                } else {
                    Vec::new()
                };
                self.respond(
                    conn,
                    ServerMessage::Slots {
                        from,
                        values,
                        chosen,
                    },
                );
            }
        }
        Ok(())
    }

    /// Ends every session on a client connection that has closed.
    pub fn on_client_closed(&mut self, conn: ConnId) {
        self.subscribers.closed(conn);
    }

    fn on_read(&mut self, now: Duration, conn: ConnId, client: ClientId, id: u64) {
        if self.reads.len() >= MAX_PENDING_READS {
            let request = RequestId::Read { id };
            return self.respond(
                conn,
                ServerMessage::Busy {
                    client,
                    asked: request,
                },
            );
        }
        self.last_read += 1;
        let read = ClientRead {
            requested_at: now,
            conn,
            client,
            id,
        };
        self.reads.insert(self.last_read, read);
        self.replica.read(now, self.last_read);
    }

    fn respond(&mut self, conn: ConnId, message: ServerMessage) {
        self.output.to_clients.push((conn, message));
    }

    fn on_join(
        &mut self,
        now: Duration,
        conn: ConnId,
        client: ClientId,
        name: String,
        seen: Option<u64>,
    ) {
        if self.redirects_clients() || name.len() > Command::MAX_NAME_BYTES {
            return self.redirect(conn, client);
        }
        match self.subscribers.join(now, conn, client, name, seen) {
            JoinResult::Open => {}
            JoinResult::Late => return,
            JoinResult::Full => return self.redirect(conn, client),
        }
        let joined = ServerMessage::Joined {
            client,
            next_seq: self.replica.sessions().next_seq(client),
            last: self.history.last_index(),
        };
        self.respond(conn, joined);
        if !self.majority {
            self.pong(conn, client);
        }
    }

    fn on_ping(&mut self, now: Duration, conn: ConnId, client: ClientId, seen: Option<u64>) {
        if self.subscribers.on_ping(now, conn, client, seen) {
            self.pong(conn, client);
        } else {
            self.redirect(conn, client);
        }
    }

    fn pong(&mut self, conn: ConnId, client: ClientId) {
        let pong = ServerMessage::Pong {
            client,
            last: self.history.last_index(),
            majority: self.majority,
        };
        self.respond(conn, pong);
    }

    pub(super) fn redirect(&mut self, conn: ConnId, client: ClientId) {
        let reason = if self.draining_since.is_some() {
            format!("{} is stopping", self.me)
        } else if !self.is_member() {
            format!("{} is not a member of the cluster", self.me)
        } else {
            format!(
                "the session is not open at {}, or its queue there is full",
                self.me
            )
        };
        self.respond(conn, ServerMessage::GoElsewhere { client, reason });
    }

    fn on_say(&mut self, now: Duration, conn: ConnId, command: Command) {
        let client = command.client;
        if self.subscribers.conn(client) != Some(conn) || !command.is_valid() {
            return;
        }
        let next_seq = self.replica.sessions().next_seq(client);
        let position = match self.replica.sessions().stored(client, command.seq) {
            MessageStatus::At { index, slot } => Some((index, slot)),
            MessageStatus::Earlier => Some((0, Slot(0))),
            MessageStatus::No => None,
        };
        if let Some((index, slot)) = position {
            let seq = command.seq;
            let ack = ServerMessage::Ack {
                client,
                seq,
                index,
                slot,
            };
            return self.respond(conn, ack);
        }
        let request = RequestId::Say { seq: command.seq };
        match self.pending.submit(now, command, next_seq) {
            SubmitResult::Propose(commands) => self.replica.propose(now, commands),
            SubmitResult::Gap { missing } => self.respond(
                conn,
                ServerMessage::Gap {
                    client,
                    next_seq: missing,
                },
            ),
            SubmitResult::Full => self.respond(
                conn,
                ServerMessage::Busy {
                    client,
                    asked: request,
                },
            ),
            SubmitResult::Duplicate => {}
        }
    }

    /// Acknowledges the messages in a chosen slot to this server's clients.
    pub(super) fn acknowledge(&mut self, now: Duration, chosen: &Chosen) {
        for (index, command) in chosen.messages() {
            self.pending.applied(now, command.client, command.seq);
            if let Some(conn) = self.subscribers.conn(command.client) {
                self.output.to_clients.push((
                    conn,
                    ServerMessage::Ack {
                        client: command.client,
                        seq: command.seq,
                        index,
                        slot: chosen.slot,
                    },
                ));
            }
        }
    }

    pub(super) fn complete_read(&mut self, id: u64) {
        if let Some(read) = self.reads.remove(&id) {
            let result = ServerMessage::ReadResult {
                client: read.client,
                id: read.id,
                length: self.history.last_index(),
            };
            self.respond(read.conn, result);
        }
    }

    /// Pushes new chat messages to the sessions that are behind.
    pub(super) fn deliver(&mut self) -> Result<(), LogError> {
        // Most sessions are at the same index, so the previous page can often be reused.
        let mut page: Option<(u64, Vec<Command>)> = None;
        let mut bytes = 0;
        let mut all = self.subscribers.due(self.history.last_index()).into_iter();
        while let Some(due) = all.next() {
            if bytes >= MAX_DELIVER_BYTES {
                // The remaining sessions are still behind, so the next tick is due immediately.
                break;
            }
            let limit = (due.count as usize).min(MAX_PAGE_MESSAGES);
            let messages = match page.take() {
                Some((first, messages)) if first == due.next && messages.len() <= limit => messages,
                _ => {
                    let first = due.next - self.reapplied.min(due.next - 1);
                    self.history.messages(first, limit, CHUNK_BYTES)?
                }
            };
            self.subscribers
                .sent(due.client, due.next + messages.len() as u64 - 1);
            bytes += messages
                .iter()
                .map(|command| command.text.len())
                .sum::<usize>();
            if !all.as_slice().is_empty() {
                page = Some((due.next, messages.clone()));
            }
            self.respond(
                due.conn,
                ServerMessage::Deliver {
                    client: due.client,
                    first: due.next,
                    messages,
                },
            );
        }
        Ok(())
    }

    /// Delivers the value of the first unchosen slot if it is among `accepted`, for the planted bug
    /// [`Bug::DeliveredBeforeChosen`](crate::planted::Bug::DeliveredBeforeChosen).
    pub(super) fn deliver_accepted(&mut self, accepted: &[Record]) {
        let next = self.history.chosen().next();
        let found = accepted.iter().find_map(|record| match record {
            Record::Accepted { slot, value, .. } if *slot == next => Some(value.commands()),
            _ => None,
        });
        let Some(messages) = found else {
            return;
        };
        let first = self.history.last_index() + 1;
        let sessions: Vec<_> = self.subscribers.connections().collect();
        for (client, conn) in sessions {
            let deliver = ServerMessage::Deliver {
                client,
                first,
                messages: messages.to_vec(),
            };
            self.respond(conn, deliver);
        }
    }

    pub(super) fn notify_majority(&mut self) {
        let sessions: Vec<_> = self.subscribers.connections().collect();
        for (client, conn) in sessions {
            self.pong(conn, client);
        }
    }

    /// The reason that this server does not vote; `None` if it votes.
    fn non_voting_reason(&self) -> Option<String> {
        let waits = match self.membership.is_voting() {
            _ if self.replica.voting() => return None,
            true => "it is waiting for its peers to confirm that its log was not rolled back",
            false if self.membership.is_barred() => "it has not been added yet",
            false => "it is waiting until every server has registered its disk",
        };
        Some(self.not_voting.clone().unwrap_or_else(|| waits.into()))
    }

    fn status(&self) -> ServerStatus {
        ServerStatus {
            server: self.me,
            incarnation: self.incarnation,
            voting: self.replica.voting(),
            promised: self.replica.promised(),
            leader: self.replica.leader(),
            majority: self.majority,
            chosen: self.replica.chosen(),
            messages: self.history.last_index(),
            clients: self.subscribers.infos(),
            // The I/O layer owns the disk and the link fault rules, and fills these in.
            syncs: 0,
            links: 0,
            link_counts: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::server::test_server::{ANN, CONN, TestServer, command};
    use crate::wal::MemoryDisk;

    #[test]
    fn a_read_is_answered_with_the_length_of_the_chat() {
        let (mut node, _) = TestServer::with_ann(&MemoryDisk::new(), 0);
        node.send_message(1, "hi");
        let (client, id, length) = (ANN, 5, 1);
        let replies = node.client(ClientMessage::Read { client, id });
        let result = ServerMessage::ReadResult { client, id, length };
        assert_eq!(replies, [result]);
    }

    /// Bob has received everything and Ann has confirmed nothing when many messages arrive at once.
    #[test]
    fn delivery_window_is_per_session() {
        let (mut node, _) = TestServer::with_ann(&MemoryDisk::new(), 0);
        for seq in 1..=3900 {
            node.send_message(seq, "hi");
        }
        node.client(ClientMessage::Join {
            client: ClientId(3),
            name: "bob".into(),
            seen: Some(3900),
        });
        for seq in 3901..=4156 {
            let say = ClientMessage::Say(command(seq, "hi"));
            node.server
                .on_client_message(Duration::ZERO, CONN, say)
                .unwrap();
        }
        let mut delivered = BTreeMap::new();
        for message in node.settle() {
            if let ServerMessage::Deliver {
                client,
                first,
                messages,
            } = message
            {
                delivered.insert(client, first + messages.len() as u64 - 1);
            }
        }
        assert_eq!(delivered, [(ClientId(3), 4156), (ANN, 4096)].into());
    }

    #[test]
    fn server_reports_why_it_does_not_vote() {
        let disk = MemoryDisk::new();
        let assert_reason = |mut node: TestServer, not_voting: Option<&str>| {
            let not_voting = not_voting.map(str::to_owned);
            let replies = node.client(ClientMessage::Standing);
            assert_eq!(replies, [ServerMessage::Standing { not_voting }]);
        };
        let forms = "it is waiting until every server has registered its disk";
        assert_reason(TestServer::start(&disk, 3), Some(forms));
        assert_reason(TestServer::leader_of_three(&disk), None);
        let asks = "it is waiting for its peers to confirm that its log was not rolled back";
        assert_reason(TestServer::start(&disk, 3), Some(asks));
    }
}
