//! A minimal WebDriver client for `chromedriver`, with the HTTP client that it needs.

use std::env;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command};
use std::time::Instant;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use crate::harness::{Need, require};
use crate::support::browser::chromium;
use crate::support::{TEST_TIMEOUT, Workdir, wait_until};

/// WebDriver key codes.
pub const ENTER: &str = "\u{e007}";
pub const TAB: &str = "\u{e004}";
pub const LEFT: &str = "\u{e012}";
pub const RIGHT: &str = "\u{e014}";
pub const DOWN: &str = "\u{e015}";

pub struct HttpResponse {
    pub status: u16,
    /// Header names are lowercase.
    pub headers: Vec<(String, String)>,
    pub body: String,
}

impl HttpResponse {
    #[track_caller]
    pub fn header(&self, name: &str) -> &str {
        let found = self.headers.iter().find(|(known, _)| known == name);
        &found.expect(name).1
    }
}

/// Sends one HTTP request to a loopback port. `line` is, for example, `GET /`, and `headers` are complete header lines.
pub fn request(port: u16, line: &str, headers: &[&str], body: &str) -> HttpResponse {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    stream.set_read_timeout(Some(TEST_TIMEOUT)).expect("a time");
    let (headers, length) = (headers.join("\r\n"), body.len());
    let text = format!("{line} HTTP/1.1\r\n{headers}\r\nContent-Length: {length}\r\n\r\n{body}");
    stream.write_all(text.as_bytes()).expect("it reads");
    let mut reader = BufReader::new(stream);
    let mut lines = (&mut reader).lines().map(|line| line.expect("an answer"));
    let status = lines.next().expect("a status")[9..12]
        .parse()
        .expect("a number");
    let headers = lines.map_while(|line| {
        let (name, value) = line.split_once(':')?;
        Some((name.to_lowercase(), value.trim().to_owned()))
    });
    let mut response = HttpResponse {
        status,
        headers: headers.collect(),
        body: String::new(),
    };
    let length = response.header("content-length").parse().expect("a number");
    reader
        .take(length)
        .read_to_string(&mut response.body)
        .expect("text");
    response
}

pub struct Browser {
    driver: Child,
    port: u16,
    session: String,
}

impl Browser {
    /// Starts a browser that saves downloads in the working directory. Requires Chromium and chromedriver.
    pub fn start(workdir: &Workdir) -> Browser {
        let chromium = chromium();
        require(&[Need::Program("chromedriver")]);
        let log_path = workdir.path().join("driver.txt");
        // The arguments contain the working directory, so the process is killed when that is dropped.
        let driver = Command::new("chromedriver")
            .args([
                "--port=0",
                &format!("--log-path={}.log", log_path.display()),
            ])
            .env("TMPDIR", workdir.path())
            .stdout(File::create(&log_path).expect("a file"))
            .spawn()
            .expect("chromedriver starts");
        let port = wait_until("chromedriver listens", || {
            let text = fs::read_to_string(&log_path).ok()?;
            let (port, _) = text
                .split_once("successfully on port ")?
                .1
                .split_once('.')?;
            port.parse().ok()
        });
        let mut browser = Browser {
            driver,
            port,
            session: String::new(),
        };
        let options = json!({
            "binary": chromium,
            "args": [
                "--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run",
                "--disable-background-networking", "--disable-component-update", "--window-size=1280,900",
                format!("--user-data-dir={}", workdir.path().join("browser").display()),
            ],
            "prefs": {"download.default_directory": workdir.path()},
        });
        let capabilities =
            json!({"goog:chromeOptions": options, "goog:loggingPrefs": {"browser": "SEVERE"}});
        let session = browser.post("", json!({"capabilities": {"alwaysMatch": capabilities}}));
        browser.session = format!("/{}", session["sessionId"].as_str().expect("a session"));
        browser
    }

    fn command(&self, method: &str, path: &str, body: &str) -> HttpResponse {
        let line = format!("{method} /session{}{path}", self.session);
        request(self.port, &line, &["Host: localhost"], body)
    }

    #[track_caller]
    fn post(&self, path: &str, body: Value) -> Value {
        let response = self.command("POST", path, &body.to_string());
        assert_eq!(response.status, 200, "{path} {body}: {}", response.body);
        serde_json::from_str::<Value>(&response.body).expect("JSON")["value"].take()
    }

    fn devtools(&self, method: &str, parameters: Value) -> Value {
        self.post(
            "/goog/cdp/execute",
            json!({"cmd": method, "params": parameters}),
        )
    }

    /// Opens a URL that leads to the `watch` dashboard, and waits until the dashboard is ready.
    pub fn open(&self, address: &str) {
        self.post("/url", json!({"url": address}));
        self.wait_for_text("body[data-ready]", "");
    }

    /// Evaluates a JavaScript expression.
    #[track_caller]
    pub fn eval(&self, expression: &str) -> Value {
        let script = format!("return {expression}");
        self.post("/execute/sync", json!({"script": script, "args": []}))
    }

