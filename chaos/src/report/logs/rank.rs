//! Picks the log lines that are most likely to explain a violation, without knowledge of the system.
//!
//! Lines are grouped by template. The output before the first fault is the *baseline*: it shows what a healthy system
//! prints, including at start-up. A template scores if the baseline lacks it, if it is rare, severe or in the general
//! vocabulary of failures, and if it follows a fault, a heal or a change of leader closely. Lines are then picked greedily, and each
//! lowers the scores of similar and of adjacent lines, so that one burst does not fill the list.
//!
//! There are two passes over the lines, and the greedy step sees a bounded number of candidates.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::Range;

use super::message::{Severity, words};
use super::{LogLine, Logs};

const MAX_CANDIDATES: usize = 300;
/// A line with a lower score is not worth showing, even if there is room.
const MIN_SCORE: f64 = 3.0;
/// The score that a line loses if it only continues another.
const CONTINUATION_PENALTY: f64 = 4.0;
/// The distance from a moment at which the bonus for proximity is halved.
const PROXIMITY_US: f64 = 1e6;
/// Lines of one source within this time belong to one burst.
const BURST_US: u64 = 300_000;

/// The beginnings of words and phrases about harm to data or its replacement, about a change of role, and about other trouble.
const DATA_TERMS: &str = "rollback,roll back,rolling back,rolled back,truncat,corrupt,discard,diverg,mismatch,\
    inconsisten,checksum,resync,rewind,unclean,torn,data loss,overwrit,conflict,repair,rebuild,evict,panic,assert,\
    installed,state transfer,restored snapshot,applied snapshot,received snapshot";
/// The ordinary handling of stored state, which suggests no harm.
const STATE_TERMS: &str = "snapshot,checkpoint,restor,recover,replay,loaded,loading,compact,flush,merg,migrat,catch,caught up,sync";
const ROLE_TERMS: &str = "step down,stepping down,stepped down,stepdown,promot,demot,failover,elected,became,\
    new leader,new primary,new master,transition to,quorum,majority,fenc,takeover,switch";
const TROUBLE_TERMS: &str = "lost,missing,invalid,expire,stale,recover,restored,interrupt,crash,abort,cancel,fail,\
    unexpected,exception";
/// Reports of success say less than refusals do.
const SUCCESS_TERMS: &str = "success,complete,finished,initializ,checkpoint,acquired,scheduling";
const REFUSAL_TERMS: &str = "not accept,cannot,could not,unable,rejected,denied";
/// Every fault causes connection errors, which therefore explain nothing.
const NETWORK_TERMS: &str = "connect,reconnect,dial,socket,broken pipe,heartbeat,unreachable";

/// The course of a run, as far as the ranking needs it.
#[derive(Debug, Default)]
pub(in crate::report) struct Course {
    /// Lines are picked from this period. Earlier lines are the baseline.
    pub period_us: Range<i64>,
    /// The beginning of the damage. If it precedes the first fault, so may its cause.
    pub damage_us: i64,
    /// The time from the cause of the first violation, as far as that is known, until it was observed.
    pub focus_us: Range<i64>,
    /// Faults, heals, exits and changes of leader, in time order.
    pub moments_us: Vec<i64>,
    /// For each source, the periods in which its node was starting again, in time order.
    pub restarts_us: Vec<Vec<Range<i64>>>,
    /// For each source, whether its node is involved in the violation.
    pub is_involved: Vec<bool>,
}

/// A line that stands for its template.
#[derive(Debug)]
pub(in crate::report) struct Pick<'a> {
    pub line: &'a LogLine,
    /// The number of other lines with the template in the period.
    pub similar: u64,
    score: f64,
    /// The term of the vocabulary that the line mentions.
    term: Option<&'static str>,
}

/// The use of one template.
#[derive(Default)]
struct Usage {
    in_baseline: u64,
    in_period: u64,
    precedes_damage: bool,
}

/// Up to `count` lines, the best first.
pub(in crate::report) fn best<'a>(logs: &'a Logs, course: &Course, count: usize) -> Vec<Pick<'a>> {
    let mut candidates = candidates(logs, course);
    if candidates.len() > MAX_CANDIDATES {
        candidates.select_nth_unstable_by(MAX_CANDIDATES, |a, b| b.score.total_cmp(&a.score));
        candidates.truncate(MAX_CANDIDATES);
    }
    let mut picks = Vec::new();
    while picks.len() < count {
        // Any new line of a restart may describe a faulty recovery, but most do not: they only fill a short list.
        let has_room = picks.len() < count / 2;
        candidates.retain(|it| {
            it.score >= MIN_SCORE || (has_room && it.score > 0.0 && course.is_restarting(it.line))
        });
        candidates.sort_by(|a, b| b.score.total_cmp(&a.score));
        if candidates.is_empty() {
            break;
        }
        let pick = candidates.remove(0);
        for other in &mut candidates {
            other.score -= redundancy(pick.line, other.line);
            other.score -= f64::from(pick.term.is_some() && pick.term == other.term);
        }
        picks.push(pick);
    }
    picks
}

