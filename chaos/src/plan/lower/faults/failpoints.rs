//! Lowers the parts of a fault that only failpoints have.

use crate::fault::NodeSelector;
use crate::plan::raw::{RawEntry, RawFault};
use crate::plan::reader::Reader;
use crate::plan::{Failpoint, Fault};

/// Each counted hit stops the thread twice.
pub(super) const MAX_HITS: u64 = 1_000_000;

pub(super) fn function_failpoint(
    reader: &mut Reader,
    function: RawEntry,
    site: Option<RawEntry>,
) -> Option<Failpoint> {
    let name = reader.text(function)?.trim().to_owned();
    Some(match site {
        None => Failpoint::Entry(name),
        Some(site) if site.value.text() == Some("any") => Failpoint::Site(name, None),
        Some(site) => Failpoint::Site(name, Some(reader.whole_number(site, 1, MAX_HITS)? as u32)),
    })
}

/// `kind` is the entry of the fault's kind.
pub(super) fn check_failpoint_use(
    reader: &mut Reader,
    raw: &RawFault,
    kind: &RawEntry,
    fault: &Fault,
) {
    if let (Some(every), Some(_)) = (raw.every, fault.failpoint()) {
        let message = "`every` cannot be combined with a failpoint";
        let help = "with `times` alone, the failpoint is armed again after each heal";
        reader.error(every.key.span, message, help);
    }
    let is_complete = fault.failpoint().is_some()
        && fault.lasts.is_some()
        && fault.spec.nodes() == Some(&NodeSelector::Trigger);
    if fault.is_stall() && !is_complete {
        reader.error(kind.key.span, "`stall` needs a failpoint, `trigger()` and `for`", "write {when: {calls: {any: FUNCTION}}, stall: trigger(), for: 300ms}, or use `pause` for a whole server");
    }
}
