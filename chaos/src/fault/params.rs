//! Fault parameters and their values. Each is a key in plans and an option of the manual command.

use std::collections::BTreeMap;
use std::time::Duration;

use paxosctl_faults::host::ClockRate;
use paxosctl_node::net_faults;
use serde::Deserialize;
use serde::de::IntoDeserializer;

use super::enum_names::VariantNames;
use super::{FilePattern, SystemClass, ports};
use crate::units::{self, ParseError, closest, kind_names};

/// The declaration of one fault parameter.
#[derive(Debug)]
pub struct ParamSpec {
    /// The key used in plans: `by`.
    pub name: &'static str,
    pub takes: ParamType,
    /// Help text of the option, with `{}` for the accepted words.
    pub help: &'static str,
    /// Formats the value for the fault's description: ` by 150ms`.
    pub told: fn(&str) -> String,
    /// Hint for a required parameter that is missing. `None` if the parameter is optional.
    pub needed: Option<&'static str>,
    /// The systems that do not support the parameter, each with a suggested alternative.
    pub not_for: &'static [(SystemClass, &'static str)],
}

impl ParamSpec {
    /// Declares an optional parameter that every system supports.
    pub(super) const fn new(
        name: &'static str,
        takes: ParamType,
        help: &'static str,
        describe: fn(&str) -> String,
    ) -> ParamSpec {
        ParamSpec {
            name,
            takes,
            help,
            told: describe,
            needed: None,
            not_for: &[],
        }
    }
}

/// The type of a parameter's value.
#[derive(Debug, Clone, Copy)]
pub enum ParamType {
    /// A positive duration.
    Time,
    /// A duration; defaults to zero.
    SomeTime,
    /// A fraction; defaults to 100%.
    Share,
    /// A size; defaults to 0.
    Bytes,
    /// Bytes per second.
    ByteRate,
    /// A file pattern; defaults to all files.
    Files,
    /// An integer in this range; defaults to the minimum.
    Count {
        least: u32,
        most: u32,
    },
    /// A signed duration.
    Jump,
    /// A clock rate, as a multiple of real time.
    Rate,
    /// A variant of an enum; defaults to the first. `unknown` is the error message for any other word, with `{}` for
    /// that word.
    Word {
        of: fn() -> VariantNames,
        unknown: &'static str,
    },
    /// Like `Word`, but without a default.
    WordOrNothing {
        of: fn() -> VariantNames,
        unknown: &'static str,
    },
    /// Message kinds, or message types for systems that define their own; defaults to all. Also the ports of packets: see
    /// [`ParamSpec::is_port`].
    Messages,
    Program,
    Image,
    /// Environment variables: a map in a plan, and `NAME=VALUE` elsewhere.
    Variables,
    /// A step of the system description.
    Step,
    /// A test mode of the original system.
    Mode,
    /// The status of a final HTTP response.
    Status,
    /// HTTP headers, written like [`ParamType::Variables`].
    Headers,
    Text,
    /// `true` or `false`; defaults to `false`.
    Flag,
}

/// The value of a parameter.
#[derive(Debug, Clone, PartialEq)]
pub enum ParamValue {
    Time(Duration),
    Share(f64),
    Bytes(u64),
    /// Bytes per second.
    ByteRate(u64),
    Count(u32),
    Jump {
        by: Duration,
        back: bool,
    },
    Rate(ClockRate),
    Word(&'static str),
    Kinds(Vec<net_faults::MessageKind>),
    Types(Vec<String>),
    Text(String),
    Variables(BTreeMap<String, String>),
}

impl ParamValue {
    pub fn percent(percent: u32) -> ParamValue {
        ParamValue::Share(f64::from(percent) / 100.0)
    }

    pub fn flag(is_set: bool) -> ParamValue {
        ParamValue::Word(if is_set { "true" } else { "false" })
    }

