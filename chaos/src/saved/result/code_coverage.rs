//! Code coverage: the functions that the servers reached, in a run or a search.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{RunResult, SourceLocation};
use crate::system::Release;

const VERSION: u32 = 1;

/// The contents of `coverage.json`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct CodeCoverage {
    version: u32,
    pub programs: Vec<ProgramCoverage>,
    /// The limits of the observation.
    pub notes: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ProgramCoverage {
    pub path: String,
    pub checksum: u32,
    /// Whether it is the previous release, which only the list of functions shows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_previous: bool,
    pub functions: Vec<FunctionCoverage>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FunctionCoverage {
    #[serde(flatten)]
    pub definition: SourceLocation,
    /// A package or a source file.
    pub unit: String,
    pub origin: CodeOrigin,
    pub reached: Reached,
    /// The form by which a plan names the function, if others have its name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
}

impl FunctionCoverage {
    pub fn name_in_plans(&self) -> &String {
        self.selector.as_ref().unwrap_or(&self.definition.function)
    }

    /// The key that is equal for all its copies. Only their lines tell the closures of a Rust function apart.
    fn identity(&self) -> (&str, Option<&str>, Option<&str>, Option<u32>) {
        let SourceLocation {
            function,
            file,
            line,
        } = &self.definition;
        let line = line.filter(|_| function.ends_with("{{closure}}"));
        (function, file.as_deref(), self.selector.as_deref(), line)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CodeOrigin {
    Own,
    Dependency,
    /// The standard library, which reports omit.
    Standard,
}

/// The coverage of several runs is the maximum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reached {
    Never,
    NotObservable,
    WithFaults,
    WithoutFaults,
}

/// One run's observation of one executable. Its `functions` are empty if the caller has them already.
#[derive(Debug, Clone)]
pub struct ProgramRun {
    pub program: ProgramCoverage,
    pub hits: Vec<CodeHit>,
}

/// The first execution of a function's entry or site during startup, or the first afterwards.
#[derive(Debug, Clone, Copy)]
pub struct CodeHit {
    /// An index into the program's functions.
    pub function: usize,
    pub site: Option<u32>,
    pub synchronizes: bool,
    /// `None` during startup.
    pub at_us: Option<u64>,
}

/// The part of the coverage that reports show.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CodeSummary {
    /// The program's own code comes first.
    pub units: Vec<UnitCoverage>,
    /// Some of its own functions that never ran. Those whose names suggest recovery or replication come first.
    pub never_reached: Vec<String>,
}

/// The numbers of functions in a package or a source file.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UnitCoverage {
    pub name: String,
    /// False for a dependency.
    pub is_own: bool,
    pub without_faults: u64,
    /// Reached only after a fault.
    pub with_faults: u64,
    pub never: u64,
    /// Inlined, and not seen to run.
    pub not_observable: u64,
}

impl RunResult {
    /// The time from which the servers may have been disturbed.
    pub fn first_fault_us(&self) -> u64 {
        let faults = self
            .faults
            .iter()
            .filter(|it| !it.never_fired())
            .map(|it| it.fired_at_us);
        let stalls = self.simulation.iter().flat_map(|it| {
            it.failpoints
                .iter()
                .map(|stack| stack.at_us + 1)
                .chain((it.stalls > 0).then_some(0))
        });
        faults.chain(stalls).min().unwrap_or(u64::MAX)
    }
}

impl CodeCoverage {
    pub fn is_empty(&self) -> bool {
        self.programs.is_empty() && self.notes.is_empty()
    }

    pub fn program(&self, checksum: u32) -> Option<&ProgramCoverage> {
        self.programs.iter().find(|it| it.checksum == checksum)
    }

    fn add_notes(&mut self, notes: &[String]) {
        self.notes.extend_from_slice(notes);
        self.notes.sort();
        self.notes.dedup();
    }

    pub fn add_run(&mut self, runs: &[ProgramRun], result: &RunResult) {
        let first_fault_us = Some(result.first_fault_us());
        result
            .simulation
            .iter()
            .for_each(|it| self.add_notes(&it.code_notes));
        for ProgramRun { program, hits } in runs {
            if self.program(program.checksum).is_none() {
                self.programs.push(program.clone());
            }
            for known in self
                .programs
                .iter_mut()
                .filter(|it| it.checksum == program.checksum)
            {
                for hit in hits {
                    let reached = &mut known.functions[hit.function].reached;
                    *reached = (*reached).max(if hit.at_us < first_fault_us {
                        Reached::WithoutFaults
                    } else {
                        Reached::WithFaults
                    });
                }
            }
        }
    }

    /// Different builds of a program stay apart.
    pub fn merge(&mut self, other: CodeCoverage) {
        self.add_notes(&other.notes);
        for program in other.programs {
            match self.programs.iter_mut().find(|it| {
                it.checksum == program.checksum && it.functions.len() == program.functions.len()
            }) {
                Some(known) => known
                    .functions
                    .iter_mut()
                    .zip(program.functions)
                    .for_each(|(sum, more)| sum.reached = sum.reached.max(more.reached)),
                None => self.programs.push(program),
            }
        }
    }

    /// The functions of one release by origin and unit. One without a unit is listed under its executable. Of the copies of a function,
    /// that which got furthest stands for all.
    pub(crate) fn by_unit(
        &self,
        release: Release,
    ) -> BTreeMap<(CodeOrigin, &str), Vec<&FunctionCoverage>> {
        let mut units = BTreeMap::<_, Vec<_>>::new();
        let programs = self.programs.iter();
        for program in programs.filter(|program| program.is_previous != release.is_current()) {
            for function in program
                .functions
                .iter()
                .filter(|it| it.origin != CodeOrigin::Standard)
            {
                let unit = if function.unit.is_empty() {
                    &program.path
                } else {
                    &function.unit
                };
                units
                    .entry((function.origin, unit.as_str()))
                    .or_default()
                    .push(function);
            }
        }
        for functions in units.values_mut() {
            functions.sort_by_key(|function| (function.identity(), Reverse(function.reached)));
            functions.dedup_by_key(|function| function.identity());
        }
        units
    }

    pub fn json(&self) -> String {
        let mut saved = CodeCoverage {
            version: VERSION,
            ..self.clone()
        };
        saved.programs.iter_mut().for_each(|program| {
            program
                .functions
                .retain(|it| it.origin != CodeOrigin::Standard)
        });
        serde_json::to_string(&saved).expect("coverage is JSON")
    }

    /// # Errors
    /// The file is damaged, or from a later release.
    pub fn from_json(bytes: &[u8]) -> Result<CodeCoverage, String> {
        let coverage: CodeCoverage =
            serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
        match coverage.version {
            VERSION => Ok(coverage),
            other => Err(format!("its version is {other}; upgrade paxosctl")),
        }
    }
}
