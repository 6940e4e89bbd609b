//! Minimal client for MariaDB's wire protocol, for text queries only:
//! <https://mariadb.com/kb/en/clientserver-protocol/>.

use bytes::{Buf, Bytes};
use paxosctl_calls::mysql_packet::{
    CLIENT_SSL, COM_QUERY, EOF, ERR, ErrorPacket, Greeting, Header, MAX_PAYLOAD, OK, c_string,
    is_unavailable, length_encoded,
};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

use super::address::Address;
use super::login::{Login, TLS_REFUSED, refused};
use super::sql::{Rows, SqlConnection};
use super::stream::{BufferedStream, OpError, protocol_error};
use super::tls;

/// Client capability flags: CLIENT_LONG_PASSWORD, FOUND_ROWS, PROTOCOL_41, TRANSACTIONS, SECURE_CONNECTION and
/// PLUGIN_AUTH.
const CAPABILITIES: u32 = 0x0001 | 0x0002 | 0x0200 | 0x2000 | 0x8000 | 0x0008_0000;
/// The only supported authentication plugin.
const NATIVE_PASSWORD: &[u8] = b"mysql_native_password";
/// utf8mb4.
const CHARSET: u8 = 45;

pub struct MariaDbClient {
    wire: BufferedStream,
    /// Sequence id of the next packet.
    sequence_id: u8,
}

impl MariaDbClient {
    /// Negotiates TLS if this process is configured for it, and logs in.
    ///
    /// # Errors
    /// The server rejects the login.
    pub async fn handshake(
        wire: BufferedStream,
        address: &Address,
        login: &Login,
    ) -> Result<MariaDbClient, OpError> {
        let mut client = MariaDbClient {
            wire,
            sequence_id: 0,
        };
        let greeting = client.packet().await?;
        if greeting.first() == Some(&ERR) {
            return Err(parse_error(&greeting, classify_statement_error));
        }
        let Greeting {
            capabilities: offered,
            seed,
        } = Greeting::parse(&greeting).ok_or_else(|| protocol_error("MariaDB", &greeting))?;
        let tls = tls::configured();
        let capabilities = CAPABILITIES | tls.map_or(0, |_| CLIENT_SSL);
        let mut hello = capabilities.to_le_bytes().to_vec();
        hello.extend((MAX_PAYLOAD as u32).to_le_bytes());
        hello.push(CHARSET);
        hello.extend([0; 23]);
        if let Some(config) = tls {
            if offered & CLIENT_SSL == 0 {
                return Err(OpError::Failed(format!(
                    "{TLS_REFUSED}the server has TLS turned off"
                )));
            }
            // The request for TLS is the start of the login packet.
            client.send(&hello).await?;
            client.wire.start_tls(config, address).await?;
        }
        let password = login.password_or("");
        let proof = native_password_proof(password, &seed);
        hello.extend(login.user_or("root").as_bytes());
        hello.extend([0, proof.len() as u8]);
        hello.extend([&proof, NATIVE_PASSWORD, &[0]].concat());
        client.send(&hello).await?;
        loop {
            let response = client.packet().await?;
            match response.first() {
                Some(&OK) => return Ok(client),
                // Authentication switch request: a plugin and a new seed.
                Some(&EOF) => {
                    let mut rest = &response[1..];
                    let plugin = c_string(&mut rest);
                    if plugin != NATIVE_PASSWORD && !password.is_empty() {
                        return Err(refused(format_args!(
                            "the account uses the plugin {}; only mysql_native_password is supported",
                            String::from_utf8_lossy(plugin)
                        )));
                    }
                    let seed = &rest[..rest.len().min(20)];
                    client.send(&native_password_proof(password, seed)).await?;
                }
                Some(&ERR) => return Err(parse_error(&response, classify_statement_error)),
                _ => return Err(protocol_error("MariaDB", &response)),
            }
        }
    }

    pub fn is_open(&mut self) -> bool {
        self.wire.is_idle()
    }

    /// Executes a statement. `classify` classifies error codes.
    async fn run(&mut self, statement: &str, classify: ErrorClassifier) -> Result<Rows, OpError> {
        self.sequence_id = 0;
        self.send(&[&[COM_QUERY], statement.as_bytes()].concat())
            .await?;
        let response = self.packet().await?;
        let columns = match response.first() {
            Some(&OK) => {
                let count = length_encoded(&mut &response[1..]).unwrap_or(0);
                return Ok(Rows {
                    values: Vec::new(),
                    count,
                });
            }
            Some(&ERR) => return Err(parse_error(&response, classify)),
            _ => length_encoded(&mut &response[..])
                .ok_or_else(|| protocol_error("MariaDB", &response))?,
        };
        // Skip the column definitions and the EOF packet.
        for _ in 0..=columns {
            self.packet().await?;
        }
        let mut rows = Rows::default();
        loop {
            let row = self.packet().await?;
            match row.first() {
                // EOF packet. A length-encoded integer that starts with 0xfe would take 9 bytes.
                Some(&EOF) if row.len() < 9 => return Ok(rows),
                Some(&ERR) => return Err(parse_error(&row, classify)),
                Some(0xfb) => rows.values.push(None),
                _ => {
                    let mut rest = &row[..];
                    let value =
                        length_encoded(&mut rest).and_then(|length| rest.get(..length as usize));
                    let value = value.ok_or_else(|| protocol_error("MariaDB", &row))?;
                    rows.values.push(Some(row.slice_ref(value)));
                }
            }
            rows.count += 1;
        }
    }

