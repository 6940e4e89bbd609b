//! Finds Antithesis's test templates, and chooses the commands of one run as Antithesis does for one timeline.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use paxosctl_engine::schedule::derive_seed;
use paxosctl_engine::system::{
    Command, CommandRole, ReadinessProbe, Templates, TestCommand, escape_braces,
};
use paxosctl_hosts::internal::list_in_image;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use super::Commands;
use super::hosts::Place;
use crate::backend::external::error::StartError;
use crate::backend::external::nodes::Nodes;

/// The directory of the templates in an image.
const TEST_DIR: &str = "/opt/antithesis/test/v1";

/// The commands of each template, by its name.
type Found = BTreeMap<String, Vec<(Place, TestCommand)>>;

/// Adds the commands of the subdirectories of `dir`, or else its own. `list` gives the names in a directory.
fn find(
    dir: &Path,
    (place, templates): (&Place, &Templates),
    list: &dyn Fn(&Path) -> Vec<String>,
    found: &mut Found,
) {
    let has_commands = |dir: &PathBuf| {
        list(dir)
            .iter()
            .any(|name| CommandRole::of_file(name).is_some())
    };
    let names = list(dir)
        .into_iter()
        .filter(|name| !name.starts_with("helper_"));
    let mut dirs = Vec::from_iter(names.map(|name| dir.join(name)).filter(has_commands));
    if dirs.is_empty() {
        dirs.push(dir.to_owned());
    }
    for dir in dirs {
        let template = dir.file_name().unwrap_or_default().to_string_lossy();
        let mut names = list(&dir);
        names.sort();
        for mut name in names {
            let Some(role) = CommandRole::of_file(&name) else {
                continue;
            };
            let run = Command(vec![escape_braces(&dir.join(&name).to_string_lossy())]);
            let commands = found.entry(template.to_string()).or_default();
            if commands.iter().any(|(_, other)| other.name == name) {
                name = format!("{name}@{}", place.host);
            }
            let settings = templates.settings.clone();
            commands.push((
                place.clone(),
                TestCommand {
                    name,
                    role,
                    run,
                    settings,
                },
            ));
        }
    }
}

impl Commands {
    fn find_templates(&self, templates: &Templates, nodes: &Nodes) -> Found {
        let (mut found, mut place) = (Found::new(), self.place_of(&templates.settings, nodes));
        if let Some(dir) = &templates.dir {
            let list = |dir: &Path| {
                let entries = fs::read_dir(dir).into_iter().flatten().flatten();
                Vec::from_iter(entries.filter_map(|entry| entry.file_name().into_string().ok()))
            };
            place.is_in_image = false;
            let dir = PathBuf::from_iter(nodes.description().here.join(dir).components());
            find(&dir, (&place, templates), &list, &mut found);
            return found;
        }
        let is_anywhere = !place.is_in_image;
        for node in nodes.all().chain(self.hosts()) {
            if let Some(rootfs) = &node.rootfs
                && (is_anywhere || node.name == place.host)
            {
                let place = Place {
                    host: node.name.clone(),
                    is_in_image: true,
                };
                let list = |dir: &Path| list_in_image(rootfs, dir);
                find(Path::new(TEST_DIR), (&place, templates), &list, &mut found);
            }
        }
        found
    }

    /// The commands of one template: one of its `first_` commands, either one singleton or the other drivers, and all checks.
    ///
    /// # Errors
    /// There is no template that can run.
    pub(super) fn choose_template(
        &mut self,
        templates: &Templates,
        seed: u64,
        nodes: &mut Nodes,
    ) -> Result<Vec<(Place, TestCommand)>, StartError> {
        let mut found = self.find_templates(templates, nodes);
        // Such a container only waits for its commands, and opens no port.
        for (place, _) in found.values().flatten() {
            (nodes.sidecar_mut(&place.host).into_iter())
                .for_each(|sidecar| sidecar.expect_to_stay());
            let server = nodes
                .servers_mut()
                .iter_mut()
                .find(|own| own.name == place.host);
            if let Some(server) = server.filter(|_| templates.awaits_signal) {
                (server.spec.ready).retain(|probe| *probe != ReadinessProbe::Listens);
            }
        }
        found.retain(|name, commands| {
            let mut roles = commands.iter().map(|(_, command)| &command.role);
            templates.name.as_ref().is_none_or(|wanted| wanted == name)
                && roles.any(|role| role.is_driver() || role.is_continuous())
        });
        let mut rng = ChaCha8Rng::seed_from_u64(derive_seed(seed, "template", 0));
        let found = Vec::from_iter(found);
        let (name, commands) = found.choose(&mut rng).ok_or_else(|| {
            let named = templates.name.as_ref().map(|name| format!(" named {name}"));
            StartError::Description(format!(
                "{} has no test template{} with a driver or an `anytime_` command",
                (templates.dir.clone()).unwrap_or(format!("{TEST_DIR} of the images")),
                named.unwrap_or_default()
            ))
        })?;
        let with = |is_wanted: &dyn Fn(&CommandRole) -> bool| {
            Vec::from_iter(commands.iter().filter(|(_, own)| is_wanted(&own.role)))
        };
        let singletons = with(&|role| *role == CommandRole::SingletonDriver).into_iter();
        let mut choices = Vec::from_iter(singletons.map(|singleton| vec![singleton]));
        let repeated = with(&|role| role.is_driver() && *role != CommandRole::SingletonDriver);
        choices.extend((!repeated.is_empty()).then_some(repeated));
        let first = with(&|role| *role == CommandRole::Setup);
        let mut chosen = Vec::from_iter(first.choose(&mut rng).copied());
        chosen.extend(choices.choose(&mut rng).into_iter().flatten());
        // An `eventually_` command may write, and a `finally_` command needs the state that the drivers left.
        for role in [
            CommandRole::Anytime,
            CommandRole::Finally,
            CommandRole::Eventually,
        ] {
            chosen.extend(with(&|own| *own == role));
        }
        self.summary.template = Some(name.clone());
        Ok(chosen.into_iter().cloned().collect())
    }
}
