//! Benchmarks the checkers per workload and claim: the history of a correct store is written to a file, then imported
//! and checked as `paxosctl check` does.

use std::collections::HashMap;
use std::fmt;
use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Write};
use std::path::Path;

use paxosctl_judge::linearizability::json_value;
use serde::Serialize;

use super::store::SyntheticLoad;
use crate::external::import::{self, Request};
use crate::rss;
use crate::saved::history::Line;
use crate::saved::result::Verdict;
use crate::system::Claim;
use crate::workload::{Call, Model, OpKind, Outcome, Workload};

/// Unit of the CPU times in `/proc` (`USER_HZ`), which is the same for all programs.
const TICKS_PER_SECOND: f64 = 100.0;

/// Cost of importing and checking one history.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ClaimRun {
    pub workload: &'static str,
    /// `None` for a workload that tests a fixed guarantee regardless of the claim.
    pub claim: Option<&'static str>,
    /// Excludes the final reads.
    pub operations: u64,
    pub processes: usize,
    pub history_bytes: u64,
    pub verdict: Verdict,
    /// Total over all checks.
    pub comparisons: u64,
    /// User and system time of all threads; `None` if unavailable.
    pub cpu_s: Option<f64>,
    /// The peak resident memory of this process meanwhile; `None` if unavailable.
    pub peak_memory_bytes: Option<u64>,
}

/// The claims that can be made about a workload, except isolation levels.
pub(crate) fn applicable_claims(model: Model) -> impl Iterator<Item = Claim> {
    let claims = Claim::all().filter(move |claim| claim.applies_to(model));
    claims.take(if model.has_fixed_claim() {
        1
    } else {
        usize::MAX
    })
}

/// Measures each workload under each of its claims, with histories of `operations` operations at `path`. Isolation
/// levels are measured by [`transactions`](super::transactions()).
///
/// # Errors
/// The file cannot be written or read.
pub fn claims(path: &Path, operations: u64) -> io::Result<Vec<ClaimRun>> {
    claims_with_progress(path, operations, &|_, _| {})
}

/// Like [`claims`], and calls `on_start` before each measurement.
///
/// # Errors
/// The file cannot be written or read.
pub fn claims_with_progress(
    path: &Path,
    operations: u64,
    on_start: &dyn Fn(Model, Claim),
) -> io::Result<Vec<ClaimRun>> {
    let mut runs = Vec::new();
    let plain = Model::for_external_systems().map(|model| (model, false));
    let deleting = Model::for_external_systems().filter(|model| model.deletion().is_some());
    for (model, has_deletions) in plain.chain(deleting.map(|model| (model, true))) {
        for is_stale in [false, true] {
            let claims =
                applicable_claims(model).filter(|claim| claim.allows_stale_reads() == is_stale);
            let claims: Vec<Claim> = claims.collect();
            if claims.is_empty() {
                continue;
            }
            let load = SyntheticLoad {
                model,
                is_stale,
                has_deletions,
                operations,
                servers: 1,
                seed: operations,
            };
            write(path, load)?;
            for claim in claims {
                on_start(model, claim);
                runs.push(measure(path, load, claim)?);
            }
            fs::remove_file(path)?;
        }
    }
    Ok(runs)
}

fn measure(path: &Path, load: SyntheticLoad, claim: Claim) -> io::Result<ClaimRun> {
    let file = File::open(path)?;
    let history_bytes = file.metadata()?.len();
    let mut request = Request::new(Workload::Planned(load.model), claim);
    request.keys_in_values = Some(false);
    rss::reset_peak();
    let cpu_before = cpu_seconds();
    let mut input = BufReader::with_capacity(1 << 16, file);
    let checked = import::check(&mut input, &request).map_err(io::Error::other)?;
    let result = &checked.result;
    let checks = result.checks.iter();
    let comparisons = checks.filter_map(|check| result.comparisons(&check.property));
    Ok(ClaimRun {
        workload: match load.model.deletion() {
            Some(OpKind::Remove) if load.has_deletions => "set+remove",
            Some(_) if load.has_deletions => "register+delete",
            _ => load.model.as_str(),
        },
        claim: (!load.model.has_fixed_claim()).then(|| claim.as_str()),
        operations: load.operations,
        processes: result.clients.len(),
        history_bytes,
        verdict: result.verdict,
        comparisons: comparisons.sum(),
        cpu_s: cpu_before
            .zip(cpu_seconds())
            .map(|(cpu_before, now)| now - cpu_before),
        peak_memory_bytes: rss::peak_bytes(),
    })
}

