//! Takes the secrets out of the files that paxosctl wrote for a cluster's nodes, once the nodes have ended.
//!
//! In `files` and `files_once`, each secret becomes its `{secret:…}` again. That is reversed when a server starts on
//! the data, so its own changes to a file survive, as those of Redis Sentinel must.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use paxosctl_engine::passwords::{occurrences, references};
use paxosctl_engine::system::FileTemplate;
use paxosctl_hosts::remove_all;

use super::{NodeMap, ProcessShare};
use crate::backend::external::error::StartError;
use crate::output::note;
use crate::private_fs;
use crate::process::{DirLock, lock_dir};

/// A file that a server has made larger than this is the server's own data.
const MAX_FILE_BYTES: u64 = 16 << 20;
/// In a line that a server wrote, a shorter secret may be an unrelated word or number.
const MIN_DISTINCT_BYTES: usize = 5;

/// Conceals the secrets when it is dropped, which must be after the nodes.
#[derive(Debug)]
pub struct SecretFiles {
    map: NodeMap,
    /// Shows that the nodes' directories are in use, so that they are not moved.
    _lock: Option<DirLock>,
}

impl SecretFiles {
    pub fn new(map: &NodeMap) -> SecretFiles {
        let lock = || {
            private_fs::make_dir(map.root())
                .and_then(|()| lock_dir(map.root()))
                .ok()
        };
        let _lock = (!paxosctl_sim::guest::is_simulated()).then(lock).flatten();
        SecretFiles {
            map: map.clone(),
            _lock,
        }
    }
}

/// The directory of the files with secrets that a node mounts.
pub fn mounts_dir(node: &str, map: &NodeMap) -> PathBuf {
    map.layer(node).join("secrets")
}

impl Drop for SecretFiles {
    fn drop(&mut self) {
        let map = &self.map;
        let servers = map.servers.iter().map(|server| &server.name);
        for node in servers.chain(map.description.sidecars.keys()) {
            let spec = map.description.server_spec(node);
            let mut results = vec![remove_all(&mounts_dir(node, map))];
            for file in spec.files.iter().chain(&spec.files_once) {
                if let Some(secrets) = FileSecrets::of(file, node, map) {
                    results.push(edit(&map.data(node), &file.path, |it| secrets.conceal(it)));
                    // The simulated disk keeps replaced files, and a copy for `roll_back`.
                    results.push(remove_all(&map.disk_scratch(node)));
                }
            }
            let mut errors = results.into_iter().filter_map(Result::err);
            if let Some(error) = errors.find(|it| it.kind() != io::ErrorKind::NotFound) {
                let dir = map.dir(node);
                note(&format!(
                    "warning: a secret may remain in {}: {error}",
                    dir.display()
                ));
            }
        }
    }
}

/// Puts the secrets back into files that an earlier cluster left.
///
/// # Errors
/// A secret is not set, or a file cannot be written.
pub fn restore(files: &[FileTemplate], node: &str, map: &NodeMap) -> Result<(), StartError> {
    for file in files {
        for placeholder in placeholders(file, map) {
            let value = map.fill(&placeholder, node, ProcessShare::WHOLE);
            let value = value.map_err(StartError::Description)?;
            let data = map.data(node);
            edit(&data, &file.path, |it| replace(it, &placeholder, &value))
                .map_err(|error| StartError::File(data.join(&file.path), error))?;
        }
    }
    Ok(())
}

/// The `{secret:…}` of a file, and of the lists that it uses.
fn placeholders(file: &FileTemplate, map: &NodeMap) -> BTreeSet<String> {
    let lists = map.description.lists.iter();
    let lists = lists.filter(|(name, _)| file.text.contains(&format!("{{{name}}}")));
    let texts = lists.map(|(_, list)| &list.each).chain([&file.text]);
    let all = texts.flat_map(|text| references(text));
    all.map(|it| format!("{{secret:{it}}}")).collect()
}

/// Rewrites a regular file below `dir`, if there is one. A node controls the directory, and may have put links in it.
fn edit(dir: &Path, file: &str, change: impl Fn(&[u8]) -> Vec<u8>) -> io::Result<()> {
    let Ok(path) = dir.join(file).canonicalize() else {
        return Ok(());
    };
    let metadata = path.metadata()?;
    if !path.starts_with(dir.canonicalize()?)
        || !metadata.is_file()
        || metadata.len() > MAX_FILE_BYTES
    {
        return Ok(());
    }
    let old = fs::read(&path)?;
    let new = change(&old);
    if new == old {
        return Ok(());
    }
    // A key file is often read-only.
    fs::set_permissions(&path, fs::Permissions::from_mode(0o600))?;
    fs::write(&path, new).and(fs::set_permissions(&path, metadata.permissions()))
}

