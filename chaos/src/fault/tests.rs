use super::*;
use crate::plan::parse_fault;
use crate::system::System;

/// Parses one fault in plan syntax, for a chat with nine servers and the client ann.
pub(crate) fn parse_spec(item: &str) -> FaultSpec {
    let text = format!("{{at: 0s, {item}}}");
    let fault = parse_fault(&text, &System::Chat, 9, &["ann".to_owned()]);
    fault.unwrap_or_else(|errors| panic!("{errors}")).spec
}

#[test]
fn small_clusters_have_little_to_break() {
    let possible = |servers, spare_majority| -> Vec<&str> {
        let generated = KINDS.iter().copied().filter(|kind| kind.draw.is_some());
        let possible = generated.filter(|kind| kind.is_possible(servers, spare_majority));
        possible.map(|kind| kind.name).collect()
    };
    let on_links = [
        "delay",
        "drop",
        "duplicate",
        "reorder",
        "refuse",
        "reset",
        "bandwidth",
    ];
    assert_eq!(possible(1, true), [""; 0]);
    assert_eq!(
        possible(1, false),
        [
            "kill",
            "stop",
            "restart",
            "pause",
            "slow_disk",
            "fail_fsync",
            "disk_full",
            "torn_write",
            "clock",
            "power_off",
            "add",
            "remove",
            "replace",
            "fail_read",
            "fail_write",
            "hang_disk",
            "new_address",
            "fail_lookup",
            "stale_lookup"
        ]
    );
    assert_eq!(possible(2, true), on_links);
    assert_eq!(possible(2, false).len(), possible(9, true).len() - 3);
    assert_eq!(possible(3, true), possible(9, true));
}

/// Each line has a fault as release 866742d displayed it and as it serialized it.
const LEGACY: &str = include_str!("earlier.txt");

#[test]
fn legacy_faults_deserialize_unchanged() {
    let mut kinds = Vec::new();
    for line in LEGACY.lines() {
        let (description, json) = line.split_once('\t').expect("two columns");
        let spec: FaultSpec = serde_json::from_str(json).expect(description);
        assert_eq!(spec.to_string(), description);
        let saved = serde_json::to_string(&spec).expect("it is JSON");
        assert_eq!(
            serde_json::from_str::<FaultSpec>(&saved).expect(&saved),
            spec
        );
        kinds.push(spec.kind.name);
    }
    let missing = KINDS.iter().filter(|kind| !kinds.contains(&kind.name));
    let missing: Vec<&str> = missing.map(|kind| kind.name).collect();
    assert_eq!(
        missing,
        [
            "refuse",
            "reset",
            "bandwidth",
            "monotonic_clock",
            "stall",
            "fail_read",
            "fail_write",
            "hang_disk",
            "new_address",
            "fail_lookup",
            "stale_lookup",
            "lose",
            "hold",
            "silence",
            "respond"
        ],
        "these came later"
    );
}

#[test]
fn every_parameter_word_is_a_variant() {
    for &kind in KINDS {
        for key in kind.keys {
            let (ParamType::Word { of, .. } | ParamType::WordOrNothing { of, .. }) = key.takes
            else {
                continue;
            };
            assert!(of().len() > 1, "{} of {}", key.name, kind.name);
            for name in of() {
                let mut params = kind.default_params();
                params.set(key.name, key.parse(name).expect(name));
                // Panics for a word that is not a variant of the enum.
                (kind.effect)(&params);
            }
        }
    }
}

#[test]
fn distributions_and_sides_are_words() {
    let key = |name: &str| {
        let mut keys = delay::DELAY.keys.iter();
        keys.find(|key| key.name == name).expect(name)
    };
    for text in ["uniform", "normal", "exponential", "pareto"] {
        assert_eq!(key("distribution").parse(text), Ok(ParamValue::Word(text)));
    }
    assert_eq!(
        key("distribution")
            .parse("gauss")
            .map_err(|error| error.help),
        Err("expected one of uniform, normal, exponential, pareto".to_owned())
    );
    assert_eq!(
        key("side").parse("receive"),
        Ok(ParamValue::Word("receive"))
    );
    assert_eq!(
        key("side").parse("recieve").map_err(|error| error.help),
        Err("did you mean `receive`?".to_owned())
    );
}
