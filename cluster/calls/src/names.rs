//! A bounded table of the names of requests, which hides the parts that vary.
//!
//! A *place* is the text before a segment of a path, without the method, or before the last word of any other name. One request cannot
//! tell `/users/alice` from `/users/search`, so a place varies once more words were seen there than an API plausibly has.

use std::collections::{BTreeMap, BTreeSet};

const MAX_NAMES: usize = 4096;
/// The most routes at one place.
const MAX_ROUTES: usize = 48;
/// The most routes below a plural, such as `/users/`, where ids are the convention.
const MAX_ROUTES_OF_COLLECTION: usize = 8;
/// The most routes at one place that look like random letters, if they are a third of all.
const MAX_RANDOM_ROUTES: usize = 2;
/// The most tables or scripts after one verb.
const MAX_OBJECTS: usize = 256;

/// A name in [`Names`]. Several ids may come to have the same text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NameId(u32);

/// The names of a run's requests. A part of a name becomes `?` once it is seen to vary, also in earlier names.
#[derive(Debug, Default)]
pub struct Names {
    /// By id, each with `?` at the places that are known to vary.
    texts: Vec<String>,
    ids: BTreeMap<String, NameId>,
    words_by_place: BTreeMap<String, BTreeSet<String>>,
    varying_places: BTreeSet<String>,
}

impl Names {
    /// Adds the template of a [`crate::Name::Request`]. In a full table, all new names are `?`.
    pub fn intern(&mut self, template: &str) -> NameId {
        if let Some(id) = self.ids.get(template) {
            return *id;
        }
        let text = self.generalize(template);
        if let Some(id) = self.ids.get(&text) {
            return *id;
        }
        let id = NameId(self.texts.len() as u32);
        if self.texts.len() < MAX_NAMES {
            self.ids.insert(text.clone(), id);
            self.texts.push(text);
            self.learn(id);
        }
        id
    }

    /// The name by what is known now. It can change with each [`Names::intern`].
    pub fn text(&self, id: NameId) -> String {
        self.texts
            .get(id.0 as usize)
            .map_or("?", String::as_str)
            .to_owned()
    }

    fn generalize(&self, template: &str) -> String {
        let (start, words) = split(template);
        let mut text = String::with_capacity(template.len());
        let mut copied = 0;
        for (offset, word) in words {
            text.push_str(&template[copied..offset]);
            let varies = !word.is_empty() && self.varying_places.contains(&text[start..]);
            text.push_str(if varies { "?" } else { word });
            copied = offset + word.len();
        }
        text + &template[copied..]
    }

    /// Counts the words of a new name. Where a place turns out to vary, the names below it merge, and are counted again.
    fn learn(&mut self, id: NameId) {
        let mut uncounted = BTreeSet::from([id.0 as usize]);
        while let Some(index) = uncounted.pop_first() {
            self.texts[index] = self.generalize(&self.texts[index]);
            let Some(place) = self.count_words(index) else {
                continue;
            };
            let is_below = |text: &String| text[split(text).0..].starts_with(&place);
            uncounted.extend((0..self.texts.len()).filter(|index| is_below(&self.texts[*index])));
            self.words_by_place
                .retain(|other, _| !other.starts_with(&place));
            self.varying_places.insert(place);
        }
    }

    /// Returns the first place that a name shows to vary.
    fn count_words(&mut self, index: usize) -> Option<String> {
        let text = &self.texts[index];
        let (start, words) = split(text);
        for (offset, word) in words.filter(|(_, word)| !matches!(*word, "" | "?")) {
            let place = &text[start..offset];
            let known = self.words_by_place.entry(place.to_owned()).or_default();
            if known.insert(word.to_owned()) && varies(place, known) {
                return Some(place.to_owned());
            }
        }
        None
    }
}

/// Returns the offset at which a name's places start, and its words that may vary, each with its offset.
fn split(name: &str) -> (usize, impl Iterator<Item = (usize, &str)>) {
    let path = name.find('/');
    let first = path
        .or_else(|| name.rfind(' '))
        .map_or(name.len(), |separator| separator + 1);
    let words = name[first..].split('/').scan(first, |offset, word| {
        let start = *offset;
        *offset += word.len() + 1;
        Some((start, word))
    });
    (path.unwrap_or(0), words)
}

