//! Lowers a fault's start: a time (`at`) or a trigger (`when`).

use std::time::Duration;

use super::calls::{PATTERN_KEYS, read_pattern};
use super::failpoints::{MAX_HITS, function_failpoint};
use super::{FaultScope, system_classes};
use crate::fault::{CallStage, SystemClass};
use crate::plan::description::file_activity;
use crate::plan::error::{SourceSpan, did_you_mean};
use crate::plan::lower::traffic::read_at;
use crate::plan::node_names::{NodeNames, read_server};
use crate::plan::raw::{RawEntry, RawFault, RawWhen};
use crate::plan::reader::Reader;
use crate::plan::{
    Activity, Arming, CallActivity, CommandEvent, Failpoint, Fault, FileActivity, Match, Trigger,
    TriggerEvent, WatchedServer,
};
use crate::system::{CommandRole, System};
use crate::units;

/// More events than any run has.
const MAX_EVENTS: u64 = 1_000_000_000;

/// Parses the time of a fault's first injection: `at` a time, or a delay after a trigger. `earlier` holds the
/// preceding faults.
pub(super) fn fault_start(
    reader: &mut Reader,
    raw: &RawFault,
    span: SourceSpan,
    earlier: &[(SourceSpan, Fault)],
    scope: &FaultScope,
) -> (Option<Duration>, Option<Trigger>) {
    let Some(when) = raw.when else {
        let at = match raw.was_misspelled("at") || raw.was_misspelled("when") {
            true => None,
            false => read_at(reader, raw.at, span),
        };
        return (at, None);
    };
    if let Some(at) = raw.at {
        let help =
            "keep either the time or the event; when: {…, and: 200ms} adds a delay after the event";
        reader.error(at.key.span, "`at` cannot be combined with `when`", help);
    }
    if let (Some(every), None) = (raw.every, raw.times) {
        let help = "set the number of firings: every: 2s, times: 5";
        let message = "`every` needs `times` in a fault with `when`";
        reader.error(every.key.span, message, help);
    }
    let Some(raw) = RawWhen::read(when.value, &mut reader.errors) else {
        return (None, None);
    };
    let after = raw.and.map(|and| reader.duration(and));
    match read_trigger(reader, when, &raw, earlier, scope) {
        Some(trigger) => (after.unwrap_or(Some(Duration::ZERO)), Some(trigger)),
        None => (None, None),
    }
}

fn read_trigger(
    reader: &mut Reader,
    entry: RawEntry,
    raw: &RawWhen,
    earlier: &[(SourceSpan, Fault)],
    scope: &FaultScope,
) -> Option<Trigger> {
    let events = [
        raw.acked,
        raw.leader_changed,
        raw.ready,
        raw.after,
        raw.prints,
        raw.creates,
        raw.writes,
        raw.syncs,
        raw.renames,
        raw.removes,
        raw.reaches,
        raw.calls,
        raw.reads_clock,
        raw.starts,
        raw.ends,
        raw.request,
        raw.response,
    ];
    let mut events = events.into_iter().flatten();
    let (first, second) = (events.next(), events.next());
    if let Some(second) = second {
        let help = "use a separate fault for each event, or keep only one";
        reader.error(second.key.span, "`when` takes only one event", help);
        return None;
    }
    let Some(event) = first else {
        let was_misspelled = RawWhen::KEYS.iter().any(|key| raw.is_meant(key));
        if !was_misspelled
            || [
                raw.and,
                raw.from,
                raw.until,
                raw.nth,
                raw.probability,
                raw.stage,
                raw.site,
            ]
            .iter()
            .any(Option::is_some)
        {
            let help = "write when: {acked: 100}, {leader_changed: 1}, {ready: s2}, {after: f1}, {prints: {s2: text}} or {syncs: {any: file}}";
            reader.error(entry.value.span, "`when` needs an event", help);
        }
        return None;
    };
    let key = event.name();
    reject_foreign_keys(reader, key, raw);
    let from = raw.from.map(|from| read_arming(reader, from, earlier));
    let event = match key {
        "acked" => TriggerEvent::Acked(reader.whole_number(event, 1, MAX_EVENTS)?),
        "ready" => ready_trigger(reader, event, scope.names)?,
        "after" => after_trigger(reader, event, earlier)?,
        "leader_changed" => leader_changed(reader, event, scope.system)?,
        "starts" | "ends" => command_trigger(reader, event, key == "ends", scope.system)?,
        _ => match_trigger(reader, event, raw, scope)?,
    };
    let from = match from {
        Some(from) => Some(from?),
        None => None,
    };
    let mut trigger = Trigger {
        event,
        from,
        until: None,
    };
    if let Some(entry) = raw.until {
        let (armed, until) = (trigger.earliest_arming(), reader.duration(entry)?);
        if until <= armed {
            let armed = units::format_duration(armed);
            let message = format!("`until` is not after {armed}, when the trigger is armed");
            let help = "like `from`, it is a time since the start of the run";
            reader.error(entry.value.span, message, help);
        }
        trigger.until = Some(until);
    }
    Some(trigger)
}

