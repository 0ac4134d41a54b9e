//! Locates the fields of certificates and revocation lists (RFC 5280), including those of version
//! 1, which webpki does not read. Nothing here decides whether a certificate is valid.

use common::der::{SEQUENCE, read, read_any};
use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
};

const BOOLEAN: u8 = 0x01;
const INTEGER: u8 = 0x02;
const OCTET_STRING: u8 = 0x04;
pub(crate) const UTC_TIME: u8 = 0x17;
pub(crate) const GENERALIZED_TIME: u8 = 0x18;

/// The tag of a certificate's version, and of a revocation list's extensions.
const OPTIONAL_FIELD: u8 = 0xa0;

/// The tag of a certificate's extensions.
const EXTENSIONS: u8 = 0xa3;

/// The identifier of `basicConstraints`, 2.5.29.19, with its tag and length.
const BASIC_CONSTRAINTS: &[u8] = &[0x06, 3, 0x55, 0x1d, 0x13];

/// The field that declares version 3.
const VERSION_3: [u8; 5] = [OPTIONAL_FIELD, 3, INTEGER, 1, 2];

/// Returns the first value, including its tag and length, and the bytes after it.
pub(crate) fn split_value(der: &[u8], tag: u8) -> Option<(&[u8], &[u8])> {
    let (_, rest) = read(der, tag)?;
    der.split_at_checked(der.len() - rest.len())
}

fn skip_optional(der: &[u8], tag: u8) -> &[u8] {
    read(der, tag).map_or(der, |(_, rest)| rest)
}

/// The fields of a certificate. Only `public_key` includes its tag and length.
pub(crate) struct CertificateFields<'a> {
    pub(crate) serial: &'a [u8],
    pub(crate) issuer: &'a [u8],
    pub(crate) validity: &'a [u8],
    pub(crate) subject: &'a [u8],
    pub(crate) public_key: &'a [u8],
    extensions: &'a [u8],
    is_version_1: bool,
}

impl<'a> CertificateFields<'a> {
    pub(crate) fn read(certificate: &'a [u8]) -> Option<Self> {
        let (fields, _) = read(read(certificate, SEQUENCE)?.0, SEQUENCE)?;
        let (serial, rest) = read(skip_optional(fields, OPTIONAL_FIELD), INTEGER)?;
        let (_algorithm, rest) = read(rest, SEQUENCE)?;
        let (issuer, rest) = read(rest, SEQUENCE)?;
        let (validity, rest) = read(rest, SEQUENCE)?;
        let (subject, rest) = read(rest, SEQUENCE)?;
        let (public_key, extensions) = split_value(rest, SEQUENCE)?;
        let is_version_1 = fields.starts_with(&[INTEGER]) && extensions.is_empty();
        Some(Self { serial, issuer, validity, subject, public_key, extensions, is_version_1 })
    }

    /// Whether the certificate may sign others. Version 1 cannot declare this, so it must be a
    /// root.
    pub(crate) fn is_authority(&self) -> bool {
        (self.is_version_1 && self.issuer == self.subject)
            || matches!(self.basic_constraints(), Some([BOOLEAN, 1, 1..=0xff, ..]))
    }

    fn basic_constraints(&self) -> Option<&'a [u8]> {
        let (mut extensions, _) = read(read(self.extensions, EXTENSIONS)?.0, SEQUENCE)?;
        loop {
            let (extension, rest) = read(extensions, SEQUENCE)?;
            if let Some(fields) = extension.strip_prefix(BASIC_CONSTRAINTS) {
                let (value, _) = read(skip_optional(fields, BOOLEAN), OCTET_STRING)?;
                return read(value, SEQUENCE).map(|(constraints, _)| constraints);
            }
            extensions = rest;
        }
    }
}

/// The fields of a revocation list, without their tags and lengths.
pub(crate) struct RevocationListFields<'a> {
    pub(crate) issuer: &'a [u8],
    pub(crate) serials: Vec<&'a [u8]>,
    pub(crate) has_extensions: bool,
}

impl<'a> RevocationListFields<'a> {
    pub(crate) fn read(list: &'a [u8]) -> Option<Self> {
        let (fields, _) = read(read(list, SEQUENCE)?.0, SEQUENCE)?;
        let (_algorithm, rest) = read(skip_optional(fields, INTEGER), SEQUENCE)?;
        let (issuer, mut rest) = read(rest, SEQUENCE)?;
        while let Some((UTC_TIME | GENERALIZED_TIME, _, after_time)) = read_any(rest) {
            rest = after_time;
        }
        let (mut entries, extensions) = read(rest, SEQUENCE).unwrap_or((&[], rest));
        let mut serials = Vec::new();
        while !entries.is_empty() {
            let (entry, rest) = read(entries, SEQUENCE)?;
            serials.push(read(entry, INTEGER)?.0);
            entries = rest;
        }
        let has_extensions = !extensions.is_empty();
        skip_optional(extensions, OPTIONAL_FIELD).is_empty().then_some(Self {
            issuer,
            serials,
            has_extensions,
        })
    }
}

/// A certificate of version 1, rewritten as one of version 3 without extensions. Both have the same
/// meaning, so webpki can check it with its usual rules.
#[derive(Debug)]
pub(crate) struct UpgradedCertificate<'a> {
    pub(crate) der: CertificateDer<'static>,
    /// The part that the CA has signed.
    original_fields: &'a [u8],
    /// The same part of `der`.
    upgraded_fields: Vec<u8>,
}

impl<'a> UpgradedCertificate<'a> {
    /// Returns `None` unless the certificate has version 1.
    pub(crate) fn new(certificate: &'a [u8]) -> Option<Self> {
        CertificateFields::read(certificate).filter(|fields| fields.is_version_1)?;
        let (content, _) = read(certificate, SEQUENCE).filter(|(_, rest)| rest.is_empty())?;
        let (original_fields, signature) = split_value(content, SEQUENCE)?;
        let upgraded_fields = sequence(&VERSION_3, read(original_fields, SEQUENCE)?.0)?;
        Some(Self { der: sequence(&upgraded_fields, signature)?.into(), original_fields, upgraded_fields })
    }
}

fn sequence(first: &[u8], second: &[u8]) -> Option<Vec<u8>> {
    use pkcs8::der::{AnyRef, Encode as _, Tag};
    AnyRef::new(Tag::Sequence, &[first, second].concat()).ok()?.to_der().ok()
}

/// Verifies the signature of an upgraded certificate against its original fields, and all other
/// signatures as usual.
#[derive(Debug)]
pub(crate) struct OriginalSignature<'a> {
    pub(crate) algorithm: &'a dyn SignatureVerificationAlgorithm,
    pub(crate) upgraded: Option<&'a UpgradedCertificate<'a>>,
}

impl SignatureVerificationAlgorithm for OriginalSignature<'_> {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let upgraded = self.upgraded.filter(|it| it.upgraded_fields == message);
        self.algorithm.verify_signature(key, upgraded.map_or(message, |it| it.original_fields), signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.signature_alg_id()
    }
}
