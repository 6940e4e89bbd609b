//! The environment that Antithesis gives a template's programs: the output directory, and the program that stops faults.

use std::ffi::OsString;
use std::fs::Permissions;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::{fs, io};

use paxosctl_engine::system::SHARED_DIR;

use super::NodeMap;
use crate::backend::external::error::StartError;

/// Our part of the shared directory, and the requests in it.
const DIR: &str = ".antithesis";
pub const REQUESTS: &str = ".antithesis/requests";
const STOP_FAULTS: &str = ".antithesis/stop_faults";

/// Files a request, whose name ends with its seconds, and waits until it is removed.
const STOP_FAULTS_SCRIPT: &str = r#"#!/bin/sh
request="${0%/*}/requests/$$-${1:?usage: stop_faults SECONDS}"
: > "$request"
while [ -e "$request" ]; do sleep 0.05; done
"#;

/// Creates a directory that the programs of any container user can write.
fn make_open_dir(dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    fs::set_permissions(dir, Permissions::from_mode(0o777))
}

/// Writes the program that stops the faults.
pub fn install(map: &NodeMap) -> Result<(), StartError> {
    let shared = map.shared_dir();
    let write = || {
        make_open_dir(&shared.join(DIR))?;
        make_open_dir(&shared.join(REQUESTS))?;
        fs::write(shared.join(STOP_FAULTS), STOP_FAULTS_SCRIPT)?;
        fs::set_permissions(shared.join(STOP_FAULTS), Permissions::from_mode(0o755))
    };
    write().map_err(|error| StartError::File(shared.join(DIR), error))
}

/// The variables for a program of a system with templates, whose assertions go to the file that it sees as `output`.
pub fn variables(output: &Path, map: &NodeMap) -> Vec<(OsString, OsString)> {
    let (Some(name), Some(_)) = (output.file_stem(), &map.description.commands.templates) else {
        return Vec::new();
    };
    let (dir, seen) = (Path::new(DIR).join(name), Path::new(SHARED_DIR));
    let own = map.shared_dir().join(&dir);
    // A program that cannot write its output there fails with the cause.
    let _ = make_open_dir(&own).and_then(|()| symlink(output, own.join("sdk.jsonl")));
    vec![
        ("ANTITHESIS_OUTPUT_DIR".into(), seen.join(dir).into()),
        (
            "ANTITHESIS_STOP_FAULTS".into(),
            seen.join(STOP_FAULTS).into(),
        ),
    ]
}
