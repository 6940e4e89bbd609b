//! A connection to etcd's HTTP/JSON gateway, with token authentication:
//! <https://etcd.io/docs/v3.5/dev-guide/api_grpc_gateway/#authentication>.
//!
//! A token is requested before the first operation, and again whenever etcd rejects a request for a missing or expired
//! token. That request is then sent once more, which is safe only because etcd checks the token before it changes
//! anything. No other error, and no lost response, leads to a second attempt.

use std::cell::RefCell;
use std::rc::Rc;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::address::Address;
use super::http_status;
use super::http1::{HttpConnection, HttpResponse};
use super::login::{Login, refused};
use super::stream::{OpError, protocol_error};

/// Endings of the errors for a missing, expired or outdated token. The prefix varies between versions.
const TOKEN_ERRORS: [&str; 4] = [
    ": user name is empty",
    ": invalid auth token",
    ": revision of auth store is old",
    ": revision in header is old",
];

/// The gRPC status code.
const PERMISSION_DENIED: u32 = 7;

/// The login and token that all connections of a process share. A new token costs a bcrypt hash and needs a quorum.
pub struct Authenticator {
    login: Login,
    /// The `Authorization` header line: `None` before the first login, and empty if etcd needed none.
    header: RefCell<Option<String>>,
    /// Held while a token is requested.
    renewal: Mutex<()>,
}

impl Authenticator {
    pub fn new(login: Login) -> Authenticator {
        Authenticator {
            login,
            header: RefCell::default(),
            renewal: Mutex::default(),
        }
    }

    /// The current token, if etcd has issued one.
    pub fn token(&self) -> Option<String> {
        let header = self.header.borrow();
        Some(header.as_ref()?.split_once(':')?.1.trim().to_owned())
    }
}

pub struct EtcdClient {
    pub address: Address,
    pub http: HttpConnection,
    pub auth: Rc<Authenticator>,
}

/// Body of an error response.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct EtcdError {
    message: String,
    /// gRPC status code.
    code: u32,
}

impl EtcdError {
    fn of(response: &HttpResponse) -> EtcdError {
        serde_json::from_slice(&response.body).unwrap_or_default()
    }

    fn is_about_token(&self) -> bool {
        TOKEN_ERRORS.iter().any(|end| self.message.ends_with(end))
    }
}

impl EtcdClient {
    /// Calls a method such as `kv/put`, and returns the body of the response.
    pub async fn call(&mut self, method: &str, body: &Value) -> Result<Bytes, OpError> {
        let mut header = self.auth.header.borrow().clone();
        // A status query must work without a quorum, and needs no token in most versions.
        if header.is_none() && self.auth.login.has_credentials() && method != "maintenance/status" {
            header = self.renew(None).await.map_err(OpError::into_definite)?;
        }
        let mut response = self.post(method, header.as_deref(), body).await?;
        if response.status != 200 {
            let error = EtcdError::of(&response);
            // Without a token, the gateway acts as the user in its own certificate.
            let is_anonymous = header.as_deref().is_none_or(str::is_empty);
            if error.is_about_token() || (is_anonymous && error.code == PERMISSION_DENIED) {
                let header = self.renew(header).await.map_err(OpError::into_definite)?;
                response = self.post(method, header.as_deref(), body).await?;
            }
        }
        match response.status {
            200 => Ok(response.body),
            _ => Err(classify_error(&response)),
        }
    }

    async fn post(
        &mut self,
        method: &str,
        header: Option<&str>,
        body: &Value,
    ) -> Result<HttpResponse, OpError> {
        let (path, body) = (format!("/v3/{method}"), body.to_string());
        self.http
            .call("POST", &path, header.unwrap_or_default(), body.as_bytes())
            .await
    }

    /// Replaces the header that etcd rejected, unless another connection has done so. Returns the current header.
    async fn renew(&mut self, rejected: Option<String>) -> Result<Option<String>, OpError> {
        let auth = self.auth.clone();
        if !auth.login.has_credentials() {
            return Err(refused("etcd requires a user and a password"));
        }
        let _renewal = auth.renewal.lock().await;
        if *auth.header.borrow() == rejected {
            let (name, password) = (auth.login.user_or("root"), auth.login.password_or(""));
            let login = json!({ "name": name, "password": password });
            let response = self.post("auth/authenticate", None, &login).await?;
            auth.header.replace(Some(token_header(&response)?));
        }
        Ok(auth.header.borrow().clone())
    }
}

