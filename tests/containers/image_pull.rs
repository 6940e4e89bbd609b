//! Pulling container images from a registry on loopback.

mod authentication;
mod retries;

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::MetadataExt;
use std::process::{Child, Command, Stdio};
use std::sync::Barrier;
use std::sync::atomic::{AtomicUsize, Ordering};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use paxosctl_hosts::image::digest_of;
use serde_json::json;

use crate::harness::{Need, require};
use crate::support::image_user::{ImageUser, versioned_image};
use crate::support::images::{Compression, Layer, TestImage};
use crate::support::registry::{Registry, Reply};
use crate::support::{wait_for_exit, wait_until};

/// `ann:secret` in Base64.
const LOGIN: &str = "YW5uOnNlY3JldA==";

/// A user, and a registry with one image of one uncompressed layer.
struct Fixture {
    user: ImageUser,
    registry: Registry,
    name: String,
    /// The digest of the layer.
    layer: String,
}

impl Fixture {
    fn new() -> Fixture {
        let (registry, image) = (Registry::start(), versioned_image("1"));
        Fixture {
            user: ImageUser::new(),
            name: registry.push("team/kv:1", &image, Compression::Plain),
            layer: digest_of(&image.layers[0].tar()),
            registry,
        }
    }

    fn intercept_layer(&self, change: impl Fn(Reply) -> Reply + Send + Sync + 'static) {
        let layer = self.layer.clone();
        self.registry
            .intercept(move |request, reply| match request.path.ends_with(&layer) {
                true => change(reply),
                false => reply,
            });
    }

    /// The `Range` header of each request for the layer.
    fn ranges(&self) -> Vec<String> {
        let requests = self.registry.requests_matching(&self.layer);
        requests
            .iter()
            .map(|it| it.header("range").into())
            .collect()
    }

    /// Starts a pull that stalls after downloading 1000 bytes of the layer. Later requests are served normally.
    fn stalled_pull(&self) -> Child {
        self.intercept_layer(|reply| reply.stall_after(1000));
        let pull = self.user.command(&["pull", &self.name]).spawn().unwrap();
        wait_until("a part of the layer is written", || {
            let work = fs::read_dir(self.user.path("cache/work"))
                .ok()?
                .next()?
                .ok()?;
            let part = work.path().join("downloads").join(&self.layer[7..]);
            (fs::metadata(part).ok()?.len() == 1000).then_some(())
        });
        self.intercept_layer(|reply| reply);
        pull
    }

    fn log_in(&self, settings: serde_json::Value) {
        let path = ".docker/config.json";
        self.user.workdir.write_file(path, &settings.to_string());
    }

    /// Requires bearer tokens, issued only to requests that `is_authorized` accepts. Each token is valid for two requests.
    fn require_tokens(&self, is_authorized: fn(&str, &str) -> bool) {
        let realm = format!("http://{}/token", self.registry.host);
        let challenge = format!("Bearer realm=\"{realm}\",service=\"tests\"");
        let served = AtomicUsize::new(0);
        self.registry.intercept(move |request, reply| {
            let token = format!("t{}", served.load(Ordering::SeqCst) / 2);
            let authorization = request.header("authorization");
            if request.path.starts_with("/token") {
                return match is_authorized(authorization, &request.body) {
                    true => Reply::new(200, json!({"access_token": token}).to_string()),
                    false => Reply::new(401, ""),
                };
            }
            if authorization != format!("Bearer {token}") {
                return Reply::new(401, "").header("WWW-Authenticate", &challenge);
            }
            served.fetch_add(1, Ordering::SeqCst);
            reply
        });
    }
}

