//! Reads the certificates of a process from a directory.

use std::{
    collections::BTreeMap,
    fmt, fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use common::NodeName;
use rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    client::{Resumption, WebPkiServerVerifier},
    crypto::CryptoProvider,
    pki_types::{
        CertificateDer, CertificateRevocationListDer, PrivateKeyDer, UnixTime,
        pem::{self, PemObject},
    },
    server::{NoServerSessionStorage, WebPkiClientVerifier, danger::ClientCertVerifier},
};
use thiserror::Error;

use crate::{
    expiry,
    verifiers::{ClientVerifier, ServerVerifier, node_name},
};

/// The certificate of the CA that signs node certificates. The file may contain several
/// certificates, to allow CA rotation.
pub const CA_FILE: &str = "ca.crt";

/// The certificate of the CA that signs user certificates.
const USERS_CA_FILE: &str = "users-ca.crt";

/// The base name of the certificate and key files with which a program authenticates as a user.
const CLIENT_FILE: &str = "client";

/// The list of revoked certificates.
const REVOKED_FILE: &str = "revoked.crl";

/// The base name of this process's certificate and key files. Files named after the process, such
/// as `broker-101.crt`, take precedence.
const OWN_FILE: &str = "node";

/// The reason why certificates cannot be used.
#[derive(Debug, Error)]
pub enum CertificateError {
    /// A file cannot be read.
    #[error("cannot read {path}: {source}")]
    Read {
        /// The file.
        path: PathBuf,
        /// The operating system error.
        source: io::Error,
    },
    /// The content of a file is invalid.
    #[error("{path}: {problem}")]
    Invalid {
        /// The file.
        path: PathBuf,
        /// The reason.
        problem: String,
    },
}

/// The expiry of a certificate file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateExpiry {
    /// The name of the file.
    pub file: String,
    /// The time at which the first certificate in the file expires, in Unix seconds.
    pub expires_at: u64,
}

/// The contents of the certificate files, by file name. Compared to detect changes.
#[derive(PartialEq, Eq)]
pub(crate) struct CertificateFiles {
    directory: PathBuf,
    /// The name of this process's certificate and key, without extension.
    own: Option<String>,
    contents: BTreeMap<String, Vec<u8>>,
}

/// The certificates in use, and the rustls configurations built from them.
pub(crate) struct Credentials {
    pub(crate) files: CertificateFiles,
    /// `None` for programs that do not accept TLS connections.
    pub(crate) server: Option<Arc<ServerConfig>>,
    pub(crate) client: Arc<ClientConfig>,
    pub(crate) expiries: Vec<CertificateExpiry>,
    nodes: Arc<dyn ClientCertVerifier>,
    users: Option<Arc<dyn ClientCertVerifier>>,
}

/// Omits the keys.
impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("directory", &self.files.directory).finish_non_exhaustive()
    }
}

impl CertificateFiles {
    /// Reads all files. `own` names this process, if it needs its own certificate.
    pub(crate) fn read(directory: &Path, own: Option<&NodeName>) -> Result<Self, CertificateError> {
        let own = own.map(|name| {
            let specific = name.member.to_string();
            let exists = directory.join(format!("{specific}.crt")).exists();
            if exists { specific } else { OWN_FILE.to_owned() }
        });
        let mut files = Self { directory: directory.to_owned(), own, contents: BTreeMap::new() };
        let own_files = files.own.iter().flat_map(|own| [format!("{own}.crt"), format!("{own}.key")]);
        let required = std::iter::once(CA_FILE.to_owned()).chain(own_files).map(|name| (name, true));
        let mut optional = vec![USERS_CA_FILE.to_owned(), REVOKED_FILE.to_owned()];
        if files.own.is_none() {
            optional.extend([format!("{CLIENT_FILE}.crt"), format!("{CLIENT_FILE}.key")]);
        }
        let optional = optional.into_iter().map(|name| (name, false));
        for (name, is_required) in required.chain(optional).collect::<Vec<_>>() {
            match fs::read(directory.join(&name)) {
                Ok(content) => {
                    files.contents.insert(name, content);
                }
                Err(error) if error.kind() == io::ErrorKind::NotFound && !is_required => {}
                Err(source) => return Err(CertificateError::Read { path: directory.join(name), source }),
            }
        }
        Ok(files)
    }