    /// The value in plan syntax, with one string per list element.
    pub fn texts(&self) -> Vec<String> {
        let one = match self {
            ParamValue::Kinds(kinds) => {
                return kind_names(kinds).into_iter().map(str::to_owned).collect();
            }
            ParamValue::Types(types) => return types.clone(),
            ParamValue::Variables(env) => {
                return Vec::from_iter(env.iter().map(|(name, text)| format!("{name}={text}")));
            }
            ParamValue::Time(time) => units::format_duration(*time),
            ParamValue::Share(share) => units::format_share(*share),
            ParamValue::Bytes(bytes) => units::format_bytes(*bytes),
            ParamValue::ByteRate(bytes) => units::format_byte_rate(*bytes),
            ParamValue::Count(count) => count.to_string(),
            ParamValue::Jump { by, back } => {
                let sign = if *back { "-" } else { "" };
                format!("{sign}{}", units::show_jump(*by))
            }
            ParamValue::Rate(rate) => rate.to_string(),
            ParamValue::Word(name) => (*name).to_owned(),
            ParamValue::Text(text) => text.clone(),
        };
        vec![one]
    }
}

impl ParamSpec {
    /// The value to use if the plan omits the parameter.
    pub fn default_value(&self) -> Option<ParamValue> {
        Some(match self.takes {
            ParamType::SomeTime => ParamValue::Time(Duration::ZERO),
            ParamType::Share => ParamValue::Share(1.0),
            ParamType::Bytes => ParamValue::Bytes(0),
            ParamType::Count { least, .. } => ParamValue::Count(least),
            ParamType::Word { of, .. } => ParamValue::Word(of()[0]),
            ParamType::Messages => ParamValue::Kinds(Vec::new()),
            ParamType::Flag => ParamValue::flag(false),
            ParamType::Time
            | ParamType::Status
            | ParamType::Headers
            | ParamType::Text
            | ParamType::Jump
            | ParamType::ByteRate
            | ParamType::Files
            | ParamType::Rate
            | ParamType::WordOrNothing { .. }
            | ParamType::Program
            | ParamType::Image
            | ParamType::Variables
            | ParamType::Step
            | ParamType::Mode => return None,
        })
    }

    /// Whether the value is a map in a plan, and `NAME=VALUE` for each entry elsewhere.
    pub fn is_map(&self) -> bool {
        matches!(self.takes, ParamType::Variables | ParamType::Headers)
    }

    /// Whether the fault remains the same kind of fault without this parameter.
    pub fn is_optional(&self) -> bool {
        self.default_value().is_some() || matches!(self.takes, ParamType::WordOrNothing { .. })
    }

    /// Parses one value in plan syntax. Message `kinds` depend on the plan's system; this accepts the chat's.
    pub(crate) fn parse(&self, text: &str) -> Result<ParamValue, ParseError> {
        let variant = |of: fn() -> VariantNames, unknown: &str| {
            let input = text.trim();
            let known = of();
            let found = known.iter().find(|variant| **variant == input);
            found
                .map(|variant| ParamValue::Word(variant))
                .ok_or_else(|| {
                    let help = match closest(input, known.iter().copied()) {
                        Some(near) => format!("did you mean `{near}`?"),
                        None => format!("expected one of {}", known.join(", ")),
                    };
                    ParseError::whole(text, unknown.replace("{}", input), help)
                })
        };
        match self.takes {
            ParamType::Time => match units::duration(text)? {
                Duration::ZERO => {
                    let message = format!("`{}` cannot be 0", self.name);
                    Err(ParseError::whole(
                        text,
                        message,
                        "write a duration, such as 500ms or 2s",
                    ))
                }
                time => Ok(ParamValue::Time(time)),
            },
            ParamType::SomeTime => units::duration(text).map(ParamValue::Time),
            ParamType::Share => units::share(text).map(ParamValue::Share),
            ParamType::Bytes => units::bytes(text).map(ParamValue::Bytes),
            ParamType::ByteRate => units::byte_rate(text).map(ParamValue::ByteRate),
            ParamType::Files => match text.parse::<FilePattern>() {
                Ok(_) => Ok(ParamValue::Text(text.to_owned())),
                Err(reason) => {
                    let help = "use a path or glob relative to the server's directory, such as \"*.log\" or data/wal";
                    Err(ParseError::whole(text, reason, help))
                }
            },
            ParamType::Count { least, most } => {
                let count = units::whole_number(text, least.into(), most.into())?;
                Ok(ParamValue::Count(count as u32))
            }
            ParamType::Status => Ok(ParamValue::Count(
                units::whole_number(text, 200, 599)? as u32
            )),
            ParamType::Flag => units::boolean(text).map(ParamValue::flag),
            ParamType::Jump => {
                units::signed_duration(text).map(|(by, back)| ParamValue::Jump { by, back })
            }
            ParamType::Rate => units::clock_rate(text).map(ParamValue::Rate),
            ParamType::Word { of, unknown } | ParamType::WordOrNothing { of, unknown } => {
                variant(of, unknown)
            }
            ParamType::Messages if self.is_port() => Ok(ports::value(&ports::parse(text)?)),
            ParamType::Messages => {
                units::kinds(text).map(|kinds| ParamValue::Kinds(kinds.to_vec()))
            }
            ParamType::Variables | ParamType::Headers => {
                let (name, value) = text.split_once('=').ok_or_else(|| {
                    ParseError::whole(text, "the variable has no value", "write NAME=VALUE")
                })?;
                Ok(ParamValue::Variables([(name.into(), value.into())].into()))
            }
            ParamType::Program
            | ParamType::Image
            | ParamType::Step
            | ParamType::Mode
            | ParamType::Text => Ok(ParamValue::Text(text.to_owned())),
        }
    }

