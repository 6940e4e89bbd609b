//! Decides from the servers' events whether a disk or clock fault took effect, and describes its impact.

use paxosctl_faults::host::{ClockRate, HostFault};
use paxosctl_text::{count, sanitize};

use super::context::ChatContext;
use crate::chat::history::{ClockSet, DiskFaultHit, HostFaultRecord};
use crate::fault::{DiskDamage, FaultEffect};
use crate::saved::history::{ActionLine, Injection, in_range};
use crate::under_test::{Action, NodeChange, clock_offset as offset, describe_clock_change};

/// Reason that an injection of a disk or clock fault did not have its planned effect. `None` if it did, and for other
/// kinds of fault.
pub(crate) fn why_ineffective(context: &ChatContext, injection: &Injection) -> Option<String> {
    let (nodes, is_damage) = nodes(injection)?;
    let mut nodes = nodes.iter();
    if is_damage {
        return nodes.find_map(|node| why_damage_undetected(context, injection, node));
    }
    let host_fault = planned_host_fault(context, injection)?;
    let generations = GenerationRange::new(injection);
    nodes.find_map(|node| {
        let record = record(context, node);
        let why_not_fatal = |idle| why_not_fatal(injection, &generations, node, record, idle);
        match host_fault {
            HostFault::SlowSync { .. } => (generations.hits(injection, record) == 0)
                .then(|| format!("no sync of {node} was delayed")),
            HostFault::Clock { jump_us, rate } => {
                why_clock_unchanged((jump_us, rate), &generations, node, record)
            }
            // A plan for the chat has no such fault.
            HostFault::Io(_) | HostFault::Address(_) => None,
            HostFault::FailSync => why_not_fatal("synced nothing that could have failed"),
            HostFault::Full { .. } => why_not_fatal("did not fill its disk"),
            HostFault::TornAppend => why_not_fatal("wrote nothing that could have been torn")
                .or_else(|| {
                    let cut = first_during(&record.cuts, injection).is_some();
                    (!cut && !is_discarded(context, injection, node))
                        .then(|| format!("{node} had no torn write to truncate when it restarted"))
                }),
        }
    })
}

/// Describes each distinct effect of an injection once, with the affected servers. Empty for other kinds of fault.
pub(crate) fn effects(context: &ChatContext, injection: &Injection) -> Vec<String> {
    let Some((nodes, is_damage)) = nodes(injection) else {
        return Vec::new();
    };
    let generations = GenerationRange::new(injection);
    let mut effects: Vec<(String, Vec<&str>)> = Vec::new();
    for node in nodes {
        let descriptions = match is_damage {
            true => describe_damage(context, injection, node),
            false => describe_host_fault(context, injection, &generations, node),
        };
        for descriptions in descriptions {
            match effects.iter_mut().find(|(known, _)| *known == descriptions) {
                Some((_, nodes)) => nodes.push(node),
                None => effects.push((descriptions, vec![node])),
            }
        }
    }
    let effects = effects.into_iter();
    effects
        .map(|(descriptions, nodes)| format!("{}: {descriptions}", nodes.join(", ")))
        .collect()
}

fn describe_host_fault(
    context: &ChatContext,
    injection: &Injection,
    generations: &GenerationRange,
    node: &str,
) -> Vec<String> {
    let record = record(context, node);
    let mut descriptions = Vec::new();
    if let Some(hit) = generations.last_hit(injection, record) {
        descriptions.push(match hit.hits {
            1 => sanitize(&hit.what),
            hits => format!("{} delayed", count(hits, "sync")),
        });
    }
    if planned_host_fault(context, injection) == Some(HostFault::TornAppend)
        && let Some((_, bytes)) = first_during(&record.cuts, injection)
    {
        descriptions.push(format!("{} truncated at restart", count(*bytes, "byte")));
    }
    if let Some(set) = generations.first_clock(record) {
        descriptions.push(describe_clock(generations, record, set));
    }
    descriptions
}

fn describe_damage(context: &ChatContext, injection: &Injection, node: &str) -> Vec<String> {
    match damage_report(context, injection, node) {
        Some((_, location)) => {
            let location = location.rsplit('/').next().unwrap_or(location);
            vec![format!(
                "damage found and log set aside ({})",
                sanitize(location)
            )]
        }
        None if has_new_log(context, injection, node) => vec!["restarted with a new log".into()],
        None => Vec::new(),
    }
}