    /// Removes the certificate with which a program logs in as a user.
    pub(crate) fn without_user(mut self) -> Self {
        for extension in ["crt", "key"] {
            self.contents.remove(&format!("{CLIENT_FILE}.{extension}"));
        }
        self
    }

    fn invalid(&self, name: &str, problem: impl fmt::Display) -> CertificateError {
        CertificateError::Invalid { path: self.directory.join(name), problem: problem.to_string() }
    }

    /// Returns all objects of one kind in a PEM file. A missing file has none.
    fn objects<T: PemObject>(&self, name: &str) -> Result<Vec<T>, CertificateError> {
        let content = self.contents.get(name).map(Vec::as_slice).unwrap_or_default();
        let objects: Result<Vec<T>, pem::Error> = T::pem_slice_iter(content).collect();
        objects.map_err(|error| self.invalid(name, error))
    }

    fn certificates(&self, name: &str) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
        let certificates = self.objects(name)?;
        if certificates.is_empty() {
            Err(self.invalid(name, "the file contains no certificate in PEM format"))
        } else {
            Ok(certificates)
        }
    }

    fn roots(&self, name: &str) -> Result<Arc<RootCertStore>, CertificateError> {
        let mut roots = RootCertStore::empty();
        for certificate in self.certificates(name)? {
            roots.add(certificate).map_err(|error| self.invalid(name, error))?;
        }
        Ok(Arc::new(roots))
    }

    fn expiries(&self) -> Vec<CertificateExpiry> {
        let expires_at = |name: &String| {
            let certificates: Vec<CertificateDer<'_>> = self.objects(name).ok()?;
            certificates.iter().filter_map(|certificate| expiry::not_after(certificate)).min()
        };
        let files = self.contents.keys();
        files
            .filter_map(|file| Some(CertificateExpiry { file: file.clone(), expires_at: expires_at(file)? }))
            .collect()
    }
}

impl Credentials {
    /// Validates the files and builds the TLS configurations. `name` names this process, if it
    /// needs its own certificate.
    pub(crate) fn new(files: CertificateFiles, name: Option<&NodeName>) -> Result<Self, CertificateError> {
        // Choose the provider explicitly, since the process-wide default may be a different one.
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let revoked: Vec<CertificateRevocationListDer<'static>> = files.objects(REVOKED_FILE)?;
        let clients = |file: &str| {
            let verifier =
                WebPkiClientVerifier::builder_with_provider(files.roots(file)?, Arc::clone(&provider))
                    .with_crls(revoked.clone())
                    .only_check_end_entity_revocation()
                    .allow_unknown_revocation_status();
            verifier.build().map_err(|error| files.invalid(file, error))
        };
        let nodes = clients(CA_FILE)?;
        let users = files.contents.contains_key(USERS_CA_FILE).then(|| clients(USERS_CA_FILE)).transpose()?;
        let servers =
            WebPkiServerVerifier::builder_with_provider(files.roots(CA_FILE)?, Arc::clone(&provider))
                .with_crls(revoked.clone())
                .only_check_end_entity_revocation()
                .allow_unknown_revocation_status()
                .build()
                .map_err(|error| files.invalid(CA_FILE, error))?;
        let own = match (&files.own, name) {
            (Some(own), Some(name)) => Some(files.own_certificate(own, name, nodes.as_ref())?),
            _ => None,
        };
        let user = if own.is_none() { files.user_certificate()? } else { None };
        let servers = ServerVerifier { servers, cluster_id: name.map(|name| name.cluster_id.clone()) };
        let client = client_config(&provider, servers, own.as_ref().or(user.as_ref()));
        let client = client.map_err(|error| files.invalid(CA_FILE, error))?;
        let server = own
            .map(|own| server_config(&provider, ClientVerifier::new(Arc::clone(&nodes), users.clone()), own));
        let own_file = format!("{}.key", files.own.as_deref().unwrap_or(OWN_FILE));
        let server = server.transpose().map_err(|error| files.invalid(&own_file, error))?;
        let expiries = files.expiries();
        Ok(Self { files, server: server.map(Arc::new), client: Arc::new(client), expiries, nodes, users })
    }

