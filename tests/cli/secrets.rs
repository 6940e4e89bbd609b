//! Plants a secret by every route, runs each command to a failure, and searches all output and all saved files.

use std::fs;
use std::path::Path;

use crate::harness::{Need, require};
use crate::support::image_user::ImageUser;
use crate::support::images::TestImage;
use crate::support::{Workdir, wait_for_exit, wait_until};

/// Part of every secret, and unchanged by escaping.
const MARK: &str = "Zq7x";
const VARIABLES: &str = "LOGIN IN_ENV IN_FILE IN_FILE_ONCE IN_STEP API_KEY LICENSE";
const REPORTS: &str = "--report table --report junit=out/junit.xml --report markdown=out/summary.md \
                       --report html=out/index.html --report json=out/result.json";

const COMPOSE: &str = r#"
services:
  kv:
    image: ./kv.tar
    command: [sh, /start.sh, "${LOGIN}", "${DOTENV_PASSWORD}"]
    environment: [API_KEY, "ALERT=to ${WEBHOOK}", "LEVEL=${VERBOSITY:-none}"]
    env_file: kv.env
    volumes: ["./start.sh:/start.sh:ro"]
    secrets: [license, token, {source: key, target: /key}]
    post_start: [{command: env}]
secrets: {license: {environment: LICENSE}, token: {file: token.txt}, key: {file: key.txt}}
"#;

const DESCRIPTION: &str = r#"
version: 1
name: kv
compose: compose.yml
servers:
  services: [kv]
  env: {URL: "kv://{ip}/?{secret:IN_ENV}"}
  files: {kv.conf: "auth {secret:IN_FILE}\n"}
  files_once: {once.conf: "auth {secret:IN_FILE_ONCE}\n"}
  ready: {tcp: 6379}
do: {show: "echo {secret:IN_STEP}"}
clients: {speaks: redis, password: "{secret:LOGIN}"}
workloads: [set]
claims: linearizable
survives: [kill]
"#;

