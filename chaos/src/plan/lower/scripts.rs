//! Loads the chat scripts of a plan.

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use paxosctl_text::decode;

use super::Lowering;
use crate::plan::error::{FileId, SourceSpan};
use crate::plan::raw::{RawEntry, RawTraffic};
use crate::plan::script::has_content;
use crate::plan::{files, script};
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

impl Lowering {
    /// Loads the top-level script and the scripts of traffic items.
    pub(super) fn scripts(
        &mut self,
        path: &Path,
        top: Option<RawEntry>,
        items: &[(SourceSpan, RawTraffic)],
    ) -> Vec<Script> {
        let mut scripts = Vec::new();
        // The size limit applies to all scripts together.
        let mut bytes = 0;
        let item_scripts = items
            .iter()
            .filter_map(|(_, item)| Some((item.script?, item.at)));
        for (entry, at) in top.map(|top| (top, None)).into_iter().chain(item_scripts) {
            if !self.add_to(super::totals::SCRIPTS, 1, entry.key.span) {
                break;
            }
            let Some(name) = self.text(entry) else {
                continue;
            };
            // An invalid `at` is reported with its item.
            let starts = at
                .and_then(|at| units::duration(at.value.text()?).ok())
                .unwrap_or_default();
            if name.contains('\n') {
                scripts.extend(self.inline_script(entry, name, starts));
                continue;
            }
            let file = path.parent().unwrap_or(Path::new("")).join(name);
            let read = files::read(&file, files::MAX_FILE_BYTES - bytes);
            let read = read.map(|read| {
                bytes += read.len() as u64;
                decode(read)
            });
            match read {
                Ok(Ok(text)) if !text.lines().any(has_content) => {
                    let message = format!("the script {} has no messages", file.display());
                    self.errors
                        .error_with_help(entry.value.span, message, script::HELP);
                }
                Ok(Ok(text)) => scripts.push(Script {
                    file: self.errors.add_file(file, text.clone()),
                    text,
                    starts,
                    line: entry.key.span.line,
                }),
                Ok(Err(decode_failure)) => {
                    let file = self.errors.add_file(file, decode_failure.text.clone());
                    self.errors.decode_error(file, &decode_failure);
                }
                Err(error) => {
                    let help = match error.kind() {
                        ErrorKind::FileTooLarge => "the file is too large for a script",
                        _ => "the path is relative to the plan",
                    };
                    let message = format!("cannot read the script {}: {error}", file.display());
                    self.errors.error_with_help(entry.value.span, message, help);
                }
            }
        }
        scripts
    }
}
