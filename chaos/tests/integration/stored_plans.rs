//! A saved plan is read as its source is parsed, in every format.

use std::path::Path;

use paxosctl_engine::plan::{self, Plan, SavedPlanError, upgrade_system};
use paxosctl_engine::system::System;
use serde_json::{Value as Json, json};

/// The plan as 819984cc saved it.
const FORMAT_1: &str = include_str!("stored/settings.json");

fn parsed() -> Plan {
    let text = include_str!("stored/settings.yaml");
    let plan = plan::parse(Path::new("/settings.yaml"), text);
    Plan {
        source: String::new(),
        // The default of the release that stored it.
        settle: std::time::Duration::from_secs(10),
        ..plan.unwrap_or_else(|errors| panic!("{errors}"))
    }
}

fn format_1() -> Json {
    serde_json::from_str(FORMAT_1).expect("JSON")
}

fn read(json: &Json) -> Result<Plan, SavedPlanError> {
    Plan::from_json(json.to_string().as_bytes())
}

#[test]
fn the_first_format_is_upgraded() {
    assert_eq!(read(&format_1()).expect("a plan"), parsed());
}

#[test]
fn a_plan_is_saved_without_encodings() {
    let text = parsed().to_json();
    assert_eq!(Plan::from_json(text.as_bytes()).expect("a plan"), parsed());
    for encoding in ["\"=", "6553", "\" "] {
        let is_encoded = |line: &&str| {
            line.trim_start().starts_with(encoding) || line.contains(&format!(": {encoding}"))
        };
        assert_eq!(text.lines().find(is_encoded), None);
    }
}

#[test]
fn a_later_format_is_refused() {
    let error = read(&json!({"format": 3})).expect_err("no plan");
    assert!(matches!(error, SavedPlanError::UnknownFormat(3)), "{error}");
}

#[test]
fn the_system_of_a_saved_plan_can_be_upgraded_alone() {
    let mut system = format_1()["system"].take();
    upgrade_system(&mut system).expect("valid settings");
    assert_eq!(
        serde_json::from_value::<System>(system).expect("a system"),
        parsed().system
    );
}

#[test]
fn a_malformed_setting_is_an_error() {
    for (node, key, value) in [
        ("servers", "=roles", "7"),
        ("servers", "=list_scopes", "["),
        ("servers", "=survives", "7"),
        ("servers", "=clients", "7"),
        ("servers", "=publish", "7"),
        ("servers", "=random port f11", r#"["http"]"#),
        ("only/s1", "=service", "first"),
        ("beside/proxy/how", "=port", "-1"),
    ] {
        let mut saved = format_1();
        let env = saved.pointer_mut(&format!("/system/described/{node}/env"));
        env.expect(node)[key] = value.into();
        assert!(read(&saved).is_err(), "{key}");
    }
}

#[test]
fn a_malformed_part_is_an_error() {
    for (pointer, value) in [
        (
            "/faults/0/verb/on",
            json!({"nodes": {"Named": [" most of data"]}}),
        ),
        (
            "/faults/0/when",
            json!({"prints": {"server": 65532, "text": "{"}}),
        ),
        (
            "/faults/0/when",
            json!({"prints": {"server": 65532, "text": "7"}}),
        ),
        ("/faults/0", json!(7)),
        ("/system/described", json!([])),
        ("/system/described/only/s1", json!("text")),
        ("", json!([])),
    ] {
        let mut saved = format_1();
        *saved.pointer_mut(pointer).expect(pointer) = value;
        assert!(read(&saved).is_err(), "{pointer}");
    }
}
