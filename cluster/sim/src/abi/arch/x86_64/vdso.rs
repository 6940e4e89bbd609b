//! The functions of the vDSO, which read the virtual clock from the [`Page`].

use std::mem::offset_of;

use super::ABI;
use crate::abi::page::{ADDRESS, Page};
use crate::abi::vdso::{CLOCK_READ, FUNCTION_BYTES, READ_BUDGET, SLOW_READ_PERIOD};

std::arch::global_asm!(
    // Leaves the seconds of the clock at r8 in rax, and its nanoseconds in rdx; or makes the system call and returns.
    ".macro paxosctl_read_clock number",
    "    mov rax, qword ptr [{elapsed}]",
    "    cmp rax, {budget}",
    "    jl 9f",
    "8:  mov eax, \\number",
    "    syscall",
    "    ret",
    "9:  add rax, qword ptr [{step}]",
    "    mov edx, eax",
    "    and edx, {period} - 1",
    "    cmp edx, 7 * {read}",
    "    jb 7f",
    "    or rax, {period} - 1",
    "    inc rax",
    "7:  mov qword ptr [{elapsed}], rax",
    "    add rax, qword ptr [r8]",
    "    mov r8d, 1000000000",
    "    cqo",
    "    idiv r8",
    ".endm",
    ".pushsection .rodata.paxosctl_sim_vdso, \"a\"",
    ".balign {size}",
    ".globl paxosctl_sim_vdso",
    "paxosctl_sim_vdso:",
    // clock_gettime: 0 and 5 are wall clocks; 1, 4, 6 and 7 are monotonic.
    "    mov r8d, {wall}",
    "    test edi, edi",
    "    jz 2f",
    "    cmp edi, 5",
    "    je 2f",
    "    mov r8d, {monotonic}",
    "    cmp edi, 1",
    "    je 2f",
    "    lea eax, [rdi - 4]",
    "    cmp eax, 3",
    "    ja 8f",
    "2:  paxosctl_read_clock 228",
    "    mov [rsi], rax",
    "    mov [rsi + 8], rdx",
    "    xor eax, eax",
    "    ret",
    ".balign {size}",
    // gettimeofday
    "    test rdi, rdi",
    "    jz 8f",
    "    mov r8d, {wall}",
    "    paxosctl_read_clock 96",
    "    mov [rdi], rax",
    "    imul rdx, rdx, 274877907", // 2^38 / 1000
    "    shr rdx, 38",
    "    mov [rdi + 8], rdx",
    "    xor eax, eax",
    "    test rsi, rsi",
    "    jz 2f",
    "    mov [rsi], rax",
    "2:  ret",
    ".balign {size}",
    // time
    "    mov r8d, {wall}",
    "    paxosctl_read_clock 201",
    "    test rdi, rdi",
    "    jz 2f",
    "    mov [rdi], rax",
    "2:  ret",
    ".balign {size}",
    // getcpu
    "    xor eax, eax",
    "    test rdi, rdi",
    "    jz 2f",
    "    mov ecx, dword ptr [{core}]",
    "    mov [rdi], ecx",
    "2:  test rsi, rsi",
    "    jz 3f",
    "    mov [rsi], eax",
    "3:  ret",
    ".balign {size}",
    ".popsection",
    ".purgem paxosctl_read_clock",
    monotonic = const ADDRESS as usize + offset_of!(Page, monotonic),
    wall = const ADDRESS as usize + offset_of!(Page, wall),
    elapsed = const ADDRESS as usize + offset_of!(Page, elapsed),
    step = const ADDRESS as usize + offset_of!(Page, step),
    budget = const READ_BUDGET,
    period = const SLOW_READ_PERIOD,
    read = const CLOCK_READ,
    core = const ADDRESS as usize + offset_of!(Page, core),
    size = const FUNCTION_BYTES,
);

// SAFETY: the assembly above defines the symbol, with one aligned block for each function.
unsafe extern "C" {
    safe static paxosctl_sim_vdso: [u8; ABI.vdso_functions.len() * FUNCTION_BYTES];
}

/// Position-independent code, with a block of [`FUNCTION_BYTES`] for each function.
pub fn vdso_code() -> &'static [u8] {
    &paxosctl_sim_vdso
}
