//! Translates the mounts of Compose services.
//!
//! Every run starts fresh and modifies no host file, so a service's data goes to its node's disk, wherever the Compose
//! file would put it.

use std::fs;
use std::path::{Path, PathBuf};

use super::file::{ComposeFile, Service, display_path, flag, items, nested, text};
use super::support::Obstacle;
use crate::plan::container_values::path_in_image_at;
use crate::plan::reader::Reader;
use crate::plan::yaml::YamlNode;
use crate::system::{Container, Mount, MountMode, MountSource};

/// A missing bind mount with one of these extensions is a missing file. Docker would create a directory for it too, on
/// which the service then fails or runs with its default settings.
const FILE_EXTENSIONS: &str = "conf cfg cnf ini toml yaml yml json xml hcl properties env acl sh py js lua sql cql \
    txt pem crt key jks p12 jar";

/// Paths through which a container inspects or controls its host.
const HOST_TREES: [&str; 5] = [
    "/proc",
    "/sys",
    "/dev",
    "/var/lib/docker",
    "/var/lib/containers",
];
const HOST_DIRS: [&str; 3] = ["/", "/run", "/var/run"];

/// The source of a mount.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Source {
    Anonymous,
    Named(String),
    Path(PathBuf),
    Tmpfs,
    /// A file with this content.
    Inline(String),
}

/// An item of `volumes`, `tmpfs`, `configs` or `secrets`.
#[derive(Debug, Clone)]
pub(super) struct Volume {
    from: Source,
    to: String,
    is_read_only: bool,
}

impl Volume {
    /// Parses an item of `volumes`.
    fn parse(item: &YamlNode, file: &ComposeFile) -> Volume {
        let parts = item.text().map(|text| text.split(':').collect::<Vec<_>>());
        let (from, to, is_read_only) = match parts.as_deref() {
            Some([to]) => ("", *to, false),
            Some([from, to, modes @ ..]) => {
                let mut modes = modes.iter().flat_map(|modes| modes.split(','));
                (*from, *to, modes.any(|mode| mode == "ro"))
            }
            _ => {
                let part = |key| text(item, key).unwrap_or_default();
                let is_read_only = flag(item, "read_only") == Some(true);
                (part("source"), part("target"), is_read_only)
            }
        };
        let from = match text(item, "type") {
            Some("tmpfs") => Source::Tmpfs,
            kind if kind == Some("bind") || from.starts_with(['.', '/', '~']) => {
                Source::Path(file.scope(item).path(from))
            }
            _ if from.is_empty() => Source::Anonymous,
            _ => named_volume(from, file),
        };
        Volume {
            from,
            // Docker resolves a relative target from the root.
            to: match to.starts_with('/') || parts.is_none_or(|parts| parts.len() > 1) {
                true => to.to_owned(),
                false => format!("/{}", to.trim_start_matches("./")),
            },
            is_read_only,
        }
    }

    /// Whether replicas would share the volume under Docker, and write to it.
    pub fn is_writable_by_replicas(&self) -> bool {
        let is_dir = match &self.from {
            Source::Named(_) => true,
            Source::Path(path) => !path.is_file(),
            Source::Anonymous | Source::Tmpfs | Source::Inline(_) => false,
        };
        is_dir && !self.is_read_only
    }

    /// Adds the volume to a service's container; `others` are the volumes of all other services.
    pub fn add_to<'a>(&self, container: &mut Container, others: impl Iterator<Item = &'a Volume>) {
        let mut same = others.filter(|other| other.from == self.from);
        let is_shared = same.any(|other| !(other.is_read_only && self.is_read_only));
        let own_mode = match self.is_read_only {
            true => MountMode::ReadOnly,
            false => MountMode::Copied,
        };
        let has_files = |dir: &Path| fs::read_dir(dir).is_ok_and(|mut all| all.next().is_some());
        let (from, mode) = match &self.from {
            Source::Tmpfs => (MountSource::Tmpfs, MountMode::Copied),
            Source::Inline(content) => (MountSource::Inline(content.clone()), MountMode::ReadOnly),
            Source::Named(name) if is_shared => {
                (MountSource::Path(name.clone()), MountMode::Shared)
            }
            Source::Path(path) if is_shared && !path.is_file() => (
                MountSource::Path(path.display().to_string()),
                MountMode::Shared,
            ),
            Source::Path(path) if path.is_file() || has_files(path) => {
                (MountSource::Path(path.display().to_string()), own_mode)
            }
            Source::Anonymous | Source::Named(_) | Source::Path(_) => {
                container.volumes.insert(self.to.clone());
                return;
            }
        };
        container
            .mounts
            .insert(self.to.clone(), Mount { from, mode });
    }

    fn is_socket(&self) -> bool {
        let Source::Path(path) = &self.from else {
            return false;
        };
        // The socket need not exist on this machine.
        let extension = path.extension().unwrap_or_default();
        extension == "sock" || extension == "socket"
    }

    /// Whether the mount has no purpose here: every node has the basic devices, and runs without the host's time zone
    /// if the host has no such file.
    fn is_redundant(&self) -> bool {
        let Source::Path(path) = &self.from else {
            return false;
        };
        match path.to_str().unwrap_or_default() {
            "/dev/shm" | "/dev/urandom" | "/dev/random" => self.to.starts_with("/dev/"),
            "/etc/localtime" | "/etc/timezone" => !path.exists(),
            _ => false,
        }
    }
}

