//! Sharded series: the summary file of one part, and the merged verdict over all parts.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use paxosctl_engine::plan::Plan;
use paxosctl_engine::report::Series;
use paxosctl_engine::run::image_options;
use paxosctl_engine::saved::result::{Verdict, mode_name};
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_text::sanitize;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::super::check_run::read_saved;
use super::super::event_format::count;
use super::super::report::read_below;
use super::super::reporting::{with_stdout_report, write};
use super::RunRequest;
use super::overview::{self, RateChange};
use super::required_events::RequiredEvents;
use super::summary::worst_exit;
use crate::cli::{Report, ReportKind, Shard};
use crate::exit::{Exit, Failure};
use crate::output::{note, print, width};
use crate::private_fs;
use crate::state::RunLocation;
use crate::state::output_dir::{OutputDir, SHARD};

/// Written next to the saved runs.
const SUMMARY_FILE: &str = "series.json";
/// New name of a [`SUMMARY_FILE`] whose part was retried and could not start.
const SUPERSEDED_FILE: &str = "series.superseded.json";
const FORMAT_VERSION: u32 = 1;

/// Contents of a part's summary file.
#[derive(Debug, Serialize, Deserialize)]
struct ShardSummary {
    format: u32,
    series: SeriesSpec,
    shard: Shard,
    /// Runs that were not started or were interrupted.
    not_made: usize,
    runs: Series,
    #[serde(default, skip_serializing_if = "RequiredEvents::is_empty")]
    required_events: RequiredEvents,
}

/// Identifies the whole series that the parts belong to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct SeriesSpec {
    plans: Vec<PlanFingerprint>,
    /// Runs per plan.
    runs: u64,
    plant: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct PlanFingerprint {
    plan: String,
    world: ExecutionMode,
    seed: u64,
    /// Checksum of the plan with all its settings. Shards of different plans cannot share a verdict.
    crc32c: u32,
    /// `--time-scale`, unless it is 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    time_scale: Option<String>,
    /// The digests of the plan's images, as `--image` options.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    images: String,
    /// The checksum of the system description, which may be a file of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    system_crc32c: Option<u32>,
    /// The checksum of the traffic, which includes that of script files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    traffic_crc32c: Option<u32>,
}

/// The checksum of the plan's system description, without the directories that differ between checkouts.
pub(in crate::commands) fn system_checksum(plan: &Plan) -> Option<u32> {
    let description = plan.system.description()?;
    let mut text = serde_json::to_string(description).ok()?;
    let current = std::env::current_dir().ok();
    for dir in [Some(&description.here), current.as_ref()]
        .into_iter()
        .flatten()
    {
        let quoted = serde_json::to_string(dir).ok()?;
        text = text.replace(&format!("\"{}", quoted.trim_matches('"')), "\"");
    }
    Some(crc32c::crc32c(text.as_bytes()))
}

impl ShardSummary {
    fn new(
        request: &RunRequest,
        shard: Shard,
        runs: Series,
        required_events: RequiredEvents,
    ) -> ShardSummary {
        let firsts = request.runs.firsts.iter().map(|first| PlanFingerprint {
            plan: first.written.name.clone(),
            world: first.mode,
            seed: first.seed,
            crc32c: crc32c::crc32c(first.written.source.as_bytes()),
            time_scale: (first.written.time_scale != 1.0)
                .then(|| first.written.time_scale.to_string()),
            images: image_options(&first.written).trim().to_owned(),
            system_crc32c: system_checksum(&first.written),
            traffic_crc32c: serde_json::to_vec(&first.written.traffic)
                .ok()
                .map(|json| crc32c::crc32c(&json)),
        });
        ShardSummary {
            format: FORMAT_VERSION,
            series: SeriesSpec {
                plans: firsts.collect(),
                runs: request.runs.runs_per_plan.unwrap_or_default(),
                plant: request.plant.map(|plant| plant.to_string()),
            },
            shard,
            not_made: request.runs.count() - runs.runs(),
            runs,
            required_events,
        }
    }

