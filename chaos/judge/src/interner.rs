//! Interner for the JSON values of a history: equal values get equal ids.
//!
//! Most values are integers, which are encoded in the id itself. Repeated reads of a growing log return the same prefix
//! each time, and that prefix is also stored only once.
//!
//! Integers beyond 64 bits stay exact. JSON from clients must therefore be read with [`parse`], because `serde_json`
//! alone rounds such integers.

mod exact;

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

use serde_json::{Map, Value as Json};

use crate::clip::elide_middle;
pub(crate) use exact::{Integer, as_f64, as_i128, digits, exact_number};
pub use exact::{parse, to_text, unwrap_numbers};

/// The id of an interned JSON value, valid within one history. Numbers compare by value, however they are written;
/// `null` is [`ValueId::NOTHING`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ValueId(u64);

const INT: u64 = 1;
const TEXT: u64 = 2;
const LIST: u64 = 3;
const KIND_BITS: u32 = 2;
/// Integers of larger magnitude are stored as text.
const MAX_INLINE_INT: i64 = i64::MAX >> KIND_BITS;

impl ValueId {
    /// Absent, or `null`.
    pub const NOTHING: ValueId = ValueId(0);

    /// Encodes an integer inline; `None` if it is too large.
    fn inline_int(number: i64) -> Option<ValueId> {
        let fits = (-MAX_INLINE_INT..=MAX_INLINE_INT).contains(&number);
        fits.then_some(ValueId((number as u64) << KIND_BITS | INT))
    }

    fn pooled(kind: u64, index: u32) -> ValueId {
        ValueId(u64::from(index) << KIND_BITS | kind)
    }

    fn kind(self) -> u64 {
        self.0 & ((1 << KIND_BITS) - 1)
    }

    fn index(self) -> u32 {
        (self.0 >> KIND_BITS) as u32
    }

    /// The value, if it is an inline integer.
    pub fn as_int(self) -> Option<i64> {
        (self.kind() == INT).then_some(self.0 as i64 >> KIND_BITS)
    }

    /// Whether the value is absent or `null`.
    pub fn is_null(self) -> bool {
        self == ValueId::NOTHING
    }
}

/// The interner that owns the values.
#[derive(Debug, Clone, Default)]
pub struct Values {
    /// A string is stored unescaped after a quote; any other non-list value as canonical JSON.
    texts: SlicePool<u8>,
    lists: SlicePool<ValueId>,
}

impl Values {
    /// Interns a string.
    pub fn text(&mut self, text: &str) -> ValueId {
        let mut bytes = Vec::with_capacity(text.len() + 1);
        bytes.push(b'"');
        bytes.extend_from_slice(text.as_bytes());
        ValueId::pooled(TEXT, self.texts.intern(&bytes))
    }

    /// Interns an integer.
    pub fn number(&mut self, number: i64) -> ValueId {
        ValueId::inline_int(number).unwrap_or_else(|| self.intern_literal(&number.to_string()))
    }

    /// Interns a list of already interned values.
    pub fn items(&mut self, items: &[ValueId]) -> ValueId {
        ValueId::pooled(LIST, self.lists.intern(items))
    }

    /// Interns a value other than a string or a list, given its canonical JSON text.
    pub fn intern_literal(&mut self, text: &str) -> ValueId {
        ValueId::pooled(TEXT, self.texts.intern(text.as_bytes()))
    }

    /// Interns any value.
    pub fn intern(&mut self, json: &Json) -> ValueId {
        match json {
            Json::Null => ValueId::NOTHING,
            Json::String(text) => self.text(text),
            Json::Number(number) => match as_integer(number) {
                Some(number) => self.number(number),
                None => self.intern_literal(&number.to_string()),
            },
            Json::Array(items) => {
                let items: Vec<ValueId> = items.iter().map(|item| self.intern(item)).collect();
                self.items(&items)
            }
            _ if is_canonical(json) => self.intern_literal(&json.to_string()),
            Json::Bool(_) | Json::Object(_) => self.intern_literal(&canonicalize(json).to_string()),
        }
    }

    /// The elements of a list; `None` for other values.
    pub fn list(&self, id: ValueId) -> Option<&[ValueId]> {
        (id.kind() == LIST).then(|| self.lists.get(id.index()))
    }

