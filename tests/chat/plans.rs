//! Runs the chat's plans on real processes. Each must exit with 0. The engine's integration tests simulate them all.

use std::fs;
use std::path::{Path, PathBuf};

use paxosctl_engine::plan;

use crate::harness::{Kind, Need, Test, Tests, require};
use crate::support::Workdir;

/// The plan that also runs in the fast tier.
const FAST: &str = "quickstart";

/// The plans that run without `TEST_ALL=1`.
const SAMPLE: [&str; 5] = [
    FAST,
    "members",
    "power-off",
    "seed/walkthrough",
    "split-brain",
];

/// The sampled plans that are costly tests.
const COSTLY: [&str; 2] = ["members", "power-off"];

/// The plans in a directory below `plans/`, each with its name as `paxosctl run` takes it.
pub fn plans_in(dir: &str) -> Vec<(String, PathBuf)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("plans");
    let entries = fs::read_dir(root.join(dir)).expect("the plans");
    let paths = entries.map(|entry| entry.expect("a directory entry").path());
    let named = paths.filter_map(|path| {
        let name = path.strip_prefix(&root).ok()?.to_str()?;
        Some((name.strip_suffix(".yaml")?.to_owned(), path))
    });
    let plans: Vec<_> = named.collect();
    assert!(!plans.is_empty(), "no plans in {dir}");
    plans
}

inventory::submit!(Tests(|| {
    let plans = [plans_in(""), plans_in("seed")].concat();
    assert!(plans.len() >= 12, "only {} plans", plans.len());
    let tests = plans.into_iter().map(|(name, path)| {
        let is_sampled = SAMPLE.contains(&name.as_str());
        let kind = match name.as_str() {
            FAST => Kind::Fast,
            // Its load has no rate, and would starve the other plans.
            "load" => Kind::Alone,
            // Their faults are due close together, and delay each other on a busy machine.
            "disk" | "links" => Kind::Alone,
            _ if is_sampled || name.starts_with("seed/") => Kind::Paced,
            // Together, their loads would saturate the processors.
            _ => Kind::Slow,
        };
        // The original system's tests wait for half a minute. The scale also shortens their one-second deadlines, and
        // a busy machine misses a deadline of 100 ms.
        let scale = if name.starts_with("seed/test") {
            "0.5"
        } else {
            "1"
        };
        Test::new(module_path!(), &name, kind, move || {
            if !is_sampled {
                require(&[Need::AllTests]);
            }
            assert_run_passes(&Workdir::new(), &path, scale);
        })
        .costly_if(COSTLY.contains(&name.as_str()))
    });
    tests.collect()
}));

#[apply(alone!)]
fn the_output_of_plan_example_runs_unchanged() {
    require(&[Need::AllTests]);
    let workdir = Workdir::new();
    assert_run_passes(
        &workdir,
        &workdir.write_file("example.yaml", plan::EXAMPLE),
        "1",
    );
}

fn assert_run_passes(workdir: &Workdir, path: &Path, time_scale: &str) {
    if plan::load(path).expect("a plan").needs_disks() {
        require(&[Need::Disks]);
    }
    let path = path.to_str().expect("a UTF-8 path");
    let output = workdir.run(&[
        "run",
        path,
        "--progress",
        "none",
        "--time-scale",
        time_scale,
    ]);
    output.expect_code(0);
    assert_eq!(workdir.processes(), Vec::<u32>::new());
}
