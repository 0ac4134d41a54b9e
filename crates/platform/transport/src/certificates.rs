//! Reads the certificates of a process from a directory.

use std::{
    collections::BTreeMap,
    fmt, fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use common::{CertificateName, ListenerName, NodeName};
use rustls::{
    ClientConfig, ServerConfig,
    client::Resumption,
    crypto::aws_lc_rs::default_provider,
    pki_types::{CertificateDer, UnixTime},
    server::NoServerSessionStorage,
};
use settings::services_json::ListenerEntry;
use thiserror::Error;
use webpki::KeyUsage;

use crate::{
    file_formats::{self, OwnCertificate},
    trust::{Authorities, ChainError, Revocations},
    verifiers::{ClientVerifier, ServerVerifier, node_name},
    x509::{self, CertificateFields},
};

/// The certificate of the CA that signs node certificates. The file may contain several
/// certificates, to allow CA rotation.
pub const CA_FILE: &str = "ca.crt";

const USERS_CA_FILE: &str = "users-ca.crt";

/// The base name of the certificate and key files with which a program authenticates as a user.
const CLIENT_FILE: &str = "client";

const REVOKED_FILE: &str = "revoked.crl";

/// The base name of this process's certificate and key files. Files named after the process, such
/// as `broker-101.crt`, take precedence.
const OWN_FILE: &str = "node";

/// The base name of the certificate and key in a Kubernetes Secret. It is used if the directory has
/// none of the other names.
const SECRET_FILE: &str = "tls";

/// The extensions of a certificate, its key, and the password of an encrypted key.
const IDENTITY_EXTENSIONS: [&str; 3] = ["crt", "key", "password"];

/// The extensions of the stores that users may provide instead of a certificate.
const STORE_EXTENSIONS: [&str; 3] = ["p12", "pfx", "jks"];

/// The reason why certificates cannot be used.
#[derive(Debug, Error)]
pub enum CertificateError {
    #[error("cannot read {path}: {source}")]
    Read { path: PathBuf, source: io::Error },
    /// The content of a file is invalid.
    #[error("{path}: {problem}")]
    Invalid { path: PathBuf, problem: String },
}

/// The expiry of a certificate file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateExpiry {
    pub file: String,
    /// The time at which the first certificate in the file expires, in Unix seconds.
    pub expires_at: u64,
}

/// The contents of the certificate files, by file name. Compared to detect changes.
#[derive(PartialEq, Eq)]
pub(crate) struct CertificateFiles {
    directory: PathBuf,
    /// The name of this process's certificate and key, without extension. They are optional for a
    /// client.
    own: String,
    contents: BTreeMap<String, Vec<u8>>,
}

/// The certificates in use, and the rustls configurations built from them.
pub(crate) struct Credentials {
    pub(crate) files: CertificateFiles,
    /// `None` for programs that do not accept TLS connections.
    pub(crate) server: Option<Arc<ServerConfig>>,
    pub(crate) client: Arc<ClientConfig>,
    pub(crate) expiries: Vec<CertificateExpiry>,
    /// Replaces `server` for the Kafka listeners that only clients use.
    pub(crate) listeners: BTreeMap<ListenerName, Arc<ServerConfig>>,
    clients: Arc<ClientVerifier>,
}

/// Omits the keys.
impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("directory", &self.files.directory).finish_non_exhaustive()
    }
}

impl CertificateFiles {
    /// Reads all files. `own` names this process, if it needs its own certificate.
    pub(crate) fn read(
        directory: &Path,
        own: Option<&NodeName>,
        listeners: &[ListenerEntry],
    ) -> Result<Self, CertificateError> {
        let base = own_base_name(directory, own);
        let mut files =
            Self { directory: directory.to_owned(), own: base.clone(), contents: BTreeMap::new() };
        files.add(CA_FILE, true)?;
        files.add(USERS_CA_FILE, false)?;
        files.add(REVOKED_FILE, false)?;
        let of_listeners = listeners.iter().filter_map(|listener| listener.certificate.as_deref());
        for base in std::iter::once(base.as_str()).chain(of_listeners) {
            for extension in IDENTITY_EXTENSIONS {
                files.add(&format!("{base}.{extension}"), own.is_some() && extension != "password")?;
            }
        }
        // A command in the container of a server must not gain the permissions of a node.
        let is_foreign = own.is_none() && base == SECRET_FILE && files.has_node_certificate();
        Ok(if is_foreign { files.without_user() } else { files })
    }

    fn has_node_certificate(&self) -> bool {
        let chain = self.decode(&format!("{}.crt", self.own), file_formats::certificates);
        chain.is_ok_and(|chain| chain.first().and_then(node_name).is_some())
    }

