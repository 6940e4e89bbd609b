//! Client for an arbitrary HTTP API. The user supplies a request template per function: `--read 'GET /{key}' --write
//! 'PUT /{key} {value}'`.

use std::cell::RefCell;
use std::rc::Rc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use paxosctl_engine::saved::record::UnmatchedAnswer;
use paxosctl_engine::system::ResponseMatchers;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use super::address::Address;
use super::answer_pointer::{PointerEvidence, PointerResult};
use super::args::ApiArgs;
use super::http_status;
use super::http1::{HttpConnection, HttpResponse};
use super::login::{Login, refused};
use super::operation::{Action, Model, Operation};
use super::protocol::Protocol;
use super::stream::{BufferedStream, OpError, excerpt};
use super::value_codec::{canonical_json, decode_value, encode_value};

/// Bytes of a body that a message quotes.
const MAX_QUOTED_BYTES: usize = 300;

pub struct HttpApi {
    args: ApiArgs,
    headers: String,
    /// Whether requests carry a user or a password.
    has_login: bool,
    /// Host of the most recent redirect.
    redirect_host: RefCell<Option<String>>,
    pointer_evidence: PointerEvidence,
}

/// A request with placeholders for the key and values.
#[derive(Debug, PartialEq, Eq)]
struct RequestTemplate<'a> {
    method: &'a str,
    path: &'a str,
    body: &'a str,
}

impl<'a> RequestTemplate<'a> {
    fn parse(text: &'a str) -> Result<RequestTemplate<'a>, String> {
        let mut parts = text.trim().splitn(3, ' ');
        let mut part = || parts.next().unwrap_or_default();
        let template = RequestTemplate {
            method: part(),
            path: part(),
            body: part(),
        };
        match template.path.starts_with('/')
            && template.method.bytes().all(|b| b.is_ascii_uppercase())
        {
            true => Ok(template),
            false => Err(format!(
                "`{text}` is not a request such as 'PUT /{{key}} {{value}}'"
            )),
        }
    }
}

impl HttpApi {
    /// # Errors
    /// A request template or a header is malformed.
    pub fn new(args: ApiArgs) -> Result<HttpApi, String> {
        for request in args
            .by_name()
            .into_iter()
            .filter_map(|(_, request)| request)
        {
            RequestTemplate::parse(request)?;
        }
        let mut headers = String::new();
        for header in &args.header {
            if !header.contains(':') || header.contains(['\r', '\n']) {
                return Err(format!(
                    "`{header}` is not a header such as 'Accept: text/plain'"
                ));
            }
            headers += header;
            headers += "\r\n";
        }
        let login = Login::from_environment();
        if let Some(authorization) = authorization(&login)? {
            if headers
                .to_lowercase()
                .lines()
                .any(|it| it.starts_with("authorization:"))
            {
                return Err("set either an Authorization header, or a user and a password".into());
            }
            headers += &format!("Authorization: {authorization}\r\n");
        }
        Ok(HttpApi {
            args,
            has_login: login.has_credentials(),
            headers,
            redirect_host: RefCell::default(),
            pointer_evidence: PointerEvidence::default(),
        })
    }

    /// Returns the name and value of the option that holds the request template for `action`.
    fn option(&self, action: &Action) -> (&'static str, Option<&String>) {
        let name = action.template_name(self.args.delete.is_some());
        let mut requests = self.args.by_name().into_iter();
        (
            name,
            requests.find_map(|(known, request)| request.filter(|_| known == name)),
        )
    }

    /// Returns the request template for `action`, or an error if none is configured.
    fn template(&self, action: &Action) -> Result<RequestTemplate<'_>, OpError> {
        let (option, request) = self.option(action);
        let missing = || format!("no request is configured for this operation: set --{option}");
        let request = request.ok_or_else(|| OpError::Rejected(missing()))?;
        RequestTemplate::parse(request).map_err(OpError::Rejected)
    }

