//! The HTML report in a real browser: Debian's `chromium`, another Chromium in `PATH`, or `$CHROMIUM`.
//!
//! Regenerate the README's screenshot from a saved run with
//!
//! ```text
//! cargo run --release -- run redis/split-brain
//! SCREENSHOT=docs/report.png RUN_DIR=.paxosctl/runs/latest \
//!     cargo test --test e2e manual_screenshot -- --ignored
//! ```

use std::env;
use std::fs;
use std::path::{Path, PathBuf};

use crate::harness::{Need, require};
use crate::support::browser::{chromium, dom, open};
use crate::support::synthetic_run::{INJECTION_TEXT, expected_counts, write_synthetic_run};
use crate::support::webdriver::Browser;
use crate::support::{Workdir, short_plan};

/// The numeric attribute `data-NAME` of the element with this ID.
#[track_caller]
fn number(dom: &str, id: &str, name: &str) -> u64 {
    let element = dom
        .split('<')
        .find(|element| element.contains(&format!("id=\"{id}\"")))
        .unwrap_or_else(|| panic!("no #{id} in {dom}"));
    let value = element
        .split_once(&format!("data-{name}=\""))
        .and_then(|(_, rest)| rest.split_once('"'))
        .unwrap_or_else(|| panic!("no data-{name} in <{element}"));
    value.0.parse().expect("a number")
}

/// Writes the HTML and JSON reports of a synthetic run. Returns the page's path and the JSON.
fn write_reports(workdir: &Workdir, operations: u64) -> (PathBuf, serde_json::Value) {
    write_synthetic_run(workdir, "run", operations);
    workdir.write_file("run/plan.yaml", &format!("# my plan {INJECTION_TEXT}\n"));
    workdir.write_file("run/nodes/run.began", "1000000\n");
    workdir.write_file(
        "run/nodes/s3/stderr.log",
        &format!("1.000500 I am s3 {INJECTION_TEXT}\n"),
    );
    let page = workdir.path().join("page.html");
    workdir
        .run(&[
            "check",
            "run",
            "--report",
            "html=page.html",
            "--report",
            "json=result.json",
        ])
        .expect_code(1);
    let json = fs::read_to_string(workdir.path().join("result.json")).expect("a result");
    (page, serde_json::from_str(&json).expect("JSON"))
}

#[track_caller]
fn assert_all_is_drawn(dom: &str, operations: u64, result: &serde_json::Value) {
    assert!(dom.contains("data-ready=\"1\""), "the script did not end");
    let expected = expected_counts(operations);
    assert_eq!(number(dom, "latency", "ok"), expected.ok);
    assert_eq!(number(dom, "latency", "unknown"), expected.unknown);
    assert_eq!(number(dom, "latency", "failed"), expected.failed);
    // Three servers, the balancer, ann, the load, and one node that is not in the plan.
    assert_eq!(number(dom, "nodes", "lanes"), 7);
    // s1 was started twice.
    assert_eq!(number(dom, "nodes", "ups"), 8);
    assert_eq!(number(dom, "nodes", "leads"), 2);
    assert_eq!(number(dom, "faults", "bands"), 2);
    let violations = result["checks"]
        .as_array()
        .expect("checks")
        .iter()
        .flat_map(|check| check["violations"].as_array().expect("violations"));
    let (timed, all) = violations.fold((0, 0), |(timed, all), violation| {
        (timed + u64::from(!violation["at_us"].is_null()), all + 1)
    });
    assert!(timed > 0, "{result}");
    assert_eq!(number(dom, "faults", "violations"), timed);
    assert_eq!(dom.matches("class=\"violation\"").count(), all);
}

