//! The membership as an operator sees it from the servers' responses, and the progress of a change.
//!
//! The servers reach consensus on each change themselves. The requester repeats its request to the relevant servers
//! until the change is complete, because they may exit and forget it.

use std::collections::BTreeSet;

use crate::ids::{ServerId, Slot, format_servers};
use crate::members::{Members, MembershipChange, Voter, keeps_quorum_without};
use crate::paxos::Quorum;
use crate::wire::{ClientMessage, MembersStatus, ServerMessage, ServerStatus};

/// Number of slots by which a learner may lag and still count as caught up, since new slots keep being chosen.
const MAX_LEARNER_LAG: u64 = 1000;

/// The goal of a membership change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MembershipGoal {
    /// The server votes, with its current disk.
    Joins(ServerId),
    /// The server is no longer a member.
    Leaves(ServerId),
}

/// One server's status and view of the membership.
#[derive(Debug, Clone)]
pub struct MemberReport {
    pub status: ServerStatus,
    pub members: MembersStatus,
}

/// The membership as reported by the servers that respond.
#[derive(Debug, Clone, Default)]
pub struct MembershipView {
    /// In ascending order of server.
    pub answers: Vec<MemberReport>,
}

impl MembershipGoal {
    /// The change to request from a server with this disk incarnation; `None` if it cannot act on the goal.
    fn change_for(self, recipient: ServerId, incarnation: u64) -> Option<MembershipChange> {
        match self {
            MembershipGoal::Joins(server) => {
                (recipient == server).then_some(MembershipChange::Join {
                    server,
                    incarnation,
                })
            }
            MembershipGoal::Leaves(server) => {
                (recipient != server).then_some(MembershipChange::Leave { server })
            }
        }
    }
}

impl MemberReport {
    /// Queries a server's status and membership, and requests the goal's change if there is one. `ask` returns the
    /// server's response to a request.
    pub fn query(
        goal: Option<MembershipGoal>,
        mut ask: impl FnMut(ClientMessage) -> Option<ServerMessage>,
    ) -> Option<MemberReport> {
        let ServerMessage::Status(status) = ask(ClientMessage::Status)? else {
            return None;
        };
        let status = *status;
        let wish = goal.and_then(|goal| goal.change_for(status.server, status.incarnation));
        match ask(wish.map_or(ClientMessage::Members, ClientMessage::Wish))? {
            ServerMessage::Members(members) => Some(MemberReport { status, members }),
            _ => None,
        }
    }
}

impl MembershipView {
    pub fn report_from(&self, server: ServerId) -> Option<&MemberReport> {
        let mut reports = self.answers.iter();
        reports.find(|report| report.status.server == server)
    }

    /// The server with the latest membership version. Before the first change: a voting founder that knows the most
    /// other members.
    fn best_informed(&self) -> Option<&MemberReport> {
        self.answers.iter().max_by_key(|report| {
            let members = &report.members.members;
            let (status, known_voters) = (&report.status, members.seats.len());
            (members.version, status.voting, known_voters, status.chosen)
        })
    }

    /// The latest membership that any responding server knows.
    pub fn members(&self) -> Option<&Members> {
        let best = self.best_informed();
        best.map(|report| &report.members.members)
    }

    /// Whether the previous voters may still vote: no majority of the members has the completed change on disk yet.
    /// Until then, no further disk may be lost.
    pub fn is_changing(&self) -> bool {
        let Some(members) = self.members() else {
            return false;
        };
        let is_settled = |voter: &&Voter| {
            self.report_from(voter.server).is_some_and(|report| {
                let own = &report.members;
                own.incarnation == voter.incarnation && own.members == *members && !own.changing
            })
        };
        let settled = members.seats.iter().filter(is_settled).count();
        !Quorum::new(members.seats.len() as u16).is_majority(settled)
    }

    /// The highest slot that any server knows to be chosen.
    pub fn chosen(&self) -> Slot {
        let chosen = self.answers.iter().map(|report| report.status.chosen);
        chosen.max().unwrap_or(Slot(0))
    }

    /// Whether the server responds, is a member with its current disk, and votes.
    pub fn votes(&self, server: ServerId) -> bool {
        let voter = self.members().and_then(|members| members.voter(server));
        let report = self.report_from(server);
        report.is_some_and(|report| {
            report.status.voting
                && voter.is_some_and(|voter| voter.incarnation == report.status.incarnation)
        })
    }

