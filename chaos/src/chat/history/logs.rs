//! Writes replica logs into a history, deduplicating equal values.

use std::collections::BTreeSet;

use paxosctl_faults::ServerId;
use paxosctl_node::ids::Slot;
use paxosctl_node::value::Value;

use crate::saved::history::Line;
use crate::under_test::ReplicaLog;

/// Tracks the logs that were already written.
#[derive(Debug, Default)]
pub(crate) struct LogEmitter {
    /// For slot 1, 2, …: the first replica that held a value there, and that value.
    first: Vec<(ServerId, Value)>,
    emitted: BTreeSet<ServerId>,
}

impl LogEmitter {
    /// Emits a replica's log to `sink`, referring to another replica for ranges that are equal. Only a server's first
    /// log counts; a second would duplicate each slot.
    pub fn emit(&mut self, server: ServerId, log: ReplicaLog, sink: &mut dyn FnMut(Line)) {
        if !self.emitted.insert(server) {
            return;
        }
        sink(Line::Log {
            server,
            source: log.source,
            chosen: log.chosen,
        });
        let mut same: Option<(ServerId, Slot)> = None;
        let mut slot = Slot(0);
        for value in log.values {
            let known = self.first.get(slot.0 as usize);
            let holder = known
                .filter(|(_, known)| *known == value)
                .map(|known| known.0);
            if same.map(|(of, _)| of) != holder {
                emit_same_slots(server, same, slot, sink);
                same = holder.map(|of| (of, slot.next()));
            }
            slot = slot.next();
            if holder.is_none() {
                if known.is_none() {
                    self.first.push((server, value.clone()));
                }
                sink(Line::Slot {
                    server,
                    slot,
                    value,
                });
            }
        }
        emit_same_slots(server, same, slot, sink);
    }
}

/// Emits the pending range of slots that equal another replica's, if any.
fn emit_same_slots(
    server: ServerId,
    same: Option<(ServerId, Slot)>,
    upto: Slot,
    sink: &mut dyn FnMut(Line),
) {
    if let Some((log_of, first)) = same {
        sink(Line::SameSlots {
            server,
            log_of,
            first,
            upto,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::under_test::LogSource;
    use paxosctl_node::ids::ClientId;
    use paxosctl_node::value::Command;

    fn value(ch: char) -> Value {
        match ch {
            '-' => Value::Noop,
            _ => Value::batch(vec![Command {
                client: ClientId(1),
                seq: 1,
                name: "ann".to_string(),
                at_ms: 0,
                text: ch.to_string(),
            }]),
        }
    }

    /// Emits these logs in turn, one character per slot, and returns the lines.
    fn emitted_lines(logs: &[&str]) -> Vec<String> {
        let mut lines = Vec::new();
        let mut emitter = LogEmitter::default();
        for (server, text) in (1..).map(ServerId).zip(logs) {
            let log = ReplicaLog {
                source: LogSource::Served,
                values: text.chars().map(value).collect(),
                chosen: Slot(text.len() as u64),
            };
            emitter.emit(server, log, &mut |line| {
                lines.push(match line {
                    Line::Log { server, chosen, .. } => format!("{server} to {chosen}"),
                    Line::Slot { slot, value, .. } => match value.commands() {
                        [] => format!("{slot} -"),
                        commands => format!("{slot} {}", commands[0].text),
                    },
                    Line::SameSlots {
                        log_of,
                        first,
                        upto,
                        ..
                    } => format!("{first} to {upto} of {log_of}"),
                    other => panic!("{other:?}"),
                });
            });
        }
        lines
    }

    #[test]
    fn a_value_that_another_replica_holds_is_not_repeated() {
        assert_eq!(
            emitted_lines(&["a-", "a-", ""]),
            [
                "s1 to 2",
                "1 a",
                "2 -",
                "s2 to 2",
                "1 to 2 of s1",
                "s3 to 0"
            ]
        );
    }

    #[test]
    fn differing_or_new_values_are_written_in_full() {
        assert_eq!(
            emitted_lines(&["ab", "axcd", "abce", "axcd"])[3..],
            [
                "s2 to 4",
                "1 to 1 of s1",
                "2 x",
                "3 c",
                "4 d",
                "s3 to 4",
                "1 to 2 of s1",
                "3 to 3 of s2",
                "4 e",
                "s4 to 4",
                "1 to 1 of s1",
                "2 x",
                "3 to 4 of s2",
            ]
        );
    }
}