/// Reports the keys that do not apply to this event.
fn reject_foreign_keys(reader: &mut Reader, event: &str, raw: &RawWhen) {
    const COUNTED: &str =
        "it applies to `prints`, to calls, to failpoints and to file operations, such as `syncs`";
    let is_file = FileActivity::EVENTS.contains(&event);
    // The kernel splits a write into several requests, so there is no moment before it.
    let is_counted = is_file
        || [
            "prints",
            "writes",
            "calls",
            "reads_clock",
            "request",
            "response",
        ]
        .contains(&event);
    let keys = [
        (raw.nth, is_counted, COUNTED),
        (raw.site, event == "calls", "it applies to `calls`"),
        (raw.probability, is_counted, COUNTED),
        (
            raw.stage,
            is_file,
            "it applies to `creates`, `syncs`, `renames` and `removes`",
        ),
        (
            raw.from,
            event != "after",
            "to wait longer, add a delay: and: 2s",
        ),
    ];
    for (entry, applies, help) in keys {
        if let (Some(entry), false) = (entry, applies) {
            let key = entry.name();
            let message = format!("`{key}` cannot be combined with `{event}`");
            reader.error(entry.key.span, message, help);
        }
    }
}

/// `from: 2s`, or `from: f1`
fn read_arming(
    reader: &mut Reader,
    entry: RawEntry,
    earlier: &[(SourceSpan, Fault)],
) -> Option<Arming> {
    let text = reader.text(entry)?;
    let names = earlier.iter().map(|(_, fault)| fault.id.as_str());
    if names.clone().any(|name| name == text) {
        return Some(Arming::Fault(text.to_owned()));
    }
    if !text.starts_with(char::is_alphabetic) {
        return reader.duration(entry).map(Arming::Time);
    }
    let help = did_you_mean(
        text,
        names,
        "write a time, such as 2s, or an earlier fault, such as f1",
    );
    let message = format!("no earlier fault is named `{text}`");
    reader.error(entry.value.span, message, help);
    None
}