    fn add(&mut self, name: &str, is_required: bool) -> Result<(), CertificateError> {
        let path = self.directory.join(name);
        match fs::read(&path) {
            Ok(content) => {
                self.contents.insert(name.to_owned(), content);
                Ok(())
            }
            Err(source) if source.kind() != io::ErrorKind::NotFound => {
                Err(CertificateError::Read { path, source })
            }
            Err(_) if !is_required => Ok(()),
            Err(source) => {
                let store = STORE_EXTENSIONS.iter().find_map(|extension| {
                    let path = path.with_extension(extension);
                    let problem = file_formats::check_not_container(&fs::read(&path).ok()?).err()?;
                    Some(CertificateError::Invalid {
                        path,
                        problem: format!("{name} is missing, and {problem}"),
                    })
                });
                Err(store.unwrap_or(CertificateError::Read { path, source }))
            }
        }
    }

    /// Removes the certificate with which a program logs in as a user.
    pub(crate) fn without_user(mut self) -> Self {
        for extension in IDENTITY_EXTENSIONS {
            self.contents.remove(&format!("{}.{extension}", self.own));
        }
        self
    }

    fn invalid(&self, name: &str, problem: impl fmt::Display) -> CertificateError {
        CertificateError::Invalid { path: self.directory.join(name), problem: problem.to_string() }
    }

    /// Decodes a file, and adds its path to errors. A missing file counts as empty.
    fn decode<T>(
        &self,
        name: &str,
        decode: impl FnOnce(&[u8]) -> Result<T, String>,
    ) -> Result<T, CertificateError> {
        let content = self.contents.get(name).map(Vec::as_slice).unwrap_or_default();
        decode(content).map_err(|problem| self.invalid(name, problem))
    }

    fn expiries(&self) -> Vec<CertificateExpiry> {
        let expires_at = |name: &String| {
            let certificates = self.decode(name, file_formats::certificates).ok()?;
            certificates.iter().filter_map(|certificate| x509::not_after(certificate)).min()
        };
        let files = self.contents.keys().filter(|file| file.ends_with(".crt"));
        files
            .filter_map(|file| Some(CertificateExpiry { file: file.clone(), expires_at: expires_at(file)? }))
            .collect()
    }

    /// Returns the certificate and the key in the files with this base name.
    fn identity(&self, base: &str) -> Result<OwnCertificate, CertificateError> {
        let [certificate_file, key_file, password_file] =
            IDENTITY_EXTENSIONS.map(|it| format!("{base}.{it}"));
        let chain = self.decode(&certificate_file, file_formats::certificates)?;
        let password = self.contents.get(&password_file);
        let first_line = password.and_then(|text| text.split(|byte| matches!(byte, b'\r' | b'\n')).next());
        let source = format!("the file {password_file}");
        let key = self.decode(&key_file, |content| file_formats::key(content, first_line, &source))?;
        OwnCertificate::new(chain, key).ok_or_else(|| {
            let remedy = "use the key with which the certificate was requested";
            self.invalid(&key_file, format!("the key does not belong to {certificate_file}; {remedy}"))
        })
    }

    /// Loads and validates this process's certificate, since other nodes would reject an invalid
    /// one.
    fn node_identity(
        &self,
        base: &str,
        name: &NodeName,
        nodes: &Authorities,
    ) -> Result<OwnCertificate, CertificateError> {
        let own = self.identity(base)?;
        let invalid = |problem: String| self.invalid(&format!("{base}.crt"), problem);
        let (certificate, intermediates) = own.chain().split_first().ok_or_else(|| invalid(String::new()))?;
        if let Err(error @ webpki::Error::UnsupportedCriticalExtension) =
            webpki::EndEntityCert::try_from(certificate)
        {
            return Err(invalid(ChainError(error).to_string()));
        }
        match node_name(certificate) {
            Some(found) if found.includes(name) => {}
            Some(found) => return Err(invalid(format!("the certificate belongs to {found}, not to {name}"))),
            None => {
                return Err(invalid(format!(
                    "the certificate does not contain the URI {name}; add it as a subject alternative name. For \
                     a certificate of a public CA, set `certificate` of a Kafka listener"
                )));
            }
        }
        for usage in [KeyUsage::client_auth(), KeyUsage::server_auth()] {
            let verified = nodes.verify(certificate, intermediates, usage, UnixTime::now());
            verified.map_err(|error| invalid(error.to_string()))?;
        }
        Ok(own)
    }
}

/// Selects the certificate of a server with this name, or of a client. If none exists, the result
/// is the name that errors report.
fn own_base_name(directory: &Path, name: Option<&NodeName>) -> String {
    let exists = |base: &str, extension: &str| directory.join(format!("{base}.{extension}")).exists();
    let specific = name.map(|name| name.member.to_string());
    let general = if name.is_some() { OWN_FILE } else { CLIENT_FILE };
    let candidates = || specific.as_deref().into_iter().chain([general, SECRET_FILE]);
    let store = || candidates().find(|base| STORE_EXTENSIONS.iter().any(|it| exists(base, it)));
    // An error about a missing file names the one that `dmq cert` writes.
    let usual = specific.as_deref().unwrap_or(general);
    candidates().find(|base| exists(base, "crt")).or_else(store).unwrap_or(usual).to_owned()
}

