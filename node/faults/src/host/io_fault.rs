//! I/O errors and hung disks, which only the FUSE file system can inject.
//!
//! [`HostFault`] is a released, exhaustive enum, so it cannot gain a variant. An [`IoFault`] is therefore encoded in the variant
//! that ends in the same way, with a value that no real rule has. Errors are encoded in [`HostFault::Full`]: they last until the
//! heal, and their server may exit. A hang is encoded in [`HostFault::SlowSync`]. Files hold the decoded form.

use serde::{Deserialize, Serialize};

use super::{HostFault, permille};

/// The upper half of a field that encodes an [`IoFault`]. As a size it is 16 EiB, and as a delay 584,000 years.
const TAG: u64 = 0xFFFF_E105 << 32;
/// The lower half of a field that encodes [`IoFault::ReadError`]. For [`IoFault::WriteError`] it is the probability.
const READS: u32 = u32::MAX;
const HANG: HostFault = HostFault::SlowSync {
    by_us: TAG,
    jitter_us: 0,
    probability: 1.0,
};

/// A fault of a disk's reads or writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum IoFault {
    /// Reads of file data fail with `EIO`.
    ReadError,
    /// Writes fail with `EIO`, and store nothing.
    WriteError {
        /// The affected writes, in millionths.
        probability_ppm: u32,
    },
    /// Writes and syncs block until the rule is removed.
    Hang,
}

impl IoFault {
    /// The value for a rule.
    pub fn encode(self) -> HostFault {
        let lower = match self {
            IoFault::Hang => return HANG,
            IoFault::ReadError => READS,
            IoFault::WriteError { probability_ppm } => probability_ppm.min(1_000_000),
        };
        HostFault::Full {
            after_bytes: TAG | u64::from(lower),
        }
    }

    /// `None` for the faults that [`HostFault`] declares itself.
    pub fn decode(fault: HostFault) -> Option<IoFault> {
        let HostFault::Full { after_bytes } = fault else {
            return (fault == HANG).then_some(IoFault::Hang);
        };
        match u32::try_from(after_bytes ^ TAG).ok()? {
            READS => Some(IoFault::ReadError),
            probability_ppm @ 0..=1_000_000 => Some(IoFault::WriteError { probability_ppm }),
            _ => None,
        }
    }
}

/// The serialized form of a [`HostFault`].
#[derive(Serialize, Deserialize)]
#[serde(rename = "HostFault", rename_all = "snake_case")]
enum StoredFault {
    SlowSync {
        by_us: u64,
        jitter_us: u64,
        probability: f64,
    },
    FailSync,
    Full {
        after_bytes: u64,
    },
    TornAppend,
    Clock {
        jump_us: i64,
        #[serde(with = "permille")]
        rate_permille: u32,
    },
    Io(IoFault),
}

/// Converts the variants that both enums have, and handles the others with the given arms.
macro_rules! convert {
    ($value:expr, $from:ident => $to:ident $(, $pattern:pat => $result:expr)?) => {
        match $value {
            $from::SlowSync { by_us, jitter_us, probability } => $to::SlowSync { by_us, jitter_us, probability },
            $from::FailSync => $to::FailSync,
            $from::Full { after_bytes } => $to::Full { after_bytes },
            $from::TornAppend => $to::TornAppend,
            $from::Clock { jump_us, rate_permille } => $to::Clock { jump_us, rate_permille },
            $($pattern => $result,)?
        }
    };
}

impl Serialize for HostFault {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let stored = match IoFault::decode(*self) {
            Some(fault) => StoredFault::Io(fault),
            None => convert!(*self, HostFault => StoredFault),
        };
        stored.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for HostFault {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<HostFault, D::Error> {
        let stored = StoredFault::deserialize(deserializer)?;
        Ok(convert!(stored, StoredFault => HostFault, StoredFault::Io(fault) => fault.encode()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_survive_encoding_and_json() {
        let half = IoFault::WriteError {
            probability_ppm: 500_000,
        };
        for (fault, json) in [
            (IoFault::ReadError, r#"{"io":"read_error"}"#),
            (half, r#"{"io":{"write_error":{"probability_ppm":500000}}}"#),
            (IoFault::Hang, r#"{"io":"hang"}"#),
        ] {
            let encoded = fault.encode();
            assert_eq!(IoFault::decode(encoded), Some(fault));
            assert_eq!(encoded.is_fatal(), fault != IoFault::Hang);
            assert_eq!(serde_json::to_string(&encoded).unwrap(), json);
            assert_eq!(serde_json::from_str::<HostFault>(json).unwrap(), encoded);
        }
    }

    #[test]
    fn a_full_disk_is_no_io_fault() {
        for after_bytes in [0, 1 << 40, u64::MAX] {
            assert_eq!(IoFault::decode(HostFault::Full { after_bytes }), None);
        }
    }
}
