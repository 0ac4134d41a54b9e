//! Directories in the form of a Kubernetes Secret: `tls.crt` and `tls.key`, shared by a role.

use std::{fs, os::unix::fs::symlink, path::Path};

use certificates::{CertificateAuthority, DAY};
use common::{BrokerId, CertificateHolder, CertificateName, ClusterMember};
use settings::services_json::SecurityMode::Required;
use tempfile::TempDir;

use super::{broker, connect, connected, load, name, node};
use crate::Tls;

fn write_role(directory: &Path, authority: &CertificateAuthority, holder: CertificateHolder, host: &str) {
    let name = CertificateName { cluster_id: broker().cluster_id, holder };
    authority.issue(name, &[host.to_owned()], DAY).unwrap().write(directory, "tls").unwrap();
    fs::write(directory.join("ca.crt"), authority.certificate()).unwrap();
}

fn secret(authority: &CertificateAuthority, holder: CertificateHolder) -> TempDir {
    let directory = TempDir::new().unwrap();
    write_role(directory.path(), authority, holder, "127.0.0.1");
    directory
}

#[tokio::test]
async fn a_certificate_of_a_role_stands_for_each_of_its_processes_and_no_other() {
    let authority = CertificateAuthority::create(DAY).unwrap();
    let brokers = secret(&authority, CertificateHolder::AnyBroker);
    let nodes = secret(&authority, CertificateHolder::AnyMetadataNode);
    let other_broker = name(ClusterMember::Broker(BrokerId(105)));
    let server = load(Required, nodes.path(), Some(node()));
    let client = load(Required, brokers.path(), Some(other_broker.clone()));
    let (opened, accepted) = connected(&client, &server).await;
    assert!(server.may_be(accepted.peer_name(), other_broker.member));
    assert!(!server.may_be(accepted.peer_name(), node().member));
    assert!(client.may_be(opened.peer_name(), node().member));
    assert!(!client.may_be(opened.peer_name(), broker().member));

    let error = Tls::load(Required, brokers.path(), Some(node())).unwrap_err().to_string();
    assert!(error.contains("belongs to dmq://test/broker/*, not to dmq://test/metadata/1"), "{error}");
}

#[tokio::test]
async fn a_client_presents_the_certificate_of_a_user_but_not_that_of_a_node() {
    let authority = CertificateAuthority::create(DAY).unwrap();
    let brokers = secret(&authority, CertificateHolder::AnyBroker);
    let users = CertificateAuthority::open_or_create_for_users(brokers.path(), DAY).unwrap();
    let server = load(Required, brokers.path(), Some(broker()));
    let (_, accepted) = connected(&load(Required, brokers.path(), None), &server).await;
    assert!(accepted.peer_certificate().is_none());

    let admin = secret(&authority, CertificateHolder::AnyBroker);
    users.issue_user("admin", DAY).unwrap().write(admin.path(), "tls").unwrap();
    let (_, accepted) = connected(&load(Required, admin.path(), None), &server).await;
    assert!(accepted.peer_user().is_some());
    let (_, accepted) = connected(&Tls::load_anonymous(Required, admin.path()).unwrap(), &server).await;
    assert!(accepted.peer_certificate().is_none());
}

/// The kubelet writes a new directory, and replaces the link `..data`.
#[tokio::test]
async fn a_secret_is_replaced_without_a_restart() {
    let authority = CertificateAuthority::create(DAY).unwrap();
    let mount = TempDir::new().unwrap();
    let publish = |version: &str, host: &str| {
        write_role(&mount.path().join(version), &authority, CertificateHolder::AnyBroker, host);
        symlink(version, mount.path().join("..data_tmp")).unwrap();
        fs::rename(mount.path().join("..data_tmp"), mount.path().join("..data")).unwrap();
    };
    publish("..1", "broker.example.com");
    for file in ["ca.crt", "tls.crt", "tls.key"] {
        symlink(format!("..data/{file}"), mount.path().join(file)).unwrap();
    }
    let server = load(Required, mount.path(), Some(broker()));
    let client = load(Required, mount.path(), None);
    assert!(connect(&client, &server).await.0.is_err());
    publish("..2", "127.0.0.1");
    assert!(server.reload().unwrap());
    connected(&client, &server).await;
}
