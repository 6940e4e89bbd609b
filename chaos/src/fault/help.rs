//! Generates examples and the manual's table from the declarations of the fault kinds.

use std::fmt::Write;

use super::{FaultKind, KINDS, ParamSpec, ParamType, SelectorKind, SystemClass};

impl FaultKind {
    /// An example in plan syntax, with a typical parameter: `power_off: {node: s2, keep: any}`.
    pub fn example(&self) -> String {
        let name = self.name;
        let is_illustrative = |key: &&ParamSpec| {
            self.target != SelectorKind::Links
                && !matches!(key.takes, ParamType::Files)
                && !key.is_port()
        };
        let param = self.keys.first().filter(is_illustrative);
        let needed = self.keys.iter().find(|key| key.needed.is_some());
        let param = needed.or(param).map_or(String::new(), |key| {
            format!(", {}: {}", key.name, key.example())
        });
        match self.target {
            _ if *self == super::stall::STALL => format!("{name}: trigger()"),
            SelectorKind::Links => format!("{name}: {{link: \"s1 <-> s2\"{param}}}"),
            SelectorKind::Groups => format!("{name}: \"leader | rest\""),
            SelectorKind::Modes => format!("{name}: {{s2: \"p:10\"}}"),
            SelectorKind::Step => format!("{name}: {{promote: s2}}"),
            SelectorKind::Call => format!("{name}: call()"),
            SelectorKind::Calls => format!("{name}: {{to: s2{param}}}"),
            SelectorKind::NewMember => format!("{name}: s4"),
            SelectorKind::Nodes
            | SelectorKind::Servers
            | SelectorKind::AllServers
            | SelectorKind::Member
            | SelectorKind::Alone => match param.as_str() {
                "" => format!("{name}: s2"),
                param => format!("{name}: {{node: s2{param}}}"),
            },
        }
    }
}

impl ParamSpec {
    fn example(&self) -> &'static str {
        match self.takes {
            ParamType::Time | ParamType::SomeTime => "20ms",
            ParamType::Share => "50%",
            ParamType::ByteRate => "1MB/s",
            ParamType::Files => "\"*.log\"",
            ParamType::Bytes => "64KiB",
            ParamType::Count { .. } => "3",
            ParamType::Jump => "-30s",
            ParamType::Rate => "1.5",
            ParamType::Word { of, .. } | ParamType::WordOrNothing { of, .. } => {
                of().last().copied().unwrap_or_default()
            }
            ParamType::Messages => "accept",
            ParamType::Program => "./kv-new",
            ParamType::Image => "kv:2",
            ParamType::Variables => "{LOG: debug}",
            ParamType::Step => "promote",
            ParamType::Mode => "p:10",
            ParamType::Status => "503",
            ParamType::Headers => "{Retry-After: 1}",
            ParamType::Text => "busy",
            ParamType::Flag => "true",
        }
    }
}

/// The table of all fault kinds in docs/reference/faults.md.
pub fn manual_table() -> String {
    let mut table = "| fault | effect | keys |\n|---|---|---|\n".to_owned();
    for &kind in KINDS {
        let keys = kind
            .keys
            .iter()
            .filter(|key| !matches!(key.takes, ParamType::Step | ParamType::Mode));
        let keys: Vec<String> = keys.map(|key| format!("`{}`", key.name)).collect();
        let restriction = match kind.unsupported_hint(&[SystemClass::Others]) {
            Some(_) => " (chat only)",
            None if kind.unsupported_hint(&[SystemClass::TheChat]).is_some() => {
                " (external systems only)"
            }
            None => "",
        };
        let example = kind.example().replace('|', "\\|");
        let row = writeln!(
            table,
            "| `{example}` | {}{restriction} | {} |",
            kind.about,
            keys.join(", ")
        );
        row.expect("a text takes it");
    }
    table
}
