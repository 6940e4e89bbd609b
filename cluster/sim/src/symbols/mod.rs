//! The functions of an ELF file: their names, code, source lines and stack frames.
//!
//! Loading reads only the symbol table or Go's line table, because every run does it. DWARF is read on demand. Any part of
//! a file may be malformed.

mod catalog;
mod disassembly;
mod dwarf;
mod elf;
mod go;
mod names;
mod origin;
#[cfg(test)]
mod tests;
mod unwind;

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::ops::Range;

use crate::code::{CatalogEntry, Frame, Location, Origin};
use dwarf::Dwarf;
use elf::Elf;
use go::LineTable;
pub use names::{closest, matching};
use origin::Origins;
pub use unwind::Registers;

/// A file is held in memory.
const MAX_BYTES: u64 = 1 << 30;
const MAX_FUNCTIONS: usize = 1_000_000;

pub struct Function {
    pub name: String,
    /// A package, module or namespace, or the file of a static function.
    unit: String,
    pub origin: Origin,
    /// Generic and cloned functions have several.
    bodies: Vec<Range<u64>>,
}

/// All addresses are those of the file, before relocation.
pub struct Symbols {
    elf: Elf,
    go: Option<LineTable>,
    dwarf: OnceCell<Option<Dwarf>>,
    inlined: OnceCell<BTreeMap<String, u64>>,
    catalog: OnceCell<Vec<CatalogEntry>>,
    origins: Origins,
    /// In the order of their names.
    pub functions: Vec<Function>,
    /// The functions that begin at each address. Compilers fold identical functions.
    starts: BTreeMap<u64, Vec<usize>>,
}

impl Symbols {
    /// `name` is the file's name. An error completes the sentence "cannot read the file: …".
    pub fn read(mut file: File, name: &str) -> Result<Symbols, String> {
        let length = file
            .seek(SeekFrom::End(0))
            .map_err(|error| error.to_string())?;
        if length > MAX_BYTES {
            return Err(format!(
                "it is larger than {} GiB; use `strip --strip-debug`",
                MAX_BYTES >> 30
            ));
        }
        let mut data = vec![0; length as usize];
        file.rewind()
            .and_then(|()| file.read_exact(&mut data))
            .map_err(|error| error.to_string())?;
        Symbols::parse(data, name)
    }

    fn parse(data: Vec<u8>, name: &str) -> Result<Symbols, String> {
        let elf = Elf::parse(data).map_err(|error| format!("it is malformed ({error})"))?;
        let go = elf
            .is_go()
            .then(|| {
                LineTable::find(&elf).ok_or("its Go line table is malformed, or older than Go 1.16")
            })
            .transpose()?;
        let mut functions = match &go {
            Some(table) => table.functions(&elf),
            None => elf.functions(),
        };
        if functions.len() > MAX_FUNCTIONS {
            return Err(format!("it has more than {MAX_FUNCTIONS} functions"));
        }
        functions.retain(|it| elf.code(&it.bodies[0]).is_some_and(|code| !code.is_empty()));
        functions.sort_by(|one, other| {
            (&one.name, &one.unit, one.bodies[0].start).cmp(&(
                &other.name,
                &other.unit,
                other.bodies[0].start,
            ))
        });
        functions.dedup_by(|next, kept| {
            let is_same = (&next.name, &next.unit) == (&kept.name, &kept.unit);
            if is_same && kept.bodies.last() != next.bodies.last() {
                kept.bodies.append(&mut next.bodies);
            }
            is_same
        });
        let (origins, mut starts) = (Origins::new(&elf, name), BTreeMap::<_, Vec<_>>::new());
        for (index, function) in functions.iter_mut().enumerate() {
            function.origin = origins.by_name(&function.name, &function.unit);
            function
                .bodies
                .iter()
                .for_each(|body| starts.entry(body.start).or_default().push(index));
        }
        if let Some(table) = &go {
            table.mark_standard_closures(&elf, &mut functions);
        }
        Ok(Symbols {
            elf,
            go,
            dwarf: OnceCell::new(),
            inlined: OnceCell::new(),
            catalog: OnceCell::new(),
            origins,
            functions,
            starts,
        })
    }

