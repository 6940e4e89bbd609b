//! Converts command-line arguments to an entry of a plan's `faults`.

use paxosctl_engine::plan::absolute_image;

use super::apply::InjectRequest;
use crate::cli::FaultCommand;
use crate::state::{Clusters, RawFault};

impl InjectRequest {
    pub(in crate::commands) fn new(args: FaultCommand, clusters: Clusters) -> InjectRequest {
        let options = args.parameters.into_iter().map(|(key, value)| match key {
            "program" => (key.to_owned(), absolute_program(value)),
            "image" => (key.to_owned(), absolute_image(&value)),
            _ => (key.to_owned(), value),
        });
        InjectRequest {
            fault: RawFault {
                verb: args.kind.name.to_owned(),
                on: args.selector,
                options: Some(options.collect()).filter(|options: &Vec<_>| !options.is_empty()),
            },
            duration: args.duration,
            options: args.options,
            clusters,
        }
    }
}

/// Makes a program's path absolute, because an exported plan may be saved elsewhere.
fn absolute_program(program: String) -> String {
    match program.contains('/') {
        true => std::path::absolute(&program).map_or(program, |path| path.display().to_string()),
        false => program,
    }
}
