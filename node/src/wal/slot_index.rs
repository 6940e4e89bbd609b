//! Index from chosen slots to WAL locations, compressed with delta and varint encoding.

use std::collections::VecDeque;
use std::sync::Arc;

use super::location::Location;
use crate::ids::Slot;

/// Number of slots in a packed block.
const BLOCK_SLOTS: usize = 4096;
/// Number of slots between restart points, at which decoding can start within a block.
const RUN_SLOTS: usize = 64;
const RUNS: usize = BLOCK_SLOTS / RUN_SLOTS;
const OFFSET_BYTES: usize = 4;

/// Locations of all slots, starting at slot 1. Older locations are packed a block at a time and take two to four bytes
/// per slot. Clones share the packed blocks.
#[derive(Debug, Clone, Default)]
pub(super) struct SlotIndex {
    packed: Vec<PackedBlock>,
    /// Unpacked locations of the most recent slots; `None` if not yet known.
    tail: VecDeque<Option<Location>>,
}

/// Locations of [`BLOCK_SLOTS`] slots: the byte offset of each run, then the runs. Within a run, each location is
/// encoded as a delta from the previous one.
pub(super) type PackedBlock = Arc<[u8]>;

impl SlotIndex {
    /// Creates an index from packed blocks and the locations that follow them.
    pub fn new(packed: Vec<PackedBlock>, tail: Vec<Location>) -> SlotIndex {
        let tail = tail.into_iter().map(Some).collect();
        SlotIndex { packed, tail }
    }

    fn packed_slots(&self) -> usize {
        self.packed.len() * BLOCK_SLOTS
    }

    pub fn last(&self) -> Slot {
        Slot((self.packed_slots() + self.tail.len()) as u64)
    }

    /// The last slot up to which all locations are known.
    pub fn known(&self) -> Slot {
        let known = self.tail.iter().take_while(|location| location.is_some());
        Slot((self.packed_slots() + known.count()) as u64)
    }

    /// Appends the location of the next slot.
    pub fn push(&mut self, location: Option<Location>) {
        self.tail.push_back(location);
        if self.tail.len() >= 2 * BLOCK_SLOTS {
            self.pack();
        }
    }

    /// Sets the location of a slot. Ignores a slot that is already packed.
    pub fn set(&mut self, slot: Slot, location: Location) {
        let position = (slot.0 as usize).checked_sub(self.packed_slots() + 1);
        if let Some(tail) = position.and_then(|position| self.tail.get_mut(position)) {
            *tail = Some(location);
        }
    }

    /// Returns the location of the slot, if known.
    pub fn get(&self, slot: Slot) -> Option<Location> {
        let position = (slot.0 as usize).checked_sub(1)?;
        match self.packed.get(position / BLOCK_SLOTS) {
            Some(block) => unpack(block, position % BLOCK_SLOTS),
            None => *self.tail.get(position - self.packed_slots())?,
        }
    }

    /// Returns the packed blocks and the known locations that follow them.
    pub fn parts(&self) -> (&[PackedBlock], Vec<Location>) {
        let known = self.tail.iter().map_while(|location| *location);
        (&self.packed, known.collect())
    }

    /// Packs the oldest unpacked block if all of its locations are known.
    fn pack(&mut self) {
        let mut block = Vec::with_capacity(BLOCK_SLOTS);
        for location in self.tail.iter().take(BLOCK_SLOTS) {
            let Some(location) = location else { return };
            block.push(*location);
        }
        self.packed.push(pack(&block));
        self.tail.drain(..BLOCK_SLOTS);
    }
}

fn pack(locations: &[Location]) -> PackedBlock {
    let mut bytes = vec![0; RUNS * OFFSET_BYTES];
    for (run, locations) in locations.chunks(RUN_SLOTS).enumerate() {
        let offset = (bytes.len() as u32).to_le_bytes();
        bytes[run * OFFSET_BYTES..][..OFFSET_BYTES].copy_from_slice(&offset);
        let mut previous = Location::START;
        for &location in locations {
            let segments = zigzag(location.segment, previous.segment);
            if segments == 0 {
                write_varint(&mut bytes, zigzag(location.group, previous.group) << 1);
                write_varint(&mut bytes, zigzag(location.record, previous.record));
            } else {
                write_varint(&mut bytes, segments << 1 | 1);
                write_varint(&mut bytes, location.group.into());
                write_varint(&mut bytes, location.record.into());
            }
            previous = location;
        }
    }
    bytes.into()
}