    /// Reconstructs the JSON value.
    pub fn json(&self, id: ValueId) -> Json {
        if let Some(number) = id.as_int() {
            return number.into();
        }
        if let Some(items) = self.list(id) {
            return items.iter().map(|&item| self.json(item)).collect();
        }
        if id.is_null() {
            return Json::Null;
        }
        match self.texts.get(id.index()) {
            [b'"', text @ ..] => String::from_utf8_lossy(text).into(),
            text => serde_json::from_slice(text).unwrap_or_default(),
        }
    }

    /// Whether the interned value equals `json`.
    pub fn is(&self, id: ValueId, json: &Json) -> bool {
        canonicalize(&self.json(id)) == canonicalize(json)
    }

    /// Formats a value as one line of JSON for display, eliding the middle of a long one. A string is unquoted unless
    /// it would look like another value: `"5"` is not 5.
    pub fn display(&self, id: ValueId, max_chars: usize) -> String {
        if let Some(items) = self.list(id).filter(|items| items.len() > max_chars) {
            // Format only the elements that will be visible.
            let some = |items: &[ValueId]| -> Vec<String> {
                items
                    .iter()
                    .map(|&item| self.display(item, max_chars))
                    .collect()
            };
            let (first, last) = (
                &items[..max_chars / 4],
                &items[items.len() - max_chars / 4..],
            );
            let all = format!("[{} … {}]", some(first).join(","), some(last).join(","));
            return elide_items(&all, max_chars);
        }
        match self.json(id) {
            Json::String(text) if !is_ambiguous_unquoted(&text) => elide_middle(&text, max_chars),
            other => elide_items(&to_text(&other), max_chars),
        }
    }

    /// Formats a name or a message: a string always unquoted, anything else as in [`Self::shown`].
    pub fn display_plain(&self, id: ValueId, max_chars: usize) -> String {
        match self.json(id) {
            Json::String(text) => elide_middle(&text, max_chars),
            _ => self.display(id, max_chars),
        }
    }
}

/// Like [`elide_middle`], but drops the rest of a number that is cut, which would read as another item.
fn elide_items(json: &str, max_chars: usize) -> String {
    let short = elide_middle(json, max_chars);
    let halves = short.split_once(" … ").map(|(first, last)| {
        (
            first.trim_end_matches(char::is_numeric),
            last.trim_start_matches(char::is_numeric),
        )
    });
    match halves {
        Some((first, last))
            if first.ends_with(',')
                && last.starts_with(',')
                && json.chars().count() > max_chars =>
        {
            format!("{first} … {last}")
        }
        _ => short,
    }
}

/// Whether an unquoted string could be mistaken for a number, `true`, `false` or `null`.
fn is_ambiguous_unquoted(text: &str) -> bool {
    let text = text.trim();
    let is_number = || text.parse::<f64>().is_ok() && text.contains(|c: char| c.is_ascii_digit());
    matches!(text, "true" | "false" | "null") || is_number()
}

/// The integer value of a JSON number, if it has one: `3.0` is 3.
fn as_integer(number: &serde_json::Number) -> Option<i64> {
    let float = || number.as_f64().filter(|float| float.fract() == 0.0);
    // From 2^53 on, a float stands for several integers.
    let exact = || float().filter(|float| float.abs() < (1_u64 << 53) as f64);
    number
        .as_i64()
        .or_else(|| exact().map(|float| float as i64))
}

/// Looks up a map field by name, with or without the colon of an EDN keyword.
pub(crate) fn field<'a>(value: &'a Json, name: &str) -> Option<&'a Json> {
    let is_named = |key: &str| key.strip_prefix(':').unwrap_or(key) == name;
    let mut fields = value.as_object()?.iter();
    fields.find_map(|(key, field)| is_named(key).then_some(field))
}

/// Whether [`canonicalize`] would leave the value unchanged.
fn is_canonical(json: &Json) -> bool {
    match json {
        Json::Number(number) => !number.is_f64(),
        Json::Array(items) => items.iter().all(is_canonical),
        Json::Object(fields) => fields.keys().is_sorted() && fields.values().all(is_canonical),
        _ => true,
    }
}

