//! Decodes the files that `openssl` and `keytool` write.
//!
//! Errors describe the problem and its remedy. The caller adds the name of the file. They never
//! quote the content, which can be secret.

use std::sync::Arc;

use der::{AnyRef, Decode as _, Reader as _, SliceReader};
use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::{
    crypto::aws_lc_rs::sign::any_supported_type,
    pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, pem::PemObject},
    sign::{CertifiedKey, SigningKey, SingleCertAndKey},
};

use crate::x509::CertificateFields;

/// The first byte of each file in DER format.
const SEQUENCE: u8 = 0x30;

/// The first bytes of Java's formats JKS and JCEKS.
const JAVA_STORES: [[u8; 4]; 2] = [[0xfe, 0xed, 0xfe, 0xed], [0xce; 4]];

/// The first field of PKCS #12: version 3.
const PKCS12_VERSION: [u8; 3] = [2, 1, 3];

/// The tag of the first field of PKCS #7.
const OID: u8 = 6;

const PKCS12_REMEDY: &str = "extract the certificates with `openssl pkcs12 -in STORE -nokeys -out NAME.crt`, \
                             and the key with `openssl pkcs12 -in STORE -nocerts -out NAME.key`";

const OLD_ENCRYPTION: &str = "the key has an unsupported encryption; convert it with `openssl pkcs8 -topk8 -v2 aes256 -in FILE -out NEW`";

/// Whether a file is not text. DER always contains tags below the first whitespace character.
fn is_binary(content: &[u8]) -> bool {
    content.iter().any(|byte| *byte < b'\t')
}

/// Returns the text of a file without byte order marks, which editors on Windows add.
fn text(content: &[u8]) -> String {
    String::from_utf8_lossy(content).replace('\u{feff}', "")
}

fn sequence_content(content: &[u8]) -> Option<&[u8]> {
    let (value, _) = AnyRef::from_der_partial(content).ok()?;
    content.starts_with(&[SEQUENCE]).then(|| value.value())
}

/// Refuses key stores and other containers, with the command that converts them.
pub(crate) fn check_not_container(content: &[u8]) -> Result<(), String> {
    let fields = sequence_content(content);
    // Some tools write containers with an indefinite length.
    let fields = fields.or_else(|| content.strip_prefix(&[SEQUENCE, 0x80])).unwrap_or_default();
    let text = text(content);
    Err(if JAVA_STORES.iter().any(|start| content.starts_with(start)) {
        format!(
            "the file is a Java key store; convert it with `keytool -importkeystore -srckeystore FILE \
             -destkeystore STORE -deststoretype PKCS12`, then {PKCS12_REMEDY}"
        )
    } else if fields.starts_with(&PKCS12_VERSION) {
        format!("the file is a PKCS #12 store; {PKCS12_REMEDY}")
    } else if fields.starts_with(&[OID]) || text.contains("-----BEGIN PKCS7") {
        let format = if is_binary(content) { "DER" } else { "PEM" };
        format!(
            "the file is a PKCS #7 bundle; convert it with `openssl pkcs7 -print_certs -inform {format} -in FILE`"
        )
    } else if text.contains("-----BEGIN TRUSTED CERTIFICATE") {
        "the file contains OpenSSL's trust settings; remove them with `openssl x509 -in FILE`".to_owned()
    } else {
        return Ok(());
    })
}

/// Returns all objects of one kind in a PEM file, or all values in a DER file.
pub(crate) fn objects<T: PemObject + From<Vec<u8>>>(content: &[u8]) -> Result<Vec<T>, String> {
    check_not_container(content)?;
    let damaged = || "the file is neither valid PEM nor valid DER; export it again in PEM format".to_owned();
    if !is_binary(content) {
        return T::pem_slice_iter(text(content).as_bytes()).map(|it| it.map_err(|_| damaged())).collect();
    }
    let mut objects = Vec::new();
    let mut reader = SliceReader::new(content).map_err(|_| damaged())?;
    while !reader.is_finished() {
        objects.push(reader.tlv_bytes().map_err(|_| damaged())?.to_vec().into());
    }
    Ok(objects)
}

