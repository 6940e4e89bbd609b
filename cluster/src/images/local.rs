//! Finds the images of Compose services in the local Docker or Podman engine.
//!
//! A registry may hold an older release under the same name, so the engine is asked first, and every fallback for a
//! built image is noted.

use std::collections::BTreeMap;
use std::path::Path;

use paxosctl_engine::system::{Description, LocalImage};
use paxosctl_hosts::image::{Image, Source};
use paxosctl_text::sanitize;

use super::services::{self, print_note};
use super::without_digest;
use crate::exit::Failure;

/// The reasons that an image was not found, other than that the engines lack it.
type Reasons = Vec<String>;

fn settings(name: &str, description: &Description) -> Option<LocalImage> {
    let specs = description.server_specs();
    let all = specs.filter_map(|spec| spec.options.local_image);
    let named = all.filter(|local| {
        local
            .names
            .first()
            .is_some_and(|it| it == without_digest(name))
    });
    named.min_by_key(is_published)
}

/// Whether the image is expected in a registry: no service builds it, and pulling it is allowed.
pub(super) fn is_published(local: &LocalImage) -> bool {
    local.build.is_none() && local.pull
}

/// The references under which an engine may have the image. Podman prefixes what it builds with `localhost/`, also when
/// it is reached as Docker.
fn references(local: &LocalImage) -> Vec<String> {
    let mut all = Vec::new();
    for engine in ["docker", "podman"] {
        for name in &local.names {
            let (first, last) = (name.split('/').next(), name.rsplit('/').next());
            let has_tag = last.is_some_and(|last| last.contains(':'));
            let tag = if has_tag { "" } else { ":latest" };
            let is_host = |first: &str| first.contains(['.', ':']) || first == "localhost";
            if name.contains('/') && first.is_some_and(is_host) {
                all.push(format!("{engine}:{name}{tag}"));
            } else {
                let mut both = ["", "localhost/"].map(|host| format!("{engine}:{host}{name}{tag}"));
                // In Podman, the plain name may be a pulled image that is older than the build.
                both.rotate_left(usize::from(engine == "podman"));
                all.extend(both);
            }
        }
    }
    all
}

/// Looks in the engines, then for a cached copy from an engine that is down.
fn find_in_engines(local: &LocalImage, here: &Path) -> Result<Result<Image, Reasons>, Failure> {
    let name = &local.names[0];
    // An invalid name is reported without an engine's prefix.
    Source::parse(name, here)?;
    let mut unreachable = Vec::new();
    for reference in references(local) {
        match Source::parse(&reference, here)?.is_in_engine() {
            Ok(true) => {
                if is_published(local) {
                    print_note(&format!(
                        "using the local engine's image `{name}`, as Compose does; `pull_policy: always` selects the registry's"
                    ));
                }
                return super::get(&reference, here).map(Ok);
            }
            Ok(false) => {}
            Err(error) => unreachable.push((reference, error.to_string())),
        }
    }
    for (reference, reason) in &unreachable {
        if let Ok(image) = unless_interrupted(super::get(reference, here))? {
            print_note(&format!(
                "using the cached copy of the local image `{name}`, which may be older than your last build: {reason}"
            ));
            return Ok(Ok(image));
        }
    }
    let mut reasons: Reasons = unreachable.into_iter().map(|(_, reason)| reason).collect();
    reasons.dedup();
    Ok(Err(reasons))
}

/// Looks in the engines, then in the registry if that is allowed.
fn find(local: &LocalImage, here: &Path) -> Result<Result<Image, Reasons>, Failure> {
    let name = &local.names[0];
    let reasons = match find_in_engines(local, here)? {
        Err(_) if is_published(local) => return super::get(name, here).map(Ok),
        Err(reasons) if local.pull => reasons,
        found => return Ok(found),
    };
    let pulled = unless_interrupted(super::get(name, here))?;
    if pulled.is_ok() {
        let build = local.build.as_ref().map_or(String::new(), |command| {
            format!("; to test your own code, run `{command}`")
        });
        print_note(&format!(
            "no local engine has `{name}`, so the registry's image is used{build}"
        ));
    }
    Ok(pulled.map_err(|reason| [reasons, vec![reason]].concat()))
}

/// Separates an interrupt, which ends the search, from the failure of one source.
fn unless_interrupted(fetched: Result<Image, Failure>) -> Result<Result<Image, String>, Failure> {
    match fetched {
        Err(Failure::Cluster(reason)) => Ok(Err(reason)),
        other => other.map(Ok),
    }
}

