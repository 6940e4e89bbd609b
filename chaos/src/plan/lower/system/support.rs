//! Lowers `supports`: what a search may ask of the system and its client.

use crate::plan::lower::Lowering;
use crate::plan::raw::{KeyMap, RawEntry};
use crate::system::Support;
use crate::units;

impl Lowering {
    /// `{delete: true, remove: true, bytes: 256KiB}`
    pub(super) fn support(&mut self, entry: RawEntry) -> Option<Support> {
        let keys = ["delete", "remove", "bytes"];
        let raw = KeyMap::read(entry.value, "`supports`", &keys, false, &mut self.errors)?;
        let mut flag = |key| self.parse_scalar(raw.get(key)?, units::boolean);
        let (delete, remove) = (flag("delete"), flag("remove"));
        let sizes = raw
            .get("bytes")
            .and_then(|entry| self.parse_scalar(entry, units::value_range));
        Some(Support {
            delete,
            remove,
            bytes: sizes.map(|(_, max)| max),
        })
    }
}
