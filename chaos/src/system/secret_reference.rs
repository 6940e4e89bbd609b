//! The argument of `{secret:…}`: `[unmasked:][empty:][N:]SOURCE`.

/// The prefix of a reference whose value is not saved, but is no password either: `{secret:unmasked:LOG_LEVEL}`.
pub const UNMASKED: &str = "unmasked:";
/// The prefix of a reference that must resolve, but expands to nothing: `{secret:empty:API_KEY}`.
pub const EMPTY: &str = "empty:";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SecretReference<'a> {
    pub is_empty: bool,
    /// The one-based number of a word of the value.
    pub word: Option<usize>,
    /// `NAME`, `NAME@FILE` or `@FILE`.
    pub source: &'a str,
}

impl<'a> SecretReference<'a> {
    pub fn parse(argument: &'a str) -> SecretReference<'a> {
        let argument = argument.trim_start_matches(UNMASKED);
        let rest = argument.strip_prefix(EMPTY).unwrap_or(argument);
        let numbered = rest.split_once(':');
        let numbered = numbered.and_then(|(word, source)| Some((word.parse().ok()?, source)));
        SecretReference {
            is_empty: rest.len() < argument.len(),
            word: numbered.map(|(word, _)| word),
            source: numbered.map_or(rest, |(_, source)| source),
        }
    }

    /// The variable's name, which is empty if the source is a whole file.
    pub fn variable(self) -> &'a str {
        self.source.split('@').next().unwrap_or_default()
    }

    pub fn file(self) -> Option<&'a str> {
        Some(self.source.split_once('@')?.1)
    }

    /// The reason that the reference does not resolve.
    pub fn describe_missing(self) -> String {
        match (self.variable(), self.file()) {
            (name, None) => format!("the variable {name} is not set"),
            ("", Some(file)) => format!("the secret file {file} cannot be read"),
            (name, Some(file)) => {
                format!("the variable {name} is not set in {file} or in the environment")
            }
        }
    }
}
