//! The commands of `dmq cert` that work on files.

use std::{
    collections::BTreeSet,
    io::{self, Write},
    path::{Path, PathBuf},
    time::Duration,
};

use certificates::{
    CA_CERTIFICATE, CLIENT_NAME, CertificateAuthority, DAY, REVOKED_CERTIFICATES, SECRET_NAME,
    USERS_CA_CERTIFICATE,
};
use clap::{Args, Subcommand};
use common::{CertificateHolder, CertificateName, ClusterId, PrincipalName, endpoint::check_host};
use local_cluster::certificates::CA_VALIDITY;
use serde::Serialize;
use settings::Quantity;
use settings::services_json::SecurityConfig;

use super::kubernetes::{KubernetesCommand, check_cluster_id};
use crate::{
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, say},
    services::ServicesFile,
};

/// Nodes refuse the certificates of another cluster, so the id has no built-in default.
const UNKNOWN_CLUSTER: &str = "a node certificate names its cluster, but no services.json with a `clusterId` \
                               was found; specify --services or --cluster-id";

/// Create and revoke certificates.
#[derive(Debug, Subcommand)]
pub(crate) enum CertCommand {
    /// Create a node certificate, and the CAs if they do not exist
    Node(NodeCommand),
    /// Create a user certificate, and the user CA if it does not exist
    User(UserCommand),
    /// Revoke certificates, so that nodes refuse them
    Revoke(RevokeCommand),
    /// Create and renew the certificates of a cluster in Kubernetes Secrets
    ///
    /// Run it in a pod whose service account may create, get and update the Secrets PREFIX-ca,
    /// PREFIX-broker-tls, PREFIX-metadata-tls and PREFIX-admin-tls. A certificate is renewed if it
    /// lacks a host, or if less than a sixth of its validity period remains.
    Kubernetes(KubernetesCommand),
}

/// The arguments of `dmq cert node`.
#[derive(Debug, Args)]
pub(crate) struct NodeCommand {
    /// The process, such as `broker-103` or `metadata-2`. With `broker-*` or `metadata-*`, all
    /// processes of this role share the certificate
    member: CertificateHolder,
    /// Host name or IP address that clients use to reach the node, or a wildcard such as
    /// `*.example.com`; can be repeated
    #[arg(long = "host", value_name = "HOST", required = true, value_parser = check_certificate_host)]
    hosts: Vec<String>,
    /// ID of the cluster [default: `clusterId` in services.json]
    #[arg(long, value_name = "ID", value_parser = check_cluster_id)]
    cluster_id: Option<String>,
    /// Directory of the CA [default: `security.directory` in services.json, else data/security]
    #[arg(long, value_name = "DIR")]
    ca: Option<PathBuf>,
    /// Directory to create for the node's files. Copy it to the node's machine [default: the name
    /// of the process or role]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Validity period, in days
    #[arg(long, default_value_t = 365, value_name = "DAYS")]
    #[arg(value_parser = Quantity::Days.parser::<u32>(1..=3650))]
    days: u32,
}

/// Accepts a host name, an address, or a wildcard for the first label of a name.
pub(super) fn check_certificate_host(host: &str) -> Result<String, String> {
    match host.strip_prefix("*.") {
        // Clients ignore a wildcard that covers a whole top-level domain.
        Some(domain) if !domain.contains('.') || domain.parse::<std::net::IpAddr>().is_ok() => {
            Err("a wildcard needs a domain with at least two labels, as in `*.example.com`".to_owned())
        }
        Some(domain) => {
            check_host(domain).map(|domain| format!("*.{domain}")).map_err(|error| error.to_string())
        }
        None => check_host(host).map_err(|error| error.to_string()),
    }
}

/// The created files.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct NodeFiles {
    name: String,
    directory: PathBuf,
    ca: PathBuf,
}

impl CertCommand {
    /// Runs the command. It does not connect to a cluster.
    pub(crate) fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        match self {
            Self::Node(command) => command.run(connection),
            Self::User(command) => command.run(connection),
            Self::Revoke(command) => command.run(connection),
            Self::Kubernetes(command) => command.run(connection),
        }
    }
}

/// The arguments of `dmq cert revoke`.
#[derive(Debug, Args)]
pub(crate) struct RevokeCommand {
    /// Certificates to revoke, such as `broker-103/broker-103.crt` or `alice/client.crt`
    #[arg(value_name = "FILE", required = true)]
    certificates: Vec<PathBuf>,
    /// Directory of the CA [default: `security.directory` in services.json, else data/security]
    #[arg(long, value_name = "DIR")]
    ca: Option<PathBuf>,
}

impl RevokeCommand {
    fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let ca = self.ca.map_or_else(|| security_directory(connection), Ok)?;
        let (revoked, errors) = revoke_each(&ca, &self.certificates);
        if !revoked.is_empty() {
            connection.output.emit(&RevokedCertificates { revoked, file: ca.join(REVOKED_CERTIFICATES) })?;
        }
        if errors.is_empty() { Ok(()) } else { Err(Failure::failed(errors.join("\n     "))) }
    }
}

/// Revokes all certificates that can be revoked. Returns their subjects, and an error for each of
/// the others.
fn revoke_each(ca: &Path, certificates: &[PathBuf]) -> (Vec<String>, Vec<String>) {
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

/// The revoked certificates.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RevokedCertificates {
    /// The subjects of the certificates.
    revoked: Vec<String>,
    /// The revocation list that the nodes need.
    file: PathBuf,
}

