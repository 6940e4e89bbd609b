//! Who may see the page: the owner's browser, and nobody else.
//!
//! Other users of the machine can connect to a loopback port, and can read command lines. So the browser is given a
//! file that only the owner can read, which leads to an address with a secret. That works once and becomes a cookie,
//! and another secret takes its place, for another browser. Browsers send the cookies of a host to all its ports, so
//! the cookie is for a path that nobody can guess. A page from elsewhere, under a name that is made to mean this
//! machine, shows in `Host` or `Origin`.

use std::env;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::thread;

use http::HeaderMap;
use http::header::{COOKIE, HOST, ORIGIN};
use tempfile::{Builder, TempPath};

use crate::locks::lock;
use crate::output::note;
use crate::private;
use crate::randomness::random_bytes;
use crate::state::home;

#[derive(Debug)]
pub struct Door {
    port: u16,
    /// `/…/`, below which the page lies.
    pub path: String,
    cookie: String,
    /// What lets the next browser in.
    secret: Mutex<String>,
    /// The file that leads there, where a browser is opened. It is removed when it is dropped.
    file: Mutex<Option<TempPath>>,
}

impl Door {
    /// # Errors
    /// There is no randomness.
    pub fn new(port: u16) -> io::Result<Door> {
        Ok(Door {
            port,
            path: format!("/{}/", &random()?[..16]),
            cookie: format!("paxosctl={}", random()?),
            secret: Mutex::new(random()?),
            file: Mutex::new(None),
        })
    }

    /// Opens a browser if it `may` and there is a display, and else prints the address.
    pub fn invite(&self, may: bool) {
        let is_set = |name| env::var_os(name).is_some_and(|value| !value.is_empty());
        let has_display = ["DISPLAY", "WAYLAND_DISPLAY", "BROWSER"]
            .into_iter()
            .any(is_set);
        let address = self.address(&lock(&self.secret));
        let instead = format!("the page is at {address} (the address works once); Ctrl-C ends it");
        if !(may && has_display) || self.open(&address, instead.clone()).is_err() {
            self.close();
            note(&instead);
        }
    }

    /// `instead` is said if the browser fails.
    fn open(&self, address: &str, instead: String) -> io::Result<()> {
        // Browsers in a sandbox have a temporary directory of their own.
        let dir = home().canonicalize().unwrap_or_else(|_| env::temp_dir());
        let mut file = Builder::new()
            .prefix("watch-")
            .suffix(".html")
            .tempfile_in(dir)?;
        file.write_all(leading_to(address).as_bytes())?;
        let path = file.path().to_owned();
        *lock(&self.file) = Some(file.into_temp_path());
        let browser = env::var_os("BROWSER").filter(|name| !name.is_empty());
        let mut browser = Command::new(browser.unwrap_or_else(|| "xdg-open".into()))
            .arg(&path)
            // Ctrl-C is not for the browser.
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        note(&format!(
            "the page opens in your browser, by {}; Ctrl-C ends it",
            path.display()
        ));
        let wait = move || {
            if !browser.wait().is_ok_and(|status| status.success()) {
                note(&instead);
            }
        };
        thread::Builder::new().spawn(wait).map(drop)
    }

    /// Removes the file.
    pub fn close(&self) {
        *lock(&self.file) = None;
    }

    /// The value of `Set-Cookie`, if this is the secret. It is none afterwards.
    pub fn enter(&self, offered: &str) -> Option<String> {
        let mut secret = lock(&self.secret);
        if !is_same(offered, &secret) {
            return None;
        }
        *secret = random().ok()?;
        let address = self.address(&secret);
        let written =
            (lock(&self.file).as_ref()).map(|file| private::write(file, leading_to(&address)));
        if !matches!(written, Some(Ok(()))) {
            note(&format!("a browser came in; another one can at {address}"));
        }
        Some(format!(
            "{}; Path={}; HttpOnly; SameSite=Lax",
            self.cookie, self.path
        ))
    }

    /// Whether a request has the cookie.
    pub fn knows(&self, headers: &HeaderMap) -> bool {
        let lines = headers.get_all(COOKIE).iter();
        let lines = lines.filter_map(|line| line.to_str().ok());
        let mut cookies = lines.flat_map(|line| line.split(';'));
        cookies.any(|cookie| is_same(cookie.trim(), &self.cookie))
    }

    fn address(&self, secret: &str) -> String {
        format!("http://127.0.0.1:{}/enter/{secret}", self.port)
    }
}

/// Whether a request is for this machine, and from no page of another. The port is any, so that it can be forwarded.
pub fn is_local(headers: &HeaderMap) -> bool {
    let all = |name, prefix: &str| {
        let mut values = headers.get_all(name).iter();
        values.all(|value| {
            let authority = value
                .to_str()
                .ok()
                .and_then(|text| text.strip_prefix(prefix));
            authority.is_some_and(is_loopback)
        })
    };
    headers.contains_key(HOST) && all(HOST, "") && all(ORIGIN, "http://")
}

fn is_loopback(authority: &str) -> bool {
    let host = match authority.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() => host,
        _ => authority,
    };
    let is_address = host
        .parse()
        .is_ok_and(|ip: std::net::Ipv4Addr| ip.is_loopback());
    is_address || host == "[::1]" || host.eq_ignore_ascii_case("localhost")
}

fn leading_to(address: &str) -> String {
    format!(
        "<!doctype html><meta http-equiv=\"refresh\" content=\"0; url={address}\"><a href=\"{address}\">paxosctl watch</a>\n"
    )
}

/// 64 hexadecimal digits.
fn random() -> io::Result<String> {
    let bytes: [u8; 32] = random_bytes()?;
    Ok(bytes.map(|byte| format!("{byte:02x}")).concat())
}

/// Takes as long wherever they differ.
fn is_same(one: &str, other: &str) -> bool {
    let pairs = one.bytes().zip(other.bytes());
    one.len() == other.len() && pairs.fold(0, |differ, (a, b)| differ | (a ^ b)) == 0
}
