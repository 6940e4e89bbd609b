//! `plan.json`, the resolved plan that a run saves.

mod upgrade;

use serde::{Deserialize, Serialize};

use super::Plan;
pub use upgrade::upgrade_system;

/// The format that this release writes. Format 1 has no number.
const FORMAT: u32 = 2;

#[derive(Debug, thiserror::Error)]
pub enum SavedPlanError {
    #[error(
        "it has format {0}, and this paxosctl reads formats 1 to {FORMAT}; use a later release"
    )]
    UnknownFormat(u32),
    #[error(transparent)]
    Malformed(#[from] serde_json::Error),
}

impl Plan {
    /// The text of `plan.json`.
    pub fn to_json(&self) -> String {
        #[derive(Serialize)]
        struct Numbered<'a> {
            format: u32,
            #[serde(flatten)]
            plan: &'a Plan,
        }
        let numbered = Numbered {
            format: FORMAT,
            plan: self,
        };
        serde_json::to_string_pretty(&numbered).expect("a plan is JSON")
    }

    /// Reads the `plan.json` of any release.
    ///
    /// # Errors
    /// The file is malformed, or from a later release.
    pub fn from_json(json: &[u8]) -> Result<Plan, SavedPlanError> {
        #[derive(Deserialize)]
        struct Header {
            format: Option<u32>,
        }
        match serde_json::from_slice::<Header>(json)?.format {
            Some(FORMAT) => Ok(serde_json::from_slice(json)?),
            Some(other) => Err(SavedPlanError::UnknownFormat(other)),
            None => {
                let mut plan = serde_json::from_slice(json)?;
                upgrade::upgrade_plan(&mut plan)?;
                // With the same parser as above, so that the program holds one instance of its large code.
                Ok(serde_json::from_slice(&serde_json::to_vec(&plan)?)?)
            }
        }
    }
}
