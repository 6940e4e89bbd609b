//! Lowers `survives`, the faults under which a system's claims are meant to hold.

use crate::plan::error::suggest_or_list;
use crate::plan::lower::Lowering;
use crate::plan::raw::{KeyMap, RawEntry};
use crate::system::{Description, Survives};

impl Lowering {
    /// Parses `[process, power_off]` or `{faults: [process], spare: majority}` into the description.
    pub(in crate::plan::lower) fn survives(
        &mut self,
        entry: Option<RawEntry>,
        description: &mut Description,
    ) {
        let Some(entry) = entry else { return };
        let mut survives = Survives::default();
        if !entry.value.is_map() {
            survives.faults = Some(self.survived_faults(entry));
            description.survives = survives;
            return;
        }
        let keys = ["faults", "spare"];
        let Some(raw) = KeyMap::read(entry.value, "`survives`", &keys, false, &mut self.errors)
        else {
            return;
        };
        survives.faults = raw.get("faults").map(|list| self.survived_faults(list));
        if let Some(spare) = raw.get("spare") {
            match self.text(spare).map(str::trim) {
                Some("majority") => survives.spare_majority = true,
                Some("none") | None => {}
                Some(other) => self.errors.error_with_help(
                    spare.value.span,
                    format!("`spare` cannot be `{other}`"),
                    "write majority (one server is faulty at a time) or none",
                ),
            }
        }
        description.survives = survives;
    }

    fn survived_faults(&mut self, entry: RawEntry) -> Vec<String> {
        let known = Survives::valid_names();
        let mut names = Vec::new();
        for node in self.texts(entry) {
            let name = node.text().unwrap_or_default().trim();
            if known.contains(&name) {
                names.push(name.to_owned());
                continue;
            }
            let message = format!("`survives` cannot list `{name}`");
            let help = suggest_or_list(name, &known, "expected one of");
            self.errors.error_with_help(node.span, message, help);
        }
        names
    }
}