/// Checks `trigger()` and `times` against the fault's trigger. `kind` is the entry of the fault's kind.
pub(super) fn check_trigger_use(
    reader: &mut Reader,
    raw: &RawFault,
    kind: &RawEntry,
    fault: &mut Fault,
) {
    if raw.when.is_some() && fault.when.is_none() {
        return;
    }
    let uses_trigger = fault.spec.on.uses_trigger() && !fault.spec.on.uses_call();
    let needs_match = uses_trigger || fault.rearms();
    if let Some(Trigger { event, .. }) = &mut fault.when
        && let TriggerEvent::Prints { server, text } = event
        && needs_match
    {
        *event = TriggerEvent::Match(Match {
            server: *server,
            activity: Activity::Prints(text.clone()),
            nth: 1,
            probability: 1.0,
        });
    }
    let when = fault.when.as_ref();
    let is_match = when.is_some_and(|when| when.activity().is_some());
    if uses_trigger && !is_match {
        let message = "`trigger()` needs a trigger that a server fires";
        let help =
            "add when: {prints: {any: text}} or when: {syncs: {any: file}}, or name a server";
        reader.error(kind.value.span, message, help);
    }
    let (Some(times), None, Some(_)) = (raw.times, raw.every, raw.when) else {
        return;
    };
    let allows_once = |when: &Trigger| when.from.is_some() || when.awaited_text().is_some();
    let is_once = fault.times == 1 && when.is_some_and(allows_once);
    if fault.rearms() && matches!(when.and_then(Trigger::activity), Some(Activity::Reaches(_))) {
        let help = "a server reports only the first time that it reaches an assertion";
        reader.error(times.key.span, "`reaches` fires only once", help);
    } else if !is_match && !is_once {
        let help = "set the interval between firings: every: 5s";
        reader.error(times.key.span, "`times` needs `every`", help);
    } else if fault.rearms() && fault.lasts.is_none() && !fault.spec.effect().is_instantaneous() {
        let message = "the fault repeats but is never healed";
        let help = "the trigger is armed again after each heal: add for: 2s, or restart_after: 2s";
        reader.error(times.key.span, message, help);
    }
}

fn leader_changed(
    reader: &mut Reader,
    entry: RawEntry,
    system: Option<&System>,
) -> Option<TriggerEvent> {
    let changes = reader.whole_number(entry, 1, MAX_EVENTS)?;
    require_leader(reader, entry, system);
    Some(TriggerEvent::LeaderChanged(changes))
}

fn require_leader(reader: &mut Reader, entry: RawEntry, system: Option<&System>) {
    let known = system.and_then(System::description);
    if known.is_some_and(|known| known.leader.is_none()) {
        let message = "cannot determine this system's leader";
        let help =
            "add a leader query to the system description: leader: {run: \"./kv leader {ip}\"}";
        reader.error(entry.key.span, message, help);
    }
}

/// `ready: s2`, or `ready: all`
fn ready_trigger(reader: &mut Reader, entry: RawEntry, names: &NodeNames) -> Option<TriggerEvent> {
    if reader.text(entry)? == "all" {
        return Some(TriggerEvent::Ready(None));
    }
    read_server(reader, entry, names).map(|server| TriggerEvent::Ready(Some(server)))
}

/// `starts: deposit`, or `ends: deposit`
fn command_trigger(
    reader: &mut Reader,
    entry: RawEntry,
    has_ended: bool,
    system: Option<&System>,
) -> Option<TriggerEvent> {
    let name = reader.text(entry)?.to_owned();
    let commands = &system.as_ref()?.description()?.commands;
    if commands
        .role_of(&name)
        .is_none_or(|role| role == CommandRole::Setup)
    {
        let names = commands.named.iter().map(|command| command.name.as_str());
        let help = did_you_mean(&name, names, "name a command of `load` or `checks`");
        let message = format!("no command `{name}` runs during the faults");
        reader.error(entry.value.span, message, help);
    }
    Some(TriggerEvent::Command(CommandEvent { name, has_ended }))
}

/// `after: f1`
fn after_trigger(
    reader: &mut Reader,
    entry: RawEntry,
    earlier: &[(SourceSpan, Fault)],
) -> Option<TriggerEvent> {
    let name = reader.text(entry)?;
    let Some((_, fault)) = earlier.iter().find(|(_, fault)| fault.id == name) else {
        let names = earlier.iter().map(|(_, fault)| fault.id.as_str());
        let help = did_you_mean(
            name,
            names,
            "refer to an earlier fault by its position (f1) or its `name`",
        );
        let message = format!("no earlier fault is named `{name}`");
        reader.error(entry.value.span, message, help);
        return None;
    };
    if fault.lasts.is_none() && !fault.spec.effect().is_instantaneous() {
        let message = format!("{name} is not healed until the traffic ends");
        let help = "give it a duration: for: 2s, or restart_after: 2s";
        reader.error(entry.value.span, message, help);
    }
    Some(TriggerEvent::After(name.to_owned()))
}

