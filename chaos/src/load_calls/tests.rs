//! Surveys of scripted calls. The fault is at 2 s, the recovery at 3 s, and the closing phase lasts from 5 s to 9 s.

use super::*;
use crate::saved::record::CallOrigin;

/// Each line is `FROM_MS..TO_MS SERVER NAME RESULT [EVERY_MS [LATENCY_MS]]`. A result is a status, `hang` or `closed`, and the name `:1` is opaque.
pub(crate) fn log(script: &str) -> CallLog {
    let mut log = CallLog::default();
    for line in script.split(';') {
        let words = Vec::from_iter(line.split_whitespace());
        let micros = |word: &str| word.parse::<u64>().unwrap() * 1000;
        let (from, to) = words[0].split_once("..").unwrap();
        let (outcome, level) = match (words[3], words[2]) {
            ("closed", _) => (CallOutcome::Failed, CallLevel::Connection),
            ("hang", ":1") => (CallOutcome::Unanswered, CallLevel::Turn),
            (_, ":1") => (CallOutcome::Answered, CallLevel::Turn),
            ("hang", _) => (CallOutcome::Unanswered, CallLevel::Request),
            ("200", _) => (CallOutcome::Succeeded, CallLevel::Request),
            ("409", _) => (CallOutcome::Refused, CallLevel::Request),
            _ => (CallOutcome::Failed, CallLevel::Request),
        };
        let every_us = words.get(4).map_or(100_000, |word| micros(word));
        let latency_us = words.get(5).map_or(1000, |word| micros(word));
        let starts_us = (micros(from)..micros(to)).step_by(every_us as usize);
        log.batches.extend(starts_us.map(|started_us| CallBatch {
            kind: log.kinds.len() as u32,
            count: 1,
            started_us,
            first_end_us: started_us + latency_us,
            last_end_us: started_us + latency_us,
        }));
        log.kinds.push(CallKind {
            origin: CallOrigin::Load,
            caller: "load1".into(),
            callee: words[1].into(),
            port: 1,
            level,
            name: words[2].into(),
            is_write: true,
            may_block: words[2] == "BLPOP",
            outcome,
            code: Some(words[3].into()),
        });
    }
    log.batches.sort_by_key(|batch| batch.first_end_us);
    log
}

/// The losses as `NAME@SERVERS`, with `%` if partial, then `?SERVER` for each uncalled server, and `…` if calls are expected.
fn survey(script: &str) -> String {
    let log = log(script);
    let closing = Closing {
        recovered_us: 3_000_000,
        began_us: 5_000_000,
    };
    let load = LoadCalls::new(&log, Some(2_000_000), closing.began_us).unwrap();
    let text =
        "version: 1\nname: kv\nservers: {start: kv, ready: {tcp: 1}}\nclients: {speaks: lines}";
    let description = crate::plan::parse_description("kv.yaml".as_ref(), text);
    let layout = description
        .unwrap_or_else(|errors| panic!("{errors}"))
        .layout(3);
    let survey = load.survey(closing, &layout, |server| server != "removed");
    let lost = survey.lost.iter().map(|lost| {
        let partial = if lost.is_partial { "%" } else { "" };
        format!(
            "{}@{}{partial}",
            lost.name.as_deref().unwrap_or(""),
            lost.servers.join(",")
        )
    });
    let uncalled = survey.uncalled.iter().map(|server| format!("?{server}"));
    Vec::from_iter(
        lost.chain(uncalled)
            .chain(survey.expects_calls.then(|| "…".to_owned())),
    )
    .join(" ")
}

