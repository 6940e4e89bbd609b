//! Source lines and inlined functions from DWARF.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use addr2line::Context;
use gimli::{EndianRcSlice, LittleEndian};
use object::{Object, ObjectSection};

use super::elf::Elf;
use super::{MAX_BYTES, names};
use crate::code::Frame;

type Reader = EndianRcSlice<LittleEndian>;

pub struct Dwarf {
    sections: Arc<gimli::Dwarf<Reader>>,
    context: Context<Reader>,
}

impl Dwarf {
    pub fn load(elf: &Elf) -> Option<Dwarf> {
        elf.section(".debug_info")?;
        let (file, mut room) = (elf.file(), MAX_BYTES);
        let mut contents = |name| {
            let data = file.section_by_name(name)?.compressed_data().ok()?;
            room = room.checked_sub(data.uncompressed_size)?;
            data.decompress().ok()
        };
        let sections = gimli::Dwarf::load(|id| {
            Ok::<_, ()>(Reader::new(
                Rc::from(contents(id.name()).unwrap_or_default()),
                LittleEndian,
            ))
        });
        let sections = Arc::from(sections.ok()?);
        Some(Dwarf {
            context: Context::from_arc_dwarf(Arc::clone(&sections)).ok()?,
            sections,
        })
    }

    pub fn frames(&self, address: u64) -> Option<Vec<Frame>> {
        let mut frames = self.context.find_frames(address).skip_all_loads().ok()?;
        let frames = std::iter::from_fn(|| frames.next().ok()?).map(|frame| Frame {
            function: frame
                .function
                .and_then(|it| Some(names::demangle(&it.raw_name().ok()?)))
                .unwrap_or_default(),
            file: frame
                .location
                .as_ref()
                .and_then(|it| it.file)
                .map(str::to_owned),
            line: frame.location.and_then(|it| it.line),
        });
        Some(frames.collect())
    }

    /// Whether the descriptions of some functions are in separate files. Only their line table is then here.
    pub fn is_split(&self) -> bool {
        self.units().any(|unit| unit.dwo_id.is_some())
    }

    /// The address, file and line of each row of the line tables.
    pub fn lines(&self) -> impl Iterator<Item = (u64, &str, u32)> {
        let rows = self
            .context
            .find_location_range(0, u64::MAX)
            .into_iter()
            .flatten();
        rows.filter_map(|(address, _, location)| Some((address, location.file?, location.line?)))
    }

    fn units(&self) -> impl Iterator<Item = gimli::Unit<Reader>> {
        let mut headers = self.sections.units();
        std::iter::from_fn(move || headers.next().ok()?)
            .flat_map(|header| self.sections.unit(header))
    }

    /// The functions that were inlined at the wanted addresses, each with the address of one instance.
    pub fn inlined(&self, is_wanted: &dyn Fn(u64) -> bool) -> BTreeMap<String, u64> {
        let mut found = BTreeMap::new();
        for unit in self.units() {
            let (mut entries, mut origins) = (unit.entries(), BTreeSet::new());
            while let Ok(Some((_, entry))) = entries.next_dfs() {
                if entry.tag() != gimli::DW_TAG_inlined_subroutine {
                    continue;
                }
                let first = self
                    .sections
                    .die_ranges(&unit, entry)
                    .and_then(|mut ranges| ranges.next());
                let Ok(Some(gimli::Range {
                    begin: address @ 1..,
                    ..
                })) = first
                else {
                    continue;
                };
                if !is_wanted(address)
                    || matches!(entry.attr_value(gimli::DW_AT_abstract_origin), Ok(Some(gimli::AttributeValue::UnitRef(origin))) if !origins.insert(origin))
                {
                    continue;
                }
                for frame in self.frames(address).into_iter().flatten().rev().skip(1) {
                    found.entry(frame.function).or_insert(address);
                }
            }
        }
        found
    }
}