    /// Returns the node that this certificate chain identifies, if the node CA signed it.
    pub(crate) fn identify(&self, certificates: &[CertificateDer<'_>]) -> Option<NodeName> {
        let (own, intermediates) = certificates.split_first()?;
        let name = node_name(own)?;
        self.nodes.verify_client_cert(own, intermediates, UnixTime::now()).ok().map(|_| name)
    }

    /// Whether the revocation list contains a certificate.
    pub(crate) fn have_revoked(&self, certificates: &[CertificateDer<'_>], now: UnixTime) -> bool {
        let Some((own, intermediates)) = certificates.split_first() else { return false };
        std::iter::once(&self.nodes).chain(&self.users).any(|verifier| {
            let verified = verifier.verify_client_cert(own, intermediates, now);
            matches!(verified, Err(rustls::Error::InvalidCertificate(rustls::CertificateError::Revoked)))
        })
    }

    /// Returns the subject of a user's certificate, if the user CA signed it. The subject is
    /// DER-encoded, without the outer sequence.
    pub(crate) fn identify_user(&self, certificates: &[CertificateDer<'_>]) -> Option<Vec<u8>> {
        let (own, intermediates) = certificates.split_first()?;
        self.users.as_ref()?.verify_client_cert(own, intermediates, UnixTime::now()).ok()?;
        let certificate = webpki::EndEntityCert::try_from(own).ok()?;
        Some(certificate.subject().to_vec())
    }
}

/// A certificate chain and its private key.
struct OwnCertificate {
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
}

impl CertificateFiles {
    /// Returns the certificate with which a program logs in, if the directory contains one.
    fn user_certificate(&self) -> Result<Option<OwnCertificate>, CertificateError> {
        let (certificate_file, key_file) = (format!("{CLIENT_FILE}.crt"), format!("{CLIENT_FILE}.key"));
        let Some(key) = self.contents.get(&key_file) else { return Ok(None) };
        let chain = self.certificates(&certificate_file)?;
        let key = PrivateKeyDer::from_pem_slice(key).map_err(|error| self.invalid(&key_file, error))?;
        Ok(Some(OwnCertificate { chain, key }))
    }

    /// Loads and validates this process's certificate, since other nodes would reject an invalid
    /// one.
    fn own_certificate(
        &self,
        own: &str,
        name: &NodeName,
        nodes: &dyn ClientCertVerifier,
    ) -> Result<OwnCertificate, CertificateError> {
        let (certificate_file, key_file) = (format!("{own}.crt"), format!("{own}.key"));
        let chain = self.certificates(&certificate_file)?;
        let invalid = |problem: String| self.invalid(&certificate_file, problem);
        let (certificate, intermediates) = chain.split_first().ok_or_else(|| invalid(String::new()))?;
        match node_name(certificate) {
            Some(found) if found == *name => {}
            Some(found) => return Err(invalid(format!("the certificate belongs to {found}, not to {name}"))),
            None => return Err(invalid(format!("the certificate does not contain the URI {name}"))),
        }
        nodes.verify_client_cert(certificate, intermediates, UnixTime::now()).map_err(|error| {
            invalid(format!("{error}; it must be signed by {CA_FILE} and must not have expired"))
        })?;
        let key = self.contents.get(&key_file).map(Vec::as_slice).unwrap_or_default();
        let key = PrivateKeyDer::from_pem_slice(key).map_err(|error| self.invalid(&key_file, error))?;
        Ok(OwnCertificate { chain, key })
    }
}

fn client_config(
    provider: &Arc<CryptoProvider>,
    servers: ServerVerifier,
    own: Option<&OwnCertificate>,
) -> Result<ClientConfig, rustls::Error> {
    let builder = ClientConfig::builder_with_provider(Arc::clone(provider))
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(servers));
    let mut config = match own {
        Some(own) => builder.with_client_auth_cert(own.chain.clone(), own.key.clone_key())?,
        None => builder.with_no_client_auth(),
    };
    config.resumption = Resumption::disabled();
    Ok(config)
}

fn server_config(
    provider: &Arc<CryptoProvider>,
    clients: ClientVerifier,
    own: OwnCertificate,
) -> Result<ServerConfig, rustls::Error> {
    let mut config = ServerConfig::builder_with_provider(Arc::clone(provider))
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(Arc::new(clients))
        .with_single_cert(own.chain, own.key)?;
    // Disable session resumption, which would skip revalidating the client's certificate.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}
