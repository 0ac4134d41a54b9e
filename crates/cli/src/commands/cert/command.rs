//! The commands of `dmq cert` that work on files.

use std::{
    io::{self, Write},
    path::PathBuf,
    time::Duration,
};

use certificates::{CA_CERTIFICATE, DAY, REVOKED_CERTIFICATES, USERS_CA_CERTIFICATE};
use clap::{Args, Subcommand};
use common::{CertificateHolder, CertificateName, ClusterId, PrincipalName};
use operations::certificate_files::{IssueOptions, revoke_each};
use serde::Serialize;
use settings::{Quantity, services_json::SecurityConfig};

use super::{
    kubernetes::KubernetesCommand,
    names::{check_certificate_host, check_cluster_id},
};
use crate::{
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, notify},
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
        let ca = self.ca.map_or_else(|| existing_ca(connection), Ok)?;
        let (revoked, errors) = revoke_each(&ca, &self.certificates);
        if !revoked.is_empty() {
            connection.output.emit(&RevokedCertificates { revoked, file: ca.join(REVOKED_CERTIFICATES) })?;
        }
        if errors.is_empty() { Ok(()) } else { Err(Failure::failed(errors.join("\n     "))) }
    }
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
        let ca = self.ca.map_or_else(|| existing_ca(connection), Ok)?;
        let directory = self.out.unwrap_or_else(|| PathBuf::from(&self.name));
        let valid_for = Duration::from_secs(u64::from(self.days) * DAY.as_secs());
        IssueOptions { ca: &ca, directory: &directory, valid_for, notify }.issue_user(&name)?;
        connection.output.emit(&UserFiles { name: name.to_string(), directory })
    }
}

fn existing_ca(connection: &ConnectionArgs) -> Result<PathBuf, Failure> {
    let file = ServicesFile::find(connection.services.as_deref())?;
    let directory =
        PathBuf::from(file.map_or_else(SecurityConfig::default, |file| file.security()).directory);
    // No cluster would accept the certificates of a CA that was created by mistake.
    if ![CA_CERTIFICATE, USERS_CA_CERTIFICATE].iter().any(|file| directory.join(file).exists()) {
        let directory = directory.display();
        return Err(Failure::usage(format!("{directory} contains no CA; specify its directory with --ca")));
    }
    Ok(directory)
}

impl NodeCommand {
    fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let file = ServicesFile::find(connection.services.as_deref())?;
        let cluster_id = self.cluster_id.or_else(|| file.as_ref().and_then(ServicesFile::cluster_id));
        let cluster_id = cluster_id.map(ClusterId).ok_or_else(|| Failure::usage(UNKNOWN_CLUSTER))?;
        let security = file.map_or_else(SecurityConfig::default, |file| file.security());
        let ca = self.ca.unwrap_or_else(|| PathBuf::from(security.directory));
        let default_directory = match self.member {
            CertificateHolder::Member(member) => member.to_string(),
            CertificateHolder::AnyMetadataNode => "metadata".to_owned(),
            CertificateHolder::AnyBroker => "broker".to_owned(),
        };
        let directory = self.out.unwrap_or_else(|| PathBuf::from(default_directory));
        let name = CertificateName { cluster_id, holder: self.member };
        let valid_for = Duration::from_secs(u64::from(self.days) * DAY.as_secs());
        IssueOptions { ca: &ca, directory: &directory, valid_for, notify }.issue_node(&name, &self.hosts)?;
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
