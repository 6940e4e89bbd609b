//! The inputs that a deterministic run took from its caller and its machine. Only variables that locate programs are saved.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use paxosctl_sim::EMULATION_VERSION;
use paxosctl_sim::platform::{Processor, lower_limits, page_size};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Inputs {
    /// The `PATH` of its programs.
    pub path: String,
    pub work_dir: PathBuf,
    pub checkout: Option<Checkout>,
    /// The programs that were found in `PATH`, each with its canonical path and its checksum.
    pub commands: BTreeMap<PathBuf, (PathBuf, u32)>,
    /// The release directories of `needs`, by variable.
    #[serde(default)]
    pub releases: BTreeMap<String, PathBuf>,
    /// The permissions of the project's files that were used.
    #[serde(default)]
    pub modes: BTreeMap<PathBuf, u32>,
    pub platform: Platform,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Checkout {
    pub root: PathBuf,
    /// The directory of the description, at or below the root.
    pub here: PathBuf,
    /// The plan's file and its checksum.
    pub plan: Option<(PathBuf, u32)>,
    /// The YAML files in `here`, by which an edited copy is recognized.
    #[serde(default)]
    pub markers: Vec<PathBuf>,
    #[serde(default)]
    pub is_repository: bool,
    /// The symbolic link through which the plan reached the project, and its target.
    #[serde(default)]
    pub link: Option<(PathBuf, PathBuf)>,
    /// The symbolic links on that path, each with its text.
    #[serde(default)]
    pub link_texts: BTreeMap<PathBuf, PathBuf>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Platform {
    kernel: String,
    /// The model, and a checksum of its features.
    processor: String,
    paxosctl: String,
    emulation: u32,
    /// `None` in the releases that simulated only on x86-64. Their `processor` depended on the kernel, so it is not compared.
    #[serde(default)]
    architecture: Option<String>,
    #[serde(default = "page_size_of_x86_64")]
    page_size: u64,
    /// The hard limits that were below those of a simulation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    lower_limits: Vec<String>,
}

fn page_size_of_x86_64() -> u64 {
    4096
}

impl Platform {
    pub fn current() -> Platform {
        let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
        let Processor { model, features } = Processor::current();
        Platform {
            kernel: kernel.trim().to_owned(),
            processor: format!(
                "{model} with features {:08x}",
                crc32c::crc32c(features.as_bytes())
            ),
            paxosctl: env!("CARGO_PKG_VERSION").to_owned(),
            emulation: EMULATION_VERSION,
            architecture: Some(std::env::consts::ARCH.to_owned()),
            page_size: page_size(),
            lower_limits: lower_limits(),
        }
    }

    /// Names what differs from the platform of a saved run, the likeliest cause of a divergence first. The first release with
    /// simulations did not record it.
    pub fn changes_since(&self, saved: Option<&Platform>) -> Vec<String> {
        let mut changes = Vec::new();
        if saved.is_none_or(|saved| saved.emulation != self.emulation) {
            changes.push(
                "the emulation of Linux (it was corrected, which is a possible cause)".to_owned(),
            );
        }
        let Some(saved) = saved else {
            return changes;
        };
        let architecture = |platform: &Platform| {
            platform
                .architecture
                .as_deref()
                .unwrap_or("x86_64")
                .to_owned()
        };
        let mut compare = |name: &str, remark: &str, value: &dyn Fn(&Platform) -> String| {
            let (old, new) = (value(saved), value(self));
            if old != new {
                changes.push(format!("{name} (was {old}, is {new}{remark})"));
            }
        };
        compare(
            "the architecture",
            "; a run replays only on its own",
            &architecture,
        );
        compare("the page size", "", &|platform| {
            format!("{} KiB", platform.page_size >> 10)
        });
        compare(
            "the hard limits of `ulimit -H`",
            "",
            &|platform| match &platform.lower_limits[..] {
                [] => "high enough".to_owned(),
                limits => limits.join(" "),
            },
        );
        if saved.architecture.is_some() {
            let remark = "; programs choose code by its features";
            compare("the processor", remark, &|platform| {
                platform.processor.clone()
            });
        }
        compare("the version of paxosctl", "", &|platform| {
            platform.paxosctl.clone()
        });
        compare("the kernel", "", &|platform| platform.kernel.clone());
        changes
    }
}
