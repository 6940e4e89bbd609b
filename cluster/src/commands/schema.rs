//! `schema`: prints the JSON schema of results.

use paxosctl_engine::report::RESULT_SCHEMA;

use crate::cli::SchemaKind;
use crate::exit::{Exit, Failure};
use crate::output::print;

pub fn schema(of: SchemaKind) -> Result<Exit, Failure> {
    match of {
        SchemaKind::Result => print(RESULT_SCHEMA)?,
    }
    Ok(Exit::Success)
}
