//! The `watch` dashboard: authentication, and its actions in a real browser.
//!
//! With `SCREENSHOTS=DIR`, the browser tests save screenshots.

mod charts;
mod scenarios;

use std::fs::{self, File};
use std::io::{self, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Child;
use std::sync::Arc;
use std::thread;

use crate::harness::{Need, require};
use crate::support::synthetic_run::write_synthetic_run;
use crate::support::webdriver::{Browser, DOWN, ENTER, HttpResponse, LEFT, RIGHT, TAB, request};
use crate::support::{Workdir, assert_no_processes, wait_for_exit, wait_until};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;

const MARKUP: &str = "<img src=x onerror=alert(1)><b>bold</b>";
const PHONE: (u32, u32) = (360, 740);
const PROJECTOR: (u32, u32) = (1920, 1080);

const SHORT_RUN: &str = r#"
version: 1
name: short
cluster: {servers: 3, clients: [ann]}
traffic:
  - {at: 100ms, as: ann, say: "first"}
  - {at: 1200ms, as: ann, say: "meanwhile"}
  - {at: 1900ms, as: ann, say: "second"}
faults: [{at: 600ms, kill: leader, restart_after: 1s}]
"#;

/// A paxosctl process that serves the dashboard.
struct Watch {
    child: Child,
    stderr_path: PathBuf,
}

impl Watch {
    /// Starts the command without a display, and with `$BROWSER` set to `browser`.
    fn start(workdir: &Workdir, arguments: &[&str], browser: Option<&str>) -> Watch {
        let stderr_path = workdir.path().join("watch.txt");
        let mut command = workdir.command(arguments);
        command.env_remove("DISPLAY").env_remove("WAYLAND_DISPLAY");
        command.env("BROWSER", browser.unwrap_or_default());
        let child = command
            .stderr(File::create(&stderr_path).expect("a file"))
            .spawn();
        Watch {
            child: child.expect("paxosctl starts"),
            stderr_path,
        }
    }

    /// Waits until stderr contains `before` followed by `after`, and returns the text between them.
    fn wait_for_stderr(&mut self, before: &str, after: &str) -> String {
        wait_until(before, || {
            let has_exited = self.child.try_wait().expect("a child").is_some();
            let text = fs::read_to_string(&self.stderr_path).expect("a file");
            let found = text
                .split_once(before)
                .and_then(|(_, rest)| rest.split_once(after));
            assert!(found.is_some() || !has_exited, "{text}");
            found.map(|(found, _)| found.to_owned())
        })
    }

    /// Starts the command with a `$BROWSER` that notes its argument, and returns that too.
    fn start_with_browser(workdir: &Workdir, arguments: &[&str]) -> (Watch, PathBuf) {
        // Another test's child may still hold a file of this process open for writing, so a copy is executed.
        let script = "#!/bin/sh\necho \"$1\" > \"$0.new\" && mv \"$0.new\" \"$0.opened\"\n";
        workdir.write_file("open.txt", script);
        let mut install = workdir.shell("install open.txt open");
        wait_for_exit(install.spawn().expect("a shell")).expect_code(0);
        let program = workdir.path().join("open");
        let watch = Watch::start(workdir, arguments, program.to_str());
        let opened = wait_until("$BROWSER runs", || {
            fs::read_to_string(program.with_extension("opened")).ok()
        });
        (watch, opened.trim().into())
    }

    fn address(&mut self) -> String {
        self.wait_for_stderr("the page is at ", " ")
    }

    /// Sends SIGTERM and returns the exit code.
    fn terminate(mut self) -> i32 {
        kill(Pid::from_raw(self.child.id() as i32), Signal::SIGTERM).expect("it runs");
        wait_until("it ends", || self.child.try_wait().expect("a child"))
            .code()
            .expect("in order")
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// An authenticated dashboard session without a browser.
struct HttpSession {
    port: u16,
    path: String,
    cookie: String,
}

impl HttpSession {
    fn log_in(address: &str) -> Option<HttpSession> {
        let rest = address.strip_prefix("http://127.0.0.1:").expect("loopback");
        let (port, path) = rest.split_once('/').expect("a path");
        let port = port.parse().expect("a port");
        let response = request(port, &format!("GET /{path}"), &["Host: 127.0.0.1"], "");
        (response.status == 303).then(|| {
            let (cookie, rest) = response
                .header("set-cookie")
                .split_once(';')
                .expect("attributes");
            assert!(rest.contains("HttpOnly"));
            HttpSession {
                port,
                path: response.header("location").to_owned(),
                cookie: format!("Cookie: {cookie}"),
            }
        })
    }

    fn send(&self, method: &str, endpoint: &str, headers: &[&str], body: &str) -> HttpResponse {
        let headers = [headers, &[self.cookie.as_str()]].concat();
        request(
            self.port,
            &format!("{method} {}{endpoint}", self.path),
            &headers,
            body,
        )
    }

    /// Polls the frames until they contain `expected`.
    fn wait_for_frame(&self, expected: &str) {
        wait_until(expected, || {
            let frames = self.send("GET", "frames", &["Host: localhost"], "");
            frames.body.contains(expected).then_some(())
        });
    }
}

/// Forwards another port to that of `address`, as `ssh -L` does, and returns the address at the new port.
fn forward(address: &str) -> String {
    let rest = address.strip_prefix("http://").expect("a URL");
    let (target, path) = rest.split_once('/').expect("a path");
    let target = target.to_owned();
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("an address").port();
    thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let Ok(far) = TcpStream::connect(&target) else {
                return;
            };
            let [near, far] = [near, far].map(Arc::new);
            for (from, to) in [(near.clone(), far.clone()), (far, near)] {
                thread::spawn(move || {
                    let _ = io::copy(&mut &*from, &mut &*to);
                    to.shutdown(Shutdown::Write)
                });
            }
        }
    });
    format!("http://localhost:{port}/{path}")
}