/// The arguments of `dmq cert user`.
#[derive(Debug, Args)]
pub(crate) struct UserCommand {
    /// Name of the user, without `User:`
    name: String,
    /// Directory of the CA [default: `security.directory` in services.json, else data/security]
    #[arg(long, value_name = "DIR")]
    ca: Option<PathBuf>,
    /// Directory to create for `client.crt` and `client.key` [default: the name of the user]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Validity period, in days
    #[arg(long, default_value_t = 365, value_name = "DAYS")]
    #[arg(value_parser = Quantity::Days.parser::<u32>(1..=3650))]
    days: u32,
}

impl UserCommand {
    fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let name = PrincipalName::of_user(&self.name).map_err(Failure::usage)?;
        let ca = self.ca.map_or_else(|| security_directory(connection), Ok)?;
        let directory = self.out.unwrap_or_else(|| PathBuf::from(&self.name));
        let valid_for = Duration::from_secs(u64::from(self.days) * DAY.as_secs());
        // The CA of the nodes can be external, and then the directory has only that of the users.
        if ca.join(CA_CERTIFICATE).exists() || !ca.join(USERS_CA_CERTIFICATE).exists() {
            check_same_authority(&ca, &directory, CA_CERTIFICATE)?;
        }
        check_same_authority(&ca, &directory, USERS_CA_CERTIFICATE)?;
        announce_new_authority(&ca, USERS_CA_CERTIFICATE);
        CertificateAuthority::open_or_create_for_users(&ca, CA_VALIDITY)
            .and_then(|authority| authority.issue_user(name.user(), valid_for))
            .and_then(|issued| issued.write(&directory, CLIENT_NAME))
            .map_err(Failure::failed)?;
        copy_authorities(&ca, &directory, CA_CERTIFICATE)?;
        copy(&ca, &directory, REVOKED_CERTIFICATES)?;
        connection.output.emit(&UserFiles { name: name.to_string(), directory })
    }
}

fn security_directory(connection: &ConnectionArgs) -> Result<PathBuf, Failure> {
    let file = ServicesFile::find(connection.services.as_deref())?;
    Ok(PathBuf::from(file.map_or_else(SecurityConfig::default, |file| file.security()).directory))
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
fn announce_new_authority(ca: &Path, name: &str) {
    if !ca.join(name).exists() {
        say!("Creating a new CA, because {} does not exist.", ca.join(name).display());
    }
}

impl NodeCommand {
    fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let file = ServicesFile::find(connection.services.as_deref())?;
        let cluster_id = self.cluster_id.or_else(|| file.as_ref().and_then(ServicesFile::cluster_id));
        let cluster_id = cluster_id.map(ClusterId).ok_or_else(|| Failure::usage(UNKNOWN_CLUSTER))?;
        let security = file.map_or_else(SecurityConfig::default, |file| file.security());
        let ca = self.ca.unwrap_or_else(|| PathBuf::from(security.directory));
        let (default_directory, file) = match self.member {
            CertificateHolder::Member(member) => (member.to_string(), member.to_string()),
            CertificateHolder::AnyMetadataNode => ("metadata".to_owned(), SECRET_NAME.to_owned()),
            CertificateHolder::AnyBroker => ("broker".to_owned(), SECRET_NAME.to_owned()),
        };
        let directory = self.out.unwrap_or_else(|| PathBuf::from(default_directory));
        if file == SECRET_NAME {
            check_same_role(&directory, self.member)?;
        }
        for name in [CA_CERTIFICATE, USERS_CA_CERTIFICATE] {
            check_same_authority(&ca, &directory, name)?;
        }
        announce_new_authority(&ca, CA_CERTIFICATE);
        let authority = CertificateAuthority::open_or_create(&ca, CA_VALIDITY).map_err(Failure::failed)?;
        let name = CertificateName { cluster_id, holder: self.member };
        let valid_for = Duration::from_secs(u64::from(self.days) * DAY.as_secs());
        authority
            .issue(name.clone(), &self.hosts, valid_for)
            .and_then(|issued| issued.write(&directory, &file))
            .map_err(Failure::failed)?;
        copy_authorities(&ca, &directory, CA_CERTIFICATE)?;
        // The node accepts user certificates only if this file exists.
        if !ca.join(USERS_CA_CERTIFICATE).exists() {
            CertificateAuthority::open_or_create_for_users(&ca, CA_VALIDITY).map_err(Failure::failed)?;
        }
        copy_authorities(&ca, &directory, USERS_CA_CERTIFICATE)?;
        copy(&ca, &directory, REVOKED_CERTIFICATES)?;
        connection.output.emit(&NodeFiles { name: name.to_string(), directory, ca })
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct UserFiles {
    name: String,
    directory: PathBuf,
}

impl Render for RevokedCertificates {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        for subject in &self.revoked {
            writeln!(out, "Revoked the certificate {subject}.")?;
        }
        writeln!(out, "Copy {} to the `security.directory` of all machines.", self.file.display())?;
        writeln!(out, "Nodes read it within seconds, without a restart.")
    }
}

impl Render for UserFiles {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "Created the certificate of {} in {}.", self.name, self.directory.display())?;
        writeln!(out, "`dmq --security-directory {}` logs in with it.", self.directory.display())
    }
}

impl Render for NodeFiles {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "Created the certificate of {} in {}.", self.name, self.directory.display())?;
        writeln!(out, "Copy this directory to the machine of the node, and set `security.directory` there.")?;
        writeln!(out, "The key of the CA is in {}. Keep it secret.", self.ca.display())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_covers_one_label_of_a_domain() {
        for host in ["*.dmq.svc", "dmq", "10.0.0.1"] {
            assert_eq!(check_certificate_host(host).as_deref(), Ok(host));
        }
        for host in ["*", "*.svc", "*.*.svc", "broker-*.dmq.svc", "*.10.0.0.1"] {
            assert!(check_certificate_host(host).is_err(), "{host}");
        }
    }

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