#[apply(slow!)]
fn small_run_is_drawn_completely_and_text_is_escaped() {
    let chromium = chromium();
    let workdir = Workdir::new();
    let (page, result) = write_reports(&workdir, 1_000);
    let dom = dom(&chromium, &workdir, &page);
    assert_all_is_drawn(&dom, 1_000, &result);
    assert!(number(&dom, "chosen", "steps") > 2_000);
    // s1 was down, and s3 partitioned, for a tenth of the run.
    let behind = number(&dom, "chosen", "behind");
    assert!((90..120).contains(&behind), "{behind}");
    // A violation shows s3's value, escaped.
    assert!(dom.contains("&lt;/script&gt;&lt;img src=x"), "{dom}");
    // The plan and s3's earlier output are escaped too.
    let quoted = "&lt;/script&gt;&lt;img src=x onerror=alert(1)&gt;&lt;!--\\u{1b}[31m";
    assert!(
        dom.contains(&format!("<li># my plan {quoted}</li>")),
        "{dom}"
    );
    assert!(dom.contains("</span>I am s3 &lt;/script&gt;"), "{dom}");
    // The page's only comments enclose the cause, which a minimization replaces.
    let comments = dom.matches("<!--").count();
    assert!(!dom.contains("<img") && comments == 2, "{dom}");
    let source = fs::read_to_string(&page).expect("the page");
    assert!(!source.contains(INJECTION_TEXT) && !source.contains("<img"));
    for outside in ["http:", "https:", "src=\"", "@import", "url("] {
        assert!(!source.contains(outside), "the page refers to {outside}");
    }
}

#[apply(slow!)]
fn a_long_history_is_drawn_in_40_bytes_per_operation() {
    require(&[Need::AllTests]);
    let operations = test_settings::sample_or_all(40_000, 200_000);
    let chromium = chromium();
    let workdir = Workdir::new();
    let (page, result) = write_reports(&workdir, operations);
    let size = fs::metadata(&page).expect("the page").len();
    assert!(size < 40 * operations, "{size} bytes");
    assert_all_is_drawn(&dom(&chromium, &workdir, &page), operations, &result);
}

/// A script that simulates user input and records the page's reactions as attributes of its body.
const INTERACTIONS: &str = r#"
const stack = document.getElementById("stack"), latency = document.getElementById("latency");
const box = stack.getBoundingClientRect(), seen = document.body.dataset;
const mouse = (type, share, target = stack) => target.dispatchEvent(new MouseEvent(type, {
  bubbles: true, button: 0, clientX: box.left + 88 + (box.width - 102) * share,
  clientY: target.getBoundingClientRect().top + 12,
}));
const pixels = (name) => {
  const probe = Object.assign(document.createElement("canvas"), { width: latency.width, height: latency.height + 1 });
  const context = probe.getContext("2d", { willReadFrequently: true });
  context.drawImage(latency, 0, 0);
  context.fillStyle = getComputedStyle(document.documentElement).getPropertyValue(name);
  context.fillRect(0, latency.height, 1, 1);
  const wanted = context.getImageData(0, latency.height, 1, 1).data;
  const { data } = context.getImageData(0, 0, latency.width, latency.height);
  let found = 0;
  for (let place = 0; place < data.length; place += 4) {
    if ([0, 1, 2].every((part) => Math.abs(data[place + part] - wanted[part]) < 12)) found++;
  }
  return found;
};
seen.failedPixels = pixels("--failed");
mouse("pointerdown", 0.25); mouse("pointermove", 0.5); mouse("pointerup", 0.5);
seen.zoomedOk = latency.dataset.ok;
seen.zoomedBands = document.getElementById("faults").dataset.bands;
seen.resetShown = document.getElementById("reset").hidden ? 0 : 1;
mouse("dblclick", 0.5);
seen.wholeOk = latency.dataset.ok;
mouse("mousemove", 0.45, document.getElementById("nodes"));
seen.tip = document.getElementById("tip").hidden ? 0 : 1;
const before = getComputedStyle(document.body).backgroundColor;
document.getElementById("theme").click();
seen.recoloured = before !== getComputedStyle(document.body).backgroundColor ? 1 : 0;
seen.failedPixelsAgain = pixels("--failed");
document.body.id = "seen";
"#;

#[apply(slow!)]
fn page_supports_zoom_and_dark_mode() {
    require(&[Need::AllTests]);
    let chromium = chromium();
    let workdir = Workdir::new();
    let (page, _) = write_reports(&workdir, 1_000);
    let source = fs::read_to_string(&page).expect("the page");
    let nonce = source
        .split_once("<script nonce=\"")
        .and_then(|(_, rest)| rest.split_once('"'))
        .expect("a nonce")
        .0;
    let script = format!("<script nonce=\"{nonce}\">{{{INTERACTIONS}}}</script></body>");
    let page = workdir.write_file("hands.html", &source.replace("</body>", &script));
    let dom = dom(&chromium, &workdir, &page);
    let seen = |name: &str| number(&dom, "seen", name);
    let ok = expected_counts(1_000).ok;
    assert_eq!(seen("whole-ok"), ok);
    // The zoom selects a quarter of the run. The last tenth of the run has no operations.
    let (min, max) = (ok * 26 / 100, ok * 30 / 100);
    let zoomed = seen("zoomed-ok");
    assert!((min..=max).contains(&zoomed), "{zoomed} of {ok}");
    assert_eq!(seen("zoomed-bands"), 1, "only the kill is in view");
    assert_eq!(seen("reset-shown"), 1);
    assert_eq!(seen("tip"), 1);
    assert_eq!(seen("recoloured"), 1);
    assert!(seen("failed-pixels") > 50);
    assert!(seen("failed-pixels-again") > 50);
}

