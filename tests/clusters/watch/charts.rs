//! The charts that reports and playback share: their figures, and zooming. These steps share one browser.

use serde_json::{Value, json};

use super::Watch;
use crate::support::webdriver::Browser;
use crate::support::{Workdir, wait_until};

/// Simulates a plan, and opens its report.
fn open_report(browser: &Browser, workdir: &Workdir, out: &str, arguments: &str) {
    let command = format!("run --sim --no-shrink --out={out} {arguments}");
    workdir.run(&Vec::from_iter(command.split(' ')));
    let dir = workdir.path().join(out);
    browser.open(&format!("file://{}/report.html", dir.display()));
}

#[track_caller]
fn number(browser: &Browser, expression: &str) -> f64 {
    let value = browser.eval(&format!("Number({expression})"));
    value.as_f64().expect(expression)
}

/// In this run, one acknowledgement ends an outage and begins the next.
pub fn adjacent_outages_cause_no_spike(browser: &Browser, workdir: &Workdir) {
    open_report(browser, workdir, "adjacent", "quickstart --seed=6");
    let touch = "JSON.parse(data.textContent).outages.some(([from], place, all) => from === all[place - 1]?.[1])";
    assert_eq!(browser.eval(touch), true);
    let peak = number(browser, "throughput.dataset.peak");
    assert!((1.0..20.0).contains(&peak), "{peak}/s");
}

/// Thirty firings in quick succession, six short outages and a long one, in which every link works in one direction only.
const CROWDED: &str = "
version: 1
name: crowded
cluster: {servers: 3}
traffic: [{at: 0s, for: 30s, load: {clients: 1, rate: 10/s}}]
faults:
  - {at: 1s, every: 20ms, times: 30, for: 10ms, pause: s3}
  - {at: 3s, every: 2s, times: 6, for: 700ms, pause: [s1, s2, s3]}
  - {at: 20s, for: 5s, drop: {link: [s1 -> s2, s2 -> s3, s3 -> s1]}}
";

/// Redraws the page, and returns the position of each fault's label as `[left, right, y]`.
const FAULT_LABELS: &str = "(() => {
  const context = faults.getContext('2d'), found = [];
  context.fillText = (text, x, y) => { if (/^f\\d/.test(text)) found.push([x, x + context.measureText(text).width, y]); };
  theme.click();
  return found;
})()";

pub fn a_crowded_run_stays_readable(browser: &Browser, workdir: &Workdir) {
    workdir.write_file("crowded.yaml", CROWDED);
    open_report(browser, workdir, "crowded", "crowded.yaml --seed=1");
    browser.wait_for_text("#gaps", "during f3");
    let labels: Vec<[f64; 3]> = serde_json::from_value(browser.eval(FAULT_LABELS)).expect("labels");
    assert!(labels.len() >= 8, "{labels:?}");
    for (index, [left, right, y]) in labels.iter().enumerate() {
        let overlaps = |other: &[f64; 3]| other[2] == *y && other[0] < *right && *left < other[1];
        assert!(!labels[..index].iter().any(overlaps), "{labels:?}");
    }
    // The lane of the majority is not green where an outage is excused for want of one.
    browser.eval(
        "(nodes.scrollIntoView(), nodes.dispatchEvent(new MouseEvent('mousemove', {
            bubbles: true, clientY: nodes.getBoundingClientRect().top + 5,
            clientX: nodes.getBoundingClientRect().left + 88 + (nodes.clientWidth - 102) * 22e6 / JSON.parse(data.textContent).timeline.end_us,
        })))",
    );
    browser.wait_for_text("#tip", "possibly no server reaches a majority");

    browser.swipe("#latency");
    browser.wait_for_text("#reset", "Reset zoom");
}

/// The first lost write of this run is acknowledged at 2.501 s, and the last at 10.001 s.
pub fn losses_and_zoom(browser: &Browser, workdir: &Workdir) {
    let assert_losses = || {
        let losses = browser
            .eval("JSON.parse(throughput.dataset.losses).flatMap(([from, to]) => [from, to])");
        let times: Vec<f64> = serde_json::from_value(losses).expect("times");
        let is_in_period = |at_us: &f64| (2.5e6..10.1e6).contains(at_us);
        assert!(
            !times.is_empty() && times.iter().all(is_in_period),
            "{times:?}"
        );
    };
    let arguments = "split-brain --plant=forged-acceptances --seed=1";
    open_report(browser, workdir, "lossy", arguments);
    browser.wait_for_text("#facts", "injected bug forged-acceptances");
    assert_losses();

    let mut watch = Watch::start(workdir, &["watch", "lossy"], None);
    browser.open(&watch.address());
    browser.wait_for_text("#happens", "slot 3");
    assert_losses();
    // Playback opens zoomed to the time before 4.1 s.
    browser.eval("(speed.value = '4')");
    browser.click("#play");
    wait_until("the cursor has left the first view", || {
        (number(browser, "time.value") > 5e6).then_some(())
    });
    assert_eq!(
        browser.eval("[cross.hidden, reset.hidden]"),
        json!([false, false])
    );

    browser.click("#reset");
    assert_losses();
    browser.swipe("#latency");
    browser.wait_for_text("#reset", "Reset zoom");
    browser.click("#latency");
    let offset = "(cross.offsetLeft - latency.clientWidth / 2) / latency.clientWidth";
    assert!(number(browser, offset).abs() < 0.01, "a click seeks");
}

/// Neither the open playback nor the report, in `roles/`, shows a majority of servers that have different roles.
pub fn roles_have_no_majority(browser: &Browser, workdir: &Workdir) {
    browser.wait_for_text("[data-node=s1] .role", "meta");
    browser.wait_for_text("#counts", "s1 (meta) → s2 (data.1)");
    let shown = browser.eval("document.body.innerText.match(/majority|quorum|replica/i)");
    assert_eq!(shown, Value::Null);
    let assert_lanes = || {
        browser.eval(super::scenarios::RECORD_LABELS);
        let labels =
            "(theme.click(), ['s1 meta', 'majority'].map((text) => labels.includes(text)))";
        assert_eq!(browser.eval(labels), json!([true, false]));
    };
    assert_lanes();
    let dir = workdir.path().display();
    browser.open(&format!("file://{dir}/roles/report.html"));
    assert_lanes();
    browser.wait_for_text("#cards", "commands succeeded");
}
