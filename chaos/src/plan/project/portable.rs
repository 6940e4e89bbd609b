//! Rewrites a plan's `system` so that its paths start at the root of the project.

use std::path::{Path, PathBuf};

use super::{PLANS, Project, dir_of, find_root, repository, resolved, work_dir};
use crate::fault::restart::without_digest;
use crate::plan::description::is_merged_key;
use crate::plan::emit::{quoted, scalar};
use crate::plan::files::absolute;
use crate::plan::raw::entries;
use crate::plan::yaml::{self, Content, YamlNode};
use crate::plan::{Plan, load_description, shell};
use crate::system::{Description, builtin};

impl Project {
    /// The project of a plan that was loaded from the working directory. `None` if the plan needs none of its files.
    pub fn of(plan: &Plan) -> Option<Project> {
        let (description, source) = (plan.system.description()?, yaml::source_of(plan)?);
        let source = match source.value_of("system") {
            Some(_) => source,
            None => reference_to_description(plan)?,
        };
        let base = match source.value_of("project") {
            Some(file) => find_root(&plan.path, file.text()?)?,
            None => dir_of(&plan.path),
        };
        let (system, work_dir) = (source.value_of("system")?, work_dir());
        let current =
            Some(work_dir.as_path()).filter(|it| base.starts_with(it) && it.parent().is_some());
        let outermost = repository(&base).or(current).unwrap_or(&base);
        // An absolute path to another place, such as /opt, means the same in every checkout.
        let own = |path: &str| {
            Some(resolved_down_to(outermost, &absolute(&base.join(path))))
                .filter(|it| Path::new(path).is_relative() || it.starts_with(outermost))
        };

        let mut files = Vec::new();
        let is_inline = system.is_map() && system.value_of("use").is_none();
        match is_inline {
            true => {
                // A plan that tests another checkout keeps its absolute `here`, and with that its warning.
                if let Some(here) = system.value_of("here") {
                    own(here.text()?)?;
                }
                mentioned_files(system, &description.here, &mut files);
                let here = relative(&resolved(&description.here), &base);
                files
                    .iter_mut()
                    .for_each(|file| *file = format!("{here}/{file}"));
            }
            false => drop(flow(system, Position::System, &mut |path| {
                files.push(path.to_owned());
                String::new()
            })),
        }
        // The keys that are merged into a used description have their own `here`.
        let merged = entries(system).filter(|(key, entry)| is_merged_key(key, entry.value));
        let merged = Vec::from_iter(merged.filter(|_| !is_inline));
        let merged_here = system.value_of("here").and_then(YamlNode::text);
        let merged_here = base.join(merged_here.unwrap_or("."));
        for (_, entry) in &merged {
            let mut mentioned = Vec::new();
            mentioned_files(entry.value, &merged_here, &mut mentioned);
            let dir = relative(&resolved(&merged_here), &base);
            files.extend(mentioned.iter().map(|file| format!("{dir}/{file}")));
        }
        let upgrades = Vec::from_iter(
            upgrades(plan).filter(|it| own(it).is_some() || !plan.source.contains(it)),
        );
        files.extend(
            upgrades
                .iter()
                .map(|it| relative(&resolved_down_to(outermost, Path::new(it)), &base)),
        );
        let mut files = files.iter().filter_map(|path| own(path));
        let uses_here = (is_inline || !merged.is_empty()) && plan.source.contains("{here}");
        let anchor = files.next().or(uses_here.then(|| resolved(&plan.path)));
        if anchor.as_ref().is_some_and(|it| !it.exists()) {
            return None;
        }
        let root = anchor
            .as_ref()
            .map_or(base.clone(), |it| choose_root(&base, it, outermost));
        let rebase = &mut |path: &str| own(path).map_or(path.to_owned(), |it| relative(&it, &root));
        let here = anchor
            .as_ref()
            .map(|_| relative(&resolved(&description.here), &root));
        let system = match description.maelstrom {
            Some(_) => maelstrom(system, &here?, rebase)?,
            None if is_inline => inline(system, description, here),
            None if anchor.is_none() && description.here.parent().is_none() => return None,
            None if !merged.is_empty() => {
                let here = relative(&resolved(&merged_here), &root);
                let here = anchor
                    .as_ref()
                    .map(|_| format!("here: {}, ", quoted(&here)));
                let here = here.unwrap_or_default();
                let mut system = system.clone();
                system.take_entries(|key, _| key == "here");
                format!(" {{{here}{}", &flow(&system, Position::System, rebase)[1..])
            }
            None => format!(" {}", flow(system, Position::System, rebase)),
        };
        let project = anchor.map(|it| {
            format!(
                "project: {}\n",
                scalar(relative(&it, &root).trim_start_matches("./"))
            )
        });
        let reference = format!("{}system:{system}\n", project.unwrap_or_default());
        Some(Project {
            upgrades: upgrades
                .into_iter()
                .map(|it| {
                    (
                        it.clone(),
                        relative(&resolved_down_to(outermost, Path::new(&it)), &root),
                    )
                })
                .collect(),
            root,
            work_dir,
            reference,
        })
    }

