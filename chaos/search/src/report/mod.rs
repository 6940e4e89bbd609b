//! The reports of `paxosctl explore`.

mod activity;
mod calls;
mod coverage;
mod document;
mod finding;

use serde::Serialize;

use crate::explore::summary::obligations::Obligation;
use crate::explore::summary::{Exploration, Finding, KindStatus, evidence};
use paxosctl_engine::saved::result::{SCHEMA_VERSION, Verdict};

impl Exploration {
    /// The JSON report, which [`Exploration::from_json`] reads back.
    pub fn json(&self) -> String {
        #[derive(Serialize)]
        struct Document<'a> {
            schema_version: u32,
            verdict: Verdict,
            exit_code: u8,
            reasons: Vec<String>,
            obligations: Vec<Obligation>,
            #[serde(flatten)]
            exploration: &'a Exploration,
        }
        paxosctl_engine::report::pretty_json(&Document {
            schema_version: SCHEMA_VERSION,
            verdict: self.verdict(),
            exit_code: self.verdict().exit_code(),
            reasons: self.reasons(),
            obligations: self.obligations(),
            exploration: self,
        })
    }
}
