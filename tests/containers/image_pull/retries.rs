//! Registries that throttle or fail.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use super::*;

#[apply(fast!)]
fn each_request_is_retried_after_a_transient_error() {
    let fixture = Fixture::new();
    let challenge = format!("Bearer realm=\"http://{}/token\"", fixture.registry.host);
    let failed = Mutex::new(Vec::new());
    fixture.registry.intercept(move |request, reply| {
        let is_token = request.path.starts_with("/token");
        if !is_token && request.header("authorization") != "Bearer t" {
            return Reply::new(401, "").header("WWW-Authenticate", &challenge);
        }
        let mut failed = failed.lock().unwrap();
        if !failed.contains(&request.path) {
            failed.push(request.path.clone());
            // In order: the token, the manifest, the configuration and the layer.
            return Reply::new([500, 503, 502, 429][failed.len() - 1], "");
        }
        match is_token {
            true => Reply::new(200, r#"{"token": "t"}"#),
            false => reply,
        }
    });
    fixture.user.pull(&fixture.name);
    assert_eq!(fixture.ranges(), ["", ""]);
}

#[apply(fast!)]
fn no_request_comes_before_retry_after() {
    let fixture = Fixture::new();
    let first = Mutex::new(None);
    fixture.intercept_layer(move |reply| {
        let since = *first.lock().unwrap().get_or_insert_with(Instant::now);
        match since.elapsed() < Duration::from_secs(1) {
            true => Reply::new(429, "").header("Retry-After", "1"),
            false => reply,
        }
    });
    fixture.user.pull(&fixture.name);
    assert_eq!(fixture.ranges().len(), 2);
}

#[apply(fast!)]
fn a_layer_that_is_throttled_for_too_long_fails_at_once() {
    let fixture = Fixture::new();
    fixture.intercept_layer(|_| Reply::new(429, "").header("Retry-After", "3600"));
    let output = fixture.user.run(&["pull", &fixture.name]);
    assert!(output.expect_code(3).stderr.contains("try again in 3600 s"));
    assert_eq!(fixture.ranges().len(), 1);
}

#[apply(fast!)]
fn ctrl_c_interrupts_the_backoff() {
    let fixture = Fixture::new();
    fixture.intercept_layer(|_| Reply::new(429, "").header("Retry-After", "50"));
    let mut pull = fixture.user.command(&["pull", &fixture.name]);
    let pull = pull.spawn().unwrap();
    wait_until("the layer is requested", || fixture.ranges().pop());
    let signalled = Instant::now();
    kill(Pid::from_raw(pull.id() as i32), Signal::SIGINT).unwrap();
    wait_for_exit(pull).expect_code(130);
    assert!(signalled.elapsed() < Duration::from_secs(40));
    assert_eq!(fixture.ranges().len(), 1);
}
