//! Tests of runs that restore a backup. It is taken at 100 ms, and restored at 300 ms; each action takes 20 ms.

use std::path::Path;

use super::{SyntheticRun, outcome, synthetic_run, violated};
use crate::plan::{self, Plan};
use crate::saved::history::{ActionLine, FaultStep, Line};
use crate::saved::result::{Outcome, Verdict};
use crate::system::Claim;
use crate::under_test::{Action, NodeChange};
use crate::workload::Model;

const FAULTS: &str =
    "{at: 100ms, do: {backup: s1}, name: b}, {at: 300ms, do: {restore: s1}, restores: b}";

fn parse(workload: &str, faults: &str) -> Result<Plan, String> {
    let text = format!(
        "version: 1\nsystem: postgres\ncluster: {{servers: 3}}\nworkload: {workload}\ntraffic: [{{at: 0s, for: 1s, load: {{clients: 1}}}}]\nfaults: [{faults}]\n"
    );
    plan::parse(Path::new("x.yaml"), &text).map_err(|errors| errors.errors[0].message.clone())
}

/// Adds the planned faults as actions that succeeded, except for the `failed` one.
fn add_actions(run: &mut SyntheticRun, faults: &str, failed: &str) {
    let plan = parse("set", faults).expect("a valid plan");
    for fault in &plan.faults {
        let (node, at_us) = ("s1".to_owned(), fault.at.as_micros() as u64);
        let change = match fault.id == failed {
            true => NodeChange::noop(&node, "it failed"),
            false => NodeChange::Stepped {
                node: node.clone(),
                printed: String::new(),
            },
        };
        run.lines.push(Line::Action(ActionLine {
            call: None,
            at_us,
            done_us: at_us + 20_000,
            fault: fault.id.clone(),
            firing: 1,
            step: FaultStep::Break,
            planned: fault.spec.to_string(),
            resolved: vec![node.clone()],
            action: Action::Step {
                nodes: vec![node],
                step: String::new(),
            },
            changes: vec![change],
            error: None,
        }));
    }
    run.plan.faults = plan.faults;
}

fn restored(model: Model, claim: Claim, script: &str) -> SyntheticRun {
    let mut run = synthetic_run(model, claim, script);
    add_actions(&mut run, FAULTS, "");
    run
}

/// Element 1 precedes the backup, 2 to 4 overlap the period, and 5 follows the restore.
fn collection(write: &str, further: &str, last: &str) -> String {
    format!(
        "ann 10..20 {write} 1\nann 90..105 {write} 2\nann 200..210 {write} 3\nann 315..330 {write} 4\nann 400..410 {write} 5\n\
         {further}\nfinal 1000\nbob 1010..1020 read {last}"
    )
}

#[test]
fn a_set_or_log_may_lose_only_the_writes_of_the_period() {
    let cases: [(&str, &[&str]); 6] = [
        ("[1,5]", &[]),
        ("[1,2,5]", &[]),
        ("[1,2,3,4,5]", &[]),
        ("[5]", &["lost"]),
        ("[1,2,3,4]", &["lost"]),
        ("[1,5,9]", &["invented"]),
    ];
    for (model, write) in [(Model::Set, "add"), (Model::Log, "append")] {
        for claim in [Claim::Durable, Claim::Linearizable] {
            for (last, expected) in cases {
                let script = collection(write, "bob 220..230 read [1,2,3]", last);
                let result = restored(model, claim, &script).check();
                assert_eq!(violated(&result), expected, "{model:?} {claim:?} {last}");
                assert_eq!(result.verdict == Verdict::Pass, expected.is_empty());
            }
        }
    }
}

#[test]
fn reads_are_checked_until_the_restore_begins() {
    let check = |read| {
        let script = collection("add", read, "[1,5]");
        let result = restored(Model::Set, Claim::Linearizable, &script).check();
        violated(&result).join(",")
    };
    assert_eq!(check("bob 220..230 read [1,2]"), "stale");
    assert_eq!(check("bob 305..310 read []"), "");
    assert_eq!(check("bob 305..310 read [9]"), "invented");
    assert_eq!(check("bob 340..350 read []"), "stale");
}

#[test]
fn a_register_returns_to_a_value_of_the_period() {
    for (claim, check) in [
        (Claim::Linearizable, "linearizable"),
        (Claim::Durable, "lost"),
    ] {
        for (last, is_legal) in [("null", false), ("1", false), ("2", true), ("4", true)] {
            let script = format!(
                "ann 10..20 write x 1\nann 30..40 write x 2\nann 150..160 cas x [2,3]\nann 200..210 write x 4\nbob 220..230 read x 4\n\
                 ann 400..410 write y 1\nfinal 1000\nbob 1010..1020 read x {last}\nbob 1030..1040 read y 1"
            );
            let result = restored(Model::Register, claim, &script).check();
            let expected = [Outcome::Violated, Outcome::Holds][usize::from(is_legal)];
            assert_eq!(outcome(&result, check), Some(expected), "{check} {last}");
        }
    }
}