fn planned_host_fault(context: &ChatContext, injection: &Injection) -> Option<HostFault> {
    match context.fault_of(injection)?.spec.effect() {
        FaultEffect::Machine(host_fault) => Some(host_fault),
        _ => None,
    }
}

/// The servers that an injection targeted, and whether it damaged their disks.
fn nodes<'a>(injection: &'a Injection) -> Option<(&'a [String], bool)> {
    injection.breaks.iter().find_map(|line| match &line.action {
        Action::Machine { .. } => Some((line.resolved.as_slice(), false)),
        // A power loss drops only unsynced data, so there is nothing to detect. An older copy is a valid WAL, and its
        // server may learn only later that it was rolled back.
        Action::Damage { nodes, damage, .. } => match damage {
            DiskDamage::PowerLoss { .. } | DiskDamage::RollBack => None,
            DiskDamage::FlipByte { .. } | DiskDamage::Wipe => Some((nodes.as_slice(), true)),
        },
        _ => None,
    })
}

fn record<'a>(context: &'a ChatContext, node: &str) -> &'a HostFaultRecord {
    static EMPTY: HostFaultRecord = HostFaultRecord {
        strikes: Vec::new(),
        clocks: Vec::new(),
        set_aside: Vec::new(),
        cuts: Vec::new(),
    };
    let node = context.history.node(node);
    node.map_or(&EMPTY, |node| &node.machine)
}

/// The first report between the start of an injection and its observed heal.
fn first_during<'a, T>(reports: &'a [(u64, T)], injection: &Injection) -> Option<&'a (u64, T)> {
    let until_us = injection.healed_us().unwrap_or(u64::MAX);
    let mut reports = reports.iter();
    reports.find(|(at_us, _)| (injection.begun_us()..=until_us).contains(at_us))
}

/// The server's report of its corrupt WAL. With a checkpoint it scrubs most of the WAL after startup, so the report may
/// come any time before the disk is damaged again.
fn damage_report<'a>(
    context: &'a ChatContext,
    injection: &Injection,
    node: &str,
) -> Option<&'a (u64, String)> {
    let changes = context.injections.iter().filter(|other| {
        nodes(other).is_some_and(|(of, is_damage)| is_damage && of.iter().any(|one| one == node))
    });
    let mut later = changes.map(Injection::begun_us);
    let until_us = later.find(|&at_us| at_us > injection.begun_us());
    let mut reports = record(context, node).set_aside.iter();
    reports.find(|(at_us, _)| (injection.begun_us()..until_us.unwrap_or(u64::MAX)).contains(at_us))
}

/// Generations of the host fault rules that were in force from an injection to its heal. Those in a node's reports ascend.
struct GenerationRange {
    from: u64,
    to: u64,
}

impl GenerationRange {
    fn new(injection: &Injection) -> GenerationRange {
        let earliest = |lines: &[&ActionLine]| {
            let changes = lines.iter().flat_map(|line| &line.changes);
            changes.filter_map(generation).min()
        };
        GenerationRange {
            from: earliest(&injection.breaks).unwrap_or(0),
            to: earliest(&injection.heals).unwrap_or(u64::MAX),
        }
    }

    fn last_hit<'a>(
        &self,
        injection: &Injection,
        record: &'a HostFaultRecord,
    ) -> Option<&'a DiskFaultHit> {
        let strikes = in_range(&record.strikes, self.from..self.to, |hit| hit.generation);
        let strikes = strikes.iter().filter(|hit| hit.rule == injection.fault);
        strikes.max_by_key(|hit| hit.hits)
    }

    fn hits(&self, injection: &Injection, record: &HostFaultRecord) -> u64 {
        self.last_hit(injection, record).map_or(0, |hit| hit.hits)
    }

    /// The first clock report within this range.
    fn first_clock<'a>(&self, record: &'a HostFaultRecord) -> Option<&'a ClockSet> {
        in_range(&record.clocks, self.from..self.to, |set| set.generation).first()
    }

    /// The first clock report after this range.
    fn next_clock<'a>(&self, record: &'a HostFaultRecord) -> Option<&'a ClockSet> {
        in_range(&record.clocks, self.to..u64::MAX, |set| set.generation).first()
    }
}

fn generation(change: &NodeChange) -> Option<u64> {
    match change {
        NodeChange::Machine { generation, .. } | NodeChange::MachineLater { generation, .. } => {
            Some(*generation)
        }
        _ => None,
    }
}

