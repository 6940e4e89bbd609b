//! Attributes the damage in an imported history to the nemesis operations of its file.
//!
//! A file does not say which operation ends which fault, so this goes by name: `stop-partition` ends `start-partition`,
//! `resume` ends `pause`, and `start` ends `kill`. Faults of different kinds can overlap.

use std::collections::HashSet;

use paxosctl_judge::OrderBy;
use paxosctl_judge::workloads::NemesisOp;

use super::text::truncate;
use crate::saved::history::HEAL;
use crate::saved::result::{Damage, Reason, RunResult};

/// Length limit in characters for a name from the file.
const MAX_NAME_CHARS: usize = 60;

/// Words that mark the end of a fault.
const ENDINGS: [&str; 6] = ["stop", "heal", "resume", "restart", "reset", "recover"];

fn words(op: &NemesisOp) -> impl Iterator<Item = &str> {
    op.function.split(['-', '_'])
}

/// Whether the operation only observes, as `check-clock-offsets` does.
fn is_probe(op: &NemesisOp) -> bool {
    op.fault.is_none() && words(op).next() == Some("check")
}

/// Whether `op` names the end of the kind of fault that `begun` began.
fn is_ending_of(op: &NemesisOp, begun: &NemesisOp) -> bool {
    let has = |op, wanted: &[&str]| words(op).any(|word| wanted.contains(&word));
    let is_subject = |word: &&str| !ENDINGS.contains(word) && !["start", "all"].contains(word);
    let subject: Vec<&str> = words(op).filter(is_subject).collect();
    let is_kill = has(begun, &["kill", "crash"]);
    if !has(op, &ENDINGS) {
        // `start` and `start-db` end a kill, but `start-partition` does not.
        let is_node = |word: &&str| ["node", "nodes"].contains(word) || has(begun, &[word]);
        let is_start = has(op, &["start"]) && !has(op, &["kill", "crash"]);
        return is_start && is_kill && subject.iter().all(is_node);
    }
    match () {
        () if has(op, &["resume"]) => has(begun, &["pause"]),
        () if has(op, &["restart"]) => is_kill,
        () if subject.is_empty() => op.function == "stop" && begun.function == "start",
        () => has(begun, &subject),
    }
}

/// Whether `op` ends the fault that `begun` began, given all `active` faults.
fn ends(op: &NemesisOp, begun: &NemesisOp, active: &[&NemesisOp]) -> bool {
    if let Some((id, _)) = &op.fault {
        // In an export, a fault ends with an action of its own, or with the final heal.
        return id == HEAL || (begun.fault == op.fault && heals_own(op, begun));
    }
    if active.iter().any(|begun| is_ending_of(op, begun)) {
        return is_ending_of(op, begun);
    }
    // An ending without a subject, such as `heal`, ends everything; `stop-partition` also ends a `split`.
    let is_general = |word| ["stop", "heal", "reset", "recover", "all"].contains(&word);
    let has_own_ending = |word| ["start", "kill", "crash", "pause", "clock"].contains(&word);
    words(op).any(|word| ENDINGS.contains(&word))
        && (words(op).all(is_general) || !words(begun).any(has_own_ending))
}

/// Whether the operation is an ending, even if no fault is active. `start` is in a history with kills, as in Jepsen's
/// combined nemesis; otherwise it begins a fault, and `stop` ends it.
fn heals(op: &NemesisOp, has_kills: bool) -> bool {
    match &op.fault {
        Some((id, _)) => id == HEAL,
        None => {
            words(op).any(|word| ENDINGS.contains(&word)) || (has_kills && op.function == "start")
        }
    }
}

/// The faults that were active in a range of lines, and those that had ended before it, the most recent first.
fn faults_in(nemesis: &[NemesisOp], (first, last): (u64, u64)) -> (Vec<String>, Vec<String>) {
    let has_kills = nemesis.iter().any(|op| op.function == "kill");
    let ops = nemesis.iter().filter(|op| op.line <= last && !is_probe(op));
    let mut ops: Vec<&NemesisOp> = ops.collect();
    // Jepsen logs each operation twice: when it starts, and when it is complete.
    ops.dedup_by(|op, earlier| op.fault.is_none() && op.function == earlier.function);
    let mut active: Vec<&NemesisOp> = Vec::new();
    let (mut ended, mut relevant) = (Vec::new(), Vec::new());
    for op in ops {
        let (over, rest): (Vec<&NemesisOp>, _) =
            active.iter().partition(|begun| ends(op, begun, &active));
        active = rest;
        if over.is_empty() && !heals(op, has_kills) {
            active.push(op);
        }
        match op.line < first {
            true => ended.extend(over),
            false => relevant.extend(over),
        }
    }
    relevant.extend(active);
    relevant.order_by(|op| op.line);
    ended.reverse();
    let distinct = |ops: Vec<&NemesisOp>| {
        let mut seen = HashSet::new();
        let names = ops.into_iter().map(describe);
        names.filter(|name| seen.insert(name.clone())).collect()
    };
    (distinct(relevant), distinct(ended))
}

