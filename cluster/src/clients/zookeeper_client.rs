//! Minimal client for ZooKeeper's wire protocol (`zookeeper.jute`), without watches. Integers are big-endian; strings
//! and messages are length-prefixed.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::{Buf, BufMut, Bytes};

use super::login::{Login, refused};
use super::stream::{BufferedStream, OpError, protocol_error, take_bytes};

const CREATE: i32 = 1;
const DELETE: i32 = 2;
const GET_DATA: i32 = 4;
const SET_DATA: i32 = 5;
const GET_CHILDREN: i32 = 8;
const SYNC: i32 = 9;
const PING: i32 = 11;
const AUTH: i32 = 100;
/// The xid reserved for authentication.
const AUTH_XID: i32 = -4;
/// Error codes with which a server denies a request before it executes it.
const LOGIN_ERRORS: [(i32, &str); 3] = [
    (-102, "the znode's ACL denies access (NoAuth)"),
    (-115, "authentication failed (AuthFailed)"),
    (
        -124,
        "the server requires authentication (SessionClosedRequireAuth)",
    ),
];
/// The xid reserved for pings.
const PING_XID: i32 = -2;
/// The password of a new session. Some servers accept a handshake only with these 16 bytes.
const NO_PASSWORD: [u8; 16] = [0; 16];
/// Error codes that reject a request because of the stored state: NoNode, BadVersion and NodeExists.
const REJECTION_CODES: [i32; 3] = [-101, -103, -110];
const ALL_PERMISSIONS: i32 = 31;
pub const ANY_VERSION: i32 = -1;

/// Kind of znode to create.
#[derive(Debug, Clone, Copy)]
pub enum CreateMode {
    Persistent = 0,
    /// Deleted when the session ends.
    Ephemeral = 1,
    /// A ten-digit sequence number is appended to the name.
    Sequential = 2,
}

/// State needed to resume a session on another connection. Id 0 means that the session is not yet established.
#[derive(Debug, Default)]
pub struct Session {
    pub id: i64,
    password: Bytes,
    /// Last zxid seen. A server that is behind it refuses the connection.
    pub zxid: i64,
}

/// Sessions whose connections have closed, available for resumption.
pub type IdleSessions = Rc<RefCell<Vec<Session>>>;

pub struct ZooKeeperClient {
    wire: BufferedStream,
    pub session: Session,
    idle: IdleSessions,
    last_xid: i32,
    /// The session timeout that the server granted.
    pub timeout: Duration,
    last_request: Instant,
}

impl Drop for ZooKeeperClient {
    fn drop(&mut self) {
        self.idle
            .borrow_mut()
            .push(std::mem::take(&mut self.session));
    }
}

fn put_text(out: &mut Vec<u8>, text: &[u8]) {
    out.put_i32(text.len() as i32);
    out.put_slice(text);
}

fn text(response: &mut Bytes) -> Result<Bytes, OpError> {
    // -1 is null.
    let length = response.try_get_i32()?.max(0);
    take_bytes(response, length as usize)
}

fn classify_error(code: i32) -> OpError {
    match LOGIN_ERRORS.iter().find(|(known, _)| *known == code) {
        Some((_, reason)) => refused(reason),
        None => OpError::Indeterminate(format!("ZooKeeper error {code}")),
    }
}

impl ZooKeeperClient {
    /// Resumes an idle session, or requests a new one with this `timeout`. Returns `None` if the idle session has
    /// expired: the server then closes the connection, and the next connection gets a new session.
    pub async fn handshake(
        wire: BufferedStream,
        idle: IdleSessions,
        timeout: Duration,
    ) -> Result<Option<ZooKeeperClient>, OpError> {
        let session = idle.borrow_mut().pop().unwrap_or_default();
        let mut out = Vec::new();
        out.put_i32(0);
        out.put_i64(session.zxid);
        out.put_i32(timeout.as_millis().try_into().unwrap_or(i32::MAX));
        out.put_i64(session.id);
        match session.id {
            0 => put_text(&mut out, &NO_PASSWORD),
            _ => put_text(&mut out, &session.password),
        }
        // The `readOnly` flag.
        out.put_u8(0);
        let mut client = ZooKeeperClient {
            wire,
            session,
            idle,
            last_xid: 0,
            timeout,
            last_request: Instant::now(),
        };
        let mut response = client.exchange(&out).await?;
        let (_version, granted_ms) = (response.try_get_i32()?, response.try_get_i32()?);
        if granted_ms <= 0 {
            // Keep the last zxid, so that a client that was idle never reads older data than before.
            return match std::mem::take(&mut client.session.id) {
                0 => Err(OpError::Failed("the server grants no session".into())),
                _ => Ok(None),
            };
        }
        client.timeout = Duration::from_millis(granted_ms as u64);
        client.session.id = response.try_get_i64()?;
        client.session.password = text(&mut response)?;
        Ok(Some(client))
    }