#[test]
fn an_undone_write_does_not_come_back_later() {
    let register = |last| {
        let script = format!(
            "ann 10..20 write x 1\nann 200..210 write x 2\nbob 350..360 read x 1\nann 400..410 write x 3\nfinal 1000\nbob 1010..1020 read x {last}"
        );
        restored(Model::Register, Claim::Linearizable, &script).check()
    };
    assert_eq!(violated(&register(2)), ["linearizable"]);
    assert_eq!(register(3).verdict, Verdict::Pass);
    let script = collection("add", "bob 420..430 read [1,5]", "[1,3,5]");
    let result = restored(Model::Set, Claim::Linearizable, &script).check();
    assert_eq!(violated(&result), ["stale"]);
}

#[test]
fn a_read_of_the_period_does_not_prove_an_element_present() {
    let further = "bob 220..230 read [1,2,3]\nbob 420..430 read [1,5]\nann 500..510 remove 3";
    let script = collection("add", further, "[1,5]");
    let result = restored(Model::Set, Claim::Linearizable, &script).check();
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reasons);
}

#[test]
fn a_second_restore_may_bring_back_what_the_first_undid() {
    let faults = format!(
        "{FAULTS}, {{at: 250ms, do: {{backup: s1}}, name: c}}, {{at: 500ms, do: {{restore: s1}}, restores: c}}"
    );
    for (between, expected) in [("[1,5]", ""), ("[1]", "stale")] {
        let read = format!("bob 420..430 read {between}\nann 600..610 add 6");
        let script = collection("add", &read, "[1,2,3,6]");
        let mut run = synthetic_run(Model::Set, Claim::Linearizable, &script);
        add_actions(&mut run, &faults, "");
        assert_eq!(violated(&run.check()).join(","), expected);
    }
}

#[test]
fn a_failed_action_neither_excuses_a_loss_nor_accuses_the_system() {
    for failed in ["b", "f2"] {
        let mut run = synthetic_run(Model::Set, Claim::Durable, &collection("add", "", "[1,5]"));
        add_actions(&mut run, FAULTS, failed);
        assert_eq!(outcome(&run.check(), "lost"), Some(Outcome::Inconclusive));
    }
}

#[test]
fn a_restore_whose_data_was_never_read_is_inconclusive() {
    let empty = "ann 200..210 add 1\nann 400..410 add 2\nfinal 1000\nbob 1010..1020 read [2]";
    let result = restored(Model::Set, Claim::Durable, empty).check();
    assert_eq!(outcome(&result, "lost"), Some(Outcome::Inconclusive));
    let hidden =
        "ann 10..20 write x 1\nann 400..410 write x 2\nfinal 1000\nbob 1010..1020 read x 2";
    let result = restored(Model::Register, Claim::Linearizable, hidden).check();
    assert_eq!(
        outcome(&result, "linearizable"),
        Some(Outcome::Inconclusive)
    );
}

#[test]
fn a_note_counts_the_registers_that_were_overwritten_unread() {
    for (write, is_noted) in [("290..360", true), ("370..380", false)] {
        let script = format!(
            "ann 10..20 write x 1\nann 30..40 write y 1\nann {write} write x 2\nbob 340..350 read x 1\n\
             final 1000\nbob 1010..1020 read x 2\nbob 1030..1040 read y 1"
        );
        let result = restored(Model::Register, Claim::Linearizable, &script).check();
        let notes = result.notes.join("\n");
        assert_eq!(notes.contains("1 register could not"), is_noted, "{notes}");
    }
}

#[test]
fn restores_is_validated_and_written_back() {
    let error = |workload, faults: &str| parse(workload, faults).expect_err("an invalid plan");
    assert_eq!(
        error("queue", FAULTS),
        "the `queue` workload cannot be checked across a restore"
    );
    for (from, to, message) in [
        ("name: b", "name: c", "no earlier `do` is named `b`"),
        (
            "do: {backup: s1}",
            "kill: s1",
            "no earlier `do` is named `b`",
        ),
        (
            "300ms",
            "50ms",
            "the backup `b` is not taken before this restore",
        ),
        (
            "do: {restore: s1}",
            "kill: s1",
            "only an operator action can restore a backup",
        ),
    ] {
        assert_eq!(error("set", &FAULTS.replace(from, to)), message);
    }
    let text = plan::emit::yaml(&parse("set", FAULTS).expect("a valid plan"));
    let again = plan::parse(Path::new("x.yaml"), &text).expect("a valid plan");
    assert_eq!(again.faults[1].restores.as_deref(), Some("b"));
}
