//! The test modes of the original system: `mode: {s1: "p:10::a:20::c:30"}`.

use super::{FaultEffect, FaultKind, ParamSpec, ParamType, SelectorKind, SystemClass};

pub static MODE: FaultKind = FaultKind {
    keys: &[ParamSpec::new(
        "mode",
        ParamType::Mode,
        "Seconds of delay for prepare, accept and commit, such as p:10::a:20::c:30; or d (dead)",
        |_| String::new(),
    )],
    not_for: &[(
        SystemClass::Others,
        "use a link fault instead: delay: {link: …, by: …}, drop: {link: …}",
    )],
    ..FaultKind::new(
        "mode",
        "Make chat servers respond late, or not at all",
        SelectorKind::Modes,
        &|_| FaultEffect::Modes,
    )
};
