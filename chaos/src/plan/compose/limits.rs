//! Limits on the size of a project.
//!
//! Variables, aliases, `extends`, `include` and replicas all copy data, and their factors multiply. Every copy is
//! therefore charged to one [`Budget`].

use std::cell::Cell;

use super::file::{ComposeFile, items};
use crate::plan::error::SourceSpan;
use crate::plan::raw::entries;
use crate::plan::reader::Reader;
use crate::plan::yaml::{Content, MAX_EXPANDED_BYTES, NODE_BYTES, YamlNode};

/// Maximum length of a chain of `extends` or `include`.
pub(super) const MAX_DEPTH: usize = 32;
/// Maximum number of Compose files read for one project.
pub(super) const MAX_FILES: usize = 1000;
/// Maximum number of services, including those that do not run.
const MAX_SERVICES: usize = 1000;
/// Maximum number of items that all services together have under one of [`PAIRWISE_KEYS`].
const MAX_ITEMS: usize = 5000;
/// Keys whose items are compared with each other, in quadratic time.
const PAIRWISE_KEYS: &str =
    "volumes volumes_from tmpfs configs secrets ports depends_on links networks env_file";

/// The number of bytes to which a project has expanded so far.
#[derive(Debug, Default)]
pub(super) struct Budget {
    used: Cell<usize>,
    is_reported: Cell<bool>,
}

impl Budget {
    pub fn charge(&self, bytes: usize) {
        self.used.set(self.used.get().saturating_add(bytes));
    }

    pub fn charge_tree(&self, node: &YamlNode) {
        self.charge(NODE_BYTES);
        match &node.content {
            Content::Empty => {}
            Content::Text(text) => self.charge(text.text.len()),
            Content::List(items) => items.iter().for_each(|item| self.charge_tree(item)),
            Content::Map(all) => {
                for (key, value) in all {
                    self.charge_tree(key);
                    self.charge_tree(value);
                }
            }
        }
    }

    pub fn is_exceeded(&self) -> bool {
        self.used.get() > MAX_EXPANDED_BYTES
    }

    /// Copies and charges a text. Beyond the budget the copy is empty, so [`check_budget`] must follow.
    pub fn copy(&self, text: &str) -> String {
        self.charge(text.len());
        match self.is_exceeded() {
            true => String::new(),
            false => text.to_owned(),
        }
    }
}

/// Fails if the budget is exceeded. Only the first failure is reported.
pub(super) fn check_budget(reader: &mut Reader, budget: &Budget, span: SourceSpan) -> Option<()> {
    if budget.is_exceeded() && !budget.is_reported.replace(true) {
        let limit = MAX_EXPANDED_BYTES >> 20;
        let message = format!("the project expands to more than the limit of {limit} MiB");
        let help = "each use of a variable, an alias, `extends` or `include` counts, and so does each replica";
        reader.error(span, message, help);
    }
    (!budget.is_exceeded()).then_some(())
}

pub(super) fn check_service_count(reader: &mut Reader, root: &YamlNode) -> Option<()> {
    let services = || items(root, "services").iter().flat_map(entries);
    let Some((_, excess)) = services().nth(MAX_SERVICES) else {
        return Some(());
    };
    let count = services().count();
    let message = format!("the project has {count} services, and the limit is {MAX_SERVICES}");
    let help = "move the services under test to a file of their own";
    reader.error(excess.key.span, message, help);
    None
}

pub(super) fn check_item_counts(reader: &mut Reader, file: &ComposeFile) -> Option<()> {
    for key in PAIRWISE_KEYS.split(' ') {
        let mut count = 0;
        for service in file.services() {
            count += match items(service.config, key) {
                [map] if map.is_map() => entries(map).count(),
                list => list.len(),
            };
            if count > MAX_ITEMS {
                let message = format!(
                    "the services have more than the limit of {MAX_ITEMS} items in `{key}`"
                );
                let help = "remove the items that the test does not need";
                reader.error(service.key.span, message, help);
                return None;
            }
        }
    }
    Some(())
}