impl Credentials {
    /// Validates the files and builds the TLS configurations. `name` names this process, if it
    /// needs its own certificate.
    pub(crate) fn new(
        files: CertificateFiles,
        name: Option<&NodeName>,
        kafka_listeners: &[ListenerEntry],
    ) -> Result<Self, CertificateError> {
        let revoked = Arc::new(files.decode(REVOKED_FILE, Revocations::read)?);
        let authorities =
            |file| files.decode(file, |content| Authorities::read(content, Arc::clone(&revoked)));
        let nodes = Arc::new(authorities(CA_FILE)?);
        let users =
            files.contents.contains_key(USERS_CA_FILE).then(|| authorities(USERS_CA_FILE)).transpose()?;
        let clients = Arc::new(ClientVerifier::new(Arc::clone(&nodes), users));
        let own = match name {
            Some(name) => Some(files.node_identity(&files.own, name, &nodes)?),
            None if files.contents.contains_key(&format!("{}.key", files.own)) => {
                Some(files.identity(&files.own)?)
            }
            None => None,
        };
        let unusable = |error| files.invalid("", error);
        let servers = ServerVerifier { nodes, cluster_id: name.map(|name| name.cluster_id.clone()) };
        let client = client_config(servers, own.as_ref()).map_err(unusable)?;
        let mut server = None;
        let mut listeners = BTreeMap::new();
        if let Some(own) = own.filter(|_| name.is_some()) {
            server = Some(server_config(Some(&clients), &own).map_err(unusable)?);
            // Other brokers use the first listener.
            for listener in kafka_listeners.iter().skip(1) {
                let separate =
                    listener.certificate.as_deref().map(|base| files.identity(base)).transpose()?;
                // As in Kafka, clients that must log in are not asked for a certificate.
                let clients = (!listener.protocol.requires_login()).then_some(&clients);
                let config = server_config(clients, separate.as_ref().unwrap_or(&own)).map_err(unusable)?;
                listeners.insert(listener.name.clone(), config);
            }
        }
        let expiries = files.expiries();
        Ok(Self { files, server, client, expiries, listeners, clients })
    }

    /// Whether the handshake has ignored this chain, because it belongs to an unrelated CA.
    pub(crate) fn is_unrelated(&self, certificates: &[CertificateDer<'_>]) -> bool {
        certificates
            .split_first()
            .is_some_and(|(own, intermediates)| self.clients.is_unrelated(own, intermediates))
    }

    /// Returns the node that this certificate chain identifies, if the node CA signed it.
    pub(crate) fn identify(&self, certificates: &[CertificateDer<'_>]) -> Option<CertificateName> {
        let (own, intermediates) = certificates.split_first()?;
        let name = node_name(own)?;
        self.clients.nodes.verify(own, intermediates, KeyUsage::client_auth(), UnixTime::now()).ok()?;
        Some(name)
    }

    /// Whether a certificate or one of its issuers is revoked.
    pub(crate) fn have_revoked(&self, certificates: &[CertificateDer<'_>], now: UnixTime) -> bool {
        let Some((own, intermediates)) = certificates.split_first() else { return false };
        self.clients.authorities().any(|authorities| {
            let verified = authorities.verify(own, intermediates, KeyUsage::client_auth(), now);
            matches!(verified, Err(ChainError(webpki::Error::CertRevoked)))
        })
    }

    /// Returns the subject of a user's certificate, if the user CA signed it. The subject is
    /// DER-encoded, without the outer sequence.
    pub(crate) fn identify_user(&self, certificates: &[CertificateDer<'_>]) -> Option<Vec<u8>> {
        let (own, intermediates) = certificates.split_first()?;
        self.clients
            .users
            .as_ref()?
            .verify(own, intermediates, KeyUsage::client_auth(), UnixTime::now())
            .ok()?;
        Some(CertificateFields::read(own)?.subject.to_vec())
    }
}

fn client_config(
    servers: ServerVerifier,
    own: Option<&OwnCertificate>,
) -> Result<Arc<ClientConfig>, rustls::Error> {
    // Choose the provider explicitly, since the process-wide default may be a different one.
    let builder = ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(servers));
    let mut config = match own {
        Some(own) => builder.with_client_cert_resolver(own.resolver()),
        None => builder.with_no_client_auth(),
    };
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}

fn server_config(
    clients: Option<&Arc<ClientVerifier>>,
    own: &OwnCertificate,
) -> Result<Arc<ServerConfig>, rustls::Error> {
    let builder = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()?;
    let builder = match clients {
        Some(clients) => builder.with_client_cert_verifier(Arc::<ClientVerifier>::clone(clients)),
        None => builder.with_no_client_auth(),
    };
    let mut config = builder.with_cert_resolver(own.resolver());
    // Disable session resumption, which would skip revalidating the client's certificate.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}
