//! Keeps the secrets and variables of a Compose project out of its description, which is saved with every run.
//!
//! After translation, each value that came from outside the Compose files into a variable, a command or a file is replaced by a reference to its source:
//!
//! | reference | source |
//! |---|---|
//! | `{secret:NAME}` | the environment |
//! | `{secret:NAME@FILE}` | a file such as `.env` |
//! | `{secret:NAME@FILE\|DEFAULTS}` | an `env_file` that interpolates variables of the file `DEFAULTS` |
//! | `{secret:NAME@raw:FILE}` | an `env_file` with `format: raw` |
//! | `{secret:@FILE}` | a whole file, without trailing whitespace |
//! | `{secret:N:REFERENCE}` | the Nth word of another reference, which was interpolated into a command |
//! | `{secret:unmasked:REFERENCE}` | another reference, whose value does not look like a password |
//! | `{secret:empty:REFERENCE}` | nothing; it names a part of the preceding reference's value, which must resolve and may be masked |
//!
//! A reference replaces only the exact text that it resolves to, so the services get what they would get without it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;

use super::ComposeNodes;
use super::file::{ComposeFile, nested};
use super::limits::Budget;
use super::scalars::split_command;
use super::uses::{Use, interpolations, is_separator, last_word};
use super::variables::parse_env_file;
use crate::passwords::{
    SECRETS_DIR, Sources, is_option, is_secret_variable, occurrences, passwords_in, references,
};
use crate::plan::error::{Diagnostics, FileId};
use crate::plan::files::{self, absolute};
use crate::plan::raw::entries;
use crate::system::{
    ClientAccess, EMPTY, MountSource, Overrides, ReadinessProbe, SecretReference, UNMASKED,
    escape_braces, unescape_braces,
};

/// A larger file is not taken for a secret.
const MAX_SECRET_BYTES: u64 = 64 << 10;
/// Bound on the references to the words of one variable.
const MAX_WORDS: usize = 256;
const RAW: &str = "raw:";
/// The key of an inline file's text.
const CONTENT: &str = "content";

/// The value of `{secret:REFERENCE}` in a description whose directory is `here`. If a variable's file does not define
/// it, as on another machine, the environment may.
pub fn resolve_secret(reference: &str, here: &Path) -> Option<String> {
    let reference = SecretReference::parse(reference);
    let mut value = match (reference.variable(), reference.file()) {
        (name, None) => std::env::var(name).ok()?,
        ("", Some(file)) => read_secret(&here.join(file))?.trim_end().to_owned(),
        (name, Some(file)) => {
            let value = read_variables(file, here).remove(name);
            value.or_else(|| std::env::var(name).ok())?
        }
    };
    if let Some(number) = reference.word {
        value = command_words(&value)
            .into_iter()
            .nth(number.checked_sub(1)?)?;
    }
    Some(if reference.is_empty {
        String::new()
    } else {
        value
    })
}

fn command_words(value: &str) -> Vec<String> {
    // The value may close a quote that the command opened.
    let split = |quote| split_command(&format!("{quote}{value}"));
    ["", "\"", "'"]
        .into_iter()
        .find_map(split)
        .map_or(Vec::new(), |command| command.words)
}

/// References to the words of a variable, if a command would not keep its value as it is. A list of options is secret only
/// in its passwords.
fn word_references(
    (reference, value): &(String, String),
    only_secret: bool,
) -> Vec<(String, String)> {
    let passwords = if only_secret {
        passwords_in(value)
    } else {
        Vec::new()
    };
    let words = (1..=MAX_WORDS).zip(command_words(value));
    let secret = words.filter(|(_, word)| {
        word != value
            && (passwords.is_empty() || passwords.iter().any(|password| word.contains(password)))
    });
    secret
        .map(|(number, word)| (format!("{number}:{reference}"), word))
        .collect()
}

/// A pipe could be read only once.
pub(super) fn read_regular(path: &Path, limit: u64) -> Option<Vec<u8>> {
    path.is_file().then(|| files::read(path, limit).ok())?
}

fn read_secret(path: &Path) -> Option<String> {
    String::from_utf8(read_regular(path, MAX_SECRET_BYTES)?).ok()
}