    /// The settings that differ from another part's, each with both values.
    fn differences(&self, other: &ShardSummary) -> Vec<String> {
        let (ours, theirs) = (&self.series, &other.series);
        let mut found = Vec::new();
        let mut compare = |label: &str, values: [String; 2]| {
            let [one, other] = values.map(|value| {
                if value.is_empty() {
                    "none".to_owned()
                } else {
                    sanitize(&value)
                }
            });
            let difference = format!("{label} ({one} and {other})");
            if one != other && !found.contains(&difference) {
                found.push(difference);
            }
        };
        let names = |series: &SeriesSpec| {
            let names: Vec<&str> = series.plans.iter().map(|first| &*first.plan).collect();
            names.join(", ")
        };
        compare("the plans", [ours, theirs].map(names));
        compare(
            "the number of parts",
            [self, other].map(|summary| summary.shard.of.to_string()),
        );
        compare(
            "--runs",
            [ours, theirs].map(|series| series.runs.to_string()),
        );
        compare(
            "--plant",
            [ours, theirs].map(|series| series.plant.clone().unwrap_or_default()),
        );
        let pairs = ours.plans.iter().zip(&theirs.plans);
        for (one, other) in pairs.filter(|(one, other)| one.plan == other.plan) {
            let pair = [one, other];
            compare("--seed", pair.map(|first| first.seed.to_string()));
            compare(
                "the execution mode",
                pair.map(|first| mode_name(first.world).to_owned()),
            );
            compare(
                "--time-scale",
                pair.map(|first| first.time_scale.clone().unwrap_or("1".into())),
            );
            compare("the images", pair.map(|first| first.images.clone()));
            let checksum = format!("the checksum of the plan {}", sanitize(&one.plan));
            compare(&checksum, pair.map(|first| format!("{:08x}", first.crc32c)));
            let checksum = format!(
                "the checksum of the system description of {}",
                sanitize(&one.plan)
            );
            let hex = |crc32c: u32| format!("{crc32c:08x}");
            compare(
                &checksum,
                pair.map(|first| first.system_crc32c.map(hex).unwrap_or_default()),
            );
        }
        // Most other differences change the traffic, too.
        if found.is_empty() {
            found.push("the script files of their plans".to_owned());
        }
        found
    }

    fn shares_a_plan_with(&self, other: &ShardSummary) -> bool {
        let is_theirs = |ours: &PlanFingerprint| {
            (other.series.plans.iter()).any(|first| first.plan == ours.plan)
        };
        self.series.plans.iter().any(is_theirs)
    }

    fn read(path: &Path) -> Result<ShardSummary, Failure> {
        paxosctl_engine::input_files::record(path);
        let parse = |text: &str| serde_json::from_slice(text.as_bytes());
        let summary: ShardSummary = read_saved(path, "a summary that `run --shard` saved", parse)?;
        match summary.format {
            FORMAT_VERSION => Ok(summary),
            format => Err(Failure::Usage(format!(
                "{} has format {format}, and this program reads format {FORMAT_VERSION}",
                path.display()
            ))),
        }
    }
}

/// Saves the results so far, if the request is a part with an output directory.
///
/// # Errors
/// The file cannot be written.
pub(super) fn save(
    request: &RunRequest,
    runs: Series,
    required_events: RequiredEvents,
) -> Result<(), Failure> {
    let (RunLocation::Below(dir), Some(shard)) = (&request.index, request.runs.shard) else {
        return Ok(());
    };
    OutputDir::claim(dir, SHARD)?;
    let path = dir.join(SUMMARY_FILE);
    let text =
        serde_json::to_string_pretty(&ShardSummary::new(request, shard, runs, required_events))
            .expect("it is JSON");
    private_fs::make_dir(dir)
        .and_then(|()| private_fs::write(&path, text))
        .map_err(|error| Failure::file("write", &path, error))
}

/// Sets aside the summary in `dir`, so that it does not count in place of an attempt that could not start.
pub(super) fn supersede(dir: &Path) {
    if OutputDir::claim(dir, SHARD).is_err() {
        return;
    }
    let (from, to) = (dir.join(SUMMARY_FILE), dir.join(SUPERSEDED_FILE));
    match fs::rename(&from, &to) {
        Ok(()) => note(&format!(
            "the earlier result of this part no longer counts; it is now {}",
            to.display()
        )),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => note(&format!(
            "warning: cannot rename {}: {error}",
            from.display()
        )),
    }
}

/// Finds the summary files in these directories or below them: CI systems collect all jobs' artifacts in one directory.
pub(in crate::commands) fn files(dirs: &[PathBuf]) -> Result<Vec<PathBuf>, Failure> {
    let mut files = Vec::new();
    for dir in dirs {
        let Ok(below) = read_below::<_, Infallible>(dir, 2, &|below| {
            Ok(Some(below.join(SUMMARY_FILE)).filter(|file| file.is_file()))
        });
        if below.is_empty() {
            fs::read_dir(dir).map_err(|error| Failure::file("read", dir, error))?;
            return Err(Failure::Usage(format!(
                "there is no {SUMMARY_FILE} in {}, or in its subdirectories: `run --shard K/N --out DIR` saves it",
                dir.display()
            )));
        }
        files.extend(below);
    }
    Ok(files)
}

/// The merged results of all parts.
#[derive(Debug, Default, Serialize)]
struct MergedShards {
    /// Missing parts, such as `3/16`.
    missing: Vec<String>,
    /// Reasons that parts with a common plan do not belong to one series, one sentence each.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    mismatches: Vec<String>,
    not_made: usize,
    runs: Series,
    #[serde(default, skip_serializing_if = "RequiredEvents::is_empty")]
    required_events: RequiredEvents,
}

impl MergedShards {
    /// Reasons that the series is incomplete, one sentence each.
    fn omissions(&self) -> Vec<String> {
        let mut omissions = self.mismatches.clone();
        omissions.extend(self.required_events.missing());
        if !self.missing.is_empty() {
            let parts = count(self.missing.len(), "part");
            omissions.push(format!("{parts} missing: {}", self.missing.join(", ")));
        }
        if self.not_made > 0 {
            omissions.push(format!("{} not run", count(self.not_made, "run")));
        }
        omissions
    }
}

