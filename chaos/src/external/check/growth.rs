//! `growth-*`: no server's use of a resource grows beyond the plan's limit (`expect: growth`).
//!
//! A server's *baseline* is its highest sample during the warm-up. Its *level* at the end of each uptime is the lowest of
//! the last five samples, so a brief peak does not count. Its *growth* is the highest level minus the baseline.
//!
//! Every uptime has a level, so a restart that frees a leak does not hide it. All levels are compared with one baseline, and
//! are not added, so a server that warms up again after each restart has not grown. Only uptime counts towards the warm-up.

use std::time::Duration;

use paxosctl_text::{count, grouped, sanitize, timestamp};

use super::context::Context;
use crate::check::Findings;
use crate::plan::{Plan, Resource};
use crate::saved::history::micros;
use crate::saved::record::{EDGE_SAMPLES, Sample};
use crate::saved::result::{CheckResult, ReasonCode};

/// The default warm-up lasts this long beyond the start of the traffic, so that the baseline includes the clients' connections.
const WARM_UP_UNDER_TRAFFIC: Duration = Duration::from_secs(1);

/// The baseline and the highest level of one server.
struct Measurement {
    baseline: u64,
    level: u64,
    /// The end of the uptime that had this level.
    at_us: u64,
}

impl Measurement {
    fn growth(&self) -> u64 {
        self.level.saturating_sub(self.baseline)
    }
}

pub(super) fn checks(context: &Context) -> Vec<CheckResult> {
    let limits = context.plan.expect.growth.limits.iter();
    limits
        .map(|(&resource, &limit)| check(context, resource, limit))
        .collect()
}

fn check(context: &Context, resource: Resource, limit: u64) -> CheckResult {
    let mut findings = Findings::new(context, resource.check());
    let show = |amount| format_amount(resource, amount);
    let (mut measured, mut largest) = (0, 0);
    let servers = context.history.header.servers.iter();
    for server in servers.filter(|it| !context.connectivity.has_never_joined(it)) {
        let (name, key) = (sanitize(server), resource.key().replace('_', " "));
        let found = match measure(context, server, resource) {
            Ok(found) => found,
            Err(problem) => {
                findings.undecided(ReasonCode::FewSamples, format!("{name}'s {key} {problem}"));
                continue;
            }
        };
        measured += 1;
        largest = largest.max(found.growth());
        if found.growth() > limit {
            let [growth, baseline, level, limit] =
                [found.growth(), found.baseline, found.level, limit].map(show);
            let at = timestamp(found.at_us);
            let message = format!(
                "{name}'s {key} grew by {growth}, from {baseline} to {level} at {at}; the limit is {limit}"
            );
            findings.violate_by(&name, found.at_us, message);
        }
    }
    findings.count_as(measured, "server", "grew beyond the limit");
    let (servers, largest, limit) = (count(measured, "server"), show(largest), show(limit));
    findings.finish(
        measured,
        format!("{servers} grew by at most {largest}; the limit is {limit}"),
    )
}

fn warm_up(plan: &Plan) -> Duration {
    let traffic_start = plan.traffic.iter().map(|item| item.at).min();
    let default = traffic_start.unwrap_or_default() + WARM_UP_UNDER_TRAFFIC;
    plan.expect.growth.warm_up.unwrap_or(default)
}

/// # Errors
/// The reason that the growth is unknown, to follow the resource's name.
fn measure(
    context: &Context,
    server: &str,
    resource: Resource,
) -> Result<Measurement, &'static str> {
    let amounts = |samples: &[Sample]| {
        let amounts = samples.iter().map(|(_, usage)| usage[resource as usize]);
        amounts
            .collect::<Option<Vec<u64>>>()
            .ok_or("could not be read")
    };
    let mut warm_up_us = micros(warm_up(context.plan));
    let (mut baseline, mut highest) = (None, None);
    let uptimes = context.circumstances.resources.iter();
    for uptime in uptimes.filter(|uptime| uptime.server == server) {
        let samples = &uptime.samples[..];
        let Some((&(from_us, _), &(to_us, _))) = samples.first().zip(samples.last()) else {
            continue;
        };
        let warming =
            samples.partition_point(|(at_us, _)| at_us.saturating_sub(from_us) < warm_up_us);
        warm_up_us = warm_up_us.saturating_sub(to_us.saturating_sub(from_us));
        baseline = baseline.max(amounts(&samples[..warming])?.into_iter().max());
        if let Some(last) = samples[warming..].last_chunk::<EDGE_SAMPLES>() {
            let level = amounts(last)?.into_iter().min();
            highest = highest.max(level.map(|level| (level, to_us)));
        }
    }
    let (baseline, (level, at_us)) = baseline
        .zip(highest)
        .ok_or("had too few samples after the warm-up")?;
    Ok(Measurement {
        baseline,
        level,
        at_us,
    })
}

/// `1,024` or `12.5 MiB`
fn format_amount(resource: Resource, amount: u64) -> String {
    if !resource.is_in_bytes() {
        return grouped(amount);
    }
    let mut units = [("GiB", 30), ("MiB", 20), ("KiB", 10)].into_iter();
    match units.find(|(_, bits)| amount >> bits > 0) {
        Some((unit, bits)) => format!("{:.1} {unit}", amount as f64 / (1_u64 << bits) as f64),
        None => count(amount, "byte"),
    }
}
