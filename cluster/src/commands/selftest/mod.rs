//! `selftest`: plants known bugs and verifies that the checks catch them.

mod processes;
mod report;

use std::convert::Infallible;
use std::thread;
use std::time::Instant;

use paxosctl_engine::chat::selftest::{self, SeedSearch, Trial, trials};
use paxosctl_engine::chat::sim::PlantedBug;

use super::run::job_pool::run_in_order;
use crate::cli::SelftestArgs;
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::{note, print};

/// Distance between the first seeds of two searches for the same bug.
const SEED_STRIDE: u64 = 100_000;

#[derive(Debug)]
pub struct SelftestRequest {
    trials: Vec<Trial>,
    searches: u32,
    max_runs: u32,
    jobs: usize,
    processes: bool,
    list: bool,
    json: bool,
}

/// Minimum number of bug-free runs before any search starts.
const MIN_BASELINE_RUNS: usize = 20;

/// Results of all searches for one bug.
struct BugResult {
    trial: Trial,
    searches: Vec<SeedSearch>,
    took_s: f64,
}

impl SelftestRequest {
    /// # Errors
    /// A bug name is unknown, or unavailable in this build or on real processes.
    pub(super) fn new(args: SelftestArgs) -> Result<SelftestRequest, Failure> {
        let named = args.bugs.iter().map(|name| name.parse());
        let named: Vec<PlantedBug> = named.collect::<Result<_, _>>()?;
        let mut chosen: Vec<Trial> = match args.processes {
            true => processes::trials(),
            false => trials().collect(),
        };
        if let Some(missing) = named
            .iter()
            .find(|plant| !chosen.iter().any(|trial| trial.plant == **plant))
        {
            return Err(Failure::Usage(format!(
                "{missing} takes too long to detect on real processes; omit --processes"
            )));
        }
        chosen.retain(|trial| match named.is_empty() {
            true => args.list || trial.plant.is_available(),
            false => named.contains(&trial.plant),
        });
        if chosen.is_empty() {
            return Err(Failure::Usage(
                "bugs cannot be injected into the nodes of a release build: cargo run -- selftest --processes"
                    .into(),
            ));
        }
        let cores = || thread::available_parallelism().map_or(1, |cores| cores.get());
        Ok(SelftestRequest {
            trials: chosen,
            searches: if args.processes { 1 } else { args.hunts },
            max_runs: if args.processes {
                processes::MAX_RUNS.min(args.runs)
            } else {
                args.runs
            },
            jobs: args.jobs.map_or_else(cores, |jobs| jobs as usize),
            processes: args.processes,
            list: args.list,
            json: args.json,
        })
    }
}

/// Searches for every bug, and runs the same plans without bugs as a control; in simulation, equally often.
///
/// # Errors
/// The runs could not be executed.
pub fn selftest(request: &SelftestRequest) -> Result<Exit, Failure> {
    if request.list {
        print(&report::list(&request.trials))?;
        return Ok(Exit::Success);
    }
    let interrupt = Interrupt::install()?;
    let (rows, baseline) = if request.processes {
        // These runs mostly wait, so the control can run concurrently.
        thread::scope(|scope| {
            let baseline = scope.spawn(|| processes::run_baseline(request, &interrupt));
            let rows = search(request, &interrupt)?;
            let baseline = baseline.join().expect("nothing panics there")?;
            Ok::<_, Failure>((rows, baseline))
        })?
    } else {
        // Catching a bug means nothing if the bug-free cluster fails too.
        let mut baseline = Baseline::default();
        baseline.extend_to(
            request,
            request.trials.len().max(MIN_BASELINE_RUNS),
            &interrupt,
        );
        if !baseline.false_alarms.is_empty() {
            print(&report::baseline_failure(&baseline.false_alarms))?;
            return Ok(Exit::Violated);
        }
        let rows = search(request, &interrupt)?;
        let runs = rows
            .iter()
            .flat_map(|row| &row.searches)
            .map(|hunt| hunt.runs);
        baseline.extend_to(request, runs.sum::<u32>() as usize, &interrupt);
        (rows, baseline)
    };
    if let Some(signal) = interrupt.signal() {
        return Err(Failure::Interrupted { signal });
    }
    let text = match request.json {
        true => report::json(&rows, &baseline),
        false => report::table(&rows, &baseline),
    };
    print(&text)?;
    let all_caught = rows.iter().all(BugResult::is_caught);
    Ok(match all_caught && baseline.false_alarms.is_empty() {
        true => Exit::Success,
        false => Exit::Violated,
    })
}

impl BugResult {
    /// Whether every search caught the bug.
    fn is_caught(&self) -> bool {
        self.searches.iter().all(|hunt| hunt.caught.is_some())
    }
}

fn search(request: &SelftestRequest, interrupt: &Interrupt) -> Result<Vec<BugResult>, Failure> {
    let mut rows: Vec<BugResult> = Vec::new();
    run_in_order(
        request.trials.len(),
        request.jobs,
        |index| {
            let trial = request.trials[index];
            let started = Instant::now();
            let mut searches = Vec::new();
            for number in 0..u64::from(request.searches) {
                if interrupt.is_set() {
                    break;
                }
                let first_seed = 1 + number * SEED_STRIDE;
                searches.push(match request.processes {
                    true => processes::search_seeds(trial, first_seed, request.max_runs)?,
                    false => selftest::hunt(trial, first_seed, request.max_runs),
                });
            }
            let took_s = started.elapsed().as_secs_f64();
            Ok(BugResult {
                trial,
                searches,
                took_s,
            })
        },
        |row: &Result<BugResult, Failure>| row.is_ok() && !interrupt.is_set(),
        |row| {
            let row = row?;
            if !row.is_caught() && !interrupt.is_set() {
                note(&format!("{} was not detected", row.trial.plant));
            }
            rows.push(row);
            Ok::<(), Failure>(())
        },
    )?;
    Ok(rows)
}

/// Control runs without a bug, and their false alarms.
#[derive(Debug, Default)]
struct Baseline {
    runs: usize,
    false_alarms: Vec<String>,
}

impl Baseline {
    /// Runs the trials' plans round-robin without a bug, until there are `runs` runs in total.
    fn extend_to(&mut self, request: &SelftestRequest, runs: usize, interrupt: &Interrupt) {
        let before = self.runs;
        let done = run_in_order(
            runs.saturating_sub(before),
            request.jobs,
            |index| {
                let number = before + index;
                let plan = request.trials[number % request.trials.len()].plan;
                selftest::false_alarms(plan, 1 + number as u64)
            },
            |_| !interrupt.is_set(),
            |found: Vec<String>| {
                self.runs += 1;
                self.false_alarms.extend(found);
                Ok::<(), Infallible>(())
            },
        );
        let Ok(()) = done;
    }
}
