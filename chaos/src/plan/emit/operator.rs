//! Serializes a description's operator actions and its digest.

use super::faults::name_in;
use super::text::{YamlMap, quoted, scalar};
use crate::plan::shell::join_words;
use crate::system::{Command, DigestProbe, Membership, OperatorAction, SafeTarget};

pub(super) fn action(command: &Command, action: Option<&OperatorAction>) -> String {
    let run = quoted(&join_words(&command.0));
    let Some(action) = action else {
        return run;
    };
    let mut map = YamlMap::default();
    map.put("run", run);
    map.put_some(
        "safe",
        action
            .safe
            .and_then(|safe| name_in(&SafeTarget::NAMES, safe)),
    );
    map.put_some("role", action.role.as_deref().map(scalar));
    map.put_some("server_args", words(&action.server_args));
    map.put_some("may_abort", action.may_abort.then_some("true"));
    match &action.membership {
        None => map.put_some("retry", action.retry.then_some("true")),
        Some(Membership::Remove) => map.put("membership", "remove".to_owned()),
        Some(Membership::Promote) => map.put("membership", "promote".to_owned()),
        Some(change @ (Membership::Add(rejoin) | Membership::Learner(rejoin))) => {
            let is_learner = matches!(change, Membership::Learner(_));
            map.put(
                "membership",
                if is_learner { "learner" } else { "add" }.to_owned(),
            );
            map.put_some("wipe", rejoin.wipe.then_some("true"));
            map.put_some("args", words(&rejoin.args));
            map.put_some("start_first", rejoin.start_first.then_some("true"));
        }
    }
    map.flow()
}

pub(super) fn digest(digest: &DigestProbe) -> String {
    let mut map = YamlMap::default();
    map.put_some("run", words(&digest.run.0));
    map.put_some("optional", digest.optional.then_some("true"));
    map.flow()
}

fn words(words: &[String]) -> Option<String> {
    (!words.is_empty()).then(|| quoted(&join_words(words)))
}
