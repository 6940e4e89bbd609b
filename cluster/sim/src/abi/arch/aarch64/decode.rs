//! Classifies A64 instructions. The encodings are those of the Arm Architecture Reference Manual, chapter C4.

use std::collections::BTreeSet;

use crate::abi::arch::{Instruction, Kind, Target};

pub const SVC: u32 = 0xd400_0001;
pub const BRK: u32 = 0xd420_0000;
/// A `UDF` that stands for a read of `RNDR`. Its low five bits are the destination.
pub const RANDOM_TRAP: u32 = 0x0000_a5a0;
/// The most instructions from a load-exclusive to its store-exclusive, as in gdb.
pub const EXCLUSIVE_SEQUENCE: usize = 16;
/// The most instructions in Go's stack check.
const STACK_CHECK_LENGTH: usize = 8;

/// The bits of `word` from `low` on.
pub fn bits(word: u32, low: u32, count: u32) -> usize {
    (word >> low & ((1 << count) - 1)) as usize
}

fn signed(word: u32, low: u32, count: u32) -> i64 {
    ((word << (32 - low - count)) as i32 >> (32 - count)).into()
}

fn words(code: &[u8]) -> impl Iterator<Item = u32> {
    let words = code.as_chunks().0.iter();
    words.map(|word| u32::from_le_bytes(*word))
}

/// Whether it is `SVC`, `BRK`, or another instruction that raises an exception.
pub fn raises_exception(word: u32) -> bool {
    word >> 24 == 0xd4
}

/// `MRS` of `RNDR` or `RNDRRS`.
fn reads_random(word: u32) -> bool {
    word & !0x3f == 0xd53b_2400
}

/// Whether it is a load-exclusive or a store-exclusive, of one register or a pair.
fn is_exclusive(word: u32) -> bool {
    word & 0x3fa0_0000 == 0x0800_0000 || word & 0xbfa0_0000 == 0x8820_0000
}

pub fn is_load_exclusive(word: u32) -> bool {
    is_exclusive(word) && bits(word, 22, 1) == 1
}

pub fn is_store_exclusive(word: u32) -> bool {
    is_exclusive(word) && bits(word, 22, 1) == 0
}

/// The number of instructions up to and including the store-exclusive, if the code begins with its load-exclusive.
pub fn exclusive_sequence(code: &[u8]) -> Option<usize> {
    let mut words = words(code).take(EXCLUSIVE_SEQUENCE);
    words.next().filter(|word| is_load_exclusive(*word))?;
    Some(words.position(is_store_exclusive)? + 2)
}

/// Whether the atomic operation at the start of the code synchronizes. `None` if there is none.
fn atomic(code: &[u8], word: u32) -> Option<bool> {
    let is_compare_and_swap =
        word & 0x3fa0_0000 == 0x08a0_0000 || word & 0xbfa0_0000 == 0x0820_0000;
    let is_store_release = word & 0x3fe0_0000 == 0x0880_0000;
    let is_swap = word & 0x3f20_fc00 == 0x3820_8000;
    if is_compare_and_swap || is_store_release || is_swap || exclusive_sequence(code).is_some() {
        return Some(true);
    }
    // `LDADD` and its relatives count references unless they acquire.
    (word & 0x3f20_8c00 == 0x3820_0000).then(|| bits(word, 23, 1) == 1)
}

/// The state of a linear sweep. An address takes two instructions: an `ADRP` for its page, and an `ADD` or a load for the rest.
#[derive(Default)]
struct Sweep {
    /// By register: the page that it holds, and the address from which it was loaded.
    pages: [Option<u64>; 32],
    slots: [Option<u64>; 32],
    /// The words ahead that are literals, which Go puts at the end of a function.
    literals: BTreeSet<u64>,
}