/// The variables of `source`, which is the part of a reference after `@`.
fn read_variables(source: &str, here: &Path) -> BTreeMap<String, String> {
    let (file, defaults) = match source.split_once('|') {
        Some((file, defaults)) if !here.join(source).exists() => {
            (file, read_variables(defaults, here))
        }
        _ => (source, BTreeMap::new()),
    };
    let path = here.join(file.strip_prefix(RAW).unwrap_or(file));
    let bytes = read_regular(&path, files::MAX_FILE_BYTES).unwrap_or_default();
    let text = paxosctl_text::decode(bytes).unwrap_or_default();
    if !file.starts_with(RAW) {
        let (mut all, budget) = (BTreeMap::new(), Budget::default());
        let inherited = |name: &str| {
            let value = std::env::var(name).ok();
            Some(budget.copy(value.as_ref().or(defaults.get(name))?))
        };
        let parsed = parse_env_file(&text, &inherited, &mut all, &budget);
        return parsed.map(|_| all).unwrap_or_default();
    }
    let lines = text.lines().map(str::trim_start);
    let pairs =
        (lines.filter(|line| !line.starts_with('#'))).filter_map(|line| line.split_once('='));
    pairs
        .map(|(name, value)| (name.into(), value.into()))
        .collect()
}

/// A path as a reference names it.
fn relative(path: &Path, here: &Path) -> String {
    let path = absolute(path);
    path.strip_prefix(here)
        .unwrap_or(&path)
        .display()
        .to_string()
}

/// The references to the variables of `env_files`, with their values.
fn file_variables(
    env_files: &[String],
    project: &ComposeFile,
    has_raw: bool,
    here: &Path,
) -> Vec<(String, String)> {
    let plain = Vec::from_iter(
        env_files
            .iter()
            .map(|file| (file, read_variables(file, here))),
    );
    let is_default = |name| {
        project
            .scopes
            .values()
            .any(|scope| scope.defaults.contains_key(name))
    };
    let defaults = plain
        .iter()
        .filter(|(_, all)| !all.is_empty() && all.keys().all(is_default));
    let defaults = Vec::from_iter(defaults.map(|(file, _)| *file));
    let mut found = Vec::new();
    for (file, own) in &plain {
        found.extend(
            own.iter()
                .map(|(name, value)| (format!("{name}@{file}"), value.clone())),
        );
        let others = defaults
            .iter()
            .filter(|other| *other != file)
            .map(|other| format!("{file}|{other}"));
        for source in others.chain(has_raw.then(|| format!("{RAW}{file}"))) {
            let differing = read_variables(&source, here)
                .into_iter()
                .filter(|(name, value)| own.get(name) != Some(value));
            found.extend(differing.map(|(name, value)| (format!("{name}@{source}"), value)));
        }
    }
    found
}

struct Secret {
    reference: String,
    value: String,
    /// Whether the Compose files contain the value too, as they may with `postgres` or `1`. It is then replaced only
    /// where a password is expected.
    is_ambiguous: bool,
    /// For a value that does not look like a password: the words after which the project's files interpolate it. An ambiguous
    /// value is replaced only there.
    unmasked_after: Option<BTreeSet<String>>,
    /// Whether the Compose files assign this value to its variable, as in `TZ: UTC`.
    is_literal: bool,
    /// See [`Use::affixes`].
    affixes: BTreeSet<(String, String)>,
    /// The empty references that follow its own.
    parts: String,
}

/// The secrets of a project, the longest first.
pub(super) struct Secrets<'a> {
    all: Vec<Secret>,
    here: &'a Path,
}

