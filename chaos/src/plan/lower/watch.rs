//! Lowers the load options and single operations of the `watch` workload.

use serde::Deserialize;
use serde_json::json;

use super::operations::key_and_value;
use super::system_choice::SystemChoice;
use crate::plan::raw::{RawEntry, RawLoad};
use crate::plan::reader::Reader;
use crate::workload::watch::{Poll, Watch, WatchOptions};
use crate::workload::{ModelExt, OpKind, OpMix, Operation, SessionState};

/// Every poll lists all watches of its stream.
const MAX_WATCHES: u64 = 1_000;

/// Parses `watches` and `progress`.
pub(super) fn watch_options(
    reader: &mut Reader,
    raw: &RawLoad,
    work: Option<&OpMix>,
    choice: &SystemChoice,
) -> Option<WatchOptions> {
    let polls = work?.mix.iter().any(|(kind, _)| *kind == OpKind::Poll);
    if choice.workload.spec().session != SessionState::Watches || !polls {
        for entry in [raw.watches, raw.progress].into_iter().flatten() {
            let key = entry.name();
            let message = format!("`{key}` applies only to polls of the watch workload");
            reader.error(entry.key.span, message, format!("remove `{key}`"));
        }
    }
    let mut options = WatchOptions::default();
    if let Some(entry) = raw.watches {
        options.watches = reader.whole_number(entry, 1, MAX_WATCHES)? as u32;
    }
    if let Some(entry) = raw.progress {
        options.progress = reader.parse_scalar(entry, crate::units::boolean)?;
    }
    Some(options)
}

/// Lowers a `send` or a `poll`. A plan cannot know how far a watch has come, so its watches last for one poll.
pub(super) fn watch_operation(
    reader: &mut Reader,
    function: OpKind,
    entry: RawEntry,
) -> Option<Operation> {
    let (parts, help) = if function == OpKind::Send {
        let (key, value) = key_and_value(reader, function, entry)?;
        (
            key.is_string().then(|| (Some(key), value.json())),
            "write a key's name and its value, or null to delete it: send: {k0: 7}",
        )
    } else {
        let value = entry.value.json();
        let poll = match Watch::deserialize(&value) {
            Ok(watch) => Some(Poll {
                watches: vec![watch],
                progress: false,
            }),
            Err(_) => Poll::deserialize(&value).ok(),
        };
        let is_valid = |watch: &Watch| watch.id.is_none() && watch.from > 0;
        let poll = poll.filter(|poll| poll.watches.iter().all(is_valid));
        (
            poll.map(|poll| (None, json!(poll))),
            "write the first revision, and optionally a key: poll: {from: 1, key: k0}",
        )
    };
    if parts.is_none() {
        let message = format!("invalid `{}` for the watch workload", function.as_str());
        reader.error(entry.value.span, message, help);
    }
    parts.map(|(key, value)| Operation {
        function,
        key,
        value: Some(value),
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::plan::{Plan, PlanErrors, emit, parse};

    fn plan(workload: &str, item: &str) -> Result<Plan, PlanErrors> {
        let text = format!(
            "version: 1\ncluster: {{servers: 1}}\nsystem: etcd\nworkload: {workload}\ntraffic: [{{at: 0s, {item}}}]\n"
        );
        parse(Path::new("x.yaml"), &text)
    }

    #[test]
    fn options_and_operations_survive_emitting_and_saving() {
        for item in [
            "for: 1s, load: {clients: 1}",
            "for: 1s, load: {clients: 1, watches: 9, progress: true}",
            "as: ann, send: {k0: 7}",
            "as: ann, send: {k0: null}",
            "as: ann, poll: {from: 3, key: k0}",
            "as: ann, read: all",
        ] {
            let first = plan("watch", item).expect(item);
            let again = parse(Path::new("x.yaml"), &emit::yaml(&first)).expect(item);
            assert_eq!(again.traffic[0].what, first.traffic[0].what);
            let saved = serde_json::to_string(&first).expect(item);
            assert_eq!(serde_json::from_str::<Plan>(&saved).expect(item), first);
        }
    }

    #[test]
    fn what_would_have_no_effect_or_mislead_the_checks_is_refused() {
        for (workload, item, message) in [
            (
                "set",
                "for: 1s, load: {clients: 1, watches: 2}",
                "only to polls",
            ),
            (
                "watch",
                "for: 1s, load: {clients: 1, mix: {send: 1}, progress: true}",
                "only to polls",
            ),
            ("watch", "as: ann, poll: {from: 0}", "invalid `poll`"),
            ("watch", "as: ann, poll: {from: 1, id: 1}", "invalid `poll`"),
        ] {
            let errors = plan(workload, item).expect_err(item).to_string();
            assert!(errors.contains(message), "{item}: {errors}");
        }
    }
}
