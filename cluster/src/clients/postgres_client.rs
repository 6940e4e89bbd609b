//! Minimal client for PostgreSQL's wire protocol, for simple queries only:
//! <https://www.postgresql.org/docs/current/protocol-flow.html>.

use bytes::BytesMut;
use fallible_iterator::FallibleIterator;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::backend::{ErrorFields, Message};
use postgres_protocol::message::frontend;

use super::address::Address;
use super::args::Warnings;
use super::login::{Login, TLS_REFUSED, refused, variable};
use super::sql::{Rows, SqlConnection};
use super::stream::{BufferedStream, OpError, protocol_error};
use super::tls;

/// The default user and database.
const POSTGRES: &str = "postgres";

/// Reads the login, falling back to the environment variables of `psql`.
pub fn login_from_environment() -> Login {
    let mut login = Login::from_environment().or_variables("PGUSER", "PGPASSWORD");
    login.database = login.database.or_else(|| variable("PGDATABASE"));
    login
}

/// Upgrades a new connection to TLS, if this process is configured for it.
pub async fn negotiate_tls(wire: &mut BufferedStream, address: &Address) -> Result<(), OpError> {
    let Some(config) = tls::configured() else {
        return Ok(());
    };
    let mut request = BytesMut::new();
    frontend::ssl_request(&mut request);
    wire.send(&request).await?;
    match &wire.read_exact(1).await?[..] {
        b"S" => Ok(wire.start_tls(config, address).await?),
        b"N" => Err(OpError::Failed(format!(
            "{TLS_REFUSED}the server has `ssl` turned off"
        ))),
        other => Err(protocol_error("PostgreSQL", other)),
    }
}

pub struct PostgresClient {
    wire: BufferedStream,
    pub warnings: Warnings,
}

impl PostgresClient {
    /// Logs in.
    ///
    /// # Errors
    /// The server rejects the login, or its authentication method is none of `trust`, `password`, `md5` and
    /// `scram-sha-256`.
    pub async fn handshake(wire: BufferedStream, login: &Login) -> Result<PostgresClient, OpError> {
        let mut client = PostgresClient {
            wire,
            warnings: Warnings::Heed,
        };
        let mut out = BytesMut::new();
        let user = login.user_or(POSTGRES);
        let parameters = [
            ("user", user),
            ("database", login.database.as_deref().unwrap_or(POSTGRES)),
            ("application_name", "paxosctl"),
            ("client_encoding", "UTF8"),
        ];
        frontend::startup_message(parameters, &mut out)?;
        let mut scram = None;
        let password = || {
            let missing = || refused("the server requires a password");
            login
                .password
                .as_ref()
                .map(String::as_bytes)
                .ok_or_else(missing)
        };
        loop {
            client.wire.send(&out).await?;
            out.clear();
            match client.message().await? {
                Message::AuthenticationCleartextPassword => {
                    frontend::password_message(password()?, &mut out)?;
                }
                Message::AuthenticationMd5Password(body) => {
                    let hash = md5_hash(user.as_bytes(), password()?, body.salt());
                    frontend::password_message(hash.as_bytes(), &mut out)?;
                }
                Message::AuthenticationSasl(_) => {
                    let begun = ScramSha256::new(password()?, ChannelBinding::unsupported());
                    frontend::sasl_initial_response(SCRAM_SHA_256, begun.message(), &mut out)?;
                    scram = Some(begun);
                }
                Message::AuthenticationSaslContinue(body) => {
                    if let Some(scram) = &mut scram {
                        scram.update(body.data())?;
                        frontend::sasl_response(scram.message(), &mut out)?;
                    }
                }
                Message::AuthenticationSaslFinal(body) => {
                    if let Some(scram) = &mut scram {
                        scram.finish(body.data())?;
                    }
                }
                Message::ErrorResponse(body) => {
                    let ServerNotice { code, message, .. } =
                        ServerNotice::from_fields(body.fields());
                    // Invalid authorization, unknown database, or no permission to connect. PgBouncer has no such codes.
                    let is_refusal = matches!(&*code, "28000" | "28P01" | "3D000" | "42501")
                        || message.contains("authentication failed");
                    return Err(match is_refusal {
                        true => refused(message),
                        false => OpError::Failed(message),
                    });
                }
                Message::ReadyForQuery(_) => return Ok(client),
                Message::AuthenticationOk
                | Message::ParameterStatus(_)
                | Message::BackendKeyData(_)
                | Message::NoticeResponse(_) => {}
                _ => {
                    return Err(refused(
                        "the server requires an unsupported authentication method",
                    ));
                }
            }
        }
    }

