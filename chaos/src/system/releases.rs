//! The `previous` key of a description: the release from which the system can be upgraded.

use serde::{Deserialize, Serialize};

use super::Description;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Previous {
    /// Replaces the program of a server's first process.
    pub program: String,
    /// The role that is upgraded; `None` for all servers.
    pub role: Option<String>,
    /// Whether an upgraded server may return to this release.
    pub downgrade: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Release {
    #[default]
    Current,
    Previous,
}

impl Release {
    /// The `program` with which a restart selects this release.
    pub fn placeholder(self) -> &'static str {
        match self {
            Release::Current => "{current}",
            Release::Previous => "{previous}",
        }
    }

    pub fn from_placeholder(program: &str) -> Option<Release> {
        [Release::Current, Release::Previous]
            .into_iter()
            .find(|it| it.placeholder() == program)
    }

    pub fn is_current(&self) -> bool {
        *self == Release::Current
    }
}

impl Description {
    /// The program that replaces a server's own, given the `program` of a restart. `None` if it runs its own.
    pub fn replacement(&self, server: &str, program: &str) -> Option<String> {
        match Release::from_placeholder(program) {
            None => Some(program.to_owned()),
            Some(Release::Current) => None,
            Some(Release::Previous) => {
                let previous = self.previous.as_ref()?;
                let has_role = previous.role.is_none()
                    || previous.role
                        == self
                            .role_of(server)
                            .or_else(|| self.role(server))
                            .map(|it| it.name);
                (has_role && !self.sidecars.contains_key(server))
                    .then(|| self.program(&previous.program))
            }
        }
    }
}
