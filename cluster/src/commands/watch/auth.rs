//! Dashboard authentication: only the owner's browser gets access.
//!
//! Other users of the machine can connect to a loopback port and read command lines. So the browser is given a file,
//! readable only by the owner, that redirects to a URL with a one-time token. The token is exchanged for a cookie and
//! replaced by a new token for another browser. Browsers send a host's cookies to all its ports, so the cookie is
//! scoped to an unguessable path. DNS rebinding is detected from `Host` or `Origin`.

use std::env;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::thread;

use http::HeaderMap;
use http::header::{COOKIE, HOST, ORIGIN};
use tempfile::{Builder, TempPath};

use crate::output::note;
use crate::private_fs;
use crate::randomness::random_bytes;
use crate::state::home;
use crate::sync_util::lock;

#[derive(Debug)]
pub struct Auth {
    port: u16,
    /// Random path prefix of the dashboard: `/…/`.
    pub path: String,
    cookie: String,
    /// One-time token for the next browser.
    token: Mutex<String>,
    /// The redirect file, if a browser was opened. It is removed on drop.
    file: Mutex<Option<TempPath>>,
}

impl Auth {
    /// # Errors
    /// Random bytes are unavailable.
    pub fn new(port: u16) -> io::Result<Auth> {
        Ok(Auth {
            port,
            path: format!("/{}/", &random_hex()?[..16]),
            cookie: format!("paxosctl={}", random_hex()?),
            token: Mutex::new(random_hex()?),
            file: Mutex::new(None),
        })
    }

    /// Opens a browser if allowed and a display exists; otherwise prints the URL.
    pub fn invite(&self, may_open: bool) {
        let is_set = |name| env::var_os(name).is_some_and(|value| !value.is_empty());
        let has_display = ["DISPLAY", "WAYLAND_DISPLAY", "BROWSER"]
            .into_iter()
            .any(is_set);
        let login_url = self.login_url(&lock(&self.token));
        let fallback = format!("the page is at {login_url} (single-use URL); press Ctrl-C to stop");
        if !(may_open && has_display) || self.open_browser(&login_url, fallback.clone()).is_err() {
            self.remove_file();
            note(&fallback);
        }
    }

    /// Launches the browser. `fallback` is printed if it fails.
    fn open_browser(&self, login_url: &str, fallback: String) -> io::Result<()> {
        // Sandboxed browsers have a private temporary directory.
        let dir = home().canonicalize().unwrap_or_else(|_| env::temp_dir());
        let mut file = Builder::new()
            .prefix("watch-")
            .suffix(".html")
            .tempfile_in(dir)?;
        file.write_all(redirect_page(login_url).as_bytes())?;
        let path = file.path().to_owned();
        *lock(&self.file) = Some(file.into_temp_path());
        let browser = env::var_os("BROWSER").filter(|name| !name.is_empty());
        let mut browser = Command::new(browser.unwrap_or_else(|| "xdg-open".into()))
            .arg(&path)
            // Keep Ctrl-C from reaching the browser.
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        note(&format!(
            "opening the page in your browser through {}; if it cannot read that file, `paxosctl watch --no-open` prints a URL; press Ctrl-C to stop",
            path.display()
        ));
        let wait = move || {
            if !browser.wait().is_ok_and(|status| status.success()) {
                note(&fallback);
            }
        };
        thread::Builder::new().spawn(wait).map(drop)
    }

    /// Removes the redirect file.
    pub fn remove_file(&self) {
        *lock(&self.file) = None;
    }

    /// Exchanges the one-time token for a `Set-Cookie` value and rotates the token. `None` if it does not match.
    pub fn redeem(&self, offered: &str) -> Option<String> {
        let mut token = lock(&self.token);
        if !constant_time_eq(offered, &token) {
            return None;
        }
        *token = random_hex().ok()?;
        let login_url = self.login_url(&token);
        let written = (lock(&self.file).as_ref())
            .map(|file| private_fs::write(file, redirect_page(&login_url)));
        if !matches!(written, Some(Ok(()))) {
            note(&format!(
                "a browser connected; URL for another browser: {login_url}"
            ));
        }
        Some(format!(
            "{}; Path={}; HttpOnly; SameSite=Lax",
            self.cookie, self.path
        ))
    }

    /// Whether a request carries the session cookie.
    pub fn has_cookie(&self, headers: &HeaderMap) -> bool {
        let lines = headers.get_all(COOKIE).iter();
        let lines = lines.filter_map(|line| line.to_str().ok());
        let mut cookies = lines.flat_map(|line| line.split(';'));
        cookies.any(|cookie| constant_time_eq(cookie.trim(), &self.cookie))
    }

    fn login_url(&self, token: &str) -> String {
        format!("http://127.0.0.1:{}/enter/{token}", self.port)
    }
}

/// Whether `Host` and `Origin` name a loopback address. Any port is accepted, so that port forwarding works.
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

fn redirect_page(login_url: &str) -> String {
    format!(
        "<!doctype html><meta http-equiv=\"refresh\" content=\"0; url={login_url}\"><a href=\"{login_url}\">paxosctl watch</a>\n"
    )
}

/// Returns 64 random hexadecimal digits.
fn random_hex() -> io::Result<String> {
    let bytes: [u8; 32] = random_bytes()?;
    Ok(bytes.map(|byte| format!("{byte:02x}")).concat())
}

/// Compares in constant time.
fn constant_time_eq(one: &str, other: &str) -> bool {
    let pairs = one.bytes().zip(other.bytes());
    one.len() == other.len() && pairs.fold(0, |differ, (a, b)| differ | (a ^ b)) == 0
}
