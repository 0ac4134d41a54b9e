//! Checks certificate chains against a file of CAs and the revocation lists.
//!
//! webpki builds and verifies the path. Its revocation check is not used, because it reads only the
//! first list of each CA, refuses lists of version 1, and exempts intermediate CAs in a CA file.

use std::{
    cell::Cell,
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

use rustls::{
    CertificateError, OtherError, RootCertStore,
    crypto::WebPkiSupportedAlgorithms,
    pki_types::{CertificateDer, CertificateRevocationListDer, SignatureVerificationAlgorithm, UnixTime},
};
use webpki::{EndEntityCert, Error, KeyUsage, OwnedCertRevocationList, VerifiedPath};

use crate::{
    file_formats,
    x509::{CertificateFields, OriginalSignature, RevocationListFields, UpgradedCertificate},
};

/// The serial numbers of revoked certificates, by the name of their issuer.
#[derive(Debug, Default)]
pub(crate) struct Revocations(BTreeMap<Vec<u8>, BTreeSet<Vec<u8>>>);

impl Revocations {
    /// Merges all lists in a file. Their signatures do not matter: the file is as trusted as the CA
    /// files next to it, and an entry can only refuse a certificate.
    pub(crate) fn read(content: &[u8]) -> Result<Self, String> {
        const INVALID: &str =
            "the file contains no revocation list, or a damaged one; check it with `openssl crl -in FILE`";
        let lists: Vec<CertificateRevocationListDer<'static>> = file_formats::objects(content)?;
        if lists.is_empty() && !content.trim_ascii().is_empty() {
            return Err(INVALID.to_owned());
        }
        let mut revocations = Self::default();
        for list in &lists {
            let fields = RevocationListFields::read(list).ok_or(INVALID)?;
            // Extensions can change the meaning of the entries. webpki refuses those that do.
            if fields.has_extensions {
                OwnedCertRevocationList::from_der(list).map_err(|error| {
                    format!("a revocation list is not supported ({error}); use the complete list of each CA")
                })?;
            }
            let serials = revocations.0.entry(fields.issuer.to_vec()).or_default();
            serials.extend(fields.serials.into_iter().map(<[u8]>::to_vec));
        }
        Ok(revocations)
    }

    fn contains(&self, issuer: &[u8], serial: &[u8]) -> bool {
        self.0.get(issuer).is_some_and(|serials| serials.contains(serial))
    }
}

/// The CAs in one file.
#[derive(Debug)]
pub(crate) struct Authorities {
    pub(crate) roots: RootCertStore,
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
    /// The positions in `roots` of the intermediate CAs that are revoked.
    revoked_roots: BTreeSet<usize>,
    /// The certificates that are not CAs, by their position in `roots`. Each is valid only for
    /// itself; webpki would let it sign any name.
    pinned: BTreeMap<usize, CertificateDer<'static>>,
    revocations: Arc<Revocations>,
}

impl Authorities {
    pub(crate) fn read(content: &[u8], revocations: Arc<Revocations>) -> Result<Self, String> {
        let certificates = file_formats::certificates(content)?;
        let mut roots = RootCertStore::empty();
        for certificate in &certificates {
            let added = roots.add(certificate.clone());
            added.map_err(|error| format!("a certificate is not usable as a CA ({error}); remove it"))?;
        }
        let fields: Vec<_> = certificates.iter().filter_map(|it| CertificateFields::read(it)).collect();
        let revoked_roots = revoked_positions(&fields, &revocations);
        let algorithms = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms;
        let mut pinned: BTreeMap<_, _> = certificates.iter().cloned().enumerate().collect();
        pinned.retain(|_, it| !CertificateFields::read(it).is_some_and(|parsed| parsed.is_authority()));
        Ok(Self { roots, algorithms, revoked_roots, pinned, revocations })
    }

    /// Whether the certificate names one of these CAs as its issuer. This proves nothing.
    pub(crate) fn is_issuer_of(&self, certificate: &CertificateDer<'_>) -> bool {
        let fields = CertificateFields::read(certificate);
        fields.is_some_and(|fields| self.roots.roots.iter().any(|root| *root.subject == *fields.issuer))
    }

    /// Checks that a valid path without revoked certificates leads to one of these CAs.
    pub(crate) fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        usage: KeyUsage,
        now: UnixTime,
    ) -> Result<(), ChainError> {
        let is_pinned = self.pinned.values().any(|it| it[..] == certificate[..]);
        let upgraded = UpgradedCertificate::new(certificate);
        let upgraded = upgraded.as_ref();
        let certificate =
            EndEntityCert::try_from(upgraded.map_or(certificate, |it| &it.der)).map_err(ChainError)?;
        let algorithms: Vec<_> =
            self.algorithms.all.iter().map(|&algorithm| OriginalSignature { algorithm, upgraded }).collect();
        let algorithms: Vec<_> =
            algorithms.iter().map(|it| it as &dyn SignatureVerificationAlgorithm).collect();
        // webpki returns the error of only one path, and a client can add paths with other errors.
        let is_revoked = Cell::new(false);
        let check = |path: &VerifiedPath<'_>| {
            let mut pinned_roots = self.pinned.keys().filter_map(|position| self.roots.roots.get(*position));
            if !is_pinned && pinned_roots.any(|root| root == path.anchor()) {
                return Err(Error::EndEntityUsedAsCa);
            }
            is_revoked.set(self.is_revoked(path));
            if is_revoked.get() { Err(Error::CertRevoked) } else { Ok(()) }
        };
        let roots = &self.roots.roots;
        let path =
            certificate.verify_for_usage(&algorithms, roots, intermediates, now, usage, None, Some(&check));
        path.map(drop).map_err(|error| ChainError(if is_revoked.get() { Error::CertRevoked } else { error }))
    }

    fn is_revoked(&self, path: &VerifiedPath<'_>) -> bool {
        let own = path.end_entity();
        let mut revoked_roots =
            self.revoked_roots.iter().filter_map(|position| self.roots.roots.get(*position));
        self.revocations.contains(own.issuer(), own.serial())
            || path.intermediate_certificates().any(|it| self.revocations.contains(it.issuer(), it.serial()))
            || revoked_roots.any(|root| root == path.anchor())
    }
}