impl Sweep {
    /// Returns the kind of an instruction, and the address that it refers to.
    fn decode(&mut self, code: &[u8], word: u32, address: u64) -> (Kind, Option<u64>) {
        let (destination, base) = (bits(word, 0, 5), bits(word, 5, 5));
        let relative = signed(word, 5, 19) << 2 | bits(word, 29, 2) as i64;
        let offset = bits(word, 10, 12) as u64;
        let branch = |is_call, target| match is_call {
            0 => Kind::Jump(target),
            _ => Kind::Call(target),
        };
        match word {
            _ if self.literals.remove(&address) => (Kind::Other, None),
            // B, BL
            _ if word & 0x7c00_0000 == 0x1400_0000 => {
                let target = address.wrapping_add_signed(4 * signed(word, 0, 26));
                (
                    branch(bits(word, 31, 1), Target::Address(target)),
                    Some(target),
                )
            }
            // BR, BLR
            _ if word & 0xffdf_fc1f == 0xd61f_0000 => {
                let target = self.slots[base]
                    .take()
                    .map_or(Target::Unknown, Target::Slot);
                (branch(bits(word, 21, 1), target), None)
            }
            // ADR
            _ if word & 0x9f00_0000 == 0x1000_0000 => {
                (Kind::Other, Some(address.wrapping_add_signed(relative)))
            }
            // ADRP
            _ if word & 0x9f00_0000 == 0x9000_0000 => {
                self.pages[destination] =
                    Some((address & !0xfff).wrapping_add_signed(relative << 12));
                (Kind::Other, None)
            }
            // ADD (immediate)
            _ if word & 0xffc0_0000 == 0x9100_0000 => {
                (Kind::Other, self.pages[base].map(|page| page + offset))
            }
            // LDR (immediate)
            _ if word & 0xffc0_0000 == 0xf940_0000 => {
                self.slots[destination] =
                    self.pages[base].map(|page| page.wrapping_add(8 * offset));
                self.pages[destination] = None;
                (Kind::Other, None)
            }
            // LDR (literal)
            _ if word & 0x3b00_0000 == 0x1800_0000 => {
                let start = address.wrapping_add_signed(4 * signed(word, 5, 19));
                let count = 1 << bits(word, 30, 1 + bits(word, 26, 1) as u32);
                (self.literals).extend((0..count).map(|index| start.wrapping_add(4 * index)));
                (Kind::Other, None)
            }
            _ if reads_random(word) => (Kind::Random, None),
            _ => match atomic(code, word) {
                Some(synchronizes) => (Kind::Atomic { synchronizes }, None),
                None => (Kind::Other, None),
            },
        }
    }
}

pub fn instructions(code: &[u8], start: u64) -> impl Iterator<Item = Instruction> {
    let mut sweep = Sweep::default();
    words(code).enumerate().map(move |(index, word)| {
        let address = start.wrapping_add(4 * index as u64);
        let (kind, reference) = sweep.decode(&code[4 * index..], word, address);
        Instruction {
            address,
            kind,
            references: [reference.unwrap_or(0), 0, 0],
        }
    })
}

pub fn after_stack_check(code: &[u8], address: u64) -> Option<u64> {
    let mut words = words(code).take(STACK_CHECK_LENGTH);
    // ldr xN, [x28, #16]; then the comparison; b.ls
    words.next().filter(|word| word & !0x1f == 0xf940_0b80)?;
    let branch = words.position(|word| word & 0xff00_001f == 0x5400_0009)?;
    Some(address + 4 * (branch as u64 + 2))
}

pub fn opcode(code: &[u8]) -> Option<[u8; 4]> {
    let word = words(code).next()?;
    (!raises_exception(word) && !reads_random(word)).then(|| word.to_le_bytes())
}

pub fn random_candidates(bytes: &[u8]) -> impl Iterator<Item = usize> {
    let starts = memchr::memmem::find_iter(bytes, &[0x24, 0x3b, 0xd5]).filter(|at| at % 4 == 1);
    starts.map(|at| at - 1).filter(|at| bytes[*at] < 0x40)
}