fn varies(place: &str, words: &BTreeSet<String>) -> bool {
    if !place.starts_with('/') {
        return words.len() > MAX_OBJECTS;
    }
    let is_plural = place.ends_with("s/") && !place.ends_with("ss/") && !place.ends_with("us/");
    let limit = if is_plural {
        MAX_ROUTES_OF_COLLECTION
    } else {
        MAX_ROUTES
    };
    let random = words.iter().filter(|word| looks_random(word)).count();
    words.len() > limit || (random > MAX_RANDOM_ROUTES && 3 * random >= words.len())
}

/// Whether a word has five consonants in a row, or mixes cases more than camel case does. Half of all random words of eight letters do.
fn looks_random(word: &str) -> bool {
    let is_consonant = |byte: &u8| byte.is_ascii_lowercase() && !b"aeiouy".contains(byte);
    let capitals = word.bytes().filter(u8::is_ascii_uppercase).count();
    word.as_bytes()
        .windows(5)
        .any(|letters| letters.iter().all(is_consonant))
        || (word.len() >= 5 && 3 * capitals > word.len())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const USERS: [&str; 9] = [
        "alice", "bob", "carol", "dave", "erin", "frank", "grace", "heidi", "ivan",
    ];

    /// The distinct texts after all templates were added.
    fn texts(templates: impl IntoIterator<Item = String>) -> Vec<String> {
        let mut names = Names::default();
        let ids: Vec<_> = templates
            .into_iter()
            .map(|template| names.intern(&template))
            .collect();
        Vec::from_iter(
            ids.iter()
                .map(|id| names.text(*id))
                .collect::<BTreeSet<_>>(),
        )
    }

    /// A distinct pronounceable word for each number.
    fn word(number: usize) -> String {
        number
            .to_string()
            .bytes()
            .flat_map(|digit| [char::from(digit - b'0' + b'k'), 'a'])
            .collect()
    }

    #[test]
    fn an_api_keeps_its_routes() {
        for prefix in ["", "/api/v1", "/shop"] {
            let mut routes: Vec<_> = (0..30)
                .map(|route| format!("GET {prefix}/{}", word(route)))
                .collect();
            routes.extend(
                ["healthcheck", "orders/search", "orders/?/cancel"]
                    .map(|route| format!("POST {prefix}/{route}")),
            );
            routes.sort();
            assert_eq!(texts(routes.clone()), routes);
        }
    }

    #[test]
    fn the_members_of_a_collection_are_hidden_also_in_earlier_names() {
        let templates = USERS.iter().flat_map(|user| {
            [
                format!("GET /users/{user}"),
                format!("PUT /users/{user}/cart"),
            ]
        });
        assert_eq!(
            texts(templates.chain(["GET /users/".into()])),
            ["GET /users/", "GET /users/?", "PUT /users/?/cart"]
        );
    }

    #[test]
    fn words_below_merged_segments_are_counted_together() {
        let templates = USERS
            .iter()
            .map(|user| format!("GET /users/{user}/friends/{user}"));
        assert_eq!(texts(templates), ["GET /users/?/friends/?"]);
    }

    #[test]
    fn tables_that_vary_are_hidden() {
        let templates = (0..300).map(|table| format!("DROP {}", word(table)));
        assert_eq!(
            texts(templates.chain(["INSERT jobs".into(), "BEGIN".into()])),
            ["BEGIN", "DROP ?", "INSERT jobs"]
        );
    }

    #[test]
    fn the_table_is_bounded() {
        let texts = texts((0..2 * MAX_NAMES).map(word));
        assert_eq!((texts.len(), texts[0].as_str()), (MAX_NAMES + 1, "?"));
    }

    proptest! {
        #![proptest_config(test_settings::seeded(50))]

        #[test]
        fn random_keys_are_hidden(keys in prop::collection::vec("[a-z]{10}|[a-zA-Z]{10}", 20)) {
            prop_assert_eq!(texts(keys.iter().map(|key| format!("GET /kv/{key}"))), ["GET /kv/?"]);
        }
    }
}
