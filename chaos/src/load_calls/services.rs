//! Finds the servers and names that served the load before the faults, and do not after them.
//!
//! Servers are counted, not compared by name, since another may have become the leader. That holds for the servers of the whole load, and for
//! those of each name.

use std::collections::{BTreeMap, BTreeSet};

use super::{Calls, LoadCalls};
use crate::saved::record::{ErrorCount, LostService};
use crate::system::Layout;

/// A name must have succeeded this often to be a service. One success may have used up its input.
const MIN_SUCCESSES: u64 = 2;
/// A service is no longer called once the load has passed it over for this many of its usual intervals.
const AWAITED_INTERVALS: u64 = 5;
/// Fewer errors show no rate.
const MIN_ERRORS: u64 = 2;
/// An error rate is over once the successes since the last error have at most this probability under it.
const CHANCE_OF_SUCCESSES: f64 = 1e-5;

/// The times of a closing phase.
#[derive(Debug, Clone, Copy)]
pub struct Closing {
    /// The time from which all faults were healed, and all servers ready.
    pub recovered_us: u64,
    pub began_us: u64,
}

/// The state of the load's services.
#[derive(Debug, Default, PartialEq)]
pub struct Survey {
    pub lost: Vec<LostService>,
    /// The servers that must serve again, and that the load no longer calls.
    pub uncalled: Vec<String>,
    /// The failing servers that may be followers, since they or their successors were not asked early.
    pub doubtful: Option<LostService>,
    /// Whether the load is likely to call a service that has not been seen since the recovery.
    pub expects_calls: bool,
}

/// The calls of one name to one server, or all calls to a server.
#[derive(Debug, Default)]
struct Track<'a> {
    early: ErrorCount,
    early_successes: u64,
    /// The ends of its first and its last early call.
    early_us: Option<(u64, u64)>,
    successes: u64,
    served_us: Option<u64>,
    later: Vec<Calls<'a>>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum State {
    Serving,
    Failing,
    /// It has not been called since the recovery.
    Uncalled,
}

/// A track with its server and its state.
type Member<'t, 'a> = (&'a str, &'t Track<'a>, State);

struct Surveyor<'l, 'a> {
    load: &'l LoadCalls<'a>,
    closing: Closing,
    /// The time for which the load has made calls, or waited for them, since the recovery.
    calling_us: u64,
    layout: &'l Layout,
    /// The servers without early calls.
    unseen: BTreeSet<&'a str>,
}

impl Track<'_> {
    fn has_worked(&self) -> bool {
        self.early_successes > 0 && self.early_successes >= self.early.errors
    }
}

impl<'a> LoadCalls<'a> {
    /// `is_member` says whether a callee still has to serve.
    pub fn survey(
        &self,
        mut closing: Closing,
        layout: &Layout,
        is_member: impl Fn(&str) -> bool,
    ) -> Survey {
        closing.recovered_us = closing.recovered_us.max(self.early_until_us);
        let later = self
            .iter()
            .filter(|calls| calls.batch.last_end_us >= closing.recovered_us);
        let starts_us = later.clone().map(|calls| calls.batch.started_us);
        let first_us = starts_us.min().unwrap_or(0).max(closing.recovered_us);
        let ends_us = later.map(|calls| calls.batch.last_end_us);
        let mut surveyor = Surveyor {
            layout,
            unseen: BTreeSet::new(),
            load: self,
            closing,
            calling_us: ends_us
                .max()
                .map_or(0, |last_us| last_us.saturating_sub(first_us)),
        };
        let mut servers: BTreeMap<&str, Track> = BTreeMap::new();
        let mut names: BTreeMap<&str, BTreeMap<&str, Track>> = BTreeMap::new();
        for calls in self.iter().filter(|calls| is_member(&calls.kind.callee)) {
            surveyor.add(servers.entry(&calls.kind.callee).or_default(), calls);
            if !calls.are_connections() {
                let name = names.entry(&calls.kind.name).or_default();
                surveyor.add(name.entry(&calls.kind.callee).or_default(), calls);
            }
        }
        let unseen = servers.iter().filter(|(_, track)| track.early_us.is_none());
        surveyor.unseen = unseen.map(|(server, _)| *server).collect();
        surveyor.survey(&servers, &names)
    }
}