/// The `local` driver can make a named volume a bind mount or a tmpfs.
fn named_volume(name: &str, file: &ComposeFile) -> Source {
    let driver_source = nested(&file.root, &["volumes", name, "driver_opts"]).and_then(|options| {
        let is_bind = text(options, "o").is_some_and(|all| all.contains("bind"));
        match (text(options, "type"), text(options, "device")) {
            (Some("tmpfs"), _) => Some(Source::Tmpfs),
            (_, Some(dir)) if is_bind => Some(Source::Path(file.scope(options).path(dir))),
            _ => None,
        }
    });
    driver_source.unwrap_or_else(|| Source::Named(name.to_owned()))
}

/// The first mount of a service that only a container engine can provide. A server runs without the host's sockets:
/// several images of servers mount Docker's only to look up their published ports.
pub(super) fn obstacle(
    service: &YamlNode,
    file: &ComposeFile,
    is_server: bool,
) -> Option<Obstacle> {
    let mut foreign = items(service, "volumes_from").iter();
    let foreign = foreign.find(|item| item.text().is_some_and(|it| it.starts_with("container:")));
    let foreign = foreign.map(|item| (item, "the volumes of another container".to_owned()));
    let (item, what) = foreign.or_else(|| {
        items(service, "volumes").iter().find_map(|item| {
            if let Some(kind @ ("image" | "npipe" | "cluster")) = text(item, "type") {
                return Some((item, format!("a volume of type `{kind}`")));
            }
            let volume = Volume::parse(item, file);
            let Source::Path(path) = &volume.from else {
                return None;
            };
            let is_special = fs::metadata(path).is_ok_and(|it| !it.is_file() && !it.is_dir());
            let is_system_path = HOST_DIRS.iter().any(|dir| path == Path::new(dir))
                || HOST_TREES.iter().any(|tree| path.starts_with(tree));
            let kind = match volume.is_socket() {
                true if !is_server => "a socket",
                false if is_special || is_system_path => "a system path",
                _ => return None,
            };
            let what = format!("{}, {kind} of the host", path.display());
            (!volume.is_redundant()).then_some((item, what))
        })
    })?;
    Some(Obstacle {
        span: item.span,
        reason: format!("mounts {what}"),
        help: "nodes are isolated from the host and its container engine: remove the mount",
    })
}

/// The settings of a service's mounts that are not applied.
pub(super) fn unapplied_settings(service: &YamlNode, file: &ComposeFile) -> Vec<&'static str> {
    let mut all = Vec::new();
    for item in items(service, "volumes") {
        all.extend(nested(item, &["volume", "subpath"]).map(|_| "volume.subpath"));
        all.extend(nested(item, &["tmpfs"]).map(|_| "tmpfs options"));
        let volume = Volume::parse(item, file);
        all.extend(volume.is_socket().then_some("mounts of the host's sockets"));
        if let Source::Named(name) = volume.from
            && let Some(declared) = nested(&file.root, &["volumes", &name])
        {
            let is_external = nested(declared, &["external"]).is_some();
            let is_external = is_external && flag(declared, "external") != Some(false);
            all.extend(is_external.then_some("volumes.external"));
            all.extend(nested(declared, &["driver_opts"]).map(|_| "volumes.driver_opts"));
        }
    }
    let mut tmpfs = items(service, "tmpfs").iter().filter_map(YamlNode::text);
    all.extend(tmpfs.any(|it| it.contains(':')).then_some("tmpfs options"));
    for item in [items(service, "configs"), items(service, "secrets")].concat() {
        let mut keys = ["uid", "gid", "mode"].into_iter();
        let has_owner = keys.any(|key| text(&item, key).is_some());
        all.extend(has_owner.then_some("uid, gid and mode of configs and secrets"));
    }
    all
}

