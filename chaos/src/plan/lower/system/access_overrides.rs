//! Lowers a plan's overrides of the clients' login and TLS settings, and rejects settings that a protocol lacks.

use serde_json::Value as Json;

use super::client_access::ACCESS_KEYS;
use super::placeholders::PlaceholderScope;
use crate::plan::lower::Lowering;
use crate::plan::raw::RawEntry;
use crate::plan::yaml::Content;
use crate::system::{Command, Description, ProtocolSpec};

/// The keys of `tls` that are paths.
const TLS_PATHS: [&str; 3] = ["ca", "cert", "key"];

impl Lowering {
    /// Applies `user`, `password`, `database` and `tls` beside `use`. Paths are relative to the plan.
    pub(in crate::plan::lower) fn override_access(
        &mut self,
        system: RawEntry,
        description: &mut Description,
        known: &PlaceholderScope,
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
        self.check_access_keys(system, &description.client);
        let mut changes = self.client_access(system, known);
        if let Some(tls) = &mut changes.tls {
            for path in [&mut tls.ca, &mut tls.cert, &mut tls.key]
                .into_iter()
                .flatten()
            {
                *path = self.plan_relative(path);
            }
        }
        let access = &mut description.client_access;
        access.user = changes.user.or(access.user.take());
        access.password = changes.password.or(access.password.take());
        access.database = changes.database.or(access.database.take());
        if sets_tls {
            access.tls = changes.tls;
        }
    }

    /// Makes the paths in the value of `tls` absolute, for a plan that is written elsewhere.
    pub(in crate::plan::lower) fn make_tls_portable(&self, tls: &mut Json) {
        for key in TLS_PATHS {
            if let Some(Json::String(path)) = tls.get_mut(key) {
                *path = self.plan_relative(path.trim());
            }
        }
    }

    fn plan_relative(&self, path: &str) -> String {
        let dir = self.path.parent().unwrap_or(std::path::Path::new(""));
        let path = dir.join(path.trim_start_matches("{here}/"));
        super::absolute(&path).display().to_string()
    }

    /// Rejects the login keys in a map that a built-in client would ignore.
    pub(super) fn check_access_keys(&mut self, map: RawEntry, client: &Command) {
        let (Some(protocol), Content::Map(entries)) =
            (ProtocolSpec::from_command(client), &map.value.content)
        else {
            return;
        };
        for (key, _) in entries {
            let name = key.text().unwrap_or_default();
            if ACCESS_KEYS.contains(&name) && !protocol.access_keys().contains(&name) {
                let message = format!("the {} client has no `{name}`", protocol.name);
                let help = format!("it accepts {}", protocol.access_keys().join(", "));
                self.errors.error_with_help(key.span, message, help);
            }
        }
    }
}