    pub fn checksum(&self) -> u32 {
        crc32c::crc32c(&self.elf.data)
    }

    pub fn entry_point(&self) -> u64 {
        self.elf.entry_point
    }

    pub fn address_of_offset(&self, offset: u64) -> Option<u64> {
        self.elf.address_of_offset(offset)
    }

    /// Whether only the exported functions have names.
    pub fn is_stripped(&self) -> bool {
        self.go.is_none() && self.elf.section(".symtab").is_none()
    }

    /// The language runtime that this executable is, or starts.
    pub fn runtime(&self) -> Option<&'static str> {
        origin::runtime(&self.elf)
    }

    /// The byte that a breakpoint replaces. `None` for `INT3` and `SYSCALL`, and for the instructions that the supervisor replaces itself.
    pub fn opcode(&self, address: u64) -> Option<u8> {
        match self.elf.bytes_from(address)? {
            [] | [0xcc, ..] | [0x0f, 0x05, ..] | [0x0f, 0xc7, 0xf0..=0xff, ..] => None,
            [first, ..] => Some(*first),
        }
    }

    /// The starts of a function that no other function shares.
    pub fn own_starts(&self, function: usize) -> impl Iterator<Item = u64> {
        self.functions[function]
            .bodies
            .iter()
            .map(|it| it.start)
            .filter(|it| self.starts[it].len() == 1)
    }

    pub fn names(&self) -> impl Iterator<Item = &str> + Clone {
        self.functions.iter().map(|it| &*it.name)
    }

    /// The instructions of a location, except in code that several functions share.
    pub fn addresses(&self, location: &Location) -> Vec<u64> {
        let mut found = Vec::new();
        for (index, _) in location
            .function()
            .into_iter()
            .flat_map(|name| matching(self.names(), name))
        {
            match location {
                Location::Site(_, wanted) => found.extend(
                    self.sites(index)
                        .iter()
                        .filter(|it| wanted.is_none_or(|number| number == it.number))
                        .map(|it| it.address),
                ),
                _ => found.extend(self.entries(index)),
            }
        }
        found.retain(|&address| self.opcode(address).is_some() && !self.is_shared(address));
        found
    }

    /// Whether the code at an address belongs to several functions.
    pub fn is_shared(&self, address: u64) -> bool {
        self.starts
            .range(..=address)
            .next_back()
            .is_some_and(|it| it.1.len() > 1)
    }

    fn function_at(&self, address: u64) -> Option<&Function> {
        let function = &self.functions[self.starts.range(..=address).next_back()?.1[0]];
        function
            .bodies
            .iter()
            .any(|it| it.contains(&address))
            .then_some(function)
    }

    fn dwarf(&self) -> Option<&Dwarf> {
        self.dwarf.get_or_init(|| Dwarf::load(&self.elf)).as_ref()
    }

    /// The functions at an address: the inlined ones from the innermost, and last the one that contains them.
    pub fn frames(&self, address: u64) -> Vec<Frame> {
        if let Some(table) = &self.go {
            return table.frames(&self.elf, address).unwrap_or_default();
        }
        let mut frames = self
            .dwarf()
            .and_then(|it| it.frames(address))
            .unwrap_or_default();
        if let Some(function) = self.function_at(address) {
            let outermost = frames.pop().unwrap_or_default();
            frames.push(Frame {
                function: function.name.clone(),
                ..outermost
            });
        }
        frames.retain(|it| !it.function.is_empty());
        frames
    }
}

impl Function {
    /// Whether it is a function of the standard library into which compilers inline the body of a thread or a closure.
    pub fn wraps_closure(&self) -> bool {
        [
            "__rust_begin_short_backtrace",
            "vtable.shim",
            "shim:vtable",
            "::_M_run(",
            "::_M_invoke(",
        ]
        .iter()
        .any(|it| self.name.contains(it))
    }
}