#[apply(fast!)]
fn pulls_the_native_platform_with_concurrent_layers() {
    let lower = Layer::new().file("old", "").file("version", "1");
    let upper = Layer::new().file(".wh.old", "").hard_link("v", "version");
    let own = TestImage::new([lower, upper.clone(), upper]);
    let mut other_platform = versioned_image("other");
    other_platform.architecture = "sparc";
    for packing in [Compression::Gzip, Compression::Zstd] {
        let (user, registry) = (ImageUser::new(), Registry::start());
        let name = registry.push_index("kv:1", &[&other_platform, &own], packing);
        let (config, both) = (own.id(), Barrier::new(2));
        registry.intercept(move |request, reply| {
            if request.path.contains("/blobs/") && !request.path.ends_with(&config) {
                both.wait();
            }
            reply
        });
        let output = user.run(&["pull", &name]);
        let pinned = format!("{name}@{}\n", registry.digest("kv:1"));
        assert_eq!(output.expect_code(0).stdout, pinned);
        assert_eq!(output.stderr.lines().count(), 3, "{}", output.stderr);
        let root = user.get(&name).unwrap().root;
        assert!(!root.join("old").exists());
        assert_eq!(fs::metadata(root.join("v")).unwrap().nlink(), 2);

        let name = registry.push_index("kv:2", &[&other_platform], packing);
        user.assert_pull_fails(&name, "only for linux/sparc");
    }
}

#[apply(fast!)]
fn tag_is_cached_until_pulled_and_digest_forever() {
    let Fixture {
        user,
        registry,
        name,
        layer,
    } = Fixture::new();
    let pinned = user.pull(&name);
    assert_eq!(user.pull(&name), pinned);
    assert_eq!(registry.requests_matching(&layer).len(), 1);
    registry.push("team/kv:1", &versioned_image("2"), Compression::Gzip);
    assert_eq!(user.read_version(&name), "1");
    user.pull(&name);
    assert_eq!(user.read_version(&name), "2");
    assert_eq!(user.read_version(&pinned), "1");

    let other = ImageUser::new();
    other.pull(&name);
    assert_eq!(other.pull(&pinned), pinned);
    assert_eq!(other.read_version(&pinned), "1");
    assert_eq!(other.read_version(&name), "2");
}

#[apply(fast!)]
fn registry_errors_have_hints() {
    let fixture = Fixture::new();
    let unknown = format!("{}x", fixture.name);
    let expected = "check its name and tag (HTTP 404: manifest unknown)";
    fixture.user.assert_pull_fails(&unknown, expected);
    for (status, expected) in [
        (401, "requires a login: `docker login 127.0.0.1:"),
        (429, "limits pulls; try again in 60 s"),
        (500, "returned an error (HTTP 500: \\u{1b}[2J)"),
    ] {
        fixture.registry.intercept(move |_, _| {
            let printed = json!({"errors": [{"message": "\x1b[2J"}]});
            Reply::new(status, printed.to_string()).header("Retry-After", "60")
        });
        fixture.user.assert_pull_fails(&fixture.name, expected);
    }
}

#[apply(fast!)]
fn digest_mismatch_is_rejected() {
    let fixture = Fixture::new();
    let manifest = fixture.registry.digest("team/kv:1");
    let pinned = format!("{}@{manifest}", fixture.name);
    for changed in [manifest, versioned_image("1").id(), fixture.layer.clone()] {
        let expected = format!("digest mismatch: expected {changed}");
        fixture.registry.intercept(move |request, mut reply| {
            reply.body[0] ^= u8::from(request.path.ends_with(&changed));
            reply
        });
        fixture.user.assert_pull_fails(&pinned, &expected);
    }
    assert_eq!(fixture.user.cache_entries("images"), 0);
}

#[apply(fast!)]
fn public_images_need_no_login_and_tokens_are_renewed() {
    let fixture = Fixture::new();
    fixture.require_tokens(|authorization, _| authorization.is_empty());
    fixture.log_in(json!({"credsStore": "not-installed"}));
    fixture.user.pull(&fixture.name);
    let requests = fixture.registry.requests_matching("/token");
    assert_eq!(requests.len(), 2);
    let query = "/token?scope=repository%3Ateam%2Fkv%3Apull&service=tests";
    assert_eq!(requests[0].path, query);
}

