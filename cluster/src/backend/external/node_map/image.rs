//! Fetches the container images of a plan, and pins them to their digests.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use paxosctl_engine::plan::Plan;
use paxosctl_engine::system::{Description, Mount, MountMode};
use paxosctl_hosts::image::Image;
use paxosctl_text::sanitize;

use crate::exit::Failure;
use crate::images::{local, services, without_digest};

/// Images by their name in the description.
pub(super) type Images = BTreeMap<String, Image>;

/// Fetches a plan's images and pins each name to its digest, so that all runs and replays use the same image. An item
/// of `pinned` is `redis:7@sha256:…`, which overrides what the name resolves to now, or `SERVICE=IMAGE`, which replaces
/// the image of a Compose service. Prints the notes on a Compose file.
///
/// # Errors
/// An image cannot be fetched, or does not support the plan's faults.
pub fn pin_images(plan: &mut Plan, pinned: &[String]) -> Result<(), Failure> {
    crate::redact::warn_about_literals(plan);
    plan.edit_images(|name| {
        // An upgrade may name another digest of the same image.
        let is_named = |image: &&String| without_digest(image) == without_digest(name);
        if !pinned.contains(name)
            && let Some(given) = pinned.iter().find(is_named)
        {
            name.clone_from(given);
        }
    });
    let Some(description) = plan.system.description_mut() else {
        return Ok(());
    };
    services::print_notes(description, &plan.path, &plan.source);
    paxosctl_engine::input_files::record_named_in(description);
    for (service, image) in pinned.iter().filter_map(|arg| services::split_image(arg)) {
        services::replace_image(description, service, image);
    }
    local::pin(description)?;
    let description = description.clone();
    let images = get(plan, &description)?;
    plan.edit_images(|name| {
        if let Some(image) = images.get(name) {
            *name = format!("{}@{}", without_digest(name), image.digest);
        }
    });
    Ok(())
}

/// Fetches the pinned images of a saved plan. `locate` finds the directory of its description on this machine.
///
/// # Errors
/// An image cannot be fetched.
pub(crate) fn fetch_images(
    plan: &Plan,
    locate: impl FnOnce(&Path) -> PathBuf,
) -> Result<(), Failure> {
    let Some(mut description) = plan.system.description().cloned() else {
        return Ok(());
    };
    description.here = locate(&description.here);
    let mut names = plan.images().into_iter();
    names.try_for_each(|name| local::get(&name, &description).map(drop))
}

/// Checks that every `--image` is used by one of these plans.
///
/// # Errors
/// An `--image` would have no effect.
pub fn check_pinned<'a>(
    plans: impl Iterator<Item = &'a Plan>,
    pinned: &[String],
) -> Result<(), Failure> {
    let (mut descriptions, mut names) = (Vec::new(), Vec::new());
    for plan in plans {
        descriptions.extend(plan.system.description());
        plan.clone().edit_images(|name| names.push(name.clone()));
    }
    for arg in pinned {
        let mut all = descriptions.iter().copied();
        let name = without_digest(arg);
        let problem = match services::split_image(arg) {
            Some((service, _)) if all.any(|it| services::has_service(it, service)) => continue,
            Some((service, _)) => format!("no plan runs a Compose service `{service}`"),
            None if names.iter().any(|image| without_digest(image) == name) => continue,
            None => format!(
                "no plan uses the image `{name}`: write --image NAME@DIGEST to pin an image, or --image \
                 SERVICE=IMAGE to replace the image of a Compose service"
            ),
        };
        return Err(Failure::Usage(sanitize(&problem)));
    }
    Ok(())
}

/// All images of a plan with this description, pulled if they are missing.
///
/// # Errors
/// An image cannot be fetched, or does not support the plan's faults.
pub fn get(plan: &Plan, description: &Description) -> Result<Images, Failure> {
    let mut images = Images::new();
    let upgraded = plan
        .upgrades()
        .into_iter()
        .filter_map(|upgrade| upgrade.image);
    for name in description.images().into_iter().chain(upgraded) {
        images.insert(name.clone(), local::get(&name, description)?);
    }
    for server in plan.servers().iter().filter(|_| plan.needs_disks()) {
        let container = description.server_spec(server).container;
        let Some(name) = &container.image else {
            continue;
        };
        let is_own = |path: &&String| {
            let mount = container.mounts.get(path.trim_end_matches('/'));
            mount.is_none_or(|mount| mount.mode == MountMode::Copied)
        };
        let mut volumes = images[name].config.volumes.iter().chain(&container.volumes);
        // The copy of a directory is a volume too.
        let is_copied_dir = |mount: &Mount| {
            let is_dir = |path| description.here.join(path).is_dir();
            mount.mode == MountMode::Copied && mount.from.path().is_some_and(is_dir)
        };
        if volumes.any(|path| is_own(&path)) || container.mounts.values().any(is_copied_dir) {
            continue;
        }
        let mut mounts = container.mounts.iter();
        let advice = match mounts.find(|(_, mount)| mount.mode == MountMode::Shared) {
            Some((path, _)) => format!(
                "{path} is shared with other nodes, so it is on no node's disk. Give each service its own source, \
                 such as ./data/{server}:{path}, or mount it in only one service",
                path = sanitize(path)
            ),
            None => "name its data directory under `servers` in the system description: volumes: [/path]".to_owned(),
        };
        return Err(Failure::Usage(format!(
            "the image `{}` of {server} has no volume of its own, so disk faults would not affect its data: \
             {advice}",
            sanitize(without_digest(name))
        )));
    }
    Ok(images)
}
