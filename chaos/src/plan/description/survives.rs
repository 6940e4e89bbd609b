//! Lowers `survives`, the faults under which a system's claims are meant to hold.

use crate::plan::error::suggest_or_list;
use crate::plan::raw::RawEntry;
use crate::plan::reader::Reader;
use crate::system::{Description, Survives};

/// Parses `[process, power_off]` or `{faults: [process], spare: majority}` into the description.
pub(super) fn read_survives(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    description: &mut Description,
) {
    let Some(entry) = entry else { return };
    let mut survives = Survives::default();
    if !entry.value.is_map() {
        survives.faults = Some(survived_faults(reader, entry));
        description.survives = survives;
        return;
    }
    let keys = ["faults", "spare"];
    let Some(raw) = reader.key_map(entry.value, "`survives`", &keys) else {
        return;
    };
    survives.faults = raw.get("faults").map(|list| survived_faults(reader, list));
    if let Some(spare) = raw.get("spare") {
        match reader.text(spare).map(str::trim) {
            Some("majority") => survives.spare_majority = true,
            Some("none") | None => {}
            Some(other) => reader.error(
                spare.value.span,
                format!("`spare` cannot be `{other}`"),
                "write majority (one server is faulty at a time) or none",
            ),
        }
    }
    description.survives = survives;
}

fn survived_faults(reader: &mut Reader, entry: RawEntry) -> Vec<String> {
    let known = Survives::valid_names();
    let mut names = Vec::new();
    for node in reader.texts(entry) {
        let name = node.text().unwrap_or_default().trim();
        if known.contains(&name) {
            names.push(name.to_owned());
            continue;
        }
        let message = format!("`survives` cannot list `{name}`");
        let help = suggest_or_list(name, &known, "expected one of");
        reader.error(node.span, message, help);
    }
    names
}
