//! Finds instructions in a function: its entry, its sites, and its references to other functions.
//!
//! Optimizers inline most short functions, so the window of a race often contains no entry. It ends at a lock or another
//! synchronizing operation, though, unless the program has a data race (Musuvathi and Qadeer, "Iterative Context Bounding", 2007).

use std::collections::BTreeSet;
use std::ops::Range;

use super::Symbols;
use crate::abi::arch::{self, ABI, Instruction, Kind, Target};

/// Parts of the names of functions that synchronize.
const SYNCHRONIZING: [&str; 14] = [
    ").Lock",
    ").RLock",
    "_lock",
    "_rdlock",
    "_wrlock",
    "::lock",
    "Acquire",
    "chansend",
    "selectgo",
    "closechan",
    "::send",
    "cond_signal",
    "cond_broadcast",
    // The helpers of outline atomics.
    "__aarch64_",
];
/// Parts of the names of functions whose calls depend on the state of the language's runtime or on contention.
const INCIDENTAL: [&str; 8] = [
    "runtime.morestack",
    "gcWriteBarrier",
    "runtime.wb",
    "runtime.duff",
    "panic",
    "lockSlow",
    "_contended",
    "__stack_chk",
];

pub struct Site {
    pub number: u32,
    pub address: u64,
    pub synchronizes: bool,
}

impl Symbols {
    fn instructions(&self, code: &Range<u64>) -> impl Iterator<Item = Instruction> + use<'_> {
        arch::instructions(self.elf.code(code).unwrap_or_default(), code.start)
    }

    /// The instructions that run once per call. Go repeats its stack check after the stack has grown.
    pub(super) fn entries(&self, function: usize) -> impl Iterator<Item = u64> {
        self.functions[function].bodies.iter().map(|body| {
            let code = self
                .is_go(body.start)
                .then(|| self.elf.code(body))
                .flatten();
            code.and_then(|code| arch::after_stack_check(code, body.start))
                .unwrap_or(body.start)
        })
    }

    /// The calls and unconditional jumps in a body that lead to the wanted addresses.
    pub(super) fn branches(&self, body: &Range<u64>, is_wanted: &dyn Fn(u64) -> bool) -> Vec<u64> {
        let branches = self.instructions(body).filter(|instruction| {
            matches!(
                instruction.kind,
                Kind::Call(Target::Address(target)) | Kind::Jump(Target::Address(target)) if is_wanted(target)
            )
        });
        branches.map(|branch| branch.address).collect()
    }

    /// The name of the function that a call reaches: directly, or through the GOT or the PLT.
    fn callee(&self, target: Target) -> Option<&String> {
        let address = match target {
            Target::Address(address) => address,
            Target::Slot(slot) if self.elf.imports.contains_key(&slot) => {
                return self.elf.imports.get(&slot);
            }
            Target::Slot(slot) => self.elf.word_at(slot)?,
            Target::Unknown => return None,
        };
        let stub = || {
            let mut entry = arch::instructions(self.elf.bytes_from(address)?, address)
                .take(ABI.plt_instructions);
            match entry
                .find(|instruction| instruction.kind != Kind::Other)?
                .kind
            {
                Kind::Jump(Target::Slot(slot)) => self.elf.imports.get(&slot),
                _ => None,
            }
        };
        self.function_at(address)
            .map(|function| &function.name)
            .or_else(stub)
    }

    /// The numbers go on through the closures that share a name.
    pub fn sites(&self, function: usize) -> Vec<Site> {
        let earlier = (self.namesakes(&self.functions[function].name).start..function)
            .filter(|&other| self.functions[other].is_unnumbered_closure());
        let first: usize = earlier
            .map(|other| self.site_instructions(other).len())
            .sum();
        let sites = self.site_instructions(function).into_iter();
        sites
            .zip(first as u32 + 1..)
            .map(|((address, synchronizes), number)| Site {
                number,
                address,
                synchronizes,
            })
            .collect()
    }

    /// The address of each site of a function, and whether it synchronizes.
    pub(super) fn site_instructions(&self, function: usize) -> Vec<(u64, bool)> {
        let instructions = Vec::from_iter(
            self.functions[function]
                .bodies
                .iter()
                .flat_map(|body| self.instructions(body)),
        );
        // Assembly may have data among its code.
        if instructions
            .iter()
            .any(|instruction| instruction.kind == Kind::Invalid)
        {
            return Vec::new();
        }
        let sites = instructions.iter().filter_map(|instruction| {
            let synchronizes = match instruction.kind {
                Kind::Call(target) => {
                    let name = self.callee(target).map_or("", String::as_str);
                    (!INCIDENTAL.iter().any(|part| name.contains(part)))
                        .then(|| SYNCHRONIZING.iter().any(|part| name.contains(part)))?
                }
                Kind::Atomic { synchronizes } => synchronizes,
                _ => return None,
            };
            Some((instruction.address, synchronizes))
        });
        sites.collect()
    }

    /// The starts of the functions that any code or data refers to.
    pub(super) fn referenced_starts(&self) -> BTreeSet<u64> {
        let operands = self
            .elf
            .code_sections()
            .flat_map(|code| self.instructions(code))
            .flat_map(|instruction| instruction.references);
        operands
            .chain(self.elf.data_words().map(|it| it.1))
            .filter(|it| self.starts.contains_key(it))
            .collect()
    }
}
