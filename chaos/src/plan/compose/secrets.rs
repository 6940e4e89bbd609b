//! Keeps the secrets and variables of a Compose project out of its description, which is saved with every run.
//!
//! After translation, each value that came from outside the Compose files into a variable, a command or a file is replaced by a reference to its source:
//!
//! | reference | source |
//! |---|---|
//! | `{secret:NAME}` | the environment |
//! | `{secret:NAME@FILE}` | a file such as `.env` |
//! | `{secret:NAME@raw:FILE}` | an `env_file` with `format: raw` |
//! | `{secret:@FILE}` | a whole file, without trailing whitespace |
//! | `{secret:N:REFERENCE}` | the Nth word of another reference, which was interpolated into a command |
//! | `{secret:unmasked:REFERENCE}` | another reference, whose value does not look like a password |
//!
//! A reference replaces only the exact text that it resolves to, so the services get what they would get without it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::ComposeNodes;
use super::file::{ComposeFile, nested};
use super::limits::Budget;
use super::scalars::split_command;
use super::variables::parse_env_file;
use crate::passwords::{
    SECRETS_DIR, Sources, is_option, is_secret_variable, occurrences, passwords_in, references,
};
use crate::plan::error::{Diagnostics, FileId};
use crate::plan::files::{self, absolute};
use crate::plan::raw::entries;
use crate::system::{
    ClientAccess, MountSource, Overrides, ReadinessProbe, UNMASKED, escape_braces, unescape_braces,
};

/// A larger file is not taken for a secret.
const MAX_SECRET_BYTES: u64 = 64 << 10;
/// Bound on the references to the words of one variable.
const MAX_WORDS: usize = 256;
const RAW: &str = "raw:";

/// The value of `{secret:REFERENCE}` in a description whose directory is `here`. If a variable's file does not define
/// it, as on another machine, the environment may.
pub fn resolve_secret(reference: &str, here: &Path) -> Option<String> {
    if let Some((number, whole)) = reference.split_once(':')
        && let Ok(number) = number.parse::<usize>()
    {
        let words = command_words(&resolve_whole(whole, here)?);
        return words.into_iter().nth(number.checked_sub(1)?);
    }
    resolve_whole(reference, here)
}

fn command_words(value: &str) -> Vec<String> {
    // The value may close a quote that the command opened.
    let split = |quote| split_command(&format!("{quote}{value}"));
    ["", "\"", "'"]
        .into_iter()
        .find_map(split)
        .map_or(Vec::new(), |it| it.words)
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
        word != value && (passwords.is_empty() || passwords.iter().any(|it| word.contains(it)))
    });
    secret
        .map(|(number, word)| (format!("{number}:{reference}"), word))
        .collect()
}

fn resolve_whole(reference: &str, here: &Path) -> Option<String> {
    match reference.split_once('@') {
        None => std::env::var(reference).ok(),
        Some(("", file)) => Some(read_secret(&here.join(file))?.trim_end().to_owned()),
        Some((name, file)) => {
            let path = here.join(file.strip_prefix(RAW).unwrap_or(file));
            let value = read_variables(&path, file.starts_with(RAW)).remove(name);
            value.or_else(|| std::env::var(name).ok())
        }
    }
}

/// A pipe could be read only once.
fn read_regular(path: &Path, limit: u64) -> Option<Vec<u8>> {
    path.is_file().then(|| files::read(path, limit).ok())?
}

fn read_secret(path: &Path) -> Option<String> {
    String::from_utf8(read_regular(path, MAX_SECRET_BYTES)?).ok()
}

