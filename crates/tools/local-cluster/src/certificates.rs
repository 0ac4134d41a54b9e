//! Creates the certificates of all processes on this machine.

use std::{path::Path, time::Duration};

use ::certificates::{CLIENT_NAME, CertificateAuthority, CertificateError, DAY};
use common::{ClusterMember, Endpoint, NodeName};
use settings::services_json::ClusterConfig;

/// The validity period of a new CA.
pub const CA_VALIDITY: Duration = Duration::from_secs(10 * 365 * DAY.as_secs());

/// The validity period of a node certificate.
pub const NODE_VALIDITY: Duration = Duration::from_secs(365 * DAY.as_secs());

/// The user with all permissions in a cluster created on this machine.
pub const ADMIN: &str = "admin";

/// The host names and addresses of this machine.
const LOCAL_HOSTS: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// Creates a new certificate for each process of `config` in its `security.directory`. Creates the
/// CAs if they do not exist, and a certificate that programs on this machine use to log in as
/// [`ADMIN`].
///
/// # Errors
/// Returns an error if the directory cannot be written to, or contains the certificate of another
/// CA without its key.
pub fn create_certificates(config: &ClusterConfig) -> Result<(), CertificateError> {
    create_node_certificates(config)?;
    let directory = Path::new(&config.security.directory);
    let users = CertificateAuthority::open_or_create_for_users(directory, CA_VALIDITY)?;
    users.issue_user(ADMIN, NODE_VALIDITY)?.write(directory, CLIENT_NAME)
}

/// Creates a new certificate for each process of `config`, like [`create_certificates`].
pub(crate) fn create_node_certificates(config: &ClusterConfig) -> Result<(), CertificateError> {
    let directory = Path::new(&config.security.directory);
    let authority = CertificateAuthority::open_or_create(directory, CA_VALIDITY)?;
    let nodes = config.metadata_nodes.iter();
    let nodes = nodes.map(|node| (ClusterMember::MetadataNode(node.id), vec![node.host.clone()], &node.url));
    let brokers = config.brokers.iter().map(|broker| {
        let listeners = broker.kafka_listeners().into_iter().map(|listener| listener.advertised_host);
        let hosts: Vec<String> = std::iter::once(broker.host.clone()).chain(listeners).collect();
        (ClusterMember::Broker(broker.id), hosts, &broker.url)
    });
    for (member, mut hosts, url) in nodes.chain(brokers) {
        hosts.extend(LOCAL_HOSTS.map(str::to_owned));
        hosts.extend(Endpoint::parse_url(url).map(|endpoint| endpoint.host().to_owned()));
        hosts.sort();
        hosts.dedup();
        let name = NodeName { cluster_id: config.cluster_id.clone(), member };
        authority.issue(&name, &hosts, NODE_VALIDITY)?.write(directory, &member.to_string())?;
    }
    Ok(())
}
