//! The identity of functions in failpoints and coverage, and kept failpoints after an edit.

use serde_json::Value as Json;

use super::failpoints::{build, stall, write_plan};
use super::{read, simulate};
use crate::support::Workdir;

/// The server of ids, with these files linked in. Each id passes through `hook`.
fn build_with(flags: &str, files: &[(&str, &str)]) -> Workdir {
    let workdir = build("");
    let server = read(&workdir, ".", "ids.c").replace("touch();", "void hook(long); hook(id);");
    workdir.write_file("ids.c", &server);
    files
        .iter()
        .for_each(|(name, text)| _ = workdir.write_file(name, text));
    compile(&workdir, flags);
    workdir
}

fn compile(workdir: &Workdir, flags: &str) {
    let command = format!("cc -O2 -pthread {flags} -o ids *.c");
    assert!(workdir.shell(&command).status().expect("cc").success());
}

fn listed(workdir: &Workdir, function: &str) -> String {
    workdir
        .run(&["coverage", "run", "--function", function])
        .stdout
}

#[apply(slow!)]
fn functions_of_one_name_are_told_apart_by_their_files() {
    let header = "__attribute__((noinline)) static void count(long id) { static volatile long sum; sum += id; }";
    let wal = "#include \"count.h\"\n__attribute__((noinline)) static void compact(long id) { count(id); count(id * id); }\n\
               void tick(long id) { if (id < 0) compact(id); count(id); }";
    let cache = "#include \"count.h\"\n__attribute__((noinline)) static void compact(long id) { count(id + 1); }\n\
                 void tick(long);\nvoid hook(long id) { tick(id); compact(id); }";
    for flags in ["-g -DFIXED", "-DFIXED"] {
        let workdir = build_with(
            flags,
            &[("count.h", header), ("wal.c", wal), ("cache.c", cache)],
        );
        for (function, code) in [
            ("compact", 3),
            ("wal.c:compact", 4),
            ("cache.c:compact", 0),
            ("count", 0),
        ] {
            write_plan(
                &workdir,
                &format!("events: {{it: {{calls: \"{function}\"}}}}\nrequire: [it]"),
            );
            let output = workdir.run(&["run", "--sim", "plan.yaml"]);
            let has_forms = output
                .expect_code(code)
                .stderr
                .contains("`cache.c:compact`, `wal.c:compact`");
            assert_eq!(
                has_forms,
                code == 3,
                "{flags} {function}: {}",
                output.stderr
            );
        }
    }
}

#[apply(slow!)]
fn files_of_one_name_are_told_apart_by_their_directories() {
    let workdir = build_with("-g -DFIXED", &[("hook.c", "void hook(long id) {}")]);
    let header = "__attribute__((noinline)) static void count(long id) { static volatile long sum; sum += id; }";
    let log = |name, sign| {
        format!(
            "#include \"../count.h\"\n__attribute__((noinline)) static void flush(long id) {{ count(id); count(id {sign} 2); }}\n\
             void {name}(long id) {{ if (id > 0) flush(id); }}"
        )
    };
    assert!(
        workdir
            .shell("mkdir raft store")
            .status()
            .expect("mkdir")
            .success()
    );
    workdir.write_file("count.h", header);
    workdir.write_file("raft/log.c", &log("raft", '*'));
    workdir.write_file("store/log.c", &log("store", '/'));
    workdir.write_file(
        "hook.c",
        "void raft(long), store(long);\nvoid hook(long id) { raft(id); store(-id); }",
    );
    compile(&workdir, "-g -DFIXED */log.c");
    for (function, code) in [
        ("flush", 3),
        ("store/log.c:flush", 4),
        ("raft/log.c:flush", 0),
        ("count", 0),
    ] {
        write_plan(
            &workdir,
            &format!("events: {{it: {{calls: \"{function}\"}}}}\nrequire: [it]"),
        );
        workdir
            .run(&["run", "--sim", "plan.yaml"])
            .expect_code(code);
    }
    simulate(&workdir, "run", &["plan.yaml", "--coverage"]);
    assert!(listed(&workdir, "flush").contains("never             store/log.c:flush"));
    assert_eq!(listed(&workdir, "count").matches("  count  ").count(), 1);
}

