//! Finds and parses the description that `system` or `use` names: a built-in one, or a file.

use std::path::{Path, PathBuf};

use crate::plan::error::did_you_mean;
use crate::plan::files;
use crate::plan::raw::RawEntry;
use crate::plan::reader::Reader;
use crate::plan::yaml::{self, YamlNode};
use crate::system;

/// The name of the built-in chat.
pub(in crate::plan) const CHAT: &str = "chat";

pub(in crate::plan) fn is_file(name: &str) -> bool {
    name.contains('/') || name.ends_with(".yaml") || name.ends_with(".yml")
}

/// Reads a built-in description by name, or a file relative to `path`. Returns its YAML, its path, and whether it is
/// built in.
pub(in crate::plan) fn named_system(
    reader: &mut Reader,
    entry: RawEntry,
    path: &Path,
) -> Option<(YamlNode, PathBuf, bool)> {
    let name = reader.text(entry)?.trim().to_owned();
    if let Some(builtin) = system::builtin(&name) {
        let file = PathBuf::from(format!("{name}.yaml"));
        return Some((description_file(reader, &file, builtin.text)?, file, true));
    }
    if !is_file(&name) {
        let names = system::builtins().iter().map(|system| system.name);
        let key = entry.name();
        let names: Vec<&str> = names.chain((key != "use").then_some(CHAT)).collect();
        let all = names.join(", ");
        let help = format!(
            "the built-in systems are {all}; for your own, give a file relative to {}: \
                 {key}: {name}.yaml",
            owner_of(entry)
        );
        let help = did_you_mean(&name, names, help);
        let message = format!("unknown system `{name}`");
        reader.error(entry.value.span, message, help);
        return None;
    }
    let file = files::dir_of(path).join(&name);
    let text = files::read(&file, files::MAX_FILE_BYTES).map(paxosctl_text::decode);
    match text {
        Ok(Ok(text)) => Some((description_file(reader, &file, &text)?, file, false)),
        Ok(Err(decode_failure)) => {
            let file = reader.errors.add_file(file, decode_failure.text.clone());
            reader.errors.decode_error(file, &decode_failure);
            None
        }
        Err(error) => {
            let message = format!(
                "cannot read the system description {}: {error}",
                file.display()
            );
            let help = format!("the path is relative to {}", owner_of(entry));
            reader.error(entry.value.span, message, help);
            None
        }
    }
}

/// Parses a description's own file; errors point into that file.
fn description_file(reader: &mut Reader, path: &Path, text: &str) -> Option<YamlNode> {
    let file = reader.errors.add_file(path.to_owned(), text.to_owned());
    yaml::read_file(text, file, &mut reader.errors)
}

/// The file at which the path in `system` or `use` starts.
fn owner_of(entry: RawEntry) -> &'static str {
    match entry.key.text() {
        Some("use") => "this file",
        _ => "the plan",
    }
}