fn read_variables(path: &Path, is_raw: bool) -> BTreeMap<String, String> {
    let bytes = read_regular(path, files::MAX_FILE_BYTES).unwrap_or_default();
    let text = paxosctl_text::decode(bytes).unwrap_or_default();
    if !is_raw {
        let (mut all, budget) = (BTreeMap::new(), Budget::default());
        let inherited = |name: &str| Some(budget.copy(&std::env::var(name).ok()?));
        let parsed = parse_env_file(&text, &inherited, &mut all, &budget);
        return parsed.map(|_| all).unwrap_or_default();
    }
    let lines = text.lines().map(str::trim_start);
    let pairs = (lines.filter(|it| !it.starts_with('#'))).filter_map(|it| it.split_once('='));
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
        for format in ["", RAW] {
            if format == RAW && !yaml.iter().any(|text| text.contains("raw")) {
                break;
            }
            for path in &env_files {
                let source = format!("@{format}{}", relative(path, here));
                let variables = read_variables(path, format == RAW).into_iter();
                candidates.extend(variables.map(|(name, value)| (name + &source, value)));
            }
        }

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
        unmasked.extend(candidates.iter().flat_map(|it| word_references(it, false)));
        // Of two sources of one value, a file is likelier to exist at the next run.
        unmasked.sort_by_key(|(reference, _)| !reference.contains('@'));
        candidates.retain(|(reference, value)| {
            is_secret_variable(variable_of(reference), value)
                || is_in_password(value)
                || !passwords_in(value).is_empty()
        });
        candidates.extend(Vec::from_iter(
            candidates.iter().flat_map(|it| word_references(it, true)),
        ));
        for path in used.references.iter().filter_map(|it| it.strip_prefix('@')) {
            let reference = format!("@{}", relative(Path::new(path), here));
            candidates.extend(resolve_secret(&reference, here).map(|value| (reference, value)));
        }
        let is_in_yaml = |value: &str| {
            yaml.iter()
                .any(|it| !occurrences(it.as_bytes(), value).is_empty())
        };
        // A password inside another value keeps its own reference, by which it is masked.
        unmasked.retain(|(_, value)| {
            let mut inside = candidates
                .iter()
                .filter(|it| !occurrences(value.as_bytes(), &it.1).is_empty());
            inside.all(|(_, password)| password != value && is_in_yaml(password))
        });
        let words_before = |text: &str| {
            let uses = yaml.iter().flat_map(|file| {
                let starts = occurrences(file.as_bytes(), text).into_iter();
                starts.map(|range| last_word(&file[..range.start]).to_owned())
            });
            BTreeSet::from_iter(uses)
        };
        let uses = BTreeSet::from_iter(read.files().flat_map(|(_, _, file)| {
            file.match_indices('$').filter_map(|(at, _)| {
                let name = file[at + 1..]
                    .trim_start_matches('{')
                    .split(is_separator)
                    .next()?;
                Some((name, last_word(&file[..at])))
            })
        }));
        let all = candidates
            .iter()
            .map(|it| (it, true))
            .chain(unmasked.iter().map(|it| (it, false)));
        let all =
            all.filter(|((name, value), _)| !name.contains(['{', '}']) && !value.trim().is_empty());
        let mut all = Vec::from_iter(all.map(|((reference, value), is_password)| {
            let name = variable_of(reference)
                .rsplit(':')
                .next()
                .unwrap_or_default();
            let after = uses
                .iter()
                .filter(|(used, _)| *used == name)
                .map(|(_, word)| (*word).to_owned());
            Secret {
                reference: reference.clone(),
                value: value.clone(),
                is_ambiguous: is_in_yaml(value),
                unmasked_after: (!is_password).then(|| after.collect()),
                is_literal: !is_password && words_before(value).contains(name),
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
                let template = self.template("content", &content, true);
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
            for range in occurrences(text.as_bytes(), &secret.value) {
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
        format!("{{secret:{prefix}{}}}", self.reference)
    }
}

fn is_separator(ch: char) -> bool {
    !ch.is_ascii_alphanumeric() && ch != '_'
}

fn last_word(text: &str) -> &str {
    text.rsplit(is_separator)
        .find(|word| !word.is_empty())
        .unwrap_or_default()
}

fn variable_of(reference: &str) -> &str {
    reference.split('@').next().unwrap_or(reference)
}

/// Whether a word between these texts would be taken for a password.
fn expects_password(before: &str, after: &str) -> bool {
    let before = before.rsplit('\n').next().unwrap_or_default();
    let after = after.lines().next().unwrap_or_default();
    passwords_in(&format!("{before}\0{after}")).contains(&"\0".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{ComposeProject, load_description};

    const COMPOSE: &str = "
services:
  db:
    image: postgres
    command: postgres --password ${DB} -x${API_TOKEN}
    env_file: [db.env, {path: raw.env, format: raw}]
    environment:
      POSTGRES_USER: postgres
      POSTGRES_PASSWORD: ${DB}
      URL: postgres://postgres:${DB}@db/postgres
      LEVEL: ${LEVEL}
    secrets: [license, {source: key, target: /etc/key}]
secrets: {license: {environment: LICENSE}, key: {file: key.txt}}
";

    #[test]
    fn secrets_are_found_in_configurations_and_split_commands() {
        let dir = tempfile::tempdir().expect("a directory");
        let here = dir.path();
        let compose = "services: {db: {image: redis, command: 'db ${A_PASSWORD} ${B_PASSWORD} --auth x-${UNSET:-${C}}', \
                       volumes: ['./r.conf:/r.conf'], configs: [c]}}\nconfigs: {c: {content: 'MasterAuth x-${D}'}}";
        for (name, text) in [
            ("compose.yml", compose),
            (
                "db.yaml",
                "version: 1\ncompose: compose.yml\nservers: [db]\nclients: {speaks: redis}\nworkloads: [set]",
            ),
            (
                ".env",
                "A_PASSWORD='hidden1 hidden2'\nB_PASSWORD='hidden\\3'\nC=hidden4\nD=hidden5",
            ),
            ("r.conf", "# requirepass example\nrequirepass hidden6"),
        ] {
            std::fs::write(here.join(name), text).expect("written");
        }
        let system = load_description(&here.join("db.yaml")).expect("it is valid");
        let saved = serde_json::to_string(&system).expect("JSON");
        assert!(!saved.contains("hidden"), "{saved}");
        let mut passwords = crate::passwords::Passwords::new();
        passwords.add(&system, &|it| resolve_secret(it, here));
        let masked = passwords.mask("hidden1 hidden2 hidden3 hidden4 hidden5 hidden6 example");
        assert_eq!(masked, "******* ".repeat(6) + "example");
    }

    #[test]
    fn origin_decides_what_becomes_a_reference() {
        let dir = tempfile::tempdir().expect("a directory");
        let here = dir.path();
        let compose = "
services:
  db:
    image: redis:${TAG}
    command: db --threads ${COUNT} --retries 3 --hook=${HOOK} ${OPTIONS}
    env_file: db.env
    environment: {INHERITED: , RENAMED: 'x-${LICENSE}', ZONE: UTC, MODE: '${UNSET:-info}', LOG: '${LEVEL}', URL: 'db://a:literal@${HOST}/'}
    configs: [c]
configs: {c: {content: 'license ${LICENSE}'}}";
        let variables = "TAG=7\nCOUNT=3\nHOOK=https://h/hidden1\nOPTIONS='-a hidden2'\nINHERITED=hidden3\nLICENSE=hidden4\n\
                         ZONE=UTC\nLEVEL=info\nHOST=hidden5\nINNER=hidden7";
        let description = "version: 1\ncompose: compose.yml\nservers: [db]\nclients: {speaks: redis}\nworkloads: [set]";
        for (name, text) in [
            ("compose.yml", compose),
            ("db.yaml", description),
            (".env", variables),
            ("db.env", "FROM_FILE=hidden6\nDERIVED=x-${INNER}"),
        ] {
            std::fs::write(here.join(name), text).expect("written");
        }
        let system = load_description(&here.join("db.yaml")).expect("it is valid");
        let saved = serde_json::to_string(&system).expect("JSON");
        assert!(
            !saved.contains("hidden") && saved.contains("redis:7"),
            "{saved}"
        );
        let spec = system.server_spec("s1");
        let short = |text: &str| text.replace("secret:unmasked:", "").replace("@.env", "");
        assert_eq!(
            short(&spec.start[0].command.0.join(" ")),
            "db --threads {COUNT} --retries 3 --hook={HOOK} {1:OPTIONS} {2:OPTIONS}"
        );
        let values = ["RENAMED", "ZONE", "MODE", "LOG"].map(|name| short(&spec.env[name]));
        assert_eq!(values, ["x-{LICENSE}", "UTC", "info", "{LEVEL}"]);
        let mut passwords = crate::passwords::Passwords::new();
        passwords.add(&system, &|it| resolve_secret(it, here));
        assert_eq!(
            passwords.mask("3 info hidden4 literal"),
            "3 info hidden4 *******"
        );
    }

    #[test]
    fn secrets_become_references_to_their_sources() {
        let dir = tempfile::tempdir().expect("a directory");
        let here = dir.path();
        let description = "version: 1\ncompose: compose.yml\nservers: [db]\nclients: {speaks: postgres}\n\
                           workloads: [set]\nclaims: durable";
        for (name, text) in [
            ("compose.yml", COMPOSE),
            ("db.yaml", description),
            (
                ".env",
                "DB=postgres\nAPI_TOKEN=hidden{1}\nLICENSE=hidden-2\nLEVEL=debug",
            ),
            ("db.env", "A_PASSWORD='hidden 3'\nDERIVED=x${API_TOKEN}"),
            ("raw.env", "B_PASSWORD=hidden$four"),
            ("key.txt", "hidden-5\n"),
        ] {
            std::fs::write(here.join(name), text).expect("written");
        }
        let system = load_description(&here.join("db.yaml")).expect("it is valid");
        let saved = serde_json::to_string(&system).expect("JSON");
        assert!(!saved.contains("hidden"), "{saved}");
        let spec = system.server_spec("s1");
        assert_eq!(
            spec.start[0].command.0.join(" "),
            "postgres --password {secret:DB@.env} -x{secret:API_TOKEN@.env}"
        );
        assert_eq!(
            spec.env["URL"],
            "postgres://postgres:{secret:DB@.env}@db/postgres"
        );
        assert_eq!(
            [&spec.env["POSTGRES_USER"], &spec.env["LEVEL"]],
            ["postgres", "{secret:unmasked:LEVEL@.env}"]
        );
        let references = Sources::of(&system).references;
        let values = references.iter().filter_map(|it| resolve_secret(it, here));
        assert_eq!(
            Vec::from_iter(values).join(","),
            "hidden-5,hidden{1},hidden 3,hidden$four,postgres,hidden-2"
        );

        let project = ComposeProject {
            files: vec![here.join("compose.yml")],
            ..ComposeProject::default()
        };
        let (scaffold, _) = project.scaffold(None).expect("it is valid");
        assert!(scaffold.description.contains("password: \"{secret:DB@"));

        let composite = COMPOSE.replace("PASSWORD: ${DB}", "PASSWORD: x-${LICENSE}");
        std::fs::write(here.join("compose.yml"), composite).expect("written");
        let (scaffold, _) = project.scaffold(None).expect("it is valid");
        assert!(
            scaffold
                .description
                .contains("password: \"x-{secret:LICENSE@")
        );
    }
}