impl<'a> Secrets<'a> {
    /// `read` holds the files that were read for `nodes`.
    pub fn find(
        file: &ComposeFile,
        nodes: &ComposeNodes,
        read: &Diagnostics,
        here: &'a Path,
    ) -> Secrets<'a> {
        let (mut yaml, mut env_files, mut words) =
            (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        for (id, path, text) in read.files() {
            if file.scopes.contains_key(&id) {
                yaml.insert(text);
            } else if id == FileId::PLAN
                || path
                    .extension()
                    .is_some_and(|it| it == "yaml" || it == "yml")
            {
                continue;
            } else {
                env_files.insert(path);
            }
            words.extend(text.split(is_separator));
        }
        let inherited = |name: &str| Some((name.to_owned(), std::env::var(name).ok()?));
        let mut candidates: Vec<_> = words.into_iter().filter_map(inherited).collect();
        let has_raw = yaml.iter().any(|text| text.contains("raw"));
        let env_files = Vec::from_iter(env_files.iter().map(|path| relative(path, here)));
        candidates.extend(file_variables(&env_files, file, has_raw, here));

        let mut used = Sources::of(&(&nodes.servers, &nodes.sidecars));
        for (_, declared) in nested(&file.root, &["secrets"])
            .into_iter()
            .flat_map(entries)
        {
            let part = |key| {
                nested(declared.value, &[key]).and_then(|it| Some((file.scope(it), it.text()?)))
            };
            (used.literals).extend(part("environment").and_then(|(scope, it)| scope.variable(it)));
            (used.references)
                .extend(part("file").map(|(scope, it)| format!("@{}", scope.path(it).display())));
        }
        // The plan or the description may call a variable a secret, whatever its name.
        let declared = read.files().flat_map(|(_, _, text)| references(text));
        (used.literals).extend(declared.filter_map(|it| resolve_secret(it, here)));
        let is_in_password = |value: &str| {
            let mut passwords = used.literals.iter().chain(&used.possible);
            passwords.any(|it| it.contains(value) && !occurrences(it.as_bytes(), value).is_empty())
        };
        let mut unmasked = candidates.clone();
        unmasked.extend(
            candidates
                .iter()
                .flat_map(|variable| word_references(variable, false)),
        );
        // Of two sources of one value, a file is likelier to exist at the next run.
        unmasked.sort_by_key(|(reference, _)| !reference.contains('@'));
        candidates.retain(|(reference, value)| {
            is_secret_variable(variable_of(reference), value)
                || is_in_password(value)
                || !passwords_in(value).is_empty()
        });
        candidates.extend(Vec::from_iter(
            candidates
                .iter()
                .flat_map(|variable| word_references(variable, true)),
        ));
        for path in used.references.iter().filter_map(|it| it.strip_prefix('@')) {
            let reference = format!("@{}", relative(Path::new(path), here));
            candidates.extend(resolve_secret(&reference, here).map(|value| (reference, value)));
        }
        let is_in_yaml = |value: &str| {
            yaml.iter()
                .any(|text| !occurrences(text.as_bytes(), value).is_empty())
        };
        unmasked.retain(|(_, value)| candidates.iter().all(|(_, password)| password != value));
        let words_before = |text: &str| {
            let uses = yaml.iter().flat_map(|file| {
                let starts = occurrences(file.as_bytes(), text).into_iter();
                starts.map(|range| last_word(&file[..range.start]).to_owned())
            });
            BTreeSet::from_iter(uses)
        };
        let (mut uses, mut used_in_env_files) = (Vec::new(), BTreeSet::new());
        for (id, _, text) in read.files() {
            let scope = file.scopes.get(&id);
            let found = interpolations(text, &|name| scope.unwrap_or(&file.project).variable(name));
            if scope.is_none() {
                used_in_env_files.extend(found.iter().map(|place| place.name.clone()));
            }
            uses.extend(found);
        }
        let configs = nested(&file.root, &["configs"])
            .into_iter()
            .flat_map(entries);
        uses.extend(configs.filter_map(|(_, config)| {
            Some(Use {
                name: nested(config.value, &["environment"])?.text()?.into(),
                after: CONTENT.into(),
                ..Use::default()
            })
        }));
        // A value that is referenced as a whole hides the passwords and the inherited variables in it.
        let parts_of = |reference: &str, value: &str, is_password: bool| {
            let is_inherited = |(name, part): &(String, String)| {
                reference.contains('@')
                    && used_in_env_files.contains(name)
                    && !part.is_empty()
                    && value.contains(part)
            };
            let is_masked = |part: &str| {
                !is_password && !occurrences(value.as_bytes(), part).is_empty() && !is_in_yaml(part)
            };
            let passwords = candidates
                .iter()
                .filter(|variable| is_inherited(variable) || is_masked(&variable.1));
            let passwords = passwords.map(|(part, _)| format!("{{secret:{EMPTY}{part}}}"));
            let others = unmasked.iter().filter(|variable| is_inherited(variable));
            passwords
                .chain(others.map(|(part, _)| format!("{{secret:{UNMASKED}{EMPTY}{part}}}")))
                .collect()
        };
        let all = candidates
            .iter()
            .map(|variable| (variable, true))
            .chain(unmasked.iter().map(|variable| (variable, false)));
        let all =
            all.filter(|((name, value), _)| !name.contains(['{', '}']) && !value.trim().is_empty());
        let mut all = Vec::from_iter(all.map(|((reference, value), is_password)| {
            let name = variable_of(reference);
            let uses = uses.iter().filter(|place| place.name == name);
            let after = uses.clone().map(|place| place.after.to_owned());
            let affixes = uses
                .map(|place| place.affixes.clone())
                .chain([Default::default()]);
            Secret {
                reference: reference.clone(),
                value: value.clone(),
                is_ambiguous: is_in_yaml(value),
                unmasked_after: (!is_password).then(|| after.collect()),
                is_literal: !is_password && words_before(value).contains(name),
                affixes: affixes.collect(),
                parts: parts_of(reference, value, is_password),
            }
        }));
        all.sort_by_key(|secret| std::cmp::Reverse(secret.value.len()));
        Secrets { all, here }
    }

    /// Leaves out the values that do not look like passwords.
    pub fn only_passwords(mut self) -> Self {
        self.all.retain(|secret| secret.unmasked_after.is_none());
        self
    }

    pub fn conceal_nodes(&self, nodes: &mut ComposeNodes) {
        let sidecars = nodes.sidecars.values_mut().map(|it| &mut it.settings);
        for node in nodes.servers.values_mut().chain(sidecars) {
            self.conceal_node(node);
        }
    }

