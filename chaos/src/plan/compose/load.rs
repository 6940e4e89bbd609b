//! Loads the files of a Compose project: resolves merge keys, variables, `extends` and `include`, and merges the files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::file::{
    ComposeFile, Scope, display_path, entry, items, nested, normalize_project_name, text,
};
use super::merge::{self, Section, child_mut, remove_key};
use super::{scalars, variables};
use crate::plan::error::{FileId, SourceSpan};
use crate::plan::files;
use crate::plan::files::absolute;
use crate::plan::lower::Lowering;
use crate::plan::yaml::{self, Content, YamlNode};

/// Maximum length of a chain of `extends` or `include`.
const MAX_DEPTH: usize = 32;
/// Maximum number of files read for one project, since includes can multiply.
const MAX_FILES: usize = 1000;

/// The file names that Compose looks for when it is given none.
pub(super) const DEFAULT_NAMES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yml",
    "docker-compose.yaml",
];

/// A file's path, with the span that names it.
pub(super) type NamedPath = (PathBuf, SourceSpan);

/// One parsed and interpolated file.
struct Document {
    root: YamlNode,
    /// Canonical, for detecting cycles.
    path: PathBuf,
    scope: Scope,
}

struct Loader<'a> {
    lowering: &'a mut Lowering,
    scopes: BTreeMap<FileId, Scope>,
    /// The files whose `include` is being resolved.
    including: Vec<PathBuf>,
    has_includes: bool,
    /// Variables that were used without a value or a default.
    unset: BTreeSet<String>,
}

impl Lowering {
    /// Loads and merges `files`. The first file's directory is the project directory.
    pub(super) fn load_compose(&mut self, files: &[NamedPath]) -> Option<ComposeFile> {
        let (first, span) = files.first()?;
        let mut project = Scope {
            dir: parent_dir(first),
            defaults: BTreeMap::new(),
        };
        let dotenv = first.with_file_name(".env");
        if dotenv.is_file() {
            project.defaults = self.env_file(&dotenv, *span, &project);
        }
        let mut loader = Loader {
            lowering: self,
            scopes: BTreeMap::new(),
            including: Vec::new(),
            has_includes: false,
            unset: BTreeSet::new(),
        };
        let root = loader.project(files, &project)?;
        let file = ComposeFile {
            has_includes: loader.has_includes,
            root,
            paths: files.iter().map(|(path, _)| path.clone()).collect(),
            project,
            scopes: loader.scopes,
        };
        let unset = Vec::from_iter(loader.unset).join(", ");
        if !unset.is_empty() {
            let note = format!("these variables are not set and become empty: {unset}");
            self.errors.note(note);
        }
        self.note_unlisted_override(&file.paths);
        Some(file)
    }

    /// Plain `docker compose up` merges an override file that nobody names, so its absence here may surprise.
    fn note_unlisted_override(&mut self, paths: &[PathBuf]) {
        let is_default = |name: &&str| paths[0].ends_with(name);
        if !DEFAULT_NAMES.iter().any(is_default) {
            return;
        }
        let names = DEFAULT_NAMES.map(|name| name.replace("compose.", "compose.override."));
        let found = names.iter().map(|name| paths[0].with_file_name(name));
        let listed: Vec<PathBuf> = paths.iter().map(|path| canonical(path)).collect();
        for path in found.filter(|path| path.is_file() && !listed.contains(&canonical(path))) {
            self.errors.note(format!(
                "{} is not read, although plain `docker compose up` merges it; to use it, list it after {}",
                display_path(&path),
                display_path(&paths[0]),
            ));
        }
    }

    /// Reads a file and registers it for diagnostics; `named` is the span that refers to it.
    pub(super) fn read_source(
        &mut self,
        path: &Path,
        named: SourceSpan,
    ) -> Option<(FileId, String)> {
        match files::read(path, files::MAX_FILE_BYTES).map(paxosctl_text::decode) {
            Ok(Ok(text)) => return Some((self.errors.add_file(path.into(), text.clone()), text)),
            Ok(Err(decode_failure)) => {
                let file = self
                    .errors
                    .add_file(path.into(), decode_failure.text.clone());
                self.errors.decode_error(file, &decode_failure);
            }
            Err(error) => {
                let message = format!("cannot read {}: {error}", path.display());
                let help = "the path is relative to the file that names it";
                self.errors.error_with_help(named, message, help);
            }
        }
        None
    }

