//! A server's grace period and restart policy hold for the whole run.

use paxosctl_engine::crash_report::{Crash, ExitStatus, PanicKind, last_traceback};
use serde_json::Value as Json;

use crate::harness::{Need, require};
use crate::support::Workdir;

/// Simulates a shell script as the server `worker`. The run passes if `check` does.
fn simulate(script: &str, settings: &str, faults: &str, check: &str) -> Json {
    require(&[Need::Hosts, Need::Program("busybox"), Need::Program("curl")]);
    let workdir = Workdir::new();
    workdir.write_file("worker.sh", script);
    let plan = format!(
        "version: 1
system:
  version: 1
  name: jobs
  roles:
    queue: {{count: 1, start: busybox httpd -f -p 7000, ready: {{tcp: 7000}}, files: {{index.html: job}}}}
    worker: {{count: 1, after: queue, start: 'sh {{here}}/worker.sh {{queue:7000}}', ready: {{prints: working}}, {settings}}}
  load: curl -fs -o /dev/null {{queue:7000}}
  checks: {{work: {{run: '{check}', in: s2, retry: false}}}}
traffic: [{{at: 0s, for: 8s, load: {{clients: 1, rate: 1/s}}}}]
faults: [{faults}]
settle: 5s
"
    );
    workdir.write_file("plan.yaml", &plan);
    workdir.simulate("plan.yaml --seed 1").json()
}

fn violations(result: &Json) -> Vec<&str> {
    let checks = result["checks"].as_array().expect("checks").iter();
    let violated = checks.filter(|check| check["outcome"] == "violated");
    Vec::from_iter(violated.filter_map(|check| check["property"].as_str()))
}

#[apply(costly!)]
fn a_stop_lasts_for_the_grace_period_and_a_kill_is_reported() {
    let script =
        "trap 'sleep 12; touch $HOME/drained; kill $!; exit' TERM; echo working; sleep 99 & wait";
    let run = |settings: &str| {
        let settings = format!("stop: SIGTERM, {settings}");
        let check = "test -e /run/s2/drained";
        simulate(script, &settings, "{at: 1s, restart: worker}", check)
    };
    let patient = run("stop_grace_period: 30s");
    assert_eq!(patient["verdict"], "pass", "{patient}");
    assert!(!patient.to_string().contains("was killed"), "{patient}");
    for (settings, period) in [("", "10.00 s"), ("stop_grace_period: 2s", "2.00 s")] {
        let result = run(settings);
        assert_eq!(violations(&result), ["work"], "{result}");
        let effect = format!("s2 terminated: killed after the grace period of {period}");
        assert!(result["faults"].to_string().contains(&effect), "{result}");
        let note = format!("s2 was still running {period} after it was asked to stop");
        assert!(result["notes"].to_string().contains(&note), "{result}");
    }
}

#[apply(costly!)]
fn a_stop_passes_through_wrappers_and_lets_a_handler_drain_its_children() {
    // The wrapper has no handler. The pool waits for its job, and leaves its helper behind.
    let script = "sh -c 'sleep 99 & (sleep 3 && touch drained) & job=$!
trap \"wait $job; exit\" TERM; echo working; wait'; exit";
    let script = format!("[ -e ran ] && {{ echo working; exec sleep 99; }}; touch ran; {script}");
    let check = "test -e /run/s2/drained";
    let result = simulate(&script, "", "{at: 1s, restart: worker}", check);
    assert_eq!(result["verdict"], "pass", "{result}");
    assert!(!result.to_string().contains("was killed"), "{result}");
    // The first start has the only job, so a job that the signal has ended stays undone.
    let script = script.replace("trap", ": trap");
    let result = simulate(&script, "", "{at: 1s, restart: worker}", check);
    assert_eq!(violations(&result), ["work"], "{result}");
}

#[apply(slow!)]
fn a_daemon_outlives_the_drain_of_the_main_process() {
    let script = "busybox httpd -p 7001 -h /run/s1
trap 'sleep 1; curl -fs 127.0.0.1:7001 && touch flushed; exit' TERM; echo working; sleep 99 & wait";
    let check = "test -e /run/s2/flushed";
    let result = simulate(script, "", "{at: 1s, restart: worker}", check);
    assert_eq!(result["verdict"], "pass", "{result}");
    assert!(!result.to_string().contains("was killed"), "{result}");
}

/// A worker that ends in this way when it cannot reach the queue.
fn worker(ending: &str) -> String {
    format!("echo working; while curl -fs -o /dev/null $1; do sleep 0.5; done; {ending}")
}

const OUTAGE: &str = "{at: 2s, kill: queue, restart_after: 3s}";

#[apply(costly!)]
fn a_restart_policy_covers_orderly_exits_after_a_fault() {
    for (policy, ending, is_covered) in [
        ("always", "exit 0", true),
        ("on-failure", "exit 1", true),
        ("on-failure", "exit 0", false),
        ("on-failure:1", "exit 1", false),
        ("no", "exit 1", false),
        ("always", "kill -ABRT $$", false),
    ] {
        let settings = format!("restart_policy: '{policy}'");
        let result = simulate(&worker(ending), &settings, OUTAGE, "true");
        if is_covered {
            assert_eq!(result["verdict"], "pass", "{result}");
            let note = "exits that its restart policy covers";
            assert!(result["notes"].to_string().contains(note), "{result}");
        } else {
            let first = violations(&result).first().copied();
            assert_eq!(first, Some("nodes-alive"), "{policy}, {ending}: {result}");
            let is_explained = result["notes"].to_string().contains("did not restart s2");
            assert_eq!(is_explained, policy != "no", "{result}");
        }
    }
}

