//! Runs nodes from container images. The image's configuration supplies what the description omits.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use paxosctl_engine::name::client_dir_name;
use paxosctl_engine::system::{
    BuiltIn, Command, MountMode, MountSource, ReadinessProbe, ServerSpec, StopSignal, UidMode,
    escape_braces,
};
use paxosctl_hosts::{Access, Mount, RootFs, Tmpfs};

use super::Server;
use super::health;
use crate::backend::external::error::StartError;
use crate::backend::external::node_map::{NodeMap, ProcessShare, secret_files};
use crate::private_fs;

/// The directory in which paxosctl keeps clusters and runs.
const STATE_DIR: &str = ".paxosctl";
/// The shortest default of `within`. A shorter timeout was chosen by the user, and a health check does not extend it.
const DEFAULT_READY_TIMEOUT: Duration = Duration::from_secs(60);

/// Error output of programs that tried to switch users, or that refuse to run as root.
const SETUID_ERRORS: [&str; 11] = [
    "be run as root",
    "\"root\" execution",
    "failed switching to",
    "setuid",
    "setgid",
    "setresuid",
    "setresgid",
    "seteuid",
    "setegid",
    "set user id",
    "set group id",
];

/// Builds a node's root file system and creates its directories. `None` for a node without an image.
///
/// # Errors
/// The directories cannot be created.
pub fn rootfs(
    node: &str,
    spec: &ServerSpec,
    layer: PathBuf,
    map: &NodeMap,
) -> Result<Option<RootFs>, StartError> {
    // Nodes without an image need these files too, and link to them.
    if let Some(dir) = &map.bundled {
        dir.extract()
            .map_err(|error| StartError::File(dir.path.clone(), error))?;
    }
    let container = &spec.container;
    let Some(image) = container
        .image
        .as_ref()
        .and_then(|name| map.images.get(name))
    else {
        return Ok(None);
    };
    private_fs::make_dir(&layer).map_err(|error| StartError::File(layer.clone(), error))?;
    let mut rootfs = RootFs::new(image.clone(), &layer);
    rootfs
        .volumes
        .extend(container.volumes.iter().map(PathBuf::from));
    rootfs.user = container.user.as_deref().map(user_or_root).or(rootfs.user);
    rootfs.hostname.clone_from(&container.hostname);
    rootfs.has_many_ids = container.ids == Some(UidMode::Many);
    let options = spec.options.clone();
    rootfs.domainname = options.domainname;
    for (name, addresses) in options.extra_hosts {
        let entries = addresses.into_iter().map(|address| (name.clone(), address));
        rootfs.extra_hosts.extend(entries);
    }
    rootfs.not_copied = own_directories(spec, map);
    for (to, mount) in &container.mounts {
        let path = match &mount.from {
            MountSource::Tmpfs => {
                rootfs.tmpfs.push(to.into());
                continue;
            }
            MountSource::Path(path) => map.description.here.join(path),
            MountSource::Inline(text) => {
                let path = layer.join(format!("inline-{}", rootfs.mounts.len()));
                fs::write(&path, text).map_err(|error| StartError::File(path.clone(), error))?;
                path
            }
            MountSource::Template(text) => {
                let text = map
                    .fill(text, node, ProcessShare::WHOLE)
                    .map_err(StartError::Description)?;
                let dir = secret_files::mounts_dir(node, map);
                let path = dir.join(rootfs.mounts.len().to_string());
                let written = fs::create_dir_all(&dir).and_then(|()| fs::write(&path, text));
                written.map_err(|error| StartError::File(path.clone(), error))?;
                path
            }
        };
        let (from, access) = match mount.mode {
            MountMode::Copied => (path, Access::Copy),
            MountMode::ReadOnly => (path, Access::Read),
            MountMode::Shared => (
                shared_volume(&mount.from.to_string(), to, &rootfs, map)?,
                Access::Write,
            ),
        };
        rootfs.mounts.push(Mount {
            from,
            to: to.into(),
            access,
        });
    }
    rootfs.mounts.extend(map.bundled.iter().map(|dir| Mount {
        from: dir.path.clone(),
        to: BuiltIn::BUNDLED_DIR.into(),
        access: Access::Read,
    }));
    adapt_to_command(&mut rootfs, node, spec, map);
    Ok(Some(rootfs))
}

/// Docker takes an empty user for root. `user: "${UID}:${GID}"` becomes `:` if the variables are not exported.
fn user_or_root(user: &str) -> String {
    match user.starts_with(':') {
        true => format!("0{user}"),
        false => user.to_owned(),
    }
}

/// The directories of paxosctl itself that a mounted directory may contain, as it does with `.:/app`.
fn own_directories(spec: &ServerSpec, map: &NodeMap) -> Vec<PathBuf> {
    let mounts = spec.container.mounts.values();
    let paths = mounts.filter_map(|mount| mount.from.path());
    let in_mounts = paths.map(|path| map.description.here.join(path).join(STATE_DIR));
    let mut ancestors = map.root().ancestors();
    let state = ancestors.find(|dir| dir.ends_with(STATE_DIR));
    let all = in_mounts.chain([state.unwrap_or(map.root()).to_owned()]);
    all.filter_map(|dir| fs::canonicalize(dir).ok()).collect()
}