fn replace(text: &[u8], from: &str, to: &str) -> Vec<u8> {
    let mut text = text.to_vec();
    for range in occurrences(&text, from).into_iter().rev() {
        text.splice(range, to.bytes());
    }
    text
}

/// The secrets of one file.
struct FileSecrets {
    /// The file as it was written, and with its secrets left as placeholders.
    written: String,
    concealed: String,
    /// Each placeholder with its value.
    secrets: Vec<(String, String)>,
}

impl FileSecrets {
    /// `None` if the file has no secrets, or cannot have been written.
    fn of(file: &FileTemplate, node: &str, map: &NodeMap) -> Option<FileSecrets> {
        let fill = |text: &str| map.fill(text, node, ProcessShare::WHOLE).ok();
        let secrets = placeholders(file, map).into_iter();
        let secrets = secrets.filter_map(|it| fill(&it).map(|value| (it, value)));
        let secrets = Some(Vec::from_iter(secrets)).filter(|all| !all.is_empty())?;
        let unresolved = |reference: &str| Some(format!("{{secret:{reference}}}"));
        Some(FileSecrets {
            written: fill(&file.text)?,
            concealed: (map.fill_with(&file.text, node, ProcessShare::WHOLE, &unresolved)).ok()?,
            secrets,
        })
    }

    fn conceal(&self, text: &[u8]) -> Vec<u8> {
        if text == self.written.as_bytes() {
            return self.concealed.clone().into_bytes();
        }
        let mut found = Vec::new();
        for (placeholder, value) in &self.secrets {
            // A server that did not start still has the placeholders, which may contain the value.
            found.extend(
                occurrences(text, placeholder)
                    .into_iter()
                    .map(|it| (it, placeholder)),
            );
            let is_distinct = value.len() >= MIN_DISTINCT_BYTES && !self.concealed.contains(value);
            for range in occurrences(text, value) {
                if is_distinct || self.precedes(placeholder, &text[..range.start]) {
                    found.push((range, placeholder));
                }
            }
        }
        found.sort_by_key(|(range, _)| (range.start, std::cmp::Reverse(range.end)));
        let (mut concealed, mut done) = (Vec::new(), 0);
        for (range, placeholder) in found {
            if range.start >= done {
                concealed.extend([&text[done..range.start], placeholder.as_bytes()].concat());
                done = range.end;
            }
        }
        [&concealed, &text[done..]].concat()
    }

    /// Whether a text ends with the word that precedes a placeholder in the template.
    fn precedes(&self, placeholder: &str, text: &[u8]) -> bool {
        fn last_word(text: &[u8]) -> Option<&[u8]> {
            text.rsplit(|it| !it.is_ascii_alphanumeric())
                .find(|it| !it.is_empty())
        }
        let mut uses = self.concealed.match_indices(placeholder);
        uses.any(|(at, _)| last_word(&self.concealed.as_bytes()[..at]) == last_word(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn concealing_is_reversible_and_spares_equal_words() {
        let template = "user postgres\ndb 1\npass {secret:P}\n";
        let rewritten = "epoch 1\nuser postgres\npass \"{secret:P}\"\n";
        for value in ["1", "postgres", "secret", "two\nlines"] {
            let file = FileSecrets {
                written: template.replace("{secret:P}", value),
                concealed: template.to_owned(),
                secrets: vec![("{secret:P}".into(), value.into())],
            };
            for concealed in [template, rewritten] {
                let text = replace(concealed.as_bytes(), "{secret:P}", value);
                assert_eq!(file.conceal(&text), concealed.as_bytes(), "{value}");
                assert_eq!(file.conceal(concealed.as_bytes()), concealed.as_bytes());
            }
        }
    }

    #[test]
    fn a_link_out_of_the_directory_is_not_followed() {
        let dir = tempfile::tempdir().expect("a directory");
        let outside = tempfile::NamedTempFile::new().expect("a file");
        std::os::unix::fs::symlink(&outside, dir.path().join("kv.conf")).expect("a link");
        edit(dir.path(), "kv.conf", |_| b"changed".to_vec()).expect("skipped");
        assert_eq!(fs::read(&outside).expect("a file"), b"");
    }
}
