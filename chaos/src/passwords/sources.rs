//! Finds the secrets of a description: its `{secret:…}` references, and the literals that look like passwords.
//!
//! The search walks the serialized description, so it covers every command, file and variable, and any new key.

use std::collections::BTreeSet;

use percent_encoding::percent_decode_str;
use serde::Serialize;
use serde_json::{Map, Value as Json};

use crate::system::{Description, EMPTY, MountSource, SecretReference, UNMASKED, unescape_braces};

/// The directory in which Compose mounts secrets by default.
pub(crate) const SECRETS_DIR: &str = "/run/secrets/";

/// Endings of the names of variables that hold passwords.
const PASSWORD_SUFFIXES: &str =
    "PASSWORD PASSWD PASSPHRASE _PASS _PWD _PW _SECRET AUTH_TOKEN REDISCLI_AUTH";
/// Endings that may also name a switch or a file.
const KEY_SUFFIXES: &str = "_KEY APIKEY _TOKEN _AUTH _COOKIE _CREDENTIALS";
const MIN_KEY_BYTES: usize = 8;
/// Parts of names whose variables hold no secret, as in `ALLOW_EMPTY_PASSWORD=yes`.
const PUBLIC_WORDS: &str = "ALLOW_ EMPTY_ RANDOM_ ONETIME_ PUBLIC_ CLUSTER_TOKEN";
/// The words of commands, configuration files and headers that precede a password.
const OPTIONS: &str = "--requirepass --masterauth --pass --password requirepass masterauth Bearer";
/// Options whose arguments need not be passwords, as in `initdb --auth trust`.
const AMBIGUOUS_OPTIONS: [&str; 3] = ["--auth", "-auth", "-pass"];

/// Deliberately not printable.
#[derive(Default)]
pub(crate) struct Sources {
    pub literals: BTreeSet<String>,
    /// The arguments of [`AMBIGUOUS_OPTIONS`], which are secret if they come from a variable.
    pub possible: BTreeSet<String>,
    /// The arguments of `{secret:…}`. A mounted secret is listed as `@FILE`.
    pub references: BTreeSet<String>,
    /// The other mounted files, as `@FILE`. A configuration file may contain passwords.
    pub files: BTreeSet<String>,
}

/// The passwords that a description contains in clear text.
pub fn literal_passwords(system: &Description) -> BTreeSet<String> {
    Sources::of(system).literals
}

/// The arguments of the `{secret:…}` in a template, without [`UNMASKED`].
pub fn references(template: &str) -> impl Iterator<Item = &str> {
    let rests = template.split("{secret:").skip(1);
    rests.filter_map(|rest| Some(rest.split_once('}')?.0.trim_start_matches(UNMASKED)))
}

/// Puts a shell variable, which is never taken for a password, in place of each [`UNMASKED`] reference.
fn without_unmasked(template: &str) -> String {
    let start = format!("{{secret:{UNMASKED}");
    let mut pieces = template.split(&start);
    let first = pieces.next().unwrap_or_default().to_owned();
    pieces.fold(first, |text, piece| {
        text + "$_" + piece.split_once('}').map_or(piece, |(_, rest)| rest)
    })
}

impl Sources {
    /// Searches a description, or a part of one.
    pub fn of(settings: &impl Serialize) -> Sources {
        let mut sources = Sources::default();
        sources.visit(&serde_json::to_value(settings).unwrap_or_default());
        sources
    }

    fn visit(&mut self, json: &Json) {
        match json {
            Json::String(text) => {
                let text = &without_unmasked(text);
                for reference in references(text) {
                    let parsed = SecretReference::parse(reference);
                    self.references
                        .insert(reference.trim_start_matches(EMPTY).to_owned());
                    // In interpolation, the environment overrides a file.
                    if parsed.is_empty && !parsed.variable().is_empty() {
                        self.references.insert(parsed.variable().to_owned());
                    }
                }
                passwords_in(text).iter().for_each(|it| self.add(it));
                for (at, option) in AMBIGUOUS_OPTIONS
                    .iter()
                    .flat_map(|it| text.match_indices(it))
                {
                    let rest = text[at + option.len()..].strip_prefix([' ', '\t', '=']);
                    self.possible
                        .extend(rest.map(|it| unescape_braces(first_word(it.trim_start()))));
                }
            }
            Json::Array(items) => {
                let words: Vec<&str> = items.iter().filter_map(Json::as_str).collect();
                for (at, word) in words.iter().enumerate() {
                    let next = words.get(at + 1).filter(|it| !it.starts_with("--"));
                    match word.split_once('=').or(next.map(|next| (*word, *next))) {
                        Some((option, value)) if is_option(option) => self.add(value),
                        Some((option, value)) if AMBIGUOUS_OPTIONS.contains(&option) => {
                            self.possible.insert(unescape_braces(value));
                        }
                        _ => {}
                    }
                }
                items.iter().for_each(|item| self.visit(item));
            }
            Json::Object(fields) => {
                self.visit_mounts(json);
                self.visit_fields(fields);
            }
            _ => {}
        }
    }

