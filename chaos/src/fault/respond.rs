//! Answers HTTP calls in the callee's place: `respond: {to: payments, status: 503}`.

use super::call_common::WITHOUT_CALLS;
use super::disk_common::CLAIMED_BY_NAME;
use super::{
    ErrorLocation, FaultEffect, FaultKind, ForgedResponse, ParamError, ParamSpec, ParamType,
    ParamValue, Params, SelectorKind,
};

const DEFAULT_STATUS: u16 = 503;

pub static RESPOND: FaultKind = FaultKind {
    keys: &[
        ParamSpec::new(
            "status",
            ParamType::Status,
            "The HTTP status [default: 503]",
            |status| format!(" with {status}"),
        ),
        ParamSpec::new(
            "headers",
            ParamType::Headers,
            "A header of the response, such as Retry-After=1; may be repeated",
            |names| format!(" ({names})"),
        ),
        ParamSpec::new("body", ParamType::Text, "The body of the response", |_| {
            String::new()
        }),
        ParamSpec::new(
            "probability",
            ParamType::Share,
            "Fraction of the matching calls that are answered, such as 50%",
            |share| format!(", {share} of calls"),
        ),
        ParamSpec::new(
            "execute",
            ParamType::Flag,
            "Let the callee execute the request first, as behind a gateway that times out",
            |_| ", after execution".to_owned(),
        ),
    ],
    validate,
    not_for: WITHOUT_CALLS,
    synonyms: "http-chaos http-error http-abort",
    survives: Some(CLAIMED_BY_NAME),
    ..FaultKind::new(
        "respond",
        "Answer HTTP calls with a status, in the callee's place",
        SelectorKind::Calls,
        &|params| FaultEffect::Responses(response(params)),
    )
};

fn response(params: &Params) -> ForgedResponse {
    let status = u16::try_from(params.count("status")).ok();
    ForgedResponse {
        status: status
            .filter(|status| *status > 0)
            .unwrap_or(DEFAULT_STATUS),
        headers: match params.get("headers") {
            Some(ParamValue::Variables(headers)) => headers.clone(),
            _ => Default::default(),
        },
        body: params.text("body").unwrap_or_default(),
        executes: params.get("execute") == Some(&ParamValue::flag(true)),
    }
}

fn validate(params: &Params) -> Vec<ParamError> {
    // RFC 9110, sections 5.5 and 5.6.2.
    let is_token = |ch: char| ch.is_ascii_alphanumeric() || "!#$%&'*+-.^_`|~".contains(ch);
    let mut headers = response(params).headers;
    headers.retain(|name, value| {
        name.is_empty() || !name.chars().all(is_token) || value.contains(char::is_control)
    });
    let error = |name| {
        ParamError::new(
            ErrorLocation::Value("headers"),
            format!("`{name}` is not a valid header"),
            "use a name without spaces or colons, and a value of one line",
        )
    };
    headers.into_keys().map(error).collect()
}