/// Canonicalizes a value: integral floats become integers, and fields are sorted.
pub fn canonicalize(json: &Json) -> Json {
    match json {
        Json::Number(number) => as_integer(number).map_or_else(|| json.clone(), Json::from),
        Json::Array(items) => items.iter().map(canonicalize).collect(),
        Json::Object(fields) => {
            let mut fields: Vec<(&String, &Json)> = fields.iter().collect();
            fields.sort_unstable_by_key(|(name, _)| *name);
            let fields = fields.into_iter();
            Json::Object(Map::from_iter(
                fields.map(|(name, field)| (name.clone(), canonicalize(field))),
            ))
        }
        _ => json.clone(),
    }
}

/// Moves values from the interner of a separately parsed chunk into that of the whole history.
#[derive(Debug, Default)]
pub struct ValueRemapper {
    texts: Vec<ValueId>,
    lists: Vec<ValueId>,
}

impl ValueRemapper {
    /// Resets the mapping for the next chunk.
    pub fn begin(&mut self, chunk: &Values) {
        self.texts.clear();
        self.texts.resize(chunk.texts.len(), ValueId::NOTHING);
        self.lists.clear();
        self.lists.resize(chunk.lists.len(), ValueId::NOTHING);
    }

    /// Returns the id in `all` of the value `id` of `chunk`.
    pub fn remap(&mut self, chunk: &Values, all: &mut Values, id: ValueId) -> ValueId {
        let index = id.index() as usize;
        match id.kind() {
            TEXT => {
                if self.texts[index].is_null() {
                    let text = chunk.texts.get(id.index());
                    self.texts[index] = ValueId::pooled(TEXT, all.texts.intern(text));
                }
                self.texts[index]
            }
            LIST => {
                if self.lists[index].is_null() {
                    let items = chunk.lists.get(id.index());
                    let items: Vec<ValueId> = items
                        .iter()
                        .map(|&item| self.remap(chunk, all, item))
                        .collect();
                    self.lists[index] = all.items(&items);
                }
                self.lists[index]
            }
            _ => id,
        }
    }
}

/// Interns slices in one arena, with an open-addressing hash table.
#[derive(Debug, Clone)]
struct SlicePool<T> {
    items: Vec<T>,
    /// Offset and length of each slice.
    slices: Vec<(u64, u32)>,
    /// Slice number plus 1, by hash; 0 is an empty slot.
    table: Vec<u32>,
    /// Offset of the last slice in `items`.
    last: usize,
}

impl<T> Default for SlicePool<T> {
    fn default() -> SlicePool<T> {
        SlicePool {
            items: Vec::new(),
            slices: Vec::new(),
            table: Vec::new(),
            last: 0,
        }
    }
}

impl<T: Copy + Eq + Hash> SlicePool<T> {
    fn len(&self) -> usize {
        self.slices.len()
    }

    fn get(&self, number: u32) -> &[T] {
        let (from, length) = self.slices[number as usize];
        &self.items[from as usize..][..length as usize]
    }

    /// Returns the number of a slice, storing it if it is new.
    fn intern(&mut self, slice: &[T]) -> u32 {
        // Keep the load factor at most one half.
        if self.slices.len() * 2 >= self.table.len() {
            self.grow();
        }
        let mut slot = self.home_slot(slice);
        while self.table[slot] != 0 {
            let number = self.table[slot] - 1;
            if self.get(number) == slice {
                return number;
            }
            slot = (slot + 1) & (self.table.len() - 1);
        }
        let from = self.add(slice) as u64;
        self.slices.push((from, slice.len() as u32));
        self.table[slot] = self.slices.len() as u32;
        self.table[slot] - 1
    }

    /// Stores a slice and returns its offset. A prefix or an extension of the last slice shares its storage.
    fn add(&mut self, slice: &[T]) -> usize {
        let last = &self.items[self.last..];
        let shared = last.len().min(slice.len());
        if shared == 0 || last[..shared] != slice[..shared] {
            self.last = self.items.len();
            self.items.extend_from_slice(slice);
        } else {
            self.items.extend_from_slice(&slice[shared..]);
        }
        self.last
    }

    fn home_slot(&self, slice: &[T]) -> usize {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(slice);
        hash as usize & (self.table.len() - 1)
    }

