//! [`CertificateAuthority`]: a CA, which signs node or user certificates.

use std::{
    fs,
    path::Path,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use access::distinguished_name::format_parts;
use common::CertificateName;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, PublicKeyData as _, SanType, SerialNumber,
};
use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use webpki::EndEntityCert;

use crate::files::{CertificateError, write};

/// The file name of the node CA's certificate.
pub const CA_CERTIFICATE: &str = "ca.crt";

/// The file name of the node CA's private key.
pub const CA_KEY: &str = "ca.key";

/// The file name of the user CA's certificate.
pub const USERS_CA_CERTIFICATE: &str = "users-ca.crt";

/// The file name of the user CA's private key.
const USERS_CA_KEY: &str = "users-ca.key";

/// The name of the certificate and key with which programs on this machine log in.
pub const CLIENT_NAME: &str = "client";

/// The name of the certificate and key in a Kubernetes Secret, and of those of a role.
pub const SECRET_NAME: &str = "tls";

/// A kind of CA.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AuthorityKind {
    /// The prefix of the common name. A new CA's name also includes part of its key, because nodes
    /// look up revocation lists by CA name.
    name: &'static str,
    pub(crate) certificate: &'static str,
    pub(crate) key: &'static str,
}

pub(crate) const NODES: AuthorityKind =
    AuthorityKind { name: "DistributedMQ CA", certificate: CA_CERTIFICATE, key: CA_KEY };

pub(crate) const USERS: AuthorityKind =
    AuthorityKind { name: "DistributedMQ users CA", certificate: USERS_CA_CERTIFICATE, key: USERS_CA_KEY };

/// How far a new certificate is backdated to allow for clock skew.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(3600);

/// One day.
pub const DAY: Duration = Duration::from_secs(24 * 3600);

/// A certificate and its key, in PEM format.
#[derive(Clone, PartialEq, Eq)]
pub struct IssuedCertificate {
    pub certificate: String,
    /// The private key.
    pub key: String,
}

/// A CA that signs either node or user certificates.
pub struct CertificateAuthority {
    certificate: String,
    /// The common name.
    pub(crate) name: String,
    pub(crate) issuer: Issuer<'static, KeyPair>,
}

impl CertificateAuthority {
    /// Creates a CA with a new key.
    ///
    /// # Errors
    /// Returns an error if `valid_for` ends too far in the future.
    pub fn create(valid_for: Duration) -> Result<Self, CertificateError> {
        Self::create_kind(NODES, valid_for)
    }

    pub(crate) fn create_kind(kind: AuthorityKind, valid_for: Duration) -> Result<Self, CertificateError> {
        let key = new_key()?;
        let id = CertificateParams::default().key_identifier(&key);
        let id = format!("{:.8}", hex::encode(id));
        let name = format!("{} {id}", kind.name);
        let mut params = ca_params(&name);
        (params.not_before, params.not_after) = validity(valid_for);
        let certificate = params.self_signed(&key)?.pem();
        Ok(Self { certificate, name, issuer: Issuer::new(params, key) })
    }

    /// Opens the node CA in `directory`. Creates it if the directory has none.
    ///
    /// # Errors
    /// Returns an error if a file cannot be read or written, or is invalid.
    pub fn open_or_create(directory: &Path, valid_for: Duration) -> Result<Self, CertificateError> {
        Self::open_or_create_kind(NODES, directory, valid_for)
    }

    /// Opens the user CA in `directory`. Creates it if the directory has none.
    ///
    /// # Errors
    /// Returns an error if a file cannot be read or written, or is invalid.
    pub fn open_or_create_for_users(directory: &Path, valid_for: Duration) -> Result<Self, CertificateError> {
        Self::open_or_create_kind(USERS, directory, valid_for)
    }

    fn open_or_create_kind(
        kind: AuthorityKind,
        directory: &Path,
        valid_for: Duration,
    ) -> Result<Self, CertificateError> {
        let certificate = directory.join(kind.certificate);
        let key = directory.join(kind.key);
        if certificate.exists() || key.exists() {
            return Self::open_kind(kind, directory);
        }
        let authority = Self::create_kind(kind, valid_for)?;
        write(&key, &authority.issuer.key().serialize_pem(), 0o600)?;
        write(&certificate, &authority.certificate, 0o644)?;
        Ok(authority)
    }

    /// Opens the node CA in `directory`.
    ///
    /// # Errors
    /// Returns an error if a file cannot be read or is invalid.
    pub fn open(directory: &Path) -> Result<Self, CertificateError> {
        Self::open_kind(NODES, directory)
    }

    pub(crate) fn open_kind(kind: AuthorityKind, directory: &Path) -> Result<Self, CertificateError> {
        let read = |name: &str| {
            let path = directory.join(name);
            fs::read_to_string(&path).map_err(|source| CertificateError::File { path, source })
        };
        Self::from_pem(kind, read(kind.certificate)?, &read(kind.key)?, directory)
    }