/// `prints: {s2: "installing snapshot"}` or `syncs: {s2: "wal/*"}`, with the keys that choose among the matches.
fn match_trigger(
    reader: &mut Reader,
    entry: RawEntry,
    raw: &RawWhen,
    scope: &FaultScope,
) -> Option<TriggerEvent> {
    let key = entry.name();
    let most = if matches!(key, "calls" | "reads_clock") {
        MAX_HITS
    } else {
        MAX_EVENTS
    };
    let nth = raw
        .nth
        .map_or(Some(1), |nth| reader.whole_number(nth, 1, most));
    let probability = raw
        .probability
        .map_or(Some(1.0), |it| reader.parse_scalar(it, units::share));
    if !system_classes(scope.system).contains(&SystemClass::InHosts) {
        let message = format!("`{key}` works only for external systems that run in isolated hosts");
        let help = "wait for {acked: 100}, {leader_changed: 1} or {ready: s2}";
        reader.error(entry.key.span, message, help);
        return None;
    }
    let stages = [CallStage::Request, CallStage::Response];
    if let Some(stage) = stages.into_iter().find(|stage| stage.key() == key) {
        let keys = reader.key_map(entry.value, &format!("`{key}`"), &PATTERN_KEYS)?;
        let pattern = read_pattern(reader, &keys, scope.names)?;
        return Some(TriggerEvent::Match(Match {
            server: WatchedServer::Any,
            activity: Activity::Call(CallActivity { stage, pattern }),
            nth: nth?,
            probability: probability?,
        }));
    }
    let (server, pattern) = watched_server(reader, entry, key, scope)?;
    let activity = if key == "prints" {
        let text = reader.text(pattern)?.to_owned();
        if raw.from.is_none() && (nth, probability) == (Some(1), Some(1.0)) {
            return Some(TriggerEvent::Prints { server, text });
        }
        Activity::Prints(text)
    } else if key == "calls" {
        Activity::Failpoint(function_failpoint(reader, pattern, raw.site)?)
    } else if key == "reads_clock" {
        Activity::Failpoint(Failpoint::ClockRead)
    } else if key == "reaches" {
        Activity::Reaches(reader.text(pattern)?.to_owned())
    } else {
        let file = file_activity(reader, entry, pattern, raw.stage, scope.plain_disk)?;
        Activity::File(file)
    };
    Some(TriggerEvent::Match(Match {
        server,
        activity,
        nth: nth?,
        probability: probability?,
    }))
}

/// Parses `{s2: …}` into the server and the entry with its value. The server may be `leader`, `follower` or `any`.
fn watched_server<'a>(
    reader: &mut Reader,
    entry: RawEntry<'a>,
    key: &str,
    scope: &FaultScope,
) -> Option<(WatchedServer, RawEntry<'a>)> {
    let example = match key {
        "prints" => "prints: {s2: \"installing snapshot\"}".to_owned(),
        "reaches" => "reaches: {any: \"a snapshot is sent\"}".to_owned(),
        "calls" => "calls: {any: \"store.Apply\"}".to_owned(),
        key => format!("{key}: {{any: \"wal/*\"}}"),
    };
    if key == "reads_clock" {
        return Some((server_or_role(reader, entry, scope)?, entry));
    }
    let pairs = reader.pairs(entry, &example);
    let [(_, pattern)] = pairs.as_slice() else {
        if entry.value.is_map() {
            let message = format!("`{key}` takes exactly one server");
            reader.error(entry.value.span, message, format!("write {example}"));
        }
        return None;
    };
    let key = pattern.key;
    Some((
        server_or_role(reader, RawEntry { key, value: key }, scope)?,
        *pattern,
    ))
}

fn server_or_role(reader: &mut Reader, who: RawEntry, scope: &FaultScope) -> Option<WatchedServer> {
    let name = who.value.text().filter(|name| !scope.names.is_server(name));
    let role = name.and_then(WatchedServer::from_keyword);
    if role.is_some_and(|role| role != WatchedServer::Any) {
        require_leader(reader, who, scope.system);
    }
    role.or_else(|| read_server(reader, who, scope.names).map(WatchedServer::Server))
}