    fn grow(&mut self) {
        let size = (self.table.len() * 2).max(64);
        self.table = vec![0; size];
        for number in 0..self.slices.len() as u32 {
            let mut slot = self.home_slot(self.get(number));
            while self.table[slot] != 0 {
                slot = (slot + 1) & (size - 1);
            }
            self.table[slot] = number + 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn any_json() -> impl Strategy<Value = Json> {
        let leaf = prop_oneof![
            Just(Json::Null),
            any::<bool>().prop_map(Json::from),
            any::<i64>().prop_map(Json::from),
            (-3..4_i64).prop_map(Json::from),
            (-3..4_i64).prop_map(|number| (number as f64).into()),
            any::<u64>().prop_map(Json::from),
            any::<f64>().prop_map(|number| json!(number)),
            "[a-c\"\\\\é\n]{0,3}".prop_map(Json::from),
        ];
        leaf.prop_recursive(3, 20, 4, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Json::from),
                prop::collection::btree_map("[ab]", inner, 0..3)
                    .prop_map(|fields| fields.into_iter().collect()),
            ]
        })
    }

    /// Reference equality: numbers by value, everything else structurally.
    fn reference_eq(one: &Json, other: &Json) -> bool {
        match (one, other) {
            (Json::Number(one), Json::Number(other)) => {
                one == other
                    || (one.is_f64() != other.is_f64()
                        && one.as_f64() == other.as_f64()
                        && one.as_f64().is_some_and(|float| float.abs() < 9e15))
            }
            (Json::Array(one), Json::Array(other)) => {
                one.len() == other.len() && one.iter().zip(other).all(|(a, b)| reference_eq(a, b))
            }
            (Json::Object(one), Json::Object(other)) => {
                one.len() == other.len()
                    && (one.iter()).all(|(k, a)| other.get(k).is_some_and(|b| reference_eq(a, b)))
            }
            _ => one == other,
        }
    }

    proptest! {
        #![proptest_config(test_settings::seeded(256))]

        #[test]
        fn ids_are_equal_exactly_for_equal_values(
            jsons in prop::collection::vec(any_json(), 1..30),
        ) {
            let mut all = Values::default();
            let mut chunk = Values::default();
            let mut mover = ValueRemapper::default();
            let kept: Vec<ValueId> = jsons.iter().map(|json| all.intern(json)).collect();
            let in_piece: Vec<ValueId> = jsons.iter().map(|json| chunk.intern(json)).collect();
            mover.begin(&chunk);
            for (slot, (json, id)) in jsons.iter().zip(&kept).enumerate() {
                prop_assert!(reference_eq(json, &all.json(*id)), "{json} {}", all.json(*id));
                prop_assert_eq!(mover.remap(&chunk, &mut all, in_piece[slot]), *id);
                for (other, other_datum) in jsons.iter().zip(&kept) {
                    prop_assert_eq!(reference_eq(json, other), id == other_datum, "{} {}", json, other);
                }
            }
        }
    }

    #[test]
    fn growing_log_shares_its_prefix() {
        let mut values = Values::default();
        let numbers: Vec<ValueId> = (0..1000).map(|number| values.number(number)).collect();
        for length in [3, 1, 900, 5, 1000, 1000] {
            let list = values.items(&numbers[..length]);
            assert_eq!(values.list(list), Some(&numbers[..length]));
        }
        assert_eq!(values.lists.items.len(), 1000);
        let other = values.items(&numbers[500..]);
        assert_eq!(values.list(other), Some(&numbers[500..]));
    }

    #[test]
    fn long_values_have_their_middle_elided() {
        let mut values = Values::default();
        let list: Json = (0..100_000).collect();
        let list = values.intern(&list);
        let rendered = values.display(list, 20);
        assert!(
            rendered.starts_with("[0,1") && rendered.ends_with("99999]"),
            "{rendered}"
        );
        let text = values.intern(&json!("short"));
        assert_eq!(values.display(text, 20), "short");
    }

    #[test]
    fn ambiguous_strings_are_quoted() {
        let mut values = Values::default();
        let mut render = |json: Json| {
            let id = values.intern(&json);
            values.display(id, 20)
        };
        for text in ["5", "-1.5e3", " 05", "true", "null"] {
            assert_eq!(render(json!(text)), format!("\"{text}\""));
        }
        for text in ["x5", "5 of 7", "nan", "True", ""] {
            assert_eq!(render(json!(text)), text);
        }
        assert_eq!(render(json!(5)), "5");
        assert_eq!(render(json!([5, "5"])), "[5,\"5\"]");
        let server = values.text("7");
        assert_eq!(values.display_plain(server, 20), "7");
    }
}
