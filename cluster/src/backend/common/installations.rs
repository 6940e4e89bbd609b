//! Requirements that name an installation rather than a program: a JDK, or a release directory in a variable.

use std::fs;
use std::path::{Path, PathBuf};

use super::programs::{find_program, search_path, unhosted_command};

/// An entry of `needs` that is not looked up by name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Installation<'a> {
    /// `jdk:17`: the `java` in `PATH` has a compiler, and at least this version.
    Jdk(u32),
    /// `$KAFKA_HOME/libs/kafka_*.jar`: a file below the directory in one of the caller's variables. The last component
    /// of `file` may contain `*`.
    Release { variable: &'a str, file: &'a str },
}

impl Installation<'_> {
    pub fn parse(need: &str) -> Option<Installation<'_>> {
        if let Some(version) = need.strip_prefix("jdk:") {
            return version.parse().ok().map(Installation::Jdk);
        }
        let (variable, file) = need.strip_prefix('$')?.split_once('/')?;
        Some(Installation::Release { variable, file })
    }

    /// What is missing, as the subject of "is not installed"; `None` if the requirement is met.
    pub fn missing(&self) -> Option<String> {
        match *self {
            Installation::Jdk(least) => {
                let reason = match java_modules() {
                    None => String::new(),
                    Some(modules) => format!(" (the `java` in PATH {})", unfit(&modules, least)?),
                };
                Some(format!("JDK {least} or later{reason}"))
            }
            Installation::Release { variable, file } => {
                let reason = match self.directory() {
                    None => format!("{variable} is not set"),
                    Some(dir) if dir.is_relative() => format!("{variable} is not an absolute path"),
                    Some(dir) if has_match(&dir.join(file)) => return None,
                    Some(dir) => format!("{variable} is {}", dir.display()),
                };
                Some(format!("`${variable}/{file}` ({reason})"))
            }
        }
    }

    /// The directory that sandboxes must see, even if it is below `/tmp`.
    pub fn directory(&self) -> Option<PathBuf> {
        match self {
            Installation::Jdk(_) => {
                let java = fs::canonicalize(find_program("java", &search_path())?).ok()?;
                java.ancestors().nth(2).map(Path::to_owned)
            }
            Installation::Release { variable, .. } => std::env::var_os(variable)
                .filter(|dir| !dir.is_empty())
                .map(PathBuf::from),
        }
    }
}

/// The output of `java --list-modules`, which is empty before Java 9. `None` if there is no `java`.
fn java_modules() -> Option<String> {
    let mut java = unhosted_command(find_program("java", &search_path())?);
    let output = java.arg("--list-modules").output().ok()?;
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The reason that a Java with these modules is not a JDK of at least this version.
fn unfit(modules: &str, least: u32) -> Option<String> {
    let version = |module: &str| {
        let version = modules.lines().find_map(|line| line.strip_prefix(module))?;
        let major = version.split(|ch: char| !ch.is_ascii_digit()).next()?;
        major.parse::<u32>().ok()
    };
    match version("java.base@") {
        None => Some("is older, or does not start".to_owned()),
        Some(found) if found < least => Some(format!("is version {found}")),
        Some(_) if version("jdk.compiler@").is_none() => Some("has no compiler".to_owned()),
        Some(_) => None,
    }
}

fn has_match(path: &Path) -> bool {
    let pattern = path.file_name().unwrap_or_default().to_string_lossy();
    let entries = path.parent().and_then(|dir| fs::read_dir(dir).ok());
    let mut entries = entries.into_iter().flatten().flatten();
    entries.any(|entry| matches(&pattern, &entry.file_name().to_string_lossy()))
}

/// Whether a file name matches a pattern in which `*` stands for any text.
fn matches(pattern: &str, name: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else {
        return pattern == name;
    };
    name.strip_prefix(start).is_some_and(|name| {
        let mut tails = (0..=name.len()).filter_map(|at| name.get(at..));
        tails.any(|tail| matches(rest, tail))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jdk_needs_a_compiler_and_the_version() {
        for (modules, reason) in [
            ("java.base@17.0.15\njdk.compiler@17.0.15\n", None),
            ("java.base@25\njdk.compiler@25\n", None),
            ("java.base@26-ea\njdk.compiler@26-ea\n", None),
            ("java.base@21.0.2\n", Some("has no compiler")),
            ("java.base@11.0.2\njdk.compiler@11\n", Some("is version 11")),
            ("", Some("is older, or does not start")),
        ] {
            assert_eq!(unfit(modules, 17).as_deref(), reason, "{modules}");
        }
    }

    #[test]
    fn a_star_matches_any_text() {
        let pattern = "kafka_*-4.*.jar";
        assert!(matches(pattern, "kafka_2.13-4.4.0.jar"));
        assert!(!matches(pattern, "kafka_2.13-3.4.0.jar"));
        assert!(!matches(pattern, "kafka_2.13-4.4.0.jar.asc"));
        assert!(matches("é*", "éé") && matches("a", "a") && !matches("a", "ab"));
    }
}
