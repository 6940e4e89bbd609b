//! Maps each planted bug to the plan that triggers it.

use std::path::Path;

use paxosctl_node::planted::Bug;

use crate::chat::sim::{PlantedBug, Tamper};
use crate::plan::{self, Plan};

/// Names and YAML sources of the plans.
pub const PLANS: [(&str, &str); 11] = [
    ("storm", include_str!("plans/storm.yaml")),
    ("duels", include_str!("plans/duels.yaml")),
    ("slow-votes", include_str!("plans/slow-votes.yaml")),
    ("disks", include_str!("plans/disks.yaml")),
    ("power", include_str!("plans/power.yaml")),
    ("blackouts", include_str!("plans/blackouts.yaml")),
    ("clocks", include_str!("plans/clocks.yaml")),
    ("members", include_str!("plans/members.yaml")),
    ("crowd", include_str!("plans/crowd.yaml")),
    ("older-logs", include_str!("plans/older-logs.yaml")),
    ("founders", include_str!("plans/founders.yaml")),
];

/// A bug and the plan that triggers it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Trial {
    pub plant: PlantedBug,
    pub plan: &'static str,
}

/// Every bug with its plan, including bugs that are unavailable in this build.
pub fn trials() -> impl Iterator<Item = Trial> {
    PlantedBug::all().map(|plant| Trial {
        plant,
        plan: plan_for(plant),
    })
}

/// Parses the plan with this name.
///
/// # Panics
/// If the plan is unknown or invalid, which is a programming error.
pub fn plan(name: &str) -> Plan {
    let text = PLANS.iter().find(|(known, _)| *known == name);
    let (_, text) = text.unwrap_or_else(|| panic!("no plan {name}"));
    let path = format!("{name}.yaml");
    plan::parse(Path::new(&path), text).unwrap_or_else(|errors| panic!("{errors}"))
}

fn plan_for(plant: PlantedBug) -> &'static str {
    match plant {
        PlantedBug::Inside(bug) => match bug {
            Bug::AcceptDoesNotRaisePromise
            | Bug::OlderBallotAccepted
            | Bug::DuplicatePromiseCounted
            | Bug::LowestBallotWins
            | Bug::NoOpOverChosen
            | Bug::ChosenIndexOfAnotherBallot => "duels",
            Bug::StalePromiseCounted => "slow-votes",
            Bug::ClockLease | Bug::UnconfirmedReads => "clocks",
            Bug::DedupByText => "crowd",
            Bug::TornRecordAccepted => "power",
            // If only some servers crash, another server leads before the one that forgot its ballot can campaign.
            Bug::BallotReused => "blackouts",
            Bug::MiddleDamageCut | Bug::FsyncErrorIgnored | Bug::WipedServerVotes => "disks",
            Bug::ChangeCountsAtOnce
            | Bug::OldMajorityCounted
            | Bug::RemovedServerVotes
            | Bug::LearnerNotAwaited
            | Bug::ReplacedDiskVotes => "members",
            Bug::OlderCopyVotes => "older-logs",
            Bug::AddedServersIgnored => "founders",
            _ => "storm",
        },
        PlantedBug::Outside(tamper) => match tamper {
            Tamper::ValuesUnderOneBallot => "duels",
            Tamper::ForgedHeartbeatReplies => "clocks",
            Tamper::EmptyDiskVotes => "disks",
            _ => "storm",
        },
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::chat::sim::PlantError;

    #[test]
    fn every_bug_has_a_plan_and_a_unique_name() {
        let names: BTreeSet<&str> = trials().map(|trial| trial.plant.name()).collect();
        assert_eq!(names.len(), trials().count());
        assert!(names.len() >= 24);
        for trial in trials() {
            assert_eq!(plan(trial.plan).name, trial.plan);
            let read = trial.plant.name().parse();
            match trial.plant {
                PlantedBug::Inside(bug) if !paxosctl_node::planted::AVAILABLE => {
                    assert_eq!(read, Err(PlantError::NotInThisBuild(bug)));
                }
                plant => assert_eq!(read, Ok(plant)),
            }
        }
    }
}