#[test]
fn a_service_is_lost_only_if_it_worked_and_keeps_failing() {
    for (script, expected) in [
        ("0..9000 s1 a 200", ""),
        ("0..2000 s1 a 200; 2000..9000 s1 a 500", "@s1"),
        ("0..2000 s1 a 200; 2000..9000 s1 c closed", "@s1"),
        ("0..2000 s1 a 200; 2000..9000 s1 a hang 2000 2000", "@s1"),
        ("0..2000 s1 :1 200; 2000..3000 s1 :1 hang 2000 7000", "@s1"),
        (
            "0..2000 s1 a 200; 2000..8000 s1 a 500; 8000..9000 s1 a 200",
            "",
        ),
        ("0..2000 s1 a 200; 2000..9000 s1 a 409", ""),
        (
            "0..2000 s1 BLPOP 200; 3000..3001 s1 BLPOP hang 1 6000",
            "?s1",
        ),
        ("0..4500 s1 a 200; 4500..4600 s1 a hang 100 50", ""),
        (
            "0..9000 s1 a 200; 0..2000 s1 b 200 500; 2000..9000 s1 b 500 500",
            "b@s1",
        ),
        ("0..9000 s1 a 200; 0..9000 s1 b 500", ""),
        (
            "0..9000 s1 a 200; 0..1 s1 once 200; 4000..9000 s1 once 500 2000",
            "",
        ),
        (
            "0..9000 s1 a 200; 0..2 s1 poll 200 1; 0..9000 s1 poll hang 300 3000",
            "",
        ),
        ("0..2 s1 :1 200 1; 10..11 s1 :1 hang 1 9000", "?s1"),
        (
            "0..9000 s1 a 200; 0..2000 removed a 200; 2000..9000 removed c closed",
            "",
        ),
    ] {
        assert_eq!(survey(script), expected, "{script}");
    }
}

#[test]
fn servers_are_counted_since_the_leader_may_change() {
    for (script, expected) in [
        (
            "0..2000 s1 a 200; 2000..9000 s1 a 503; 2000..9000 s2 a 200",
            "",
        ),
        (
            "0..2000 s1 a 200; 2000..9000 s1 a 503; 0..9000 s2 a 200",
            "@s1",
        ),
        ("0..2000 s1 a 200; 0..9000 s2 a 200", "?s1"),
        (
            "0..9000 s1 a 200; 0..9000 s2 a 200; 4000..4001 s3 a 500",
            "@s3",
        ),
        ("0..9000 s1 a 200; 4000..9000 s3 a 503", ""),
        (
            "0..2000 s1 a 200; 2000..9000 s1 a 500; 0..9000 s2 a 200; 2000..9000 s3 a 200",
            "@s1",
        ),
        ("0..2000 s1 a 200; 2000..9000 s2 a 200", "?s1"),
        ("0..2000 s1 a 200; 0..100 s2 a 503; 2000..9000 s2 a 200", ""),
        ("0..2000 s1 a 200; 2000..9000 s2 a 500", "@s2 ?s1"),
        (
            "0..9000 s1 read 200; 0..2000 s1 a 200; 2000..9000 s1 a 503; 2000..9000 s2 a 200",
            "",
        ),
        (
            "0..9000 s1 read 200; 0..2000 s1 a 200; 2000..9000 s1 a 500; 0..9000 s2 a 200",
            "a@s1",
        ),
        ("0..2000 s1 a 200 900; 0..4000 s2 a 200", "…"),
    ] {
        assert_eq!(survey(script), expected, "{script}");
    }
}

#[test]
fn a_partial_failure_must_rise_and_last() {
    for (script, expected) in [
        ("0..9000 s1 a 200; 2000..9000 s1 a 500 50", "a@s1%"),
        ("0..9000 s1 a 200; 0..9000 s1 a 500 50", ""),
        ("0..9000 s1 a 200; 2000..9000 s1 a 500 1000", ""),
        ("0..9000 s1 a 200; 2000..7500 s1 a 500 20", ""),
        (
            "0..9000 s1 a 200; 2000..9000 s1 a 500; 0..9000 s2 a 200 10",
            "a@s1%",
        ),
    ] {
        assert_eq!(survey(script), expected, "{script}");
    }
}

#[test]
fn a_rare_name_is_awaited_and_one_of_the_start_is_not() {
    assert_eq!(survey("0..5000 s1 a 200; 0..2000 s1 b 200 900"), "…");
    assert_eq!(survey("0..9000 s1 a 200; 0..2000 s1 b 200 900"), "");
    assert_eq!(survey("0..5000 s1 a 200; 0..100 s1 login 200 10"), "");
}