    /// The text of a plan that was derived from this project's, with a reference in place of its description.
    pub fn portable(&self, plan: &Plan) -> String {
        let lines = || plan.source.split_inclusive('\n');
        let is_before = |line: &&str| !line.starts_with("system:");
        let before: String = lines().take_while(is_before).collect();
        let mut after: String = lines()
            .skip_while(is_before)
            .skip(1)
            .skip_while(|line| line.starts_with(' '))
            .collect();
        // The default workload of the description may change.
        if !after.starts_with("workload:") {
            after.insert_str(0, &format!("workload: {}\n", plan.workload.as_str()));
        }
        // Like the description's images, those of the upgrades follow their names.
        for image in plan.restart_upgrades().filter_map(|upgrade| upgrade.image) {
            after = after.replace(&image, without_digest(&image));
        }
        for (program, path) in self.upgrades.iter().rev() {
            after = after.replace(program, path);
        }
        before + &self.reference + &after
    }
}

/// The `system` of a default plan, whose path is that of a description.
fn reference_to_description(plan: &Plan) -> Option<YamlNode> {
    load_description(&plan.path).ok()?;
    let file = format!("./{}", plan.path.file_name()?.display());
    let source = format!("system: {}", quoted(&file));
    yaml::source_of(&Plan {
        source,
        ..plan.clone()
    })
}

/// Resolves the links that lead into `root`. Those below it belong to the project, and may differ between checkouts.
fn resolved_down_to(root: &Path, path: &Path) -> PathBuf {
    let entry = path
        .ancestors()
        .skip(1)
        .filter(|it| resolved(it).starts_with(root))
        .last();
    entry
        .and_then(|it| Some(absolute(&resolved(it).join(path.strip_prefix(it).ok()?))))
        .unwrap_or(path.to_owned())
}

/// The paths of the programs and images to which a plan upgrades.
fn upgrades(plan: &Plan) -> impl Iterator<Item = String> {
    let names = plan.restart_upgrades().flat_map(|upgrade| {
        let image = upgrade.image.map(|image| without_digest(&image).to_owned());
        upgrade.program.into_iter().chain(image)
    });
    names.filter(|name| name.starts_with('/'))
}

/// The nearest directory above both the plan and its file that has `plans/`, or else `outermost`.
fn choose_root(base: &Path, file: &Path, outermost: &Path) -> PathBuf {
    // A path from a subdirectory would mean another file, or none, in the repository's own `plans/`.
    if repository(base).is_some() && outermost.join(PLANS).is_dir() {
        return outermost.to_owned();
    }
    let mut common = base.ancestors().filter(|it| file.starts_with(it));
    if !file.starts_with(outermost) && repository(base).is_none() {
        return common.next().unwrap_or(base).to_owned();
    }
    common
        .find(|it| it.starts_with(outermost) && it.join(PLANS).is_dir())
        .unwrap_or(outermost)
        .to_owned()
}

/// The path from `root`. It has a slash, so that it is never taken for a name.
pub(in crate::plan) fn relative(path: &Path, root: &Path) -> String {
    let mut levels = root.ancestors().enumerate();
    match levels
        .find_map(|(up, dir)| Some((up, path.strip_prefix(dir).ok()?)))
        .unwrap_or((0, path))
    {
        (0, rest) => format!("./{}", rest.display()),
        (up, rest) => format!("{}{}", "../".repeat(up), rest.display()),
    }
}

