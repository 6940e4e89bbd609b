//! The fixed kernel of a simulation, and the reports about a machine that differs or lacks a feature. `.ci/platforms` compares real kernels.

use std::env;
use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::libc;
use serde_json::Value as Json;

use super::{assert_replays, read, simulate, ticking_plan};
use crate::harness::{Need, ROLE_FLAG, require};
use crate::support::Workdir;

const PLAN: &str = "version: 1
system:
  servers: {count: 1, start: '{here}/probe', ready: {tcp: 7001}, needs_operator: true}
  clients: {speaks: lines}
  workloads: [unique-ids]
faults: [{at: 0s, for: 10ms, pause: s1}]
";

fn build_probe(flags: &str) -> Workdir {
    require(&[Need::Hosts, Need::Program("cc")]);
    let workdir = Workdir::new();
    workdir.write_file("probe.c", include_str!("kernel_probe.c"));
    workdir.write_file("plan.yaml", PLAN);
    let command = format!("cc -O1 -Wall -Wextra -Werror {flags} -o probe probe.c");
    assert!(workdir.shell(&command).status().expect("cc").success());
    workdir
}

#[apply(slow!)]
fn programs_see_a_fixed_kernel_and_replay_however_they_are_linked() {
    for flags in ["", "-static", "-static-pie"] {
        let workdir = build_probe(flags);
        let result = assert_replays(&workdir, "plan.yaml");
        assert_eq!(result["simulation"]["unemulated_randomness"], Json::Null);
        let output = read(&workdir, "first", "nodes/s1/output.log");
        for text in [
            "release 5.14.0",
            "20 entries",
            "adjacent: 1",
            "direct I/O: 1",
            "unlisted: -1 -1",
            "newer advice: -1",
            "links: 208 bytes",
            "eth0 has family 2",
            "somaxconn:\n4096",
            "hostname:\ns1",
            "[vdso]",
        ] {
            assert!(output.contains(text), "{flags}: no {text:?} in {output}");
        }
    }
}

#[cfg(target_arch = "x86_64")]
#[apply(slow!)]
fn a_random_instruction_that_cannot_be_replaced_is_noted() {
    let workdir = build_probe("-static -fno-asynchronous-unwind-tables -fno-unwind-tables");
    let result = simulate(&workdir, "first", &["plan.yaml"]);
    assert_eq!(result["simulation"]["unemulated_randomness"][0], "probe");
    assert!(
        workdir
            .run(&["report", "first"])
            .stdout
            .contains("random numbers")
    );
}

/// OpenSSL has such code.
#[cfg(target_arch = "aarch64")]
#[apply(slow!)]
fn a_random_instruction_without_unwind_tables_is_replaced() {
    let workdir = build_probe("-fno-asynchronous-unwind-tables -fno-unwind-tables");
    let result = assert_replays(&workdir, "plan.yaml");
    assert_eq!(result["simulation"]["unemulated_randomness"], Json::Null);
}

#[apply(slow!)]
fn a_diverged_replay_names_the_changes_of_the_platform() {
    let workdir = build_probe("");
    simulate(&workdir, "first", &["plan.yaml"]);
    let saved: Json =
        serde_json::from_str(&read(&workdir, "first", "execution.json")).expect("JSON");
    let earlier_release = serde_json::json!({
        "emulation": 3, "architecture": null, "processor": "Same with features 0",
    });
    for (index, (edits, named)) in [
        (
            serde_json::json!({"processor": "Other with features 0"}),
            "the processor (was Other",
        ),
        (
            serde_json::json!({"architecture": "other"}),
            "the architecture (was other",
        ),
        (
            serde_json::json!({"page_size": 8192}),
            "the page size (was 8 KiB",
        ),
        (
            serde_json::json!({"lower_limits": ["RLIMIT_NOFILE=1"]}),
            "the hard limits of `ulimit -H` (was RLIMIT_NOFILE=1",
        ),
        (earlier_release, "the emulation"),
    ]
    .into_iter()
    .enumerate()
    {
        let mut edited = saved.clone();
        edited["summary"]["digest"] = 0.into();
        for (field, value) in edits.as_object().expect("fields") {
            edited["inputs"]["platform"][field] = value.clone();
        }
        workdir.write_file("first/execution.json", &edited.to_string());
        let result = simulate(&workdir, &index.to_string(), &["first"]);
        let first = result["simulation"]["replay"]["differences"][0].as_str();
        assert!(
            first.is_some_and(|text| text.starts_with(named)),
            "{result:#}"
        );
        assert_eq!(result.to_string().contains("the processor ("), index == 0);
    }
}