    async fn send(&mut self, content: &[u8]) -> Result<(), OpError> {
        if content.len() >= MAX_PAYLOAD {
            return Err(OpError::Rejected(
                "a statement is longer than 16 MiB".into(),
            ));
        }
        let mut packet = (content.len() as u32).to_le_bytes();
        packet[3] = self.sequence_id;
        self.sequence_id = self.sequence_id.wrapping_add(1);
        let bytes = [&packet, content].concat();
        // Only a command has the sequence id 0.
        match packet[3] {
            0 => self.wire.send_request(&bytes).await,
            _ => self.wire.send(&bytes).await,
        }
    }

    async fn packet(&mut self) -> Result<Bytes, OpError> {
        let mut content = Vec::new();
        loop {
            let mut head = [0; 4];
            self.wire.read_exact(4).await?.copy_to_slice(&mut head);
            let Header {
                length,
                sequence_id,
            } = Header::parse(head);
            self.sequence_id = sequence_id.wrapping_add(1);
            self.wire.check_length(content.len() + length)?;
            let part = self.wire.read_exact(length).await?;
            if length < MAX_PAYLOAD && content.is_empty() {
                return Ok(part);
            }
            content.extend_from_slice(&part);
            if length < MAX_PAYLOAD {
                return Ok(content.into());
            }
        }
    }
}

impl SqlConnection for MariaDbClient {
    async fn query(&mut self, statement: &str) -> Result<Rows, OpError> {
        self.run(statement, classify_statement_error).await
    }

    async fn commit(&mut self) -> Result<(), OpError> {
        self.run("commit", classify_commit_error).await.map(drop)
    }
}

/// `SHA1(password) XOR SHA1(seed + SHA1(SHA1(password)))`; empty for an empty password.
fn native_password_proof(password: &str, seed: &[u8]) -> Vec<u8> {
    if password.is_empty() {
        return Vec::new();
    }
    let sha1 = |bytes: &[u8]| digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes).as_ref().to_vec();
    let hash = sha1(password.as_bytes());
    let mask = sha1(&[seed, &sha1(&hash)].concat());
    hash.iter()
        .zip(mask)
        .map(|(byte, mask)| byte ^ mask)
        .collect()
}

/// Maps an error code to the operation's outcome: <https://mariadb.com/kb/en/mariadb-error-code-reference/>.
type ErrorClassifier = fn(u16) -> fn(String) -> OpError;

/// Classifies errors of autocommit statements. A lock wait timeout rolls back only the statement, which here is the
/// whole transaction.
fn classify_statement_error(code: u16) -> fn(String) -> OpError {
    match code {
        // Lock wait timeout, row changed since it was read.
        1205 | 1020 => OpError::Aborted,
        // Duplicate key, syntax error.
        1062 | 1064 => OpError::Rejected,
        // Access denied to a database, user, host or table; TLS required.
        1044 | 1045 | 1698 | 1130 | 1142 | 3159 => refused,
        // Missing database or table.
        1049 | 1146 => OpError::Failed,
        _ if is_unavailable(code) => OpError::Failed,
        _ => classify_commit_error(code),
    }
}

/// Classifies errors of an explicit `commit`.
fn classify_commit_error(code: u16) -> fn(String) -> OpError {
    match code {
        // Deadlock. Galera also uses this code for a conflict with another node's transaction.
        1213 => OpError::Aborted,
        // The commit may have succeeded. Includes 1180 (error during commit) and 2013, which proxies send.
        _ => OpError::Indeterminate,
    }
}

fn parse_error(packet: &[u8], classify: ErrorClassifier) -> OpError {
    match ErrorPacket::parse(packet) {
        Some(error) => classify(error.code)(String::from_utf8_lossy(error.message).into_owned()),
        None => protocol_error("MariaDB", packet),
    }
}

#[cfg(test)]
mod tests {
    use super::super::stream::played::with_mock_server;
    use super::*;

    /// Outcome of a statement or commit to which the server responds with this error code.
    fn outcome_of_error(
        code: u16,
        request: impl AsyncFnOnce(&mut MariaDbClient) -> Result<(), OpError>,
    ) -> OpError {
        let error = [&[0xff][..], &code.to_le_bytes(), b"#40001no"].concat();
        let packet = [&[error.len() as u8, 0, 0, 1][..], &error].concat();
        let done = with_mock_server(&packet, async |wire| {
            request(&mut MariaDbClient {
                wire,
                sequence_id: 0,
            })
            .await
        });
        done.expect_err("an error")
    }

    #[test]
    fn only_known_rollbacks_are_definite_failures() {
        let kind = |error| match error {
            OpError::Aborted(reason) if reason == "no" => "aborted",
            OpError::Rejected(reason) if reason == "no" => "rejected",
            OpError::Failed(reason) if reason == "no" => "failed",
            OpError::Indeterminate(reason) if reason == "no" => "unknown",
            other => panic!("{other:?}"),
        };
        for (code, statement, commit) in [
            (1213, "aborted", "aborted"),
            (1205, "aborted", "unknown"),
            (1064, "rejected", "unknown"),
            (1047, "failed", "unknown"),
            (1053, "unknown", "unknown"),
            (1180, "unknown", "unknown"),
            (2013, "unknown", "unknown"),
        ] {
            let result =
                outcome_of_error(code, async |client| client.query("replace").await.map(drop));
            assert_eq!(kind(result), statement, "{code}");
            let result = outcome_of_error(code, async |client| client.commit().await);
            assert_eq!(kind(result), commit, "{code}");
        }
    }
}