    pub fn is_open(&mut self) -> bool {
        self.wire.is_idle()
    }

    /// Executes a simple query. `classify` classifies error codes.
    async fn run(&mut self, statements: &str, classify: ErrorClassifier) -> Result<Rows, OpError> {
        let mut out = BytesMut::new();
        // Fails if the text contains a NUL byte.
        frontend::query(statements, &mut out)
            .map_err(|error| OpError::Rejected(error.to_string()))?;
        self.wire.send_request(&out).await?;
        let mut rows = Rows::default();
        let mut failure = None;
        loop {
            match self.message().await? {
                Message::RowDescription(_) => rows = Rows::default(),
                Message::DataRow(row) => {
                    let first = row.ranges().next()?.flatten();
                    rows.values
                        .push(first.map(|range| row.buffer_bytes().slice(range)));
                }
                Message::CommandComplete(body) => {
                    let tag = body.tag()?;
                    let count = tag.rsplit(' ').next().unwrap_or_default();
                    rows.count = count.parse().unwrap_or(0);
                    match (statements, tag) {
                        // The server responds with this tag to the commit of an aborted transaction.
                        ("commit", "ROLLBACK") => {
                            let reason = "the transaction was rolled back";
                            failure = Some(OpError::Aborted(reason.into()));
                        }
                        // The response belongs to another statement.
                        ("commit", tag) if tag != "COMMIT" => {
                            return Err(protocol_error("PostgreSQL", tag.as_bytes()));
                        }
                        _ => {}
                    }
                }
                Message::ErrorResponse(body) => {
                    let notice = ServerNotice::from_fields(body.fields());
                    // FATAL and PANIC close the connection, possibly after the commit.
                    if notice.severity != "ERROR" {
                        return Err(OpError::Indeterminate(notice.message));
                    }
                    failure = Some(classify(&notice.code)(notice.message));
                }
                Message::NoticeResponse(body) => {
                    let notice = ServerNotice::from_fields(body.fields());
                    if notice.is_unreplicated_commit() && self.warnings == Warnings::Heed {
                        failure = Some(OpError::Indeterminate(notice.message));
                    }
                }
                Message::ReadyForQuery(_) => return failure.map_or(Ok(rows), Err),
                _ => {}
            }
        }
    }

    async fn message(&mut self) -> Result<Message, OpError> {
        loop {
            if let Some(message) = Message::parse(&mut self.wire.buffer)? {
                return Ok(message);
            }
            self.wire.check_length(self.wire.buffer.len())?;
            self.wire.fill().await?;
        }
    }
}

impl SqlConnection for PostgresClient {
    async fn query(&mut self, statements: &str) -> Result<Rows, OpError> {
        self.run(statements, classify_statement_error).await
    }

    async fn commit(&mut self) -> Result<(), OpError> {
        self.run("commit", classify_commit_error).await.map(drop)
    }
}

/// Fields of an `ErrorResponse` or `NoticeResponse`.
#[derive(Debug, Default)]
struct ServerNotice {
    severity: String,
    code: String,
    message: String,
    /// Name of the server's source function that reported it.
    routine: String,
}

impl ServerNotice {
    fn from_fields(mut fields: ErrorFields<'_>) -> ServerNotice {
        let mut notice = ServerNotice::default();
        while let Ok(Some(field)) = fields.next() {
            let part = match field.type_() {
                b'S' if notice.severity.is_empty() => &mut notice.severity,
                // The non-localized severity.
                b'V' => &mut notice.severity,
                b'C' => &mut notice.code,
                b'M' => &mut notice.message,
                b'R' => &mut notice.routine,
                _ => continue,
            };
            *part = String::from_utf8_lossy(field.value_bytes()).into_owned();
        }
        notice
    }

    /// Whether a cancellation or shutdown aborted the wait for a synchronous replica. The transaction is then committed
    /// locally, but may not be replicated. The message may be localized.
    fn is_unreplicated_commit(&self) -> bool {
        self.routine == "SyncRepWaitForLSN"
            || self.message.contains("wait for synchronous replication")
    }
}

/// Maps an SQLSTATE code to the operation's outcome: <https://www.postgresql.org/docs/current/errcodes-appendix.html>.
/// PostgreSQL itself rolls back after every error; compatible databases, such as CockroachDB and YugabyteDB, may not
/// know the outcome of a commit.
type ErrorClassifier = fn(&str) -> fn(String) -> OpError;

