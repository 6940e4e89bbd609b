//! Lowers `supports`: what a search may ask of the system and its client.

use crate::plan::raw::RawEntry;
use crate::plan::reader::Reader;
use crate::system::Support;
use crate::units;

/// `{delete: true, remove: true, bytes: 256KiB}`
pub(super) fn read_support(reader: &mut Reader, entry: Option<RawEntry>) -> Option<Support> {
    let keys = ["delete", "remove", "bytes"];
    let raw = reader.key_map(entry?.value, "`supports`", &keys)?;
    let mut flag = |key| reader.parse_scalar(raw.get(key)?, units::boolean);
    let (delete, remove) = (flag("delete"), flag("remove"));
    let sizes = reader.parse_scalar(raw.get("bytes"), units::value_range);
    Some(Support {
        delete,
        remove,
        bytes: sizes.map(|(_, max)| max),
    })
}