    /// The reason that there would be no quorum without the server; `None` if it can be spared. See
    /// [`keeps_quorum_without`].
    pub fn quorum_loss_reason(&self, server: ServerId, leaves: bool) -> Option<String> {
        let members = self.members()?;
        let others: BTreeSet<ServerId> =
            members.servers().filter(|other| *other != server).collect();
        if others.is_empty() {
            return Some("it is the only server".into());
        }
        // A joining server does not vote in some slots, so it cannot make up for a lost disk.
        let is_changing = members.version > 0 && self.is_changing();
        let is_joining = |voter: &Voter| is_changing && voter.since == members.version;
        let votes = |member: ServerId| {
            let voter = members.voter(member);
            self.votes(member) && (leaves || !voter.is_some_and(is_joining))
        };
        let live: BTreeSet<ServerId> = (others.iter().copied())
            .filter(|&other| votes(other))
            .collect();
        let all = members.servers().collect();
        let has_quorum = keeps_quorum_without(&all, server, leaves, votes);
        let votes = if live.is_empty() {
            "none".to_owned()
        } else {
            format!("only {}", format_servers(&live))
        };
        // A replaced server still counts toward the quorum size, although it cannot vote until it has caught up.
        let counted = if leaves { &others } else { &all };
        (!has_quorum).then(|| {
            format!(
                "without {server} {votes} of {} would vote, which is not a majority",
                format_servers(counted)
            )
        })
    }

