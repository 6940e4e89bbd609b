//! Loads the files of a Compose project: resolves merge keys, variables, `extends` and `include`, and merges the files.
//!
//! The order is Compose's. Each file is interpolated, merged over its includes, has its `extends` resolved, and is then
//! merged over the earlier files. The file's tags apply in each of these three merges.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::environment::{self, env_file};
use super::file::{
    ComposeFile, PROJECT_NAME, Scope, display_path, entry, items, nested, project_name, text,
};
use super::limits::{
    Budget, MAX_DEPTH, MAX_FILES, check_budget, check_item_counts, check_service_count,
};
use super::merge::{self, Section, Value, child_mut, entries_mut, index, remove_key};
use super::{scalars, variables};
use crate::plan::error::{FileId, SourceSpan};
use crate::plan::files::{self, absolute};
use crate::plan::raw::entries;
use crate::plan::reader::Reader;
use crate::plan::yaml::{self, Content, NODE_BYTES, YamlNode};

const FLATTEN_HELP: &str = "`docker compose config > merged.yml` writes the project as one file";

/// The file names that Compose looks for when it is given none.
pub(super) const DEFAULT_NAMES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yml",
    "docker-compose.yaml",
];

/// A file's path, with the span that names it.
pub(super) type NamedPath = (PathBuf, SourceSpan);

/// One parsed file.
struct Document {
    id: FileId,
    /// The tree without tags.
    root: YamlNode,
    /// The tree as written.
    tagged: YamlNode,
    /// Canonical, for detecting cycles.
    path: PathBuf,
    /// The span that refers to the file.
    named: SourceSpan,
}

/// The files that the services of one file extend, by their paths.
type BaseFiles = BTreeMap<PathBuf, Rc<Document>>;

struct Loader<'a> {
    reader: &'a mut Reader,
    scopes: BTreeMap<FileId, Scope>,
    budget: Rc<Budget>,
    files_read: usize,
    /// The files whose `include` is being resolved.
    including: Vec<PathBuf>,
    has_includes: bool,
    /// Variables that were used without a value or a default.
    unset: BTreeSet<String>,
}

/// Loads and merges `files`. The first file's directory is the project directory.
pub(super) fn load_compose(reader: &mut Reader, files: &[NamedPath]) -> Option<ComposeFile> {
    let (first, span) = files.first()?;
    let mut project = Scope {
        dir: parent_dir(first),
        ..Scope::default()
    };
    let dotenv = first.with_file_name(".env");
    if dotenv.is_file() {
        add_defaults(reader, &mut project, &[(dotenv, *span)]);
    }
    let mut loader = Loader {
        reader,
        scopes: BTreeMap::new(),
        budget: project.budget.clone(),
        files_read: 0,
        including: Vec::new(),
        has_includes: false,
        unset: BTreeSet::new(),
    };
    let documents = loader.parse_all(files)?;
    let declared_name = declared_name(&documents, &project);
    project.project_name = Some(project_name(declared_name.as_deref(), &project.dir).into());
    let root = loader.project(documents, &project)?;
    let file = ComposeFile {
        declared_name,
        has_includes: loader.has_includes,
        root,
        paths: files.iter().map(|(path, _)| path.clone()).collect(),
        project,
        scopes: loader.scopes,
    };
    let unset = Vec::from_iter(loader.unset).join(", ");
    if !unset.is_empty() {
        let note = format!("these variables are not set and become empty: {unset}");
        reader.errors.note(note);
    }
    note_unlisted_override(reader, &file.paths);
    check_item_counts(reader, &file)?;
    Some(file)
}

/// Plain `docker compose up` merges an override file that nobody names, so its absence here may surprise.
fn note_unlisted_override(reader: &mut Reader, paths: &[PathBuf]) {
    let is_default = |name: &&str| paths[0].ends_with(name);
    if !DEFAULT_NAMES.iter().any(is_default) {
        return;
    }
    let names = DEFAULT_NAMES.map(|name| name.replace("compose.", "compose.override."));
    let found = names.iter().map(|name| paths[0].with_file_name(name));
    let listed: Vec<PathBuf> = paths.iter().map(|path| canonical(path)).collect();
    for path in found.filter(|path| path.is_file() && !listed.contains(&canonical(path))) {
        reader.errors.note(format!(
            "{} is not read, although plain `docker compose up` merges it; to use it, list it after {}",
            display_path(&path),
            display_path(&paths[0]),
        ));
    }
}

/// Reads a file and registers it for diagnostics; `named` is the span that refers to it.
pub(super) fn read_source(
    reader: &mut Reader,
    path: &Path,
    named: SourceSpan,
    budget: &Budget,
) -> Option<(FileId, String)> {
    check_budget(reader, budget, named)?;
    match files::read(path, files::MAX_FILE_BYTES).map(paxosctl_text::decode) {
        Ok(Ok(text)) => {
            budget.charge(text.len());
            return Some((reader.errors.add_file(path.into(), text.clone()), text));
        }
        Ok(Err(decode_failure)) => {
            budget.charge(decode_failure.text.len());
            let file = reader
                .errors
                .add_file(path.into(), decode_failure.text.clone());
            reader.errors.decode_error(file, &decode_failure);
        }
        Err(error) => {
            let message = format!("cannot read {}: {error}", path.display());
            let help = "the path is relative to the file that names it";
            reader.error(named, message, help);
        }
    }
    None
}

