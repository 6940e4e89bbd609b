//! Hints for common mistakes in a description, inferred from a program's output.

use std::collections::BTreeSet;
use std::path::PathBuf;

use paxosctl_engine::system::{Command, Description, MountMode};

use crate::backend::external::OWN_SERVER;

/// Common error messages, and their likely cause in an isolated host.
const KNOWN_ERRORS: [(&str, &str); 5] = [
    ("Read-only file system", WRITABLE_DIR_HINT),
    ("Permission denied", WRITABLE_DIR_HINT),
    ("Cannot assign requested address", OWN_ADDRESS_HINT),
    ("cannot assign requested address", OWN_ADDRESS_HINT),
    (
        "Address already in use",
        "two processes of one server bind the same port, or a command lacks its port option",
    ),
];
const WRITABLE_DIR_HINT: &str = "a node can write only to its own directory: {dir}";
const OWN_ADDRESS_HINT: &str = "each node has its own address: {ip}";

/// Returns a hint if the output matches a known mistake.
pub fn hint(description: &Description, output: &str) -> Option<String> {
    if !description.images().is_empty() {
        // Programs in an image can write anywhere, and cannot see the files next to the description.
        return None;
    }
    if let Some(file) = misplaced_file(description, output) {
        return Some(format!(
            "`{file}` is next to the description, but programs run in the node's own directory: write {{here}}/{file}"
        ));
    }
    let known = KNOWN_ERRORS
        .iter()
        .find(|(pattern, _)| output.contains(pattern));
    known.map(|(_, help)| (*help).to_owned())
}

/// The commands run on each node at startup.
fn commands(description: &Description) -> impl Iterator<Item = &Command> {
    let shared = &description.servers;
    let starts = shared
        .start
        .iter()
        .filter(|_| shared.container.image.is_none());
    // `only` has the settings of roles and of single servers.
    let overrides = description.only.values();
    let on_this_machine = overrides
        .clone()
        .filter(|own| own.container.image.is_none() && shared.container.image.is_none());
    let starts = starts.chain(on_this_machine.flat_map(|own| own.start.iter().flatten()));
    starts
        .map(|process| &process.command)
        .chain(&shared.prepare)
        .chain(overrides.flat_map(|own| own.prepare.iter().flatten()))
        .chain([&description.client])
}

/// A file next to the description that a command names by a relative path, and that the output mentions.
fn misplaced_file(description: &Description, output: &str) -> Option<String> {
    let arguments = commands(description).flat_map(|command| command.0.iter().skip(1));
    let mut relative = arguments.filter(|arg| !arg.starts_with(['/', '{', '-']));
    let file = relative.find(|arg| {
        let name = arg.trim_start_matches("./");
        !name.is_empty() && output.contains(name) && description.here.join(name).is_file()
    });
    file.map(|arg| arg.trim_start_matches("./").to_owned())
}

/// A warning if a server's command uses one server's address where it probably needs all of them.
pub fn single_server_warning(description: &Description) -> Option<String> {
    let own = description
        .only
        .values()
        .flat_map(|own| own.start.iter().flatten());
    let starts = description.servers.start.iter().chain(own);
    let mut args = starts.flat_map(|process| &process.command.0);
    let (_, rest) = args.find_map(|arg| arg.split_once(OWN_SERVER))?;
    let port = rest.split('}').next()?;
    Some(format!(
        "{{server:{port}}} is the server that one client talks to; all servers are {{servers:{port}}}"
    ))
}

/// The missing files, relative to the description, that its commands and mounts need.
pub fn missing_files(description: &Description) -> BTreeSet<PathBuf> {
    let mounts = description
        .server_specs()
        .flat_map(|spec| spec.container.mounts.into_values());
    let mounts = mounts.filter(|mount| mount.mode != MountMode::Shared);
    let mounts = mounts.filter_map(|mount| {
        let path = description.here.join(mount.from.path()?);
        Some(path.components().collect::<PathBuf>())
    });
    let mut files: BTreeSet<PathBuf> = mounts.filter(|path| !path.exists()).collect();
    for Command(args) in commands(description) {
        let program = args.first().filter(|arg| arg.contains('/'));
        let named = args.iter().filter_map(|arg| arg.strip_prefix("{here}/"));
        for file in program.map(String::as_str).into_iter().chain(named) {
            let path = description.here.join(file);
            if !file.contains('{') && !path.exists() {
                files.insert(path.components().collect());
            }
        }
    }
    files
}
