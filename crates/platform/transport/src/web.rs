//! Connections to servers outside the cluster, such as an identity provider or another cluster.

use std::{fs, io, path::Path, sync::Arc};

use rustls::{
    ClientConfig, ClientConnection, RootCertStore,
    pki_types::{CertificateDer, ServerName, pem::PemObject as _},
};
use tokio::{net::TcpStream, sync::Semaphore};

use crate::{
    certificates::CertificateError,
    file_formats::{self, OwnCertificate},
    session::TlsStream,
    stream::Stream,
    tls::open,
    trust::Authorities,
};

/// Files in which operating systems keep the CAs that they trust. The first one that exists is
/// used.
const SYSTEM_CA_FILES: &[&str] = &[
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// Opens encrypted connections to such servers. It never uses the certificates of this process.
#[derive(Debug, Clone)]
pub struct WebConnector(Arc<ClientConfig>);

impl WebConnector {
    /// Trusts the CAs in `ca_file`. If the file does not exist, trusts the same CAs as browsers.
    ///
    /// # Errors
    /// Returns [`CertificateError`] if the file cannot be read or is invalid.
    pub fn new(ca_file: &Path) -> Result<Self, CertificateError> {
        let invalid = |problem: String| CertificateError::Invalid { path: ca_file.to_owned(), problem };
        let roots = match fs::read(ca_file) {
            Ok(content) => roots(&content).map_err(invalid)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => browser_roots(),
            Err(source) => return Err(CertificateError::Read { path: ca_file.to_owned(), source }),
        };
        Self::with_roots(roots).map_err(|error| invalid(error.to_string()))
    }

    /// Trusts the same CAs as the operating system. If it has none, trusts the same CAs as
    /// browsers.
    ///
    /// # Errors
    /// Returns the error of the TLS library.
    pub fn with_system_roots() -> io::Result<Self> {
        Self::with_roots(system_roots().unwrap_or_else(browser_roots)).map_err(io::Error::other)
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

    /// Connects to `host`:`port`. The caller applies a timeout.
    ///
    /// # Errors
    /// Returns an error if connecting or the TLS handshake fails.
    pub async fn connect(&self, host: &str, port: u16) -> io::Result<Stream> {
        self.encrypt(open(host, port).await?, host).await
    }

    /// Encrypts a connection to `host`, which may go through a proxy. The caller applies a timeout.
    ///
    /// # Errors
    /// Returns the error of the handshake.
    pub async fn encrypt(&self, socket: TcpStream, host: &str) -> io::Result<Stream> {
        let invalid = |error| io::Error::new(io::ErrorKind::InvalidInput, error);
        let name = ServerName::try_from(host.to_owned()).map_err(invalid)?;
        let connection = ClientConnection::new(Arc::clone(&self.0), name).map_err(io::Error::other)?;
        let mut stream = TlsStream::new(socket, connection.into());
        stream.handshake(&Semaphore::new(1)).await?;
        Ok(Stream::Tls(Box::new(stream)))
    }
}

fn browser_roots() -> RootCertStore {
    RootCertStore { roots: webpki_roots::TLS_SERVER_ROOTS.to_vec() }
}

/// Returns the CAs of the operating system, if it has any. Skips those that rustls cannot parse.
fn system_roots() -> Option<RootCertStore> {
    let content = SYSTEM_CA_FILES.iter().find_map(|file| fs::read(file).ok())?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&content).flatten());
    if roots.is_empty() { None } else { Some(roots) }
}

/// Returns the CAs in a file.
fn roots(content: &[u8]) -> Result<RootCertStore, String> {
    Authorities::read(content, Arc::default()).map(|authorities| authorities.roots)
}
