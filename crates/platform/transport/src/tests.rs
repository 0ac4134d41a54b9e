//! Tests with real sockets and new certificates.

mod company_files;
mod secrets;

use std::{io::IoSlice, path::Path, sync::Arc, time::Duration};

use bytes::BytesMut;
use certificates::{CertificateAuthority, DAY, IssuedCertificate};
use common::{BrokerId, ClusterId, ClusterMember, NodeId, NodeName};
use rustls::pki_types::UnixTime;
use settings::services_json::SecurityMode;
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

use crate::{AcceptError, CertificateError, Stream, Tls, WebConnector, buffer_memory::BufferMemory};

const LIMIT: Duration = Duration::from_secs(10);

fn name(member: ClusterMember) -> NodeName {
    NodeName { cluster_id: ClusterId("test".to_owned()), member }
}

fn broker() -> NodeName {
    name(ClusterMember::Broker(BrokerId(101)))
}

fn node() -> NodeName {
    name(ClusterMember::MetadataNode(NodeId(1)))
}

fn issue(authority: &CertificateAuthority, name: &NodeName) -> IssuedCertificate {
    authority.issue(name, &["127.0.0.1".to_owned()], DAY).unwrap()
}

/// A directory with the certificates of a broker and a metadata node.
fn directory() -> (TempDir, CertificateAuthority) {
    let directory = TempDir::new().unwrap();
    let authority = CertificateAuthority::open_or_create(directory.path(), DAY).unwrap();
    for name in [broker(), node()] {
        issue(&authority, &name).write(directory.path(), &name.member.to_string()).unwrap();
    }
    (directory, authority)
}

fn load(mode: SecurityMode, directory: &Path, name: Option<NodeName>) -> Tls {
    Tls::load(mode, directory, name).unwrap()
}

/// Connects `client` to `server`. The handshake of a client can succeed although the server refuses
/// its certificate.
async fn connect(client: &Tls, server: &Tls) -> (std::io::Result<Stream>, Result<Stream, AcceptError>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let accepting = async { server.accept(listener.accept().await.unwrap().0, LIMIT).await };
    tokio::join!(client.connect("127.0.0.1", port), accepting)
}

async fn connected(client: &Tls, server: &Tls) -> (Stream, Stream) {
    let (client, server) = connect(client, server).await;
    (client.unwrap(), server.unwrap())
}

async fn send(from: &mut Stream, to: &mut Stream) {
    from.write_all(b"hello").await.unwrap();
    from.flush().await.unwrap();
    let mut bytes = [0; 5];
    to.read_exact(&mut bytes).await.unwrap();
    assert_eq!(&bytes, b"hello");
}

async fn exchange(client: &mut Stream, server: &mut Stream) {
    send(client, server).await;
    send(server, client).await;
}

#[tokio::test]
async fn both_ends_know_the_node_at_the_other_end() {
    let (directory, _) = directory();
    let server = load(SecurityMode::Required, directory.path(), Some(broker()));
    let client = load(SecurityMode::Required, directory.path(), Some(node()));
    let (mut client, mut accepted) = connected(&client, &server).await;
    assert_eq!(
        (client.peer_name(), accepted.peer_name()),
        (Some(&(&broker()).into()), Some(&(&node()).into()))
    );
    exchange(&mut client, &mut accepted).await;
    assert!(server.may_be(accepted.peer_name(), node().member));
    assert!(!server.may_be(accepted.peer_name(), broker().member));
    // Programs without a certificate are not nodes.
    let program = load(SecurityMode::Required, directory.path(), None);
    let (mut client, mut accepted) = connected(&program, &server).await;
    assert_eq!(accepted.peer_name(), None);
    assert!(!server.may_be(None, node().member));
    exchange(&mut client, &mut accepted).await;
    drop(client);
    assert_eq!(accepted.read(&mut [0]).await.unwrap(), 0);
}

