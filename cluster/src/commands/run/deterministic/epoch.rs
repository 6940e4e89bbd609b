//! Chooses the start of the virtual wall clock. It must repeat, and the system's certificates must be valid at it.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use paxosctl_engine::plan::Plan;

/// 1 January 2026.
const DEFAULT: u64 = 1_767_225_600;
const CERTIFICATE_EXTENSIONS: [&str; 5] = ["pem", "crt", "cer", "jks", "p12"];

/// In seconds since 1970: just after the newest certificate was written that the description names by its path or by
/// that of its directory.
pub(super) fn for_plan(plan: &Plan) -> u64 {
    let Some(description) = plan.system.description() else {
        return DEFAULT;
    };
    let text = serde_json::to_string(description).expect("a description is JSON");
    let words = text.split(|c: char| c.is_whitespace() || "\"'\\=:,".contains(c));
    let paths = words.map(|word| description.here.join(word.trim_start_matches("{here}/")));
    let files = paths
        .filter(|path| *path != description.here && path != Path::new("/tmp"))
        .flat_map(|path| {
            let entries = fs::read_dir(&path).into_iter().flatten().flatten();
            entries.map(|entry| entry.path()).chain([path])
        });
    let is_certificate = |path: &PathBuf| {
        CERTIFICATE_EXTENSIONS
            .iter()
            .any(|known| path.extension() == Some(known.as_ref()))
    };
    let times = files
        .filter(is_certificate)
        .filter_map(|path| u64::try_from(path.metadata().ok()?.mtime()).ok());
    times
        .max()
        .map_or(DEFAULT, |newest| DEFAULT.max(newest + 1))
}