fn unpack(block: &[u8], position: usize) -> Option<Location> {
    let offset = block
        .get(position / RUN_SLOTS * OFFSET_BYTES..)?
        .first_chunk()?;
    let mut rest = block.get(u32::from_le_bytes(*offset) as usize..)?;
    let mut location = Location::START;
    for _ in 0..=position % RUN_SLOTS {
        let first = read_varint(&mut rest)?;
        if first & 1 == 0 {
            location.group = unzigzag(first >> 1, location.group);
            location.record = unzigzag(read_varint(&mut rest)?, location.record);
        } else {
            location.segment = unzigzag(first >> 1, location.segment);
            location.group = read_varint(&mut rest)? as u32;
            location.record = read_varint(&mut rest)? as u32;
        }
    }
    Some(location)
}

/// Zigzag-encodes the difference of two numbers, so that a small difference of either sign gives a small result.
fn zigzag(number: u32, previous: u32) -> u64 {
    let difference = i64::from(number) - i64::from(previous);
    ((difference << 1) ^ (difference >> 63)) as u64
}

fn unzigzag(difference: u64, previous: u32) -> u32 {
    let difference = (difference >> 1) as i64 ^ -((difference & 1) as i64);
    previous.wrapping_add(difference as u32)
}

/// LEB128: seven bits per byte, least significant first; the high bit means that more bytes follow.
fn write_varint(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

fn read_varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let (&byte, rest) = bytes.split_first()?;
        *bytes = rest;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(test_settings::seeded(20))]

        #[test]
        fn every_location_round_trips(
            steps in prop::collection::vec((0..9u32, 0..40u32, 0..300u32, any::<u32>()), 1..50),
            repeats in 1..400usize,
        ) {
            let mut location = Location { segment: 1, group: 48, record: 28 };
            let mut all = Vec::new();
            for &(kind, groups, records, any) in steps.iter().cycle().take(steps.len() * repeats) {
                location = match kind {
                    0 => Location { segment: location.segment + 1, group: groups, record: any },
                    1 => Location { segment: 1 + any % 9, group: any, record: records },
                    2..4 => Location { group: location.group.wrapping_add(groups), record: 28, ..location },
                    _ => Location { record: location.record.wrapping_add(records), ..location },
                };
                all.push(location);
            }
            let mut places = SlotIndex::default();
            for (number, &location) in all.iter().enumerate() {
                // Some locations become known only later.
                let late = number % 7 == 0;
                places.push((!late).then_some(location));
                if late {
                    places.set(Slot(number as u64 + 1), location);
                }
            }
            prop_assert_eq!(places.known(), Slot(all.len() as u64));
            let (packed, open) = places.parts();
            let again = SlotIndex::new(packed.to_vec(), open);
            for (slot, location) in (1..).zip(&all) {
                prop_assert_eq!(places.get(Slot(slot)), Some(*location));
                prop_assert_eq!(again.get(Slot(slot)), Some(*location));
            }
            prop_assert_eq!(places.get(again.last().next()), None);
            prop_assert_eq!(places.get(Slot(0)), None);
        }
    }

    #[test]
    fn block_with_unknown_location_is_not_packed() {
        let location = Location {
            segment: 1,
            group: 48,
            record: 28,
        };
        let mut index = SlotIndex::default();
        index.push(None);
        for _ in 0..3 * BLOCK_SLOTS {
            index.push(Some(location));
        }
        assert_eq!((index.known(), index.get(Slot(1))), (Slot(0), None));
        index.set(Slot(1), location);
        assert_eq!(index.known(), index.last());
        index.push(Some(location));
        assert_eq!(index.packed.len(), 1);
        assert!(index.packed[0].len() < 3 * BLOCK_SLOTS);
    }

    /// Record offsets restart in each group, so a negative delta must be as compact as a positive one.
    #[test]
    fn packed_location_takes_a_few_bytes() {
        let mut index = SlotIndex::default();
        for slot in 0..3 * BLOCK_SLOTS as u32 {
            index.push(Some(Location {
                segment: 1,
                group: 48 + slot / 3 * 200,
                record: 28 + slot % 3 * 60,
            }));
        }
        assert!(index.packed[0].len() < 4 * BLOCK_SLOTS);
    }
}