fn node_selector(name: &str) -> String {
    format!("[data-node={name}]")
}

/// Picks an action from the open menu, and waits until its command has succeeded.
#[track_caller]
fn pick_action(browser: &Browser, label: &str, command: &str) {
    browser.click(&format!("//dialog//button[span='{label}']"));
    wait_for_command(browser, command);
}

#[track_caller]
fn wait_for_command(browser: &Browser, command: &str) {
    browser.wait_for_text("#result[data-state=done]", &format!("$ paxosctl {command}"));
}

/// Asserts that the page fits a phone and a projector, in the light and dark themes, with distinguishable colours.
#[track_caller]
fn assert_layout(browser: &Browser, name: &str) {
    for (size, scheme) in [
        (PHONE, "light"),
        (PHONE, "dark"),
        (PROJECTOR, "dark"),
        (PROJECTOR, "light"),
    ] {
        browser.emulate_screen(size, scheme);
        // Wait two animation frames, so that the layout is up to date.
        browser.eval(
            "new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))",
        );
        browser.wait_for_text("#theme", if scheme == "dark" { "light" } else { "dark" });
        browser.screenshot(&format!("{name}-{}-{scheme}", size.0));
        assert_eq!(
            browser.eval(include_str!("../support/looks.js")),
            json!([]),
            "{size:?} {scheme}"
        );
    }
    browser.emulate_screen((1280, 800), "light");
}