    /// Adds a `digest` identity to this connection. The server accepts any password: only ACLs reveal a wrong one.
    pub async fn authenticate(&mut self, login: &Login) -> Result<(), OpError> {
        let mut out = [AUTH_XID, AUTH, 0].map(i32::to_be_bytes).concat();
        put_text(&mut out, b"digest");
        let identity = format!("{}:{}", login.user_or(""), login.password_or(""));
        put_text(&mut out, identity.as_bytes());
        let mut response = self.request(&out).await?;
        // Skip the zxid.
        take_bytes(&mut response, 8)?;
        match response.try_get_i32()? {
            0 => Ok(()),
            code => Err(classify_error(code)),
        }
    }

    /// Whether a request can be sent. A session that may be about to expire is pinged first, because a request that
    /// races with the expiry would be indeterminate.
    pub async fn is_open(&mut self) -> bool {
        let is_fresh = self.last_request.elapsed() < self.timeout / 2;
        self.wire.is_idle() && (is_fresh || self.ping().await.is_ok_and(|code| code == 0))
    }

    /// Sends a ping and returns the error code of the response.
    async fn ping(&mut self) -> Result<i32, OpError> {
        let request = [PING_XID, PING].map(i32::to_be_bytes).concat();
        let mut response = self.request(&request).await?;
        // Skip the zxid.
        take_bytes(&mut response, 8)?;
        Ok(response.try_get_i32()?)
    }

    /// Sends a request that begins with its xid, and returns what follows the same xid in the response.
    async fn request(&mut self, request: &[u8]) -> Result<Bytes, OpError> {
        let mut response = self.exchange(request).await?;
        match take_bytes(&mut response, 4)? == request[..4] {
            true => Ok(response),
            false => Err(protocol_error("ZooKeeper", &response)),
        }
    }

    async fn exchange(&mut self, request: &[u8]) -> Result<Bytes, OpError> {
        let mut out = Vec::new();
        put_text(&mut out, request);
        self.last_request = Instant::now();
        self.wire.send(&out).await?;
        let length = self.wire.read_exact(4).await?.get_u32();
        Ok(self.wire.read_exact(length as usize).await?)
    }

    /// Sends a request. Returns `None` if it is rejected with a code in [`REJECTION_CODES`].
    async fn call(
        &mut self,
        opcode: i32,
        path: &str,
        rest: &[u8],
    ) -> Result<Option<Bytes>, OpError> {
        self.last_xid = self.last_xid % i32::MAX + 1;
        let mut out = Vec::new();
        out.put_i32(self.last_xid);
        out.put_i32(opcode);
        put_text(&mut out, path.as_bytes());
        out.put_slice(rest);
        let mut response = self.request(&out).await?;
        self.session.zxid = self.session.zxid.max(response.try_get_i64()?);
        match response.try_get_i32()? {
            0 => Ok(Some(response)),
            code if REJECTION_CODES.contains(&code) => Ok(None),
            code => Err(classify_error(code)),
        }
    }

    /// Creates a znode and returns its path; `None` if it already exists or its parent does not.
    pub async fn create(
        &mut self,
        path: &str,
        data: &str,
        mode: CreateMode,
    ) -> Result<Option<Bytes>, OpError> {
        let mut rest = Vec::new();
        put_text(&mut rest, data.as_bytes());
        rest.put_i32(1);
        rest.put_i32(ALL_PERMISSIONS);
        put_text(&mut rest, b"world");
        put_text(&mut rest, b"anyone");
        rest.put_i32(mode as i32);
        self.call(CREATE, path, &rest)
            .await?
            .as_mut()
            .map(text)
            .transpose()
    }

    /// Deletes a znode. Returns whether it existed.
    pub async fn delete(&mut self, path: &str) -> Result<bool, OpError> {
        Ok(self
            .call(DELETE, path, &ANY_VERSION.to_be_bytes())
            .await?
            .is_some())
    }

    /// Sets a znode's data. Returns whether it existed with this version.
    pub async fn set(&mut self, path: &str, data: &str, version: i32) -> Result<bool, OpError> {
        let mut rest = Vec::new();
        put_text(&mut rest, data.as_bytes());
        rest.put_i32(version);
        Ok(self.call(SET_DATA, path, &rest).await?.is_some())
    }