/// Lets the root file system choose its user from the node's command: see [`RootFs::adapt_to`].
fn adapt_to_command(rootfs: &mut RootFs, node: &str, spec: &ServerSpec, map: &NodeMap) {
    // A text that cannot be expanded is reported when the node starts.
    let fill = |text: &str| map.fill(text, node, ProcessShare::WHOLE).ok();
    let processes = spec.start.iter();
    let words = processes.flat_map(|process| start_argv(&process.command, spec, rootfs));
    let command: Vec<String> = words.filter_map(|word| fill(&word)).collect();
    let variables = spec.env.iter();
    let env: Vec<(String, String)> = variables
        .filter_map(|(name, text)| Some((name.clone(), fill(text)?)))
        .collect();
    rootfs.adapt_to(&command, &env);
}

/// Creates the directory that several nodes mount at `target`. If `source` is the path of a directory, it starts as a
/// copy of that. If `source` is a volume's name, it starts as a copy of `target` in the first image that has files there.
fn shared_volume(
    source: &str,
    target: &str,
    rootfs: &RootFs,
    map: &NodeMap,
) -> Result<PathBuf, StartError> {
    let dir = map.volumes_dir().join(client_dir_name(source));
    let original = map.description.here.join(source);
    let is_path = source.contains('/') || source == ".";
    let create = || {
        if is_path && original.is_dir() && !dir.exists() {
            // An interrupted copy must not be taken for the directory.
            let partial = map.volumes_dir().join(".partial");
            let _ = paxosctl_hosts::remove_all(&partial);
            private_fs::make_dir(&map.volumes_dir())?;
            rootfs.copy_from_machine(&original, &partial)?;
            return fs::rename(&partial, &dir);
        }
        private_fs::make_dir(&dir)?;
        match !is_path && fs::read_dir(&dir)?.next().is_none() {
            true => rootfs.copy_from_image(Path::new(target), &dir),
            false => Ok(()),
        }
    };
    let failed = if is_path { &original } else { &dir };
    create().map_err(|error| StartError::File(failed.clone(), error))?;
    Ok(dir)
}

/// Fills in a node's stop signal and readiness probe where the description omits them.
pub(super) fn apply_defaults(spec: &mut ServerSpec, rootfs: Option<&RootFs>) {
    let config = rootfs.map(|rootfs| &rootfs.image.config);
    let signal = config.and_then(|config| config.stop_signal.as_deref());
    spec.stop = spec.stop.or(signal.and_then(StopSignal::named));
    if spec.options.service.is_some() {
        // Docker signals only a container's main process.
        spec.stop.get_or_insert(StopSignal::Terminate);
    }
    if spec.ready_within >= DEFAULT_READY_TIMEOUT {
        let unhealthy = health::time_to_unhealthy(&spec.options);
        spec.ready_within = spec.ready_within.max(unhealthy);
    }
    if spec.ready.is_empty() {
        let check = config
            .and_then(|config| config.health_check.as_ref())
            .map(|args| {
                let args = args.iter().map(|arg| escape_braces(arg));
                ReadinessProbe::Run(Command(
                    ["exec".to_owned()].into_iter().chain(args).collect(),
                ))
            });
        spec.ready.push(check.unwrap_or(ReadinessProbe::Listens));
    }
}

/// The command line that starts a node: the entry point, followed by the description's command or else the image's.
pub(super) fn start_argv(command: &Command, spec: &ServerSpec, rootfs: &RootFs) -> Vec<String> {
    let config = &rootfs.image.config;
    let of_image = |args: &[String]| {
        args.iter()
            .map(|arg| escape_braces(arg))
            .collect::<Vec<_>>()
    };
    match (&spec.container.entrypoint, command.0.as_slice()) {
        (Some(Command(entrypoint)), args) => [entrypoint, args].concat(),
        (None, []) => [of_image(&config.entrypoint), of_image(&config.command)].concat(),
        (None, args) => [&of_image(&config.entrypoint), args].concat(),
    }
}

/// The working directory and environment of the programs of a node's image.
///
/// # Errors
/// The image lacks the user, or a variable that the description needs is not set.
pub fn workdir_and_env(
    node: &str,
    spec: &ServerSpec,
    rootfs: &RootFs,
    map: &NodeMap,
) -> Result<(PathBuf, Vec<(OsString, OsString)>), StartError> {
    let mut env = vec![(
        "HOSTNAME".into(),
        rootfs.hostname.as_deref().unwrap_or(node).into(),
    )];
    env.extend(rootfs.env()?);
    env.extend(map.variables(node).map_err(StartError::Description)?);
    let dir = spec
        .container
        .workdir
        .as_ref()
        .or(rootfs.image.config.working_dir.as_ref());
    Ok((Path::new("/").join(dir.map_or("", String::as_str)), env))
}

/// A hint for a node that failed, if its command or its last output shows that it needs a second user.
pub fn help(rootfs: Option<&RootFs>, last_lines: &[String]) -> Option<&'static str> {
    let rootfs = rootfs.filter(|rootfs| !rootfs.has_many_ids)?;
    let output = last_lines.concat().to_lowercase();
    let has_failed_to_switch = SETUID_ERRORS.iter().any(|sign| output.contains(sign));
    (has_failed_to_switch || rootfs.needs_other_user()).then_some(
        "the container switches users, but a node has one user ID: set `user: NAME` to start it as that user, or \
         `ids: many` under `servers` in the description",
    )
}

impl Server {
    pub fn tmpfs(&self) -> Vec<Tmpfs> {
        Tmpfs::list(&self.sandbox.host, self.rootfs.as_ref())
    }

    /// Empties the tmpfs mounts of its image, as the restart of a container does. Returns whether that succeeded.
    pub fn clear_image_tmpfs(&self) -> bool {
        self.rootfs.is_none() || self.tmpfs().iter().all(|tmpfs| tmpfs.clear().is_ok())
    }
}
