//! Connections to servers outside the cluster, such as an identity provider or another cluster.

use std::{fs, io, path::Path, sync::Arc};

use rustls::{
    ClientConfig, ClientConnection, RootCertStore,
    pki_types::{CertificateDer, ServerName},
};
use tokio::sync::Semaphore;

use crate::{
    certificates::CertificateError,
    connector::open,
    file_formats::{self, OwnCertificate},
    session::TlsStream,
    stream::Stream,
    trust::Authorities,
};

/// Opens encrypted connections to such servers. It never uses the certificates of this process.
#[derive(Debug, Clone)]
pub struct WebConnector(Arc<ClientConfig>);

impl WebConnector {
    /// Trusts the CAs in `ca_file`. If the file does not exist, trusts those of the system.
    ///
    /// # Errors
    /// Returns [`CertificateError`] if the file cannot be read or is invalid.
    pub fn new(ca_file: &Path) -> Result<Self, CertificateError> {
        let invalid = |problem: String| CertificateError::Invalid { path: ca_file.to_owned(), problem };
        let roots = match fs::read(ca_file) {
            Ok(content) => roots(&content).map_err(invalid)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => system_roots(),
            Err(source) => return Err(CertificateError::Read { path: ca_file.to_owned(), source }),
        };
        Self::with_roots(roots).map_err(|error| invalid(error.to_string()))
    }

    /// Trusts the [`system_authorities`].
    ///
    /// # Errors
    /// Returns the error of the TLS library.
    pub fn with_system_roots() -> io::Result<Self> {
        Self::with_roots(system_roots()).map_err(io::Error::other)
    }

    /// Trusts only the CAs in `pem`.
    ///
    /// # Errors
    /// Returns the reason unless it has valid certificates. It does not quote the input.
    pub fn with_authorities(pem: &[u8]) -> Result<Self, String> {
        Self::with_roots(roots(pem)?).map_err(|error| error.to_string())
    }

    /// Presents a client certificate to servers that ask for one. `chain` and `key` are in PEM or
    /// DER format. `password` is the value of `ssl.key.password`, for an encrypted key.
    ///
    /// # Errors
    /// Returns the reason if one is invalid, or if they do not match. It does not quote the input.
    pub fn with_identity(mut self, chain: &[u8], key: &[u8], password: Option<&str>) -> Result<Self, String> {
        let chain = file_formats::certificates(chain)?;
        let key = file_formats::key(key, password.map(str::as_bytes), "`ssl.key.password`")?;
        let own = OwnCertificate::new(chain, key)
            .ok_or("the key does not belong to the certificate; use the key with which it was requested")?;
        Arc::make_mut(&mut self.0).client_auth_cert_resolver = own.resolver();
        Ok(self)
    }

    fn with_roots(roots: RootCertStore) -> Result<Self, rustls::Error> {
        // Choose the provider explicitly, since the process-wide default may be a different one.
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        Ok(Self(Arc::new(config)))
    }

    /// Returns the TLS settings, for an HTTP client.
    pub fn tls_config(&self) -> ClientConfig {
        ClientConfig::clone(&self.0)
    }

    /// Connects to `host`:`port`. The caller applies a timeout.
    ///
    /// # Errors
    /// Returns an error if connecting or the TLS handshake fails.
    pub async fn connect(&self, host: &str, port: u16) -> io::Result<Stream> {
        let socket = open(host, port).await?;
        let invalid = |error| io::Error::new(io::ErrorKind::InvalidInput, error);
        let name = ServerName::try_from(host.to_owned()).map_err(invalid)?;
        let connection = ClientConnection::new(Arc::clone(&self.0), name).map_err(io::Error::other)?;
        let mut stream = TlsStream::new(socket, connection.into());
        stream.handshake(&Semaphore::new(1)).await?;
        Ok(Stream::Tls(Box::new(stream)))
    }
}

/// Returns the CAs of the operating system, or those that `SSL_CERT_FILE` and `SSL_CERT_DIR` name.
/// Minimal container images have none, and get those of browsers.
pub fn system_authorities() -> Vec<CertificateDer<'static>> {
    let mut found = rustls_native_certs::load_native_certs().certs;
    found.retain(|certificate| webpki::anchor_from_trusted_cert(certificate).is_ok());
    // A mistyped path must not widen the trust to all public CAs.
    let is_configured = ["SSL_CERT_FILE", "SSL_CERT_DIR"].iter().any(|name| std::env::var_os(name).is_some());
    if found.is_empty() && !is_configured { webpki_root_certs::TLS_SERVER_ROOT_CERTS.to_vec() } else { found }
}

fn system_roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(system_authorities());
    roots
}

/// Returns the CAs in a file.
fn roots(content: &[u8]) -> Result<RootCertStore, String> {
    Authorities::read(content, Arc::default()).map(|authorities| authorities.roots)
}
