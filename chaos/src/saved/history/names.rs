//! Interner for the few node names that millions of lines contain.

use super::cursor::{Cursor, is_plain};

/// Interned names, identified by index.
#[derive(Default)]
pub(crate) struct NameInterner {
    names: Vec<String>,
    /// For each short name, its bytes and closing quote packed into a word.
    packed: Vec<u64>,
}

impl NameInterner {
    pub fn clear(&mut self) {
        self.names.clear();
        self.packed.clear();
    }

    pub fn len(&self) -> usize {
        self.names.len()
    }

    /// The name with this index.
    pub fn name(&self, id: u32) -> &str {
        &self.names[id as usize]
    }

    /// Returns the index of a name, adding it if it is new.
    pub fn intern(&mut self, name: &str) -> u32 {
        let known = self.names.iter().position(|known| known == name);
        let index = known.unwrap_or_else(|| {
            self.names.push(name.to_string());
            self.packed.push(packed(name));
            self.names.len() - 1
        });
        index as u32
    }

    /// Parses and interns a name after its opening quote, including the closing quote.
    #[inline(always)]
    pub fn read(&mut self, line: &mut Cursor) -> Option<u32> {
        if let Some((word, length)) = line.peek_short_string() {
            let known = self.packed.iter().position(|&known| known == word);
            if let Some(id) = known {
                line.advance(length + 1);
                return Some(id as u32);
            }
        }
        let name = line.text()?;
        Some(self.intern(&name))
    }
}

/// The word that [`Cursor::peek_short_string`] returns for this name; 0 if the name is too long or needs escaping.
fn packed(name: &str) -> u64 {
    let mut bytes = [0; 8];
    if name.len() >= bytes.len() || !is_plain(name) {
        return 0;
    }
    bytes[..name.len()].copy_from_slice(name.as_bytes());
    bytes[name.len()] = b'"';
    u64::from_le_bytes(bytes)
}