    fn visit_fields(&mut self, fields: &Map<String, Json>) {
        for (key, value) in fields {
            match (key.as_str(), value.as_str()) {
                // `used` repeats other settings in YAML, the keys of `waits_for` are nodes, and `key` is the path of a TLS key.
                ("about" | "used" | "waits_for", _) | ("key", Some(_)) => {}
                (_, Some(text)) if is_secret_variable(key, text) => {
                    self.add(text);
                    self.visit(value);
                }
                _ => self.visit(value),
            }
        }
    }

    /// Adds the files that a node mounts in [`SECRETS_DIR`], or names in a variable such as `DB_PASSWORD_FILE`.
    fn visit_mounts(&mut self, node: &Json) {
        for (to, mount) in node["container"]["mounts"]
            .as_object()
            .into_iter()
            .flatten()
        {
            let mut variables = node["env"].as_object().into_iter().flatten();
            let is_named = variables.any(|(name, path)| {
                path == to && is_secret_variable(name.trim_end_matches("_FILE"), to)
            });
            let is_secret = is_named || to.starts_with(SECRETS_DIR);
            match mount["from"].as_str().map(MountSource::parse) {
                Some(MountSource::Path(path)) if !is_secret => {
                    self.files.extend([format!("@{path}")])
                }
                _ if !is_secret => {}
                Some(MountSource::Inline(text)) => self.add(&text),
                Some(MountSource::Path(path)) => self.references.extend([format!("@{path}")]),
                _ => {}
            }
        }
    }

    fn add(&mut self, template: &str) {
        if !template.contains("{secret:") && !template.trim().is_empty() {
            self.literals.insert(unescape_braces(template));
        }
    }
}

/// Whether a variable with this name and value is taken for a secret.
pub(crate) fn is_secret_variable(name: &str, value: &str) -> bool {
    let name = format!("_{}", name.to_uppercase().replace(['.', '-'], "_"));
    let ends_with = |suffixes: &str| suffixes.split(' ').any(|end| name.ends_with(end));
    let is_path = value.starts_with(['/', '.', '{']) && value.contains('.');
    let is_key = ends_with(KEY_SUFFIXES) && value.len() >= MIN_KEY_BYTES && !is_path;
    let is_public = name == "_PWD" || PUBLIC_WORDS.split(' ').any(|word| name.contains(word));
    (ends_with(PASSWORD_SUFFIXES) || is_key) && !is_public
}

/// Whether a password follows this word.
pub(crate) fn is_option(word: &str) -> bool {
    // Redis ignores the case of its directives. In lower case, `bearer` is an ordinary word.
    word != "bearer"
        && OPTIONS
            .split(' ')
            .any(|option| option.eq_ignore_ascii_case(word))
}

/// The passwords in a script or a file: after [`OPTIONS`], in assignments such as `PGPASSWORD=x`, and in URLs.
pub(crate) fn passwords_in(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut offset = 0;
    for piece in text.split_inclusive([' ', '\t', '\n', '=']) {
        offset += piece.len();
        let rest = &text[offset..];
        let name = piece.trim_end_matches([' ', '\t', '=']);
        let name = name
            .rsplit(['"', '\'', '?', '&', ';', ':'])
            .next()
            .unwrap_or(name);
        if is_option(name) {
            found.push(first_word(rest.trim_start_matches([' ', '\t'])).to_owned());
        } else if piece.ends_with('=') && is_secret_variable(name, "") {
            let value = first_word(rest);
            // In source code, the value may be an expression.
            found.extend((!value.contains(['(', ')', '[', ','])).then(|| value.to_owned()));
        }
    }
    found.extend(passwords_in_parameters(text));
    for url in text.split("://").skip(1) {
        let authority = url.split(['/', ' ', '\n', '"']).next().unwrap_or(url);
        let login = authority.rsplit_once('@').map(|(login, _)| login);
        let login = login.filter(|login| !login.contains("{secret:"));
        if let Some((_, password)) = login.and_then(|login| login.split_once(':')) {
            found.extend([password.to_owned(), percent_decode(password)]);
        }
    }
    found.retain(|it| !it.is_empty() && !it.starts_with(['$', '-', '`']));
    found.dedup();
    found
}

