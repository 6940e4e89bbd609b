//! Resolves the name that a plan gives a function, and finds the instructions at which its calls count.
//!
//! A function is its code. Several may have one name: static functions of different source files, which `wal.c:compact` tells
//! apart as in GDB, and copies of one function, such as a compiler's clones or the instances of a header's function.

use std::collections::BTreeSet;
use std::ops::Range;

use super::{Symbols, names, origin};
use crate::code::{Frame, Location};

/// Separates the names of a list, whose sites all count.
pub const LIST_SEPARATOR: &str = " | ";

/// Splits `wal.c:compact`. The file is empty for a function that has none.
fn split_file(wanted: &str) -> (Option<&str>, &str) {
    let is_file = |file: &str| {
        file.is_empty() || (file.contains('.') && !file.contains(['(', '<', '[', '{']))
    };
    match wanted.split_once(':') {
        Some((file, name)) if is_file(file) && !name.starts_with(':') => (Some(file), name),
        _ => (None, wanted),
    }
}

/// A list of `wanted` and the program's own functions that were inlined at one of its sites. `stack` is that of a thread at the site.
pub fn with_inlined(stack: &[Frame], wanted: &str) -> String {
    let functions = stack.iter().map(|frame| frame.function.as_str());
    let found = names::matching(functions, split_file(wanted).1);
    let inlined = &stack[..found.first().map_or(0, |&(depth, _)| depth)];
    let is_own = |frame: &&Frame| {
        (frame.file.as_ref()).is_some_and(|file| origin::is_own(&frame.function, file))
    };
    let own = inlined.iter().rev().filter(is_own);
    let names = own.map(|frame| frame.function.as_str());
    Vec::from_iter([wanted].into_iter().chain(names)).join(LIST_SEPARATOR)
}

/// Whether `end` consists of the last components of a path.
fn has_end(path: &str, end: &str) -> bool {
    path.strip_suffix(end)
        .is_some_and(|rest| rest.is_empty() || rest.ends_with('/'))
}

impl Symbols {
    /// The functions that a plan's name means.
    pub fn select(&self, wanted: &str) -> Vec<usize> {
        let (file, name) = split_file(wanted);
        let named = names::matching(self.names(), name).into_iter();
        let is_in_file = |index: &usize| file.is_none_or(|file| has_end(&self.path(*index), file));
        named.map(|(index, _)| index).filter(is_in_file).collect()
    }

    /// The source file of a function, as far as it is known.
    fn path(&self, function: usize) -> String {
        let function = &self.functions[function];
        (self.definition(function).file).unwrap_or_else(|| function.source.clone())
    }

    /// The functions that have a name.
    pub(super) fn namesakes(&self, name: &str) -> Range<usize> {
        self.functions.partition_point(|other| *other.name < *name)
            ..self.functions.partition_point(|other| *other.name <= *name)
    }

    /// Whether two functions of one name have the same definition. Without debug information, only their code can tell.
    fn are_copies(&self, one: usize, other: usize) -> bool {
        let [one, other] = [one, other].map(|index| &self.functions[index]);
        let length = |body: &Range<u64>| body.end - body.start;
        match self.definition(one).file.zip(self.definition(other).file) {
            Some((file, other_file)) => file == other_file,
            None if one.is_clone || other.is_clone => {
                one.source.is_empty() || other.source.is_empty()
            }
            None => length(&one.bodies[0]) == length(&other.bodies[0]),
        }
    }