/// Adds the variables of `.env` files to a scope, whose own variables take precedence.
fn add_defaults(reader: &mut Reader, scope: &mut Scope, files: &[NamedPath]) {
    let (mut all, budget) = (BTreeMap::new(), &scope.budget);
    for (path, span) in files {
        let outer = |name: &str| scope.variable(name);
        env_file(reader, path, *span, &outer, &mut all, budget);
    }
    // Included files in one directory all read the same `.env`.
    if all.keys().any(|name| !scope.defaults.contains_key(name)) {
        for (name, value) in scope.defaults.iter() {
            budget.charge(NODE_BYTES);
            all.insert(budget.copy(name), budget.copy(value));
        }
        scope.defaults = Rc::new(all);
    }
}

/// `COMPOSE_PROJECT_NAME`, or else the last `name` in the listed files.
fn declared_name(documents: &[Document], scope: &Scope) -> Option<String> {
    let written = documents.iter().rev().find_map(|it| text(&it.root, "name"));
    let written =
        written.and_then(|name| variables::interpolate(name, &|it| scope.variable(it)).ok());
    let mut names = scope.variable(PROJECT_NAME).into_iter().chain(written);
    names.find(|name| !name.is_empty())
}

impl Loader<'_> {
    fn error<T>(&mut self, span: SourceSpan, message: String, help: &str) -> Option<T> {
        self.reader.error(span, message, help);
        None
    }

    /// Merges files that share one scope, each with its includes.
    fn project(&mut self, documents: Vec<Document>, scope: &Scope) -> Option<YamlNode> {
        let mut merged = YamlNode {
            span: documents.first()?.root.span,
            content: Content::Empty,
        };
        for mut document in documents {
            self.bind(&mut document, scope)?;
            self.resolve_includes(&mut document, scope)?;
            let layer = self.resolve_extends(&document)?;
            merge::remove_tagged(&mut merged, &document.tagged);
            merge::merge(&mut merged, layer, Section::Project);
            merge::expand_short_syntax(&mut merged);
            check_service_count(self.reader, &merged)?;
        }
        Some(merged)
    }

    /// Merges the included projects into a document. The document takes precedence, and then the earlier include.
    fn resolve_includes(&mut self, document: &mut Document, scope: &Scope) -> Option<()> {
        if self.including.contains(&document.path) {
            let message = format!("{} includes itself", display_path(&document.path));
            return self.error(document.named, message, "remove the cycle from `include`");
        }
        if self.including.len() > MAX_DEPTH {
            let message =
                format!("`include` is nested deeper than the limit of {MAX_DEPTH} levels");
            return self.error(document.named, message, FLATTEN_HELP);
        }
        let includes = items(&document.root, "include").to_vec();
        remove_key(&mut document.root, "include");
        self.including.push(document.path.clone());
        let mut ranks = BTreeMap::new();
        for item in &includes {
            self.has_includes = true;
            let mut base = self.included(item, scope)?;
            for (name, _) in items(&base, "services").iter().flat_map(entries) {
                let next = ranks.len();
                ranks.entry(name.to_owned()).or_insert(next);
            }
            self.remove_redefined(&mut base, document);
            let layer = std::mem::replace(&mut document.root, base);
            merge::merge(&mut document.root, layer, Section::Project);
            check_service_count(self.reader, &document.root)?;
        }
        self.including.pop();
        // The order of the services numbers the servers: first those of each include, then the document's own.
        if let Some(services) = child_mut(&mut document.root, "services") {
            let rank = |key: &YamlNode| ranks.get(key.text()?).copied();
            entries_mut(services).sort_by_key(|(key, _)| rank(key).unwrap_or(usize::MAX));
        }
        Some(())
    }

    /// Prepares the included services, volumes and so on that `document` already has: an identical definition is
    /// dropped, and any other loses what the document tags.
    fn remove_redefined(&self, included: &mut YamlNode, document: &Document) {
        let dir = |node: &YamlNode| Some(canonical(&self.scopes.get(&node.span.file)?.dir));
        for kind in ["services", "volumes", "networks", "configs", "secrets"] {
            let [known, tagged] =
                [&document.root, &document.tagged].map(|root| index(nested(root, &[kind])));
            for (key, value) in child_mut(included, kind).into_iter().flat_map(entries_mut) {
                let name = key.text().unwrap_or_default();
                let Some(known) = known.get(name) else {
                    continue;
                };
                if Value::of(known) == Value::of(value) && dir(known) == dir(value) {
                    value.content = Content::Empty;
                } else if let Some(tagged) = tagged.get(name) {
                    merge::remove_tagged(value, tagged);
                }
            }
        }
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
            ..parent.clone()
        };
        let mut env_files: Vec<_> = items(item, "env_file").iter().filter_map(named).collect();
        if env_files.is_empty() && scope.dir.join(".env").is_file() {
            env_files.push((scope.dir.join(".env"), item.span));
        }
        add_defaults(self.reader, &mut scope, &env_files);
        let documents = self.parse_all(&files)?;
        let mut root = self.project(documents, &scope)?;
        environment::inherit_listed(&mut root, &scope);
        check_budget(self.reader, &self.budget, item.span)?;
        Some(root)
    }

    fn parse_all(&mut self, files: &[NamedPath]) -> Option<Vec<Document>> {
        files
            .iter()
            .map(|(path, span)| self.parse(path, *span))
            .collect()
    }

    fn parse(&mut self, path: &Path, named: SourceSpan) -> Option<Document> {
        self.files_read += 1;
        if self.files_read > MAX_FILES {
            let message = format!("the project reads more than {MAX_FILES} files");
            return self.error(named, message, FLATTEN_HELP);
        }
        let (id, source) = read_source(self.reader, path, named, &self.budget)?;
        let mut tagged = yaml::read_tagged(&source, id, &mut self.reader.errors)?;
        self.budget.charge_tree(&tagged);
        check_budget(self.reader, &self.budget, named)?;
        let mut root = tagged.clone();
        // In Compose, `!reset` does not hide the value that `<<` supplies.
        merge::strip_tags(&mut root);
        merge::resolve_merge_keys(&mut root);
        merge::resolve_merge_keys(&mut tagged);
        check_service_count(self.reader, &root)?;
        // Before interpolation, whose results stay text.
        scalars::normalize_environment(&mut root);
        Some(Document {
            id,
            root,
            tagged,
            path: canonical(path),
            named,
        })
    }

    /// Gives a document its scope, and interpolates it.
    fn bind(&mut self, document: &mut Document, scope: &Scope) -> Option<()> {
        self.scopes.insert(document.id, scope.clone());
        self.interpolate(&mut document.root, scope)
    }

    /// Fails only if the budget is exceeded, so that all invalid references are reported.
    fn interpolate(&mut self, node: &mut YamlNode, scope: &Scope) -> Option<()> {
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
                    self.interpolate(item, scope)?;
                }
            }
            Content::Map(all) => {
                for (_, value) in all {
                    self.interpolate(value, scope)?;
                }
            }
        }
        check_budget(self.reader, &self.budget, node.span)
    }

    /// The document's tree, with each service merged over the service that it extends.
    fn resolve_extends(&mut self, document: &Document) -> Option<YamlNode> {
        let mut root = document.root.clone();
        let mut files = BaseFiles::new();
        for (key, service) in child_mut(&mut root, "services")
            .into_iter()
            .flat_map(entries_mut)
        {
            let name = key.text().unwrap_or_default();
            *service =
                self.extended(name, service.clone(), document, &mut files, &mut Vec::new())?;
        }
        Some(root)
    }

    /// Loads the file that an `extends` of `document` names. Compose ignores the `include` of that file.
    fn base_file(
        &mut self,
        file: &str,
        named: SourceSpan,
        document: &Document,
        files: &mut BaseFiles,
    ) -> Option<Rc<Document>> {
        let mut scope = self.scopes[&document.id].clone();
        let path = scope.path(file);
        if !files.contains_key(&path) {
            scope.dir = parent_dir(&path);
            let mut base = self.parse(&path, named)?;
            self.bind(&mut base, &scope)?;
            merge::expand_short_syntax(&mut base.root);
            files.insert(path.clone(), Rc::new(base));
        }
        files.get(&path).cloned()
    }

    /// `chain` holds the file and name of each base service visited so far.
    fn extended(
        &mut self,
        own_name: &str,
        mut service: YamlNode,
        document: &Document,
        files: &mut BaseFiles,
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
        let tagged = nested(&document.tagged, &["services", own_name]);
        let other;
        let document = match text(&extends, "file") {
            Some(file) => {
                other = self.base_file(file, extends.span, document, files)?;
                &*other
            }
            None => document,
        };
        let link = (document.path.clone(), name.to_owned());
        if chain.contains(&link) {
            let message = format!("the service `{name}` extends itself");
            return self.error(extends.span, message, "remove the cycle from `extends`");
        }
        if chain.len() > MAX_DEPTH {
            let message =
                format!("`extends` is nested deeper than the limit of {MAX_DEPTH} levels");
            return self.error(extends.span, message, FLATTEN_HELP);
        }
        chain.push(link);
        let Some(base) = nested(&document.root, &["services", name]) else {
            let message = format!("{} has no service `{name}`", display_path(&document.path));
            let help = "`extends` names a service of this file, or of the file in `file`";
            return self.error(extends.span, message, help);
        };
        self.budget.charge_tree(base);
        check_budget(self.reader, &self.budget, extends.span)?;
        let mut base = self.extended(name, base.clone(), document, files, chain)?;
        if let Some(tagged) = tagged {
            merge::remove_tagged(&mut base, tagged);
        }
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