/// The header line for the response to a login.
fn token_header(response: &HttpResponse) -> Result<String, OpError> {
    if response.status != 200 {
        let is_off = EtcdError::of(response)
            .message
            .ends_with("authentication is not enabled");
        return is_off
            .then(String::new)
            .ok_or_else(|| classify_error(response));
    }
    let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    let token = body["token"]
        .as_str()
        .filter(|it| !it.contains(['\r', '\n']));
    let token = token.ok_or_else(|| protocol_error("etcd", b"no token"))?;
    Ok(format!("Authorization: {token}\r\n"))
}

/// Classifies an error response. Many are indeterminate: etcd often does not know whether the request took effect.
pub fn classify_error(response: &HttpResponse) -> OpError {
    let error = EtcdError::of(response);
    if error.is_about_token() {
        return OpError::Failed(error.message);
    }
    let EtcdError { message, code } = error;
    match (code, message.as_str()) {
        // The request was never proposed. "Space exceeded" shares the code, but may follow an applied write.
        (_, "etcdserver: too many requests" | "raft proposal dropped") => OpError::Failed(message),
        (PERMISSION_DENIED, _) => refused(message),
        (_, text) if text.contains(": authentication failed") => refused(message),
        // The lease of a lock has expired.
        (5, "etcdserver: requested lease not found") => OpError::Refused(message),
        // Invalid argument, not found, unimplemented or unauthenticated.
        (3 | 5 | 12 | 16, _) => OpError::Rejected(message),
        (0, "") if response.body.starts_with(b"CommonName of client") => refused(
            "with authentication enabled, etcd's gateway accepts only client certificates without a CommonName",
        ),
        (0, "") => OpError::Indeterminate(http_status::encode(response.status, "")),
        _ => OpError::Indeterminate(message),
    }
}

#[cfg(test)]
mod tests {
    use super::super::stream::played::with_responding_server;
    use super::*;

    /// The outcome of a put to which the server gives these responses, and the number of times that it was sent.
    fn put(responses: &[(u16, &str)]) -> (Result<Bytes, OpError>, usize) {
        let script = responses.iter().map(|(status, body)| {
            let length = body.len();
            format!("HTTP/1.1 {status} -\r\nContent-Length: {length}\r\n\r\n{body}")
        });
        let script = script.collect::<Vec<_>>();
        let (outcome, sent) = with_responding_server(&script, async |wire| {
            let address = Address::resolve("127.0.0.1", 2379).expect("an address");
            let mut client = EtcdClient {
                http: HttpConnection::new(wire, &address),
                address,
                auth: Rc::new(Authenticator::new(Login {
                    password: Some("pw".into()),
                    ..Login::default()
                })),
            };
            client
                .auth
                .header
                .replace(Some("Authorization: old\r\n".into()));
            client.call("kv/put", &json!({})).await
        });
        let sent = sent.concat().matches("kv/put").count();
        (outcome, sent)
    }

    #[test]
    fn a_request_is_repeated_only_after_its_token_was_rejected() {
        let expired = (
            401,
            r#"{"message":"etcdserver: invalid auth token","code":16}"#,
        );
        let late = (
            503,
            r#"{"message":"etcdserver: request timed out","code":14}"#,
        );
        let (token, done) = ((200, r#"{"token":"t"}"#), (200, "{}"));
        assert!(matches!(put(&[expired, token, done]), (Ok(_), 2)));
        assert!(matches!(
            put(&[expired, token, expired]),
            (Err(OpError::Failed(_)), 2)
        ));
        assert!(matches!(
            put(&[expired, late]),
            (Err(OpError::Failed(_)), 1)
        ));
        assert!(matches!(
            put(&[expired, token]),
            (Err(OpError::Indeterminate(_)), 2)
        ));
        assert!(matches!(
            put(&[late, token, done]),
            (Err(OpError::Indeterminate(_)), 1)
        ));
    }
}
