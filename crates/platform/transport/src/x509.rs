//! Locates the fields of certificates and revocation lists (RFC 5280), including those of version
//! 1, which webpki does not read. Nothing here decides whether a certificate is valid.
//!
//! Names and serial numbers stay as they were encoded, because they are compared byte for byte with
//! those from webpki.

use der::{
    AnyRef, Decode as _, Encode as _, Tag, TagNumber, Tagged as _,
    asn1::{GeneralizedTime, UtcTime},
};
use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
};

/// The tag of a certificate's version, and of a revocation list's extensions.
const OPTIONAL_FIELD: Tag = Tag::ContextSpecific { constructed: true, number: TagNumber(0) };

/// The tag of a certificate's extensions.
const EXTENSIONS: Tag = Tag::ContextSpecific { constructed: true, number: TagNumber(3) };

/// The object identifier 2.5.29.19.
const BASIC_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 0x13];

/// The field that declares version 3.
const VERSION_3: [u8; 5] = [0xa0, 3, 0x02, 1, 2];

fn members(sequence: AnyRef<'_>) -> Option<Vec<AnyRef<'_>>> {
    sequence.decode_as().ok()
}

/// Returns the fields that the signature of a certificate or a revocation list covers.
fn signed_fields(der: &[u8]) -> Option<Vec<AnyRef<'_>>> {
    let (signed, _) = AnyRef::from_der_partial(der).ok()?;
    members(*members(signed)?.first()?)
}

/// Removes the first field if it has this tag.
fn take_optional<'a>(fields: &mut Vec<AnyRef<'a>>, tag: Tag) -> Option<AnyRef<'a>> {
    (fields.first()?.tag() == tag).then(|| fields.remove(0))
}

/// The fields of a certificate. Only `public_key` includes its tag and length.
pub(crate) struct CertificateFields<'a> {
    pub(crate) serial: &'a [u8],
    pub(crate) issuer: &'a [u8],
    pub(crate) subject: &'a [u8],
    pub(crate) public_key: Vec<u8>,
    not_after: AnyRef<'a>,
    extensions: Option<AnyRef<'a>>,
    is_version_1: bool,
}

impl<'a> CertificateFields<'a> {
    pub(crate) fn read(certificate: &'a [u8]) -> Option<Self> {
        let mut fields = signed_fields(certificate)?;
        let version = take_optional(&mut fields, OPTIONAL_FIELD);
        let ([serial, _algorithm, issuer, validity, subject, public_key], rest) =
            fields.split_first_chunk()?;
        Some(Self {
            serial: serial.value(),
            issuer: issuer.value(),
            subject: subject.value(),
            public_key: public_key.to_der().ok()?,
            not_after: *members(*validity)?.get(1)?,
            extensions: rest.iter().copied().find(|field| field.tag() == EXTENSIONS),
            is_version_1: version.is_none() && rest.is_empty(),
        })
    }

    /// Whether the certificate may sign others. Version 1 cannot declare this, so it must be a
    /// root.
    pub(crate) fn is_authority(&self) -> bool {
        (self.is_version_1 && self.issuer == self.subject)
            || self
                .first_basic_constraint()
                .is_some_and(|is_ca| is_ca.tag() == Tag::Boolean && matches!(is_ca.value(), [1..=0xff]))
    }

    fn first_basic_constraint(&self) -> Option<AnyRef<'a>> {
        let extensions = Vec::<Vec<AnyRef<'a>>>::from_der(self.extensions?.value()).ok()?;
        let found =
            extensions.iter().find(|it| it.first().is_some_and(|id| id.value() == BASIC_CONSTRAINTS))?;
        Vec::<AnyRef<'a>>::from_der(found.last()?.value()).ok()?.first().copied()
    }
}

/// Returns the time after which a certificate is invalid, in Unix seconds.
pub(crate) fn not_after(certificate: &[u8]) -> Option<u64> {
    let time = CertificateFields::read(certificate)?.not_after;
    let since_1970 = match time.tag() {
        Tag::UtcTime => time.decode_as::<UtcTime>().ok()?.to_unix_duration(),
        _ => time.decode_as::<GeneralizedTime>().ok()?.to_unix_duration(),
    };
    Some(since_1970.as_secs())
}

/// The fields of a revocation list, without their tags and lengths.
pub(crate) struct RevocationListFields<'a> {
    pub(crate) issuer: &'a [u8],
    pub(crate) serials: Vec<&'a [u8]>,
    pub(crate) has_extensions: bool,
}

impl<'a> RevocationListFields<'a> {
    pub(crate) fn read(list: &'a [u8]) -> Option<Self> {
        let mut fields = signed_fields(list)?;
        fields.retain(|field| !matches!(field.tag(), Tag::UtcTime | Tag::GeneralizedTime));
        let _version = take_optional(&mut fields, Tag::Integer);
        let _algorithm = take_optional(&mut fields, Tag::Sequence)?;
        let issuer = take_optional(&mut fields, Tag::Sequence)?.value();
        let mut serials = Vec::new();
        for entry in take_optional(&mut fields, Tag::Sequence).map_or(Some(Vec::new()), members)? {
            serials.push(take_optional(&mut members(entry)?, Tag::Integer)?.value());
        }
        let has_extensions = take_optional(&mut fields, OPTIONAL_FIELD).is_some();
        fields.is_empty().then_some(Self { issuer, serials, has_extensions })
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
        let content = AnyRef::from_der(certificate).ok()?.value();
        let (fields, signature) = AnyRef::from_der_partial(content).ok()?;
        let original_fields = content.strip_suffix(signature)?;
        let upgraded_fields = sequence(&VERSION_3, fields.value())?;
        Some(Self { der: sequence(&upgraded_fields, signature)?.into(), original_fields, upgraded_fields })
    }
}

fn sequence(first: &[u8], second: &[u8]) -> Option<Vec<u8>> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_formats_of_times_are_parsed() {
        for (year, expected) in [(2049, 2_493_072_000), (2050, 2_524_608_000)] {
            let mut params = rcgen::CertificateParams::default();
            params.not_after = rcgen::date_time_ymd(year, 1, 1);
            let certificate = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();
            assert_eq!(not_after(certificate.der()), Some(expected));
        }
    }

    #[test]
    fn the_end_of_a_certificate_is_found() {
        let mut params = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(2031, 2, 3);
        let certificate = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();
        assert_eq!(not_after(certificate.der()), Some(1_927_843_200));
        // Damaged certificates return `None` or a wrong time, but never cause a panic.
        for length in 0..certificate.der().len() {
            assert_eq!(not_after(&certificate.der()[..length]), None);
            let mut damaged = certificate.der().to_vec();
            damaged[length] ^= 0xff;
            not_after(&damaged);
        }
    }
}