#[apply(slow!)]
fn a_name_in_two_executables_of_a_server_is_refused() {
    let workdir = build("-DFIXED");
    workdir.write_file(
        "tool.c",
        "#include <unistd.h>\nvoid restore(void) {}\nint main(void) { for (;;) { restore(); usleep(100000); } }",
    );
    assert!(
        workdir
            .shell("cc -g -o tool tool.c")
            .status()
            .expect("cc")
            .success()
    );
    let system = read(&workdir, ".", "ids.yaml")
        .replace("'{here}/ids'", "\"sh -c '{here}/tool & exec {here}/ids'\"");
    workdir.write_file("ids.yaml", &system);
    for (function, code) in [("restore", 3), ("ids.c:restore", 4), ("tool.c:restore", 0)] {
        write_plan(
            &workdir,
            &format!("events: {{it: {{calls: \"{function}\"}}}}\nrequire: [it]"),
        );
        workdir
            .run(&["run", "--sim", "plan.yaml"])
            .expect_code(code);
    }
}

#[apply(slow!)]
fn a_call_of_a_split_function_counts_once() {
    let source = "#include <stdio.h>\n#include <stdlib.h>\nint verbose = 1;\n\
        void record(long id) {\n  if (__builtin_expect(!verbose, 1)) return;\n  fprintf(stderr, \"record %ld\\n\", id);\n\
        for (int i = 0; i < id % 3; i++) { fflush(stdout); fflush(stdin); fflush(stderr); }\n\
        fputs(getenv(\"A\") ?: \"\", stdout); fputs(getenv(\"B\") ?: \"\", stdout);\n}\n\
        void other(long id) { record(id); record(id + 1); }\n\
        void (*volatile pointer)(long) = record;\nvoid hook(long id) { pointer(id); }";
    let workdir = build_with("-g -DFIXED", &[("record.c", source)]);
    assert!(
        workdir
            .shell("grep -q record.part ids")
            .status()
            .expect("grep")
            .success()
    );
    let [split, plain] = ["record", "hook"].map(|function| {
        write_plan(&workdir, &stall(&format!("calls: {{any: {function}}}")));
        simulate(&workdir, function, &["plan.yaml"])["simulation"]["failpoints"][0]["at_us"]
            .as_u64()
    });
    assert!(split.is_some() && split == plain, "{split:?} {plain:?}");
}

#[apply(slow!)]
fn coverage_goes_by_source_files_and_not_by_names() {
    let source = "volatile long total;\nvoid account(long id) { total += id; }\nvoid (*volatile pointer)(long) = account;\n\
        __attribute__((noinline)) void __wt_put(long id) { total ^= id; }\n\
        void hook(long id) { account(id); __wt_put(id); }";
    for flags in ["-g -static", "-g -gsplit-dwarf"] {
        let workdir = build_with(flags, &[("engine.c", source)]);
        write_plan(&workdir, "");
        simulate(&workdir, "run", &["plan.yaml", "--coverage"]);
        let list = listed(&workdir, ".c");
        for (status, function) in [
            ("without faults", "__wt_put"),
            ("not observable", "account"),
            ("never", "restore"),
        ] {
            assert!(
                list.contains(&format!("{status:<16}  {function}")),
                "{flags}: {list}"
            );
        }
    }
}

#[apply(slow!)]
fn the_previous_release_is_no_coverage_of_the_current() {
    let source = "__attribute__((noinline)) void compact(void) { static volatile int runs; runs++; }\n\
        void hook(long id) { if (id == AT) compact(); }";
    let workdir = build_with("-g -DAT=2", &[("log.c", source)]);
    std::fs::rename(workdir.path().join("ids"), workdir.path().join("old")).expect("renamed");
    compile(&workdir, "-g -DAT=-1");
    workdir.write_file(
        "ids.yaml",
        &(read(&workdir, ".", "ids.yaml") + "previous: ./old\n"),
    );
    write_plan(
        &workdir,
        "release: previous\nfaults: [{at: 500ms, restart: {node: s1, program: '{current}'}}]",
    );
    simulate(&workdir, "run", &["plan.yaml", "--coverage"]);
    assert!(read(&workdir, "run", "coverage.lcov").contains("FNDA:0,compact\n"));
    let list = listed(&workdir, "compact");
    assert!(
        list.contains("log.c (previous release)\n  without faults"),
        "{list}"
    );
}