/// The passwords among the parameters of a URL or a connection string: `?password=x&user=ann`, `Uid=ann;Pwd=x;`.
fn passwords_in_parameters(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    for word in text.split([' ', '\t', '\n', '"', '\'']) {
        let query = word.split_once('?').map_or(word, |(_, query)| query);
        let in_query = query
            .split(['&', '#'])
            .filter(|_| word.contains(['?', '&']));
        for parameter in in_query.chain(word.split(';').filter(|_| word.contains(';'))) {
            if let Some((name, value)) = parameter.split_once('=')
                && (is_secret_variable(name, value) || ["pwd", "Pwd"].contains(&name))
                && !value.contains(['(', '['])
            {
                found.extend([
                    value.to_owned(),
                    percent_decode(value),
                    percent_decode(&value.replace('+', " ")),
                ]);
            }
        }
    }
    found
}

/// Like [`passwords_in`], for the value of a secret. That is no script, so no character in it is syntax.
pub(super) fn passwords_in_secret(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    for separators in [&['?', '&', '#'][..], &[';'], &[',']] {
        let parameters = text.split(separators).filter_map(|it| it.split_once('='));
        let secret = parameters.filter(|(name, value)| {
            is_secret_variable(name.trim(), value) || name.trim().eq_ignore_ascii_case("pwd")
        });
        found.extend(secret.map(|(_, value)| {
            value
                .strip_prefix('{')
                .and_then(|it| it.strip_suffix('}'))
                .unwrap_or(value)
        }));
    }
    let authority = text
        .split_once("://")
        .map_or(text, |it| it.1)
        .split(['/', '?', '\n'])
        .next()
        .unwrap_or_default();
    found.extend(
        authority
            .rsplit_once('@')
            .and_then(|(login, _)| login.split_once(':'))
            .map(|it| it.1),
    );
    found
        .into_iter()
        .filter(|it| !it.is_empty())
        .flat_map(|it| [it.to_owned(), percent_decode(it)])
        .chain(passwords_in(text))
        .collect()
}

/// Like [`passwords_in`], and the values of entries such as `password: x` and `API_KEY=x`.
pub(crate) fn passwords_in_source(line: &str) -> Vec<String> {
    /// Bound on the work for a very long line.
    const MAX_ENTRIES: usize = 200;
    let mut found = Vec::new();
    for (at, _) in line.match_indices([':', '=']).take(MAX_ENTRIES) {
        let before = line[..at].trim_end_matches(['"', '\'', ' ']);
        let name = before
            .rsplit([' ', '{', ',', '"', '\''])
            .next()
            .unwrap_or_default();
        let value = first_word(line[at + 1..].trim_start()).trim_end_matches([',', '}', ']']);
        // `key` is that of an operation, `secret` begins a reference, and `${` a variable.
        if !["key", "secret"].contains(&name)
            && !before.ends_with(&format!("${{{name}"))
            && is_secret_variable(name, value)
        {
            found.push(value.to_owned());
        }
    }
    found.extend(passwords_in(line).into_iter().take(MAX_ENTRIES));
    found.retain(|it| !it.starts_with(['$', '{', '[']));
    found
}

/// The first word of a script, without its quotes.
fn first_word(text: &str) -> &str {
    let word = match text.chars().next() {
        Some(quote @ ('"' | '\'')) => text[1..].split([quote, '\n']).next(),
        _ => (text.split(char::is_whitespace).next()).map(|it| it.trim_matches(['"', '\'', ';'])),
    };
    word.unwrap_or_default()
}

fn percent_decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_ends_at_the_next_parameter() {
        for text in [
            "postgres:///db?password=Vb8/q2&user=app",
            "x://h/?a=1&sslpassword=Vb8%2Fq2#top",
            "Server=h;Password=Vb8/q2;Uid=app",
            "Pwd=Vb8/q2;Uid=app",
        ] {
            let found = passwords_in(text);
            assert!(
                found.contains(&"Vb8/q2".to_owned()) && !found.contains(&"app".to_owned()),
                "{text}"
            );
        }
    }

    #[test]
    fn a_password_inside_a_secret_may_have_any_characters() {
        for text in [
            "x://h?password=$a(b&u=a",
            "x://:$a(b@h?user=a@b",
            "u:$a(b@tcp(h:1)/db",
            "h;PWD={$a(b};a=b",
            "h:1,password=$a(b,ssl=true",
        ] {
            assert!(
                passwords_in_secret(text).contains(&"$a(b".to_owned()),
                "{text}"
            );
        }
    }
}