fn cpu_seconds() -> Option<f64> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    // `utime` and `stime` are the twelfth and thirteenth fields after the name of the program.
    let times = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
    let ticks: Option<f64> = times.map(|ticks| ticks.parse::<f64>().ok()).sum();
    Some(ticks? / TICKS_PER_SECOND)
}

/// Writes the history of the load in EDN.
fn write(path: &Path, load: SyntheticLoad) -> io::Result<()> {
    let mut out = BufWriter::with_capacity(1 << 20, File::create_new(path)?);
    let mut open: HashMap<u64, Call> = HashMap::new();
    let mut mark = "";
    let mut write_line = |line: Line| {
        let (call, at_us, kind, response) = match line {
            Line::Call(call) => {
                open.insert(call.id, call.clone());
                let at_us = call.at_us;
                (call, at_us, "invoke", None)
            }
            Line::Return(response) => {
                let call = open.remove(&response.id).expect("it was called");
                let kind = match response.outcome {
                    Outcome::Unknown => "info",
                    outcome => outcome.as_str(),
                };
                (call, response.at_us, kind, response.value)
            }
            _ => {
                mark = ", :final? true";
                return Ok(());
            }
        };
        let process = call.process;
        let function = match call.operation.function {
            // Jepsen's registers have no delete.
            OpKind::Delete => "write",
            function => function.as_str(),
        };
        write!(
            out,
            "{{:time {at_us}000, :process {process}, :type :{kind}, :f :{function}"
        )?;
        if let Some(key) = &call.operation.key {
            write!(out, ", :key {key}")?;
        }
        let value = json_value(&response.or(call.operation.value).unwrap_or_default());
        writeln!(out, ", :value {value}{mark}}}")
    };
    let mut written = Ok(());
    load.simulate(&mut |line| {
        if written.is_ok() {
            written = write_line(line);
        }
    });
    written?;
    out.flush()
}

impl ClaimRun {
    /// Header line for the displayed rows.
    pub fn header() -> String {
        let first = "workload and claim";
        format!(
            "{first:36} {:>10} {:>10} {:>8} {:>8} {:>8}",
            "operations", "processes", "file MB", "CPU s", "peak MB"
        )
    }

    /// Whether no violation was found. The store is correct, so a violation would be a bug in a checker.
    pub fn no_violation(&self) -> bool {
        self.verdict != Verdict::Violated
    }
}

impl fmt::Display for ClaimRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{:36} {:>10} {:>10} {:>8} {:>8.2} {:>8}  {}",
            format!("{} {}", self.workload, self.claim.unwrap_or_default()),
            self.operations,
            self.processes,
            self.history_bytes / 1_000_000,
            self.cpu_s.unwrap_or(f64::NAN),
            self.peak_memory_bytes.unwrap_or(0) / 1_000_000,
            match self.verdict {
                Verdict::Pass => "valid",
                Verdict::Violated => "INVALID",
                _ => "undecided",
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_correct_store_passes_every_workload_and_claim() {
        let dir = tempfile::tempdir().expect("a directory");
        let runs = claims(&dir.path().join("history.edn"), 500).expect("figures");
        for run in &runs {
            assert_eq!(run.verdict, Verdict::Pass, "{run:?}");
            assert!(run.comparisons > 0 && run.cpu_s.is_some(), "{run:?}");
        }
        for claim in Claim::all() {
            assert!(runs.iter().any(|run| run.claim == Some(claim.as_str())));
        }
        for model in Model::for_external_systems().filter(|model| !model.has_transactions()) {
            assert!(runs.iter().any(|run| run.workload == model.as_str()));
        }
    }
}
