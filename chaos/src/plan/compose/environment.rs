//! The variables of a service: `environment`, `env_file`, and the precedence between them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::file::{ComposeFile, Scope, display_path, flag, items, text};
use super::limits::{Budget, check_budget};
use super::load::read_source;
use super::merge::{child_mut, services_mut};
use super::variables::{self, EnvFileError, Lookup};
use crate::plan::error::SourceSpan;
use crate::plan::raw::entries;
use crate::plan::reader::Reader;
use crate::plan::yaml::{Content, YamlNode};
use crate::system::escape_braces;

/// Splits `NAME=value` or `NAME`.
fn assignment(line: &str) -> (&str, Option<&str>) {
    let pair = line.split_once('=');
    pair.map_or((line, None), |(name, value)| (name, Some(value)))
}

/// Gives the variables without a value in an included project their values from its scope. Compose does so only where
/// `environment` is a list, as it is after any merge.
pub(super) fn inherit_listed(root: &mut YamlNode, scope: &Scope) {
    for service in services_mut(root) {
        let environment = child_mut(service, "environment").map(|node| &mut node.content);
        let Some(Content::List(items)) = environment else {
            continue;
        };
        for item in items {
            if let Content::Map(all) = &mut item.content {
                for (key, value) in all
                    .iter_mut()
                    .filter(|(_, it)| it.content == Content::Empty)
                {
                    if let Some(inherited) = key.text().and_then(|name| scope.variable(name)) {
                        *value = YamlNode::string(inherited, key.span);
                    }
                }
            } else if let Some((name, None)) = item.text().map(assignment)
                && let Some(inherited) = scope.variable(name)
            {
                *item = YamlNode::string(format!("{name}={inherited}"), item.span);
            }
        }
    }
}

/// The items of `env_file` with their paths. A repeated file keeps its first position and its last settings.
fn env_files<'a>(config: &'a YamlNode, file: &ComposeFile) -> Vec<(PathBuf, &'a YamlNode)> {
    let mut all: Vec<(PathBuf, &YamlNode)> = Vec::new();
    for item in items(config, "env_file") {
        let written = item.text().or(text(item, "path")).unwrap_or_default();
        let path = file.scope(item).path(written);
        match all.iter_mut().find(|(known, _)| *known == path) {
            Some((_, known)) => *known = item,
            None => all.push((path, item)),
        }
    }
    all
}

/// Adds the variables of a file such as `.env` to `all`. Values refer to `outer` first, and then to `all`.
pub(super) fn env_file(
    reader: &mut Reader,
    path: &Path,
    named: SourceSpan,
    outer: Lookup,
    all: &mut BTreeMap<String, String>,
    budget: &Budget,
) {
    let Some((file, text)) = read_source(reader, path, named, budget) else {
        return;
    };
    let span = |line| SourceSpan {
        file,
        line,
        column: 1,
        length: 1,
    };
    match variables::parse_env_file(&text, outer, all, budget) {
        Ok(unset) if unset.is_empty() => {}
        Ok(unset) => reader.errors.note(format!(
            "in {}, these variables are not set and become empty: {}",
            display_path(path),
            Vec::from_iter(unset).join(", ")
        )),
        Err((line, EnvFileError::TooLarge)) => _ = check_budget(reader, budget, span(line)),
        Err((line, EnvFileError::Invalid(reason))) => {
            let help = "write each line as NAME=value";
            reader.error(span(line), reason, help);
        }
    }
}

/// Merges `env_file` and `environment`, which takes precedence.
pub(super) fn read_environment(
    reader: &mut Reader,
    config: &YamlNode,
    file: &ComposeFile,
) -> BTreeMap<String, String> {
    let (project, budget) = (&file.project, &file.project.budget);
    let mut declared = BTreeMap::new();
    for item in items(config, "environment") {
        let mapped = entries(item).map(|(name, raw_entry)| (name, raw_entry.value.text()));
        for (name, value) in item.text().map(assignment).into_iter().chain(mapped) {
            // A variable without a value inherits the caller's.
            declared.insert(
                name,
                value.map(str::to_owned).or_else(|| project.variable(name)),
            );
        }
    }
    // Compose reads these files last, when the `.env` of an included project is out of scope.
    let outer = |name: &str| {
        let own = || Some(budget.copy(declared.get(name)?.as_ref()?));
        project.variable(name).or_else(own)
    };
    let mut env = BTreeMap::new();
    for (path, item) in env_files(config, file) {
        if flag(item, "required") == Some(false) && !path.exists() {
            continue;
        }
        if text(item, "format") == Some("raw") {
            let source = read_source(reader, &path, item.span, budget);
            let lines = source.iter().flat_map(|(_, source)| source.lines());
            let lines = lines
                .map(str::trim_start)
                .filter(|line| !line.starts_with('#'));
            for (name, value) in lines.map(assignment) {
                let value = value.map(str::to_owned).or_else(|| outer(name));
                env.extend(value.map(|value| (name.to_owned(), value)));
            }
        } else {
            env_file(reader, &path, item.span, &outer, &mut env, budget);
        }
    }
    for (name, value) in declared {
        match value {
            Some(value) => env.insert(name.to_owned(), value),
            None => env.remove(name),
        };
    }
    // No process can have a variable with such a name.
    env.retain(|name, _| !name.is_empty() && !name.contains('='));
    env.into_iter()
        .map(|(name, value)| (name, escape_braces(&value)))
        .collect()
}
