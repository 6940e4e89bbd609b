//! The TLS settings of a client process: trusted certificates, the expected name, and the client certificate.

use std::io;
use std::sync::{Arc, OnceLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    ClientConfig, ClientConnection, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

use crate::clients::login::{TLS_REFUSED, variable};

/// Turns TLS on if it is `1`. Each of the other variables does so too.
pub const ENABLE_ENV: &str = "PAXOSCTL_TLS";
pub const CA_ENV: &str = "PAXOSCTL_TLS_CA";
pub const CERT_ENV: &str = "PAXOSCTL_TLS_CERT";
pub const KEY_ENV: &str = "PAXOSCTL_TLS_KEY";
pub const SERVER_NAME_ENV: &str = "PAXOSCTL_TLS_SERVER_NAME";

static CONFIG: OnceLock<TlsConfig> = OnceLock::new();

pub struct TlsConfig {
    client: Arc<ClientConfig>,
    server_name: Option<ServerName<'static>>,
}

/// Loads this process's settings from its environment.
///
/// # Errors
/// A file cannot be used, or the server name is invalid.
pub fn configure() -> Result<(), String> {
    let settings = [CA_ENV, CERT_ENV, KEY_ENV, SERVER_NAME_ENV].map(variable);
    if variable(ENABLE_ENV).is_some_and(|it| it != "0") || settings.iter().any(Option::is_some) {
        let config = TlsConfig::load(settings).map_err(|why| format!("{TLS_REFUSED}{why}"))?;
        CONFIG.get_or_init(|| config);
    }
    Ok(())
}

/// The settings that [`configure`] loaded, or `None` for plain TCP.
pub fn configured() -> Option<&'static TlsConfig> {
    CONFIG.get()
}

impl TlsConfig {
    #[allow(
        deprecated,
        reason = "ring lacks post-quantum key exchange; the other provider takes far longer to build"
    )]
    fn load([ca, cert, key, server_name]: [Option<String>; 4]) -> Result<TlsConfig, String> {
        let provider = Arc::new(crypto::ring::default_provider());
        let trusted = match &ca {
            Some(path) => certificates(path)?,
            None => rustls_native_certs::load_native_certs().certs,
        };
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted.iter().cloned());
        let verifier = Verifier {
            roots,
            trusted,
            checks_name: server_name.is_some() || ca.is_none(),
            algorithms: provider.signature_verification_algorithms,
        };
        let builder = ClientConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let client = match (cert, key) {
            (None, None) => builder.with_no_client_auth(),
            (None, Some(_)) => return Err("a client key needs a client certificate".into()),
            (Some(cert), key) => {
                let path = key.as_ref().unwrap_or(&cert);
                let unusable = |why: &dyn std::fmt::Display| {
                    format!("cannot read an unencrypted PEM private key from {path}: {why}")
                };
                let key = PrivateKeyDer::from_pem_file(path).map_err(|why| unusable(&why))?;
                let key = provider.key_provider.load_private_key(key);
                let key = key.map_err(|why| unusable(&why))?;
                let pair = CertifiedKey::new(certificates(&cert)?, key);
                // Other errors only mean that rustls cannot parse the certificate, which the server may accept.
                if pair.keys_match() == Err(rustls::InconsistentKeys::KeyMismatch.into()) {
                    return Err(format!("{path} is not the key of {cert}"));
                }
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(pair)))
            }
        };
        Ok(TlsConfig {
            client: Arc::new(client),
            server_name: server_name.as_deref().map(parse_name).transpose()?,
        })
    }

    /// The same settings, with HTTP/2 requested by ALPN.
    pub fn for_http2(&self) -> TlsConfig {
        let mut client = ClientConfig::clone(&self.client);
        client.alpn_protocols = vec![b"h2".to_vec()];
        TlsConfig {
            client: Arc::new(client),
            server_name: self.server_name.clone(),
        }
    }

    pub(super) fn connection(&self, host: &str) -> io::Result<ClientConnection> {
        let name = match &self.server_name {
            Some(name) => name.clone(),
            None => parse_name(host.trim_matches(['[', ']'])).map_err(io::Error::other)?,
        };
        ClientConnection::new(self.client.clone(), name).map_err(io::Error::other)
    }
}

fn parse_name(name: &str) -> Result<ServerName<'static>, String> {
    ServerName::try_from(name.to_owned())
        .map_err(|_| format!("`{name}` is not a valid server name"))
}

fn certificates(path: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
    match all {
        Ok(all) if all.is_empty() => Err(format!("{path} contains no PEM certificate")),
        all => all.map_err(|error| format!("cannot read {path}: {error}")),
    }
}

/// Verifies a server's certificate chain, and optionally its name.
///
/// It differs from the default verifier in two ways. With a private CA the name is checked only on request, as in
/// PostgreSQL's `verify-ca`: paxosctl assigns the servers' addresses, so existing certificates do not list them. And a
/// certificate that is itself in the CA file is trusted, although `openssl req -x509` marks it as a CA.
#[derive(Debug)]
struct Verifier {
    roots: RootCertStore,
    trusted: Vec<CertificateDer<'static>>,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        if !self.trusted.iter().any(|it| it[..] == certificate[..]) {
            let (roots, algorithms) = (&self.roots, self.algorithms.all);
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                roots,
                intermediates,
                now,
                algorithms,
            )?;
        }
        if self.checks_name {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
