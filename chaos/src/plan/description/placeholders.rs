//! Detects misspelled placeholders.
//!
//! Other braces are literal text, as in JSON or in a request such as `PUT /{key}`.

use crate::name::looks_like_server;
use crate::system::{BuiltIn, Description};
use crate::units::{ParseError, closest};

/// Placeholders without an argument.
const SIMPLE_PLACEHOLDERS: [&str; 10] = [
    "name",
    "i",
    "ip",
    "name_or_ip",
    "dir",
    "here",
    "shared",
    "concurrency",
    "workload",
    "shortcuts",
];
/// Placeholders that take a port after a colon.
const WITH_A_PORT: [&str; 3] = ["servers", "others", "server"];
/// Placeholders of a description with roles or shards.
const OF_ROLES: [&str; 3] = ["role", "rank", "shard"];
/// The placeholder that takes a program after a colon.
const PROGRAM: &str = "program";
/// The placeholder that takes the name of a bundled file after a colon.
const BUNDLED: &str = "bundled";

/// Common wrong placeholders, each with the suggested replacement.
const SUGGESTIONS: [(&str, &str); 20] = [
    (
        "port",
        "the port itself, as in {ip}:7000: each server has its own address",
    ),
    ("adr", "{ip}"),
    ("addr", "{ip}"),
    ("address", "{ip}"),
    ("host", "{ip}"),
    ("hostname", "{name}"),
    ("node", "{name}"),
    ("server_name", "{name}"),
    ("id", "{i}"),
    ("n", "{i}"),
    ("index", "{i}"),
    ("number", "{i}"),
    ("data", "{dir}"),
    ("data_dir", "{dir}"),
    ("datadir", "{dir}"),
    ("home", "{dir}"),
    ("model", "{workload}"),
    ("peers", PEERS),
    ("members", PEERS),
    ("cluster", PEERS),
];
const PEERS: &str =
    "{servers:7000}, or define a list: lists: {peers: {each: \"{ip}:7000\", join: \",\"}}";

/// The names that a description's templates can refer to.
#[derive(Debug, Clone, Default)]
pub(super) struct PlaceholderScope {
    /// The description's own lists.
    pub lists: Vec<String>,
    /// Names of the sidecar services.
    pub services: Vec<String>,
    pub servers: u16,
    /// Names of the roles.
    pub roles: Vec<String>,
    /// Names of the shards, such as `data.2`.
    pub shards: Vec<String>,
    /// Whether the description has roles or shards, and so their placeholders.
    pub is_structured: bool,
    /// The protocol and port of a built-in client, which probes with that protocol also use.
    pub port: Option<(String, String)>,
}

impl PlaceholderScope {
    /// The scope for templates that are added to this description.
    pub fn from_description(description: &Description, servers: u16) -> PlaceholderScope {
        PlaceholderScope {
            lists: description.lists.keys().cloned().collect(),
            services: description.sidecars.keys().cloned().collect(),
            servers,
            roles: description
                .roles()
                .into_iter()
                .map(|role| role.name)
                .collect(),
            shards: description
                .server_groups
                .iter()
                .flat_map(|role| role.shard_names(servers))
                .collect(),
            is_structured: description.layout(servers).is_structured,
            port: None,
        }
    }
}

/// The use of a template.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TemplateKind {
    Command,
    /// A file's contents, where words in braces may be the program's own syntax.
    File,
}

