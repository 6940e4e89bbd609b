//! Changes the Compose services of a loaded description: replaces their images, or leaves them out.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use paxosctl_engine::plan::ComposeProject;
use paxosctl_engine::system::{Description, Overrides};
use paxosctl_text::sanitize;

use crate::exit::Failure;
use crate::output::note;

pub(crate) fn print_note(text: &str) {
    note(&format!("note: {}", sanitize(text)));
}

fn nodes(description: &Description) -> impl Iterator<Item = &Overrides> {
    let sidecars = description
        .sidecars
        .values()
        .map(|sidecar| &sidecar.settings);
    description.only.values().chain(sidecars)
}

fn nodes_mut(description: &mut Description) -> impl Iterator<Item = &mut Overrides> {
    let sidecars = description.sidecars.values_mut();
    (description.only.values_mut()).chain(sidecars.map(|sidecar| &mut sidecar.settings))
}

/// Whether a node runs one of `services`, a list with commas.
fn runs(node: &Overrides, services: &str) -> bool {
    let own = node.options.service.as_deref();
    own.is_some_and(|own| services.split(',').any(|service| service == own))
}

pub(crate) fn has_service(description: &Description, services: &str) -> bool {
    let mut each = services.split(',');
    each.all(|service| nodes(description).any(|node| runs(node, service)))
}

/// Prints the notes on the Compose file of a description, if it has one. `path` and `text` are those of the plan or of
/// the description.
pub(crate) fn print_notes(description: &Description, path: &Path, text: &str) {
    if nodes(description).any(|node| node.options.service.is_some()) {
        for text in ComposeProject::notes(path, text) {
            print_note(&text);
        }
    }
}

/// Like [`print_notes`], for a file that has been loaded before.
pub(crate) fn print_file_notes(description: &Description, path: &Path) {
    let text = fs::read(path).ok().filter(|_| path.is_file());
    if let Some(Ok(text)) = text.map(paxosctl_text::decode) {
        print_notes(description, path, &text);
    }
}

/// Splits `SERVICE=IMAGE`. `SERVICE` may be a list with commas.
pub(crate) fn split_image(text: &str) -> Option<(&str, &str)> {
    let (service, image) = text.split_once('=')?;
    let is_name_char = |ch: char| ch.is_ascii_alphanumeric() || "._-,".contains(ch);
    (!service.is_empty() && !image.is_empty() && service.chars().all(is_name_char))
        .then_some((service, image))
}

/// Replaces the image of a service, and of the services that use the image which it builds. A file is relative to the
/// working directory.
///
/// The nodes' image becomes `SERVICE=IMAGE`, so that the command that repeats a run has the same option.
pub(crate) fn replace_image(description: &mut Description, service: &str, image: &str) {
    let is_file = Path::new(super::without_digest(image)).exists() && image.contains(['.', '/']);
    let image = match std::path::absolute(image) {
        Ok(path) if is_file || image.starts_with('.') => path.display().to_string(),
        _ => image.to_owned(),
    };
    let own = nodes(description).find(|node| runs(node, service));
    let built = own.and_then(|node| node.options.local_image.clone());
    let built = built.filter(|local| !super::local::is_published(local));
    for node in nodes_mut(description) {
        let current = node.container.image.as_deref().unwrap_or_default();
        let uses_build = built.is_some() && node.options.local_image == built;
        if runs(node, service) || uses_build && split_image(current).is_none() {
            node.container.image = Some(format!("{service}={image}"));
        }
    }
}

/// Applies the `images` and `without` of a project's options to a description that is already loaded.
///
/// # Errors
/// The description has no such service, or a server is to be left out.
pub(crate) fn apply(
    description: &mut Description,
    options: &ComposeProject,
) -> Result<(), Failure> {
    let refuse = |text: String| Err(Failure::Usage(sanitize(&text)));
    for (service, image) in &options.images {
        if !has_service(description, service) {
            return refuse(format!(
                "--image: the system has no Compose service `{service}`"
            ));
        }
        replace_image(description, service, image);
    }
    let mut excluded = BTreeSet::new();
    for service in &options.without {
        let sidecars = description.sidecars.iter();
        let named = sidecars.filter(|(name, it)| *name == service || runs(&it.settings, service));
        let named: Vec<String> = named.map(|(name, _)| name.clone()).collect();
        if named.is_empty() {
            return refuse(format!("--without: the system has no sidecar `{service}`"));
        }
        excluded.extend(named);
    }
    remove(description, excluded);
    Ok(())
}

/// The nodes that the servers wait for, directly or not.
fn needed_by_servers(description: &Description) -> BTreeSet<String> {
    let servers = description.only.values().map(|server| &server.waits_for);
    let awaited = servers.chain([&description.servers.waits_for]).flatten();
    let mut open: Vec<&String> = awaited.map(|(node, _)| node).collect();
    let mut needed = BTreeSet::new();
    while let Some(node) = open.pop() {
        if let Some(sidecar) = description.sidecars.get(node)
            && needed.insert(node.clone())
        {
            open.extend(sidecar.settings.waits_for.keys());
        }
    }
    needed
}

/// Removes the sidecars with this image on which no server depends, each with a note that gives `reason`.
pub(super) fn skip_unneeded(description: &mut Description, image: &str, reason: &str) {
    let has_image = |node: &Overrides| node.container.image.as_deref() == Some(image);
    if description.only.values().any(has_image) {
        return;
    }
    let needed = needed_by_servers(description);
    let mut skipped = BTreeSet::new();
    for (name, sidecar) in &description.sidecars {
        if has_image(&sidecar.settings) && !needed.contains(name) {
            print_note(&format!("the service `{name}` is skipped: {reason}"));
            skipped.insert(name.clone());
        }
    }
    remove(description, skipped);
}

/// Removes sidecars, and the sidecars that depend on them unless a server needs those.
fn remove(description: &mut Description, mut removed: BTreeSet<String>) {
    description
        .sidecars
        .retain(|name, _| !removed.contains(name));
    let needed = needed_by_servers(description);
    loop {
        let sidecars = description.sidecars.iter();
        let mut optional = sidecars.filter(|(name, _)| !needed.contains(*name));
        let dependent = optional.find_map(|(name, sidecar)| {
            let mut awaited = sidecar.settings.waits_for.keys();
            Some((
                name.clone(),
                awaited.find(|it| removed.contains(*it))?.clone(),
            ))
        });
        let Some((name, missing)) = dependent else {
            break;
        };
        print_note(&format!(
            "the service `{name}` is skipped: it depends on `{missing}`, which is skipped"
        ));
        description.sidecars.remove(&name);
        removed.insert(name);
    }
    let is_kept = |node: &String| !removed.contains(node);
    description
        .servers
        .waits_for
        .retain(|node, _| is_kept(node));
    for node in nodes_mut(description) {
        node.waits_for.retain(|node, _| is_kept(node));
    }
}
