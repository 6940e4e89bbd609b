//! Unwinds one stack frame: by `.eh_frame`, or in Go by the frame pointer.

use std::collections::BTreeMap;

use gimli::{
    BaseAddresses, CfaRule, CieOrFde, EhFrame, EhFrameHdr, EndianSlice, LittleEndian, RegisterRule,
    UnwindContext, UnwindSection, X86_64,
};

use super::Symbols;
use super::elf::Elf;

/// Reads a word of the stack.
type Memory<'a> = &'a dyn Fn(u64) -> Option<u64>;

#[derive(Debug, Clone, Copy)]
pub struct Registers {
    pub rip: u64,
    pub rsp: u64,
    pub rbp: u64,
}

impl Registers {
    /// The caller of a function that has pushed nothing.
    pub fn before_call(self, memory: Memory) -> Option<Registers> {
        Some(Registers {
            rip: memory(self.rsp)?,
            rsp: self.rsp + 8,
            ..self
        })
    }
}

impl Elf {
    fn unwind_table(&self) -> Option<(EhFrame<EndianSlice<'_, LittleEndian>>, BaseAddresses)> {
        let (address, bytes) = self.contents(".eh_frame")?;
        Some((
            EhFrame::new(bytes, LittleEndian),
            BaseAddresses::default().set_eh_frame(address),
        ))
    }

    /// The start and the end of the code of each unwind entry.
    pub fn unwind_ranges(&self) -> BTreeMap<u64, u64> {
        let Some((table, bases)) = self.unwind_table() else {
            return BTreeMap::new();
        };
        let mut entries = table.entries(&bases);
        let entries = std::iter::from_fn(|| entries.next().ok()?).filter_map(|entry| match entry {
            CieOrFde::Fde(partial) => partial.parse(EhFrame::cie_from_offset).ok(),
            CieOrFde::Cie(_) => None,
        });
        entries
            .map(|it| (it.initial_address(), it.end_address()))
            .collect()
    }
}

impl Symbols {
    /// The registers of the caller of the code at `address`.
    pub fn caller(&self, address: u64, registers: Registers, memory: Memory) -> Option<Registers> {
        match self
            .go
            .as_ref()
            .and_then(|table| table.frame_size(&self.elf, address))
        {
            Some(0) => return registers.before_call(memory),
            // The frame pointer also leads back from the system stack, on which Go reads the clock.
            Some(_) => {
                return Registers {
                    rbp: memory(registers.rbp)?,
                    rsp: registers.rbp + 8,
                    ..registers
                }
                .before_call(memory);
            }
            None => {}
        }
        let (table, bases) = self.elf.unwind_table()?;
        let entry = match self.elf.contents(".eh_frame_hdr") {
            Some((start, index)) => {
                let bases = bases.clone().set_eh_frame_hdr(start);
                EhFrameHdr::new(index, LittleEndian)
                    .parse(&bases, 8)
                    .ok()?
                    .table()?
                    .fde_for_address(&table, &bases, address, EhFrame::cie_from_offset)
            }
            None => table.fde_for_address(&bases, address, EhFrame::cie_from_offset),
        };
        let mut context = UnwindContext::new();
        let row = entry
            .ok()?
            .unwind_info_for_address(&table, &bases, &mut context, address)
            .ok()?;
        let rsp = match *row.cfa() {
            CfaRule::RegisterAndOffset {
                register: X86_64::RSP,
                offset,
            } => registers.rsp.checked_add_signed(offset)?,
            CfaRule::RegisterAndOffset {
                register: X86_64::RBP,
                offset,
            } => registers.rbp.checked_add_signed(offset)?,
            _ => return None,
        };
        let saved = |register| match row.register(register) {
            RegisterRule::Offset(offset) => memory(rsp.checked_add_signed(offset)?),
            _ => None,
        };
        Some(Registers {
            rip: saved(X86_64::RA)?,
            rsp,
            rbp: saved(X86_64::RBP).unwrap_or(registers.rbp),
        })
    }
}
