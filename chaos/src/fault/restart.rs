//! Restarts nodes: `restart: s3`, or upgrades them to another program: `restart: {node: s2, program: ./kv-new}`.

use super::{
    DefaultInRandom, FaultEffect, FaultGenerator, FaultKind, ParamSpec, ParamType, SelectorKind,
    SystemClass,
};

pub static RESTART: FaultKind = FaultKind {
    keys: &[ParamSpec {
        not_for: &[
            (
                SystemClass::TheChat,
                "the chat is built into paxosctl; write restart: s2",
            ),
            (
                SystemClass::Maelstrom,
                "write restart: n1; `system` sets the program",
            ),
        ],
        ..ParamSpec::new(
            "program",
            ParamType::Program,
            "Program to run from now on, for a rolling upgrade (external systems only)",
            |program| format!(" as {program}"),
        )
    }],
    draw: Some(&FaultGenerator::on_one_server),
    in_random: DefaultInRandom::Always,
    synonyms: "reboot bounce start rolling-restart upgrade",
    ..FaultKind::new(
        "restart",
        "Restart nodes, or start nodes that are down",
        SelectorKind::Nodes,
        &|params| {
            params
                .text("program")
                .map_or(FaultEffect::Restart, FaultEffect::Upgrade)
        },
    )
};