impl<'a> Surveyor<'_, 'a> {
    fn add(&self, track: &mut Track<'a>, calls: Calls<'a>) {
        let (batch, is_success) = (calls.batch, calls.kind.outcome.is_success());
        let successes = if is_success { calls.count() } else { 0 };
        track.successes += successes;
        if calls.is_served() {
            track.served_us = track.served_us.max(Some(batch.last_end_us));
        }
        if batch.first_end_us < self.load.early_until_us {
            self.count(&mut track.early, calls);
            track.early_successes += successes;
            let first_us = track
                .early_us
                .map_or(batch.first_end_us, |(first_us, _)| first_us);
            track.early_us = Some((first_us, batch.last_end_us));
        } else if batch.last_end_us >= self.closing.recovered_us {
            track.later.push(calls);
        }
    }

    fn count(&self, count: &mut ErrorCount, calls: Calls) {
        let is_error = self.load.are_errors(calls);
        if is_error || calls.is_served() {
            count.operations += calls.count();
            count.errors += if is_error { calls.count() } else { 0 };
        }
    }

    fn failing_since_us(&self, track: &Track) -> u64 {
        self.closing.recovered_us.max(track.served_us.unwrap_or(0))
    }

    /// The errors since the recovery that no served call has followed.
    fn last_errors(&self, track: &Track<'a>) -> impl Iterator<Item = Calls<'a>> {
        let from_us = self.failing_since_us(track);
        let later = track.later.iter().copied();
        later.filter(move |calls| self.load.are_errors_since(*calls, from_us))
    }

    fn members<'t>(&self, tracks: &'t BTreeMap<&'a str, Track<'a>>) -> Vec<Member<'t, 'a>> {
        let state = |track: &Track<'a>| {
            if track.served_us < Some(self.closing.began_us)
                && self.last_errors(track).next().is_some()
            {
                State::Failing
            } else if track.successes > 0 && track.served_us >= Some(self.closing.recovered_us) {
                State::Serving
            } else {
                State::Uncalled
            }
        };
        Vec::from_iter(
            tracks
                .iter()
                .map(|(server, track)| (*server, track, state(track))),
        )
    }

    /// Whether the load has gone on for too short a time to have passed the track over.
    fn is_awaited(&self, track: &Track) -> bool {
        let Some((first_us, last_us)) = track.early_us.filter(|_| track.early.operations > 1)
        else {
            return false;
        };
        let interval_us = last_us.saturating_sub(first_us) / (track.early.operations - 1);
        self.calling_us < AWAITED_INTERVALS * interval_us
    }

    fn survey(
        &self,
        servers: &BTreeMap<&'a str, Track<'a>>,
        names: &BTreeMap<&'a str, BTreeMap<&'a str, Track<'a>>>,
    ) -> Survey {
        let mut survey = Survey::default();
        let servers = self.members(servers);
        survey.lost.extend(self.shortfall(None, &servers));
        let lost_servers =
            BTreeSet::from_iter(survey.lost.iter().flat_map(|lost| lost.servers.clone()));
        for (server, track, _) in self.passed_over(&servers) {
            if self.is_awaited(track) {
                survey.expects_calls = true;
            } else {
                survey.uncalled.push(server.to_owned());
            }
        }
        let is_unseen = |member: &Member| self.unseen.contains(member.0);
        let has_successor =
            (servers.iter()).any(|member| member.2 == State::Serving && is_unseen(member));
        let failing = servers.iter().filter(|member| member.2 == State::Failing);
        let doubtful =
            failing.filter(|member| is_unseen(member) || (has_successor && member.1.has_worked()));
        if survey.lost.is_empty() {
            let lost = self.describe_failing(None, &Vec::from_iter(doubtful.copied()));
            survey.doubtful = lost.map(|lost| LostService {
                may_be_follower: true,
                ..lost
            });
        }
        let mut by_server: BTreeMap<&str, Vec<Member>> = BTreeMap::new();
        for (name, tracks) in names {
            if tracks.values().map(|track| track.successes).sum::<u64>() < MIN_SUCCESSES {
                continue;
            }
            let mut members = self.members(tracks);
            let is_uncalled = members.iter().all(|member| member.2 == State::Uncalled);
            survey.expects_calls |=
                is_uncalled && tracks.values().any(|track| self.is_awaited(track));
            let shortfall = self.shortfall(Some(name), &members);
            let is_new =
                |lost: &LostService| lost.servers.iter().any(|own| !lost_servers.contains(own));
            members.retain(|member| member.2 == State::Serving);
            let lost = shortfall.or_else(|| self.risen_rates(name, &members));
            survey.lost.extend(lost.filter(is_new));
            for &member in &members {
                by_server.entry(member.0).or_default().push(member);
            }
        }
        if survey.lost.is_empty() {
            let rates = by_server
                .values()
                .filter_map(|set| self.risen_rate(None, set));
            survey.lost.extend(rates);
        }
        survey
    }

    /// The members that must serve: those that did early, and those that only were not asked. A server is no follower and no new leader
    /// if two of its peers have served side by side.
    fn due<'t>(&self, members: &[Member<'t, 'a>]) -> Vec<Member<'t, 'a>> {
        let working = || members.iter().filter(|member| member.1.has_worked());
        let has_equal_peers = |server: &str| {
            let group = self.layout.group_of(server);
            group.is_some_and(|group| working().filter(|peer| group.contains(peer.0)).count() > 1)
        };
        let is_due = |member: &Member| {
            member.1.has_worked() || (self.unseen.contains(member.0) && has_equal_peers(member.0))
        };
        Vec::from_iter(members.iter().copied().filter(is_due))
    }

    /// The due members that have not been called since the recovery, unless servers that were asked early have taken their place.
    fn passed_over<'t>(&self, members: &[Member<'t, 'a>]) -> Vec<Member<'t, 'a>> {
        let mut due = self.due(members);
        let serving = members
            .iter()
            .filter(|member| member.2 == State::Serving && !self.unseen.contains(member.0));
        let is_short = serving.count() < due.len();
        due.retain(|member| is_short && member.2 == State::Uncalled);
        due
    }

    /// The loss, if too few members serve even if all uncalled ones still would.
    fn shortfall(&self, name: Option<&str>, members: &[Member<'_, 'a>]) -> Option<LostService> {
        let in_state =
            |members: &[Member], state| members.iter().filter(|member| member.2 == state).count();
        let (serving, due) = (in_state(members, State::Serving), self.due(members));
        let has_succeeded = members.iter().any(|member| member.1.successes > 0);
        if !has_succeeded || (serving > 0 && serving + in_state(&due, State::Uncalled) >= due.len())
        {
            return None;
        }
        let suspects = if serving > 0 || in_state(&due, State::Failing) > 0 {
            &due
        } else {
            members
        };
        let failing = Vec::from_iter(
            suspects
                .iter()
                .copied()
                .filter(|member| member.2 == State::Failing),
        );
        self.describe_failing(name, &failing)
    }

    fn describe_failing(
        &self,
        name: Option<&str>,
        failing: &[Member<'_, 'a>],
    ) -> Option<LostService> {
        let errors = failing.iter().flat_map(|member| self.last_errors(member.1));
        let from_us = failing
            .iter()
            .map(|member| self.failing_since_us(member.1))
            .max()?;
        let mut lost = self.describe(name, failing, &Vec::from_iter(errors))?;
        lost.from_us = from_us.min(lost.to_us);
        Some(lost)
    }

    /// The partial loss of a name: on the servers whose own rate has risen, or else on all together.
    fn risen_rates(&self, name: &str, members: &[Member<'_, 'a>]) -> Option<LostService> {
        let has_risen = |member: &Member<'_, 'a>| self.risen_rate(None, &[*member]).is_some();
        let worse = Vec::from_iter(members.iter().copied().filter(has_risen));
        (self.risen_rate(Some(name), &worse)).or_else(|| self.risen_rate(Some(name), members))
    }

    /// The loss, if the second half of the members' calls since the recovery fail more often than their early calls, and still do.
    fn risen_rate(&self, name: Option<&str>, members: &[Member<'_, 'a>]) -> Option<LostService> {
        let all = members.iter().flat_map(|member| &member.1.later);
        let last_us = all.map(|calls| calls.batch.last_end_us).max()?;
        let middle_us = self.closing.recovered_us.midpoint(last_us);
        let later = Vec::from_iter(members.iter().flat_map(|member| {
            let calls = member.1.later.iter().copied();
            let second_half = calls.filter(move |calls| calls.batch.last_end_us >= middle_us);
            // The errors before a late recovery are no rate.
            second_half.skip_while(|calls| !calls.is_served())
        }));
        let lost = self.describe(name, members, &later)?;
        let since_error = later
            .iter()
            .filter(|calls| calls.batch.first_end_us > lost.to_us && calls.is_served());
        let chance =
            (1.0 - lost.latest.rate()).powf(since_error.map(Calls::count).sum::<u64>() as f64);
        let has_risen = lost.earlier.operations > 0
            && lost.latest.errors >= MIN_ERRORS
            && lost.latest.exceeds(lost.earlier.smoothed());
        (has_risen && chance > CHANCE_OF_SUCCESSES).then_some(LostService {
            is_partial: true,
            ..lost
        })
    }

    /// `None` if the calls have no error.
    fn describe(
        &self,
        name: Option<&str>,
        members: &[Member],
        calls: &[Calls],
    ) -> Option<LostService> {
        let errors = calls
            .iter()
            .copied()
            .filter(|calls| self.load.are_errors(*calls));
        let last = errors.clone().max_by_key(|calls| calls.batch.last_end_us)?;
        let (mut earlier, mut latest) = (ErrorCount::default(), ErrorCount::default());
        for (_, track, _) in members {
            earlier.operations += track.early.operations;
            earlier.errors += track.early.errors;
        }
        calls
            .iter()
            .for_each(|calls| self.count(&mut latest, *calls));
        let servers = BTreeSet::from_iter(members.iter().map(|member| member.0.to_owned()));
        let recovered_us = self.closing.recovered_us;
        Some(LostService {
            name: name.map(str::to_owned),
            servers: Vec::from_iter(servers),
            is_partial: false,
            may_be_follower: false,
            earlier,
            latest,
            from_us: recovered_us,
            first_error_us: errors.clone().map(|calls| calls.batch.first_end_us).min()?,
            to_us: last.batch.last_end_us,
            error: last.describe(),
            is_prompt: errors
                .clone()
                .all(|calls| self.load.are_prompt_errors(calls)),
            is_inherited: errors
                .clone()
                .all(|calls| calls.batch.started_us < recovered_us),
        })
    }
}