#[apply(fast!)]
fn logins_come_from_dockers_file_and_its_helpers() {
    let fixture = Fixture::new();
    let (user, name, host) = (&fixture.user, &fixture.name, &fixture.registry.host);
    fixture.require_tokens(|authorization, form| {
        authorization.ends_with(LOGIN) || form.ends_with("_token=fresh")
    });
    user.assert_pull_fails(name, "requires a login");
    fixture.log_in(json!({"auths": {host: {"auth": "YW5uOng="}}}));
    user.assert_pull_fails(name, "refuses your login");
    fixture.log_in(json!({"auths": {host: {"auth": LOGIN}}}));
    user.pull(name);
    fixture.log_in(json!({"auths": {host: {"identitytoken": "fresh"}}}));
    user.pull(name);

    fixture.log_in(json!({"credHelpers": {host: "test"}}));
    user.assert_pull_fails(name, "docker-credential-test failed");
    let credentials = json!({"Username": "ann", "Secret": "secret"});
    let script =
        format!("#!/bin/sh\nread it; [ \"$1 $it\" = 'get {host}' ] && echo '{credentials}'");
    user.workdir.write_script("docker-credential-test", &script);
    let mut pull = user.command(&["pull", name]);
    wait_for_exit(pull.env("PATH", user.workdir.path()).spawn().unwrap()).expect_code(0);
}

#[apply(fast!)]
fn a_login_does_not_follow_a_redirect() {
    let (fixture, storage) = (Fixture::new(), Fixture::new());
    let elsewhere = format!("http://{}", storage.registry.host);
    let challenge = format!("Bearer realm=\"{elsewhere}/token\"");
    fixture.registry.intercept(move |request, reply| {
        if request.header("authorization") != format!("Basic {LOGIN}") {
            Reply::new(401, "").header("WWW-Authenticate", "Basic realm=\"tests\"")
        } else if request.path.contains("/blobs/") {
            Reply::new(307, "").header("Location", &format!("{elsewhere}{}", request.path))
        } else {
            reply
        }
    });
    fixture.log_in(json!({"auths": {&fixture.registry.host: {"auth": LOGIN}}}));
    fixture.user.pull(&fixture.name);
    assert_eq!(storage.ranges(), [""]);

    let refusal = move |_: &_, _| Reply::new(401, "").header("WWW-Authenticate", &challenge);
    storage.registry.intercept(refusal);
    fixture.user.assert_pull_fails(&fixture.name, "HTTP 401");
    for request in storage.registry.requests_matching("") {
        assert_eq!(request.header("authorization"), "", "{request:?}");
    }
}

#[apply(fast!)]
fn interrupted_layer_download_is_resumed() {
    let fixture = Fixture::new();
    fixture.intercept_layer(|reply| reply.close_after(800));
    fixture.user.pull(&fixture.name);
    assert_eq!(fixture.ranges(), ["", "bytes=800-", "bytes=1600-"]);
}

#[apply(fast!)]
fn a_pull_that_failed_is_resumed_also_where_ranges_are_ignored() {
    let fixture = Fixture::new();
    fixture.intercept_layer(|reply| match reply.status {
        200 => reply.close_after(800),
        _ => reply.close_after(0),
    });
    let output = fixture.user.run(&["pull", &fixture.name]);
    assert!(output.expect_code(3).stderr.contains("was interrupted"));
    fixture.intercept_layer(|_| Reply::new(200, versioned_image("1").layers[0].tar()));
    fixture.user.pull(&fixture.name);
    assert_eq!(fixture.ranges()[1..], ["bytes=800-"; 4]);
    assert_eq!(fixture.user.read_version(&fixture.name), "1");
}

#[apply(fast!)]
fn a_killed_pull_is_resumed_and_leaves_nothing() {
    for signal in [Signal::SIGKILL, Signal::SIGINT] {
        let fixture = Fixture::new();
        let pull = fixture.stalled_pull();
        kill(Pid::from_raw(pull.id() as i32), signal).unwrap();
        wait_for_exit(pull).expect_code(128 + signal as i32);
        assert_eq!(fixture.user.run(&["list"]).expect_code(0).stdout, "");
        fixture.user.pull(&fixture.name);
        assert_eq!(fixture.ranges(), ["", "bytes=1000-"]);
        assert_eq!(fixture.user.cache_entries("work"), 0);
    }
}