#[apply(slow!)]
fn a_secret_in_the_name_of_a_held_thread_is_masked() {
    let source = "#include <stdlib.h>\n#include <sys/prctl.h>\nvoid hook(long id) { prctl(PR_SET_NAME, getenv(\"TOKEN\")); }";
    let workdir = build_with("-g -DFIXED", &[("name.c", source)]);
    let system = read(&workdir, ".", "ids.yaml")
        .replace("count: 1", "count: 1, env: {TOKEN: hunter2hunter}");
    workdir.write_file("ids.yaml", &system);
    write_plan(&workdir, &stall("calls: {any: allocate}, site: 3"));
    let result = simulate(&workdir, "run", &["plan.yaml"]);
    assert_eq!(
        result["simulation"]["failpoints"][0]["thread"],
        "*".repeat(13)
    );
    assert!(!read(&workdir, "run", "execution.json").contains("hunter2"));
}

#[apply(costly!)]
fn a_search_does_not_blame_a_self_test_for_its_breakpoints() {
    let source = "#include <stdlib.h>\nextern char etext, __executable_start;\nstatic unsigned first;\n\
        static unsigned sum(void) { unsigned sum = 0; for (char *at = &__executable_start + 4096; at < &etext; at++) sum = sum * 31 + *at; return sum; }\n\
        __attribute__((constructor)) static void begin(void) { first = sum(); }\n\
        void hook(long id) { if (sum() != first) abort(); }";
    let workdir = build_with("-g -DFIXED", &[("self_test.c", source)]);
    write_plan(&workdir, "");
    let output = workdir.run(&[
        "explore",
        "--sim",
        "plan.yaml",
        "--failover=100ms",
        "--runs=3",
        "--jobs=1",
        "--report=json",
    ]);
    let report: Json = serde_json::from_str(&output.stdout).expect("a report");
    assert_eq!(report["verdict"], "pass", "{report:#}");
    assert!(
        report["notes"].to_string().contains("--no-coverage"),
        "{report:#}"
    );
}

#[apply(costly!)]
fn a_kept_failpoint_covers_its_window_after_an_edit() {
    let workdir = build("");
    write_plan(
        &workdir,
        &format!("seed: 1\n{}", stall("calls: {any: allocate}, site: 4")),
    );
    simulate(&workdir, "run", &["plan.yaml"]);
    workdir
        .run(&["shrink", "run", "--runs=2", "--jobs=1"])
        .expect_code(0);
    workdir
        .run(&["keep", "run", "--name=race", "--into=plans/races"])
        .expect_code(0);
    let logs = "fputs(\"a\", stderr); fputs(\"b\", stderr); long id = last_id;";
    workdir.write_file(
        "ids.c",
        &read(&workdir, ".", "ids.c")
            .replace("long id = last_id;", logs)
            .replace("allocate(void) {", "allocate(void) { puts(\"c\");"),
    );
    for (flags, code) in [("-g", 1), ("-g -DFIXED", 0)] {
        compile(&workdir, flags);
        workdir
            .run(&["run", "plans", "--regression=20", "--fail-fast"])
            .expect_code(code);
    }
}

#[apply(costly!)]
fn a_kept_failpoint_follows_its_function_out_of_its_caller() {
    let workdir = build("");
    let server = read(&workdir, ".", "ids.c").replace(
        "__attribute__((noinline)) long allocate",
        "__attribute__((INLINING)) static inline long allocate",
    );
    workdir.write_file("ids.c", &server);
    compile(&workdir, "-g -DINLINING=always_inline");
    let is_violated = |site: &u32| {
        let fault = stall(&format!("calls: {{any: serve}}, site: {site}"));
        write_plan(&workdir, &format!("seed: 1\n{fault}"));
        simulate(&workdir, &site.to_string(), &["plan.yaml"])["exit_code"] == 1
    };
    let run = (1..10)
        .find(is_violated)
        .expect("a site in the window")
        .to_string();
    workdir
        .run(&["shrink", &run, "--runs=2", "--jobs=1"])
        .expect_code(0);
    workdir.run(&["keep", &run, "--name=race"]).expect_code(0);
    assert!(read(&workdir, "plans", "race.yaml").contains("system: \"./ids.yaml\"\n"));
    for (flags, code) in [
        ("noinline", 1),
        ("always_inline", 1),
        ("always_inline -DFIXED", 0),
        ("always_inline -DFIXED -Dallocate=renamed", 0),
    ] {
        compile(&workdir, &format!("-g -DINLINING={flags}"));
        workdir
            .run(&["run", "plans", "--regression=20", "--fail-fast"])
            .expect_code(code);
    }
}
