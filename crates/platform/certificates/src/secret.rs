//! Creates and renews the contents of Kubernetes Secrets. Keys never reach a disk.

use std::{collections::BTreeMap, path::Path, time::Duration};

use access::distinguished_name::format_parts;
use common::CertificateName;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject as _};
use webpki::{EndEntityCert, KeyUsage};

use crate::{
    CertificateAuthority, CertificateError, SECRET_NAME,
    authority::{AuthorityKind, NODES, USERS},
};

/// A certificate is renewed when less than its validity period divided by this number remains.
const RENEWAL_DIVISOR: u32 = 6;

/// The files of a Secret, by name.
pub type SecretFiles = BTreeMap<String, Vec<u8>>;

/// The owner of a certificate.
#[derive(Debug, Clone)]
pub enum Subject {
    /// A process or a role, with the names and addresses at which clients reach it.
    Node { name: CertificateName, hosts: Vec<String> },
    /// A user, without `User:`.
    User(String),
}

/// The CA of the nodes and that of the users.
pub struct Authorities {
    nodes: CertificateAuthority,
    users: CertificateAuthority,
}

impl Authorities {
    /// Creates both CAs with new keys.
    ///
    /// # Errors
    /// Returns an error if `valid_for` ends too far in the future.
    pub fn create(valid_for: Duration) -> Result<Self, CertificateError> {
        let create = |kind| CertificateAuthority::create_kind(kind, valid_for);
        Ok(Self { nodes: create(NODES)?, users: create(USERS)? })
    }

    /// Reads the result of [`Authorities::to_files`]. `secret` names their origin in errors.
    ///
    /// # Errors
    /// Returns an error if a file is missing or invalid.
    pub fn from_files(secret: &str, files: &SecretFiles) -> Result<Self, CertificateError> {
        let text = |name: &str| {
            let content = files.get(name).and_then(|content| std::str::from_utf8(content).ok());
            content.ok_or_else(|| CertificateError::Content {
                path: Path::new(secret).join(name),
                problem: "the file is missing or is not in PEM format".to_owned(),
            })
        };
        let read = |kind: AuthorityKind| {
            let certificate = text(kind.certificate)?.to_owned();
            CertificateAuthority::from_pem(kind, certificate, text(kind.key)?, Path::new(secret))
        };
        Ok(Self { nodes: read(NODES)?, users: read(USERS)? })
    }

    /// Returns the certificates and the private keys.
    pub fn to_files(&self) -> SecretFiles {
        let files = self.both().into_iter().flat_map(|(kind, authority)| {
            let certificate = authority.certificate().to_owned();
            [(kind.certificate, certificate), (kind.key, authority.issuer.key().serialize_pem())]
        });
        files.map(|(name, text)| (name.to_owned(), text.into_bytes())).collect()
    }

    fn both(&self) -> [(AuthorityKind, &CertificateAuthority); 2] {
        [(NODES, &self.nodes), (USERS, &self.users)]
    }

    /// Whether the files of a Secret trust these CAs. Otherwise, they belong to another cluster or
    /// to another tool.
    pub fn are_trusted_by(&self, files: &SecretFiles) -> bool {
        self.both().into_iter().all(|(kind, authority)| {
            let trusted = files.get(kind.certificate).map(|pem| parse(pem)).unwrap_or_default();
            parse(authority.certificate().as_bytes()).iter().all(|own| trusted.contains(own))
        })
    }

    /// Whether `files` has a certificate for `subject` that one of these CAs has signed, with all
    /// hosts, and with at least a sixth of `valid_for` left.
    pub fn is_current(&self, subject: &Subject, files: &SecretFiles, valid_for: Duration) -> bool {
        let Some(pem) = files.get(&format!("{SECRET_NAME}.crt")) else { return false };
        let chain = parse(pem);
        let Some(Ok(certificate)) = chain.first().map(EndEntityCert::try_from) else { return false };
        let (authority, has_names) = match subject {
            Subject::Node { name, hosts } => {
                let has_uri = name_in(pem).as_ref() == Some(name);
                (&self.nodes, has_uri && hosts.iter().all(|host| has_host(&certificate, host)))
            }
            Subject::User(user) => {
                (&self.users, format_parts(certificate.subject()) == Some(format!("CN={user}")))
            }
        };
        let roots = parse(authority.certificate().as_bytes());
        let anchors: Vec<_> =
            roots.iter().filter_map(|it| webpki::anchor_from_trusted_cert(it).ok()).collect();
        let algorithms = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms.all;
        let now = Duration::from_secs(UnixTime::now().as_secs());
        let until = UnixTime::since_unix_epoch(now.saturating_add(valid_for / RENEWAL_DIVISOR));
        let usage = KeyUsage::client_auth();
        has_names && certificate.verify_for_usage(algorithms, &anchors, &[], until, usage, None, None).is_ok()
    }

