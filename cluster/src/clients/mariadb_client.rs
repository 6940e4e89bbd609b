//! Minimal client for MariaDB's wire protocol, for text queries only:
//! <https://mariadb.com/kb/en/clientserver-protocol/>.

use bytes::{Buf, Bytes};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

use super::address::Address;
use super::login::{Login, TLS_REFUSED, refused};
use super::sql::{Rows, SqlConnection};
use super::stream::{BufferedStream, OpError, protocol_error, take_bytes};
use super::tls;

/// Client capability flags: CLIENT_LONG_PASSWORD, FOUND_ROWS, PROTOCOL_41, TRANSACTIONS, SECURE_CONNECTION and
/// PLUGIN_AUTH.
const CAPABILITIES: u32 = 0x0001 | 0x0002 | 0x0200 | 0x2000 | 0x8000 | 0x0008_0000;
/// The capability flag for TLS.
const CLIENT_SSL: u32 = 0x0800;
/// The only supported authentication plugin.
const NATIVE_PASSWORD: &[u8] = b"mysql_native_password";
/// utf8mb4.
const CHARSET: u8 = 45;
/// A packet with a payload of this length continues in the next packet.
const MAX_PAYLOAD: usize = 0xff_ffff;
/// Command that executes a statement.
const COM_QUERY: u8 = 3;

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
        match greeting.first() {
            Some(10) => {}
            Some(0xff) => return Err(parse_error(greeting, classify_statement_error)),
            _ => return Err(protocol_error("MariaDB", &greeting)),
        }
        let (offered, seed) = parse_greeting(greeting)?;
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
            let mut response = client.packet().await?;
            match response.first() {
                Some(0) => return Ok(client),
                // Authentication switch request: a plugin and a new seed.
                Some(0xfe) => {
                    response.advance(1);
                    let plugin = take_string(&mut response);
                    if plugin != NATIVE_PASSWORD && !password.is_empty() {
                        return Err(refused(format_args!(
                            "the account uses the plugin {}; only mysql_native_password is supported",
                            String::from_utf8_lossy(&plugin)
                        )));
                    }
                    let seed = &response[..response.len().min(20)];
                    client.send(&native_password_proof(password, seed)).await?;
                }
                Some(0xff) => return Err(parse_error(response, classify_statement_error)),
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
        let mut response = self.packet().await?;
        let columns = match response.first() {
            Some(0) => {
                response.advance(1);
                let count = read_lenenc_int(&mut response).unwrap_or(0);
                return Ok(Rows {
                    values: Vec::new(),
                    count,
                });
            }
            Some(0xff) => return Err(parse_error(response, classify)),
            _ => read_lenenc_int(&mut response)
                .ok_or_else(|| protocol_error("MariaDB", &response))?,
        };
        // Skip the column definitions and the EOF packet.
        for _ in 0..=columns {
            self.packet().await?;
        }
        let mut rows = Rows::default();
        loop {
            let mut row = self.packet().await?;
            match row.first() {
                // EOF packet. A length-encoded integer that starts with 0xfe would take 9 bytes.
                Some(0xfe) if row.len() < 9 => return Ok(rows),
                Some(0xff) => return Err(parse_error(row, classify)),
                Some(0xfb) => rows.values.push(None),
                _ => {
                    let length = read_lenenc_int(&mut row).map(|length| length as usize);
                    let length = length.filter(|length| *length <= row.len());
                    let length = length.ok_or_else(|| protocol_error("MariaDB", &row))?;
                    rows.values.push(Some(row.split_to(length)));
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
            let head = self.wire.read_exact(4).await?;
            let length =
                usize::from(head[0]) | usize::from(head[1]) << 8 | usize::from(head[2]) << 16;
            self.sequence_id = head[3].wrapping_add(1);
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

/// Splits off a NUL-terminated string.
fn take_string(bytes: &mut Bytes) -> Bytes {
    let text = bytes.split_to(memchr::memchr(0, bytes).unwrap_or(bytes.len()));
    bytes.advance(bytes.len().min(1));
    text
}

/// Returns the server's low capability flags and its 20-byte authentication seed, which arrives in two parts.
fn parse_greeting(mut greeting: Bytes) -> Result<(u32, Vec<u8>), OpError> {
    // Skip the protocol version, the server version and the connection id.
    take_string(&mut greeting);
    take_bytes(&mut greeting, 4)?;
    let first = take_bytes(&mut greeting, 9)?;
    let capabilities = greeting.try_get_u16_le()?;
    // Skip the collation, the status, the high flags, the seed's length and reserved bytes.
    take_bytes(&mut greeting, 16)?;
    let second = take_bytes(&mut greeting, 12)?;
    Ok((capabilities.into(), [&first[..8], &second[..]].concat()))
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

/// Reads a length-encoded integer.
fn read_lenenc_int(bytes: &mut Bytes) -> Option<u64> {
    let first = bytes.try_get_u8().ok()?;
    let length = match first {
        0..=0xfa => return Some(first.into()),
        0xfc => 2,
        0xfd => 3,
        0xfe => 8,
        _ => return None,
    };
    (bytes.len() >= length).then(|| bytes.get_uint_le(length))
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
        // Too many connections, node not part of the cluster, read-only server, missing database or table.
        1040 | 1047 | 1290 | 1792 | 1836 | 1049 | 1146 => OpError::Failed,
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

fn parse_error(mut packet: Bytes, classify: ErrorClassifier) -> OpError {
    packet.advance(1);
    let code = packet.try_get_u16_le().unwrap_or(0);
    let text = String::from_utf8_lossy(&packet).into_owned();
    // Skip the SQLSTATE before the message, such as `#40001`.
    let reason = match text.strip_prefix('#') {
        Some(text) => text.get(5..).unwrap_or_default().to_owned(),
        None => text,
    };
    classify(code)(reason)
}

#[cfg(test)]
mod tests {
    use super::super::stream::played::with_mock_server;
    use super::*;

    #[test]
    fn parses_length_encoded_integers() {
        for (bytes, wanted) in [
            (&[0xfa][..], Some(250)),
            (&[0xfc, 1, 2], Some(513)),
            (&[0xfd, 0, 0, 1], Some(65_536)),
            (&[0xfe, 1, 0, 0, 0, 0, 0, 0, 0], Some(1)),
            (&[0xfc, 1], None),
            (&[0xfb], None),
            (&[], None),
        ] {
            assert_eq!(read_lenenc_int(&mut Bytes::copy_from_slice(bytes)), wanted);
        }
    }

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