#[apply(slow!)]
fn a_restart_policy_does_not_pass_what_may_be_an_uncaught_exception() {
    let traceback = r#"Traceback (most recent call last):\n  File "jobs.py", line 9, in <module>\nOSError: no queue"#;
    let script = worker(&format!(r"printf '{traceback}\ngiving up\n'; exit 1"));
    let result = simulate(&script, "restart_policy: always", OUTAGE, "true");
    assert_eq!(result["verdict"], "inconclusive", "{result}");
    assert!(result.to_string().contains("unclear-exit"), "{result}");

    let settings = "restart_policy: always, may_exit: giving up";
    let result = simulate(&script, settings, OUTAGE, "true");
    assert_eq!(result["verdict"], "pass", "{result}");
}

#[apply(fast!)]
fn the_except_clauses_of_a_script_decide_whether_its_exit_is_a_crash() {
    require(&[Need::Program("python3")]);
    let (abort, unclear) = (Some(Crash::Abort), Some(Crash::Unclear));
    let (refused, cancelled) = ("OSError(111, 'refused')", "asyncio.CancelledError()");
    let group = "ExceptionGroup('tasks', [OSError(111, 'refused')])";
    let (print, log) = ("traceback.print_exc()", "logging.exception('lost')");
    for (raised, clauses, wrapper, expected) in [
        (refused, format!("except: {print}; exit(1)"), "", None),
        (
            refused,
            format!(
                "except (\n  KeyError,\n  OSError,\n) as e:\n  {log}  # no raise\n  raise SystemExit(1)"
            ),
            "",
            None,
        ),
        (
            refused,
            format!("except Exception: {log}; raise"),
            "",
            abort,
        ),
        (
            refused,
            format!("except OSError: raise\nexcept: {log}; exit(1)"),
            "",
            abort,
        ),
        (refused, format!("except: {log}; {{}}['key']"), "", abort),
        (refused, format!("except: {log}; os.abort()"), "", abort),
        (refused, "except KeyError: exit('no key')".into(), "", abort),
        (
            "__import__('collections').ChainMap().pop(1)",
            format!("except LookupError: {log}; exit(1)"),
            "",
            None,
        ),
        (
            refused,
            "except ConnectionError: logging.exception('lost it'); exit(1)".into(),
            "",
            None,
        ),
        (
            refused,
            format!("except ConnectionError: {print}; exit(1)"),
            "",
            unclear,
        ),
        (
            refused,
            format!("except ConnectionError: {print}; exit(2)"),
            "",
            None,
        ),
        (
            refused,
            "except KeyboardInterrupt: pass".into(),
            "|| exit 2",
            abort,
        ),
        (
            cancelled,
            format!("except Exception: {log}; exit(1)"),
            "",
            unclear,
        ),
        (group, "except OSError: exit('lost')".into(), "", abort),
        (
            group,
            format!("except Exception: {print}; exit(1)"),
            "",
            None,
        ),
    ] {
        let workdir = Workdir::new();
        let imports = if raised == cancelled { "asyncio" } else { "os" };
        let script =
            format!("import {imports}, logging, traceback\ntry:\n  raise {raised}\n{clauses}\n");
        workdir.write_file("w.py", &script);
        let mut shell = workdir.clean_command("sh");
        let output = shell
            .args(["-c", &format!("python3 w.py {wrapper}")])
            .output();
        let output = output.expect("sh starts");
        let status = (output.status.code()).map_or(ExitStatus::Signal(6), ExitStatus::Code);
        let printed = String::from_utf8_lossy(&output.stderr);
        let lines = Vec::from_iter(printed.lines().map(str::to_owned));
        let Some(PanicKind::TopLevel(frame)) = last_traceback(&lines) else {
            panic!("{script}: {printed}");
        };
        let crash = status.crash_given(&lines, frame.handling(&script));
        assert_eq!(crash, expected, "{script}: {printed}");
    }
}

#[apply(costly!)]
fn a_restarted_worker_without_a_probe_is_watched_beyond_the_traffic() {
    require(&[Need::Hosts, Need::Program("busybox")]);
    for (ending, violated) in [("exit 1", &["nodes-alive"][..]), ("true", &[])] {
        let workdir = Workdir::new();
        let plan = format!(
            "version: 1
system:
  version: 1
  name: jobs
  roles:
    queue: {{count: 1, start: busybox httpd -f -p 7000}}
    worker: {{count: 1, start: 'sh -c \"test -e lock && sleep 10 && {ending}; touch lock; exec sleep 999\"'}}
  load: 'true'
  checks: 'true'
traffic: [{{at: 0s, for: 2s, load: {{clients: 1, rate: 5/s}}}}]
faults: [{{at: 1s, kill: worker}}]
"
        );
        workdir.write_file("plan.yaml", &plan);
        let result = workdir.simulate("plan.yaml --seed 1").json();
        assert_eq!(violations(&result), violated, "{result}");
    }
}

#[apply(slow!)]
fn a_restart_policy_covers_no_exit_before_a_fault_or_long_after_it() {
    let (early, always) = ("echo working; sleep 1", "restart_policy: always");
    let result = simulate(early, always, OUTAGE, "true");
    assert_eq!(
        violations(&result).first(),
        Some(&"nodes-alive"),
        "{result}"
    );

    let looping = format!(
        "[ -e lost ] && {{ echo working; sleep 1; exit; }}; {}",
        worker("touch lost")
    );
    let result = simulate(&looping, always, OUTAGE, "true");
    assert_eq!(violations(&result), ["settled"], "{result}");
    let evidence = "the restart policy allows that only within 5.00 s";
    assert!(result.to_string().contains(evidence), "{result}");
}