    /// The option's help text, with the accepted words filled in.
    pub fn help(&self) -> String {
        let (ParamType::Word { of, .. } | ParamType::WordOrNothing { of, .. }) = self.takes else {
            return self.help.to_owned();
        };
        let names = of();
        let (last, others) = names.split_last().expect("there are words");
        self.help
            .replace("{}", &format!("{} or {last}", others.join(", ")))
    }
}

/// The parameter values of one fault, including defaults.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Params(pub(super) BTreeMap<&'static str, ParamValue>);

impl Params {
    pub fn get(&self, key: &str) -> Option<&ParamValue> {
        self.0.get(key)
    }

    pub fn set(&mut self, key: &'static str, value: ParamValue) {
        self.0.insert(key, value);
    }

    /// Resets a parameter to its default.
    pub fn reset(&mut self, key: &ParamSpec) {
        match key.default_value() {
            Some(default) => self.set(key.name, default),
            None => drop(self.0.remove(key.name)),
        }
    }

    /// Mutable references to all duration values.
    pub fn durations_mut(&mut self) -> impl Iterator<Item = &mut Duration> {
        self.0.values_mut().filter_map(|value| match value {
            ParamValue::Time(time) => Some(time),
            _ => None,
        })
    }

    /// Zero if the parameter is missing, as a required parameter is after a parse error.
    pub(super) fn time(&self, key: &str) -> Duration {
        match self.get(key) {
            Some(ParamValue::Time(time)) => *time,
            _ => Duration::ZERO,
        }
    }

    pub fn share(&self, key: &str) -> f64 {
        match self.get(key) {
            Some(ParamValue::Share(share)) => *share,
            _ => 1.0,
        }
    }

    pub(super) fn bytes(&self, key: &str) -> u64 {
        match self.get(key) {
            Some(ParamValue::Bytes(bytes) | ParamValue::ByteRate(bytes)) => *bytes,
            _ => 0,
        }
    }

    pub(super) fn count(&self, key: &str) -> u32 {
        match self.get(key) {
            Some(ParamValue::Count(count)) => *count,
            _ => 0,
        }
    }

    pub(super) fn text(&self, key: &str) -> Option<String> {
        match self.get(key) {
            Some(ParamValue::Text(text)) => Some(text.clone()),
            _ => None,
        }
    }

    /// Deserializes a word parameter into its enum variant.
    pub fn variant<T: for<'a> Deserialize<'a>>(&self, key: &str) -> Option<T> {
        let Some(ParamValue::Word(variant)) = self.get(key) else {
            return None;
        };
        let read: Result<T, serde::de::value::Error> = T::deserialize(variant.into_deserializer());
        Some(read.expect("the words of a key are those of its enum"))
    }
}
