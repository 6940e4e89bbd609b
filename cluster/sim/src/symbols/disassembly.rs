//! Finds instructions in a function: its entry, its sites, and its references to other functions.
//!
//! Optimizers inline most short functions, so the window of a race often contains no entry. It ends at a lock or another
//! synchronizing operation, though, unless the program has a data race (Musuvathi and Qadeer, "Iterative Context Bounding", 2007).

use std::collections::BTreeSet;
use std::ops::Range;

use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind, Register};

use super::Symbols;

/// Parts of the names of functions that synchronize.
const SYNCHRONIZING: [&str; 13] = [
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
/// Go's stack check has at most this many instructions, and compares with this field of the goroutine.
const STACK_CHECK_LENGTH: usize = 6;
const STACK_GUARD: u64 = 0x10;
/// The length of `endbr64; bnd jmp [slot]`.
const PLT_ENTRY_BYTES: u64 = 11;

pub struct Site {
    pub number: u32,
    pub address: u64,
    pub synchronizes: bool,
}

impl Symbols {
    fn instructions(&self, code: &Range<u64>) -> impl Iterator<Item = Instruction> + use<'_> {
        Decoder::with_ip(
            64,
            self.elf.code(code).unwrap_or_default(),
            code.start,
            DecoderOptions::NONE,
        )
        .into_iter()
    }

    /// The instructions that run once per call. Go repeats its stack check after the stack has grown.
    pub(super) fn entries(&self, function: usize) -> impl Iterator<Item = u64> {
        self.functions[function].bodies.iter().map(|body| {
            let is_check = |it: &Instruction| {
                self.is_go(body.start)
                    && it.mnemonic() == Mnemonic::Cmp
                    && it.memory_displacement64() == STACK_GUARD
                    && matches!(it.memory_base(), Register::R14 | Register::RCX)
            };
            let mut first = self
                .instructions(body)
                .take(STACK_CHECK_LENGTH)
                .take_while(|it| {
                    !matches!(
                        it.mnemonic(),
                        Mnemonic::Push | Mnemonic::Test | Mnemonic::Ret | Mnemonic::Jmp
                    )
                });
            first
                .find(|it| it.mnemonic() == Mnemonic::Cmp)
                .filter(is_check)
                .and(first.next())
                .filter(|it| it.mnemonic() == Mnemonic::Jbe)
                .map_or(body.start, |it| it.next_ip())
        })
    }

    /// The calls and unconditional jumps in a body that lead to the wanted addresses.
    pub(super) fn branches(&self, body: &Range<u64>, is_wanted: &dyn Fn(u64) -> bool) -> Vec<u64> {
        let branches = self.instructions(body).filter(|instruction| {
            matches!(instruction.mnemonic(), Mnemonic::Call | Mnemonic::Jmp)
                && is_wanted(instruction.near_branch_target())
        });
        branches.map(|branch| branch.ip()).collect()
    }

    /// The name of the function that a call reaches: directly, or through the GOT or the PLT.
    fn callee(&self, call: &Instruction) -> Option<&str> {
        let import = |it: &Instruction| {
            self.elf
                .imports
                .get(&it.ip_rel_memory_address())
                .filter(|_| it.is_ip_rel_memory_operand())
        };
        let target = if call.is_ip_rel_memory_operand() {
            self.elf.word_at(call.ip_rel_memory_address())?
        } else {
            call.near_branch_target()
        };
        let stub = || {
            self.instructions(&(target..target.saturating_add(PLT_ENTRY_BYTES)))
                .find_map(|it| import(&it))
        };
        import(call)
            .or(self.function_at(target).map(|it| &it.name))
            .or_else(stub)
            .map(String::as_str)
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
        if instructions.iter().any(Instruction::is_invalid) {
            return Vec::new();
        }
        let sites = instructions.iter().filter_map(|it| {
            let synchronizes = match it.mnemonic() {
                Mnemonic::Call => {
                    let name = self.callee(it).unwrap_or_default();
                    (!INCIDENTAL.iter().any(|part| name.contains(part)))
                        .then(|| SYNCHRONIZING.iter().any(|part| name.contains(part)))?
                }
                Mnemonic::Xchg => (it.op0_kind() == OpKind::Memory).then_some(true)?,
                // These mostly count references.
                Mnemonic::Inc | Mnemonic::Dec => it.has_lock_prefix().then_some(false)?,
                _ => it.has_lock_prefix().then_some(true)?,
            };
            Some((it.ip(), synchronizes))
        });
        sites.collect()
    }

    /// The starts of the functions that any code or data refers to.
    pub(super) fn referenced_starts(&self) -> BTreeSet<u64> {
        let operands = self
            .elf
            .code_sections()
            .flat_map(|code| self.instructions(code))
            .flat_map(|it| {
                [
                    it.near_branch_target(),
                    it.memory_displacement64(),
                    it.immediate32().into(),
                ]
            });
        operands
            .chain(self.elf.data_words().map(|it| it.1))
            .filter(|it| self.starts.contains_key(it))
            .collect()
    }
}
