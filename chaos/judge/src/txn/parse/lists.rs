//! Compact storage for list reads. Nearly all reads of a key are prefixes of its longest list, so their last element
//! identifies them; the others are stored in full.

use std::collections::HashSet;

use super::versions::VersionTable;
use crate::txn::history::{History, Key, MicroOpKind, NONE};
use crate::txn::interner::Atom;

#[derive(Default)]
pub struct ListReads {
    /// For each key, the longest consistent list so far, as versions.
    orders: Vec<Vec<u32>>,
    divergent: Vec<Vec<u32>>,
    bytes: usize,
}

impl ListReads {
    /// Records a read of `list`, and returns the kind and version of its micro-operation.
    pub fn read(
        &mut self,
        key: u32,
        list: &[Atom],
        versions: &mut VersionTable,
    ) -> (MicroOpKind, u32) {
        if self.orders.len() <= key as usize {
            self.orders.resize_with(key as usize + 1, Vec::new);
        }
        let order = &mut self.orders[key as usize];
        let is_known = |(version, &element): (&u32, &Atom)| {
            versions.versions[*version as usize].value == element
        };
        let known = order
            .iter()
            .zip(list)
            .take_while(|pair| is_known(*pair))
            .count();
        if known == order.len() && self.extend(key, &list[known..], versions) || known == list.len()
        {
            let last = list.len().checked_sub(1);
            let last = last.map(|last| self.orders[key as usize][last]);
            return (
                MicroOpKind::Read,
                last.unwrap_or_else(|| versions.initial(key)),
            );
        }
        let list: Vec<u32> = list
            .iter()
            .map(|&element| versions.intern(key, element))
            .collect();
        self.bytes += list.len() * size_of::<u32>() + size_of::<Vec<u32>>();
        self.divergent.push(list);
        (MicroOpKind::ReadDivergent, self.divergent.len() as u32 - 1)
    }

    /// Extends a key's version order, unless that would duplicate an element.
    fn extend(&mut self, key: u32, elements: &[Atom], versions: &mut VersionTable) -> bool {
        let order = &mut self.orders[key as usize];
        let before = order.len();
        for &element in elements {
            let version = versions.intern(key, element);
            let position = &mut versions.versions[version as usize].position;
            if *position != NONE {
                for version in order.drain(before..) {
                    versions.versions[version as usize].position = NONE;
                }
                return false;
            }
            *position = order.len() as u32;
            order.push(version);
        }
        self.bytes += elements.len() * size_of::<u32>();
        true
    }

    /// Approximate memory usage in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes * 2 + self.orders.capacity() * size_of::<Vec<u32>>()
    }

    /// Assigns every key its final version order.
    pub fn finish(mut self, history: &mut History, keys: &mut [Key]) {
        for (key, order) in keys.iter_mut().zip(self.orders) {
            key.order = order;
        }
        if self.divergent.is_empty() {
            return;
        }
        let mut is_divergent = vec![false; keys.len()];
        for step in &history.steps {
            is_divergent[step.key as usize] |= step.kind == MicroOpKind::ReadDivergent;
        }
        // The version order of these keys may change, so store all their lists in full.
        for step in &mut history.steps {
            let key = &mut keys[step.key as usize];
            if is_divergent[step.key as usize] && step.kind == MicroOpKind::Read {
                let position = history.versions[step.version as usize].position;
                step.kind = MicroOpKind::ReadDivergent;
                step.version = self.divergent.len() as u32;
                self.divergent
                    .push(key.order[..position.wrapping_add(1) as usize].to_vec());
            }
            if step.kind == MicroOpKind::ReadDivergent {
                let length = |list: u32| self.divergent[list as usize].len();
                if key
                    .longest
                    .is_none_or(|longest| length(longest) < length(step.version))
                {
                    key.longest = Some(step.version);
                }
            }
        }
        history.divergent_lists = self.divergent;
        for key in keys.iter_mut() {
            let Some(longest) = &mut key.longest else {
                continue;
            };
            for &version in &key.order {
                history.versions[version as usize].position = NONE;
            }
            key.order = written_versions(history, *longest);
            let list = deduplicated(&history.divergent_lists[*longest as usize]);
            *longest = history.divergent_lists.len() as u32;
            history.divergent_lists.push(list);
        }
        for step in &history.steps {
            if step.kind == MicroOpKind::ReadDivergent {
                let order = &mut keys[step.key as usize].order;
                let list = written_versions(history, step.version);
                let agree = order
                    .iter()
                    .zip(&list)
                    .take_while(|(one, other)| one == other);
                let agree = agree.count();
                if agree < list.len() {
                    order.truncate(agree);
                }
            }
        }
        for key in keys.iter().filter(|key| key.longest.is_some()) {
            for (position, &version) in (0..).zip(&key.order) {
                history.versions[version as usize].position = position;
            }
        }
    }
}

/// The distinct versions in a list whose writers may have committed.
fn written_versions(history: &History, list: u32) -> Vec<u32> {
    let mut list = deduplicated(&history.divergent_lists[list as usize]);
    list.retain(|&version| history.writer(version).is_some());
    list
}

fn deduplicated(list: &[u32]) -> Vec<u32> {
    let mut seen = HashSet::new();
    let list = list.iter().copied();
    list.filter(|&version| seen.insert(version)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::txn::interner::AtomTable;

    #[test]
    fn the_memory_estimate_covers_each_stored_list() {
        let (mut lists, mut versions) = (ListReads::default(), VersionTable::default());
        let key = versions.key(Atom::NIL);
        let list: Vec<Atom> = (0..200).filter_map(AtomTable::number).collect();
        let mut bytes_after = |list: &[Atom]| {
            lists.read(key, list, &mut versions);
            lists.bytes()
        };
        let first = bytes_after(&list);
        assert!(first >= size_of::<[u32; 200]>());
        // A prefix shares the elements of the version order, but a divergent list does not.
        assert_eq!(bytes_after(&list[..100]), first);
        assert!(bytes_after(&list[100..]) >= first + size_of::<[u32; 100]>());
    }
}
