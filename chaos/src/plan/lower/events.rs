//! Lowers a plan's `events`, `require` and `forbid`, which add to those of its description.

use crate::plan::description::read_events;
use crate::plan::error::SourceSpan;
use crate::plan::raw::{RawEntry, RawPlan};
use crate::plan::reader::Reader;
use crate::plan::yaml::Content;
use crate::plan::{PlanEvents, Requirement};
use crate::system::System;

pub(super) fn plan_events(
    reader: &mut Reader,
    raw: &RawPlan,
    system: Option<&System>,
    plain_disk: Option<SourceSpan>,
) -> PlanEvents {
    let Some(description) = system.and_then(System::description) else {
        return PlanEvents::default();
    };
    let inherited = description.events.clone();
    let is_waiver = |entry: RawEntry| entry.value.content == Content::List(Vec::new());
    let is_waived = raw.require.is_some_and(is_waiver);
    let [require, forbid] =
        [raw.require, raw.forbid].map(|list| list.filter(|entry| !is_waiver(*entry)));
    PlanEvents {
        own: read_events(reader, raw.events, require, forbid, &inherited, plain_disk),
        allows_all: raw.forbid.is_some_and(is_waiver),
        requirement: if is_waived {
            Requirement::Waived
        } else {
            Requirement::Run
        },
    }
}