    /// Reads the variables of a file such as `.env`.
    pub(super) fn env_file(
        &mut self,
        path: &Path,
        named: SourceSpan,
        scope: &Scope,
    ) -> BTreeMap<String, String> {
        let Some((file, text)) = self.read_source(path, named) else {
            return BTreeMap::new();
        };
        let parsed = variables::parse_env_file(&text, &|name| scope.variable(name));
        parsed.unwrap_or_else(|(line, reason)| {
            let span = SourceSpan {
                file,
                line,
                column: 1,
                length: 1,
            };
            self.errors
                .error_with_help(span, reason, "write each line as NAME=value");
            BTreeMap::new()
        })
    }
}

impl Loader<'_> {
    fn error<T>(&mut self, span: SourceSpan, message: String, help: &str) -> Option<T> {
        self.lowering.errors.error_with_help(span, message, help);
        None
    }

    /// Merges files that share one scope, each with its includes.
    fn project(&mut self, files: &[NamedPath], scope: &Scope) -> Option<YamlNode> {
        let mut merged: Option<YamlNode> = None;
        for (path, span) in files {
            let document = self.document(path, *span, scope)?;
            if self.including.contains(&document.path) || self.including.len() > MAX_DEPTH {
                let message = format!("{} includes itself", display_path(path));
                return self.error(*span, message, "remove the cycle from `include`");
            }
            let mut root = self.resolve_extends(&document)?;
            self.including.push(document.path);
            let mut layers = Vec::new();
            for item in items(&root, "include") {
                self.has_includes = true;
                layers.push(self.included(item, scope)?);
            }
            self.including.pop();
            remove_key(&mut root, "include");
            for layer in layers.into_iter().chain([root]) {
                let base = merged.get_or_insert(YamlNode {
                    span: layer.span,
                    content: Content::Empty,
                });
                merge::merge(base, layer, Section::Project);
            }
        }
        merged
    }

    /// Loads an item of `include`, which is a project with its own directory and `.env`.
    fn included(&mut self, item: &YamlNode, parent: &Scope) -> Option<YamlNode> {
        let paths = match item.text() {
            Some(_) => std::slice::from_ref(item),
            None => items(item, "path"),
        };
        let named = |node: &YamlNode| Some((parent.path(node.text()?), node.span));
        let files: Vec<NamedPath> = paths.iter().filter_map(named).collect();
        let is_remote = |path: &&str| path.contains("://") || path.starts_with("git@");
        if let Some(url) = paths.iter().filter_map(YamlNode::text).find(is_remote) {
            let message = format!("cannot include the remote file {url}");
            return self.error(item.span, message, "download it, and include the copy");
        }
        let Some((first, _)) = files.first() else {
            let help = "write include: [other/compose.yml]";
            return self.error(item.span, "`include` names no file".to_owned(), help);
        };
        let dir = text(item, "project_directory").map(|dir| parent.path(dir));
        let mut scope = Scope {
            dir: dir.unwrap_or_else(|| parent_dir(first)),
            defaults: parent.defaults.clone(),
        };
        let mut env_files: Vec<_> = items(item, "env_file").iter().filter_map(named).collect();
        if env_files.is_empty() && scope.dir.join(".env").is_file() {
            env_files.push((scope.dir.join(".env"), item.span));
        }
        for (path, span) in env_files {
            let variables = self.lowering.env_file(&path, span, &scope);
            scope.defaults.extend(variables);
        }
        // The including project's variables take precedence.
        scope.defaults.extend(parent.defaults.clone());
        let mut root = self.project(&files, &scope)?;
        remove_key(&mut root, "name");
        Some(root)
    }

    fn document(&mut self, path: &Path, named: SourceSpan, scope: &Scope) -> Option<Document> {
        if self.scopes.len() >= MAX_FILES {
            let message = format!("the project reads more than {MAX_FILES} files");
            let help = "`docker compose config > merged.yml` writes it as one file";
            return self.error(named, message, help);
        }
        let (id, source) = self.lowering.read_source(path, named)?;
        self.scopes.insert(id, scope.clone());
        let mut root = yaml::read_tagged(&source, id, &mut self.lowering.errors)?;
        merge::resolve_merge_keys(&mut root);
        // Before interpolation, whose results stay text.
        scalars::normalize_environment(&mut root);
        let mut scope = scope.clone();
        let name = text(&root, "name");
        let name = name.and_then(|name| variables::interpolate(name, &|n| scope.variable(n)).ok());
        let dir_name = scope.dir.file_name().map(|name| name.to_string_lossy());
        let name = name.or(dir_name.map(|name| normalize_project_name(&name)));
        if let Some(name) = name {
            let key = "COMPOSE_PROJECT_NAME".to_owned();
            scope.defaults.entry(key).or_insert(name);
        }
        self.interpolate(&mut root, &scope);
        Some(Document {
            root,
            path: canonical(path),
            scope,
        })
    }

    fn interpolate(&mut self, node: &mut YamlNode, scope: &Scope) {
        match &mut node.content {
            Content::Empty => {}
            Content::Text(text) => {
                let unset = variables::unset(&text.text, &|name| scope.variable(name));
                self.unset.extend(unset.into_iter().map(str::to_owned));
                match variables::interpolate(&text.text, &|name| scope.variable(name)) {
                    Ok(filled) => text.replace(filled),
                    Err(reason) => {
                        let help = "set it in the environment or in .env; write a literal dollar sign as $$";
                        self.error::<()>(node.span, reason, help);
                    }
                }
            }
            Content::List(items) => {
                for item in items {
                    self.interpolate(item, scope);
                }
            }
            Content::Map(all) => {
                for (_, value) in all {
                    self.interpolate(value, scope);
                }
            }
        }
    }

    /// The document's tree, with each service merged over the service that it extends.
    fn resolve_extends(&mut self, document: &Document) -> Option<YamlNode> {
        let mut root = document.root.clone();
        if let Some(Content::Map(all)) =
            child_mut(&mut root, "services").map(|all| &mut all.content)
        {
            for (_, service) in all {
                *service = self.extended(service.clone(), document, &mut Vec::new())?;
            }
        }
        Some(root)
    }

    /// `chain` holds the file and name of each base service visited so far.
    fn extended(
        &mut self,
        mut service: YamlNode,
        document: &Document,
        chain: &mut Vec<(PathBuf, String)>,
    ) -> Option<YamlNode> {
        let extends = entry(&service, "extends").map(|extends| extends.value.clone());
        remove_key(&mut service, "extends");
        let Some(extends) = extends else {
            return Some(service);
        };
        let Some(name) = extends.text().or(text(&extends, "service")) else {
            let help = "write extends: {file: common.yml, service: kv}";
            return self.error(extends.span, "`extends` names no service".to_owned(), help);
        };
        let other;
        let document = match text(&extends, "file") {
            Some(file) => {
                let path = document.scope.path(file);
                let scope = Scope {
                    dir: parent_dir(&path),
                    defaults: document.scope.defaults.clone(),
                };
                other = self.document(&path, extends.span, &scope)?;
                &other
            }
            None => document,
        };
        let link = (document.path.clone(), name.to_owned());
        if chain.contains(&link) || chain.len() > MAX_DEPTH {
            let message = format!("the service `{name}` extends itself");
            return self.error(extends.span, message, "remove the cycle from `extends`");
        }
        chain.push(link);
        let Some(base) = nested(&document.root, &["services", name]) else {
            let message = format!("{} has no service `{name}`", display_path(&document.path));
            let help = "`extends` names a service of this file, or of the file in `file`";
            return self.error(extends.span, message, help);
        };
        let mut base = self.extended(base.clone(), document, chain)?;
        merge::strip_tags(&mut base);
        merge::merge(&mut base, service, Section::Service);
        Some(base)
    }
}

fn parent_dir(file: &Path) -> PathBuf {
    absolute(file.parent().unwrap_or(Path::new("")))
}

fn canonical(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| absolute(path))
}
