//! The packets of MySQL and MariaDB that both the decoder and the built-in client read.

use crate::event::Reply;
pub use crate::reader::c_string;
use crate::sql;

/// The first byte of a greeting.
pub const PROTOCOL_VERSION: u8 = 10;
/// The first bytes of the server's generic packets.
pub const OK: u8 = 0;
pub const EOF: u8 = 0xfe;
pub const ERR: u8 = 0xff;
/// The capability flag for TLS.
pub const CLIENT_SSL: u32 = 0x0800;
/// The command that executes a statement.
pub const COM_QUERY: u8 = 3;
/// A packet with a payload of this length continues in the next packet.
pub const MAX_PAYLOAD: usize = 0xff_ffff;

#[derive(Debug, Clone, Copy)]
pub struct Header {
    pub length: usize,
    pub sequence_id: u8,
}

impl Header {
    pub fn parse([low, middle, high, sequence_id]: [u8; 4]) -> Header {
        Header {
            length: u32::from_le_bytes([low, middle, high, 0]) as usize,
            sequence_id,
        }
    }
}

/// The server's first packet.
pub struct Greeting {
    pub capabilities: u32,
    /// The challenge of the login, which arrives in two parts.
    pub seed: Vec<u8>,
}

impl Greeting {
    pub fn parse(packet: &[u8]) -> Option<Greeting> {
        let mut rest = packet.strip_prefix(&[PROTOCOL_VERSION])?;
        // The server's version precedes the fields of fixed length.
        c_string(&mut rest);
        let fields: &[u8; 43] = rest.first_chunk()?;
        Some(Greeting {
            capabilities: u32::from_le_bytes([fields[13], fields[14], fields[18], fields[19]]),
            seed: [&fields[4..12], &fields[31..]].concat(),
        })
    }
}

/// The codes are in <https://mariadb.com/kb/en/mariadb-error-code-reference/>.
pub struct ErrorPacket<'a> {
    pub code: u16,
    /// Empty in an error that replaces the greeting.
    sqlstate: &'a [u8],
    pub message: &'a [u8],
}

impl<'a> ErrorPacket<'a> {
    pub fn parse(packet: &'a [u8]) -> Option<ErrorPacket<'a>> {
        let (code, rest) = packet.strip_prefix(&[ERR])?.split_first_chunk()?;
        let marked = rest
            .strip_prefix(b"#")
            .and_then(|rest| rest.split_at_checked(5));
        let (sqlstate, message) = marked.unwrap_or((&[], rest));
        Some(ErrorPacket {
            code: u16::from_le_bytes(*code),
            sqlstate,
            message,
        })
    }

    /// Most errors have the general SQLSTATE `HY000`, so only their code tells the class.
    pub(crate) fn reply(&self) -> Reply {
        match self.code {
            code if is_unavailable(code) => Reply::Failure,
            // Out of disk space, memory, threads or connections, a blocked host, or an error of the storage engine.
            1021 | 1114 | 1037 | 1038 | 1041 | 1135 | 1203 | 1129 | 1030 => Reply::Failure,
            // An error during the commit or in a replication hook, or a statement's time limit.
            1180 | 3100 | 3024 => Reply::Failure,
            // A proxy passes on its own client's errors, or has no server.
            2000..3000 | 9001..=9003 => Reply::Failure,
            _ => sql::reply(self.sqlstate),
        }
    }
}

/// Whether an error says that the server executed nothing, because it has too many connections, is no part of its cluster, or is read-only.
pub fn is_unavailable(code: u16) -> bool {
    matches!(code, 1040 | 1047 | 1290 | 1792 | 1836)
}

/// Splits off a length-encoded integer.
pub fn length_encoded(bytes: &mut &[u8]) -> Option<u64> {
    let length = match *bytes.split_off_first()? {
        value @ 0..=0xfa => return Some(value.into()),
        0xfc => 2,
        0xfd => 3,
        0xfe => 8,
        _ => return None,
    };
    let digits = bytes.split_off(..length)?;
    Some(
        digits
            .iter()
            .rev()
            .fold(0, |value, byte| value << 8 | u64::from(*byte)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_length_encoded_integers() {
        for (mut bytes, wanted) in [
            (&[0xfa][..], Some(250)),
            (&[0xfc, 1, 2], Some(513)),
            (&[0xfd, 0, 0, 1], Some(65_536)),
            (&[0xfe, 1, 0, 0, 0, 0, 0, 0, 0], Some(1)),
            (&[0xfc, 1], None),
            (&[0xfb], None),
            (&[], None),
        ] {
            assert_eq!(length_encoded(&mut bytes), wanted);
        }
    }
}
