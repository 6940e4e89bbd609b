//! Gives each process a file for the assertions of Antithesis's SDKs.
//!
//! Each start of a process gets a file name of its own, which its children inherit. Some SDKs truncate the file when
//! they open it, give up if they cannot, and then write at their own offset. A pipe would silence them, and in an
//! ordinary file they overwrite each other. Each host therefore sees the directory through an append-only file system.
//! Without FUSE the files are ordinary ones, and [`PlainFiles`] detects a possible loss.
//!
//! The files are outside the breakable disks, so that a power loss cannot take a violation with it.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::Receiver;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{fs, io};

use paxosctl_engine::name::client_dir_name;
use paxosctl_hosts::{Access, Host, HostSpec, Mount, RootFs};

use super::plain_files::PlainFiles;
use super::{NodeMap, OBSERVER, OPERATOR, PROBER, antithesis};
use crate::backend::external::error::StartError;
use crate::private_fs;

const OUTPUT_ENV: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";
/// The directory of the files, beside the nodes' directories. It is not a valid node name.
pub const ASSERTIONS_DIR: &str = ".assertions";
/// The same directory in an image.
const DIR_IN_IMAGE: &str = "/.paxosctl-assertions";

/// The state of a cluster's output files, shared by the code that starts programs and the reader.
#[derive(Debug, Clone, Default)]
pub struct Outputs(Arc<Mutex<OutputState>>);

impl Outputs {
    pub fn lock(&self) -> MutexGuard<'_, OutputState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug, Default)]
pub struct OutputState {
    /// The nodes whose current host has an append-only directory.
    protected: BTreeSet<String>,
    /// The write errors of each append-only directory, with its node.
    pub mounts: Vec<(String, Receiver<io::Error>)>,
    pub plain: PlainFiles,
    /// Nodes whose ordinary file cannot be watched, each with the reason.
    pub unwatched: BTreeMap<String, String>,
}

/// Whether the description turns the collection off, by an empty value of the variable.
fn is_off(node: &str, map: &NodeMap) -> bool {
    let spec = map.description.server_spec(node);
    spec.env.get(OUTPUT_ENV).is_some_and(String::is_empty)
}

/// Makes the directory append-only in a node's new host, if the machine allows it.
pub fn protect(host: &mut Host, node: &str, has_image: bool, map: &NodeMap) {
    if is_off(node, map) || [OBSERVER, OPERATOR, PROBER].contains(&node) {
        return;
    }
    let in_image = has_image.then_some(Path::new(DIR_IN_IMAGE));
    let mounted = host.mount_append_only(&map.root().join(ASSERTIONS_DIR), in_image);
    let mut state = map.assertion_outputs.lock();
    state.protected.remove(node);
    if let Ok(failures) = mounted {
        state.protected.insert(node.to_owned());
        state.mounts.push((client_dir_name(node), failures));
    }
}

/// Makes the directory writable in a node's host, and returns the node's image with the directory mounted.
pub fn mount(
    map: &NodeMap,
    host: &mut HostSpec,
    image: Option<&RootFs>,
) -> Result<Option<RootFs>, StartError> {
    let dir = map.root().join(ASSERTIONS_DIR);
    // A container may run as a subordinate user. The directory's parent keeps the machine's other users out.
    let made = private_fs::make_dir(&dir)
        .and_then(|()| fs::set_permissions(&dir, Permissions::from_mode(0o777)));
    made.map_err(|error| StartError::File(dir.clone(), error))?;
    host.writable.push(dir.clone());
    Ok(image.cloned().map(|mut image| {
        image.mounts.push(Mount {
            from: dir,
            to: DIR_IN_IMAGE.into(),
            access: Access::Write,
        });
        image
    }))
}

/// Names a new output file in the environment of a process of `node`, unless the description sets the variable to an
/// empty value.
pub fn assign_file(
    env: &mut Vec<(OsString, OsString)>,
    node: &str,
    is_in_image: bool,
    map: &NodeMap,
) {
    static STARTS: AtomicU64 = AtomicU64::new(1);
    env.retain(|(name, _)| name != OUTPUT_ENV);
    if is_off(node, map) {
        return;
    }
    let start = STARTS.fetch_add(1, Ordering::Relaxed);
    let dir = match is_in_image {
        true => PathBuf::from(DIR_IN_IMAGE),
        false => map.root().join(ASSERTIONS_DIR),
    };
    let name = format!("{start}-{}.jsonl", client_dir_name(node));
    let mut state = map.assertion_outputs.lock();
    if !state.protected.contains(node)
        && let Err(error) = state.plain.create(&map.root().join(ASSERTIONS_DIR), &name)
    {
        let reason = format!("its output file cannot be watched: {error}");
        state.unwatched.insert(client_dir_name(node), reason);
    }
    let output = dir.join(name);
    env.extend(antithesis::variables(&output, map));
    env.push((OUTPUT_ENV.into(), output.into()));
}