/// A fatal disk fault took effect only if the server reported a hit and was observed to exit.
fn why_not_fatal(
    injection: &Injection,
    generations: &GenerationRange,
    node: &str,
    record: &HostFaultRecord,
    idle: &str,
) -> Option<String> {
    let ended =
        injection.breaks.iter().flat_map(|line| &line.changes).any(
            |change| matches!(change, NodeChange::Exited { node: ended, .. } if ended == node),
        );
    if generations.hits(injection, record) == 0 {
        return Some(format!("{node} {idle}"));
    }
    (!ended).then(|| format!("{node} was not observed to exit"))
}

fn why_clock_unchanged(
    (jump_us, rate): (i64, ClockRate),
    generations: &GenerationRange,
    node: &str,
    record: &HostFaultRecord,
) -> Option<String> {
    let Some(set) = generations.first_clock(record) else {
        return Some(format!("{node} did not report that its clock was set"));
    };
    if jump_us != 0 {
        let jumped = set.after_us - set.before_us;
        let is_right = jumped.signum() == jump_us.signum();
        return (!is_right).then(|| format!("the clock of {node} jumped by {}", offset(jumped)));
    }
    if set.rate != rate {
        return Some(format!(
            "the clock of {node} runs at a different rate than planned"
        ));
    }
    // Other faults and restarts set the clock too, so only the drift between two reports counts. A server that exited
    // meanwhile does not report its final clock offset.
    generations.next_clock(record)?;
    let reports = in_range(&record.clocks, generations.from..u64::MAX, |set| {
        set.generation
    });
    let periods = reports
        .windows(2)
        .take_while(|pair| pair[0].generation < generations.to);
    let gains = Vec::from_iter(periods.map(|pair| pair[1].before_us - pair[0].after_us));
    let is_fast = rate > ClockRate::TRUE;
    let is_right = gains.iter().any(|&gain| gain != 0 && (gain > 0) == is_fast);
    (!is_right).then(|| format!("the clock of {node} gained {}", offset(gains.iter().sum())))
}

fn describe_clock(
    generations: &GenerationRange,
    record: &HostFaultRecord,
    set: &ClockSet,
) -> String {
    let next = generations.next_clock(record);
    let gained_us = next.map(|next| next.before_us - set.after_us);
    describe_clock_change(set.after_us - set.before_us, set.rate, gained_us)
}

/// A server must detect its damaged disk when it restarts.
fn why_damage_undetected(
    context: &ChatContext,
    injection: &Injection,
    node: &str,
) -> Option<String> {
    let wiped = injection.breaks.iter().any(|line| {
        matches!(
            &line.action,
            Action::Damage {
                damage: DiskDamage::Wipe,
                ..
            }
        )
    });
    let is_detected = match wiped {
        true => has_new_log(context, injection, node),
        false => damage_report(context, injection, node).is_some(),
    };
    let started =
        |change: &&NodeChange| matches!(change, NodeChange::Started { node: at, .. } if at == node);
    let heals = injection.heals.iter().flat_map(|line| &line.changes);
    match (
        is_detected || is_discarded(context, injection, node),
        heals.filter(started).count(),
    ) {
        (true, _) => None,
        (false, 0) => Some(format!("{node} did not restart")),
        (false, _) => Some(format!("{node} did not notice that its disk was changed")),
    }
}

/// Whether the disk that an injection damaged was later wiped or left the cluster, so that no process need have read it.
fn is_discarded(context: &ChatContext, injection: &Injection, node: &str) -> bool {
    let (history, from_us) = (context.history, injection.begun_us());
    let later = history
        .actions
        .iter()
        .filter(|line| line.done_us >= from_us && line.fault != injection.fault);
    let mut changes = later.flat_map(|line| &line.changes);
    changes.any(|change| matches!(change, NodeChange::Left { node: at, .. } | NodeChange::Wiped { node: at, .. } if at == node))
}

/// Whether the server restarted with a new WAL incarnation.
fn has_new_log(context: &ChatContext, injection: &Injection, node: &str) -> bool {
    let until_us = injection.healed_us().unwrap_or(u64::MAX);
    let history = context.history;
    let servers = history.header.servers.iter().zip(&history.servers);
    servers
        .filter(|(name, _)| *name == node)
        .flat_map(|(_, server)| server.new_logs())
        .any(|at_us| (injection.begun_us()..=until_us).contains(&at_us))
}