    /// Classifies a response by the `--failed` and `--ok` matchers, otherwise by its status (RFC 9110, section 15) as
    /// far as that is conclusive.
    fn outcome(&self, action: &Action, response: &HttpResponse) -> Result<Option<Value>, OpError> {
        let HttpResponse { status, body, .. } = response;
        let (operation, _) = self.option(action);
        let (ok, failed) = (&self.args.ok, &self.args.failed);
        let check_match = |matchers: &Option<ResponseMatchers>| {
            matchers.as_ref()?.check(operation, *status, body)
        };
        let describe = |describe: &str| {
            let body = excerpt(body, MAX_QUOTED_BYTES);
            let body = match body.trim() {
                "" => String::new(),
                body => format!(": {body}"),
            };
            http_status::encode(*status, &format!("{describe}{body}"))
        };
        let reads = returns_value(action);
        if let Some(Ok(())) = check_match(failed) {
            return Err(OpError::matched_failure(action, describe("")));
        }
        let done = || self.value(body).filter(|_| reads);
        let location = response.location.as_deref().unwrap_or_default();
        let is_ok = check_match(ok);
        if let Some(Ok(())) = is_ok {
            return Ok(done());
        }
        if (300..=399).contains(status) {
            *self.redirect_host.borrow_mut() = host(location).map(str::to_owned);
        }
        Err(match *status {
            // 202 is accepted but not yet processed; 207 is a multi-status, of which parts may have failed.
            202 | 207 => OpError::Indeterminate(describe(" does not confirm the operation")),
            200..=299 => match is_ok {
                Some(Err(lack)) => OpError::Indeterminate(describe(&format!(", but {lack}"))),
                _ => match done() {
                    None if has_error(&decode_value(body)) => {
                        OpError::Indeterminate(describe(" with an error in the body"))
                    }
                    value => return Ok(value),
                },
            },
            404 | 410 if reads => return Ok(None),
            // This is no acknowledgement: a replica that lags has nothing to delete, and replicates nothing.
            404 | 410 if matches!(operation, "delete" | "remove") => {
                OpError::Refused(describe(" (already absent)"))
            }
            // The request must be repeated elsewhere, so this server did not execute it.
            307 | 308 => OpError::Failed(describe(&format!(" redirects to {location}"))),
            // The redirect may point to the result of an executed request.
            300..=399 => OpError::Indeterminate(describe(&format!(" redirects to {location}"))),
            401 => refused(describe("")),
            // Without a login, an API may mean something else by 403.
            403 if self.has_login => refused(describe("")),
            // The server or a proxy timed out.
            408 | 499 => OpError::Indeterminate(describe("")),
            // The body may name another cause, such as a server that does not lead.
            404 | 409 | 412 if matches!(action, Action::Cas { .. }) => {
                OpError::unclassified(describe(" (cas mismatch)"), true)
            }
            405 | 429 | 501 | 505 => OpError::Rejected(describe("")),
            // An API may report a refusal or a conflict with any other status of this class.
            400..=499 => OpError::unclassified(describe(""), true),
            _ if self.args.fails.contains(status) => OpError::unclassified(describe(""), false),
            _ => OpError::Indeterminate(describe("")),
        })
    }

    fn value(&self, body: &[u8]) -> Option<Value> {
        let pointer = &self.args.answer;
        let value = match body.trim_ascii() {
            b"" => Value::Null,
            body => decode_value(body),
        };
        let value = match pointer.as_str() {
            "" => Some(&value),
            pointer => value.pointer(pointer),
        };
        value.filter(|value| !value.is_null()).cloned()
    }

    /// The result of the `answer` pointer for a successful operation that returned `value`. A `null` at the pointer is a
    /// match. A response that means "absent" under every pointer has no result.
    fn pointer_result(
        &self,
        action: &Action,
        response: &HttpResponse,
        value: Option<&Value>,
    ) -> Option<PointerResult> {
        let (pointer, body) = (&self.args.answer, response.body.trim_ascii());
        let is_absent =
            value.is_none() && (body.is_empty() || matches!(response.status, 404 | 410));
        if pointer.is_empty() || !returns_value(action) || is_absent {
            return None;
        }
        if value.is_some() || decode_value(body).pointer(pointer).is_some() {
            return Some(PointerResult::Matched);
        }
        Some(PointerResult::Unmatched(UnmatchedAnswer {
            pointer: pointer.clone(),
            body: excerpt(body, MAX_QUOTED_BYTES),
        }))
    }
}

impl Protocol for HttpApi {
    type Connection = HttpConnection;
    const DEFAULT_PORT: u16 = 80;
    const CLOSES_IDLE_CONNECTIONS: bool = true;

    fn supports(model: Model) -> bool {
        matches!(
            model,
            Model::Register | Model::Set | Model::Log | Model::Queue | Model::Counter
        )
    }

    async fn handshake(
        &self,
        wire: BufferedStream,
        address: &Address,
    ) -> Result<HttpConnection, OpError> {
        Ok(HttpConnection::new(wire, address))
    }

    async fn is_open(&self, http: &mut HttpConnection) -> bool {
        http.is_open()
    }

