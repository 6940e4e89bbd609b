//! Formats an exported line as an EDN map, as in Jepsen's histories.

use std::fmt::{self, Display, Formatter};

use paxosctl_judge::linearizability::{json_value, quoted};

use super::{Line, Process, Value};

/// Displays the line as EDN.
pub struct Edn<'a>(pub &'a Line<'a>);

impl Display for Edn<'_> {
    fn fmt(&self, out: &mut Formatter) -> fmt::Result {
        let line = self.0;
        write!(
            out,
            "{{:index {}, :time {}, :process ",
            line.index, line.time_ns
        )?;
        match line.process {
            Process::Client(number) => write!(out, "{number}")?,
            Process::Nemesis => out.write_str(":nemesis")?,
            Process::Unexplained => out.write_str(":unexplained")?,
        }
        write!(
            out,
            ", :type :{}, :f :{}",
            line.kind.as_str(),
            line.function.name()
        )?;
        if let Some(key) = &line.key {
            out.write_str(", :key ")?;
            data(key, out)?;
        }
        out.write_str(", :value ")?;
        match &line.value {
            Value::Any(value) => data(value, out)?,
            Value::Nothing => out.write_str("nil")?,
            Value::Text(text) => quoted(text, out)?,
            Value::Length(length) => write!(out, "{length}")?,
            Value::Names(names) => texts(names, out)?,
        }
        if let Some(position) = line.position {
            write!(out, ", :position {position}")?;
        }
        if line.is_final {
            out.write_str(", :final? true")?;
        }
        for (name, text) in [
            ("client", line.client),
            ("session", line.session.as_deref()),
            ("server", line.server.as_deref()),
            ("fault", line.fault),
            ("planned", line.planned),
        ] {
            if let Some(text) = text {
                write!(out, ", :{name} ")?;
                quoted(text, out)?;
            }
        }
        if let Some(effect) = &line.effect {
            let effect = serde_json::to_value(effect).map_err(|_| fmt::Error)?;
            out.write_str(", :effect ")?;
            json(&effect, out)?;
        }
        if let Some(error) = &line.error {
            out.write_str(", :error ")?;
            quoted(error, out)?;
        }
        if let Some(class) = line.failure {
            write!(out, ", :failure :{}", class.as_str())?;
        }
        out.write_str("}")
    }
}

/// Writes a value of the system under test, keeping its field names as strings.
fn data(value: &serde_json::Value, out: &mut Formatter) -> fmt::Result {
    write!(out, "{}", json_value(value))
}

fn texts(texts: &[String], out: &mut Formatter) -> fmt::Result {
    let texts = texts.iter().map(|text| text.as_str().into()).collect();
    json(&serde_json::Value::Array(texts), out)
}

/// Writes a JSON value as EDN, with keywords as field names.
fn json(value: &serde_json::Value, out: &mut Formatter) -> fmt::Result {
    match value {
        serde_json::Value::Null => out.write_str("nil"),
        serde_json::Value::Bool(flag) => write!(out, "{flag}"),
        serde_json::Value::Number(number) => write!(out, "{number}"),
        serde_json::Value::String(text) => quoted(text, out),
        serde_json::Value::Array(items) => {
            out.write_str("[")?;
            for (index, item) in items.iter().enumerate() {
                if index > 0 {
                    out.write_str(" ")?;
                }
                json(item, out)?;
            }
            out.write_str("]")
        }
        serde_json::Value::Object(fields) => {
            out.write_str("{")?;
            for (index, (name, field)) in fields.iter().enumerate() {
                let comma = if index == 0 { "" } else { ", " };
                write!(out, "{comma}:{name} ")?;
                json(field, out)?;
            }
            out.write_str("}")
        }
    }
}