/// Collects the files that the words of an inline description name, relative to `here`.
fn mentioned_files(node: &YamlNode, here: &Path, files: &mut Vec<String>) {
    match &node.content {
        Content::List(items) => items.iter().for_each(|it| mentioned_files(it, here, files)),
        Content::Map(entries) => entries
            .iter()
            .for_each(|(_, it)| mentioned_files(it, here, files)),
        _ => {
            let text = node.text().unwrap_or_default().replace("{here}/", "./");
            let words = text
                .split(|it: char| it.is_whitespace() || "\"'=:;,@{}".contains(it))
                .chain([text.as_str()]);
            let is_named = |word: &&str| {
                !word.starts_with('/')
                    && Path::new(word).file_name().is_some()
                    && (here.join(word).is_file()
                        || (word.contains('/') && here.join(word).is_dir()))
            };
            files.extend(words.filter(is_named).map(str::to_owned));
        }
    }
}

/// The place of a value within `system`, which decides whether it is a path.
#[derive(Clone, Copy, PartialEq)]
enum Position {
    System,
    Previous,
    Program,
    Image,
    Tls,
    Needs,
    Path,
    Other,
}

impl Position {
    fn of_value(self, key: &str) -> Position {
        match (self, key) {
            (Position::System, "use") => Position::System,
            (Position::System, "previous") => Position::Previous,
            (Position::System | Position::Previous, "program") | (Position::Program, _) => {
                Position::Program
            }
            (Position::System | Position::Previous, "image") => Position::Image,
            (Position::System, "tls") => Position::Tls,
            (Position::System, "needs") => Position::Needs,
            (Position::Tls, "ca" | "cert" | "key") => Position::Path,
            _ => Position::Other,
        }
    }

    fn is_path(self, text: &str) -> bool {
        match self {
            Position::System => builtin(text).is_none(),
            Position::Previous | Position::Program | Position::Needs => {
                text.contains('/') && !text.starts_with('{')
            }
            Position::Image => {
                text.starts_with('.') || text.contains(".tar") || text.ends_with(".tgz")
            }
            Position::Path => true,
            Position::Tls | Position::Other => false,
        }
    }
}

/// A node in flow style, with each path replaced.
fn flow(node: &YamlNode, position: Position, rebase: &mut dyn FnMut(&str) -> String) -> String {
    match &node.content {
        Content::Empty => "~".to_owned(),
        Content::Text(it) if position.is_path(it.text.trim()) => {
            quoted(&rebase(it.text.trim().trim_start_matches("{here}/")))
        }
        Content::Text(it) if !it.is_plain => quoted(&it.text),
        Content::Text(it) if node.json().is_string() => scalar(&it.text),
        Content::Text(it) => it.text.clone(),
        Content::List(items) => format!(
            "[{}]",
            Vec::from_iter(items.iter().map(|it| flow(it, position, rebase))).join(", ")
        ),
        Content::Map(entries) => {
            let of_key = if position == Position::Needs {
                position
            } else {
                Position::Other
            };
            let entries = entries.iter().map(|(key, value)| {
                let of_value = position.of_value(key.text().unwrap_or_default());
                format!(
                    "{}: {}",
                    flow(key, of_key, rebase),
                    flow(value, of_value, rebase)
                )
            });
            format!("{{{}}}", Vec::from_iter(entries).join(", "))
        }
    }
}

/// The entries of a map as a block, with these values in place of its own.
fn block(map: &YamlNode, replaced: &[(&str, Option<String>)]) -> String {
    let new = replaced
        .iter()
        .filter_map(|(key, value)| Some((*key, quoted(value.as_ref()?))));
    let kept = entries(map).filter(|(key, _)| replaced.iter().all(|it| it.0 != *key));
    let kept =
        kept.map(|(key, entry)| (key, flow(entry.value, Position::Other, &mut str::to_owned)));
    new.chain(kept)
        .map(|(key, value)| format!("\n  {key}: {value}"))
        .collect()
}

fn inline(system: &YamlNode, description: &Description, here: Option<String>) -> String {
    block(
        system,
        &[("name", Some(description.name.clone())), ("here", here)],
    )
}

fn maelstrom(
    system: &YamlNode,
    here: &str,
    rebase: &mut dyn FnMut(&str) -> String,
) -> Option<String> {
    let command = system.value_of("maelstrom")?.text()?;
    let mut words = shell::split(command).ok()?;
    for word in &mut words {
        *word = word.replace("{here}", &format!("{{here}}/{here}"));
    }
    if let Some(program) = words.first_mut().filter(|it| Position::Program.is_path(it)) {
        *program = rebase(program);
    }
    Some(block(
        system,
        &[("maelstrom", Some(shell::join_words(&words)))],
    ))
}
