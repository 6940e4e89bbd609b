//! The inputs that a deterministic run took from its caller and its machine. Only variables that locate programs are saved.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use paxosctl_sim::EMULATION_VERSION;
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
}

impl Platform {
    pub fn current() -> Platform {
        let read = |path| fs::read_to_string(path).unwrap_or_default();
        let processors = read("/proc/cpuinfo");
        let field = |name| {
            processors
                .lines()
                .find_map(|line| line.strip_prefix(name)?.split_once(": "))
                .unwrap_or_default()
                .1
        };
        Platform {
            kernel: read("/proc/sys/kernel/osrelease").trim().to_owned(),
            processor: format!(
                "{} with features {:08x}",
                field("model name"),
                crc32c::crc32c(field("flags").as_bytes())
            ),
            paxosctl: env!("CARGO_PKG_VERSION").to_owned(),
            emulation: EMULATION_VERSION,
        }
    }

    /// Names what differs from the platform of a saved run. The first release with simulations did not record it.
    pub fn changes_since(&self, saved: Option<&Platform>) -> Vec<String> {
        let parts = saved.into_iter().flat_map(|saved| {
            [
                ("the kernel", &saved.kernel, &self.kernel),
                ("the processor", &saved.processor, &self.processor),
                ("the version of paxosctl", &saved.paxosctl, &self.paxosctl),
            ]
        });
        let changed = parts
            .filter(|(_, old, new)| old != new)
            .map(|(name, old, new)| format!("{name} (was {old}, is {new})"));
        let is_corrected = saved.is_none_or(|it| it.emulation != self.emulation);
        changed
            .chain(is_corrected.then(|| {
                "the emulation of Linux (it was corrected, which is a possible cause)".to_owned()
            }))
            .collect()
    }
}
