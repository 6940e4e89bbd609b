//! The requests and results that concern the servers' code: failpoints, stacks and coverage.
//!
//! A *site* is a call or an atomic instruction inside a function. Sites are numbered from 1, by address.

use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct CoverageOptions {
    /// Whether to record sites as well as functions.
    pub has_sites: bool,
    /// The checksums of the executables whose catalog the caller has already.
    pub known: Vec<u32>,
}

/// The instructions at which a failpoint counts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Location {
    Clock,
    Entry(String),
    /// One site of a function, or all.
    Site(String, Option<u32>),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Failpoint {
    pub location: Location,
    /// The servers whose hits count.
    pub servers: Vec<String>,
    /// The hit that fires, from 1.
    pub nth: u64,
    /// The fault that waits for it. Without one, the failpoint only observes.
    pub fault: Option<String>,
    /// The longest time for which the thread is held.
    pub hold: Duration,
}

/// The harness's requests. Failpoints have ids of the harness's choice.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// The programs that start from now on belong to this server, or to none.
    Launch(Option<String>),
    /// The server that is being launched runs the previous release.
    PreviousRelease,
    /// The cluster is ready, and the run's time begins.
    Begin,
    /// The run is over, and its servers still exist.
    End,
    Resolve(Location),
    Arm(usize, Failpoint),
    Retarget(usize, Vec<String>),
    Poll(usize),
    /// Also releases the thread.
    Disarm(usize),
    /// Releases the threads of a server.
    Release(String),
    /// Takes the crashes of child processes on the node with this address.
    TakeCrashes(std::net::IpAddr),
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub enum Reply {
    #[default]
    Done,
    /// The reason that no running program has the location.
    Unresolved(String),
    /// The message for a name that matches several functions.
    Ambiguous(String),
    /// The reason that a program which may have the location cannot be read.
    Unreadable(String),
    Crashes(Vec<crate::lineage::ChildCrash>),
    Waiting {
        hits: u64,
    },
    Fired {
        server: String,
        /// The hold, since [`Request::Begin`]. Its end may be yet to come.
        held_us: Range<u64>,
    },
}

/// A thread that a failpoint stopped.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Firing {
    pub fault: String,
    pub server: String,
    pub thread: String,
    /// Since [`Request::Begin`].
    pub at_us: u64,
    /// The innermost frame comes first. Empty for a language runtime.
    pub stack: Vec<Frame>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Frame {
    pub function: String,
    pub file: Option<String>,
    pub line: Option<u32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    Own,
    Dependency,
    /// The language's standard library, or code that its compiler generates.
    Standard,
}

/// An entry of an executable's catalog.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CatalogEntry {
    pub definition: Frame,
    /// A package or a source file.
    pub unit: String,
    pub origin: Origin,
    /// The form by which a plan names the function, if others have its name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// Whether the function can run without passing its entry, as when it is inlined.
    pub may_run_unseen: bool,
}

/// The coverage of one executable in one run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Coverage {
    pub path: String,
    pub checksum: u32,
    /// Whether only servers of the previous release ran it.
    #[serde(default)]
    pub is_previous: bool,
    /// Empty if the executable is [known](CoverageOptions::known).
    pub catalog: Vec<CatalogEntry>,
    /// In time order.
    pub hits: Vec<Hit>,
}

/// The first execution of a function's entry or site during startup, or the first afterwards.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Hit {
    /// An index into the catalog.
    pub function: usize,
    pub site: Option<u32>,
    /// Whether the site takes a lock, or communicates with another thread.
    pub synchronizes: bool,
    /// Since [`Request::Begin`]; `None` during startup.
    pub at_us: Option<u64>,
}

impl Location {
    pub fn function(&self) -> Option<&str> {
        match self {
            Location::Clock => None,
            Location::Entry(name) | Location::Site(name, _) => Some(name),
        }
    }
}

/// A closure's name with `*` for the numbers that the compiler gave it: `main.serve.func*`, `serve::{closure#*}`. They change when
/// another closure is added.
pub fn without_ordinals(name: &str) -> String {
    let (mut plain, mut is_ordinal) = (String::new(), false);
    for character in name.chars() {
        let is_digit = character.is_ascii_digit();
        if is_digit && [".func", "#", "*."].iter().any(|end| plain.ends_with(end)) {
            plain.push('*');
            is_ordinal = true;
        } else if !(is_digit && is_ordinal) {
            plain.push(character);
            is_ordinal = false;
        }
    }
    plain
}
