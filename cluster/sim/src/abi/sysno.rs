//! The names of system calls. They are those of x86-64 on every architecture, because it has all calls that the others have.

use std::sync::LazyLock;

pub use syscalls::x86_64::Sysno;

/// All numbers of the supported architectures are lower.
const MAX_NUMBER: usize = 1024;

struct Table {
    /// By this architecture's number, and by that of x86-64.
    names: [Option<Sysno>; MAX_NUMBER],
    numbers: [Option<u32>; MAX_NUMBER],
}

static TABLE: LazyLock<Table> = LazyLock::new(|| {
    let mut table = Table {
        names: [None; MAX_NUMBER],
        numbers: [None; MAX_NUMBER],
    };
    for own in (0..MAX_NUMBER).filter_map(syscalls::Sysno::new) {
        let name = match own.name() {
            "fstatat" => Some(Sysno::newfstatat),
            "sync_file_range2" => Some(Sysno::sync_file_range),
            name => name.parse().ok(),
        };
        if let Some(name) = name {
            table.names[own as usize] = Some(name);
            table.numbers[name as usize] = Some(own as u32);
        }
    }
    table
});

pub fn name(number: i64) -> Option<Sysno> {
    *TABLE.names.get(usize::try_from(number).ok()?)?
}

/// `None` if this architecture lacks the call, as aarch64 lacks `open`.
pub fn number(name: Sysno) -> Option<u32> {
    TABLE.numbers[name as usize]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_numbers_are_those_of_this_architecture() {
        for (call, expected) in [
            (Sysno::read, libc::SYS_read),
            (Sysno::newfstatat, libc::SYS_newfstatat),
            (Sysno::close_range, libc::SYS_close_range),
        ] {
            assert_eq!(number(call), Some(expected as u32));
            assert_eq!(name(expected), Some(call));
        }
        assert_eq!([-1, crate::abi::page::HYPERCALL].map(name), [None, None]);
    }
}