    /// Replaces the certificate and the key in `files`, and adds missing CAs. Other files, such as
    /// a revocation list, remain.
    ///
    /// # Errors
    /// Returns an error if a name is invalid.
    pub fn issue(
        &self,
        subject: &Subject,
        files: &mut SecretFiles,
        valid_for: Duration,
    ) -> Result<(), CertificateError> {
        let issued = match subject {
            Subject::Node { name, hosts } => self.nodes.issue(name.clone(), hosts, valid_for)?,
            Subject::User(user) => self.users.issue_user(user, valid_for)?,
        };
        files.insert(format!("{SECRET_NAME}.crt"), issued.certificate.into_bytes());
        files.insert(format!("{SECRET_NAME}.key"), issued.key.into_bytes());
        for (kind, authority) in self.both() {
            files.entry(kind.certificate.to_owned()).or_insert_with(|| authority.certificate().into());
        }
        Ok(())
    }
}

/// Returns the process or role that the first certificate in `pem` names. It is not verified.
pub fn name_in(pem: &[u8]) -> Option<CertificateName> {
    let chain = parse(pem);
    EndEntityCert::try_from(chain.first()?).ok()?.valid_uri_names().find_map(|uri| uri.parse().ok())
}

fn parse(pem: &[u8]) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem).map_while(Result::ok).collect()
}

/// `host` is an address, a name, or a name with a wildcard.
fn has_host(certificate: &EndEntityCert<'_>, host: &str) -> bool {
    match ServerName::try_from(host) {
        Ok(name) => certificate.verify_is_valid_for_subject_name(&name).is_ok(),
        Err(_) => certificate.valid_dns_names().any(|name| name == host),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DAY;

    fn brokers(uri: &str, hosts: &[&str]) -> Subject {
        Subject::Node { name: uri.parse().unwrap(), hosts: hosts.iter().map(|&it| it.to_owned()).collect() }
    }

    fn issued(authorities: &Authorities, subject: &Subject, valid_for: Duration) -> SecretFiles {
        let mut files = SecretFiles::new();
        authorities.issue(subject, &mut files, valid_for).unwrap();
        files
    }

    #[test]
    fn a_certificate_is_renewed_for_a_new_name_or_before_it_expires() {
        let authorities = Authorities::create(3650 * DAY).unwrap();
        let year = 365 * DAY;
        let subject = brokers("dmq://a/broker/*", &["*.dmq.svc", "dmq", "10.0.0.1"]);
        let files = issued(&authorities, &subject, year);
        assert!(authorities.is_current(&subject, &files, year));
        for other in [
            brokers("dmq://b/broker/*", &["dmq"]),
            brokers("dmq://a/metadata/*", &["dmq"]),
            brokers("dmq://a/broker/*", &["*.other.svc"]),
            brokers("dmq://a/broker/*", &["kafka.example.com"]),
            brokers("dmq://a/broker/*", &["10.0.0.2"]),
            Subject::User("admin".to_owned()),
        ] {
            assert!(!authorities.is_current(&other, &files, year), "{other:?}");
        }
        let admin = Subject::User("admin".to_owned());
        assert!(authorities.is_current(&admin, &issued(&authorities, &admin, 62 * DAY), year));
        assert!(!authorities.is_current(&admin, &issued(&authorities, &admin, 60 * DAY), year));
    }

    #[test]
    fn stored_authorities_recognize_only_their_own_secrets() {
        let created = Authorities::create(DAY).unwrap();
        let other = Authorities::create(DAY).unwrap();
        let stored = Authorities::from_files("dmq-ca", &created.to_files()).unwrap();
        let subject = brokers("dmq://a/broker/*", &["dmq"]);
        let files = issued(&created, &subject, DAY);
        assert!(files.keys().eq(["ca.crt", "tls.crt", "tls.key", "users-ca.crt"]));
        assert!(stored.are_trusted_by(&files) && stored.is_current(&subject, &files, DAY));
        assert!(!other.are_trusted_by(&files) && !other.is_current(&subject, &files, DAY));
        let error = Authorities::from_files("dmq-ca", &files).err().unwrap().to_string();
        assert!(error.starts_with("dmq-ca/ca.key: the file is missing"), "{error}");
    }
}