#[apply(fast!)]
fn only_the_owner_has_access_and_slow_clients_block_nobody() {
    let workdir = Workdir::new();
    workdir.run(&["watch"]).expect_code(3);
    workdir.run(&["watch", "no/run"]).expect_code(2);
    workdir
        .run(&["run", "quickstart", "--runs", "2", "--watch"])
        .expect_code(2);
    workdir.run(&["up", "quickstart", "-d"]).expect_code(0);
    let (mut watch, file) = Watch::start_with_browser(&workdir, &["watch"]);
    assert_eq!(
        watch.wait_for_stderr("in your browser through ", ";"),
        file.to_string_lossy()
    );
    assert_eq!(
        fs::metadata(&file).expect("a file").permissions().mode() & 0o777,
        0o600
    );
    let address = || {
        let text = fs::read_to_string(&file).expect("a file");
        text.split(['=', '"'])
            .find(|part| part.starts_with("http:"))
            .expect("an address")
            .to_owned()
    };
    let first = address();
    assert!(HttpSession::log_in(&format!("{first}0")).is_none());
    let owner = HttpSession::log_in(&first).expect("the secret");
    assert!(HttpSession::log_in(&first).is_none(), "it works once");
    assert!(
        HttpSession::log_in(&address()).is_some(),
        "the file has the next"
    );
    owner.wait_for_frame("\"leads\":true");

    let json = "Content-Type: application/json";
    let kill = r#"{"do": {"item": 0, "on": ["s2"]}}"#;
    let order = |headers: &[&str], body| owner.send("POST", "order", headers, body).status;
    for cookie in ["Accept: */*", "Cookie: paxosctl=0"] {
        let stranger = HttpSession {
            cookie: cookie.into(),
            path: owner.path.clone(),
            ..owner
        };
        for (method, endpoint) in [("GET", ""), ("GET", "frames"), ("POST", "order")] {
            assert_eq!(
                stranger
                    .send(method, endpoint, &["Host: localhost", json], kill)
                    .status,
                403
            );
        }
    }
    for host in [
        "example.com",
        "localhost.example.com:80",
        "127.0.0.1.example.com",
    ] {
        assert_eq!(order(&[&format!("Host: {host}"), json], kill), 403);
        assert_eq!(
            order(
                &["Host: localhost", &format!("Origin: http://{host}"), json],
                kill
            ),
            403
        );
    }
    assert_eq!(order(&["Host: localhost", "Origin: null", json], kill), 403);
    assert_eq!(
        order(&["Host: localhost", "Content-Type: text/plain"], kill),
        404
    );
    assert_eq!(
        order(
            &["Host: localhost", json],
            r#"{"do": {"item": 3, "on": ["--program=sh"]}}"#
        ),
        409
    );
    assert!(!workdir.run(&["ps"]).stdout.contains("down"));

    // Ten clients that never read their responses, ten that never finish their request, and ten that disconnect
    // immediately.
    let whole = format!(
        "GET {}frames HTTP/1.1\r\nHost: localhost\r\n{}\r\n\r\n",
        owner.path, owner.cookie
    );
    let open = |text: &str| {
        let mut stream = TcpStream::connect(("127.0.0.1", owner.port)).expect("it listens");
        stream.write_all(text.as_bytes()).expect("it reads");
        stream
    };
    let _slow: Vec<_> = (0..10)
        .map(|_| [open(&whole.repeat(100)), open(&whole[..20])])
        .collect();
    (0..10).for_each(|_| drop(open(&whole)));
    // The port may differ, as with port forwarding.
    assert_eq!(
        order(&["Host: localhost:9", "Origin: http://[::1]:9", json], kill),
        200
    );
    owner.wait_for_frame("\"name\":\"s2\",\"kind\":\"server\",\"state\":\"down\"");

    workdir.run(&["down"]).expect_code(0);
    watch.wait_for_stderr("the cluster `quickstart` ", "was stopped");
    assert!(wait_until("it ends", || watch.child.try_wait().expect("a child")).success());
    assert!(!file.exists());
}