/// The parts found of one series, by number.
type ShardsByNumber = BTreeMap<u32, (PathBuf, ShardSummary)>;

/// Compares each incomplete series with the first other series that has one of its plans.
fn mismatches<'a>(series: impl Iterator<Item = &'a ShardsByNumber>) -> Vec<String> {
    let firsts = series.filter_map(|parts| {
        let (path, summary) = parts.values().next()?;
        Some((path, summary, parts.len() < summary.shard.of as usize))
    });
    let mut firsts: Vec<(&PathBuf, &ShardSummary, bool)> = firsts.collect();
    firsts.sort_by_key(|&(path, _, is_incomplete)| (!is_incomplete, path));
    let mut found = Vec::new();
    for (index, (path, summary, _)) in firsts.iter().enumerate() {
        let mut earlier = firsts[..index].iter();
        let related = earlier
            .find(|(_, other, is_incomplete)| *is_incomplete && summary.shares_a_plan_with(other));
        if let Some((other_path, other, _)) = related {
            let [one, another] =
                [other_path, path].map(|path| sanitize(&path.display().to_string()));
            found.push(format!(
                "{one} and {another} are not parts of one series: they differ in {}",
                other.differences(summary).join(", ")
            ));
        }
    }
    found
}

fn read_all(dirs: &[PathBuf]) -> Result<MergedShards, Failure> {
    // Keyed by series and part count.
    let mut all: BTreeMap<(SeriesSpec, u32), ShardsByNumber> = BTreeMap::new();
    for path in files(dirs)? {
        let summary = ShardSummary::read(&path)?;
        let parts = all
            .entry((summary.series.clone(), summary.shard.of))
            .or_default();
        if let Some((other, _)) = parts.get(&summary.shard.number) {
            return Err(Failure::Usage(format!(
                "{} and {} are the same part, {}/{}",
                other.display(),
                path.display(),
                summary.shard.number,
                summary.shard.of
            )));
        }
        parts.insert(summary.shard.number, (path, summary));
    }
    let mut merged = MergedShards {
        mismatches: mismatches(all.values()),
        ..MergedShards::default()
    };
    for ((_, of), parts) in all {
        let absent = (1..=of).filter(|number| !parts.contains_key(number));
        merged
            .missing
            .extend(absent.map(|number| format!("{number}/{of}")));
        for (_, summary) in parts.into_values() {
            merged.not_made += summary.not_made;
            merged.required_events.merge(summary.required_events);
            merged.runs.merge(summary.runs);
        }
    }
    Ok(merged)
}

/// Gives one verdict over the parts of one or more series. A missing part counts as inconclusive. Changes from the
/// baseline series in `against` are reported, but do not affect the verdict.
///
/// # Errors
/// A directory contains no part, a part occurs twice, or a report cannot be written.
pub fn merge(
    dirs: &[PathBuf],
    requested: &[Report],
    against: Option<PathBuf>,
) -> Result<Exit, Failure> {
    let merged = read_all(dirs)?;
    let before = against.map(|dir| read_all(&[dir])).transpose()?;
    let changes = before.map(|before| overview::changes(&merged.runs.plans, &before.runs.plans));
    let omissions = merged.omissions();
    let render = |report: &Report| {
        let (runs, changes) = (&merged.runs, changes.as_deref());
        match report.kind {
            ReportKind::Junit => runs.junit(&omissions),
            ReportKind::Markdown => {
                let notes = changes.into_iter().flatten().map(RateChange::sentence);
                runs.markdown(&omissions, notes.collect())
            }
            ReportKind::Html => {
                let page = report.path.as_deref().unwrap_or(Path::new("series.html"));
                overview::html_overview(&runs.plans, &omissions, changes, dirs, page)
            }
            ReportKind::Json => {
                let mut object = json!(merged);
                if let Some(changes) = changes {
                    object["changes"] = json!(changes);
                }
                format!("{object:#}\n")
            }
            ReportKind::Table => {
                let columns = usize::from(width());
                let mut text = runs.damage_text(columns);
                text += &runs.rates_text(columns);
                text.extend(omissions.iter().map(|omission| format!("\n{omission}\n")));
                text.extend(changes.map(overview::changes_text));
                text.trim_start().to_owned()
            }
        }
    };
    for report in &with_stdout_report(requested.to_vec()) {
        match &report.path {
            Some(path) => write(path, &render(report))?,
            None => print(&render(report))?,
        }
    }
    let failed = merged.runs.plans.iter().flat_map(|tally| &tally.failed);
    let verdicts = failed.map(|run| run.verdict);
    let incomplete = (!omissions.is_empty()).then_some(Verdict::Inconclusive);
    worst_exit(verdicts.clone().chain(incomplete), || {
        let failed = verdicts.filter(|verdict| *verdict == Verdict::CouldNotRun);
        format!("{} could not be run", count(failed.count(), "run"))
    })
}