/// A set of ten elements: 8 to 10 are lost, the first read misses 7, and the second has it twice.
fn damaged_set_history() -> String {
    let adds = (1..=10).map(|element| ("add", element.to_string(), element.to_string()));
    let reads = ["[1 2 3 4 5 6]", "[1 2 3 4 5 6 7 7]"];
    let reads = reads.map(|elements| ("read", "nil".to_owned(), elements.to_owned()));
    let mut history = String::new();
    for (second, (function, input, output)) in (1..).zip(adds.chain(reads)) {
        for (kind, value, tenth) in [("invoke", input, 0), ("ok", output, 1)] {
            history += &format!(
                "{{:process 0, :type :{kind}, :f :{function}, :value {value}, :time {second}{tenth}00000000}}\n"
            );
        }
    }
    history
}

#[apply(costly!)]
fn damage_comes_first_and_has_its_own_colours() {
    let chromium = chromium();
    let workdir = Workdir::new();
    workdir.write_file("set.edn", &damaged_set_history());
    let check = ["check", "--model=set", "set.edn", "--report=html=page.html"];
    workdir.run(&check).expect_code(1);
    let dom = dom(&chromium, &workdir, &workdir.path().join("page.html"));
    let body = dom.split_once("<body").expect("a body").1;
    let (above_cards, _) = body.split_once("id=\"cards\"").expect("cards");
    let headline = above_cards.split("<h2>").nth(1).expect("a headline");
    assert!(headline.starts_with("lost: 3 of 10 "), "{headline}");
    assert!(!body.contains("<b class=\"good\""), "{body}");
    for (kind, count) in [("lost", 3), ("stale", 1), ("duplicated", 1)] {
        assert_eq!(number(body, "latency", kind), count, "{kind}");
        assert!(body.contains(&format!(">{count} {kind}<")), "{body}");
    }
    for chat_only in [
        "id=\"nodes\"",
        "slot",
        "journey",
        "delivered",
        "said",
        "message",
    ] {
        assert!(!body.contains(chat_only), "{chat_only}: {body}");
    }
}

#[apply(costly!)]
fn expected_violation_is_red() {
    let chromium = chromium();
    let workdir = Workdir::new();
    let expect = "expect: {told_no_majority: [ann], violated: [told-no-majority]}\n";
    let plan = short_plan::passing("bad") + expect;
    workdir.write_file("bad.yaml", &plan);
    let run = ["run", "--sim", "bad.yaml", "--report=html=page.html"];
    workdir.run(&run).expect_code(0);
    let dom = dom(&chromium, &workdir, &workdir.path().join("page.html"));
    assert!(
        dom.contains("class=\"verdict bad\">VIOLATED AS EXPECTED"),
        "{dom}"
    );
    assert!(
        dom.contains("<div class=\"damage\"><h2>told-no-majority"),
        "{dom}"
    );
    assert!(!dom.contains("<b class=\"good\""), "{dom}");
}

/// Runs a passing and a failing plan in two shards. Returns the index page of the first shard, and the merged page.
fn write_series_pages(workdir: &Workdir) -> [PathBuf; 2] {
    workdir.write_file("good.yaml", &short_plan::passing("good"));
    workdir.write_file("bad.yaml", &short_plan::failing("bad"));
    for shard in ["1", "2"] {
        let series = "run --sim good.yaml bad.yaml --runs 2 --seed 3 --no-shrink";
        let options = [
            format!("--shard={shard}/2"),
            format!("--out=all parts/#{shard}"),
            format!("--report=html=shard{shard}.html"),
        ];
        let arguments = series.split(' ').chain(options.iter().map(String::as_str));
        workdir.run(&arguments.collect::<Vec<_>>());
    }
    let merge = [
        "report",
        "merge",
        "all parts",
        "--report=html=out/night.html",
    ];
    workdir.run(&merge).expect_code(1);
    ["shard1.html", "out/night.html"].map(|page| workdir.path().join(page))
}