#[apply(slow!)]
fn dashboard_actions_inject_faults_into_the_chat() {
    require(&[Need::AllTests]);
    let workdir = Workdir::new();
    let browser = Browser::start(&workdir);
    let (watch, file) = Watch::start_with_browser(&workdir, &["up", "quickstart", "--watch"]);
    browser.open(&format!("file://{}", file.display()));
    let ps = || workdir.run(&["ps"]).stdout;
    browser.wait_for_text("#majority", "All 3 servers");
    browser.wait_for_text("#wires", "/s →");
    browser.type_text("#say input", &format!("{MARKUP}{ENTER}"));
    browser.wait_for_text("#asked .ok", MARKUP);
    wait_for_exit(
        workdir
            .shell("echo from a terminal | paxosctl chat --name '<i>bob'")
            .spawn()
            .expect("a shell"),
    )
    .expect_code(0);
    browser.wait_for_text("#asked", "<i>bobfrom a terminal");
    assert_eq!(
        browser.eval("document.querySelector('#asked :is(img, i)')"),
        json!(null)
    );

    browser.drag(&node_selector("s2"), &node_selector("s3"));
    pick_action(&browser, "Partition s3 → s2", "partition 's3 -> s2'");
    assert!(ps().contains("partition s3 -> s2"), "{}", ps());
    browser.wait_for_text("[data-from=s3][data-to=s2]", "blocked");
    assert_eq!(browser.text("[data-from=s2][data-to=s3] .cut"), None);
    browser.click(&node_selector("s2"));
    pick_action(&browser, "Clock jump", "clock s2 --jump=+30s");
    browser.wait_for_text(&node_selector("s2"), "clock +30 s");
    // By keyboard: from s2 to s3, into its menu, and to the second item.
    browser.eval("document.querySelector('[data-node=s2]').focus()");
    browser.press(&[TAB, " ", DOWN, ENTER]);
    wait_for_command(&browser, "pause s3");
    assert!(ps().contains("paused"));
    browser.wait_for_text(&node_selector("s3"), "paused");
    browser.click(&node_selector("s1"));
    pick_action(&browser, "Power off", "power-off s1");
    browser.wait_for_text(&node_selector("s1"), "down");
    browser.wait_for_text("#majority", "No majority");
    browser.type_text("#say input", &format!("anybody?{ENTER}"));
    browser.wait_for_text("#asked .open", "anybody?");
    assert_layout(&browser, "broken");
    assert!(
        browser.text("#asked .open").is_some(),
        "nothing is stored without a majority"
    );

    browser.click("#heal");
    wait_for_command(&browser, "heal");
    browser.wait_for_text("#asked .ok:last-child", "anybody?");
    browser.wait_for_text("#events", "$ paxosctl pause s3");
    browser.click("#save");
    let saved = workdir.path().join("quickstart-by-hand.yaml");
    let saved = wait_until("the download", || {
        fs::read_to_string(&saved)
            .ok()
            .filter(|text| !text.is_empty())
    });
    assert_eq!(saved, workdir.run(&["plan", "export"]).stdout);

    scenarios::follow_the_tour(&browser);
    scenarios::explain_outages(&browser, &workdir);
    browser.expect_no_errors();
    assert_eq!(watch.terminate(), 143);
    assert!(workdir.run(&["ps"]).stderr.contains("nothing is running"));
}

/// Blocks the page on one response for longer than its 2 s timeout for the next, and records whether the page declares
/// paxosctl gone.
const BUSY: &str = "(() => {
  const list = document.body.classList;
  window.answers = 0;
  list.add = (name) => { window.given_up ||= name === 'gone'; };
  list.remove = () => { if (answers++ === 0) for (const end = performance.now() + 2100; performance.now() < end;); };
})()";