/// Executes the shell command in `COMMAND` under a seccomp filter that refuses `ptrace`.
#[apply(role!)]
fn without_ptrace() {
    let instruction = |code: u32, k, jf| libc::sock_filter {
        code: code as u16,
        jt: 0,
        jf,
        k,
    };
    let mut filter = [
        instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0),
        instruction(libc::BPF_JMP | libc::BPF_JEQ, libc::SYS_ptrace as u32, 1),
        instruction(
            libc::BPF_RET,
            libc::SECCOMP_RET_ERRNO | libc::EPERM as u32,
            0,
        ),
        instruction(libc::BPF_RET, libc::SECCOMP_RET_ALLOW, 0),
    ];
    let program = libc::sock_fprog {
        len: filter.len() as u16,
        filter: filter.as_mut_ptr(),
    };
    nix::sys::prctl::set_no_new_privs().expect("no new privileges");
    // SAFETY: the kernel copies the program.
    assert_eq!(
        unsafe {
            libc::prctl(
                libc::PR_SET_SECCOMP,
                libc::SECCOMP_MODE_FILTER,
                &raw const program,
            )
        },
        0
    );
    let command = env::var("COMMAND").expect("a command");
    panic!("{}", Command::new("sh").args(["-c", &command]).exec());
}

#[apply(slow!)]
fn a_forbidden_ptrace_is_named_before_the_run() {
    require(&[Need::Hosts]);
    // The plan has a clock fault.
    let workdir = ticking_plan("{at: 0s, for: 1ms, pause: s1}", "");
    let own = env::current_exe().expect("this program");
    simulate(&workdir, "first", &["plan.yaml"]);
    for arguments in ["plan.yaml", "--sim plan.yaml", "--sim first"] {
        let output = workdir
            .shell(&format!(
                "'{}' {ROLE_FLAG} without_ptrace 2>&1",
                own.display()
            ))
            .env("COMMAND", format!("paxosctl run --report=json {arguments}"))
            .output()
            .expect("a shell");
        let text = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(3), "{text}");
        assert!(
            text.contains("needs ptrace") && text.contains("seccomp=unconfined"),
            "{text}"
        );
        assert!(!text.contains("diverged"), "{text}");
        assert!(
            text.contains(&format!("paxosctl run {arguments}")),
            "{text}"
        );
    }
}

/// The check of `jdk:17` runs outside the sandboxes, as Maelstrom nodes do. A JVM there would leave a directory for later runs to find.
#[apply(slow!)]
fn a_jvm_outside_the_sandboxes_leaves_nothing_in_the_machines_tmp() {
    let workdir = build_probe("");
    let perf_data = tempfile::Builder::new()
        .prefix("hsperfdata_")
        .tempdir_in("/tmp");
    let perf_data = perf_data.expect("a directory").path().to_owned();
    let java = format!(
        "#!/bin/sh\nmkdir {}\necho java.base@17\necho jdk.compiler@17\n",
        perf_data.display()
    );
    workdir.write_script("java", &java);
    let plan = PLAN.replace("system:\n", "system:\n  needs: {'jdk:17': install a JDK}\n");
    workdir.write_file("plan.yaml", &plan);
    let runs =
        "PATH=$PWD:$PATH; paxosctl run --sim plan.yaml --out first; paxosctl run --sim first";
    let output = workdir.shell(runs).output().expect("a shell");
    let was_left = std::fs::remove_dir(&perf_data).is_ok();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("the replay is identical"), "{printed}");
    assert!(!was_left);
}

#[apply(slow!)]
fn saved_data_is_restored_without_gnu_cp() {
    let workdir = build_probe("");
    workdir.write_script("cp", "#!/bin/sh\nexit 1\n");
    let up = "mkdir -p saved/s1/wal && echo entry > saved/s1/wal/log && PATH=$PWD:$PATH paxosctl up plan.yaml --on saved -d && \
              grep -rq --include log entry .paxosctl; found=$?; paxosctl down; exit $found";
    let output = workdir.shell(up).output().expect("a shell");
    assert!(output.status.success(), "{output:?}");
}