/// Classifies errors of autocommit statements.
fn classify_statement_error(code: &str) -> fn(String) -> OpError {
    match (code.get(..2).unwrap_or_default(), code) {
        // Insufficient privilege.
        (_, "42501") => refused,
        // The request or its data is invalid.
        ("22" | "42" | "54", _) => OpError::Rejected,
        // The statement was refused: wrong server, user or database, lock not available, or disk full.
        ("0A" | "25" | "28" | "3D" | "3F", _) | (_, "55P03" | "53100") => OpError::Failed,
        _ => classify_commit_error(code),
    }
}

/// Classifies errors of an explicit `commit`.
fn classify_commit_error(code: &str) -> fn(String) -> OpError {
    match (code.get(..2).unwrap_or_default(), code) {
        // "Statement completion unknown", although class 40 means rollback.
        (_, "40003") => OpError::Indeterminate,
        // A serialization failure or a deadlock.
        ("40", _) => OpError::Aborted,
        // A check constraint, such as one that forbids overdrafts.
        (_, "23514") => OpError::Refused,
        // Another constraint, whose check may be deferred to the commit.
        ("23", _) => OpError::Rejected,
        _ => OpError::Indeterminate,
    }
}

#[cfg(test)]
mod tests {
    use super::super::stream::played::with_mock_server;
    use super::*;

    #[test]
    fn only_what_is_known_to_be_rolled_back_has_failed() {
        let kind = |error: fn(String) -> OpError| match error(String::new()) {
            OpError::Refused(_) => "refused",
            OpError::Aborted(_) => "aborted",
            OpError::Rejected(_) => "rejected",
            OpError::Failed(_) => "failed",
            OpError::Indeterminate(_) => "unknown",
            other => panic!("{other:?}"),
        };
        for (code, statement, commit) in [
            ("40001", "aborted", "aborted"),
            ("40P01", "aborted", "aborted"),
            ("23514", "refused", "refused"),
            ("23505", "rejected", "rejected"),
            ("22P05", "rejected", "unknown"),
            ("25006", "failed", "unknown"),
            ("53100", "failed", "unknown"),
            ("40003", "unknown", "unknown"),
            ("08007", "unknown", "unknown"),
            ("57014", "unknown", "unknown"),
            ("XX000", "unknown", "unknown"),
            ("", "unknown", "unknown"),
        ] {
            assert_eq!(kind(classify_statement_error(code)), statement, "{code}");
            assert_eq!(kind(classify_commit_error(code)), commit, "{code}");
        }
    }

    fn message(kind: u8, body: &str) -> Vec<u8> {
        let length = (body.len() as u32 + 4).to_be_bytes();
        [&[kind][..], &length, body.as_bytes()].concat()
    }

    /// Outcome of a commit to which the server responds with these messages.
    fn committed(messages: &[(u8, &str)]) -> Result<(), OpError> {
        let script = messages.iter().map(|(kind, body)| message(*kind, body));
        let script: Vec<u8> = script.flatten().collect();
        with_mock_server(&script, async |wire| {
            PostgresClient {
                wire,
                warnings: Warnings::Heed,
            }
            .commit()
            .await
        })
    }

    #[test]
    fn commit_succeeds_only_if_confirmed_and_replicated() {
        const READY: (u8, &str) = (b'Z', "I");
        const DONE: (u8, &str) = (b'C', "COMMIT\0");
        assert!(committed(&[DONE, READY]).is_ok());
        // Other notices are ignored.
        let notice = "SNOTICE\0C00000\0Mhello\0\0";
        assert!(committed(&[(b'N', notice), DONE, READY]).is_ok());
        for warning in [
            "SWARNING\0C01000\0Mcanceling wait for synchronous replication due to user request\0\0",
            "SWARNUNG\0VWARNING\0C57P01\0Mstorniere\0RSyncRepWaitForLSN\0\0",
        ] {
            let unreplicated = committed(&[(b'N', warning), DONE, READY]);
            assert!(
                matches!(unreplicated, Err(OpError::Indeterminate(_))),
                "{warning}: {unreplicated:?}"
            );
        }
        let rolled_back = committed(&[(b'C', "ROLLBACK\0"), READY]);
        assert!(matches!(rolled_back, Err(OpError::Aborted(_))));
        for lost in [
            &[][..],
            &[DONE],
            &[(b'C', "UPDATE 1\0"), READY],
            &[(b'E', "SFATAL\0C57P01\0Mbye\0\0"), READY],
        ] {
            assert!(
                matches!(committed(lost), Err(OpError::Indeterminate(_))),
                "{lost:?}"
            );
        }
    }
}