    async fn perform(
        &self,
        http: &mut HttpConnection,
        operation: &Operation,
    ) -> Result<Option<Value>, OpError> {
        let action = &operation.action;
        let template = self.template(action)?;
        let placeholders = placeholders(operation);
        let path = substitute(template.path, &placeholders, |value| {
            percent_encode(&encode_value(value))
        });
        let body = substitute(template.body, &placeholders, canonical_json);
        let response = http
            .call(template.method, &path, &self.headers, body.as_bytes())
            .await?;
        let value = self.outcome(action, &response)?;
        let result = self.pointer_result(action, &response, value.as_ref());
        self.pointer_evidence.add(result);
        Ok(value)
    }

    fn take_pointer_result(&self) -> Option<PointerResult> {
        self.pointer_evidence.take()
    }

    /// Picks the target of the last redirect, otherwise the next server in round-robin order.
    async fn find_leader(
        this: &Rc<HttpApi>,
        servers: &Rc<[Address]>,
        last: Option<usize>,
    ) -> Result<usize, String> {
        let redirect_host = this.redirect_host.take();
        let redirect_host =
            redirect_host.and_then(|to| servers.iter().position(|server| server.matches(&to)));
        Ok(redirect_host.unwrap_or(last.map_or(0, |last| (last + 1) % servers.len())))
    }

    /// Checks that every server responds to HTTP.
    async fn ready(&self, servers: &[Address]) -> Result<(), String> {
        for server in servers {
            let mut http = self.connect(server).await?;
            let response = http.call("GET", "/", &self.headers, b"").await;
            response.map_err(|error| format!("{}: {error}", server.text))?;
        }
        Ok(())
    }
}

pub(super) fn returns_value(action: &Action) -> bool {
    action.is_read_only() || matches!(action, Action::Dequeue | Action::Generate)
}

/// Basic authentication for a user; a password alone is a bearer token.
fn authorization(login: &Login) -> Result<Option<String>, String> {
    Ok(match (&login.user, &login.password) {
        (Some(user), _) => {
            let pair = format!("{user}:{}", login.password_or(""));
            Some(format!("Basic {}", STANDARD.encode(pair)))
        }
        (None, Some(token)) if token.contains(['\r', '\n']) => {
            return Err("a bearer token cannot contain a line break".into());
        }
        (None, token) => token.as_ref().map(|token| format!("Bearer {token}")),
    })
}

/// Values of the placeholders `{key}`, `{value}`, `{from}` and `{to}`.
pub(super) fn placeholders(operation: &Operation) -> [(&'static str, Value); 4] {
    let some = |value: &Option<Value>| value.clone().unwrap_or_default();
    let (mut value, mut from, mut to) = Default::default();
    match &operation.action {
        Action::Write(written) => value = some(written),
        Action::Add(added)
        | Action::Remove(added)
        | Action::Append(added)
        | Action::Enqueue(added) => {
            value = added.clone();
        }
        Action::Increase(by) => value = Value::from(*by),
        Action::Cas { from: old, to: new } => (from, to) = (some(old), some(new)),
        _ => {}
    }
    let key = operation.key.clone();
    [
        ("{key}", key),
        ("{value}", value),
        ("{from}", from),
        ("{to}", to),
    ]
}

/// Substitutes values for the placeholders in `template`. Substituted text is not expanded again.
pub(super) fn substitute(
    mut template: &str,
    placeholders: &[(&str, Value)],
    encode: impl Fn(&Value) -> String,
) -> String {
    let mut filled = String::new();
    while let Some(begin) = template.find('{') {
        let (before, rest) = template.split_at(begin);
        filled += before;
        let placeholder = placeholders
            .iter()
            .find(|(placeholder, _)| rest.starts_with(placeholder));
        match placeholder {
            Some((placeholder, value)) => {
                filled += &encode(value);
                template = &rest[placeholder.len()..];
            }
            None => {
                filled.push('{');
                template = &rest[1..];
            }
        }
    }
    filled + template
}

/// Percent-encodes text for a path segment or a query.
fn percent_encode(text: &str) -> String {
    /// All but the unreserved characters of RFC 3986.
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b'~');
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// Whether a response body contains a non-empty `error` or `errors` field, which several APIs return with status 200.
fn has_error(response: &Value) -> bool {
    let is_empty = |value: &Value| match value {
        Value::Null | Value::Bool(false) => true,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(items) => items.is_empty(),
        Value::Bool(true) => false,
    };
    match response {
        Value::Array(items) => items.iter().any(has_error),
        Value::Object(items) => items.iter().any(|(name, value)| {
            let is_error = ["error", "errors"].contains(&name.to_ascii_lowercase().as_str());
            (is_error && !is_empty(value)) || has_error(value)
        }),
        _ => false,
    }
}

/// Extracts `s2:80` from `http://s2:80/x`.
fn host(location: &str) -> Option<&str> {
    location.strip_prefix("http://")?.split('/').next()
}

#[cfg(test)]
mod tests;