#[apply(fast!)]
fn next_pull_removes_leftovers_and_day_old_downloads() {
    let fixture = Fixture::new();
    let mut pull = fixture.stalled_pull();
    pull.kill().unwrap();
    wait_for_exit(pull);
    versioned_image("2").save(&fixture.user.path("other.tar"));
    let script = "set -e; mkdir -p cache/images/$(printf %064d 0)/root
        paxosctl image pull other.tar >&2; ls cache/work/*
        touch -d '2 days ago' cache/work/*/downloads; paxosctl image pull other.tar >&2";
    let output = wait_for_exit(
        fixture
            .user
            .isolate(fixture.user.workdir.shell(script))
            .spawn()
            .unwrap(),
    );
    assert_eq!(output.expect_code(0).stdout, "downloads\n");
    assert_eq!(
        (
            fixture.user.cache_entries("work"),
            fixture.user.cache_entries("images")
        ),
        (0, 1)
    );
}

#[apply(fast!)]
fn a_second_pull_waits_and_takes_over() {
    let fixture = Fixture::new();
    let mut first = fixture.stalled_pull();
    versioned_image("2").save(&fixture.user.path("other.tar"));
    fixture.user.pull("other.tar");
    let mut second = fixture
        .user
        .command(&["pull", &fixture.name])
        .spawn()
        .unwrap();
    let mut printed = BufReader::new(second.stderr.take().unwrap()).lines();
    assert!(printed.next().unwrap().unwrap().contains("waiting"));

    // Also corrupt the partial download of the first pull.
    let corrupt = "for part in cache/work/*/downloads/*; do echo junk >> $part; done";
    wait_for_exit(fixture.user.workdir.shell(corrupt).spawn().unwrap()).expect_code(0);
    first.kill().unwrap();
    wait_for_exit(first);
    wait_for_exit(second).expect_code(0);
    assert_eq!(fixture.ranges(), ["", "bytes=1005-", ""]);
    assert_eq!(fixture.user.read_version(&fixture.name), "1");
}

#[apply(fast!)]
fn https_needs_a_trusted_certificate_and_goes_through_the_proxy() {
    require(&[Need::Python, Need::Program("openssl")]);
    let fixture = Fixture::new();
    let user = &fixture.user;
    let make = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 \
        -subj /CN=tests -keyout key.pem -out trusted.pem -addext basicConstraints=CA:FALSE \
        -addext subjectAltName=IP:127.0.0.1,DNS:registry.test";
    wait_for_exit(user.workdir.shell(make).spawn().unwrap()).expect_code(0);
    let mut front = Command::new("python3");
    front.args(["-c", include_str!("../support/tls_front.py")]);
    front.arg(fixture.registry.host.rsplit(':').next().unwrap());
    // The arguments contain the working directory, so the process is killed when that is dropped.
    front.args([user.path("trusted.pem"), user.path("key.pem")]);
    let mut front = front.stdout(Stdio::piped()).spawn().unwrap();
    let mut printed = BufReader::new(front.stdout.take().unwrap()).lines();
    let host = format!("127.0.0.1:{}", printed.next().unwrap().unwrap());

    user.assert_pull_fails(&format!("{host}/team/kv:1"), "SSL_CERT_FILE");
    for registry in [&host, "registry.test"] {
        let mut pull = user.command(&["pull", &format!("{registry}/team/kv:1")]);
        pull.env("SSL_CERT_FILE", user.path("trusted.pem"));
        pull.env("HTTPS_PROXY", format!("http://{host}"));
        wait_for_exit(pull.spawn().unwrap()).expect_code(0);
    }
    let first = printed.next().unwrap().unwrap();
    assert!(first.starts_with("CONNECT registry.test:443"), "{first}");
    front.kill().unwrap();
    front.wait().unwrap();
}
