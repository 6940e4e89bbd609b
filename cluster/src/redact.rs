//! Masks passwords in the output of nodes, before it is stored or shown.
//!
//! Text is masked where it enters paxosctl, and before it is truncated, so no report needs to know the passwords. What
//! decides a verdict is read unmasked: the values of operations, the answers of probes, and the output in which triggers,
//! events, panics and `may_exit` are matched. The set of passwords belongs to the process: output is captured on threads that know nothing of the plan.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::{Mutex, Once, PoisonError, RwLock, RwLockReadGuard};

use paxosctl_engine::passwords::{Matches, Passwords, overwrite, references};
use paxosctl_engine::plan::{Plan, dotenv_passwords, resolve_secret};
use paxosctl_engine::system::{Description, SecretReference, UNMASKED};

use crate::output::note;
use crate::sync_util::lock;

static PASSWORDS: RwLock<Passwords> = RwLock::new(Passwords::new());
/// The passwords that no plan has literally, which a saved directory must not hold.
static SECRETS: RwLock<Passwords> = RwLock::new(Passwords::new());
/// The values of the references, by the description's directory and the reference. A cluster keeps the values that it
/// was started with, even if their files change.
static RESOLVED: Mutex<BTreeMap<(PathBuf, String), String>> = Mutex::new(BTreeMap::new());

fn passwords() -> RwLockReadGuard<'static, Passwords> {
    PASSWORDS.read().unwrap_or_else(PoisonError::into_inner)
}

fn secrets() -> RwLockReadGuard<'static, Passwords> {
    SECRETS.read().unwrap_or_else(PoisonError::into_inner)
}

/// From now on, masks the passwords of a system, and those of the `.env` beside its description.
pub fn register(description: &Description) {
    let resolve = |reference: &str| secret(reference, description);
    let write =
        |set: &'static RwLock<Passwords>| set.write().unwrap_or_else(PoisonError::into_inner);
    write(&PASSWORDS).add(description, &resolve);
    write(&SECRETS).add_resolved(description, &resolve);
    for password in dotenv_passwords(&description.here) {
        write(&PASSWORDS).insert_with_parts(&password);
        write(&SECRETS).insert_with_parts(&password);
    }
}

/// The value of `{secret:REFERENCE}`.
pub fn secret(reference: &str, description: &Description) -> Option<String> {
    let key = (description.here.clone(), reference.to_owned());
    let known = lock(&RESOLVED).get(&key).cloned();
    let value = known.or_else(|| resolve_secret(reference, &description.here))?;
    lock(&RESOLVED).insert(key, value.clone());
    Some(value)
}

/// Whether the servers of a plan get a secret or a Compose variable, and so must work outside the saved directory.
pub fn needs_private_dir(plan: &Plan) -> bool {
    let configurations = plan.configurations();
    configurations.iter().for_each(register);
    configurations.iter().any(|description| {
        has_secrets() || json(description).contains(&format!("{{secret:{UNMASKED}"))
    })
}

/// The variables and files behind the references of a description that cannot be resolved.
pub fn missing_references(description: &Description) -> BTreeSet<String> {
    let json = json(description);
    let missing = references(&json).filter(|reference| secret(reference, description).is_none());
    missing
        .map(|reference| SecretReference::parse(reference).source.to_owned())
        .collect()
}

fn json(description: &Description) -> String {
    serde_json::to_string(description).unwrap_or_default()
}

/// See [`Passwords::occurs_in`].
pub fn has_secret(data: &[u8], includes_short: bool) -> bool {
    secrets().occurs_in(data, includes_short)
}

pub fn has_secrets() -> bool {
    !secrets().is_empty()
}

pub fn has_passwords() -> bool {
    !passwords().is_empty()
}