    /// The name with the shortest end of its file's path that selects a function, if its name alone does not. `companions`
    /// are the other executables of its release.
    pub fn selector(&self, function: usize, companions: &[&Symbols]) -> Option<String> {
        let name = &self.functions[function].name;
        let is_closure = self.functions[function].is_unnumbered_closure();
        let others = self.namesakes(name).filter(|_| !is_closure);
        let others = others.filter(|&other| other != function && !self.are_copies(function, other));
        let mut others = Vec::from_iter(others.map(|other| self.path(other)));
        for companion in companions {
            for other in &companion.functions[companion.namesakes(name)] {
                let own = self.definition(&self.functions[function]).file;
                let files = own.zip(companion.definition(other).file);
                others.extend(
                    files
                        .filter(|(own, file)| own != file)
                        .map(|(_, file)| file),
                );
            }
        }
        let path = (!others.is_empty()).then(|| self.path(function))?;
        let mut ends = path
            .rmatch_indices('/')
            .map(|(slash, _)| &path[slash + 1..]);
        let end = ends.find(|end| !others.iter().any(|other| has_end(other, end)));
        Some(format!("{}:{name}", end.unwrap_or(&path)))
    }

    /// The sites in the instances of a function that were inlined into others. An edit can change where that happens.
    fn inlined_sites(&self, wanted: &str) -> Vec<u64> {
        let mut known = self.inlined_sites.borrow_mut();
        let sites = known.entry(wanted.to_owned());
        sites
            .or_insert_with(|| self.find_inlined_sites(wanted))
            .clone()
    }

    fn find_inlined_sites(&self, wanted: &str) -> Vec<u64> {
        let (file, name) = split_file(wanted);
        let mut sites = Vec::new();
        let inlined = self.inlined().keys().map(String::as_str);
        let mut found = Vec::from_iter(
            names::matching(inlined.clone(), name)
                .iter()
                .map(|found| found.1),
        );
        if found.is_empty() {
            found.extend(inlined.filter(|plain| names::is_plain_form(plain, name)));
        }
        for name in found {
            let go = self.go.iter().map(|table| table.instances(&self.elf, name));
            let instances = go.chain(self.dwarf().map(|dwarf| dwarf.instances(name)));
            let callers = instances
                .flatten()
                .filter_map(|address| self.index_at(address));
            let is_wanted = |frame: &Frame| {
                let path = frame.file.as_deref().unwrap_or_default();
                frame.function == name && file.is_none_or(|file| has_end(path, file))
            };
            for caller in BTreeSet::from_iter(callers) {
                let addresses = self
                    .site_instructions(caller)
                    .into_iter()
                    .map(|site| site.0);
                sites.extend(addresses.filter(|&site| self.frames(site).iter().any(is_wanted)));
            }
        }
        sites
    }

    /// The instructions of a location, except in code that several functions share. The entry stands for the sites of a function
    /// that has none.
    pub fn addresses(&self, location: &Location) -> Vec<u64> {
        let names = location.function().into_iter();
        let names = names.flat_map(|list| list.split(LIST_SEPARATOR));
        let functions = Vec::from_iter(names.clone().flat_map(|name| self.select(name)));
        let functions = functions.iter().copied();
        let mut found = Vec::new();
        if let Location::Site(_, wanted) = location {
            let sites = functions.clone().flat_map(|function| self.sites(function));
            let sites = sites.filter(|site| wanted.is_none_or(|number| number == site.number));
            found.extend(sites.map(|site| site.address));
        }
        if let Location::Site(_, None) = location {
            found.extend(names.flat_map(|name| self.inlined_sites(name)));
        }
        if found.is_empty() && !matches!(location, Location::Site(_, Some(_))) {
            found.extend(functions.flat_map(|function| self.entries(function)));
        }
        found.retain(|&address| self.opcode(address).is_some() && !self.is_shared(address));
        found
    }

    /// The branches by which one call of a function goes on in another of its bodies, and so passes a second entry.
    pub fn continuations(&self, location: &Location) -> Vec<u64> {
        let Location::Entry(name) = location else {
            return Vec::new();
        };
        let functions = Vec::from_iter(
            self.select(name)
                .into_iter()
                .map(|index| &self.functions[index]),
        );
        let is_inner = |start| {
            functions
                .iter()
                .any(|function| function.inner_starts.contains(&start))
        };
        let bodies = functions.iter().flat_map(|function| &function.bodies);
        let outer = bodies.filter(|body| !is_inner(body.start) && !self.is_shared(body.start));
        outer
            .flat_map(|body| self.branches(body, &is_inner))
            .collect()
    }
}
