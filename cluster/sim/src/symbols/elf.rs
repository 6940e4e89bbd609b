//! The sections, symbols and relocations of an ELF file.

use std::collections::BTreeMap;
use std::ops::Range;

use object::read::elf::ElfFile64;
use object::{
    LittleEndian, Object, ObjectSection, ObjectSegment, ObjectSymbol, ObjectSymbolTable,
    RelocationTarget, SectionKind, SymbolKind,
};

use super::{Function, MAX_FUNCTIONS, names};

const C_EXTENSIONS: [&str; 5] = [".c", ".cc", ".cpp", ".cxx", ".C"];

pub struct Elf {
    pub data: Vec<u8>,
    pub entry_point: u64,
    /// The address and the file offsets of each loaded segment.
    segments: Vec<(u64, Range<u64>)>,
    sections: Vec<Section>,
    /// The pointers that the dynamic linker fills in, by their address: to this file, and to symbols.
    pub pointers: BTreeMap<u64, u64>,
    pub imports: BTreeMap<u64, String>,
}

struct Section {
    name: String,
    addresses: Range<u64>,
    kind: SectionKind,
}

impl Elf {
    pub fn parse(data: Vec<u8>) -> object::Result<Elf> {
        let file = ElfFile64::<LittleEndian>::parse(&*data)?;
        let span = |(start, length): (u64, u64)| start..start.saturating_add(length);
        let (mut pointers, mut imports) = (BTreeMap::new(), BTreeMap::new());
        for (address, relocation) in file.dynamic_relocations().into_iter().flatten() {
            match (relocation.target(), file.dynamic_symbol_table()) {
                (RelocationTarget::Symbol(index), Some(table)) => {
                    _ = imports.insert(address, table.symbol_by_index(index)?.name()?.to_owned())
                }
                _ => _ = pointers.insert(address, relocation.addend() as u64),
            }
        }
        Ok(Elf {
            entry_point: file.entry(),
            segments: file
                .segments()
                .map(|it| (it.address(), span(it.file_range())))
                .collect(),
            sections: file
                .sections()
                .map(|it| Section {
                    name: it.name().unwrap_or_default().to_owned(),
                    addresses: span((it.address(), it.size())),
                    kind: it.kind(),
                })
                .collect(),
            pointers,
            imports,
            data,
        })
    }

    pub fn file(&self) -> ElfFile64<'_, LittleEndian> {
        ElfFile64::parse(&*self.data).expect("it was parsed before")
    }

    pub fn is_go(&self) -> bool {
        self.section(".go.buildinfo")
            .or(self.section(".gopclntab"))
            .is_some()
    }

    pub fn section(&self, name: &str) -> Option<&Range<u64>> {
        self.sections
            .iter()
            .find(|it| it.name == name)
            .map(|it| &it.addresses)
    }

    /// The address and the contents of a loaded section.
    pub fn contents(&self, name: &str) -> Option<(u64, &[u8])> {
        let addresses = self.section(name)?;
        Some((addresses.start, self.bytes(addresses)?))
    }

    /// The bytes from an address to the end of its segment.
    pub fn bytes_from(&self, address: u64) -> Option<&[u8]> {
        self.segments.iter().find_map(|(start, offsets)| {
            let segment = self
                .data
                .get(offsets.start as usize..offsets.end as usize)?;
            segment
                .get(address.checked_sub(*start)? as usize..)
                .filter(|rest| !rest.is_empty())
        })
    }

    fn bytes(&self, addresses: &Range<u64>) -> Option<&[u8]> {
        self.bytes_from(addresses.start)?
            .get(..addresses.end.checked_sub(addresses.start)? as usize)
    }

    pub fn code_sections(&self) -> impl Iterator<Item = &Range<u64>> {
        self.sections
            .iter()
            .filter(|it| it.kind == SectionKind::Text)
            .map(|it| &it.addresses)
    }

    /// `None` unless the addresses lie in a section of code.
    pub fn code(&self, addresses: &Range<u64>) -> Option<&[u8]> {
        self.code_sections()
            .find(|it| it.start <= addresses.start && addresses.end <= it.end)
            .and_then(|_| self.bytes(addresses))
    }

    pub fn address_of_offset(&self, offset: u64) -> Option<u64> {
        let (address, offsets) = self.segments.iter().find(|it| it.1.contains(&offset))?;
        address.checked_add(offset - offsets.start)
    }

    pub fn u32_at(&self, address: u64) -> Option<u32> {
        Some(u32::from_le_bytes(
            *self.bytes_from(address)?.first_chunk()?,
        ))
    }

    /// A word after relocation.
    pub fn word_at(&self, address: u64) -> Option<u64> {
        self.pointers.get(&address).copied().or_else(|| {
            Some(u64::from_le_bytes(
                *self.bytes_from(address)?.first_chunk()?,
            ))
        })
    }

    /// The address and the value of everything in the data that may be a pointer.
    pub fn data_words(&self) -> impl Iterator<Item = (u64, u64)> {
        let sections = [
            ".go.module",
            ".noptrdata",
            ".data",
            ".data.rel.ro",
            ".rodata",
            ".got",
            ".init_array",
            ".fini_array",
        ]
        .into_iter()
        .filter_map(|name| self.contents(name));
        let words = sections.flat_map(|(start, bytes)| {
            bytes
                .as_chunks()
                .0
                .iter()
                .zip(0..)
                .map(move |(word, index)| (start + 8 * index, u64::from_le_bytes(*word)))
        });
        self.pointers
            .iter()
            .map(|(at, value)| (*at, *value))
            .chain(words)
    }

    /// One function for each symbol. A breakpoint inside an instruction would corrupt it, so the unwind tables must agree.
    pub fn functions(&self) -> Vec<Function> {
        let (file, unwound) = (self.file(), self.unwind_ranges());
        let symbols = if self.section(".symtab").is_some() {
            file.symbols()
        } else {
            file.dynamic_symbols()
        };
        let (mut source, mut units) = ("", 0);
        let functions = symbols.filter_map(|symbol| {
            let (raw, start) = (symbol.name().ok()?, symbol.address());
            if symbol.kind() == SymbolKind::File {
                (source, units) = (raw, units + 1);
            }
            let unnumbered = raw.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
            let limit = match unwound.range(..=start).next_back() {
                _ if symbol.kind() != SymbolKind::Text
                    || raw.is_empty()
                    || unnumbered.ends_with(".cold") =>
                {
                    return None;
                }
                Some((&first, &end)) if start < end => (first == start).then_some(end)?,
                _ => u64::MAX,
            };
            let (name, body) = (
                names::demangle(raw),
                start..start.checked_add(symbol.size())?.min(limit),
            );
            let is_c = C_EXTENSIONS.iter().any(|end| source.ends_with(end));
            let is_static = symbol.is_local() && is_c;
            let is_inner = raw.contains(".part.") || (name.contains("::~") && !raw.contains("D0E"));
            let mut function = Function {
                unit: names::namespace(&name),
                name,
                source: String::from_iter(is_static.then_some(source)),
                scope: if is_static { units } else { 0 },
                is_clone: raw.contains('.'),
                inner_starts: Vec::from_iter(is_inner.then_some(start)),
                bodies: vec![body],
                ..Function::default()
            };
            // Link-time optimization loses the translation units.
            if function.is_unnumbered_closure() || raw.contains(".lto_priv.") {
                function.scope = start;
            }
            Some(function)
        });
        functions.take(MAX_FUNCTIONS + 1).collect()
    }
}