/// Returns an error for each braced word that resembles a placeholder but is not valid.
pub(super) fn near_misses(
    text: &str,
    scope: &PlaceholderScope,
    usage: TemplateKind,
) -> Vec<ParseError> {
    let chars: Vec<char> = text.chars().collect();
    let mut parse_errors = Vec::new();
    for open in (0..chars.len()).filter(|at| chars[*at] == '{') {
        let inside = chars[open + 1..].iter();
        let inside: String = inside.take_while(|ch| **ch != '}').collect();
        let end = open + 1 + inside.chars().count();
        if open > 0
            && chars[open - 1] == '{'
            && usage == TemplateKind::Command
            && is_placeholder(&inside, scope)
        {
            let message = format!("`{{{{{inside}}}}}` has too many braces");
            let help = format!(
                "write {{{inside}}}, or {{ {{{inside}}} }} with spaces to keep the outer braces"
            );
            parse_errors.push(ParseError::new(open - 1, end + 3 - open, message, help));
        }
        // `${x}`, `%{x}` and `{{x}}` are other programs' placeholders.
        if open > 0 && "$%{#".contains(chars[open - 1]) {
            continue;
        }
        let is_bundled = inside.starts_with("bundled:");
        let is_name_char = |ch: char| is_bundled || ch.is_alphanumeric() || "_-.:".contains(ch);
        if end == chars.len() || inside.is_empty() || !inside.chars().all(is_name_char) {
            continue;
        }
        if let Some((message, help)) = near_miss(&inside, scope, usage) {
            parse_errors.push(ParseError::new(open, end + 1 - open, message, help));
        }
    }
    parse_errors
}

/// Whether this is a built-in placeholder or one of the description's lists.
fn is_placeholder(name: &str, scope: &PlaceholderScope) -> bool {
    let has_port = name
        .split_once(':')
        .is_some_and(|(kind, _)| WITH_A_PORT.contains(&kind));
    has_port || SIMPLE_PLACEHOLDERS.contains(&name) || scope.lists.iter().any(|list| list == name)
}

fn near_miss(
    token: &str,
    scope: &PlaceholderScope,
    usage: TemplateKind,
) -> Option<(String, String)> {
    if SIMPLE_PLACEHOLDERS.contains(&token) || scope.lists.iter().any(|list| list == token) {
        return None;
    }
    let unknown = format!("unknown placeholder `{{{token}}}`");
    if scope.is_structured && OF_ROLES.contains(&token) {
        return None;
    }
    let groups = scope
        .roles
        .iter()
        .chain(&scope.shards)
        .map(String::as_str)
        .chain(scope.is_structured.then_some("shard"));
    let with_a_port: Vec<&str> = WITH_A_PORT.into_iter().chain(groups).collect();
    if let Some(name) = token
        .strip_suffix(".ip")
        .or(token.strip_suffix(".name_or_ip"))
    {
        let servers: Vec<String> = (1..=scope.servers).map(|n| format!("s{n}")).collect();
        let mut known = servers.iter().chain(&scope.roles).chain(&scope.shards);
        if name == "server" || known.any(|known| known == name) {
            return None;
        }
        let help = match looks_like_server(name) {
            true => format!("the servers here are {}", servers.join(", ")),
            false if scope.roles.is_empty() => "name one server: {s1.ip}".to_owned(),
            false => format!(
                "name a server, or one of the roles {}",
                scope.roles.join(", ")
            ),
        };
        return Some((unknown, help));
    }
    if let Some((kind, argument)) = token.split_once(':') {
        let is_port = argument.parse::<u16>().is_ok_and(|port| port > 0);
        if with_a_port.contains(&kind) {
            let message = format!("`{argument}` in `{{{token}}}` is not a port number");
            return (!is_port).then(|| (message, format!("write a number: {{{kind}:7000}}")));
        }
        if kind == "secret" {
            let message = "the secret names no variable".to_owned();
            let help =
                "write {secret:PASSWORD} to use the environment variable PASSWORD".to_owned();
            return argument.is_empty().then_some((message, help));
        }
        if kind == BUNDLED {
            let message = format!("unknown bundled file `{argument}`");
            let help = BuiltIn::bundled_hint();
            return BuiltIn::bundled_file(argument)
                .is_none()
                .then_some((message, help));
        }
        if kind == PROGRAM {
            return None;
        }
        let others = ["secret", PROGRAM, BUNDLED];
        let near = closest(kind, with_a_port.iter().copied().chain(others))?;
        return Some((unknown, format!("did you mean {{{near}:{argument}}}?")));
    }
    if WITH_A_PORT.contains(&token)
        || usage == TemplateKind::Command && with_a_port.contains(&token)
    {
        let message = format!("`{{{token}}}` needs a port");
        return Some((
            message,
            format!("write {{{token}:7000}}, with the server's port"),
        ));
    }
    if usage == TemplateKind::File {
        return None;
    }
    if let Some((_, suggestion)) = SUGGESTIONS.iter().find(|(input, _)| *input == token) {
        return Some((unknown, format!("write {suggestion}")));
    }
    let lists = scope.lists.iter().map(String::as_str);
    let lists = lists.chain(OF_ROLES.into_iter().filter(|_| scope.is_structured));
    if let Some(near) = closest(token, SIMPLE_PLACEHOLDERS.into_iter().chain(lists)) {
        return Some((unknown, format!("did you mean {{{near}}}?")));
    }
    // Short words are close to too many others.
    let long = SUGGESTIONS.iter().filter(|(input, _)| input.len() > 5);
    let near = closest(token, long.clone().map(|(input, _)| *input))?;
    let (_, suggestion) = long.into_iter().find(|(input, _)| *input == near)?;
    Some((unknown, format!("write {suggestion}")))
}

