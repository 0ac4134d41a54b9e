//! The certificate revocation list.

use std::{
    fmt::Display,
    fs,
    path::Path,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use access::distinguished_name::format_parts;
use rcgen::{CertificateRevocationListParams, KeyIdMethod, RevokedCertParams, SerialNumber};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, pem::PemObject as _};
use webpki::{BorrowedCertRevocationList, CertRevocationList, EndEntityCert};

use crate::{
    authority::{CertificateAuthority, DAY, NODES, USERS, validity},
    files::{CertificateError, write},
};

/// The file with the revoked certificates. It contains a signed list for each CA.
pub const REVOKED_CERTIFICATES: &str = "revoked.crl";

/// The last line of a signed list.
const LIST_END: &str = "-----END X509 CRL-----";

/// Adds the certificate in a file to the revocation list in `directory`, which must contain the
/// issuing CA's key. Returns the certificate's subject.
///
/// # Errors
/// Returns an error if the certificate is that of a root CA, if another CA has signed it, or if a
/// file cannot be read or written, or is invalid.
pub fn revoke(directory: &Path, certificate: &Path) -> Result<String, CertificateError> {
    let text = read(certificate)?;
    let der = CertificateDer::from_pem_slice(text.as_bytes()).map_err(|error| invalid(certificate, error))?;
    let revoked = EndEntityCert::try_from(&der).map_err(|error| invalid(certificate, error))?;
    if revoked.subject() == revoked.issuer() {
        let problem =
            "a CA cannot revoke itself; name the certificate of a node or a user, or replace the CA";
        return Err(invalid(certificate, problem));
    }
    let issuer = format_parts(revoked.issuer());
    for kind in [NODES, USERS] {
        if !directory.join(kind.key).exists() {
            continue;
        }
        let authority = CertificateAuthority::open_kind(kind, directory)?;
        if issuer.as_deref().and_then(|issuer| issuer.strip_prefix("CN=")) != Some(authority.name.as_str()) {
            continue;
        }
        let file = directory.join(REVOKED_CERTIFICATES);
        let lists = if file.exists() { read(&file)? } else { String::new() };
        write(&file, &authority.add_revoked(&file, &lists, &revoked)?, 0o644)?;
        return Ok(format_parts(revoked.subject()).unwrap_or_default());
    }
    Err(CertificateError::ForeignCertificate {
        certificate: certificate.to_owned(),
        directory: directory.to_owned(),
    })
}

impl CertificateAuthority {
    /// Returns `lists` with this CA's list reissued to include `certificate`. Other CAs' lists are
    /// unchanged. `file` is the path from which `lists` was read.
    fn add_revoked(
        &self,
        file: &Path,
        lists: &str,
        certificate: &EndEntityCert<'_>,
    ) -> Result<String, CertificateError> {
        let mut result = String::new();
        let mut revoked_certs: Vec<RevokedCertParams> = Vec::new();
        for list in lists.split_inclusive(LIST_END) {
            // Skip any trailing text after the last list.
            let Some(der) = CertificateRevocationListDer::pem_slice_iter(list.as_bytes()).next() else {
                continue;
            };
            let der = der.map_err(|error| invalid(file, error))?;
            match revoked_by(certificate.issuer(), &der).map_err(|error| invalid(file, error))? {
                Some(revoked) => revoked_certs.extend(revoked),
                None => {
                    result += list.trim_start();
                    result += "\n";
                }
            }
        }
        let serial_number = SerialNumber::from_slice(certificate.serial());
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        if revoked_certs.iter().all(|revoked| revoked.serial_number != serial_number) {
            revoked_certs.push(revoked_at(serial_number, now));
        }
        let (this_update, next_update) = validity(365 * DAY);
        let params = CertificateRevocationListParams {
            this_update,
            next_update,
            // Each list needs a higher number than the previous one.
            crl_number: SerialNumber::from(now),
            issuing_distribution_point: None,
            revoked_certs,
            key_identifier_method: KeyIdMethod::Sha256,
        };
        result += &params.signed_by(&self.issuer)?.pem()?;
        Ok(result)
    }
}

