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
mod selection;
#[cfg(test)]
mod tests;
mod unwind;

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::ops::Range;

use crate::abi::arch::{self, Opcode};
use crate::code::{CatalogEntry, Frame, Origin};
use dwarf::Dwarf;
use elf::Elf;
use go::LineTable;
pub use names::{closest, matching};
use origin::Origins;
pub use selection::{LIST_SEPARATOR, with_inlined};
pub use unwind::unwind_ranges;

/// A file is held in memory.
const MAX_BYTES: u64 = 1 << 30;
const MAX_FUNCTIONS: usize = 1_000_000;

#[derive(Default)]
pub struct Function {
    pub name: String,
    /// A package, module or namespace.
    unit: String,
    /// The name of the source file, which the symbol table has for static functions and clones. Otherwise empty.
    source: String,
    /// Tells apart the functions of one name: those of different translation units, and Rust's closures, which have no numbers.
    scope: u64,
    /// By its name. `None` if that is reserved for the toolchain, which some programs ignore.
    origin: Option<Origin>,
    is_go: bool,
    /// Whether the compiler derived all its bodies from another function, as with `.isra.0`.
    is_clone: bool,
    /// Generic and cloned functions have several.
    bodies: Vec<Range<u64>>,
    /// The starts of the bodies that another body calls to do the work: GCC's `.part.0`, Go's shaped instances, and a destructor
    /// that does not free its object.
    inner_starts: Vec<u64>,
}

/// All addresses are those of the file, before relocation.
pub struct Symbols {
    elf: Elf,
    go: Option<LineTable>,
    dwarf: OnceCell<Option<Dwarf>>,
    inlined: OnceCell<BTreeMap<String, u64>>,
    /// The sites in the inlined instances of each name that a plan has used.
    inlined_sites: RefCell<BTreeMap<String, Vec<u64>>>,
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
        let mut functions = elf.functions();
        if let Some(table) = &go {
            functions.retain(|function| !table.covers(function.bodies[0].start));
            functions.extend(table.functions(&elf));
        }
        if functions.len() > MAX_FUNCTIONS {
            return Err(format!("it has more than {MAX_FUNCTIONS} functions"));
        }
        functions.retain(|it| elf.code(&it.bodies[0]).is_some_and(|code| !code.is_empty()));
        functions.sort_by(|one, other| {
            (one.key(), one.bodies[0].start).cmp(&(other.key(), other.bodies[0].start))
        });
        functions.dedup_by(|next, kept| {
            let is_same = next.key() == kept.key();
            if is_same && kept.bodies.last() != next.bodies.last() {
                kept.bodies.append(&mut next.bodies);
                kept.inner_starts.append(&mut next.inner_starts);
                kept.is_clone &= next.is_clone;
            }
            is_same
        });
        let (origins, mut starts) = (Origins::new(&elf, name), BTreeMap::<_, Vec<_>>::new());
        for (index, function) in functions.iter_mut().enumerate() {
            function.origin = origins.by_name(&function.name, &function.unit, function.is_go);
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
            inlined_sites: RefCell::default(),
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

    /// The bytes that a breakpoint replaces. `None` for an instruction that cannot have one.
    pub fn opcode(&self, address: u64) -> Option<Opcode> {
        arch::opcode(self.elf.bytes_from(address)?)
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

    /// A function's name, with the position of its first instruction.
    fn definition(&self, function: &Function) -> Frame {
        Frame {
            function: function.name.clone(),
            ..self
                .frames(function.bodies[0].start)
                .pop()
                .unwrap_or_default()
        }
    }

    /// The origin of a function, as far as it is known without reading the debug information for every function.
    pub fn origin(&self, function: usize) -> Origin {
        let function = &self.functions[function];
        function.origin.unwrap_or_else(|| {
            let file = self.definition(function).file;
            file.map_or(Origin::Standard, |file| origin::by_file(&file))
        })
    }

    /// Whether it has code that Go's line table does not describe, apart from the toolchain's.
    fn has_native_code(&self) -> bool {
        let is_native =
            |function: &Function| !function.is_go && function.origin != Some(Origin::Standard);
        self.functions.iter().any(is_native)
    }

    fn is_go(&self, address: u64) -> bool {
        self.go.as_ref().is_some_and(|table| table.covers(address))
    }

    /// Whether the code at an address belongs to several functions.
    pub fn is_shared(&self, address: u64) -> bool {
        self.starts
            .range(..=address)
            .next_back()
            .is_some_and(|it| it.1.len() > 1)
    }

    fn index_at(&self, address: u64) -> Option<usize> {
        let index = self.starts.range(..=address).next_back()?.1[0];
        let mut bodies = self.functions[index].bodies.iter();
        bodies.any(|body| body.contains(&address)).then_some(index)
    }

    fn function_at(&self, address: u64) -> Option<&Function> {
        self.index_at(address).map(|index| &self.functions[index])
    }

    fn dwarf(&self) -> Option<&Dwarf> {
        let load =
            || (self.go.is_none() || self.has_native_code()).then(|| Dwarf::load(&self.elf))?;
        self.dwarf.get_or_init(load).as_ref()
    }

    /// The functions at an address: the inlined ones from the innermost, and last the one that contains them.
    pub fn frames(&self, address: u64) -> Vec<Frame> {
        if let Some(table) = &self.go
            && table.covers(address)
        {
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
    fn key(&self) -> (&str, u64) {
        (&self.name, self.scope)
    }

    /// Whether its name stands for all closures of a Rust function.
    fn is_unnumbered_closure(&self) -> bool {
        self.name.ends_with("{{closure}}")
    }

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