    /// Describes the progress toward the goal; `None` once it is reached.
    pub fn progress(&self, goal: MembershipGoal) -> Option<String> {
        let members = self.members();
        match goal {
            MembershipGoal::Joins(server) => {
                let Some(MemberReport {
                    status,
                    members: own,
                }) = self.report_from(server)
                else {
                    return Some(format!("{server} does not respond"));
                };
                let incarnation = own.incarnation;
                let joins = MembershipChange::Join {
                    server,
                    incarnation,
                };
                let (chosen, all) = (status.chosen, self.chosen());
                if self.votes(server) && !self.is_changing() {
                    None
                } else if members.is_some_and(|members| members.satisfies(joins)) {
                    Some(format!(
                        "{server} is a member; waiting for the new configuration to take effect"
                    ))
                } else if chosen.0 + MAX_LEARNER_LAG < all.0 {
                    Some(format!(
                        "{server} is catching up: it has {chosen} of {all} slots"
                    ))
                } else {
                    Some(format!("{server} is waiting for a leader to add it"))
                }
            }
            MembershipGoal::Leaves(server) => match members {
                None => Some("no server responds".into()),
                Some(members) if members.voter(server).is_some() => {
                    Some(format!("{server} is still a member"))
                }
                Some(_) if self.is_changing() => Some(format!(
                    "{server} has left; waiting for the new configuration to take effect"
                )),
                Some(_) => None,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Ballot;

    fn s(id: u16) -> ServerId {
        ServerId(id)
    }

    /// Disk incarnation of a server that was never replaced.
    fn disk(id: u16) -> u64 {
        u64::from(id) * 11
    }

    /// A server that reports these members, and votes if it is one of them.
    fn member_report(id: u16, members: &[u16], version: u64) -> MemberReport {
        let voter = |&id: &u16| Voter {
            server: s(id),
            incarnation: disk(id),
            since: 0,
        };
        MemberReport {
            status: ServerStatus {
                server: s(id),
                incarnation: disk(id),
                voting: members.contains(&id),
                promised: Ballot::ZERO,
                leader: None,
                majority: true,
                chosen: Slot(10),
                messages: 0,
                syncs: 0,
                clients: Vec::new(),
                links: 0,
                link_counts: Vec::new(),
            },
            members: MembersStatus {
                incarnation: disk(id),
                members: Members {
                    version,
                    founding: 7,
                    seats: members.iter().map(voter).collect(),
                },
                changing: false,
                wishes: Vec::new(),
            },
        }
    }

    fn membership_view(reports: impl IntoIterator<Item = MemberReport>) -> MembershipView {
        MembershipView {
            answers: reports.into_iter().collect(),
        }
    }

    #[test]
    fn server_can_leave_if_the_others_are_a_quorum() {
        let all = membership_view([1, 2, 3].map(|id| member_report(id, &[1, 2, 3], 0)));
        assert_eq!(all.quorum_loss_reason(s(1), true), None);
        assert_eq!(all.quorum_loss_reason(s(1), false), None);
        // s3 is down: it can leave, but no other server can.
        let two = membership_view([1, 2].map(|id| member_report(id, &[1, 2, 3], 0)));
        assert_eq!(two.quorum_loss_reason(s(3), true), None);
        assert_eq!(two.quorum_loss_reason(s(3), false), None);
        let reason = "without s2 only s1 of s1, s3 would vote, which is not a majority";
        assert_eq!(two.quorum_loss_reason(s(2), true).as_deref(), Some(reason));
        let reason = "without s2 only s1 of s1 to s3 would vote, which is not a majority";
        assert_eq!(two.quorum_loss_reason(s(2), false).as_deref(), Some(reason));
        // One of two servers can leave, but cannot have its disk replaced.
        let pair = membership_view([1, 2].map(|id| member_report(id, &[1, 2], 3)));
        assert_eq!(pair.quorum_loss_reason(s(2), true), None);
        assert!(pair.quorum_loss_reason(s(2), false).is_some());
        let alone = membership_view([member_report(1, &[1], 4)]);
        let reason = "it is the only server";
        assert_eq!(
            alone.quorum_loss_reason(s(1), true).as_deref(),
            Some(reason)
        );
    }

    #[test]
    fn joining_server_does_not_count_toward_a_replacement() {
        let replaced = |changing| {
            membership_view([1, 2, 3].map(|id| {
                let mut report = member_report(id, &[1, 2, 3], 1);
                report.members.members.seats[2].since = 1;
                report.members.changing = changing;
                report
            }))
        };
        let reason = "without s2 only s1 of s1 to s3 would vote, which is not a majority";
        assert_eq!(
            replaced(true).quorum_loss_reason(s(2), false).as_deref(),
            Some(reason)
        );
        assert_eq!(replaced(true).quorum_loss_reason(s(2), true), None);
        assert_eq!(replaced(false).quorum_loss_reason(s(2), false), None);
    }

    /// A wiped server considers itself a founder, but knows nothing.
    #[test]
    fn wiped_server_is_not_trusted_on_membership() {
        let mut emptied = member_report(2, &[1, 2, 3], 0);
        emptied.status.voting = false;
        emptied.status.incarnation = 99;
        emptied.members.incarnation = 99;
        emptied.members.members.seats[1].incarnation = 99;
        let membership_view = membership_view([emptied, member_report(1, &[1, 2, 3], 0)]);
        let known = membership_view
            .members()
            .and_then(|members| members.voter(s(2)));
        assert_eq!(known.map(|voter| voter.incarnation), Some(disk(2)));
        assert!(!membership_view.votes(s(2)) && membership_view.votes(s(1)));
    }

    #[test]
    fn a_server_that_votes_in_a_cluster_of_its_own_has_not_joined() {
        let mut alone = member_report(1, &[1], 0);
        (alone.status.incarnation, alone.members.incarnation) = (99, 99);
        alone.members.members.seats[0].incarnation = 99;
        let [s2, s3] = [2, 3].map(|id| member_report(id, &[1, 2, 3], 2));
        let progress = membership_view([alone, s2, s3]).progress(MembershipGoal::Joins(s(1)));
        assert_eq!(
            progress.as_deref(),
            Some("s1 is waiting for a leader to add it")
        );
    }

    #[test]
    fn a_lost_disk_does_not_complete_a_change() {
        let [s1, mut wiped] = [1, 2].map(|id| member_report(id, &[1, 2, 3], 1));
        (wiped.status.incarnation, wiped.members.incarnation) = (99, 99);
        let progress = membership_view([s1, wiped]).progress(MembershipGoal::Leaves(s(4)));
        assert!(progress.is_some());
    }

    #[test]
    fn change_completes_when_old_voters_retire() {
        let joins = MembershipGoal::Joins(s(4));
        let progress = |membership_view: &MembershipView, goal| {
            membership_view.progress(goal).unwrap_or_default()
        };
        let old = member_report(1, &[1, 2, 3], 0);
        let mut new = member_report(4, &[1, 2, 3], 0);
        assert_eq!(
            progress(&membership_view([old.clone()]), joins),
            "s4 does not respond"
        );
        let waits = progress(&membership_view([old.clone(), new.clone()]), joins);
        assert_eq!(waits, "s4 is waiting for a leader to add it");
        let mut ahead = old.clone();
        ahead.status.chosen = Slot(5000);
        let learns = progress(&membership_view([ahead, new.clone()]), joins);
        assert_eq!(learns, "s4 is catching up: it has 10 of 5000 slots");
        let [known, other] = [1, 2].map(|id| member_report(id, &[1, 2, 3, 4], 1));
        let member = progress(&membership_view([known.clone(), new.clone()]), joins);
        assert_eq!(
            member,
            "s4 is a member; waiting for the new configuration to take effect"
        );
        new = member_report(4, &[1, 2, 3, 4], 1);
        new.members.changing = true;
        let all = |new: &MemberReport| membership_view([known.clone(), other.clone(), new.clone()]);
        assert!(all(&new).progress(joins).is_some());
        new.members.changing = false;
        assert_eq!(all(&new).progress(joins), None);

        let leaves = MembershipGoal::Leaves(s(4));
        assert!(membership_view([known]).progress(leaves).is_some());
        let left = [1, 2].map(|id| member_report(id, &[1, 2, 3], 2));
        assert!(
            membership_view(left[..1].to_vec())
                .progress(leaves)
                .is_some()
        );
        assert_eq!(membership_view(left).progress(leaves), None);
        assert!(membership_view([]).progress(leaves).is_some());
    }
}