/// Returns the certificates in a list, or `None` if the list was not issued by `issuer`.
fn revoked_by(
    issuer: &[u8],
    list: &CertificateRevocationListDer<'_>,
) -> Result<Option<Vec<RevokedCertParams>>, webpki::Error> {
    let list = BorrowedCertRevocationList::from_der(list.as_ref())?;
    let mut revoked = Vec::new();
    for entry in &list {
        let entry = entry?;
        let serial_number = SerialNumber::from_slice(entry.serial_number);
        revoked.push(revoked_at(serial_number, entry.revocation_date.as_secs()));
    }
    let is_own = CertRevocationList::from(list).issuer() == issuer;
    Ok(is_own.then_some(revoked))
}

/// Returns a revocation list entry. `seconds` is the Unix time of the revocation.
fn revoked_at(serial_number: SerialNumber, seconds: u64) -> RevokedCertParams {
    let revocation_time = (UNIX_EPOCH + Duration::from_secs(seconds)).into();
    RevokedCertParams { serial_number, revocation_time, reason_code: None, invalidity_date: None }
}

fn read(path: &Path) -> Result<String, CertificateError> {
    fs::read_to_string(path).map_err(|source| CertificateError::File { path: path.to_owned(), source })
}

fn invalid(path: &Path, problem: impl Display) -> CertificateError {
    CertificateError::Content { path: path.to_owned(), problem: problem.to_string() }
}

#[cfg(test)]
mod tests {
    use common::{BrokerId, ClusterId, ClusterMember, NodeName};

    use super::*;

    /// The number of revoked certificates in each list.
    fn lengths(directory: &Path) -> Vec<usize> {
        let lists = read(&directory.join(REVOKED_CERTIFICATES)).unwrap();
        CertificateRevocationListDer::pem_slice_iter(lists.as_bytes())
            .map(|list| {
                let list = list.unwrap();
                let list = BorrowedCertRevocationList::from_der(list.as_ref()).unwrap();
                list.into_iter().count()
            })
            .collect()
    }

    #[test]
    fn each_ca_has_its_own_list() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        let nodes = CertificateAuthority::open_or_create(directory, DAY).unwrap();
        let users = CertificateAuthority::open_or_create_for_users(directory, DAY).unwrap();
        let member = ClusterMember::Broker(BrokerId(101));
        let name = NodeName { cluster_id: ClusterId("test".to_owned()), member };
        nodes.issue(&name, &[], DAY).unwrap().write(directory, "node").unwrap();
        for user in ["alice", "bob"] {
            users.issue_user(user, DAY).unwrap().write(directory, user).unwrap();
        }
        let file = |name: &str| directory.join(format!("{name}.crt"));
        assert_eq!(revoke(directory, &file("alice")).unwrap(), "CN=alice");
        assert_eq!(revoke(directory, &file("node")).unwrap(), "CN=broker-101");
        assert_eq!(lengths(directory), [1, 1]);
        assert_eq!(revoke(directory, &file("bob")).unwrap(), "CN=bob");
        revoke(directory, &file("bob")).unwrap();
        assert_eq!(lengths(directory), [1, 2]);

        let other = tempfile::tempdir().unwrap();
        CertificateAuthority::open_or_create_for_users(other.path(), DAY).unwrap();
        let error = revoke(other.path(), &file("alice")).unwrap_err();
        assert!(matches!(error, CertificateError::ForeignCertificate { .. }), "{error}");
    }

    #[test]
    fn a_replaced_ca_is_found_by_its_key() {
        let directory = tempfile::tempdir().unwrap();
        let former = CertificateAuthority::open_or_create(directory.path(), DAY).unwrap();
        let other = CertificateAuthority::create(DAY).unwrap();
        let both = format!("{}{}", other.certificate(), former.certificate());
        write(&directory.path().join("ca.crt"), &both, 0o644).unwrap();
        let opened = CertificateAuthority::open(directory.path()).unwrap();
        assert_eq!(opened.name, former.name);
        write(&directory.path().join("ca.crt"), other.certificate(), 0o644).unwrap();
        let error = CertificateAuthority::open(directory.path()).err().unwrap();
        assert!(error.to_string().ends_with("that was created by `dmq`"), "{error}");
    }
}