    /// `directory` is the origin of both texts, for errors.
    pub(crate) fn from_pem(
        kind: AuthorityKind,
        certificate: String,
        key: &str,
        directory: &Path,
    ) -> Result<Self, CertificateError> {
        let key = KeyPair::from_pem(key)?;
        let name = common_name(kind, &certificate, &key);
        let name = name.ok_or_else(|| CertificateError::ForeignKey {
            key: directory.join(kind.key),
            certificate: kind.certificate,
        })?;
        Ok(Self { certificate, issuer: Issuer::new(ca_params(&name), key), name })
    }

    /// The certificate of the CA, in PEM format.
    pub fn certificate(&self) -> &str {
        &self.certificate
    }

    /// Issues a node certificate. `hosts` are the names and addresses at which clients reach it.
    ///
    /// # Errors
    /// Returns an error if a host is invalid.
    pub fn issue(
        &self,
        name: impl Into<CertificateName>,
        hosts: &[String],
        valid_for: Duration,
    ) -> Result<IssuedCertificate, CertificateError> {
        let name = name.into();
        let key = new_key()?;
        let mut params = CertificateParams::new(hosts.to_vec())?;
        params.subject_alt_names.push(SanType::URI(name.to_string().try_into()?));
        params.distinguished_name = distinguished_name(&name.holder.to_string());
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        // Nodes are servers for their clients, and clients of other nodes.
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(params, &key, valid_for)
    }

    /// Issues a user certificate with `user` as its common name. Call this only on the user CA.
    ///
    /// # Errors
    /// Returns an error if the name is invalid.
    pub fn issue_user(&self, user: &str, valid_for: Duration) -> Result<IssuedCertificate, CertificateError> {
        let key = new_key()?;
        let mut params = CertificateParams::default();
        params.distinguished_name = distinguished_name(user);
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(params, &key, valid_for)
    }

    fn sign(
        &self,
        mut params: CertificateParams,
        key: &KeyPair,
        valid_for: Duration,
    ) -> Result<IssuedCertificate, CertificateError> {
        params.use_authority_key_identifier_extension = true;
        (params.not_before, params.not_after) = validity(valid_for);
        // Derive the serial number from the random key. Its top bit must be 0, because serial
        // numbers must be positive.
        let mut serial = params.key_identifier(key);
        serial.truncate(16);
        serial.iter_mut().take(1).for_each(|byte| *byte = *byte & 0x3f | 0x40);
        params.serial_number = Some(SerialNumber::from(serial));
        let certificate = params.signed_by(key, &self.issuer)?.pem();
        Ok(IssuedCertificate { certificate, key: key.serialize_pem() })
    }
}

impl IssuedCertificate {
    /// Writes `<name>.crt` and `<name>.key` to `directory`.
    ///
    /// # Errors
    /// Returns an error if a file cannot be written.
    pub fn write(&self, directory: &Path, name: &str) -> Result<(), CertificateError> {
        write(&directory.join(format!("{name}.key")), &self.key, 0o600)?;
        write(&directory.join(format!("{name}.crt")), &self.certificate, 0o644)
    }
}

/// Returns the common name of the CA with this key. The file can contain several CAs while one of
/// them is being replaced.
fn common_name(kind: AuthorityKind, certificates: &str, key: &KeyPair) -> Option<String> {
    let public_key = key.subject_public_key_info();
    CertificateDer::pem_slice_iter(certificates.as_bytes()).find_map(|certificate| {
        let certificate = certificate.ok()?;
        let certificate = EndEntityCert::try_from(&certificate).ok()?;
        let subject = format_parts(certificate.subject())?;
        let name = subject.strip_prefix("CN=").filter(|name| name.starts_with(kind.name))?;
        let is_own = certificate.subject_public_key_info().as_ref() == public_key.as_slice();
        is_own.then(|| name.to_owned())
    })
}

fn ca_params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = distinguished_name(name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn distinguished_name(common_name: &str) -> DistinguishedName {
    let mut name = DistinguishedName::new();
    name.push(DnType::CommonName, common_name);
    name
}

/// Returns the validity period for a certificate created now.
pub(crate) fn validity<T: std::ops::Add<Duration, Output = T> + From<SystemTime>>(
    valid_for: Duration,
) -> (T, T) {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    // Whole seconds, because X.509 times have no fractional part.
    let now = Duration::from_secs(now.as_secs());
    let at = |time: Duration| T::from(UNIX_EPOCH) + time;
    (at(now.saturating_sub(CLOCK_TOLERANCE)), at(now.saturating_add(valid_for)))
}

/// `rcgen` defaults to P-384, whose handshakes need several times the CPU time.
fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_use_the_curve_p_256() {
        assert_eq!(new_key().unwrap().algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256);
    }
}
