//! The catalog of an executable: every function with its source location, including those that exist only inlined.

use std::collections::{BTreeMap, BTreeSet};

use super::{Symbols, names, origin};
use crate::code::{CatalogEntry, Frame, Origin};

impl Symbols {
    /// The functions that were inlined somewhere, each with the address of one instance.
    pub fn inlined(&self) -> &BTreeMap<String, u64> {
        self.inlined.get_or_init(|| match &self.go {
            Some(table) => table.inlined(&self.elf),
            None => self.dwarf().map(|it| it.inlined()).unwrap_or_default(),
        })
    }

    /// Its first entries are those of [`Symbols::functions`].
    pub fn catalog(&self) -> &[CatalogEntry] {
        self.catalog.get_or_init(|| self.read_catalog())
    }

    fn read_catalog(&self) -> Vec<CatalogEntry> {
        let inlined = self.inlined();
        let referenced = self.go.is_none().then(|| self.referenced_starts());
        let mut catalog = Vec::new();
        for (index, function) in self.functions.iter().enumerate() {
            let located = (function.origin != Origin::Standard)
                .then(|| self.frames(function.bodies[0].start).pop());
            let definition = Frame {
                function: function.name.clone(),
                ..located.flatten().unwrap_or_default()
            };
            // Without debug information, only the lack of any reference hints at inlining.
            let is_unreferenced = definition.file.is_none()
                && referenced
                    .as_ref()
                    .is_some_and(|all| !function.bodies.iter().any(|it| all.contains(&it.start)));
            let is_folded = self
                .own_starts(index)
                .filter(|it| self.opcode(*it).is_some())
                .count()
                < function.bodies.len();
            // DWARF has only the plain name of a C++ function with internal linkage.
            let is_inlined = inlined.contains_key(&function.name)
                || (self.go.is_none()
                    && function
                        .name
                        .split_once('(')
                        .is_some_and(|(plain, _)| inlined.contains_key(plain)));
            catalog.push(self.catalog_entry(
                definition,
                &function.unit,
                function.origin,
                is_inlined || is_unreferenced || is_folded,
            ));
        }
        let names = BTreeSet::from_iter(self.names());
        for (name, address) in inlined.iter().filter(|it| !names.contains(it.0.as_str())) {
            let unit = if self.go.is_some() {
                names::package(name).to_owned()
            } else {
                names::namespace(name)
            };
            let origin = self.origins.by_name(name, &unit);
            if origin != Origin::Standard
                && let Some(frame) = self
                    .frames(*address)
                    .into_iter()
                    .find(|it| it.function == *name)
            {
                catalog.push(self.catalog_entry(frame, &unit, origin, true));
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

    fn catalog_entry(
        &self,
        definition: Frame,
        unit: &str,
        origin: Origin,
        may_run_unseen: bool,
    ) -> CatalogEntry {
        let file = definition.file.as_deref().filter(|_| self.go.is_none());
        CatalogEntry {
            unit: file.unwrap_or(unit).to_owned(),
            origin: file.map_or(origin, |file| origin::by_file(origin, file)),
            definition,
            may_run_unseen,
        }
    }
}
