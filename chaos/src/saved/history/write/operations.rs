//! Fast serializer for invocations and completions, which occur 100,000 times a second. Produces the same bytes as
//! `serde_json` in a fraction of the time.

use serde_json::Value as Json;

use crate::saved::history::is_plain;
use crate::workload::interner::unwrap_numbers;
use crate::workload::{Call, Outcome, Return};

pub(super) fn call(line: &mut Vec<u8>, call: &Call) -> serde_json::Result<()> {
    line.extend_from_slice(br#"{"type":"call","at_us":"#);
    number(line, call.at_us);
    line.extend_from_slice(br#","id":"#);
    number(line, call.id);
    line.extend_from_slice(br#","client":"#);
    text(line, &call.client)?;
    line.extend_from_slice(br#","process":"#);
    number(line, call.process);
    line.extend_from_slice(br#","f":""#);
    line.extend_from_slice(call.operation.function.as_str().as_bytes());
    line.push(b'"');
    optional(line, br#","key":"#, call.operation.key.as_ref())?;
    optional(line, br#","value":"#, call.operation.value.as_ref())?;
    line.push(b'}');
    Ok(())
}

pub(super) fn write_completion(line: &mut Vec<u8>, response: &Return) -> serde_json::Result<()> {
    line.extend_from_slice(br#"{"type":"return","at_us":"#);
    number(line, response.at_us);
    line.extend_from_slice(br#","id":"#);
    number(line, response.id);
    line.extend_from_slice(match response.outcome {
        Outcome::Ok => br#","outcome":"ok""#,
        Outcome::Fail => br#","outcome":"fail""#,
        Outcome::Unknown => br#","outcome":"unknown""#,
    });
    optional(line, br#","value":"#, response.value.as_ref())?;
    for (name, value) in [
        (&br#","error":"#[..], &response.error),
        (&br#","server":"#[..], &response.server),
    ] {
        if let Some(value) = value {
            line.extend_from_slice(name);
            text(line, value)?;
        }
    }
    if let Some(session) = response.session {
        line.extend_from_slice(br#","session":"#);
        number(line, session);
    }
    if let Some(class) = response.failure {
        line.extend_from_slice(br#","failure":"#);
        text(line, class.as_str())?;
    }
    line.push(b'}');
    Ok(())
}

fn number(line: &mut Vec<u8>, number: u64) {
    line.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
}

fn text(line: &mut Vec<u8>, text: &str) -> serde_json::Result<()> {
    if !is_plain(text) {
        return serde_json::to_writer(line, text);
    }
    line.push(b'"');
    line.extend_from_slice(text.as_bytes());
    line.push(b'"');
    Ok(())
}

fn optional(line: &mut Vec<u8>, name: &[u8], value: Option<&Json>) -> serde_json::Result<()> {
    let Some(value) = value else {
        return Ok(());
    };
    line.extend_from_slice(name);
    match value {
        Json::String(value) => text(line, value),
        Json::Number(whole) if whole.is_u64() => {
            number(line, whole.as_u64().unwrap_or_default());
            Ok(())
        }
        other => {
            let from = line.len();
            serde_json::to_writer(&mut *line, other)?;
            unwrap_numbers(line, from);
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;
    use crate::saved::history::Line;
    use crate::workload::{FailureClass, OpKind, Operation};

    fn value() -> impl Strategy<Value = Option<Json>> {
        prop_oneof![
            Just(None),
            any::<u64>().prop_map(|number| Some(number.into())),
            any::<i64>().prop_map(|number| Some(number.into())),
            any::<f64>().prop_map(|number| Some(json!(number))),
            ".{0,12}".prop_map(|text| Some(text.into())),
            prop::collection::vec(-5..5_i64, 0..4).prop_map(|list| Some(list.into())),
        ]
    }

    proptest! {
        #![proptest_config(test_settings::seeded(256))]

        #[test]
        fn output_matches_serde_json(
            numbers in any::<(u64, u64, u64)>(),
            (key, value) in (value(), value()),
            (client, error) in (".{0,9}", prop::option::of(".{0,9}")),
            function in prop::sample::select(&OpKind::ALL[..]),
            outcome in prop::sample::select(&[Outcome::Ok, Outcome::Fail, Outcome::Unknown][..]),
            failure in prop::option::of(prop::sample::select(&FailureClass::ALL[..])),
        ) {
            let mut line = Vec::new();
            let called = Call {
                at_us: numbers.0,
                id: numbers.1,
                client: client.clone(),
                process: numbers.2,
                operation: Operation { function, key, value: value.clone() },
            };
            call(&mut line, &called).expect("memory");
            let expected = serde_json::to_vec(&Line::Call(called)).expect("JSON");
            prop_assert_eq!(String::from_utf8(line), String::from_utf8(expected));
            let mut line = Vec::new();
            let server = error.clone().map(|error| error + "\"");
            let session = server.is_some().then_some(numbers.1);
            let completion = Return { at_us: numbers.0, id: numbers.1, outcome, value, error, server, session, failure };
            write_completion(&mut line, &completion).expect("memory");
            let expected = serde_json::to_vec(&Line::Return(completion)).expect("JSON");
            prop_assert_eq!(String::from_utf8(line), String::from_utf8(expected));
        }
    }
}
