//! Renders a message sequence as text for a terminal.

use std::fmt::Write;

use paxosctl_node::event::Event;
use paxosctl_text::sanitize;

use super::{MessageOutcome, Sequence, TraceEvent, TraceStep};

/// The arrival time is shown for messages that take longer than this.
const SLOW_US: u64 = 20_000;

/// Renders one line per step, with the violation inserted at its time.
pub fn text(sequence: &Sequence) -> String {
    let mut out = String::new();
    let mut is_marked = false;
    for step in &sequence.steps {
        if !is_marked && step.at_us > sequence.at_us {
            write_violation(&mut out, sequence);
            is_marked = true;
        }
        let _ = writeln!(
            out,
            "{:>11.6}  {}",
            seconds(step.at_us),
            sanitize(&format_step(step))
        );
    }
    if !is_marked {
        write_violation(&mut out, sequence);
    }
    if sequence.left_out > 0 {
        let _ = writeln!(
            out,
            "{} in between are unrelated and omitted",
            paxosctl_text::count(sequence.left_out as u64, "step")
        );
    }
    out
}

fn write_violation(out: &mut String, sequence: &Sequence) {
    let _ = writeln!(
        out,
        "{:>11.6}  !!! {}",
        seconds(sequence.at_us),
        sanitize(&sequence.violation)
    );
}

fn seconds(at_us: u64) -> f64 {
    at_us as f64 / 1e6
}

/// Describes one step.
pub(super) fn format_step(step: &TraceStep) -> String {
    match &step.what {
        TraceEvent::Sent {
            from,
            to,
            message,
            fate: outcome,
            ..
        } => {
            let outcome = match outcome {
                MessageOutcome::Arrives { at_us } if *at_us > step.at_us + SLOW_US => {
                    format!("  (arrives at {:.6})", seconds(*at_us))
                }
                MessageOutcome::Arrives { .. } => String::new(),
                MessageOutcome::Lost => "  (LOST by the network)".into(),
                MessageOutcome::DroppedLeaving | MessageOutcome::DroppedArriving => {
                    "  (DROPPED by a link rule)".into()
                }
            };
            format!("{from} -> {to}  {message}{outcome}")
        }
        TraceEvent::Event { node, event } => format!("{node} *  {}", describe_event(event)),
        TraceEvent::Ended { node, status } => format!("{node} †  {status}"),
        TraceEvent::Action { words: text } => format!("=== {text}"),
    }
}

/// Describes a node's event.
pub(super) fn describe_event(event: &Event) -> String {
    match event {
        Event::Started { .. } => "starts".into(),
        Event::Recovered {
            promised,
            accepted,
            chosen,
            ..
        } => format!(
            "found on its disk: promised {promised}, chosen {chosen}, {}",
            paxosctl_text::count(accepted.len() as u64, "open acceptance")
        ),
        Event::Formed => "may vote".into(),
        Event::Members { from, members, .. } => {
            format!("knows that {members} vote from slot {from} on")
        }
        Event::NotVoting { .. } => "does not vote: its disk is new".into(),
        Event::Promised { ballot } => format!("promised {ballot}"),
        Event::Accepted(accepted) => format!(
            "accepted slot {} in {} ({:08x})",
            accepted.slot, accepted.ballot, accepted.digest
        ),
        Event::Chosen { upto } => format!("considers slots up to {upto} chosen"),
        Event::Leading {
            ballot,
            promised_by,
            after,
        } => {
            let servers: Vec<String> = promised_by.iter().map(ToString::to_string).collect();
            format!(
                "LEADS in {ballot} with promises of {}, after slot {after}",
                servers.join(", ")
            )
        }
        Event::SteppedDown { ballot } => format!("steps down in {ballot}"),
        Event::DiskTrouble { what, .. } => format!("its disk: {what}"),
        Event::ClockSet { after_us, .. } => {
            format!("its clock is {:.3} s ahead", *after_us as f64 / 1e6)
        }
        Event::Say { seq, text, .. } => {
            let text: String = text.chars().take(24).collect();
            format!("says #{seq} {text:?}")
        }
        Event::Acked {
            seq, index, server, ..
        } => format!("#{seq} is acknowledged by {server}, index {index}"),
        Event::ReadAsked { id, .. } => format!("asks to read, #{id}"),
        Event::ReadDone {
            id, length, server, ..
        } => format!("read #{id} answered by {server}: chat of {length}"),
        other => format!("{other:?}"),
    }
}
