//! Loads the chat scripts of a plan.

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use paxosctl_text::decode;

use super::inline_script::inline_script;
use super::totals::Totals;
use crate::plan::error::{FileId, SourceSpan};
use crate::plan::files::{self, dir_of};
use crate::plan::raw::{RawEntry, RawTraffic};
use crate::plan::reader::Reader;
use crate::plan::script::{self, has_content};
use crate::units;

/// A script with its source file.
pub(super) struct Script {
    pub file: FileId,
    pub text: String,
    /// Offset added to the times of its lines.
    pub starts: Duration,
    /// Line of the `script` key in the plan.
    pub line: usize,
}

/// Loads the top-level script and the scripts of traffic items.
pub(super) fn read_scripts(
    reader: &mut Reader,
    path: &Path,
    top: Option<RawEntry>,
    items: &[(SourceSpan, RawTraffic)],
    totals: &mut Totals,
) -> Vec<Script> {
    let mut scripts = Vec::new();
    // The size limit applies to all scripts together.
    let mut bytes = 0;
    let item_scripts = items
        .iter()
        .filter_map(|(_, item)| Some((item.script?, item.at)));
    for (entry, at) in top.map(|top| (top, None)).into_iter().chain(item_scripts) {
        if !totals.add(reader, super::totals::SCRIPTS, 1, entry.key.span) {
            break;
        }
        let Some(name) = reader.text(entry) else {
            continue;
        };
        // An invalid `at` is reported with its item.
        let starts = at
            .and_then(|at| units::duration(at.value.text()?).ok())
            .unwrap_or_default();
        if name.contains('\n') {
            scripts.extend(inline_script(reader, entry, name, starts));
            continue;
        }
        let file = dir_of(path).join(name);
        let read = files::read(&file, files::MAX_FILE_BYTES - bytes);
        let read = read.map(|read| {
            bytes += read.len() as u64;
            decode(read)
        });
        match read {
            Ok(Ok(text)) if !text.lines().any(has_content) => {
                let message = format!("the script {} has no messages", file.display());
                reader.error(entry.value.span, message, script::HELP);
            }
            Ok(Ok(text)) => scripts.push(Script {
                file: reader.errors.add_file(file, text.clone()),
                text,
                starts,
                line: entry.key.span.line,
            }),
            Ok(Err(decode_failure)) => {
                let file = reader.errors.add_file(file, decode_failure.text.clone());
                reader.errors.decode_error(file, &decode_failure);
            }
            Err(error) => {
                let help = match error.kind() {
                    ErrorKind::FileTooLarge => "the file is too large for a script",
                    _ => "the path is relative to the plan",
                };
                let message = format!("cannot read the script {}: {error}", file.display());
                reader.error(entry.value.span, message, help);
            }
        }
    }
    scripts
}
