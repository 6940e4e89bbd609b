//! Runs an operator step of the system description: `do: {promote: "ahead()"}`.

use super::{FaultEffect, FaultKind, ParamSpec, ParamType, SelectorKind, SystemClass};

pub static STEP: FaultKind = FaultKind {
    keys: &[ParamSpec::new(
        "step",
        ParamType::Step,
        "Name of the action in the system description, such as promote",
        |_| String::new(),
    )],
    not_for: &[
        (
            SystemClass::TheChat,
            "operator actions are defined in a system description; the chat has none",
        ),
        (
            SystemClass::Maelstrom,
            "Maelstrom nodes have no operator actions; use kill, pause or restart",
        ),
    ],
    ..FaultKind::new(
        "do",
        "Run an operator action that the system defines, such as `promote`",
        SelectorKind::Step,
        &|params| FaultEffect::Step(params.text("step").unwrap_or_default()),
    )
};
