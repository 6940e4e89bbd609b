//! Restarts nodes: `restart: s3`, or upgrades them: `restart: {node: s2, image: kv:2, env: {MODE: new}}`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize, Serializer};

use super::{
    DefaultInRandom, FaultEffect, FaultGenerator, FaultKind, FaultSpec, ParamSpec, ParamType,
    ParamValue, Params, SelectorKind, SystemClass,
};

const NOT_UPGRADABLE: &[(SystemClass, &str)] = &[
    (
        SystemClass::TheChat,
        "the chat is built into paxosctl; write restart: s2",
    ),
    (
        SystemClass::Maelstrom,
        "write restart: n1; `system` sets the program",
    ),
];

pub static RESTART: FaultKind = FaultKind {
    keys: &[
        ParamSpec {
            not_for: NOT_UPGRADABLE,
            ..ParamSpec::new(
                "program",
                ParamType::Program,
                "Program to run from now on, for a rolling upgrade (external systems only)",
                |program| format!(" as {program}"),
            )
        },
        ParamSpec {
            not_for: NOT_UPGRADABLE,
            ..ParamSpec::new(
                "image",
                ParamType::Image,
                "Container image to run from now on; the volumes are kept (external systems only)",
                |image| format!(" from {}", without_digest(image)),
            )
        },
        ParamSpec {
            not_for: NOT_UPGRADABLE,
            ..ParamSpec::new(
                "env",
                ParamType::Variables,
                "Environment variable to set from now on; repeatable (external systems only)",
                |names| format!(" with {names}"),
            )
        },
    ],
    draw: Some(&FaultGenerator::on_one_server),
    in_random: DefaultInRandom::Always,
    synonyms: "reboot bounce start rolling-restart upgrade",
    ..FaultKind::new(
        "restart",
        "Restart nodes, or start nodes that are down",
        SelectorKind::Nodes,
        &|params| Upgrade::from_params(params).map_or(FaultEffect::Restart, FaultEffect::Upgrade),
    )
};

/// The settings that a restart changes. The node keeps all others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Upgrade {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
    /// Once a run has fetched the image, its digest follows an `@`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// The values may contain placeholders.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
}

impl Upgrade {
    /// `None` if the parameters change nothing.
    fn from_params(params: &Params) -> Option<Upgrade> {
        let upgrade = Upgrade {
            program: params.text("program"),
            image: params.text("image"),
            env: match params.get("env") {
                Some(ParamValue::Variables(env)) => env.clone(),
                _ => BTreeMap::new(),
            },
        };
        (upgrade != Upgrade::default()).then_some(upgrade)
    }

    /// Serializes an upgrade for a history, which must not contain the passwords that its variables may have.
    pub(crate) fn serialize_without_env<S: Serializer>(
        &self,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        let mut public = self.clone();
        public.env.clear();
        public.serialize(serializer)
    }
}

impl FaultSpec {
    /// The image to which the fault upgrades its nodes.
    pub fn image_mut(&mut self) -> Option<&mut String> {
        match self.params.0.get_mut("image")? {
            ParamValue::Text(image) => Some(image),
            _ => None,
        }
    }
}

/// An image's name without the digest that pins it.
pub fn without_digest(name: &str) -> &str {
    name.split_once("@sha256:").map_or(name, |(name, _)| name)
}
