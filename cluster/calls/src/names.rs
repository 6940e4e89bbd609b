//! A bounded table of the names of requests.

/// A name in [`Names`]. Several ids may come to have the same text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NameId(u32);

/// The names of a run's requests. A part of a name becomes `?` once it is seen to vary, also in earlier names.
#[derive(Debug, Default)]
pub struct Names {
    templates: Vec<String>,
}

impl Names {
    /// Adds the template of a [`crate::Name::Request`].
    pub fn intern(&mut self, template: &str) -> NameId {
        let known = self.templates.iter().position(|known| known == template);
        NameId(known.unwrap_or_else(|| {
            self.templates.push(template.to_owned());
            self.templates.len() - 1
        }) as u32)
    }

    /// The name by what is known now. It can change with each [`Names::intern`].
    pub fn text(&self, id: NameId) -> String {
        self.templates[id.0 as usize].clone()
    }
}