/// All mounts of a service. Of several at one path, the last applies.
pub(super) fn service_volumes(
    reader: &mut Reader,
    service: Service,
    file: &ComposeFile,
) -> Vec<Volume> {
    let mut all = Vec::new();
    let mut donors = vec![(service, false)];
    let mut next = 0;
    while let Some((donor, is_read_only)) = donors.get(next).copied() {
        for line in items(donor.config, "volumes_from") {
            let line = line.text().unwrap_or_default();
            let other = file.service(line.split(':').next().unwrap_or(line));
            let other = other.filter(|it| donors.iter().all(|(seen, _)| seen.name != it.name));
            donors.extend(other.map(|other| (other, is_read_only || line.ends_with(":ro"))));
        }
        next += 1;
    }
    for (donor, is_read_only) in donors.into_iter().rev() {
        if donor.name != service.name {
            reader.errors.note(format!(
                "`volumes_from` shares the volumes that `{}` lists, but not those that only its image declares",
                donor.name
            ));
        }
        for item in items(donor.config, "volumes") {
            let mut volume = Volume::parse(item, file);
            volume.is_read_only |= is_read_only;
            if volume.from == Source::Anonymous && has_borrower(donor, file) {
                volume.from =
                    Source::Named(format!("{}{}", donor.name, volume.to).replace('/', "-"));
            }
            all.push((item, volume));
        }
    }
    for item in items(service.config, "tmpfs") {
        let to = item.text().and_then(|text| text.split(':').next());
        let volume = |to: &str| Volume {
            from: Source::Tmpfs,
            to: to.to_owned(),
            is_read_only: false,
        };
        all.extend(to.filter(|to| !to.is_empty()).map(|to| (item, volume(to))));
    }
    for (key, base_dir) in [("configs", "/"), ("secrets", "/run/secrets")] {
        for item in items(service.config, key) {
            let volume = config_file(reader, item, key, base_dir, file);
            all.extend(volume.map(|volume| (item, volume)));
        }
    }
    all.retain(|(_, volume)| !volume.is_redundant() && !volume.is_socket());
    let mut volumes: Vec<Volume> = Vec::new();
    for (item, mut volume) in all {
        check_source(reader, &volume, item);
        if let Some(to) = path_in_image_at(reader, &volume.to, item) {
            volumes.retain(|earlier| earlier.to != to);
            volume.to = to;
            volumes.push(volume);
        }
    }
    volumes
}

/// An item of `configs` or `secrets`, which `key` says.
fn config_file(
    reader: &mut Reader,
    item: &YamlNode,
    key: &str,
    base_dir: &str,
    file: &ComposeFile,
) -> Option<Volume> {
    let name = item.text().or(text(item, "source")).unwrap_or_default();
    let part = |part| nested(&file.root, &[key, name, part]);
    let path = part("file").and_then(|node| Some(file.scope(node).path(node.text()?)));
    let variable = part("environment").and_then(|node| file.scope(node).variable(node.text()?));
    let content = part("content").and_then(YamlNode::text);
    let content = content.map(|content| file.project.budget.copy(content));
    if let Some((path, node)) = path.as_ref().filter(|it| !it.exists()).zip(part("file")) {
        let message = format!("{} does not exist", display_path(path));
        let help = format!(
            "create the file of `{name}` in `{key}`; the path is relative to the Compose file"
        );
        reader.error(node.span, message, help);
        return None;
    }
    let Some(from) = path
        .map(Source::Path)
        .or(content.or(variable).map(Source::Inline))
    else {
        let help = match part("environment").and_then(YamlNode::text) {
            Some(variable) => format!("set the variable {variable}"),
            None => format!("give it a file: {key}: {{{name}: {{file: ./{name}.txt}}}}"),
        };
        let message = format!("`{name}` in `{key}` has no content");
        reader.error(item.span, message, help);
        return None;
    };
    let to = Path::new(base_dir).join(text(item, "target").unwrap_or(name));
    Some(Volume {
        from,
        to: to.display().to_string(),
        is_read_only: true,
    })
}

/// Rejects the mount of a missing file. A missing directory counts as empty, as in Docker.
fn check_source(reader: &mut Reader, volume: &Volume, item: &YamlNode) {
    let Source::Path(path) = &volume.from else {
        return;
    };
    let extension = path.extension().unwrap_or_default();
    let is_file = FILE_EXTENSIONS.split(' ').any(|known| extension == known);
    let source = item.text().and_then(|short| short.split(':').next());
    let is_dir = (source.or(text(item, "source"))).is_some_and(|it| it.ends_with('/'));
    if is_file && !is_dir && !path.exists() {
        let message = format!("{} does not exist", display_path(path));
        let help =
            "the path is relative to the Compose file; end it with / to mean a new directory";
        reader.error(item.span, message, help);
    }
}

/// Whether another service names this service in `volumes_from`.
fn has_borrower(donor: Service, file: &ComposeFile) -> bool {
    let all = file.services().into_iter();
    let mut lines = all.flat_map(|other| items(other.config, "volumes_from"));
    lines.any(|line| line.text().and_then(|it| it.split(':').next()) == Some(donor.name))
}
