//! Serializes `setup`, `load`, `checks` and `templates`.

use super::system::{command, container_map, put_env, put_map};
use super::text::{YamlMap, quoted};
use crate::plan::description::IN_IMAGES;
use crate::system::{CommandRole, CommandSettings, TestCommand, TestCommands};
use crate::units::format_duration;

pub(super) fn put(map: &mut YamlMap, commands: &TestCommands) {
    let section = |role: &CommandRole| match role {
        CommandRole::Setup => "setup",
        CommandRole::Check(_) => "checks",
        _ => "load",
    };
    for key in ["setup", "load", "checks"] {
        let named = commands.named.iter();
        let named = named.filter(|named| section(&named.role) == key);
        put_map(map, key, named.map(|named| (&named.name, entry(named))));
    }
    if let Some(templates) = &commands.templates {
        let mut inner = YamlMap::default();
        inner.put(
            "from",
            quoted(templates.dir.as_deref().unwrap_or(IN_IMAGES)),
        );
        inner.put_some("name", templates.name.as_deref().map(quoted));
        inner.put("setup_complete", templates.awaits_signal.to_string());
        put_settings(&mut inner, &templates.settings);
        map.put("templates", inner.flow());
    }
}

fn entry(named: &TestCommand) -> String {
    let mut map = YamlMap::default();
    map.put("run", command(&named.run));
    let mut codes = &named.settings.violating_codes;
    match &named.role {
        CommandRole::LongLoad => map.put("long", "true"),
        CommandRole::Check(rules) => {
            map.put_some("retry", (!rules.retries).then_some("false"));
            map.put_some("during", rules.is_continuous.then_some("true"));
            codes = &rules.violating_codes;
        }
        _ => {}
    }
    if !codes.is_empty() {
        map.put("violates", format!("{codes:?}"));
    }
    put_settings(&mut map, &named.settings);
    map.flow()
}

fn put_settings(map: &mut YamlMap, settings: &CommandSettings) {
    put_env(map, &settings.env);
    map.append(&container_map(&settings.container));
    map.put_some("in", settings.node.as_deref().map(quoted));
    map.put_some("timeout", settings.timeout.map(format_duration));
    if !settings.after.is_empty() {
        let names = Vec::from_iter(settings.after.iter().map(|name| quoted(name)));
        map.put("after", format!("[{}]", names.join(", ")));
    }
}
