//! The fields of Protocol Buffers messages: <https://protobuf.dev/programming-guides/encoding/>.

/// The varint and length-delimited fields of a message. An absent field is 0 or empty.
#[derive(Default)]
pub struct Message<'a> {
    numbers: Vec<(u64, u64)>,
    slices: Vec<(u64, &'a [u8])>,
}

impl<'a> Message<'a> {
    /// Returns `None` if the message is malformed.
    pub fn parse(mut rest: &'a [u8]) -> Option<Message<'a>> {
        let mut message = Message::default();
        while !rest.is_empty() {
            let tag = take_varint(&mut rest)?;
            match tag & 7 {
                0 => message.numbers.push((tag >> 3, take_varint(&mut rest)?)),
                2 => {
                    let length = usize::try_from(take_varint(&mut rest)?).ok()?;
                    message.slices.push((tag >> 3, rest.split_off(..length)?));
                }
                _ => return None,
            }
        }
        Some(message)
    }

    pub fn number(&self, field: u64) -> u64 {
        let found = self.numbers.iter().rfind(|(known, _)| *known == field);
        found.map_or(0, |(_, value)| *value)
    }

    pub fn bytes(&self, field: u64) -> &'a [u8] {
        self.repeated(field).last().unwrap_or_default()
    }

    pub fn repeated(&self, field: u64) -> impl Iterator<Item = &'a [u8]> {
        let found = self.slices.iter().filter(move |(known, _)| *known == field);
        found.map(|(_, bytes)| *bytes)
    }
}

pub fn number_field(message: &mut Vec<u8>, field: u64, value: u64) {
    varint(message, field << 3);
    varint(message, value);
}

pub fn bytes_field(message: &mut Vec<u8>, field: u64, bytes: &[u8]) {
    varint(message, field << 3 | 2);
    varint(message, bytes.len() as u64);
    message.extend_from_slice(bytes);
}

fn varint(message: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        message.push(value as u8 | 0x80);
        value >>= 7;
    }
    message.push(value as u8);
}

fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for index in 0..10 {
        let (&byte, rest) = bytes.split_first()?;
        *bytes = rest;
        value |= u64::from(byte & 0x7f) << (7 * index);
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}