    pub fn conceal_login(&self, mut login: ClientAccess) -> ClientAccess {
        if let Some(password) = &mut login.password {
            let template = self.template("", password, true);
            if template != escape_braces(password) {
                *password = template;
            }
        }
        self.conceal_variables(&mut login.env);
        login
    }

    fn conceal_node(&self, node: &mut Overrides) {
        let mut commands = Vec::from_iter(&mut node.container.entrypoint);
        commands.extend(node.start.iter_mut().flatten().map(|it| &mut it.command));
        for probe in node.ready.iter_mut().flatten() {
            if let ReadinessProbe::Run(command) = probe {
                commands.push(command);
            }
        }
        for hook in &mut node.options.post_start {
            commands.push(&mut hook.run);
            self.conceal_variables(&mut hook.env);
        }
        for command in commands {
            let mut previous = String::new();
            for word in &mut command.0 {
                let text = unescape_braces(word);
                *word = self.template(&previous, &text, is_option(&previous));
                previous = text;
            }
        }
        node.env
            .iter_mut()
            .for_each(|it| self.conceal_variables(it));
        for (to, mount) in &mut node.container.mounts {
            let content = match &mount.from {
                MountSource::Inline(text) => Some(text.clone()),
                // Outside that directory, only a reference marks a file as a secret.
                MountSource::Path(path) if !to.starts_with(SECRETS_DIR) => self.secret_file(path),
                _ => None,
            };
            if let Some(content) = content {
                let template = self.template(CONTENT, &content, true);
                if template != escape_braces(&content) {
                    mount.from = MountSource::Template(template);
                }
            }
        }
    }

    /// The content of a file, if it is one of the secrets.
    fn secret_file(&self, path: &str) -> Option<String> {
        let reference = format!("@{}", relative(Path::new(path), self.here));
        self.all.iter().find(|it| it.reference == reference)?;
        read_secret(Path::new(path))
    }

    fn conceal_variables(&self, env: &mut BTreeMap<String, String>) {
        for (name, value) in env {
            let text = unescape_braces(value);
            // Of several variables with one value, the namesake is the likely source.
            let is_source = |it: &&Secret| {
                !it.is_literal && it.value == text && variable_of(&it.reference) == name
            };
            *value = match self.all.iter().find(is_source) {
                Some(secret) => secret.placeholder(),
                None => self.template(name, &text, is_secret_variable(name, &text)),
            };
        }
    }

    /// A template that expands to `text`, which follows `label` in a Compose file. `is_password` says that the whole text is
    /// expected to be a secret.
    fn template(&self, label: &str, text: &str, is_password: bool) -> String {
        let mut found = BTreeMap::new();
        for secret in self.all.iter().filter(|it| text.contains(&it.value)) {
            for range in secret.places(text) {
                let (before, after) = (&text[..range.start], &text[range.end..]);
                let is_whole = is_password && before.is_empty() && after.trim().is_empty();
                let is_source = match &secret.unmasked_after {
                    None => !secret.is_ambiguous || is_whole || expects_password(before, after),
                    Some(words) if secret.is_ambiguous => {
                        words.contains(last_word(&format!("{label} {before}")))
                    }
                    Some(words) => !words.is_empty(),
                };
                if is_source {
                    found.entry(range.start).or_insert(secret);
                }
            }
        }
        let (mut template, mut done) = (String::new(), 0);
        for (start, secret) in found {
            if start >= done {
                template += &(escape_braces(&text[done..start]) + &secret.placeholder());
                done = start + secret.value.len();
            }
        }
        template + &escape_braces(&text[done..])
    }
}

impl Secret {
    fn placeholder(&self) -> String {
        let prefix = self.unmasked_after.as_ref().map_or("", |_| UNMASKED);
        format!("{{secret:{prefix}{}}}{}", self.reference, self.parts)
    }

    /// The ranges of `text` that equal the value, as a word or between the affixes of one of its uses.
    fn places(&self, text: &str) -> Vec<Range<usize>> {
        let places = self.affixes.iter().flat_map(|(prefix, suffix)| {
            let word = format!("{prefix}{}{suffix}", self.value);
            let all = occurrences(text.as_bytes(), &word).into_iter();
            all.map(|range| range.start + prefix.len()..range.end - suffix.len())
        });
        places.collect()
    }
}

fn variable_of(reference: &str) -> &str {
    SecretReference::parse(reference).variable()
}

/// Whether a word between these texts would be taken for a password.
fn expects_password(before: &str, after: &str) -> bool {
    let before = before.rsplit('\n').next().unwrap_or_default();
    let after = after.lines().next().unwrap_or_default();
    passwords_in(&format!("{before}\0{after}")).contains(&"\0".to_owned())
}
