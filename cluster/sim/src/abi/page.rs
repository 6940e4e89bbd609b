//! The memory that the supervisor shares with each program, and the numbers of the harness's calls to it.

use std::sync::atomic::{AtomicBool, AtomicI32, AtomicI64, AtomicU64};

/// The address of [`Page`] in every program.
pub const ADDRESS: u64 = crate::abi::arch::ABI.page_address;
/// The size of its mapping, which is a multiple of every page size.
pub const MAPPING_BYTES: u64 = 64 << 10;

/// The value of `AT_FLAGS` by which the harness recognizes a simulation.
pub const MARK: u64 = 0x5349_4d00;

/// A system call number that Linux does not have. The first argument selects one of [`request`].
pub const HYPERCALL: i64 = 0x5349;

/// The room for the reply to [`request::CODE`].
pub const REPLY_BYTES: usize = 64 << 10;

/// The window scale of all simulated TCP connections. Their SYNs have no option for it.
pub const WINDOW_SHIFT: u8 = 7;

pub mod request {
    pub const ATTACH: u64 = 0;
    pub const BYPASS: u64 = 1;
    pub const SET_CLOCK: u64 = 2;
    pub const ON_SYNC: u64 = 3;
    pub const RELEASE: u64 = 4;
    pub const SET_MONOTONIC_RATE: u64 = 5;
    pub const ALLOW_STALLS: u64 = 6;
    pub const STOP_AFTER: u64 = 7;
    pub const TICK: u64 = 8;
    pub const CODE: u64 = 9;
    pub const DECLARE_LAYER: u64 = 10;
    pub const DECLARE_OVERLAY: u64 = 11;
    pub const COPY_BYPASSED: u64 = 12;
    pub const TAKE_COPIES: u64 = 13;
}

/// All times are in nanoseconds.
#[repr(C)]
pub struct Page {
    /// The clocks when the thread was last resumed.
    pub monotonic: AtomicI64,
    pub wall: AtomicI64,
    /// The time that clock reads have taken since.
    pub elapsed: AtomicI64,
    /// The time that one clock read takes.
    pub step: AtomicI64,
    /// The core on which the thread appears to run.
    pub core: AtomicI32,

    /// The subject's thread that is running, or 0. The fields from here on are used only in the harness's page.
    pub caller: AtomicI32,
    /// Whether its last intercepted call writes data.
    pub is_writing: AtomicBool,
    /// The duration of the sync that this call causes, if it causes one.
    pub sync_time: AtomicI64,
    /// A device's request to hold the caller: its longest duration, or 0 without a request.
    pub hold_for: AtomicI64,
    pub hold_token: AtomicU64,
    /// Whether the supervisor executes the call, and so finds a hold without a signal.
    pub is_managed: AtomicBool,
    /// A device's request for a follow-up call after the hold, and whether this is that call.
    pub needs_follow_up: AtomicBool,
    pub is_follow_up: AtomicBool,
    /// The number of threads that failpoints have stopped.
    pub firings: AtomicU64,
    /// The number of child processes that have crashed.
    pub crashes: AtomicU64,
    /// The length of the copies of bypassed segments that wait for [`request::TAKE_COPIES`]. Each copy is its virtual time
    /// as an `i64`, its length as a `u32`, and the frame.
    pub copied_bytes: AtomicU64,
}