/// `f1 (kill leader)` for an exported run, or else `start-partition (line 12)`.
fn describe(op: &NemesisOp) -> String {
    let name = |text: &str| truncate(text, MAX_NAME_CHARS);
    match &op.fault {
        Some((id, planned)) => format!("{} ({})", name(id), name(planned)),
        None => format!("{} (line {})", name(&op.function), op.line),
    }
}

impl Damage {
    /// Fills in the faults from the nemesis operations of the history's file. Does nothing without a range of lines.
    pub fn attribute(&mut self, nemesis: &[NemesisOp]) {
        let Some((first, last)) = self.first_line.zip(self.last_line) else {
            return;
        };
        self.faults = faults_in(nemesis, (first, last)).0;
        let (active, ended) =
            faults_in(nemesis, self.first_violation_lines.unwrap_or((first, last)));
        if active.is_empty() {
            self.earlier_faults = ended;
        }
    }
}

/// Whether an exported action ends the fault that began with `begun`: a start or a resume does, and so does a second
/// change of the link or host rules.
fn heals_own(op: &NemesisOp, begun: &NemesisOp) -> bool {
    op.function == begun.function || ["start", "resume"].contains(&op.function.as_str())
}

impl RunResult {
    /// As [`Damage::attribute`], for every violated check of an imported history.
    pub fn attribute(&mut self, nemesis: &[NemesisOp]) {
        self.damages_mut()
            .for_each(|damage| damage.attribute(nemesis));
        for reason in &mut self.reasons {
            if let Reason::Violated {
                signature,
                damage: headline,
                ..
            } = reason
                && let Some(check) =
                    (self.checks.iter()).find(|check| check.property == signature.check())
                && let Some(damage) = &check.damage
            {
                *headline = damage.headline();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use paxosctl_judge::workloads::{Amount, nemesis_ops};

    use super::Damage;

    /// The faults and the earlier faults of damage in the last line, which follows these nemesis operations.
    fn attributed(operations: &[&str]) -> (Vec<String>, Vec<String>) {
        let lines = operations.iter();
        let lines: Vec<String> = lines
            .map(|rest| format!("{{:process :nemesis, :type :info, {rest}}}"))
            .collect();
        let mut damage = Damage::new(&Amount::new(1, "key", ""));
        damage.add_lines([operations.len() as u64 + 1]);
        damage.attribute(&nemesis_ops(&mut lines.join("\n").as_bytes()));
        (damage.faults, damage.earlier_faults)
    }

    #[test]
    fn a_fault_counts_until_it_is_healed() {
        let links = r#":f :links, :fault "f1", :planned "drop""#;
        let done = &format!("{links}, :effect []");
        for (operations, active, earlier) in [
            (
                &[":f :start", ":f :start"][..],
                &["start (line 1)"][..],
                &[][..],
            ),
            (&[":f :start", ":f :stop"], &[], &["start (line 1)"]),
            (&[":f :kill", ":f :start"], &[], &["kill (line 1)"]),
            (
                &[":f :start-partition", ":f :pause", ":f :resume"],
                &["start-partition (line 1)"],
                &[],
            ),
            (
                &[":f :start-partition", ":f :kill", ":f :start"],
                &["start-partition (line 1)"],
                &[],
            ),
            (
                &[":f :kill", ":f :start-partition", ":f :stop-partition"],
                &["kill (line 1)"],
                &[],
            ),
            (&[":f :kill", ":f :stop-partition"], &["kill (line 1)"], &[]),
            (&[":f :kill-db", ":f :start-db"], &[], &["kill-db (line 1)"]),
            (&[":f :split", ":f :heal"], &[], &["split (line 1)"]),
            (
                &[
                    ":f :bump-clock",
                    ":f :reset-clock",
                    ":f :check-clock-offsets",
                ],
                &[],
                &["bump-clock (line 1)"],
            ),
            (&[links, done], &["f1 (drop)"], &[]),
            (&[links, done, links, done], &[], &["f1 (drop)"]),
        ] {
            let (faults, earlier_faults) = attributed(operations);
            assert_eq!(faults, active, "{operations:?}");
            assert_eq!(earlier_faults, earlier, "{operations:?}");
        }
    }
}
