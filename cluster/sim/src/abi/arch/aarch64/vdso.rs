//! The functions of the vDSO, which read the virtual clock from the [`Page`].

use std::mem::offset_of;

use super::ABI;
use crate::abi::page::{ADDRESS, Page};
use crate::abi::vdso::{CLOCK_READ, FUNCTION_BYTES, READ_BUDGET, SLOW_READ_PERIOD};

std::arch::global_asm!(
    ".macro paxosctl_load register, value",
    "    movz \\register, #(\\value) & 0xffff",
    "    movk \\register, #(\\value) >> 16, lsl #16",
    ".endm",
    // Leaves the seconds of the clock at offset x10 in x11, and its nanoseconds in x12; or makes the system call and returns.
    ".macro paxosctl_read_clock number",
    "    paxosctl_load x9, {page}",
    "    ldr x11, [x9, #{elapsed}]",
    "    paxosctl_load x12, {budget}",
    "    cmp x11, x12",
    "    b.lt 9f",
    "8:  mov x8, #\\number",
    "    svc #0",
    "    ret",
    "9:  ldr x12, [x9, #{step}]",
    "    add x11, x11, x12",
    "    and x12, x11, #{period} - 1",
    "    cmp x12, #7 * {read}",
    "    b.lo 7f",
    "    orr x11, x11, #{period} - 1",
    "    add x11, x11, #1",
    "7:  str x11, [x9, #{elapsed}]",
    "    ldr x12, [x9, x10]",
    "    add x12, x12, x11",
    "    paxosctl_load x13, 1000000000",
    "    sdiv x11, x12, x13",
    "    msub x12, x11, x13, x12",
    ".endm",
    ".pushsection .rodata.paxosctl_sim_vdso, \"a\"",
    ".balign {size}",
    ".globl paxosctl_sim_vdso",
    "paxosctl_sim_vdso:",
    // clock_gettime: 0 and 5 are wall clocks; 1, 4, 6 and 7 are monotonic.
    "    mov x10, #{wall}",
    "    cbz w0, 2f",
    "    cmp w0, #5",
    "    b.eq 2f",
    "    mov x10, #{monotonic}",
    "    cmp w0, #1",
    "    b.eq 2f",
    "    sub w9, w0, #4",
    "    cmp w9, #3",
    "    b.hi 8f",
    "2:  paxosctl_read_clock {clock_gettime}",
    "    stp x11, x12, [x1]",
    "    mov x0, #0",
    "    ret",
    ".balign {size}",
    // gettimeofday
    "    cbz x0, 8f",
    "    mov x10, #{wall}",
    "    paxosctl_read_clock {gettimeofday}",
    "    mov x13, #1000",
    "    udiv x12, x12, x13",
    "    stp x11, x12, [x0]",
    "    mov x0, #0",
    "    cbz x1, 2f",
    "    str x0, [x1]",
    "2:  ret",
    ".balign {size}",
    ".popsection",
    ".purgem paxosctl_read_clock",
    ".purgem paxosctl_load",
    page = const ADDRESS,
    monotonic = const offset_of!(Page, monotonic),
    wall = const offset_of!(Page, wall),
    elapsed = const offset_of!(Page, elapsed),
    step = const offset_of!(Page, step),
    budget = const READ_BUDGET,
    period = const SLOW_READ_PERIOD,
    read = const CLOCK_READ,
    size = const FUNCTION_BYTES,
    clock_gettime = const libc::SYS_clock_gettime,
    gettimeofday = const libc::SYS_gettimeofday,
);

// SAFETY: the assembly above defines the symbol, with one aligned block for each function.
unsafe extern "C" {
    safe static paxosctl_sim_vdso: [u8; ABI.vdso_functions.len() * FUNCTION_BYTES];
}

pub fn vdso_code() -> &'static [u8] {
    &paxosctl_sim_vdso
}
