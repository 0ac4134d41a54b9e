//! `dmq cert kubernetes`: keeps the certificates of a cluster in Secrets. Helm's own functions
//! cannot create a certificate with a URI, and would put keys into the rendered manifests.

use std::{
    io::{self, Write},
    path::PathBuf,
};

use certificates::Subject;
use clap::Args;
use common::{CertificateHolder, CertificateName, ClusterId, PrincipalName};
use operations::kubernetes::{
    reconcile::{DesiredSecrets, SecretChange, reconcile_secrets},
    secrets_api::SecretsApi,
};
use serde::Serialize;
use settings::Quantity;

use super::names::{check_certificate_host, check_cluster_id};
use crate::{connection::ConnectionArgs, exit::Failure, output::Render, services::ServicesFile};

/// The arguments of `dmq cert kubernetes`.
#[derive(Debug, Args)]
pub(crate) struct KubernetesCommand {
    /// First part of the names of the Secrets
    #[arg(long, value_parser = check_prefix)]
    prefix: String,
    /// ID of the cluster [default: `clusterId` in services.json]
    #[arg(long, value_name = "ID", value_parser = check_cluster_id)]
    cluster_id: Option<String>,
    /// Host name, wildcard or IP address at which clients reach brokers; can be repeated
    #[arg(long = "broker-host", value_name = "HOST", required = true, value_parser = check_certificate_host)]
    broker_hosts: Vec<String>,
    /// Host name, wildcard or IP address at which clients reach metadata nodes; can be repeated
    #[arg(long = "metadata-host", value_name = "HOST", required = true, value_parser = check_certificate_host)]
    metadata_hosts: Vec<String>,
    /// Name of the administrator, without `User:`
    #[arg(long, value_name = "NAME", default_value = "admin")]
    admin: String,
    /// Another user, whose certificate is in the Secret `PREFIX-NAME-tls`; can be repeated
    #[arg(long = "client", value_name = "NAME", value_parser = check_client)]
    clients: Vec<String>,
    /// Validity period, in days
    #[arg(long, default_value_t = 365, value_name = "DAYS")]
    #[arg(value_parser = Quantity::Days.parser::<u32>(1..=3650))]
    days: u32,
    /// Replace all certificates now, except those of the CAs
    #[arg(long)]
    renew: bool,
    /// Directory with the token of the service account
    #[arg(long, value_name = "DIR", default_value = "/var/run/secrets/kubernetes.io/serviceaccount")]
    service_account: PathBuf,
}

/// The prefix becomes part of URLs.
fn check_prefix(prefix: &str) -> Result<String, &'static str> {
    let is_valid = prefix.starts_with(|first: char| first.is_ascii_alphanumeric())
        && prefix.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.'));
    if is_valid { Ok(prefix.to_owned()) } else { Err("use lowercase letters, digits, `-` and `.`") }
}

/// The name becomes part of the name of a Secret.
fn check_client(name: &str) -> Result<String, &'static str> {
    if ["broker", "metadata", "admin"].contains(&name) {
        return Err("the Secret for this name has another purpose; use another name");
    }
    check_prefix(name)
}

#[derive(Serialize)]
#[serde(transparent)]
struct SecretChanges(Vec<SecretChange>);

impl KubernetesCommand {
    pub(super) fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let subjects = self.subjects(connection)?;
        let ca_name = format!("{}-ca", self.prefix);
        let desired = DesiredSecrets { ca_name, subjects, days: self.days, renew: self.renew };
        let api = SecretsApi::of_pod(&self.service_account)?;
        let changes = runtime::executor::block_on(1, reconcile_secrets(&api, desired));
        let changes =
            changes.map_err(|error| Failure::failed(format!("cannot start the runtime: {error}")))?;
        connection.output.emit(&SecretChanges(changes?))
    }

    /// Returns the name of each Secret, except that of the CAs, with the owner of its certificate.
    fn subjects(&self, connection: &ConnectionArgs) -> Result<Vec<(String, Subject)>, Failure> {
        let cluster_id = match &self.cluster_id {
            Some(id) => Some(id.clone()),
            None => ServicesFile::find(connection.services.as_deref())?
                .as_ref()
                .and_then(ServicesFile::cluster_id),
        };
        let cluster_id = cluster_id.ok_or_else(|| Failure::usage("specify --cluster-id or --services"))?;
        let role = |holder, hosts: &[String]| Subject::Node {
            name: CertificateName { cluster_id: ClusterId(cluster_id.clone()), holder },
            hosts: hosts.to_vec(),
        };
        let admin = PrincipalName::of_user(&self.admin).map_err(Failure::usage)?;
        let subjects = [
            ("broker", role(CertificateHolder::AnyBroker, &self.broker_hosts)),
            ("metadata", role(CertificateHolder::AnyMetadataNode, &self.metadata_hosts)),
            ("admin", Subject::User(admin.user().to_owned())),
        ];
        let clients = self.clients.iter().map(|name| (name.as_str(), Subject::User(name.clone())));
        let subjects = subjects.into_iter().chain(clients);
        Ok(subjects.map(|(name, subject)| (format!("{}-{name}-tls", self.prefix), subject)).collect())
    }
}

impl Render for SecretChanges {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        self.0
            .iter()
            .try_for_each(|SecretChange { secret, change }| writeln!(out, "secret/{secret} {change}"))
    }
}
