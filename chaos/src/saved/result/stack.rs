//! The stacks of the threads that failpoints stopped.

use serde::{Deserialize, Serialize};

use super::RunResult;

/// A thread at a failpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Stack {
    /// The ids of the faults that waited for the failpoint, separated by commas.
    pub fault: String,
    pub server: String,
    /// The thread's name.
    pub thread: String,
    /// The time of the run.
    pub at_us: u64,
    /// The innermost comes first. Empty for a language runtime.
    pub frames: Vec<SourceLocation>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SourceLocation {
    pub function: String,
    pub file: Option<String>,
    pub line: Option<u32>,
}

impl RunResult {
    /// The distinct stacks at the run's failpoints, beginning with the nearest to the first violation.
    pub fn stacks(&self) -> Vec<&Stack> {
        let mut all = Vec::from_iter(self.simulation.iter().flat_map(|it| &it.failpoints));
        let violated_us = self
            .violations()
            .filter_map(|it| it.at_us)
            .min()
            .unwrap_or(0);
        // A lost write is acknowledged before the fault that loses it, so a slightly later failpoint may still be the cause.
        const LATER_FACTOR: u64 = 10;
        all.sort_by_key(|it| {
            it.at_us
                .abs_diff(violated_us)
                .saturating_mul(if it.at_us > violated_us {
                    LATER_FACTOR
                } else {
                    1
                })
        });
        let mut distinct: Vec<&Stack> = Vec::new();
        for stack in all {
            let is_same = |known: &&Stack| {
                known.frames == stack.frames
                    && (!stack.frames.is_empty() || known.thread == stack.thread)
            };
            match distinct.iter().position(is_same) {
                None => distinct.push(stack),
                // Of equal stacks, one before the violation is the likelier cause.
                Some(known)
                    if stack.at_us <= violated_us && violated_us < distinct[known].at_us =>
                {
                    distinct[known] = stack;
                }
                Some(_) => {}
            }
        }
        distinct
    }
}
