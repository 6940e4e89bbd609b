//! Parts of the dashboard's browser tests. They share those tests' browsers, which are slow to start.

use std::fs;

use serde_json::{Value, json};

use super::{Watch, node_selector, wait_for_command};
use crate::support::webdriver::Browser;
use crate::support::{Workdir, wait_until};

/// Follows the tour of a healthy chat to its end, with a double click and a reload at each step.
pub fn follow_the_tour(browser: &Browser) {
    for (step, command, banner) in [
        (1, None, "All 3 servers"),
        (2, Some("partition"), "2 of 3"),
        (3, Some("kill"), "No majority"),
        (4, Some("heal"), "All 3 servers"),
        (5, None, "All 3 servers"),
    ] {
        browser.open(browser.eval("location.href").as_str().expect("a URL"));
        browser.wait_for_text("#guide", &format!("{step} of 5"));
        browser.wait_for_text("#tour[aria-disabled=false]", "");
        browser.eval("(tour.click(), tour.click())");
        if let Some(command) = command {
            wait_for_command(browser, command);
        }
        browser.wait_for_text("#majority", banner);
    }
    browser.wait_for_text("#guide", "end of the tour");
}

/// Breaks a healthy chat in several ways, and reads the stars and the banner.
pub fn explain_outages(browser: &Browser, workdir: &Workdir) {
    let run = |command: &str| {
        workdir
            .run(&Vec::from_iter(command.split(' ')))
            .expect_code(0);
    };
    browser.click("#client");
    browser.wait_for_text("#majority", "The chat is available");
    run("drop all<->all --kinds accept");
    let banner = browser.wait_for_text("#majority", "Clients are waiting");
    assert!(!banner.contains("is available"), "{banner}");
    browser.screenshot("waiting");
    run("heal");
    browser.wait_for_text("#majority", "The chat is available");
    run("pause leader");
    browser.wait_for_text("#majority", ": paused. The chat is available");
    assert_eq!(
        browser.eval("document.querySelectorAll('.leads').length"),
        1
    );
    run("heal");
    run("kill balancer");
    browser.wait_for_text(
        "#majority",
        "The balancer is down, so new clients cannot connect",
    );
    run("wipe s1,s2");
    run("heal");
    browser.wait_for_text(&node_selector("s1"), "non-voting");
    browser.wait_for_text(
        "#majority",
        "Only s3 can vote; a majority is 2. s1, s2: non-voting.",
    );

    browser.eval("(result.lastElementChild.textContent = 'a line\\n'.repeat(6))");
    assert_eq!(
        browser.eval("result.scrollHeight > result.clientHeight"),
        false
    );
}

/// Blocks the port of the example store, first between its servers and then for the page's running client too.
pub fn block_a_port(browser: &Browser, workdir: &Workdir) {
    browser.wait_for_text("#majority", "Client operations succeed");
    let partition = ["partition", "s1 | s2 | s3", "--port", "7000"];
    workdir.run(&partition).expect_code(0);
    browser.wait_for_text("#majority", "links that block some of their traffic");
    workdir
        .run(&["drop", "all <-> all", "--port", "7000"])
        .expect_code(0);
    let banner = browser.wait_for_text("#majority", "No client operation has succeeded since");
    assert!(!banner.contains('✓'), "{banner}");
    workdir.run(&["heal"]).expect_code(0);
    browser.wait_for_text("#majority", "✓ Available");
}

/// Waits until exactly these servers have a star.
#[track_caller]
fn wait_for_stars(browser: &Browser, expected: &[&str]) {
    let stars = "[...document.querySelectorAll('.leads')].map((node) => node.dataset.node).sort()";
    wait_until(&format!("stars on {expected:?}"), || {
        (browser.eval(stars) == json!(expected)).then_some(())
    });
}

const WITHOUT_CLIENTS: &str = "
version: 1
servers: {count: 3, start: {main: sleep 600, side: sleep 600}, ready: {run: 'true'}}
leader: {run: echo s1}
";

