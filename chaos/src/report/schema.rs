//! The published JSON schema of `result.json` and of `--report json`.
//!
//! The schema file is generated from the model's types by `REWRITE=1 cargo test -p paxosctl-engine --lib schema`; a test
//! checks that it is up to date.

/// A JSON schema, draft 2020-12: one result, or `{"schema_version": …, "runs": […]}`.
pub const RESULT_SCHEMA: &str = include_str!("result.schema.json");

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;
    use std::sync::LazyLock;

    use schemars::generate::SchemaSettings;
    use serde_json::{Value, json};

    use super::RESULT_SCHEMA;
    use crate::chat::check::support::TestHistory;

    use crate::saved::result::{RunResult, RunResults};

    fn derived() -> String {
        // Describe the serialized form, in which every field that is always written is required.
        let mut generator = SchemaSettings::draft2020_12()
            .for_serialize()
            .into_generator();
        let either = json!({
            "anyOf": [
                generator.subschema_for::<RunResult>(),
                generator.subschema_for::<RunResults>(),
            ]
        });
        let mut schema = json!({
            "$schema": "https://json-schema.org/draft/2020-12/schema",
            "title": "paxosctl result",
            "description": "The result of one run, or of several. Times are microseconds since the cluster was ready, and durations are microseconds. Fields may be added within one schema version.",
        });
        schema["anyOf"] = either["anyOf"].clone();
        schema["$defs"] = Value::Object(generator.take_definitions(true));
        let mut text = serde_json::to_string_pretty(&schema).expect("plain JSON");
        text.push('\n');
        text
    }

    /// Validates `value` against `schema`. Panics on a keyword that it does not implement.
    fn is_valid(schema: &Value, value: &Value) -> bool {
        let one_of = |any: &Value| list(any).iter().filter(|s| is_valid(s, value)).count();
        let is_type = |name: &Value| match name.as_str() {
            Some("null") => value.is_null(),
            Some("boolean") => value.is_boolean(),
            Some("integer") => value.is_i64() || value.is_u64(),
            Some("string") => value.is_string(),
            Some("array") => value.is_array(),
            Some("object") => value.is_object(),
            _ => panic!("a type of its own: {name}"),
        };
        let keywords = schema.as_object().expect("a schema");
        keywords.iter().all(|(keyword, argument)| match &**keyword {
            "title" | "description" | "default" | "format" | "$schema" | "$defs" => true,
            "$ref" => is_valid(definition(argument), value),
            "anyOf" => one_of(argument) > 0,
            "oneOf" => one_of(argument) == 1,
            "type" if argument.is_array() => list(argument).iter().any(is_type),
            "type" => is_type(argument),
            "const" => value == argument,
            "enum" => list(argument).contains(value),
            "minimum" => value.as_f64() >= argument.as_f64() || !value.is_number(),
            "maximum" => value.as_f64() <= argument.as_f64() || !value.is_number(),
            "items" => {
                (value.as_array().into_iter().flatten()).all(|item| is_valid(argument, item))
            }
            "required" => list(argument)
                .iter()
                .all(|name| value.get(name.as_str().expect("a name")).is_some()),
            "properties" => (argument.as_object().expect("schemas").iter())
                .all(|(name, schema)| value.get(name).is_none_or(|value| is_valid(schema, value))),
            _ => panic!("the schema says `{keyword}`"),
        })
    }

    fn list(value: &Value) -> &Vec<Value> {
        value.as_array().expect("a list")
    }

    fn schema() -> &'static Value {
        static SCHEMA: LazyLock<Value> =
            LazyLock::new(|| serde_json::from_str(RESULT_SCHEMA).expect("JSON"));
        &SCHEMA
    }

    fn definition(reference: &Value) -> &'static Value {
        let path = reference.as_str().and_then(|path| path.strip_prefix('#'));
        schema()
            .pointer(path.expect("a reference"))
            .expect("a definition")
    }

    fn results() -> Vec<RunResult> {
        let mut story = TestHistory::new(3);
        story.say("ann", "hello");
        let fault = story.kill(&["s3"]);
        story.say_to("ann", "two", &[0, 1]);
        story.start(&fault, &["s3"]);
        // s3 lacks entries that the others have, and faults-bit and traffic have findings.
        let violated = story.finish().check();
        let failed = RunResult::could_not_run("story", 7, "paxosctl run x.yaml", "no".to_string());
        vec![violated, failed]
    }

    #[test]
    fn the_schema_is_that_of_the_model() {
        let derived = derived();
        if std::env::var_os("REWRITE").is_some() {
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/report/result.schema.json");
            fs::write(path, &derived).expect("written");
            return;
        }
        assert_eq!(
            RESULT_SCHEMA, derived,
            "REWRITE=1 cargo test -p paxosctl-engine --lib schema writes it anew"
        );
    }

    #[test]
    fn single_and_combined_results_match_the_schema() {
        let results = results();
        assert!(!results[0].checks.is_empty() && !results[0].faults.is_empty());
        for text in results
            .iter()
            .map(RunResult::json)
            .chain([RunResult::json_of_all(&results)])
        {
            let value: Value = serde_json::from_str(&text).expect("JSON");
            assert!(is_valid(schema(), &value), "{text}");
        }
    }

    #[test]
    fn what_is_not_a_result_is_refused() {
        let valid = serde_json::to_value(&results()[0]).expect("JSON");
        assert!(is_valid(schema(), &valid));
        for (field, invalid) in [
            ("verdict", json!("green")),
            ("seed", json!(-1)),
            ("checks", json!({})),
            ("plan", Value::Null),
        ] {
            let mut corrupted = valid.clone();
            corrupted[field] = invalid;
            assert!(!is_valid(schema(), &corrupted), "{field}");
        }
        let mut lacking = valid.clone();
        lacking
            .as_object_mut()
            .expect("an object")
            .remove("traffic");
        assert!(!is_valid(schema(), &lacking));
        let mut longer = valid;
        longer["added_later"] = json!(1);
        assert!(is_valid(schema(), &longer), "fields may be added");
    }
}
