//! The built-in descriptions.

use std::sync::LazyLock;

use paxosctl_engine as engine;

use crate::convert_struct;
use crate::internal::{Convert, released};
use crate::plan::PlanErrors;
use crate::system::Description;

/// A built-in system description, or a bundled file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BuiltIn {
    pub name: &'static str,
    /// The file, with its comments.
    pub text: &'static str,
}

convert_struct!(BuiltIn = engine::system::BuiltIn { name, text });

impl BuiltIn {
    /// Parses the built-in description.
    pub fn description(&self) -> Result<Description, PlanErrors> {
        self.to_engine().description().map(released)
    }

    /// The directory in which every node finds the bundled files.
    pub const BUNDLED_DIR: &str = engine::system::BuiltIn::BUNDLED_DIR;

    /// All bundled files.
    pub fn bundled_files() -> &'static [BuiltIn] {
        static ALL: LazyLock<Vec<BuiltIn>> =
            LazyLock::new(|| released(engine::system::BuiltIn::bundled_files().to_vec()));
        &ALL
    }

    /// Looks up a bundled file by name.
    pub fn bundled_file(name: &str) -> Option<&'static BuiltIn> {
        BuiltIn::bundled_files()
            .iter()
            .find(|file| file.name == name)
    }

    /// Hint that lists the bundled files.
    pub fn bundled_hint() -> String {
        engine::system::BuiltIn::bundled_hint()
    }

    /// The chat, described like an external system. Plans do not use it, since the native backend knows more about the
    /// chat than a description can express.
    pub const CHAT: BuiltIn = BuiltIn {
        name: engine::system::BuiltIn::CHAT.name,
        text: engine::system::BuiltIn::CHAT.text,
    };
}

/// All built-in systems.
pub fn builtins() -> &'static [BuiltIn] {
    static ALL: LazyLock<Vec<BuiltIn>> =
        LazyLock::new(|| released(engine::system::builtins().to_vec()));
    &ALL
}

/// Looks up a built-in system by name.
pub fn builtin(name: &str) -> Option<&'static BuiltIn> {
    builtins().iter().find(|system| system.name == name)
}
