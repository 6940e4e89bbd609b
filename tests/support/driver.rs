//! A browser that is clicked and typed in, through `chromedriver`, and as much of HTTP as that takes.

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
use crate::support::{DEADLINE, Place, wait_until};

/// Keys, as WebDriver spells them.
pub const ENTER: &str = "\u{e007}";
pub const TAB: &str = "\u{e004}";
pub const LEFT: &str = "\u{e012}";
pub const RIGHT: &str = "\u{e014}";
pub const DOWN: &str = "\u{e015}";

pub struct Answer {
    pub status: u16,
    /// With names in small letters.
    pub headers: Vec<(String, String)>,
    pub body: String,
}

impl Answer {
    #[track_caller]
    pub fn header(&self, name: &str) -> &str {
        let found = self.headers.iter().find(|(known, _)| known == name);
        &found.expect(name).1
    }
}

/// One request to a port of this machine. `line` is `GET /`, and `headers` are whole lines.
pub fn request(port: u16, line: &str, headers: &[&str], body: &str) -> Answer {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    stream.set_read_timeout(Some(DEADLINE)).expect("a time");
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
    let mut answer = Answer {
        status,
        headers: headers.collect(),
        body: String::new(),
    };
    let length = answer.header("content-length").parse().expect("a number");
    reader
        .take(length)
        .read_to_string(&mut answer.body)
        .expect("text");
    answer
}

pub struct Browser {
    driver: Child,
    port: u16,
    session: String,
}

impl Browser {
    /// It saves downloads in the place. Requires Chromium and chromedriver.
    pub fn start(place: &Place) -> Browser {
        let chromium = chromium();
        require(&[Need::Program("chromedriver")]);
        let said = place.path().join("driver.txt");
        // It names the place, and so does not outlive it.
        let driver = Command::new("chromedriver")
            .args(["--port=0", &format!("--log-path={}.log", said.display())])
            .env("TMPDIR", place.path())
            .stdout(File::create(&said).expect("a file"))
            .spawn()
            .expect("chromedriver starts");
        let port = wait_until("chromedriver listens", || {
            let text = fs::read_to_string(&said).ok()?;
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
                format!("--user-data-dir={}", place.path().join("browser").display()),
            ],
            "prefs": {"download.default_directory": place.path()},
        });
        let wanted =
            json!({"goog:chromeOptions": options, "goog:loggingPrefs": {"browser": "SEVERE"}});
        let session = browser.post("", json!({"capabilities": {"alwaysMatch": wanted}}));
        browser.session = format!("/{}", session["sessionId"].as_str().expect("a session"));
        browser
    }

    fn ask(&self, method: &str, path: &str, body: &str) -> Answer {
        let line = format!("{method} /session{}{path}", self.session);
        request(self.port, &line, &["Host: localhost"], body)
    }

    #[track_caller]
    fn post(&self, path: &str, body: Value) -> Value {
        let answer = self.ask("POST", path, &body.to_string());
        assert_eq!(answer.status, 200, "{path} {body}: {}", answer.body);
        serde_json::from_str::<Value>(&answer.body).expect("JSON")["value"].take()
    }

    fn devtools(&self, command: &str, parameters: Value) -> Value {
        self.post(
            "/goog/cdp/execute",
            json!({"cmd": command, "params": parameters}),
        )
    }

    /// Opens an address that leads to the page of `watch`, and waits until that shows something.
    pub fn open(&self, address: &str) {
        self.post("/url", json!({"url": address}));
        self.sees("body[data-ready]", "");
    }

    /// The value of an expression of JavaScript.
    #[track_caller]
    pub fn value(&self, expression: &str) -> Value {
        let script = format!("return {expression}");
        self.post("/execute/sync", json!({"script": script, "args": []}))
    }

    /// The text of an element; none unless it is there and shown.
    pub fn text(&self, selector: &str) -> Option<String> {
        let selector = json!(selector);
        let all = format!("[...document.querySelectorAll({selector})]");
        let text = self.value(&format!(
            "{all}.find((one) => one.checkVisibility())?.textContent"
        ));
        text.as_str().map(str::to_owned)
    }

    /// Waits until an element is shown with these words, and returns its text.
    #[track_caller]
    pub fn sees(&self, selector: &str, words: &str) -> String {
        let begun = Instant::now();
        wait_until(selector, || {
            let is_late = begun.elapsed() > DEADLINE / 2;
            assert!(
                !is_late,
                "no `{words}` in {selector}: {}",
                self.value("document.body.innerText")
            );
            self.text(selector).filter(|text| text.contains(words))
        })
    }

    /// By a selector of CSS, or by a path that begins with `/`.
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
    fn to_element(&self, selector: &str, what: &str, body: Value) {
        let element = self.element(selector);
        let id = element
            .as_object()
            .and_then(|one| one.values().next()?.as_str());
        self.post(
            &format!("/element/{}/{what}", id.expect("an element")),
            body,
        );
    }

    #[track_caller]
    pub fn click(&self, selector: &str) {
        self.to_element(selector, "click", json!({}));
    }

    #[track_caller]
    pub fn write(&self, selector: &str, text: &str) {
        self.to_element(selector, "value", json!({"text": text}));
    }

    /// Presses keys, one after the other, wherever the focus is.
    pub fn press(&self, keys: &[&str]) {
        let strokes = keys
            .iter()
            .flat_map(|key| ["keyDown", "keyUp"].map(|way| json!({"type": way, "value": key})));
        let strokes: Vec<Value> = strokes.collect();
        self.post(
            "/actions",
            json!({"actions": [{"type": "key", "id": "keys", "actions": strokes}]}),
        );
    }

    /// Draws a line with the mouse.
    pub fn drag(&self, from: &str, to: &str) {
        let at = |selector| json!({"type": "pointerMove", "origin": self.element(selector), "x": 0, "y": 0});
        let button = |way| json!({"type": way, "button": 0});
        let moves = [at(from), button("pointerDown"), at(to), button("pointerUp")];
        self.post(
            "/actions",
            json!({"actions": [{"type": "pointer", "id": "mouse", "actions": moves}]}),
        );
    }

    /// A screen of this size, on a system that prefers `light` or `dark`.
    pub fn screen(&self, (width, height): (u32, u32), scheme: &str) {
        let size =
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.devtools("Emulation.setDeviceMetricsOverride", size);
        let prefers = json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]});
        self.devtools("Emulation.setEmulatedMedia", prefers);
    }

    /// Saves what is seen as `NAME.png` in the directory `$SCREENSHOTS`, if that is set.
    pub fn photograph(&self, name: &str) {
        if let Ok(dir) = env::var("SCREENSHOTS") {
            let picture = self.devtools("Page.captureScreenshot", json!({}));
            let bytes = BASE64_STANDARD.decode(picture["data"].as_str().expect("a picture"));
            fs::write(format!("{dir}/{name}.png"), bytes.expect("base 64")).expect("written");
        }
    }

    /// No script failed, and the page's policy refused nothing. A server that was ended is no mistake of the page.
    #[track_caller]
    pub fn expect_no_errors(&self) {
        let log = self.post("/se/log", json!({"type": "browser"}));
        let mut entries = log.as_array().expect("a list").iter();
        assert!(entries.all(|entry| entry["source"] == "network"), "{log}");
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // After a failure the place ends what is left.
        if !std::thread::panicking() {
            self.ask("DELETE", "", "");
        }
        let _ = self.driver.kill();
        let _ = self.driver.wait();
    }
}
