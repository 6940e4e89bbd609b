//! `--shard`: selects a part of a series, explicitly or from the environment of a job scheduler or CI system.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// One of several equal parts of a series.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// 1-based.
    pub number: u32,
    pub of: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShardArg {
    pub shard: Shard,
    /// Whether the part came from the environment. All jobs then have the same command line, and so the same `--out`.
    pub is_auto: bool,
}

/// The number of a scheduler's first job.
#[derive(Clone, Copy, PartialEq, Eq)]
enum IndexBase {
    Zero,
    One,
    /// The user chooses the base, and a job that is retried alone cannot tell which. So job 0 runs the last part, as
    /// job N would.
    Either,
}

/// Each scheduler's variables for the job index and job count. A CI job may start a job array that inherits its
/// variables, so arrays come first.
const SCHEDULERS: [(&str, Option<&str>, IndexBase); 5] = [
    (
        "SLURM_ARRAY_TASK_ID",
        Some("SLURM_ARRAY_TASK_COUNT"),
        IndexBase::Either,
    ),
    ("JOB_COMPLETION_INDEX", None, IndexBase::Zero),
    ("CI_NODE_INDEX", Some("CI_NODE_TOTAL"), IndexBase::One),
    (
        "CIRCLE_NODE_INDEX",
        Some("CIRCLE_NODE_TOTAL"),
        IndexBase::Zero,
    ),
    (
        "BUILDKITE_PARALLEL_JOB",
        Some("BUILDKITE_PARALLEL_JOB_COUNT"),
        IndexBase::Zero,
    ),
];

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Shard, String> {
        let parts = text
            .split_once('/')
            .map(|(number, of)| (number.parse(), of.parse()));
        match parts {
            Some((Ok(number), Ok(of))) if (1..=of).contains(&number) => Ok(Shard { number, of }),
            _ => Err("expected K/N with K from 1 to N, such as 3/16, or auto/16".into()),
        }
    }
}

impl FromStr for ShardArg {
    type Err = String;

    fn from_str(text: &str) -> Result<ShardArg, String> {
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let of = text.strip_prefix("auto/").map(str::parse);
        let shard = match of {
            None if text == "auto" => from_job_env(None, &variable)?,
            Some(Ok(of @ 1..)) => from_job_env(Some(of), &variable)?,
            _ => text.parse()?,
        };
        Ok(ShardArg {
            shard,
            is_auto: text.starts_with("auto"),
        })
    }
}

fn from_job_env(
    of: Option<u32>,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<Shard, String> {
    let scheduler = SCHEDULERS
        .into_iter()
        .find(|(index, ..)| variable(index).is_some());
    let Some((name, count, base)) = scheduler else {
        let names = SCHEDULERS.map(|(index, ..)| index).join(", ");
        return Err(format!(
            "cannot detect the part: none of {names} is set; give it explicitly, such as 3/16"
        ));
    };
    let read = |name: &str| variable(name)?.trim().parse::<u32>().ok();
    let index = read(name).ok_or_else(|| format!("{name} is not an integer"))?;
    // Slurm counts the submitted jobs, which may be only a few retries.
    let is_total = |count: &u32| {
        base != IndexBase::Either
            || (*count > 1 && read("SLURM_ARRAY_TASK_MAX").unwrap_or(index) <= *count)
    };
    let of = of.or(count.and_then(read).filter(is_total));
    let of = of.ok_or("cannot detect the number of parts; give it explicitly, such as auto/16")?;
    let number = match base {
        IndexBase::Zero => index.saturating_add(1),
        IndexBase::Either if index == 0 => of,
        IndexBase::Either | IndexBase::One => index,
    };
    match (1..=of).contains(&number) {
        true => Ok(Shard { number, of }),
        false => Err(format!(
            "{name} is {index}, which is out of range for {of} parts"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_comes_from_the_scheduler_environment() {
        for (set, of, part) in [
            (
                "SLURM_ARRAY_TASK_ID=3 SLURM_ARRAY_TASK_COUNT=4",
                None,
                Some((3, 4)),
            ),
            (
                "SLURM_ARRAY_TASK_ID=0 SLURM_ARRAY_TASK_COUNT=4",
                None,
                Some((4, 4)),
            ),
            (
                "SLURM_ARRAY_TASK_ID=3 SLURM_ARRAY_TASK_COUNT=1 CI_NODE_INDEX=1",
                Some(4),
                Some((3, 4)),
            ),
            ("SLURM_ARRAY_TASK_ID=1 SLURM_ARRAY_TASK_COUNT=1", None, None),
            (
                "SLURM_ARRAY_TASK_ID=1 SLURM_ARRAY_TASK_COUNT=2 SLURM_ARRAY_TASK_MAX=4",
                None,
                None,
            ),
            ("JOB_COMPLETION_INDEX=0", Some(4), Some((1, 4))),
            ("JOB_COMPLETION_INDEX=4", Some(4), None),
            ("JOB_COMPLETION_INDEX=0", None, None),
            ("CI_NODE_INDEX=4 CI_NODE_TOTAL=4", None, Some((4, 4))),
            ("CI_NODE_INDEX=x CI_NODE_TOTAL=4", None, None),
            (
                "CIRCLE_NODE_INDEX=3 CIRCLE_NODE_TOTAL=4",
                None,
                Some((4, 4)),
            ),
            (
                "BUILDKITE_PARALLEL_JOB=1 BUILDKITE_PARALLEL_JOB_COUNT=4",
                None,
                Some((2, 4)),
            ),
            ("", Some(4), None),
        ] {
            let variable = |name: &str| {
                set.split(' ')
                    .find_map(|pair| Some(pair.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
            };
            let found = from_job_env(of, &variable).ok();
            assert_eq!(found.map(|shard| (shard.number, shard.of)), part, "{set}");
        }
    }
}