/// Returns the positions of the CAs that are revoked, or whose issuer in the same file is.
fn revoked_positions(authorities: &[CertificateFields<'_>], revocations: &Revocations) -> BTreeSet<usize> {
    let mut positions = BTreeSet::new();
    let mut names = BTreeSet::new();
    while let Some((position, revoked)) = authorities.iter().enumerate().find(|(position, it)| {
        !positions.contains(position)
            && (revocations.contains(it.issuer, it.serial) || names.contains(it.issuer))
    }) {
        positions.insert(position);
        names.insert(revoked.subject);
    }
    positions
}

/// The reason why a certificate chain is refused. Its text includes the remedy.
pub(crate) struct ChainError(pub(crate) Error);

impl fmt::Display for ChainError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match &self.0 {
            Error::UnknownIssuer | Error::InvalidSignatureForPublicKey => {
                "no trusted CA has signed the certificate; append its intermediate CAs to its file, and check that \
                 ca.crt has the root CA"
            }
            Error::CertExpired { .. } => "the certificate or an intermediate CA has expired; renew it",
            Error::CertNotValidYet { .. } => "the certificate is not valid yet; check the clocks",
            Error::CertRevoked => "the certificate or an intermediate CA is in revoked.crl; replace it",
            Error::RequiredEkuNotFoundContext(_) => {
                "the certificate lacks an extended key usage; issue it with `clientAuth` for a user, and with \
                 `serverAuth,clientAuth` for a node"
            }
            Error::UnsupportedSignatureAlgorithmContext(_)
            | Error::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => {
                "a signature has an unsupported algorithm, such as SHA-1; issue the certificate with SHA-256, \
                 and for RSA-PSS with `-sigopt rsa_pss_saltlen:digest`"
            }
            Error::CaUsedAsEndEntity => "the certificate is a CA; issue one with `basicConstraints=CA:false`",
            Error::EndEntityUsedAsCa | Error::UnsupportedCertVersion => {
                "an issuer is not marked as a CA; issue it with `basicConstraints=critical,CA:true`"
            }
            other => return write!(f, "the certificate is not valid ({other}); issue it again"),
        })
    }
}

/// rustls uses this form in its messages.
impl fmt::Debug for ChainError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for ChainError {}

/// The variant selects the TLS alert that the peer receives.
impl From<ChainError> for rustls::Error {
    fn from(error: ChainError) -> Self {
        Self::InvalidCertificate(match error.0 {
            Error::UnknownIssuer => CertificateError::UnknownIssuer,
            Error::InvalidSignatureForPublicKey => CertificateError::BadSignature,
            Error::CertRevoked => CertificateError::Revoked,
            Error::CertExpired { time, not_after } => CertificateError::ExpiredContext { time, not_after },
            Error::CertNotValidYet { time, not_before } => {
                CertificateError::NotValidYetContext { time, not_before }
            }
            _ => CertificateError::Other(OtherError(Arc::new(error))),
        })
    }
}