/// The command that builds these images. The commands of one project differ only in their last word, the service.
fn build_command<'a>(images: impl Iterator<Item = &'a LocalImage>) -> Option<String> {
    let mut commands: Vec<String> = Vec::new();
    for command in images.filter_map(|local| local.build.as_deref()) {
        let (start, service) = command.rsplit_once(' ').unwrap_or((command, ""));
        let is_same = |known: &&mut String| start.ends_with(" build") && known.starts_with(start);
        match commands.iter_mut().find(is_same) {
            Some(known) => *known += &format!(" {service}"),
            None => commands.push(command.to_owned()),
        }
    }
    (!commands.is_empty()).then(|| commands.join(" && "))
}

fn not_found(missing: &[(LocalImage, Reasons)]) -> Failure {
    let names = missing
        .iter()
        .map(|(local, _)| format!("`{}`", local.names[0]));
    let names = names.collect::<Vec<_>>().join(", ");
    let mut lines = vec![format!("no local container engine has the image {names}")];
    for reason in missing.iter().flat_map(|(_, reasons)| reasons) {
        lines.extend(Some(format!("  {reason}")).filter(|line| !lines.contains(line)));
    }
    lines.push(
        match build_command(missing.iter().map(|(local, _)| local)) {
            Some(command) => format!("  = help: build it first: {command}"),
            None => "  = help: `pull_policy` forbids pulling it; build or pull it with your engine"
                .to_owned(),
        },
    );
    lines.push("  = help: or give an archive from `docker save`: --image SERVICE=FILE".to_owned());
    let lines: Vec<String> = lines.iter().map(|line| sanitize(line)).collect();
    Failure::Cluster(lines.join("\n"))
}

/// Returns an image of a description, wherever it comes from.
///
/// # Errors
/// As for [`super::get`].
pub(crate) fn get(name: &str, description: &Description) -> Result<Image, Failure> {
    let here = &description.here;
    if let Some((_, image)) =
        services::split_image(name).filter(|_| !here.join(without_digest(name)).exists())
    {
        return super::get(image, here);
    }
    let Some(local) = settings(name, description) else {
        return super::get(name, here);
    };
    let digest = &name[without_digest(name).len()..];
    if digest.is_empty() {
        return find(&local, here)?.map_err(|reasons| not_found(&[(local, reasons)]));
    }
    // The cache finds a pinned image under any name.
    let mut sources = references(&local);
    sources.extend((local.pull && !is_published(&local)).then(|| local.names[0].clone()));
    for source in sources {
        if let Ok(image) = unless_interrupted(super::get(&format!("{source}{digest}"), here))? {
            return Ok(image);
        }
    }
    if is_published(&local) {
        return super::get(name, here);
    }
    Err(Failure::Cluster(sanitize(&format!(
        "neither the image cache nor a local engine has {name}; without the digest, the current build is used"
    ))))
}

/// Fetches the local images of a description and pins them to their digests. A sidecar whose image is not built is
/// removed with a note, unless a server depends on it.
///
/// # Errors
/// An image that the servers need is not built, or cannot be read.
pub(crate) fn pin(description: &mut Description) -> Result<(), Failure> {
    let mut digests = BTreeMap::new();
    let mut missing = Vec::new();
    for name in description.images() {
        let local = settings(&name, description).filter(|_| without_digest(&name) == name);
        let Some(local) = local else { continue };
        if is_published(&local) {
            // The registry's image is pulled later, with the images of any other description.
            let found = find_in_engines(&local, &description.here)?;
            digests.extend(found.map(|image| (name, image.digest)));
            continue;
        }
        match find(&local, &description.here)? {
            Ok(image) => drop(digests.insert(name, image.digest)),
            Err(reasons) => missing.push((local, reasons)),
        }
    }
    for (local, _) in &missing {
        let name = &local.names[0];
        let build = local.build.as_ref();
        let build = build.map_or(String::new(), |command| format!(" (`{command}` builds it)"));
        let reason = format!("no local engine has its image `{name}`{build}");
        services::skip_unneeded(description, name, &reason);
    }
    missing.retain(|(local, _)| description.images().contains(&local.names[0]));
    if !missing.is_empty() {
        return Err(not_found(&missing));
    }
    for name in description.images_mut() {
        if let Some(digest) = digests.get(name) {
            *name = format!("{name}@{digest}");
        }
    }
    Ok(())
}