/// Warns once that the saved copies of a plan contain a password.
pub fn warn_about_literals(plan: &Plan) {
    static WARNING: Once = Once::new();
    if !plan.literal_passwords().is_empty() {
        WARNING.call_once(|| {
            note(
                "warning: the saved plans keep a literal password in clear text; before you share them, use \
                 {secret:NAME}, ${NAME} in a Compose file, or a made-up value in `respond`",
            );
        });
    }
}

/// Masks a log that is written in pieces. Deliberately not printable.
#[derive(Default)]
pub struct LogMasker {
    /// The end of the log, in which a password may have begun: as it was printed, and as it was written.
    printed: Vec<u8>,
    written: Vec<u8>,
}

impl std::fmt::Debug for LogMasker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogMasker").finish_non_exhaustive()
    }
}

impl LogMasker {
    /// Appends output to a log of `length` bytes, and masks the start of a password that the output completes.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn append(&mut self, log: &File, length: u64, output: &[u8]) -> io::Result<()> {
        if !has_passwords() {
            return log.write_all_at(output, length);
        }
        let held = self.printed.len();
        let mut printed = [&self.printed, output].concat();
        let mut written = [&self.written, output].concat();
        let Matches { ranges, resume_at } = passwords().find(&printed);
        // The held bytes may begin inside a word.
        let is_start = length == held as u64;
        for range in ranges
            .into_iter()
            .filter(|it| it.start > 0 || is_start || it.end > held)
        {
            overwrite(&mut written, range);
        }
        log.write_all_at(&written, length.saturating_sub(held as u64))?;
        self.printed = printed.split_off(resume_at);
        self.written = written.split_off(resume_at);
        Ok(())
    }
}

pub fn mask(text: &str) -> String {
    passwords().mask(text)
}

pub fn mask_all(texts: impl IntoIterator<Item = String>) -> Vec<String> {
    texts.into_iter().map(|text| mask(&text)).collect()
}

/// Like [`mask`], but keeps the `markers` by which a text is classified, even if a password is one of their words.
pub fn mask_except(text: &str, markers: &[&str]) -> String {
    let mut bytes = text.as_bytes().to_vec();
    passwords().mask_bytes(&mut bytes);
    for (at, marker) in markers.iter().flat_map(|it| text.match_indices(it)) {
        bytes[at..at + marker.len()].copy_from_slice(marker.as_bytes());
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// The text of a plan, for display. It contains no value of a reference.
pub fn mask_plan(plan: &Plan) -> String {
    warn_about_literals(plan);
    plan.literal_passwords().mask(&plan.source)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A description whose one reference has this value.
    pub fn system_with_secret(value: &str) -> Description {
        let text = format!(
            "version: 1\nservers: {{start: 'kv {{secret:{value}}}', ready: {{tcp: 1}}}}\nclients: {{speaks: redis}}\nworkloads: [set]"
        );
        let system = paxosctl_engine::plan::parse_description("kv.yaml".as_ref(), &text)
            .expect("it is valid");
        lock(&RESOLVED).insert((system.here.clone(), value.to_owned()), value.to_owned());
        system
    }

    #[test]
    fn a_password_is_masked_across_writes() {
        PASSWORDS
            .write()
            .expect("a lock")
            .insert("correct-horse-battery");
        let encoded: String = "horse-battery"
            .bytes()
            .map(|it| format!("\\u{it:04x}"))
            .collect();
        let text = format!("{:60} correct\x1b[0m-{encoded}.", "is");
        let masked = format!(
            "{:60} *******\x1b[0m{}.",
            "is",
            "*".repeat(1 + encoded.len())
        );
        for size in 1..=text.len() {
            let (log, mut masker) = (tempfile::tempfile().expect("a file"), LogMasker::default());
            for (index, piece) in text.as_bytes().chunks(size).enumerate() {
                masker
                    .append(&log, (index * size) as u64, piece)
                    .expect("written");
            }
            assert_eq!(io::read_to_string(log).expect("text"), masked, "{size}");
        }
    }
}
