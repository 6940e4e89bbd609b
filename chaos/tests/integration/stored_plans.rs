//! Saved plans keep the form that earlier releases read and write.

use std::path::Path;

use paxosctl_engine::fault::NodeSelector;
use paxosctl_engine::plan::{self, Plan, Trigger};
use paxosctl_engine::stored::description::{DescriptionSettings, Env, decode_options};
use paxosctl_engine::stored::plan::{decode_random_ports, stored_system};
use paxosctl_engine::stored::selector::decode_named;
use paxosctl_engine::stored::trigger::StoredTrigger;
use paxosctl_engine::system::{NodeOptions, System};
use serde_json::{Value as Json, json};

const SAVED: &str = include_str!("stored/settings.json");

fn parsed() -> Plan {
    let text = include_str!("stored/settings.yaml");
    let plan = plan::parse(Path::new("/settings.yaml"), text);
    Plan {
        source: String::new(),
        ..plan.unwrap_or_else(|errors| panic!("{errors}"))
    }
}

fn saved() -> Json {
    serde_json::from_str(SAVED).expect("JSON")
}

#[test]
fn a_saved_plan_is_read_as_its_source_is_parsed() {
    let read: Plan = serde_json::from_str(SAVED).expect("a plan");
    assert_eq!(read, parsed());
}

#[test]
fn a_plan_is_saved_with_the_same_bytes() {
    let text = serde_json::to_string_pretty(&parsed()).expect("JSON");
    assert_eq!(text, SAVED.trim_end());
}

#[test]
fn the_system_of_a_saved_plan_can_be_read_alone() {
    let (plan, saved) = (parsed(), saved());
    assert_eq!(json!(stored_system(&plan)), saved["system"]);
    let system: System = serde_json::from_value(saved["system"].clone()).expect("a system");
    assert_eq!(system, plan.system);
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
        let mut saved = saved();
        let env = saved.pointer_mut(&format!("/system/described/{node}/env"));
        env.expect(node)[key] = value.into();
        let error = serde_json::from_value::<Plan>(saved).expect_err(key);
        assert!(error.to_string().starts_with("invalid "), "{error}");
    }
}

#[test]
fn the_infallible_decoders_ignore_a_malformed_setting() {
    let entries = ["=roles", "=port", "=random port f1"].map(|key| (key.into(), "{".into()));
    let env = Env::from(entries);
    assert_eq!(DescriptionSettings::decode(&env), Default::default());
    assert_eq!(decode_options(&env), NodeOptions::default());
    assert_eq!(decode_random_ports(&env, "f1"), []);
}

#[test]
fn a_malformed_selector_or_trigger_is_rejected_but_survives_decoding() {
    let names = vec![" most of data".to_owned()];
    assert!(serde_json::from_value::<NodeSelector>(json!({"Named": names})).is_err());
    assert_eq!(decode_named(names.clone()), NodeSelector::Named(names));

    let json = json!({"prints": {"server": 65532, "text": "{"}});
    assert!(serde_json::from_value::<Trigger>(json.clone()).is_err());
    let stored: StoredTrigger = serde_json::from_value(json).expect("a stored trigger");
    assert_eq!(StoredTrigger::from(stored.clone().decode()), stored);
}