/// Prints all that the server knows in several encodings, stores it, and reports it in a violated assertion.
const START: &str = r#"
all=$(echo "$@" $API_KEY $FILE_PASSWORD $URL $(cat /run/secrets/* /key))
echo "received $(echo "$all" | grep -o Zq7x | wc -l) secrets: $all"
for escape in '%40' '\\u0040' '\&#64;' "$(printf '\033[1m@')"; do echo "$all" | sed "s/@/$escape/g"; done
echo "$all" | fold -w 7
echo "$all" > hoard
printf '{"antithesis_assert":{"id":"%s\\nforged","display_type":"%s","hit":true,"condition":false,"location":{"file":"%s"},"details":"%s"}}\n' \
  "$1" Always "$2" "$all" "$1" Sometimes "$2" "" >> "$ANTITHESIS_SDK_LOCAL_OUTPUT"
exec redis-server --requirepass "$1" --save ''
"#;

const PLAN: &str = "version: 1\nsystem: kv.yaml\ncluster: {servers: 1}\n\
                    traffic: [{at: 0s, for: 500ms, load: {clients: 1, rate: 50/s}}]\n";

fn project() -> ImageUser {
    require(&[Need::Hosts, Need::Disks]);
    let user = ImageUser::new();
    TestImage::redis().save(&user.path("kv.tar"));
    for (name, text) in [
        ("compose.yml", COMPOSE),
        ("kv.yaml", DESCRIPTION),
        ("start.sh", START),
        (
            "plan.yaml",
            &format!("{PLAN}faults: [{{at: 100ms, do: {{show: s1}}}}]"),
        ),
        (".env", "DOTENV_PASSWORD=Zq7x@dotenv"),
        ("kv.env", "FILE_PASSWORD=Zq7x@env-file"),
        ("token.txt", "Zq7x@token\n"),
        ("key.txt", "Zq7x@key\n"),
        ("out/job.md", ""),
    ] {
        user.workdir.write_file(name, text);
    }
    user
}

/// Runs a shell line with the secrets set, and returns its output, which must be free of them.
#[track_caller]
fn run(user: &ImageUser, line: &str, code: i32) -> String {
    let mut command = user.isolate(user.workdir.shell(line));
    command.envs(
        VARIABLES
            .split(' ')
            .map(|name| (name, format!("{MARK}@{name}."))),
    );
    command.envs([
        ("WEBHOOK", "https://hooks.invalid/T0"),
        ("VERBOSITY", "received"),
        ("GITHUB_ACTIONS", "true"),
        ("GITHUB_STEP_SUMMARY", "out/job.md"),
    ]);
    let output = wait_for_exit(command.spawn().expect("a shell"));
    let printed = format!("{}{}", output.expect_code(code).stdout, output.stderr);
    assert!(!printed.contains(MARK), "{printed}");
    assert!(
        !printed.lines().any(|it| it.trim().starts_with("forged")),
        "{printed}"
    );
    assert_no_secret(&user.path("out"));
    printed
}

fn assert_no_secret(dir: &Path) {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let (path, kind) = (entry.path(), entry.file_type().expect("a type"));
        assert!(!path.to_string_lossy().contains(MARK), "{path:?}");
        if kind.is_dir() && !path.ends_with(".paxosctl/private") {
            assert_no_secret(&path);
        } else if kind.is_file() {
            let bytes = fs::read(&path).expect("a file");
            let text = String::from_utf8_lossy(&bytes).replace('\n', "");
            assert!(!text.contains(MARK), "{path:?}");
        }
    }
}

#[apply(slow!)]
fn no_command_prints_or_saves_a_secret() {
    let user = &project();
    let printed = run(
        user,
        &format!("paxosctl run plan.yaml --out out/run {REPORTS}"),
        1,
    );
    assert!(!printed.contains("literal password"), "{printed}");
    run(user, "unset LOGIN API_KEY; paxosctl check out/run", 1);
    run(user, "grep hooks.invalid out/run/plan.*", 1);
    let printed = run(user, "unset WEBHOOK VERBOSITY; paxosctl shrink out/run", 3);
    assert!(printed.contains("not set: VERBOSITY, WEBHOOK"), "{printed}");
    let printed = run(user, "unset API_KEY; paxosctl shrink out/run", 3);
    assert!(printed.contains("API_KEY is not set"), "{printed}");
    run(user, "paxosctl shrink out/run --runs 1 --tries 1", 0);
    run(user, "cd out; paxosctl run run/shrunk.yaml --out again", 1);
    run(
        user,
        "grep 'received 8 secrets' out/again/nodes/s1/output.log",
        0,
    );
    run(
        user,
        &format!(
            "paxosctl explore kv.yaml --runs 1 --failover 200ms --fail-fast --no-shrink --out out/explore {REPORTS}"
        ),
        1,
    );
    run(
        user,
        &format!("paxosctl crash plan.yaml --for 1s --jobs 1 --out out/crash {REPORTS}"),
        1,
    );
    run(user, "paxosctl crash out/crash --for 1ms --jobs 1", 1);
    for (run, file) in [
        ("run", "nodes/s1/data/data/hoard"),
        ("crash", "recorded/s1.disk"),
    ] {
        let private = private_dir(&user.path(&format!("out/{run}"))).expect(run);
        assert!(private.join(file).is_file(), "{run}");
    }

    let resume = "mkdir saved && cp -a out/run/nodes/s1/data saved/s1 && paxosctl up kv.yaml --on saved -d && \
                  grep -rq --include once.conf \"auth $IN_FILE_ONCE\" .paxosctl; found=$?; paxosctl down; exit $found";
    run(user, resume, 0);
    // The working data of `up` stays as it is.
    run(user, "rm .paxosctl/clusters/kv/s1/data/data/hoard", 0);
    assert_no_secret(&user.path(".paxosctl"));
}

#[apply(slow!)]
fn a_password_that_is_an_ordinary_word_changes_no_verdict() {
    require(&[Need::Hosts, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    let description = "version: 1\nservers:\n  start: redis-server --requirepass 1\n  ready: {speaks: redis}\n  \
                       env: {A_PASSWORD: ok, B_PASSWORD: refused, C_PASSWORD: s1}\n\
                       leader: {run: 'sh -c \"echo 1\" {key}'}\nclients: {speaks: redis, password: '1'}\n\
                       workloads: [set]\nclaims: durable";
    workdir.write_file("kv.yaml", description);
    let pause = "faults: [{at: 100ms, pause: leader(k1), for: 100ms}]";
    workdir.write_file("plan.yaml", &format!("{PLAN}{pause}"));
    let output = workdir.run(&["run", "plan.yaml", "--out", "run"]);
    assert!(output.expect_code(0).stderr.contains("literal password"));
    workdir.run(&["check", "run"]).expect_code(0);

    workdir.write_file("kv.yaml", &description.replace("'1'", "login"));
    let output = workdir.run(&["run", "plan.yaml"]);
    assert!(format!("{:?}", output.expect_code(3)).contains("cannot connect"));
}

/// Prints lines whose words are passwords, and exits once in a way that it announces.
const PRINTER: &str = r#"
redis-server --save '' --protected-mode no --appendonly yes --appendfsync always > /dev/null &
[ -e exited ] && wait
until redis-cli keys '*' 2> /dev/null | grep -q .; do sleep 0.05; done
echo "Zq7x@LOGIN.: damage"; echo "***********: decoy"; echo "thread 'a' panicked at kv.rs:7:2: a gap"
echo '{"antithesis_assert":{"id":"panicked twice","display_type":"Reachable","hit":true,"condition":true}}' >> "$ANTITHESIS_SDK_LOCAL_OUTPUT"
touch exited; echo "Zq7x@LOGIN.: leaving"; exit 1
"#;

#[apply(slow!)]
fn output_is_matched_before_it_is_masked() {
    require(&[Need::Hosts, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    workdir.write_file("kv.sh", PRINTER);
    let description = "version: 1\nservers:\n  start: sh {here}/kv.sh\n  ready: {tcp: 6379}\n  may_exit: ['LOGIN.: leaving']\n  \
                       env: {A: '{secret:LOGIN}', B_PASSWORD: panicked}\nclients: {speaks: redis}\nworkloads: [set]";
    workdir.write_file("kv.yaml", description);
    let events = "events: {damage: 'LOGIN.: damage', decoy: 'LOGIN.: decoy', twice: {reaches: panicked twice}}\n\
                  forbid: [damage, decoy]";
    workdir.write_file(
        "plan.yaml",
        &format!("{}{events}", PLAN.replace("500ms", "2s")),
    );
    let mut command = workdir.command(&["run", "plan.yaml", "--out", "run", "--report", "json"]);
    let output = wait_for_exit(
        command
            .env("LOGIN", "Zq7x@LOGIN.")
            .spawn()
            .expect("it starts"),
    );
    let result = output.expect_code(1).json();
    let counts = ["damage", "decoy", "twice"].map(|name| result["events"][name].as_u64());
    assert_eq!(counts, [Some(1), Some(0), Some(1)]);
    let read = |name: &str| fs::read_to_string(workdir.path().join(name)).expect(name);
    assert!(!read("run/history.jsonl").contains("\"died\""));
    assert!(output.stdout.contains("***********: damage"));
    assert_no_secret(&workdir.path().join("run"));

    workdir.write_file(
        "kv.sh",
        "echo \"thread 'a' panicked at kv.rs:7:2: a gap\"; exec redis-server --protected-mode no",
    );
    workdir.write_file("plan.yaml", &format!("{PLAN}forbid: [panic]"));
    let mut command = workdir.command(&["run", "plan.yaml"]);
    let output = wait_for_exit(command.env("LOGIN", "unused").spawn().expect("it starts"));
    assert!(output.expect_code(1).stdout.contains("******** at kv.rs"));
}

/// Stores its secret in files, in a file's name and in a link, and loses writes at a power loss.
const HOARDER: &str = r#"
echo "{\"token\": \"$TOKEN\"}" > settings.json; printf %s "$TOKEN" | base64 > encoded; ln -sf "$TOKEN" link
echo plain > plain; echo "started with $TOKEN"
exec redis-server --protected-mode no --appendonly yes --appendfsync no --appendfilename "$TOKEN"
"#;

const HOARDING_PLAN: &str = r#"
version: 1
system:
  servers:
    start: sh {here}/kv.sh
    env: {TOKEN: "{secret:TOKEN}"}
    files: {kv.conf: "auth {secret:TOKEN}"}
    ready: {tcp: 6379}
  clients: {speaks: redis}
  workloads: [set]
  claims: durable
  survives: [power_off]
cluster: {servers: 1}
traffic: [{at: 0s, for: 1s, load: {clients: 1, rate: 50/s}}]
settle: 1s
faults: [{when: {writes: {s1: "appendonlydir/*"}, nth: 10}, power_off: s1, restart_after: 100ms}]
"#;

fn hoarder() -> Workdir {
    require(&[Need::Hosts, Need::Disks, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    workdir.write_file("kv.sh", HOARDER);
    workdir.write_file("plan.yaml", HOARDING_PLAN);
    workdir.write_file("tmp/empty", "");
    workdir
}

fn spawn(workdir: &Workdir, line: &str) -> std::process::Child {
    let mut command = workdir.shell(line);
    command
        .env("TOKEN", format!("{MARK}-stored"))
        .env("TMPDIR", workdir.path().join("tmp"));
    command.spawn().expect("a shell")
}

/// Like [`run`], for the [`hoarder`].
#[track_caller]
fn hoard(workdir: &Workdir, line: &str, code: i32) -> String {
    let output = wait_for_exit(spawn(workdir, line));
    let printed = format!("{}{}", output.expect_code(code).stdout, output.stderr);
    assert!(!printed.contains(MARK), "{printed}");
    assert_no_secret(&workdir.path().join("out"));
    printed
}

fn private_dir(run: &Path) -> Option<std::path::PathBuf> {
    let pointer: serde_json::Value =
        serde_json::from_slice(&fs::read(run.join("private.json")).ok()?).ok()?;
    Some(pointer["private_dir"].as_str()?.into())
}

#[apply(slow!)]
fn data_with_a_secret_stays_private_and_usable() {
    let workdir = &hoarder();
    for (options, dir) in [
        ("", "out/run"),
        ("--sim --trace --no-shrink", "out/simulated"),
    ] {
        let printed = hoard(
            workdir,
            &format!("paxosctl run plan.yaml {options} --out {dir} {REPORTS}"),
            1,
        );
        assert!(printed.contains("nodes/s1/data/settings.json"), "{printed}");
        let saved = workdir.path().join(dir);
        let private = private_dir(&saved).expect("a private directory");
        let read =
            |run: &Path, name: &str| fs::read_to_string(run.join("nodes/s1").join(name)).ok();
        assert!(
            read(&saved, "output.log")
                .expect("a log")
                .contains("with ****")
        );
        assert_eq!(
            read(&saved, "data/kv.conf").as_deref(),
            Some("auth {secret:TOKEN}")
        );
        assert!(
            read(&saved, "data/encoded").is_none()
                && !saved.join("nodes/s1/data/link").is_symlink()
        );
        assert!(
            read(&saved, "data/plain")
                .and(read(&private, "data/plain"))
                .is_some()
        );
        assert!(
            read(&private, "data/settings.json")
                .expect("kept")
                .contains(MARK)
        );
        hoard(workdir, &format!("unset TOKEN; paxosctl check {dir}"), 1);
    }
}

#[apply(slow!)]
fn a_killed_command_leaves_no_secret_in_its_directory() {
    let workdir = &hoarder();
    workdir.write_file("plan.yaml", &HOARDING_PLAN.replace("for: 1s", "for: 60s"));
    for (number, command) in ["run", "run --runs 2", "crash", "explore"]
        .iter()
        .enumerate()
    {
        // The directory of private runs is then inside the output.
        let out = workdir.path().join(format!("out/{number}"));
        fs::create_dir_all(&out).expect("a directory");
        let line = format!("cd out/{number}; exec paxosctl {command} ../../plan.yaml --out .");
        let mut child = spawn(workdir, &line);
        wait_until("a server has stored its secret", || {
            let found = wait_for_exit(spawn(workdir, "find out tmp -name plain | grep -q ."));
            found.status.success().then_some(())
        });
        child.kill().expect("killed");
        child.wait().expect("it has ended");
        assert_no_secret(&out);
        hoard(workdir, "find tmp -name plain -delete; true", 0);
    }
}

#[apply(slow!)]
fn a_kept_cluster_goes_on_with_its_data() {
    let workdir = &hoarder();
    let line = "paxosctl run plan.yaml --keep --out out/run; grep -q $TOKEN out/run/nodes/s1/data/kv.conf && \
                paxosctl exec s1 -- cat plain; found=$?; paxosctl down; exit $found";
    hoard(workdir, line, 0);
}
