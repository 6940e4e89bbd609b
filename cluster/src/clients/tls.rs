//! TLS over a TCP connection, for all built-in clients.

mod config;

use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};

use bytes::BytesMut;
use rustls::{AlertDescription, CertificateError, ClientConnection, Error, InvalidMessage};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::login::TLS_REFUSED;
pub use config::{CA_ENV, CERT_ENV, ENABLE_ENV, KEY_ENV, SERVER_NAME_ENV};
pub(super) use config::{TlsConfig, configure, configured};

/// The TLS state of one connection.
#[derive(Debug)]
pub(super) struct TlsSession(ClientConnection);

/// Reads from a non-blocking socket, whatever readiness the runtime has cached for it.
struct SocketReader<'a>(BorrowedFd<'a>);

impl Read for SocketReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        Ok(nix::unistd::read(self.0, buffer)?)
    }
}

impl TlsSession {
    /// Performs the handshake with the server at `host`.
    pub async fn handshake(
        config: &TlsConfig,
        host: &str,
        socket: &mut TcpStream,
        plaintext: &mut BytesMut,
    ) -> io::Result<TlsSession> {
        let mut session = TlsSession(config.connection(host)?);
        session.0.set_buffer_limit(None);
        loop {
            session.flush(socket).await?;
            if !session.0.is_handshaking() {
                return Ok(session);
            }
            let received = session.receive(socket, plaintext).await;
            received.map_err(|error| match error.kind() {
                ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset => {
                    io::Error::other("the server closed the connection during the TLS handshake")
                }
                _ => error,
            })?;
        }
    }

    /// Encrypts and sends all bytes. After an error, any part of them may have reached the server.
    pub async fn send(&mut self, socket: &mut TcpStream, bytes: &[u8]) -> io::Result<()> {
        self.0.writer().write_all(bytes)?;
        self.flush(socket).await
    }

    async fn flush(&mut self, socket: &mut TcpStream) -> io::Result<()> {
        let mut records = Vec::new();
        while self.0.wants_write() {
            self.0.write_tls(&mut records)?;
        }
        socket.write_all(&records).await
    }

    /// Waits for data from the socket and appends its plaintext, of which there may be none.
    pub async fn receive(
        &mut self,
        socket: &TcpStream,
        plaintext: &mut BytesMut,
    ) -> io::Result<()> {
        let read = || self.try_receive(socket, plaintext);
        socket.async_io(tokio::io::Interest::READABLE, read).await
    }

    /// Like [`TlsSession::receive`], but fails with `WouldBlock` instead of waiting.
    pub fn try_receive(&mut self, socket: &TcpStream, plaintext: &mut BytesMut) -> io::Result<()> {
        if self.0.read_tls(&mut SocketReader(socket.as_fd()))? == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let is_handshaking = self.0.is_handshaking();
        let state = self.0.process_new_packets();
        let has_certificate = self.0.peer_certificates().is_some();
        let state = state.map_err(|error| describe(&error, is_handshaking, has_certificate))?;
        let start = plaintext.len();
        plaintext.resize(start + state.plaintext_bytes_to_read(), 0);
        self.0.reader().read_exact(&mut plaintext[start..])
    }

    /// Whether the server has sent `close_notify` or a fatal alert. Nothing more can be read then, although the socket
    /// may stay open.
    pub fn is_closed(&mut self) -> bool {
        let state = self.0.process_new_packets();
        state.map_or(true, |state| state.peer_has_closed())
    }
}

/// Explains a TLS error, and marks it as a refusal if a retry cannot help.
fn describe(error: &Error, is_handshaking: bool, has_server_certificate: bool) -> io::Error {
    use AlertDescription::*;
    let hint = match error {
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "set `tls.ca` to the CA that signed the server's certificate"
        }
        Error::InvalidCertificate(CertificateError::NotValidForNameContext { .. }) => {
            "check `tls.server_name`"
        }
        Error::InvalidCertificate(_) if error.to_string().contains("UnsupportedCertVersion") => {
            "the server needs an X.509 version 3 certificate: give it a subjectAltName"
        }
        Error::InvalidCertificate(_) if error.to_string().contains("CaUsedAsEndEntity") => {
            "the server's certificate is marked as a CA: issue it with basicConstraints=CA:FALSE, or add it to the file `tls.ca`"
        }
        Error::InvalidCertificate(
            CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
        ) => {
            // The error itself is a long list of object identifiers.
            return io::Error::other(format!(
                "{TLS_REFUSED}unsupported signature algorithm in the server's certificate; sign it with SHA-256 or \
                 SHA-384 and an RSA, P-256 or P-384 key, or add it to the file `tls.ca`"
            ));
        }
        Error::AlertReceived(HandshakeFailure) if !has_server_certificate => {
            "the server shares no algorithm with the client: give it an RSA, P-256, P-384 or Ed25519 key (P-521 is not \
             supported), and allow ECDHE with AES-GCM or ChaCha20"
        }
        Error::InvalidCertificate(_) => "check `tls.ca` and the server's certificate",
        // In TLS 1.3 these alerts arrive after the client has finished its handshake.
        Error::AlertReceived(
            BadCertificate
            | CertificateRequired
            | CertificateUnknown
            | UnknownCA
            | AccessDenied
            | UnsupportedCertificate
            | HandshakeFailure,
        ) => "check the client certificate, `tls.cert` and `tls.key`",
        Error::InvalidMessage(InvalidMessage::InvalidContentType) if is_handshaking => {
            "the server does not use TLS on this port"
        }
        Error::PeerIncompatible(_) | Error::AlertReceived(ProtocolVersion) => {
            "the server must support TLS 1.2 or 1.3"
        }
        _ => return io::Error::other(format!("TLS error: {error}")),
    };
    io::Error::other(format!("{TLS_REFUSED}{error}; {hint}"))
}