    pub async fn get(&mut self, path: &str) -> Result<Option<Znode>, OpError> {
        let Some(mut response) = self.call(GET_DATA, path, &[0]).await? else {
            return Ok(None);
        };
        let (data, created) = (text(&mut response)?, response.try_get_i64()?);
        // Skip `mzxid`, `ctime` and `mtime`.
        take_bytes(&mut response, 24)?;
        let version = response.try_get_i32()?;
        // Skip `cversion` and `aversion`.
        take_bytes(&mut response, 8)?;
        let owner = response.try_get_i64()?;
        Ok(Some(Znode {
            data,
            created,
            version,
            owner,
        }))
    }

    /// Returns the names of a znode's children, unordered.
    pub async fn children(&mut self, path: &str) -> Result<Vec<Bytes>, OpError> {
        let Some(mut response) = self.call(GET_CHILDREN, path, &[0]).await? else {
            return Ok(Vec::new());
        };
        (0..response.try_get_i32()?)
            .map(|_| text(&mut response))
            .collect()
    }

    /// Waits until the server has caught up with its leader.
    pub async fn sync(&mut self) -> Result<(), OpError> {
        self.call(SYNC, "/", &[]).await.map(drop)
    }
}

pub struct Znode {
    pub data: Bytes,
    /// The zxid that created the znode.
    pub created: i64,
    pub version: i32,
    /// Id of the owning session if the znode is ephemeral, otherwise 0.
    pub owner: i64,
}

#[cfg(test)]
mod tests {
    use super::super::stream::played::{with_mock_server, with_recording_server};
    use super::*;

    /// Outcome of a write that gets this error code, and the resulting session id and zxid.
    fn written(code: Option<i32>) -> (Result<bool, OpError>, (i64, i64)) {
        let mut script = Vec::new();
        for numbers in [
            Some(vec![0, 4000, 0, 77, 0]),
            code.map(|code| vec![1, 0, 9, code]),
        ]
        .iter()
        .flatten()
        {
            let bytes: Vec<u8> = numbers
                .iter()
                .flat_map(|number| number.to_be_bytes())
                .collect();
            put_text(&mut script, &bytes);
        }
        let idle = IdleSessions::default();
        let done = with_mock_server(&script, async |wire| {
            let client = ZooKeeperClient::handshake(wire, idle.clone(), Duration::ZERO).await?;
            client.expect("a new session").set("/x", "1", 3).await
        });
        let session = idle.take().remove(0);
        (done, (session.id, session.zxid))
    }

    /// Encodes these integers as one message.
    fn message(numbers: &[i32]) -> Vec<u8> {
        let bytes: Vec<u8> = numbers.iter().flat_map(|n| n.to_be_bytes()).collect();
        let mut message = Vec::new();
        put_text(&mut message, &bytes);
        message
    }

    #[test]
    fn new_session_sends_a_password_of_16_zero_bytes() {
        let (granted, sent) = with_recording_server(&message(&[0, 4000, 0, 77, 0]), async |wire| {
            let client =
                ZooKeeperClient::handshake(wire, IdleSessions::default(), Duration::from_secs(60))
                    .await;
            client.expect("it is granted").expect("it is new").timeout
        });
        assert_eq!(granted, Duration::from_secs(4));
        assert_eq!(sent[..4], 45_i32.to_be_bytes());
        assert_eq!(sent[28..], [&[0, 0, 0, 16][..], &[0; 17]].concat());
    }

    #[test]
    fn expired_session_is_replaced_and_keeps_its_zxid() {
        let idle = IdleSessions::new(RefCell::new(vec![Session {
            id: 77,
            zxid: 9,
            ..Session::default()
        }]));
        let greeted = |script: &[i32]| {
            with_mock_server(&message(script), async |wire| {
                let client = ZooKeeperClient::handshake(wire, idle.clone(), Duration::ZERO)
                    .await
                    .ok()?;
                Some(client.map(|client| (client.session.id, client.session.zxid)))
            })
        };
        assert_eq!(greeted(&[0; 5]), Some(None));
        // Do not retry forever if the server also refuses new sessions.
        assert_eq!(greeted(&[0; 5]), None);
        assert_eq!(greeted(&[0, 4000, 0, 78, 0]), Some(Some((78, 9))));
    }

    #[test]
    fn only_rejections_are_definite_and_sessions_outlive_connections() {
        assert!(matches!(written(Some(0)), (Ok(true), (77, 9))));
        assert!(matches!(written(Some(-103)), (Ok(false), (77, 9))));
        for code in [Some(-4), Some(-7), Some(-112), None] {
            assert!(
                matches!(written(code), (Err(OpError::Indeterminate(_)), (77, _))),
                "{code:?}"
            );
        }
    }
}