/// The first line of each template and source, before the focus and within it.
fn candidates<'a>(logs: &'a Logs, course: &Course) -> Vec<Pick<'a>> {
    let mut usages: HashMap<u64, Usage> = HashMap::new();
    let mut baseline = HashSet::new();
    for line in &logs.lines {
        let usage = usages.entry(line.message.template).or_default();
        usage.in_period += u64::from(course.period_us.contains(&line.at_us));
        usage.precedes_damage |= line.at_us < course.damage_us;
        if line.at_us < course.period_us.start {
            usage.in_baseline += 1;
            baseline.insert((line.message.template, line.source));
        }
    }
    let mut seen = HashSet::new();
    let mut candidates = Vec::new();
    let mut headers_us = vec![None; logs.sources.len()];
    for line in (logs.lines.iter()).filter(|line| line.at_us < course.period_us.end) {
        // The further lines of an entry, such as a quoted statement, are written with its header, and say little without it.
        if line.message.has_header {
            headers_us[line.source] = Some(line.at_us);
        }
        let is_fragment = !line.message.has_header && headers_us[line.source] == Some(line.at_us);
        let key = (line.message.template, line.source);
        let usage = &usages[&line.message.template];
        let is_early = line.at_us < course.period_us.start;
        if is_early && usage.precedes_damage {
            continue;
        }
        let is_routine_start = usage.in_baseline > 0 && course.is_restarting(line);
        if is_routine_start || !seen.insert((key, is_early, course.focus_us.contains(&line.at_us)))
        {
            continue;
        }
        let novelty = match usage.in_baseline {
            // A second start prints much that the first did not, only because there is data now.
            0 if course.is_restarting(line) => 0.0,
            0 => 2.5,
            _ if is_early => 0.0,
            _ if baseline.contains(&key) => -1.0,
            _ => 1.0,
        };
        let frequency = ((usage.in_period + usage.in_baseline) as f64).ln();
        let (content, term) = content(line);
        let content = content - CONTINUATION_PENALTY * f64::from(is_fragment);
        candidates.push(Pick {
            line,
            term,
            similar: usage.in_period + if is_early { usage.in_baseline } else { 0 } - 1,
            score: novelty - (0.4 * frequency).min(1.5) + content + course.relevance(line),
        });
    }
    candidates
}

impl LogLine {
    /// A score for wording that suggests harm to data or a change of role. Negative for routine lines. Also returns whether it
    /// is about data.
    pub fn interest(&self) -> (f64, bool) {
        let (score, term) = content(self);
        (score, DATA_TERMS.split(',').any(|it| Some(it) == term))
    }

    /// Whether the line is about stored or replicated data, rather than connections or elections.
    pub fn concerns_state(&self) -> bool {
        let text = searchable(self.message.headline());
        mention(&text, DATA_TERMS)
            .or(mention(&text, STATE_TERMS))
            .is_some()
    }
}

/// The words of a line in lower case, each after a space.
fn searchable(headline: &str) -> String {
    String::from_iter(words(headline).flat_map(|word| [" ", word])).to_lowercase()
}

/// The first of the terms that begins a word of a [`searchable`] text.
fn mention(text: &str, terms: &'static str) -> Option<&'static str> {
    terms.split(',').find(|term| {
        text.match_indices(term)
            .any(|(at, _)| text[..at].ends_with(' '))
    })
}

/// The score for what a line says, and the term that decided it.
fn content(line: &LogLine) -> (f64, Option<&'static str>) {
    let headline = line.message.headline();
    let text = searchable(headline);
    let mention = |terms| mention(&text, terms);
    let subjects = [
        (DATA_TERMS, 3.0),
        (ROLE_TERMS, 3.0),
        (NETWORK_TERMS, -1.5),
        (TROUBLE_TERMS, 1.5),
    ];
    let (subject, term) = subjects
        .iter()
        .find_map(|(terms, score)| Some((*score, mention(terms)?)))
        .unzip();
    let outcome = match (mention(REFUSAL_TERMS), mention(SUCCESS_TERMS)) {
        (Some(_), _) => 0.7,
        (None, Some(_)) => -1.5,
        (None, None) => 0.0,
    };
    let severity = match line.message.severity {
        Severity::Debug => -1.0,
        Severity::Info => 0.0,
        Severity::Warning => 1.0,
        Severity::Error => 1.5,
    };
    // Stack frames and banners.
    let is_continuation = headline.starts_with(' ') || headline.contains("(0x") || text.is_empty();
    let score = subject.unwrap_or(0.0) + outcome + severity
        - CONTINUATION_PENALTY * f64::from(is_continuation);
    (score, term)
}

/// The score that `other` loses once `picked` is shown.
fn redundancy(picked: &LogLine, other: &LogLine) -> f64 {
    if picked.message.template == other.message.template {
        return f64::INFINITY;
    }
    let [a, b] = [picked, other].map(|line| {
        let words = words(line.message.headline()).map(str::to_lowercase);
        words.collect::<BTreeSet<_>>()
    });
    let jaccard = a.intersection(&b).count() as f64 / a.union(&b).count().max(1) as f64;
    let is_adjacent =
        picked.source == other.source && picked.at_us.abs_diff(other.at_us) < BURST_US;
    4.0 * jaccard * jaccard + 0.6 * f64::from(is_adjacent)
}

impl Course {
    fn is_restarting(&self, line: &LogLine) -> bool {
        let restarts = &self.restarts_us[line.source];
        let next = restarts.partition_point(|restart| restart.end <= line.at_us);
        restarts
            .get(next)
            .is_some_and(|it| it.contains(&line.at_us))
    }

    /// The score for when and where a line was printed.
    fn relevance(&self, line: &LogLine) -> f64 {
        let next = self.moments_us.partition_point(|at_us| *at_us < line.at_us);
        let neighbours = self.moments_us.iter().skip(next.saturating_sub(1)).take(2);
        let distance_us = neighbours.map(|at_us| at_us.abs_diff(line.at_us)).min();
        let proximity = distance_us.map_or(0.0, |us| 1.0 / (1.0 + us as f64 / PROXIMITY_US));
        let focus = match self.focus_us.contains(&line.at_us) {
            true => 1.0,
            false if line.at_us < self.focus_us.start => 0.5,
            false => -0.5,
        };
        proximity + focus + 0.7 * f64::from(self.is_involved[line.source])
    }
}