/// The titles of the pages that a page links to.
fn linked_titles(page: &Path) -> Vec<String> {
    let source = fs::read_to_string(page).expect("the page");
    let title = |rest: &str| {
        let url = rest.split_once('"').expect("a quote").0;
        assert!(!url.contains([' ', '#']), "{url}");
        let file = url.replace("%20", " ").replace("%23", "#");
        let linked = fs::read_to_string(page.with_file_name(file)).expect(url);
        let title = linked.split_once("<title>").expect("a title").1;
        title.split(" · ").take(2).collect::<Vec<_>>().join(", ")
    };
    source.split("href=\"").skip(1).map(title).collect()
}

#[apply(fast!)]
fn series_pages_link_to_their_runs() {
    let workdir = Workdir::new();
    let [index, merged] = write_series_pages(&workdir);
    assert_eq!(linked_titles(&index).len(), 2);
    let expected = [
        "VIOLATED bad, seed 3",
        "VIOLATED bad, seed 4",
        "PASS good, seed 3",
        "PASS good, seed 4",
    ];
    assert_eq!(linked_titles(&merged), expected);
}

#[apply(fast!)]
fn every_series_saves_an_index_of_its_own() {
    let workdir = Workdir::new();
    workdir.write_file("bad.yaml", &short_plan::failing("bad"));
    for (seed, index) in [(3, "index.html"), (5, "index-2.html")] {
        let series = format!("run --sim bad.yaml --runs 2 --seed {seed} --no-shrink --out all");
        workdir
            .run(&Vec::from_iter(series.split(' ')))
            .expect_code(1);
        let expected = [seed, seed + 1].map(|seed| format!("VIOLATED bad, seed {seed}"));
        assert_eq!(
            linked_titles(&workdir.path().join("all").join(index)),
            expected
        );
        let page = fs::read_to_string(workdir.path().join(format!("all/bad-s{seed}/report.html")));
        assert!(
            page.expect("a page")
                .contains(&format!("[\"series of bad\",\"./../{index}\"]"))
        );
    }
}

#[apply(slow!)]
fn pages_fit_a_phone() {
    require(&[Need::AllTests]);
    let workdir = Workdir::new();
    let browser = Browser::start(&workdir);
    browser.emulate_screen((360, 740), "light");
    let [index, merged] = write_series_pages(&workdir);
    let (run, _) = write_reports(&workdir, 200);
    browser.open(&format!("file://{}", run.display()));
    for (page, title) in [(run, ""), (index, "1 of 2"), (merged, "2 of 4")] {
        // `open` waits for a script, which series pages do not have.
        if !title.is_empty() {
            browser.eval(&format!("location.assign('file://{}')", page.display()));
            browser.wait_for_text("h1", title);
        }
        let too_wide = "[document.documentElement, ...document.querySelectorAll('.series')]\
                        .filter((box) => box.scrollWidth > box.clientWidth).length";
        assert_eq!(browser.eval(too_wide), 0, "{}", page.display());
    }
    let moved = workdir.path().join("moved");
    fs::rename(workdir.path().join("all parts"), &moved).expect("renamed");
    browser.eval(&format!(
        "location.assign('file://{}/%231/index.html')",
        moved.display()
    ));
    browser.wait_for_text("h1", "1 of 2");
    browser.click("main a");
    browser.wait_for_text("#parent", "series of bad, good");
    browser.click("#parent a");
    browser.wait_for_text("h1", "1 of 2");

    let series = ["run", "--sim", "bad.yaml", "--runs=2", "--no-shrink"];
    workdir.run(&series).expect_code(1);
    let runs = workdir.path().join(".paxosctl/runs");
    for latest in ["latest", "bad/latest"] {
        browser.open(&format!("file://{}/{latest}/report.html", runs.display()));
        browser.click("#parent a");
        browser.wait_for_text("h1", "0 of 2");
        browser.click("main a");
        browser.wait_for_text("#parent", "series of bad");
    }
    browser.expect_no_errors();
}