    /// The text of the first visible element that matches, if any.
    pub fn text(&self, selector: &str) -> Option<String> {
        let selector = json!(selector);
        let all = format!("[...document.querySelectorAll({selector})]");
        let text = self.eval(&format!(
            "{all}.find((one) => one.checkVisibility())?.textContent"
        ));
        text.as_str().map(str::to_owned)
    }

    /// Waits until a visible element contains `expected`, and returns its text.
    #[track_caller]
    pub fn wait_for_text(&self, selector: &str, expected: &str) -> String {
        let started = Instant::now();
        wait_until(selector, || {
            let is_late = started.elapsed() > TEST_TIMEOUT / 2;
            assert!(
                !is_late,
                "no `{expected}` in {selector}: {}",
                self.eval("document.body.innerText")
            );
            self.text(selector).filter(|text| text.contains(expected))
        })
    }

    /// Finds an element by CSS selector, or by XPath if `selector` starts with `/`.
    #[track_caller]
    fn element(&self, selector: &str) -> Value {
        let using = if selector.starts_with('/') {
            "xpath"
        } else {
            "css selector"
        };
        self.post("/element", json!({"using": using, "value": selector}))
    }

    #[track_caller]
    fn element_command(&self, selector: &str, command: &str, body: Value) {
        let element = self.element(selector);
        let id = element
            .as_object()
            .and_then(|one| one.values().next()?.as_str());
        self.post(
            &format!("/element/{}/{command}", id.expect("an element")),
            body,
        );
    }

    #[track_caller]
    pub fn click(&self, selector: &str) {
        self.element_command(selector, "click", json!({}));
    }

    #[track_caller]
    pub fn type_text(&self, selector: &str, text: &str) {
        self.element_command(selector, "value", json!({"text": text}));
    }

    /// Presses the keys in order on the focused element.
    pub fn press(&self, keys: &[&str]) {
        let strokes = keys.iter().flat_map(|key| {
            ["keyDown", "keyUp"].map(|action| json!({"type": action, "value": key}))
        });
        let strokes: Vec<Value> = strokes.collect();
        self.post(
            "/actions",
            json!({"actions": [{"type": "key", "id": "keys", "actions": strokes}]}),
        );
    }

    /// Drags the mouse from one element to another.
    pub fn drag(&self, from: &str, to: &str) {
        let at = |selector| json!({"type": "pointerMove", "origin": self.element(selector), "x": 0, "y": 0});
        let button = |action| json!({"type": action, "button": 0});
        let moves = [at(from), button("pointerDown"), at(to), button("pointerUp")];
        self.post(
            "/actions",
            json!({"actions": [{"type": "pointer", "id": "mouse", "actions": moves}]}),
        );
    }

    /// Drags a finger to the right, across the middle of an element.
    pub fn swipe(&self, selector: &str) {
        self.eval(&format!(
            "document.querySelector({}).scrollIntoView({{block: 'center'}})",
            json!(selector)
        ));
        let at =
            |x| json!({"type": "pointerMove", "origin": self.element(selector), "x": x, "y": 0});
        let touch = |action| json!({"type": action, "button": 0});
        let moves = [
            at(-80),
            touch("pointerDown"),
            at(0),
            at(80),
            touch("pointerUp"),
        ];
        let finger = json!({"type": "pointer", "id": "finger", "parameters": {"pointerType": "touch"}, "actions": moves});
        self.post("/actions", json!({"actions": [finger]}));
    }

    /// Emulates a screen of this size that prefers the `light` or `dark` colour scheme.
    pub fn emulate_screen(&self, (width, height): (u32, u32), scheme: &str) {
        let size =
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.devtools("Emulation.setDeviceMetricsOverride", size);
        let prefers = json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]});
        self.devtools("Emulation.setEmulatedMedia", prefers);
    }

    /// Saves a screenshot as `NAME.png` in the directory `$SCREENSHOTS`, if that is set.
    pub fn screenshot(&self, name: &str) {
        if let Ok(dir) = env::var("SCREENSHOTS") {
            let picture = self.devtools("Page.captureScreenshot", json!({}));
            let bytes = BASE64_STANDARD.decode(picture["data"].as_str().expect("a picture"));
            fs::write(format!("{dir}/{name}.png"), bytes.expect("base 64")).expect("written");
        }
    }

    /// Asserts that there was no script error and no Content Security Policy violation. Network errors are allowed,
    /// because tests stop the server.
    #[track_caller]
    pub fn expect_no_errors(&self) {
        let log = self.post("/se/log", json!({"type": "browser"}));
        let mut entries = log.as_array().expect("a list").iter();
        assert!(entries.all(|entry| entry["source"] == "network"), "{log}");
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // After a panic, dropping the working directory kills the remaining processes.
        if !std::thread::panicking() {
            self.command("DELETE", "", "");
        }
        let _ = self.driver.kill();
        let _ = self.driver.wait();
    }
}