pub fn trap_for_random(opcode: [u8; 4]) -> [u8; 4] {
    (RANDOM_TRAP | u32::from(opcode[0] & 0x1f)).to_le_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(words: &[u32]) -> Vec<u8> {
        words.iter().flat_map(|word| word.to_le_bytes()).collect()
    }

    /// The kinds of the instructions at 0x10000 that are not [`Kind::Other`], with their indexes.
    fn kinds(words: &[u32]) -> Vec<(usize, Kind)> {
        let code = bytes(words);
        let kinds = instructions(&code, 0x1_0000).map(|instruction| instruction.kind);
        Vec::from_iter(kinds.enumerate().filter(|(_, kind)| *kind != Kind::Other))
    }

    #[test]
    fn branches_have_their_targets() {
        // bl .-4; b .+8; blr x1; ret
        assert_eq!(
            kinds(&[0x97ff_ffff, 0x1400_0002, 0xd63f_0020, 0xd65f_03c0]),
            [
                (0, Kind::Call(Target::Address(0xfffc))),
                (1, Kind::Jump(Target::Address(0x1_000c))),
                (2, Kind::Call(Target::Unknown))
            ]
        );
        // An entry of the PLT: adrp x16, .+0x20000; ldr x17, [x16, #8]; add x16, x16, #8; br x17
        assert_eq!(
            kinds(&[0x9000_0110, 0xf940_0611, 0x9100_2210, 0xd61f_0220]),
            [(3, Kind::Jump(Target::Slot(0x3_0008)))]
        );
    }

    #[test]
    fn an_exclusive_sequence_is_one_atomic_operation() {
        let atomic = |synchronizes| Kind::Atomic { synchronizes };
        // ldaxr w0, [x2]; add w0, w0, #1; stlxr w1, w0, [x2]; cbnz w1, .-12
        let sequence = [0x885f_fc40, 0x1100_0400, 0x8801_fc40, 0x35ff_ffa1];
        assert_eq!(kinds(&sequence), [(0, atomic(true))]);
        assert_eq!(exclusive_sequence(&bytes(&sequence)), Some(3));
        assert_eq!(kinds(&sequence[..2]), []);
        // casal w0, w1, [x2]; ldadd x0, x1, [x2]; ldaddal x0, x1, [x2]; ldar w0, [x1]; ldapr w0, [x1]
        assert_eq!(
            kinds(&[
                0x88e0_fc41,
                0xf820_0041,
                0xf8e0_0041,
                0x88df_fc20,
                0xb8bf_c020
            ]),
            [(0, atomic(true)), (1, atomic(false)), (2, atomic(true))]
        );
    }

    #[test]
    fn a_literal_is_no_instruction() {
        // ldr x0, .+8; ret; and three words that look like calls
        let call = 0x9400_0000;
        assert_eq!(
            kinds(&[0x5800_0040, 0xd65f_03c0, call, call, call]),
            [(4, Kind::Call(Target::Address(0x1_0010)))]
        );
    }

    #[test]
    fn a_go_function_is_entered_after_its_stack_check() {
        // ldr x16, [x28, #16]; cmp sp, x16; b.ls .+64; str x30, [sp, #-32]!
        let code = bytes(&[0xf940_0b90, 0xeb30_63ff, 0x5400_0209, 0xf81e_0ffe]);
        assert_eq!(after_stack_check(&code, 0x100), Some(0x10c));
        assert_eq!(after_stack_check(&code[4..], 0x104), None);
    }

    #[test]
    fn only_an_aligned_word_can_read_a_random_number() {
        // nop; mrs x3, rndr; mrs x3, rndrrs
        let code = bytes(&[0xd503_201f, 0xd53b_2403, 0xd53b_2423]);
        assert_eq!(Vec::from_iter(random_candidates(&code)), [4, 8]);
        assert_eq!(random_candidates(&code[1..]).count(), 0);
        assert_eq!(opcode(&code[4..]), None);
    }
}