/// Whether a description's list may have this name.
pub(super) fn is_free_list_name(name: &str) -> bool {
    let is_name_char = |ch: char| ch.is_ascii_alphanumeric() || ch == '_';
    let taken =
        SIMPLE_PLACEHOLDERS.contains(&name) || WITH_A_PORT.contains(&name) || name == "secret";
    // Descriptions may have had a list named `shared` before that was a placeholder.
    (!taken || name == "shared") && !name.is_empty() && name.chars().all(is_name_char)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reported(text: &str, usage: TemplateKind) -> Vec<(usize, usize, String)> {
        let scope = PlaceholderScope {
            lists: vec!["peers".into()],
            servers: 3,
            ..PlaceholderScope::default()
        };
        let parse_errors = near_misses(text, &scope, usage).into_iter();
        parse_errors
            .map(|error| (error.start, error.length, error.help))
            .collect()
    }

    #[test]
    fn placeholders_and_braces_that_are_text_are_left_alone() {
        for text in [
            "--id {i} {name} {ip} {dir} {here} {s1.ip} {servers:7000} {others:1} {server:9} {peers}",
            "{\"key\": {x}} {} { a } {a,b} ${host} %{host} {{host}} PUT /{key} {value} {secret:X}",
            "a {ip",
        ] {
            assert_eq!(reported(text, TemplateKind::Command), [], "{text}");
        }
        assert_eq!(reported("{host} {data}", TemplateKind::File), []);
    }

    #[test]
    fn near_misses_are_reported_with_suggestions() {
        for (text, start, length, help) in [
            ("a {servres:7000}", 2, 14, "did you mean {servers:7000}?"),
            (
                "a {server}",
                2,
                8,
                "write {server:7000}, with the server's port",
            ),
            ("{servers:x}", 0, 11, "write a number: {servers:7000}"),
            ("{adr}", 0, 5, "write {ip}"),
            (
                "a {{ip}}:1",
                2,
                6,
                "write {ip}, or { {ip} } with spaces to keep the outer braces",
            ),
            ("{adress}", 0, 8, "write {ip}"),
            ("{nmae}", 0, 6, "did you mean {name}?"),
            ("{peer}", 0, 6, "did you mean {peers}?"),
            ("{s4.ip}", 0, 7, "the servers here are s1, s2, s3"),
            ("{leader.ip}", 0, 11, "name one server: {s1.ip}"),
        ] {
            let expected = (start, length, help.to_owned());
            assert_eq!(reported(text, TemplateKind::Command), [expected], "{text}");
        }
        assert_eq!(reported("{servers}", TemplateKind::File).len(), 1);
    }
}