#[apply(slow!)]
fn manual_screenshot() {
    let chromium = chromium();
    let (picture, run_dir) = (env::var("SCREENSHOT"), env::var("RUN_DIR"));
    let picture = std::path::absolute(picture.expect("$SCREENSHOT")).expect("a path");
    let run_dir = fs::canonicalize(run_dir.expect("$RUN_DIR")).expect("a saved run");
    let workdir = Workdir::new();
    let page = workdir.path().join("page.html");
    let run_dir = run_dir.display().to_string();
    workdir
        .run(&["report", &run_dir, "--report", "html=page.html"])
        .expect_code(0);
    let to = format!("--screenshot={}", picture.display());
    open(&chromium, &workdir, &page, &[&to]);
}

#[apply(slow!)]
fn a_process_continues_the_row_of_the_one_that_timed_out() {
    require(&[Need::AllTests]);
    let chromium = chromium();
    let workdir = Workdir::new();
    require(&[Need::Hosts, Need::Python]);
    let client = r#"import json, sys
print('{"type": "ready"}', flush=True)
for line in sys.stdin:
    print(json.dumps({"id": json.loads(line)["id"], "type": "info", "error": "busy"}), flush=True)
"#;
    let plan = r#"version: 1
system:
  name: busy
  servers: {start: "python3 -m http.server 7000", ready: {tcp: 7000}}
  clients: {run: "python3 {here}/client.py"}
  workloads: [register]
cluster: {servers: 1}
traffic: [{at: 0s, for: 2s, load: {clients: 2, rate: 30/s, keys: 1}}]
settle: 1s
"#;
    workdir.write_file("client.py", client);
    workdir.write_file("plan.yaml", plan);
    workdir.run(&["run", "plan.yaml", "--out", "run"]);
    let dom = dom(&chromium, &workdir, &workdir.path().join("run/report.html"));
    // The load's two clients, and the final reader.
    assert!(number(&dom, "operations", "lines") <= 3, "{dom}");
    assert!(dom.contains("operations): busy</li>"), "{dom}");
}

/// Two servers that keep their data in memory, and write two files without a sync.
const FORGETFUL: &str = r#"version: 1
system:
  name: forgetful
  servers:
    start: >
      sh -c 'test -e {dir}/a && echo discarding the journal;
      while echo x >> {dir}/a; echo x >> {dir}/b; do sleep 0.1; done &
      sleep 0.2; exec redis-server --bind {ip} --protected-mode no'
    ready: {tcp: 6379}
  roles:
    front: {count: 1}
    spare: {count: 1, clients: false}
  clients: {speaks: redis}
  workloads: [set]
  claims: linearizable
traffic: [{at: 0s, for: 4s, load: {clients: 1, rate: 20/s}}]
faults: [{at: 3s, power_off: "s1,s2", restart_after: 100ms}]
settle: 60s
"#;

#[apply(costly!)]
fn key_events_lead_into_the_merged_log() {
    require(&[Need::Disks, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    let browser = Browser::start(&workdir);
    workdir.write_file("plan.yaml", FORGETFUL);
    let output = workdir.run(&["run", "plan.yaml", "--out", "run"]);
    let text = &output.expect_code(1).stdout;
    for part in [
        "│ discarding the journal",
        "Effects by server",
        "in 2 files: a, b",
        "minimize: paxosctl shrink run",
    ] {
        assert!(text.contains(part), "{part} is missing in\n{text}");
    }
    assert!(!text.contains("Ready to accept"), "{text}");

    browser.open(&format!(
        "file://{}/run/report.html",
        workdir.path().display()
    ));
    let all = browser.wait_for_text("#log-count", "lines");
    browser.eval("[...document.querySelectorAll('.is-log')].find((row) => row.title.startsWith('discarding')).click()");
    browser.wait_for_text("#log-rows .marked", "discarding the journal");
    assert_ne!(browser.text("#log-count"), Some(all));
    browser.click("#reset");
    browser.type_text("#log-filter", "DISCARDING");
    assert!(
        browser
            .wait_for_text("#log-count", "2 of ")
            .starts_with("2 of ")
    );
    browser.wait_for_text("#log-files a", "nodes/s1/output.log");
    let role = "JSON.parse(document.getElementById('data').textContent).timeline.lanes[1].role";
    assert_eq!(browser.eval(role), "spare");
    browser.expect_no_errors();
}
