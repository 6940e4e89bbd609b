//! The catalog of an executable: every function with its source location, including those that exist only inlined.

use std::collections::{BTreeMap, BTreeSet};

use super::{Symbols, names, origin};
use crate::code::{CatalogEntry, Frame, Origin};

impl Symbols {
    /// The functions that were inlined somewhere, each with the address of one instance.
    pub fn inlined(&self) -> &BTreeMap<String, u64> {
        self.inlined.get_or_init(|| {
            let is_native = |address| !self.is_go(address);
            let native = self.dwarf().map(|dwarf| dwarf.inlined(&is_native));
            let go = self.go.as_ref().map(|table| table.inlined(&self.elf));
            native.into_iter().chain(go).flatten().collect()
        })
    }

    /// Its first entries are those of [`Symbols::functions`].
    pub fn catalog(&self) -> &[CatalogEntry] {
        self.catalog.get_or_init(|| self.read_catalog())
    }

    /// The starts of the functions whose lines also occur in another function. Split debug information has no other sign of inlining.
    fn inlined_by_lines(&self) -> BTreeSet<u64> {
        let Some(dwarf) = self.dwarf().filter(|dwarf| dwarf.is_split()) else {
            return BTreeSet::new();
        };
        let (mut definitions, mut users) = (BTreeMap::new(), BTreeMap::<_, BTreeSet<u64>>::new());
        for (address, file, line) in dwarf.lines() {
            if let Some(function) = self.function_at(address) {
                let start = function.bodies[0].start;
                definitions
                    .entry(start)
                    .or_insert_with(|| self.definition(function));
                users.entry((file, line)).or_default().insert(start);
            }
        }
        // A line may belong to any of its users that begins above it.
        let shared = users.into_iter().filter(|(_, starts)| starts.len() > 1);
        let definitions = &definitions;
        let owners = shared.flat_map(|((file, line), starts)| {
            starts.into_iter().filter(move |start| {
                definitions[start].file.as_ref() == Some(&file)
                    && definitions[start].line <= Some(line)
            })
        });
        owners.collect()
    }

    fn read_catalog(&self) -> Vec<CatalogEntry> {
        let (inlined, inlined_by_lines) = (self.inlined(), self.inlined_by_lines());
        let referenced = self.has_native_code().then(|| self.referenced_starts());
        let (mut catalog, mut names) = (
            Vec::new(),
            BTreeSet::from_iter(self.names().map(str::to_owned)),
        );
        for (index, function) in self.functions.iter().enumerate() {
            let (start, origin) = (function.bodies[0].start, self.origin(index));
            let unit = if function.source.is_empty() {
                &function.unit
            } else {
                &function.source
            };
            if origin == Origin::Standard {
                let definition = Frame {
                    function: function.name.clone(),
                    ..Frame::default()
                };
                catalog.push(self.catalog_entry(definition, start, unit, origin));
                continue;
            }
            let mut entry = self.catalog_entry(self.definition(function), start, unit, origin);
            // Without debug information, only the lack of any reference hints at inlining.
            let is_unreferenced = entry.definition.file.is_none()
                && referenced.as_ref().is_some_and(|all| {
                    !function.bodies.iter().any(|body| all.contains(&body.start))
                });
            let observable = self
                .own_starts(index)
                .filter(|start| self.opcode(*start).is_some());
            // DWARF has only the plain name of a C++ function with internal linkage.
            let dwarf = self.dwarf().filter(|_| !function.is_go);
            let dwarf_name = dwarf.and_then(|dwarf| Some(dwarf.frames(start)?.pop()?.function));
            let dwarf_name = dwarf_name.filter(|name| !name.is_empty());
            entry.may_run_unseen = is_unreferenced
                || observable.count() < function.bodies.len()
                || inlined_by_lines.contains(&start)
                || inlined.contains_key(dwarf_name.as_ref().unwrap_or(&function.name));
            names.extend(dwarf_name);
            catalog.push(entry);
        }
        for (name, &address) in inlined.iter().filter(|(name, _)| !names.contains(*name)) {
            let is_go = self.is_go(address);
            let unit = if is_go {
                names::package(name).to_owned()
            } else {
                names::namespace(name)
            };
            let origin = self
                .origins
                .by_name(name, &unit, is_go)
                .unwrap_or(Origin::Own);
            if origin != Origin::Standard
                && let Some(frame) = self
                    .frames(address)
                    .into_iter()
                    .find(|frame| frame.function == *name)
            {
                catalog.push(self.catalog_entry(frame, address, &unit, origin));
            }
        }
        // Static libraries rarely have debug information.
        if catalog
            .iter()
            .any(|it| it.origin == Origin::Own && it.definition.file.is_some())
        {
            catalog
                .iter_mut()
                .filter(|it| it.origin == Origin::Own && it.definition.file.is_none())
                .for_each(|it| it.origin = Origin::Dependency);
        }
        catalog
    }

    /// The entry of a function that may run unseen. `origin` follows from its name.
    fn catalog_entry(
        &self,
        definition: Frame,
        address: u64,
        unit: &str,
        origin: Origin,
    ) -> CatalogEntry {
        let file = definition.file.as_deref().filter(|_| !self.is_go(address));
        CatalogEntry {
            unit: file.unwrap_or(unit).to_owned(),
            origin: file.map_or(origin, origin::by_file),
            definition,
            selector: None,
            may_run_unseen: true,
        }
    }
}