#[apply(slow!)]
fn a_saved_run_is_stepped_through_and_leads_to_its_violation() {
    require(&[Need::AllTests]);
    let workdir = Workdir::new();
    let browser = Browser::start(&workdir);
    workdir.write_file("short.yaml", SHORT_RUN);
    let mut watch = Watch::start(
        &workdir,
        &[
            "run",
            "--sim",
            "short.yaml",
            "--seed=1",
            "--out=sim",
            "--watch",
        ],
        None,
    );
    browser.open(&watch.address());
    browser.wait_for_text("#verdict", "PASS");
    assert_eq!(browser.text("#notices").as_deref(), Some(""));
    browser.eval("(time.value = 99000, time.dispatchEvent(new Event('input')))");
    let clock = browser.wait_for_text("#clock", "0.10 s");
    browser.press(&[RIGHT]);
    let mut steps = vec![browser.wait_for_text("#happens", "ann: first")];
    assert_ne!(browser.text("#clock"), Some(clock));
    while !steps.last().expect("one").contains("is chosen") {
        let before = browser.text("#theatre").zip(browser.text("#step"));
        browser.press(&[RIGHT]);
        wait_until("a step", || {
            (browser.text("#theatre").zip(browser.text("#step")) != before).then_some(())
        });
        steps.push(browser.wait_for_text("#happens", ""));
    }
    let index_of = |expected| {
        steps
            .iter()
            .position(|step| step.contains(expected))
            .expect(expected)
    };
    let order = ["Say ann#1", "Accept 1.", "accepts slot 1", "is chosen"].map(index_of);
    assert!(order.is_sorted(), "{steps:?}");
    browser.wait_for_text("#replicas mark", "up to 1");
    browser.wait_for_text("#replicas", "ann#1 \"first\"");
    browser.press(&[LEFT]);
    browser.wait_for_text("#happens", &steps[steps.len() - 2]);
    assert_layout(&browser, "step");
    scenarios::play_by_key(&browser);
    browser.click("#play");
    browser.wait_for_text("#asked .ok:last-child", "second");
    browser.wait_for_text("#events", "kill leader");
    assert_eq!(watch.terminate(), 0, "the verdict");

    let history = workdir.path().join("sim/history.jsonl");
    let text = fs::read_to_string(&history).expect("a history");
    fs::write(&history, text.replacen("\"first\"", "\"other\"", 1)).expect("written");
    let mut watch = Watch::start(&workdir, &["watch", "sim"], None);
    browser.open(&watch.address());
    browser.wait_for_text("#notices", "the history differs");
    browser.wait_for_text("#asked", "other");
    browser.eval(BUSY);
    wait_until("the next answer", || {
        (browser.eval("answers > 1") == true).then_some(())
    });
    assert_eq!(browser.eval("Boolean(window.given_up)"), false);
    drop(watch);

    write_synthetic_run(&workdir, "bad", 200);
    let checked = workdir.run(&["check", "bad", "--report", "json"]);
    workdir.write_file("bad/result.json", &checked.expect_code(1).stdout);
    let mut watch = Watch::start(&workdir, &["watch", "bad"], None);
    browser.open(&watch.address());
    browser.wait_for_text("#verdict", "VIOLATED");
    browser.wait_for_text("#flags", "1");
    wait_until("the page has jumped", || {
        browser.text("#happens").filter(|text| !text.is_empty())
    });
    browser.wait_for_text("#play", "Play");
    assert!(browser.eval("Number(time.value)").as_f64() > Some(0.0));
    assert_layout(&browser, "violated");
    browser.expect_no_errors();
}

/// Eight seconds of load with an outage of under a second. The retries afterwards make up for it, so an average over a
/// second or two would show no dip.
const OUTAGE: &str = "
version: 1
name: outage
cluster: {servers: 3}
traffic: [{at: 0s, for: 8s, load: {clients: 4, rate: 5/s}}]
faults: [{at: 4200ms, for: 700ms, pause: [s1, s2, s3]}]
";

#[apply(slow!)]
fn charts_show_outages_losses_and_faults_where_they_were() {
    require(&[Need::AllTests]);
    let workdir = Workdir::new();
    let browser = Browser::start(&workdir);
    workdir.write_file("outage.yaml", OUTAGE);
    workdir.run(&["run", "--sim", "outage.yaml", "--seed=1", "--out=run"]);
    let mut watch = Watch::start(&workdir, &["watch", "run"], None);
    browser.open(&watch.address());
    browser.wait_for_text("#mode", "playback");
    let outages = browser.eval("JSON.parse(throughput.dataset.outages)");
    let (from_us, to_us) = (outages[0][0].as_u64(), outages[0][1].as_u64());
    assert!(
        (Some(3_900_000)..=Some(4_300_000)).contains(&from_us),
        "{outages}"
    );
    assert!(
        (Some(4_800_000)..=Some(5_900_000)).contains(&to_us),
        "{outages}"
    );
    drop(watch);
    charts::adjacent_outages_cause_no_spike(&browser, &workdir);
    charts::a_crowded_run_stays_readable(&browser, &workdir);
    charts::losses_and_zoom(&browser, &workdir);
    browser.expect_no_errors();
}

/// The rollback loses every write of the load before it. A wipe would also lose the probe's write at the start of the run.
const ROLLBACK: &str = "
version: 1
name: rollback
system: redis
workload: set
cluster: {servers: 1}
traffic: [{at: 500ms, for: 2500ms, load: {clients: 1, rate: 20/s, mix: {add: 1}}}]
faults: [{at: 2s, roll_back: s1, restart_after: 400ms}]
";