/// Stops one process each of two servers, in a system without clients, and saves these faults as a plan.
pub fn stop_single_processes(browser: &Browser, workdir: &Workdir) {
    workdir.write_file("idle.yaml", WITHOUT_CLIENTS);
    let mut watch = Watch::start(workdir, &["up", "idle.yaml", "--watch"], None);
    browser.open(&watch.address());
    wait_for_stars(browser, &["s1"]);
    workdir.run(&["kill", "s1/main"]).expect_code(0);
    workdir.run(&["pause", "s2/main"]).expect_code(0);
    let banner = browser.wait_for_text("#majority", "s1, s2: partly up");
    assert!(banner.contains("depends on partly up servers"), "{banner}");
    assert!(!banner.to_lowercase().contains("no majority"), "{banner}");
    wait_for_stars(browser, &["s1"]);
    browser.eval(RECORD_LABELS);
    wait_until("the marks in the chart", || {
        let marks = "['s1/main down', 's2/main paused', 'uncertain'].every((mark) => labels.includes(mark))";
        (browser.eval(marks) == true).then_some(())
    });
    browser.click(&node_selector("s2"));
    browser.wait_for_text("#menu", "Resume");
    assert_eq!(browser.eval("menu.textContent.includes('`')"), false);
    super::pick_action(browser, "Resume s2/main", "resume s2/main");
    browser.wait_for_text("#majority b", "Majority");
    workdir.run(&["pause", "s1/side"]).expect_code(0);
    wait_for_stars(browser, &[]);

    assert_eq!(browser.text("#client"), None);
    browser.wait_for_text("#asked", "Nothing yet");
    browser.click("#save");
    browser.wait_for_text("#result[data-state=done]", "add `clients`");
    wait_until("the download", || {
        let plan = fs::read_to_string(workdir.path().join("idle-by-hand.yaml"));
        plan.ok().filter(|plan| plan.contains("s2/main"))
    });
    workdir
        .run(&["validate", "idle-by-hand.yaml"])
        .expect_code(0);
    watch.terminate();
}

const ROLES: &str = "
version: 1
roles:
  meta: {count: 1, start: sleep 600, ready: {run: 'true'}, leader: {run: echo s1}}
  data:
    count: 2
    shard_size: 1
    start: {main: sleep 600, side: sleep 600}
    ready: {run: 'true'}
    leader: {run: 'echo {ip}'}
load: sleep 0.1
do: {nap: sleep 0.2}
";

const ROLE_FAULTS: &str = "
version: 1
system: roles.yaml
traffic: [{at: 0s, for: 3s, load: {clients: 1}}]
faults:
  - {at: 200ms, do: {nap: s1}}
  - {at: 1s, kill: s2/main}
  - {at: 2s, restart: s2/main}
";

/// Reads the stars of a system with roles and shards, live and in playback, and the ends of faults that have no heal.
pub fn show_roles(browser: &Browser, workdir: &Workdir) {
    workdir.write_file("roles.yaml", ROLES);
    let mut watch = Watch::start(workdir, &["up", "roles.yaml", "--watch"], None);
    browser.open(&watch.address());
    wait_for_stars(browser, &["s1", "s2", "s3"]);
    assert_eq!(browser.text("#client"), None);
    workdir.run(&["kill", "s3"]).expect_code(0);
    wait_for_stars(browser, &["s1", "s2"]);
    browser.click("#save");
    wait_for_command(browser, "plan export");
    watch.terminate();

    workdir.write_file("faults.yaml", ROLE_FAULTS);
    let output = workdir.run(&["run", "faults.yaml", "--out=roles", "--report=json"]);
    let result: Value = serde_json::from_str(&output.stdout).expect("JSON");
    assert!(
        result["replicas"][2]["led_us"].as_u64() > Some(0),
        "{result}"
    );
    let mut watch = Watch::start(workdir, &["watch", "roles"], None);
    let session = super::HttpSession::log_in(&watch.address()).expect("a session");
    let frames = session.send("GET", "frames", &["Host: localhost"], "").body;
    let frames = frames.lines().filter_map(|line| line.strip_prefix("data:"));
    let frames = Vec::from_iter(frames.filter_map(|json| serde_json::from_str::<Value>(json).ok()));
    for row in result["faults"].as_array().expect("faults") {
        let is_shown = |frame: &&Value| {
            let mut faults = frame["faults"].as_array().into_iter().flatten();
            faults.any(|fault| fault[0] == row["fault"])
        };
        let last = frames.iter().rfind(is_shown).expect("a frame");
        let [shown_us, healed_us] =
            [&last["at_us"], &row["healed_at_us"]].map(|time| time.as_u64().expect("a time"));
        assert!(shown_us.abs_diff(healed_us) < 200_000, "{shown_us} {row}");
    }
    browser.open(&watch.wait_for_stderr("URL for another browser: ", "\n"));
    browser.click("#play");
    let seek = |at_us: u64| {
        browser.eval(&format!(
            "(time.value = {at_us}, time.dispatchEvent(new Event('input')))"
        ))
    };
    seek(100_000);
    wait_for_stars(browser, &["s1", "s2", "s3"]);
    seek(result["faults"][2]["fired_at_us"].as_u64().expect("a time") - 100_000);
    browser.wait_for_text(&node_selector("s2"), "partly up");
    wait_for_stars(browser, &["s1", "s2", "s3"]);
    super::charts::roles_have_no_majority(browser, workdir);
}

