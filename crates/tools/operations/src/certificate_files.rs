//! Issues certificates into directories, together with the CAs and the revocation list.

use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use certificates::{
    CA_CERTIFICATE, CLIENT_NAME, CertificateAuthority, REVOKED_CERTIFICATES, SECRET_NAME,
    USERS_CA_CERTIFICATE,
};
use cli_support::exit::Failure;
use common::{CertificateHolder, CertificateName, PrincipalName};
use local_cluster::certificates::CA_VALIDITY;

use crate::Notify;

/// Where to issue a certificate. A missing CA is created.
pub struct IssueOptions<'a> {
    /// The directory of the CAs.
    pub ca: &'a Path,
    /// The directory that receives the files. It must not belong to another CA.
    pub directory: &'a Path,
    pub valid_for: Duration,
    pub notify: Notify,
}

impl IssueOptions<'_> {
    pub fn issue_user(&self, name: &PrincipalName) -> Result<(), Failure> {
        let Self { ca, directory, valid_for, notify } = *self;
        // The CA of the nodes can be external, and then the directory has only that of the users.
        if ca.join(CA_CERTIFICATE).exists() || !ca.join(USERS_CA_CERTIFICATE).exists() {
            check_same_authority(ca, directory, CA_CERTIFICATE)?;
        }
        check_same_authority(ca, directory, USERS_CA_CERTIFICATE)?;
        announce_new_authority(ca, USERS_CA_CERTIFICATE, notify);
        CertificateAuthority::open_or_create_for_users(ca, CA_VALIDITY)
            .and_then(|authority| authority.issue_user(name.user(), valid_for))
            .and_then(|issued| issued.write(directory, CLIENT_NAME))
            .map_err(Failure::failed)?;
        copy_authorities(ca, directory, CA_CERTIFICATE)?;
        copy(ca, directory, REVOKED_CERTIFICATES)?;
        Ok(())
    }

    /// `hosts` are the names and addresses at which clients reach the node.
    pub fn issue_node(&self, name: &CertificateName, hosts: &[String]) -> Result<(), Failure> {
        let Self { ca, directory, valid_for, notify } = *self;
        let file = match name.holder {
            CertificateHolder::Member(member) => member.to_string(),
            CertificateHolder::AnyMetadataNode | CertificateHolder::AnyBroker => SECRET_NAME.to_owned(),
        };
        if file == SECRET_NAME {
            check_same_role(directory, name.holder)?;
        }
        for name in [CA_CERTIFICATE, USERS_CA_CERTIFICATE] {
            check_same_authority(ca, directory, name)?;
        }
        announce_new_authority(ca, CA_CERTIFICATE, notify);
        let authority = CertificateAuthority::open_or_create(ca, CA_VALIDITY).map_err(Failure::failed)?;
        authority
            .issue(name.clone(), hosts, valid_for)
            .and_then(|issued| issued.write(directory, &file))
            .map_err(Failure::failed)?;
        copy_authorities(ca, directory, CA_CERTIFICATE)?;
        // The node accepts user certificates only if this file exists.
        if !ca.join(USERS_CA_CERTIFICATE).exists() {
            CertificateAuthority::open_or_create_for_users(ca, CA_VALIDITY).map_err(Failure::failed)?;
        }
        copy_authorities(ca, directory, USERS_CA_CERTIFICATE)?;
        copy(ca, directory, REVOKED_CERTIFICATES)?;
        Ok(())
    }
}

/// Revokes all certificates that can be revoked. Returns their subjects, and an error for each of
/// the others.
pub fn revoke_each(ca: &Path, certificates: &[PathBuf]) -> (Vec<String>, Vec<String>) {
    let mut revoked = Vec::new();
    let mut errors = Vec::new();
    for certificate in certificates {
        match certificates::revoke(ca, certificate) {
            Ok(subject) => revoked.push(subject),
            Err(error) => errors.push(error.to_string()),
        }
    }
    (revoked, errors)
}

/// Reads a file, if it exists.
fn read(path: &Path) -> Result<Option<String>, Failure> {
    match std::fs::read_to_string(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Failure::failed(format!("cannot read {}: {error}", path.display()))),
    }
}

/// Copies a non-secret file, if it exists.
fn copy(from: &Path, to: &Path, name: &str) -> Result<(), Failure> {
    let Some(text) = read(&from.join(name))? else { return Ok(()) };
    certificates::write(&to.join(name), &text, 0o644).map_err(Failure::failed)
}

/// Returns the certificates in a PEM file, if it exists. It has several while a CA is being
/// replaced.
fn authorities(path: &Path) -> Result<BTreeSet<String>, Failure> {
    let text = read(path)?.unwrap_or_default();
    let blocks = text.split("-----BEGIN CERTIFICATE-----").skip(1);
    Ok(blocks
        .filter_map(|block| Some(block.split_once("-----END")?.0.split_whitespace().collect()))
        .collect())
}

/// Refuses an output directory that belongs to another CA than the one in `ca`.
fn check_same_authority(ca: &Path, out: &Path, name: &str) -> Result<(), Failure> {
    let own = authorities(&ca.join(name))?;
    let existing = authorities(&out.join(name))?;
    if existing.is_subset(&own) || (!own.is_empty() && own.is_subset(&existing)) {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "{} contains a CA that is not in {}; correct --ca, or use another --out",
        out.join(name).display(),
        ca.display()
    )))
}

/// Refuses an output directory with the certificate of another role, which has the same file name.
fn check_same_role(out: &Path, role: CertificateHolder) -> Result<(), Failure> {
    let path = out.join(format!("{SECRET_NAME}.crt"));
    let Some(pem) = read(&path)? else { return Ok(()) };
    if certificates::name_in(pem.as_bytes()).is_some_and(|name| name.holder == role) {
        return Ok(());
    }
    Err(Failure::usage(format!("{} does not belong to {role}; use another --out", path.display())))
}

/// Copies a file with CAs, unless the output directory already trusts all of them.
fn copy_authorities(ca: &Path, out: &Path, name: &str) -> Result<(), Failure> {
    if authorities(&ca.join(name))?.is_subset(&authorities(&out.join(name))?) {
        return Ok(());
    }
    copy(ca, out, name)
}

/// Reports that a CA is missing, because the reason can be a wrong directory.
fn announce_new_authority(ca: &Path, name: &str, notify: Notify) {
    if !ca.join(name).exists() {
        notify(&format!("Creating a new CA, because {} does not exist.", ca.join(name).display()));
    }
}

#[cfg(test)]
mod tests {
    use certificates::DAY;

    use super::*;

    #[test]
    fn a_missing_certificate_does_not_hide_the_revocation_of_others() {
        let directory = tempfile::tempdir().unwrap();
        let ca = directory.path();
        let users = CertificateAuthority::open_or_create_for_users(ca, DAY).unwrap();
        users.issue_user("alice", DAY).unwrap().write(ca, CLIENT_NAME).unwrap();
        let files = ["none.crt", "client.crt", "none.crt"].map(|name| ca.join(name));
        let (revoked, errors) = revoke_each(ca, &files);
        assert_eq!((revoked, errors.len()), (vec!["CN=alice".to_owned()], 2));
    }
}