#[apply(slow!)]
fn playback_opens_at_the_first_lost_write() {
    require(&[Need::AllTests]);
    let workdir = Workdir::new();
    require(&[Need::Hosts, Need::Program("redis-server")]);
    let browser = Browser::start(&workdir);
    workdir.write_file("rollback.yaml", ROLLBACK);
    let run = workdir.run(&["run", "rollback.yaml", "--out=run", "--report=json"]);
    let result: serde_json::Value = serde_json::from_str(&run.expect_code(1).stdout).expect("JSON");
    let mut checks = result["checks"].as_array().expect("checks").iter();
    let lost = checks
        .find(|check| check["property"] == "lost")
        .expect("a check");
    let time_of = |field: &str| lost["damage"][field].as_f64().expect(field);
    let mut watch = Watch::start(&workdir, &["watch", "run"], None);
    browser.open(&watch.address());
    let headline = format!("lost: {} of ", lost["damage"]["count"]);
    browser.wait_for_text("#violations .bad", &headline);
    let cursor = || browser.eval("Number(time.value)").as_f64().expect("a time");
    assert!(
        (499_000.0..=time_of("from_us")).contains(&cursor()),
        "{}",
        cursor()
    );
    browser.click("//button[.='Fault f1']");
    browser.wait_for_text(&node_selector("s1"), "down");
    browser.click("//button[starts-with(., 'Observed')]");
    assert!(
        (cursor() - time_of("observed_us")).abs() < 1.0,
        "{}",
        cursor()
    );
    scenarios::compare_with_report(&browser, &workdir, &lost["damage"]);
    browser.expect_no_errors();
}

#[apply(slow!)]
fn external_system_is_shown_and_accepts_faults() {
    require(&[Need::AllTests]);
    let workdir = Workdir::new();
    require(&[Need::Hosts, Need::Python]);
    let browser = Browser::start(&workdir);
    let system = concat!(env!("CARGO_MANIFEST_DIR"), "/plans/own/kv.yaml");
    let load = "{at: 0s, for: 2s, load: {clients: 1, rate: 20/s, mix: {write: 1}}}";
    let plan = format!(
        "version: 1\nname: kv\nsystem: {system}\ncluster: {{servers: 3}}\ntraffic: [{load}]\n"
    );
    workdir.write_file("plan.yaml", &plan);
    let mut watch = Watch::start(
        &workdir,
        &["run", "plan.yaml", "--watch", "--no-open", "--keep"],
        Some("true"),
    );
    let forwarded = forward(&watch.address());
    browser.open(&forwarded);
    let origin = browser.eval("location.origin + '/'");
    assert!(
        forwarded.starts_with(origin.as_str().expect("a text")),
        "{origin}"
    );
    browser.wait_for_text("#asked .ok", "✓ ok");
    browser.wait_for_text("#client", "Start a client");
    browser.wait_for_text("#verdict", "");
    browser.click("#client");
    browser.wait_for_text("#asked .ok:last-child", "client");
    browser.wait_for_text("#wires", "/s");
    scenarios::block_a_port(&browser, &workdir);
    browser.drag(&node_selector("s1"), &node_selector("s2"));
    pick_action(&browser, "Delay", "delay 's1 <-> s2' --by=150ms");
    browser.wait_for_text("[data-from=s2][data-to=s1]", "+150 ms");
    browser.click(&node_selector("s3"));
    pick_action(&browser, "Kill", "kill s3");
    browser.wait_for_text(&node_selector("s3"), "down");
    // Plain directories support no disk faults.
    browser.click(&node_selector("s1"));
    let menu = browser.wait_for_text("#menu", "Kill");
    assert!(
        !menu.contains("power-off") && !menu.contains("new-address"),
        "{menu}"
    );
    browser.screenshot("described");
    browser.expect_no_errors();
    watch.terminate();
    // The run's process continues as the supervisor, without the dashboard.
    browser.wait_for_text("#notices", "has ended");
    assert!(
        workdir.run(&["ps"]).stdout.contains("delay s1<->s2"),
        "the cluster stays"
    );
    workdir.run(&["down"]).expect_code(0);

    scenarios::stop_single_processes(&browser, &workdir);
    scenarios::show_roles(&browser, &workdir);
    drop(browser);
    assert_no_processes(&workdir);
}