/// Returns the certificates of a file, which must have at least one.
///
/// # Errors
/// Returns the reason and a remedy, without quoting the content.
pub fn certificates(content: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let certificates: Vec<CertificateDer<'static>> = objects(content)?;
    if certificates.is_empty() || certificates.iter().any(|it| CertificateFields::read(it).is_none()) {
        let remedy = "check it with `openssl x509 -in FILE`, and export it again in PEM format";
        return Err(format!("the file contains no certificate, or a damaged one; {remedy}"));
    }
    Ok(certificates)
}

/// Returns the key in a file. `password_source` names the place where users put the password.
pub(crate) fn key(
    content: &[u8],
    password: Option<&[u8]>,
    password_source: &str,
) -> Result<Arc<dyn SigningKey>, String> {
    check_not_container(content)?;
    let missing = || "the file contains no private key; check it with `openssl pkey -in FILE`".to_owned();
    let text = text(content);
    let key = if is_binary(content) {
        // An encrypted key begins with its algorithm, all others with a version.
        if sequence_content(content).is_some_and(|fields| fields.starts_with(&[SEQUENCE])) {
            decrypt(content, password, password_source)?
        } else {
            PrivateKeyDer::try_from(content.to_vec()).map_err(|_| missing())?
        }
    } else if text.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(OLD_ENCRYPTION.to_owned());
    } else if text.contains("BEGIN ENCRYPTED PRIVATE KEY") {
        // The PEM reader of rustls skips sections with this label.
        let text = text.replace("ENCRYPTED PRIVATE KEY", "PRIVATE KEY");
        let encrypted = PrivatePkcs8KeyDer::from_pem_slice(text.as_bytes()).map_err(|_| missing())?;
        decrypt(encrypted.secret_pkcs8_der(), password, password_source)?
    } else {
        PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|_| missing())?
    };
    any_supported_type(&key).map_err(|_| {
        "the key has an unsupported type; use RSA with at least 2048 bits, P-256, P-384, P-521 or Ed25519"
            .to_owned()
    })
}

fn decrypt(der: &[u8], password: Option<&[u8]>, source: &str) -> Result<PrivateKeyDer<'static>, String> {
    let encrypted = EncryptedPrivateKeyInfoRef::try_from(der).ok();
    let encrypted = encrypted.filter(|it| it.encryption_algorithm.pbes2().is_some()).ok_or(OLD_ENCRYPTION)?;
    let password = password.ok_or_else(|| format!("the key is encrypted; put its password in {source}"))?;
    let key = encrypted.decrypt(password);
    let key = key.map_err(|_| format!("cannot decrypt the key; correct the password in {source}"))?;
    Ok(PrivatePkcs8KeyDer::from(key.as_bytes().to_vec()).into())
}

/// A private key with its certificate and the issuers.
#[derive(Clone)]
pub(crate) struct OwnCertificate(Arc<CertifiedKey>);

impl OwnCertificate {
    /// Moves the key's certificate to the start of `chain`. Returns `None` if it is missing.
    pub(crate) fn new(mut chain: Vec<CertificateDer<'static>>, key: Arc<dyn SigningKey>) -> Option<Self> {
        let public_key = key.public_key()?.to_vec();
        let position = chain.iter().position(|it| {
            CertificateFields::read(it).is_some_and(|fields| fields.public_key == public_key)
        })?;
        chain.get_mut(..=position)?.reverse();
        Some(Self(Arc::new(CertifiedKey::new(chain, key))))
    }

    pub(crate) fn chain(&self) -> &[CertificateDer<'static>] {
        &self.0.cert
    }

    pub(crate) fn resolver(&self) -> Arc<SingleCertAndKey> {
        Arc::new(Arc::clone(&self.0).into())
    }
}