/// Space starts and stops a paused playback, whichever control was clicked last.
pub fn play_by_key(browser: &Browser) {
    browser.eval("(speed.value = '0.05')");
    for control in ["#forth", "#time"] {
        browser.click(control);
        for label in ["Pause", "Play"] {
            browser.press(&[" "]);
            browser.wait_for_text("#play", label);
        }
    }
    browser.eval("(speed.value = '1')");
}

/// Compares the playback of a run that lost writes under a restart with its report, in `run/`.
pub fn compare_with_report(browser: &Browser, workdir: &Workdir, damage: &Value) {
    let flag = "parseFloat(flags.firstChild.style.left) / flags.clientWidth * time.max";
    let flag_us = browser.eval(flag).as_f64().expect("a time");
    browser.eval("(time.value = 1500000, time.dispatchEvent(new Event('input')))");
    browser.wait_for_text("#asked .damaged", "lost");
    browser.wait_for_text("#charts", "acknowledged, then lost");
    browser.eval("(time.value = 100000, time.dispatchEvent(new Event('input')))");
    browser.wait_for_text("#asked", "ok · before the run");

    browser.open(&format!(
        "file://{}/run/report.html",
        workdir.path().display()
    ));
    let mark = "JSON.parse(data.textContent).timeline.marks[0].at_us";
    let mark_us = browser.eval(mark).as_f64().expect("a time");
    assert!((flag_us - mark_us).abs() < 1_000.0, "{flag_us} {mark_us}");
    browser.wait_for_text("#facts", &format!("{} acknowledged", damage["total"]));
    browser.wait_for_text("#cards", "p50 latency of writes");
    browser.wait_for_text("#charts", "of the probe");

    browser.eval(RECORD_LABELS);
    // The first view is around the restart of s1, and the second after it.
    for (from_us, is_down) in [(-300_000, true), (100_000, false)] {
        let labels = browser.eval(&format!("({LABELS_IN_VIEW})({from_us})"));
        let labels = labels.as_array().expect("a list");
        assert!(labels.contains(&json!("s1")), "{labels:?}");
        // The probe's write from before the run has no latency, and does not stretch the axis.
        assert!(!labels.contains(&json!("1 µs")), "{labels:?}");
        assert_eq!(labels.contains(&json!("down")), is_down, "{labels:?}");
    }

    browser.eval("stack.dispatchEvent(new MouseEvent('dblclick'))");
    browser.emulate_screen((400, 800), "light");
    wait_until("the charts are narrow", || {
        (browser.eval("faults.width < 400") == true).then_some(())
    });
    assert_eq!(
        browser.eval("faultLabelX >= 88"),
        true,
        "the fault's label begins in the plot"
    );
}

/// Records the texts that are drawn on canvases, and the position of the label of the fault `f1`.
pub const RECORD_LABELS: &str = "(() => {
  const context = CanvasRenderingContext2D.prototype, fillText = context.fillText;
  window.labels = [];
  context.fillText = function (text, x, y) {
    labels.push(text);
    if (text.startsWith('f1 ')) window.faultLabelX = x;
    fillText.call(this, text, x, y);
  };
})()";

/// Zooms to one second that begins at an offset from the first server's restart, and returns the texts drawn.
const LABELS_IN_VIEW: &str = "(offset) => {
  stack.dispatchEvent(new MouseEvent('dblclick'));
  labels.length = 0;
  const { end_us, lanes } = JSON.parse(data.textContent).timeline, from = lanes[0].up[1][0] + offset;
  const { left, width } = stack.getBoundingClientRect();
  for (const [type, at] of [['pointerdown', from], ['pointerup', from + 1e6]]) {
    stack.dispatchEvent(new PointerEvent(type, { clientX: left + 88 + at / end_us * (width - 102), bubbles: true }));
  }
  return labels;
}";