/// Java reports an alert during the handshake as a failed authentication, and does not retry.
#[tokio::test]
async fn abandoned_handshake_ends_without_an_alert() {
    let (directory, _) = directory();
    let server = load(SecurityMode::Required, directory.path(), Some(broker()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    // The first byte of a ClientHello, and then the end of the stream.
    client.write_all(&[22]).await.unwrap();
    client.shutdown().await.unwrap();
    assert!(server.accept(listener.accept().await.unwrap().0, LIMIT).await.is_err());
    let mut received = Vec::new();
    client.read_to_end(&mut received).await.unwrap();
    assert_eq!(received, b"");
}

#[tokio::test]
async fn large_frames_arrive_complete_and_in_order() {
    transfer_large_frame().await;
    // Without memory for large buffers, connections use small ones.
    let _all = BufferMemory::exhaust();
    transfer_large_frame().await;
}

async fn transfer_large_frame() {
    let (directory, _) = directory();
    let server = load(SecurityMode::Required, directory.path(), Some(broker()));
    let (mut client, mut accepted) =
        connected(&load(SecurityMode::Required, directory.path(), None), &server).await;
    let sent: Vec<u8> = (0..3_000_000_u32).map(|index| (index % 251) as u8).collect();
    let write = async {
        let (_, write) = client.split();
        let mut rest = sent.as_slice();
        while !rest.is_empty() {
            let (first, second) = rest.split_at(rest.len().min(100));
            match write.try_write_vectored(&[IoSlice::new(first), IoSlice::new(second)]) {
                Ok(written) => rest = &rest[written..],
                Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => {
                    write.writable().await.unwrap()
                }
                Err(error) => panic!("{error}"),
            }
        }
        while write.try_flush().is_err() {
            write.writable().await.unwrap();
        }
    };
    let read = async {
        let (read, _) = accepted.split();
        let mut received = BytesMut::with_capacity(sent.len());
        while received.len() < sent.len() {
            // The buffer of the session may already contain all remaining data.
            tokio::time::timeout(LIMIT, read.readable()).await.unwrap().unwrap();
            match read.try_read_buf(&mut received) {
                Ok(0) => panic!("the stream ended after {} bytes", received.len()),
                Ok(_) => {}
                Err(error) => assert_eq!(error.kind(), std::io::ErrorKind::WouldBlock),
            }
        }
        received
    };
    let ((), received) = tokio::join!(write, read);
    assert!(received == sent);
}

#[tokio::test]
async fn optional_accepts_both_and_required_refuses_plain_clients() {
    let (directory, _) = directory();
    for (mode, is_accepted) in [(SecurityMode::Optional, true), (SecurityMode::Required, false)] {
        let server = load(mode, directory.path(), Some(broker()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut plain = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        plain.write_all(b"\0\0\0\x02hi").await.unwrap();
        match server.accept(listener.accept().await.unwrap().0, LIMIT).await {
            Ok(mut accepted) => {
                assert!(is_accepted && !accepted.is_encrypted());
                let mut bytes = [0; 6];
                accepted.read_exact(&mut bytes).await.unwrap();
                assert_eq!(&bytes, b"\0\0\0\x02hi");
            }
            Err(error) => assert!(!is_accepted && matches!(error, AcceptError::Plain(_)), "{error}"),
        }
        let (mut client, mut accepted) =
            connected(&load(mode, directory.path(), Some(node())), &server).await;
        assert!(client.is_encrypted());
        exchange(&mut client, &mut accepted).await;
        assert_eq!((server.accepted().plain, server.accepted().encrypted), (1, 1));
    }
}

#[tokio::test]
async fn optional_clients_reach_servers_without_tls() {
    let (directory, _) = directory();
    for response in [&b""[..], b"HTTP/1.1 400 Bad Request\r\n\r\n"] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let serve = async {
            let mut refused = listener.accept().await.unwrap().0;
            refused.read_u8().await.unwrap();
            refused.write_all(response).await.unwrap();
            drop(refused);
            listener.accept().await.unwrap()
        };
        let client = load(SecurityMode::Optional, directory.path(), Some(node()));
        let (connected, _) = tokio::join!(client.connect("127.0.0.1", port), serve);
        assert!(!connected.unwrap().is_encrypted());
        // The next connection does not try TLS first.
        let (connected, _) = tokio::join!(client.connect("127.0.0.1", port), listener.accept());
        assert!(!connected.unwrap().is_encrypted());
    }
}

#[tokio::test]
async fn foreign_and_revoked_certificates_are_refused() {
    let ((directory, authority), (foreign, _)) = (directory(), directory());
    let server = load(SecurityMode::Required, directory.path(), Some(broker()));
    for mode in [SecurityMode::Optional, SecurityMode::Required] {
        // Each end refuses the certificate of the other.
        let (client, accepted) = connect(&load(mode, foreign.path(), Some(node())), &server).await;
        assert!(client.unwrap_err().to_string().contains("invalid peer certificate"));
        assert!(matches!(accepted, Err(AcceptError::Handshake(_))));
    }
    // A client that trusts the server, but whose own certificate has another issuer.
    let stolen = authority.issue(&node(), &[], DAY).unwrap();
    stolen.write(directory.path(), &node().member.to_string()).unwrap();
    let client = load(SecurityMode::Required, directory.path(), Some(node()));
    let (_connected, accepted) = connected(&client, &server).await;
    let certificate = accepted.peer_certificate().unwrap();
    assert!(server.is_valid(certificate));
    certificates::revoke(directory.path(), &directory.path().join("metadata-1.crt")).unwrap();
    assert!(server.reload().unwrap());
    assert!(!server.is_valid(certificate), "the open connection must end, too");
    let (_, accepted) = connect(&client, &server).await;
    assert!(accepted.unwrap_err().to_string().contains("Revoked"));
}

#[tokio::test]
async fn a_revoked_server_receives_nothing_more_on_an_open_connection() {
    let (directory, authority) = directory();
    let server = load(SecurityMode::Required, directory.path(), Some(broker()));
    let client = load(SecurityMode::Required, directory.path(), Some(node()));
    let (mut opened, _accepted) = connected(&client, &server).await;
    issue(&authority, &node()).write(directory.path(), "other").unwrap();
    for (revoked, is_written) in [("other.crt", true), ("broker-101.crt", false)] {
        certificates::revoke(directory.path(), &directory.path().join(revoked)).unwrap();
        assert!(client.reload().unwrap());
        assert_eq!(opened.write_all(b"secret").await.is_ok(), is_written, "{revoked}");
    }
}

/// The CA of the users signs the name of a node, and the CA of the nodes that of a user.
#[tokio::test]
async fn a_ca_cannot_sign_the_other_kind_of_certificate() {
    let (directory, authority) = directory();
    let users = CertificateAuthority::open_or_create_for_users(directory.path(), DAY).unwrap();
    let server = load(SecurityMode::Required, directory.path(), Some(broker()));
    let of_user = authority.issue_user("admin", DAY).unwrap();
    for (certificate, is_user) in [(issue(&users, &node()), true), (of_user, false)] {
        certificate.write(directory.path(), "client").unwrap();
        let client = load(SecurityMode::Required, directory.path(), None);
        let (_connected, accepted) = connected(&client, &server).await;
        assert_eq!((accepted.peer_name(), accepted.peer_user().is_some()), (None, is_user));
    }
}

#[tokio::test]
async fn nodes_refuse_servers_of_another_cluster() {
    let (directory, authority) = directory();
    let client = load(SecurityMode::Required, directory.path(), Some(node()));
    let program = load(SecurityMode::Required, directory.path(), None);
    for (cluster, hosts, node_accepts, program_accepts) in [
        ("test", vec![], true, false),
        ("test", vec!["127.0.0.1".to_owned()], true, true),
        ("other", vec![], false, false),
        ("other", vec!["127.0.0.1".to_owned()], false, true),
    ] {
        let name = NodeName { cluster_id: ClusterId(cluster.to_owned()), ..broker() };
        authority.issue(&name, &hosts, DAY).unwrap().write(directory.path(), "broker-101").unwrap();
        let server = load(SecurityMode::Required, directory.path(), Some(name));
        assert_eq!(connect(&client, &server).await.0.is_ok(), node_accepts, "{cluster} {hosts:?}");
        assert_eq!(connect(&program, &server).await.0.is_ok(), program_accepts, "{cluster} {hosts:?}");
    }
}

#[tokio::test]
async fn connections_are_valid_until_their_certificate_expires() {
    let (directory, _) = directory();
    let server = load(SecurityMode::Required, directory.path(), Some(broker()));
    let client = load(SecurityMode::Required, directory.path(), Some(node()));
    let (_connected, accepted) = connected(&client, &server).await;
    let certificate = accepted.peer_certificate().unwrap();
    // Another CA replaces the one that has signed the certificate.
    for file in ["ca.crt", "ca.key"] {
        std::fs::remove_file(directory.path().join(file)).unwrap();
    }
    let other = CertificateAuthority::open_or_create(directory.path(), DAY).unwrap();
    issue(&other, &broker()).write(directory.path(), &broker().member.to_string()).unwrap();
    assert!(server.reload().unwrap() && server.is_valid(certificate));
    let tomorrow = Duration::from_secs(UnixTime::now().as_secs()) + DAY + Duration::from_secs(1);
    assert!(!server.is_valid_at(certificate, UnixTime::since_unix_epoch(tomorrow)));
}

#[tokio::test]
async fn changed_certificates_apply_to_new_connections() {
    let (directory, authority) = directory();
    let server = Arc::new(load(SecurityMode::Required, directory.path(), Some(broker())));
    let program = load(SecurityMode::Required, directory.path(), None);
    let (mut client, mut accepted) = connected(&program, &server).await;
    assert!(!server.reload().unwrap());
    let first = server.expiries();
    assert_eq!(
        first.iter().map(|expiry| expiry.file.as_str()).collect::<Vec<_>>(),
        ["broker-101.crt", "ca.crt"]
    );

    // An incomplete change: the key does not match the certificate.
    let renewed = authority.issue(&broker(), &["127.0.0.1".to_owned()], 2 * DAY).unwrap();
    certificates::write(&directory.path().join("broker-101.key"), &renewed.key, 0o600).unwrap();
    assert!(matches!(server.reload(), Err(CertificateError::Invalid { .. })));
    assert_eq!(server.expiries(), first);
    connected(&program, &server).await;

    renewed.write(directory.path(), "broker-101").unwrap();
    assert!(server.reload().unwrap());
    assert!(server.expiries()[0].expires_at > first[0].expires_at);
    connected(&program, &server).await;
    exchange(&mut client, &mut accepted).await;
}

#[tokio::test]
async fn web_servers_need_a_certificate_of_the_given_ca() {
    let (directory, _) = directory();
    let server = load(SecurityMode::Required, directory.path(), Some(broker()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let with_file = |file: &str| WebConnector::new(&directory.path().join(file)).unwrap();
    let clients = [
        ("ca.crt", with_file("ca.crt"), true),
        ("missing.crt", with_file("missing.crt"), false),
        ("system", WebConnector::with_system_roots().unwrap(), false),
    ];
    for (roots, client, is_trusted) in clients {
        let accepting = async { server.accept(listener.accept().await.unwrap().0, LIMIT).await };
        let (connected, accepted) = tokio::join!(client.connect("127.0.0.1", port), accepting);
        assert_eq!((connected.is_ok(), accepted.is_ok()), (is_trusted, is_trusted), "{roots}");
    }
    let error = WebConnector::new(&directory.path().join("broker-101.key")).unwrap_err();
    assert!(error.to_string().contains("no certificate"), "{error}");
}

#[test]
fn a_certificate_of_another_process_is_refused_at_the_start() {
    let (directory, authority) = directory();
    issue(&authority, &node()).write(directory.path(), "broker-101").unwrap();
    let error = Tls::load(SecurityMode::Required, directory.path(), Some(broker())).unwrap_err();
    let expected = "the certificate belongs to dmq://test/metadata/1, not to dmq://test/broker/101";
    assert!(error.to_string().ends_with(expected), "{error}");
    let missing = Tls::load(SecurityMode::Required, Path::new("/nonexistent"), None).unwrap_err();
    assert!(matches!(missing, CertificateError::Read { .. }));
}
