//! Lowers a plan's overrides of the clients' login and TLS settings, and rejects settings that a protocol lacks.

use std::path::Path;

use serde_json::Value as Json;

use super::client_access::{ACCESS_KEYS, read_client_access};
use super::placeholders::PlaceholderScope;
use crate::plan::files::absolute;
use crate::plan::raw::{RawEntry, entries};
use crate::plan::reader::Reader;
use crate::plan::yaml::Content;
use crate::system::{Description, ProtocolSpec};

/// The keys of `tls` that are paths.
const TLS_PATHS: [&str; 3] = ["ca", "cert", "key"];

const MONGODB: &str = "mongodb";

/// Applies `user`, `password`, `database` and `tls` beside `use`. Paths are relative to the plan.
pub(super) fn override_access(
    reader: &mut Reader,
    system: RawEntry,
    description: &mut Description,
    known: &PlaceholderScope,
    dir: &Path,
) {
    // Beside `use`, `env` belongs to the servers, and reaches the clients from there.
    let mut value = system.value.clone();
    let Content::Map(entries) = &mut value.content else {
        return;
    };
    entries.retain(|(key, _)| key.text() != Some("env"));
    let sets_tls = entries.iter().any(|(key, _)| key.text() == Some("tls"));
    let system = RawEntry {
        key: system.key,
        value: &value,
    };
    let mut changes = read_client_access(reader, system, known);
    if let Some(tls) = &mut changes.tls {
        for path in [&mut tls.ca, &mut tls.cert, &mut tls.key]
            .into_iter()
            .flatten()
        {
            *path = plan_relative(path, dir);
        }
    }
    if changes.user.is_some() || changes.password.is_some() {
        // An action's own server settings may replace the accounts that this login needs.
        for action in description.operator.actions.values_mut() {
            action.safe = action.safe.filter(|_| action.server_args.is_empty());
        }
    }
    let access = &mut description.client_access;
    access.user = changes.user.or(access.user.take());
    access.password = changes.password.or(access.password.take());
    access.database = changes.database.or(access.database.take());
    if sets_tls {
        access.tls = changes.tls;
    }
    check_access_keys(reader, system, description);
}

/// Makes the paths in the value of `tls` absolute, for a plan that is written elsewhere.
pub(super) fn make_tls_portable(tls: &mut Json, dir: &Path) {
    for key in TLS_PATHS {
        if let Some(Json::String(path)) = tls.get_mut(key) {
            *path = plan_relative(path.trim(), dir);
        }
    }
}

fn plan_relative(path: &str, dir: &Path) -> String {
    let path = dir.join(path.trim_start_matches("{here}/"));
    absolute(&path).display().to_string()
}

/// Rejects the login keys in a map that the description's client would ignore. A user's own client gets all of them.
pub(super) fn check_access_keys(reader: &mut Reader, map: RawEntry, system: &Description) {
    let built_in = ProtocolSpec::from_command(&system.client).map(|it| (it.name, it.access_keys()));
    let Some((client, accepted)) = built_in.or_else(|| other_client(system)) else {
        return;
    };
    let lacks_user = system.client_access.user.is_none();
    for (name, RawEntry { key, value }) in entries(map.value) {
        let is_off = name == "tls" && value.boolean() == Some(false);
        if ACCESS_KEYS.contains(&name) && !accepted.contains(&name) && !is_off {
            let message = format!("the {client} client has no `{name}`");
            let help = format!("it accepts {}", accepted.join(", "));
            reader.error(key.span, message, help);
        } else if (client, name) == (MONGODB, "password") && lacks_user {
            let message = format!("the {client} client uses `password` only with `user`");
            reader.error(key.span, message, "add `user`");
        }
    }
}

/// The name and the access keys of a client that paxosctl ships, but that `speaks` cannot select.
fn other_client(system: &Description) -> Option<(&'static str, &'static [&'static str])> {
    let runs = |text: &str| system.client.0.iter().any(|arg| arg.contains(text));
    // A sidecar compiles the Kafka client.
    let mentions = |text| serde_json::to_string(system).is_ok_and(|all| all.contains(text));
    if runs("{bundled:mongodb_client.py}") {
        Some((MONGODB, &["user", "password", "database", "env"]))
    } else if runs("KafkaClient") && mentions("{bundled:KafkaClient.java}") {
        Some(("kafka", &["env"]))
    } else {
        let is_chat = system
            .client
            .0
            .iter()
            .take(3)
            .eq(["paxosctl", "speak", "chat"]);
        is_chat.then_some(("chat", &["env"]))
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::{parse, parse_description};
    use crate::system::builtin;

    #[test]
    fn keys_that_a_bundled_client_would_ignore_are_rejected() {
        for (system, error) in [
            ("kafka, tls: true", "has no `tls`"),
            ("kafka, user: ann", "has no `user`"),
            ("kafka, password: x", "has no `password`"),
            ("kafka, database: x", "has no `database`"),
            ("kafka, tls: false", ""),
            ("mongodb, tls: true", "has no `tls`"),
            ("mongodb, password: x", "only with `user`"),
            ("mongodb, user: ann, password: x, database: y", ""),
        ] {
            let size = if system.starts_with("kafka") {
                ""
            } else {
                "cluster: {servers: 3}"
            };
            let plan = format!("version: 1\nsystem: {{use: {system}}}\n{size}");
            let found = parse("plan.yaml".as_ref(), &plan).err();
            let found = found.map(|it| it.to_string()).unwrap_or_default();
            assert!(
                found.contains(error) && found.is_empty() == error.is_empty(),
                "{system}: {found}"
            );
        }
        let copy = builtin("kafka")
            .expect("built in")
            .text
            .replace("\nclients: {", "\nclients: {user: ann, ");
        let errors = parse_description("copy.yaml".as_ref(), &copy).expect_err("a login");
        assert!(errors.to_string().contains("has no `user`"), "{errors}");
    }
}
