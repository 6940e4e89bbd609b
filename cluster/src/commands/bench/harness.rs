//! Benchmarks of the harness itself: checking time for a long run, and simulation throughput.

use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;
use std::{fmt, io};

use paxosctl_engine::bench::{
    BENCH_SIZES, ClaimRun, LinearizabilityRun, claims_with_progress, linear,
};
use paxosctl_engine::bench::{TransactionsRun, transactions};
use paxosctl_engine::chat::bench;
use paxosctl_judge::txn::Model;
use serde::Serialize;

use super::row;
use crate::cli::{BenchCheckArgs, BenchSimArgs};
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::{note, print};
use crate::state::bench_dir::WorkDir;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) fn check(args: &BenchCheckArgs) -> Result<Exit, Failure> {
    let interrupt = super::begin()?;
    let mut work_dir = WorkDir::new()?;
    let dir = work_dir.next_path();
    std::fs::create_dir(&dir).map_err(|error| Failure::file("make", &dir, error))?;
    let (messages, replicas) = (args.messages, args.replicas);
    note(&format!(
        "generating and checking synthetic histories: {messages} messages on {replicas} replicas, \
         and the same number of transactions, of operations per workload and claim, and of \
         operations on one key"
    ));
    let written = dir.clone();
    let work = move || CheckerTimings::measure(&written, messages, replicas);
    let results = interruptible(&interrupt, work)?
        .map_err(|error| Failure::file("run the benchmark in", &dir, error))?;
    show(&results, args.json)?;
    let passed = results.run.whole.verdict == "PASS";
    let are_valid = results.transactions.iter().all(|run| run.valid)
        && results.claims.iter().all(ClaimRun::no_violation)
        && results
            .linearizable
            .iter()
            .all(LinearizabilityRun::no_violation);
    match passed && are_valid {
        true => Ok(Exit::Success),
        false => Err(Failure::Cluster(
            "a valid history was reported as invalid; this is a bug in paxosctl".into(),
        )),
    }
}

/// Checking times for a chat run, transactions, the linearizability search, and each workload under each consistency
/// claim.
#[derive(Debug, Serialize)]
struct CheckerTimings {
    #[serde(flatten)]
    run: bench::CheckBench,
    transactions: Vec<TransactionsRun>,
    linearizable: Vec<LinearizabilityRun>,
    claims: Vec<ClaimRun>,
}

impl CheckerTimings {
    fn measure(dir: &Path, messages: u64, replicas: u16) -> io::Result<CheckerTimings> {
        note(&format!("[1/4] chat: {messages} messages"));
        let run = bench::checks(dir, messages, replicas)?;
        let set = [
            // With fewer transactions there might be no dependency, and the check would be inconclusive.
            (Model::ListAppend, (messages / 10).max(10)),
            (Model::ListAppend, messages),
            (Model::RwRegister, messages),
        ];
        let measured = set.into_iter().map(|(model, count)| {
            note(&format!("[2/4] {}: {count} transactions", model.as_str()));
            let path = dir.join("history.edn");
            let measured = transactions(&path, model, count);
            std::fs::remove_file(&path)?;
            measured
        });
        Ok(CheckerTimings {
            run,
            transactions: measured.collect::<io::Result<_>>()?,
            linearizable: BENCH_SIZES
                .map(|(count, clients)| {
                    let count = count.min(messages);
                    note(&format!(
                        "[3/4] linearizability: {count} operations of {clients} clients"
                    ));
                    linear(count, clients)
                })
                .into(),
            claims: claims_with_progress(&dir.join("history.edn"), messages, &|model, claim| {
                let claim = match model.has_fixed_claim() {
                    true => String::new(),
                    false => format!(", {}", claim.as_str()),
                };
                note(&format!(
                    "[4/4] {}{claim}: {messages} operations",
                    model.as_str()
                ));
            })?,
        })
    }
}

impl fmt::Display for CheckerTimings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let header = |first| {
            format!(
                "{first:24} {:>10} {:>10} {:>10}",
                "parsing", "checking", "total"
            )
        };
        writeln!(f, "{}\n{}", self.run, header("transactions"))?;
        self.transactions
            .iter()
            .try_for_each(|run| write!(f, "{run}"))?;
        writeln!(f, "\n{}", header("client operations"))?;
        self.linearizable
            .iter()
            .try_for_each(|run| write!(f, "{run}"))?;
        writeln!(f, "\n{}", ClaimRun::header())?;
        self.claims.iter().try_for_each(|run| write!(f, "{run}"))
    }
}

pub(super) fn simulation(args: &BenchSimArgs) -> Result<Exit, Failure> {
    let interrupt = super::begin()?;
    let (seconds, seeds) = (args.seconds, args.seeds);
    let results = interruptible(&interrupt, move || bench::simulation(seconds, seeds))?
        .map_err(Failure::Cluster)?;
    show(&results, args.json)?;
    Ok(Exit::Success)
}

fn show(results: &(impl Serialize + std::fmt::Display), json: bool) -> Result<(), Failure> {
    if json {
        return print(&row::json(results));
    }
    print(&results.to_string())
}

/// Runs `work` on its own thread, which is abandoned on an interrupt.
fn interruptible<R: Send + 'static>(
    interrupt: &Interrupt,
    work: impl FnOnce() -> R + Send + 'static,
) -> Result<R, Failure> {
    let (done, result) = channel();
    let worker = thread::Builder::new().name("bench".into());
    worker
        .spawn(move || drop(done.send(work())))
        .map_err(|error| Failure::Cluster(format!("cannot start a thread: {error}")))?;
    loop {
        interrupt.check()?;
        match result.recv_timeout(POLL_INTERVAL) {
            Ok(result) => return Ok(result),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => {
                return Err(Failure::Cluster("the measurement panicked".into()));
            }
        }
    }
}
