//! Resolves the name that a plan gives a function, and finds the instructions at which its calls count.
//!
//! A function is its code. Several may have one name: static functions of different source files, which `wal.c:compact` tells
//! apart as in GDB, and copies of one function, such as a compiler's clones or the instances of a header's function.

use std::ops::Range;

use super::{Symbols, names};
use crate::code::Location;

/// Splits `wal.c:compact`. The file is empty for a function that has none.
fn split_file(wanted: &str) -> Option<(&str, &str)> {
    let (file, name) = wanted.split_once(':')?;
    let is_file = file.is_empty() || (file.contains('.') && !file.contains(['(', '<', '[', '{']));
    (is_file && !name.starts_with(':')).then_some((file, name))
}

/// Whether `end` consists of the last components of a path.
fn has_end(path: &str, end: &str) -> bool {
    path.strip_suffix(end)
        .is_some_and(|rest| rest.is_empty() || rest.ends_with('/'))
}

impl Symbols {
    /// The functions that a plan's name means.
    pub fn select(&self, wanted: &str) -> Vec<usize> {
        let (file, name) =
            split_file(wanted).map_or((None, wanted), |(file, name)| (Some(file), name));
        let named = names::matching(self.names(), name).into_iter();
        let is_in_file = |index: &usize| file.is_none_or(|file| has_end(&self.path(*index), file));
        named.map(|(index, _)| index).filter(is_in_file).collect()
    }

    /// The source file of a function, as far as it is known.
    fn path(&self, function: usize) -> String {
        let function = &self.functions[function];
        (self.definition(function).file).unwrap_or_else(|| function.source.clone())
    }

    /// The functions that have the name of this one.
    fn namesakes(&self, function: usize) -> Range<usize> {
        let name = &self.functions[function].name;
        self.functions.partition_point(|other| other.name < *name)
            ..self.functions.partition_point(|other| other.name <= *name)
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

    /// The name with the shortest end of its file's path that selects a function, if its name alone does not.
    pub fn selector(&self, function: usize) -> Option<String> {
        let others = self.namesakes(function);
        let others = others.filter(|&other| other != function && !self.are_copies(function, other));
        let others = Vec::from_iter(others.map(|other| self.path(other)));
        let path = (!others.is_empty()).then(|| self.path(function))?;
        let mut ends = path
            .rmatch_indices('/')
            .map(|(slash, _)| &path[slash + 1..]);
        let end = ends.find(|end| !others.iter().any(|other| has_end(other, end)));
        Some(format!(
            "{}:{}",
            end.unwrap_or(&path),
            self.functions[function].name
        ))
    }

    /// The instructions of a location, except in code that several functions share. The entry stands for the sites of a function
    /// that has none.
    pub fn addresses(&self, location: &Location) -> Vec<u64> {
        let functions = location.function().map(|name| self.select(name));
        let functions = functions.iter().flatten().copied();
        let mut found = Vec::new();
        if let Location::Site(_, wanted) = location {
            let sites = functions.clone().flat_map(|function| self.sites(function));
            let sites = sites.filter(|site| wanted.is_none_or(|number| number == site.number));
            found.extend(sites.map(|site| site.address));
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
