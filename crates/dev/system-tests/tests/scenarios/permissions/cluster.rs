//! A cluster that requires TLS and enforces permissions, and clients for its users.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
};

use access::{AclBinding, PatternType, Permission, binding::WILDCARD};
use common::{ClusterMember, NodeName};
use http_api::routes;
use kafka_client::Address;
use kafka_wire::{
    ErrorCode,
    messages::{
        FindCoordinatorRequest, InitProducerIdRequest, OffsetCommitRequest, SaslAuthenticateRequest,
        SaslHandshakeRequest,
        offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
    },
};
use lab::attack::{Attacker, Port};
use local_cluster::{ClusterSpec, LocalCluster};
use serde_json::{Value, json};
use settings::services_json::{AuthorizationMode, SecurityMode};
use testkit::{Cluster, DEADLINE, Storage, eventually};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::timeout,
};
use transport::{PasswordLogin, Stream, Tls};
use uuid::Uuid;

use super::{EXISTING, Grants, Names};
use crate::{dmq, kafka_connection::KafkaConnection};

/// The address of all processes.
const HOST: &str = "127.0.0.1";

/// The sender of a request.
#[derive(Clone, Copy)]
pub(super) enum Sender<'a> {
    /// The super user, who logs in with a certificate.
    Administrator,
    /// A client without a login.
    Anonymous,
    /// A user with this API token.
    User(&'a Token),
}

/// An API token with its user.
pub(super) struct Token {
    user: String,
    token: String,
}

/// The last event of a stream that does not end: all keys have been sent.
pub(super) const END_OF_KEYS: &str = "event: complete";

/// The tokens of users by their permissions.
pub(super) type Tokens = BTreeMap<Grants, Token>;

/// A secure cluster with one metadata node and one broker. The resources of [`EXISTING`] exist.
pub(super) struct SecureCluster {
    cluster: Cluster,
    administrator: Arc<Tls>,
    others: Arc<Tls>,
}

impl SecureCluster {
    pub(super) async fn start() -> Self {
        Self::start_with(|_| ()).await
    }

    /// Starts the cluster with a changed specification.
    pub(super) async fn start_with(configure: impl FnOnce(&mut ClusterSpec)) -> Self {
        let cluster = Cluster::launch(dmq(), Storage::Sqlite, |spec| {
            (spec.nodes, spec.brokers) = (1, 1);
            configure(spec);
            (spec.security, spec.authorization) = (SecurityMode::Required, AuthorizationMode::Enforce);
        })
        .await;
        let directory = Path::new(&cluster.config().security.directory);
        let administrator = Arc::new(Tls::load(SecurityMode::Required, directory, None).unwrap());
        // A directory without the certificate of the administrator.
        let certificates = tempfile::tempdir().unwrap();
        std::fs::copy(directory.join("ca.crt"), certificates.path().join("ca.crt")).unwrap();
        let others = Arc::new(Tls::load(SecurityMode::Required, certificates.path(), None).unwrap());
        let cluster = Self { cluster, administrator, others };
        for port in [cluster.metadata_port()].into_iter().chain(cluster.broker_ports()) {
            eventually("the process is ready", 2 * DEADLINE, async || {
                let Ok(stream) = cluster.administrator.connect(HOST, port).await else {
                    return Err("it does not accept connections".to_owned());
                };
                match parts(&exchange(stream, "", "GET", "/readyz?verbose", None).await) {
                    (200, _) => Ok(()),
                    (status, body) => Err(format!("{status} {body}")),
                }
            })
            .await;
        }
        cluster.create(EXISTING).await;
        cluster
    }

    /// Creates a topic, a group, a transactional id, a key, and a job queue with the name of the
    /// topic.
    pub(super) async fn create(&self, names: Names) {
        self.create_kafka_resources(names).await;
        self.create_queue_and_key(names).await;
    }

    pub(super) fn metadata_port(&self) -> u16 {
        self.cluster.config().metadata_nodes[0].port
    }

    pub(super) fn broker_port(&self) -> u16 {
        self.cluster.config().brokers[0].port
    }

    pub(super) fn broker_ports(&self) -> Vec<u16> {
        self.cluster.config().brokers.iter().map(|broker| broker.port).collect()
    }

    async fn create_kafka_resources(&self, names: Names) {
        let topic = json!({"topicName": names.topic, "numPartitions": 1, "replicationFactor": 1});
        let (status, body) = self
            .send(
                self.metadata_port(),
                Sender::Administrator,
                "POST",
                routes::CREATE_TOPIC.path,
                Some(&topic),
            )
            .await;
        assert_eq!(status, 201, "{body}");
        let mut clients = Vec::new();
        for broker in &self.cluster.config().brokers {
            let stream = self.administrator.connect(HOST, broker.kafka_port.unwrap()).await;
            clients.push(KafkaConnection(stream.unwrap()));
        }
        let offsets = |group: &str| OffsetCommitRequest {
            group_id: group.into(),
            topics: vec![OffsetCommitRequestTopic {
                name: names.topic.into(),
                partitions: vec![OffsetCommitRequestPartition::default()],
                ..OffsetCommitRequestTopic::default()
            }],
            ..OffsetCommitRequest::default()
        };
        let producer = InitProducerIdRequest {
            transactional_id: Some(names.transactional_id.into()),
            transaction_timeout_ms: 60_000,
            ..InitProducerIdRequest::default()
        };
        eventually("the group and the transactional id exist", DEADLINE, async || {
            // The first request for a coordinator creates its topic.
            for (key, key_type) in [(names.group, 0), (names.transactional_id, 1)] {
                let coordinator =
                    FindCoordinatorRequest { key: key.into(), key_type, ..FindCoordinatorRequest::default() };
                clients[0].call(3, &coordinator).await;
            }
            // One of the brokers is the coordinator of each request.
            let mut errors = [const { Vec::new() }; 3];
            for client in &mut clients {
                errors[0].push(client.call(4, &producer).await.error_code);
                // Users who see only the existing group must not see that it has read the topic.
                for (errors, group) in errors[1..].iter_mut().zip([names.group, EXISTING.group]) {
                    errors.push(client.call(8, &offsets(group)).await.topics[0].partitions[0].error_code);
                }
            }
            let exist = errors.iter().all(|errors| errors.iter().any(|error| error.is_none()));
            if exist { Ok(()) } else { Err(format!("{errors:?}")) }
        })
        .await;
    }

    async fn create_queue_and_key(&self, names: Names) {
        let port = self.broker_port();
        let sender = Sender::Administrator;
        let queue = routes::DESCRIBE_QUEUE.path_with(&[&names.topic]);
        let value = json!({"value": true});
        let key = format!("{}/{}", routes::LIST_KEYS.path, names.key);
        eventually("the queue and the key exist", DEADLINE, async || {
            for (method, path, body) in [
                ("PUT", queue.as_str(), None),
                ("GET", routes::LIST_QUEUES.path, None),
                ("PUT", key.as_str(), Some(&value)),
            ] {
                let (status, body) = self.send(port, sender, method, path, body).await;
                if status != 200 {
                    return Err(format!("{method} {path}: {status} {body}"));
                }
            }
            Ok(())
        })
        .await;
    }

    pub(super) async fn topic_id(&self) -> Uuid {
        let path = routes::GET_TOPIC.path_with(&[&EXISTING.topic]);
        let topic = self.send(self.metadata_port(), Sender::Administrator, "GET", &path, None).await;
        let topic: Value = serde_json::from_str(&topic.1).unwrap();
        topic["topicId"].as_str().unwrap_or_else(|| panic!("{topic}")).parse().unwrap()
    }

    /// Sends an HTTP request to the process at `port`. Returns the status and the body of the
    /// response.
    pub(super) async fn send(
        &self,
        port: u16,
        sender: Sender<'_>,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> (u16, String) {
        parts(&self.respond(port, sender, method, path, body).await)
    }

    /// Like [`send`](Self::send), but returns the whole response.
    pub(super) async fn respond(
        &self,
        port: u16,
        sender: Sender<'_>,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> String {
        let (tls, login) = match sender {
            Sender::Administrator => (&*self.administrator, String::new()),
            Sender::Anonymous => (&*self.others, String::new()),
            Sender::User(token) => (&*self.others, format!("authorization: Bearer {}\r\n", token.token)),
        };
        exchange(tls.connect(HOST, port).await.unwrap(), &login, method, path, body).await
    }

    /// Sends a GET request to the metadata node with the certificate of the broker, but without its
    /// proof. `headers` are complete lines.
    pub(super) async fn get_as_broker(&self, headers: &str, path: &str) -> (u16, String) {
        let config = self.cluster.config();
        let member = ClusterMember::Broker(config.brokers[0].id);
        let name = NodeName { cluster_id: config.cluster_id.clone(), member };
        let directory = Path::new(&config.security.directory);
        let tls = Tls::load(SecurityMode::Required, directory, Some(name)).unwrap();
        let stream = tls.connect(HOST, self.metadata_port()).await.unwrap();
        parts(&exchange(stream, headers, "GET", path, None).await)
    }

    /// Returns the most memory that the broker has used so far, in bytes.
    pub(super) fn peak_broker_bytes(&mut self) -> usize {
        let pid = self.cluster.local().process("broker-101").unwrap().pid().unwrap();
        drill::peak_memory_bytes(pid).expect("the broker runs")
    }

    /// Returns a client for the worst requests.
    pub(super) fn attacker(&self, token: Option<&Token>) -> Attacker {
        let login = token.map(|it| PasswordLogin { user: it.user.clone(), password: it.token.clone() });
        Attacker { tls: Some(Arc::clone(&self.others)), login }
    }

    /// Returns such a client for the super user.
    pub(super) fn super_user(&self) -> Attacker {
        Attacker { tls: Some(Arc::clone(&self.administrator)), login: None }
    }

    pub(super) fn local(&mut self) -> &LocalCluster {
        self.cluster.local()
    }

    pub(super) fn address(&self, port: Port) -> Address {
        let number = match port {
            Port::Kafka => self.cluster.config().brokers[0].kafka_port.unwrap(),
            Port::Broker => self.broker_port(),
            Port::MetadataNode => self.metadata_port(),
        };
        Address::new(HOST, number)
    }

    /// Opens a Kafka connection without a login.
    pub(super) async fn connect(&self) -> KafkaConnection {
        let port = self.cluster.config().brokers[0].kafka_port.unwrap();
        KafkaConnection(self.others.connect(HOST, port).await.unwrap())
    }

    /// Opens a Kafka connection and logs in.
    pub(super) async fn log_in(&self, token: &Token) -> KafkaConnection {
        let mut client = self.connect().await;
        let handshake = client.call(1, &SaslHandshakeRequest { mechanism: "PLAIN".into() }).await;
        assert_eq!(handshake.error_code, ErrorCode::NONE);
        let auth_bytes = format!("\0{}\0{}", token.user, token.token).into();
        let login = client.call(1, &SaslAuthenticateRequest { auth_bytes }).await;
        assert_eq!(login.error_code, ErrorCode::NONE, "{}", token.user);
        client
    }

    /// Creates a user for each set of permissions, and waits until the broker knows them.
    pub(super) async fn add_users(&self, users: BTreeSet<Grants>) -> Tokens {
        let port = self.metadata_port();
        let users: Vec<(String, Grants)> =
            users.into_iter().enumerate().map(|(index, grants)| (format!("user-{index}"), grants)).collect();
        let acls: Vec<AclBinding> = users.iter().flat_map(|(user, grants)| acls(user, grants)).collect();
        // The size of a request is limited.
        for acls in acls.chunks(100) {
            let body = json!({"add": acls});
            let added =
                self.send(port, Sender::Administrator, "POST", routes::ALTER_ACLS.path, Some(&body)).await;
            assert_eq!(added.0, 200, "{}", added.1);
        }
        let mut tokens = Tokens::new();
        let mut version = 0;
        for (user, grants) in users {
            let path = routes::CREATE_TOKEN.path_with(&[&user]);
            let body = json!({"name": "matrix"});
            let (_, created) = self.send(port, Sender::Administrator, "POST", &path, Some(&body)).await;
            let created: Value = serde_json::from_str(&created).unwrap();
            let token = created["token"].as_str().unwrap_or_else(|| panic!("{created}")).to_owned();
            version = created["metadataVersion"].as_u64().unwrap();
            tokens.insert(grants, Token { user, token });
        }
        for port in self.broker_ports() {
            eventually("the broker knows all users", DEADLINE, async || {
                let status = self.send(port, Sender::Administrator, "GET", routes::STORAGE_STATUS.path, None);
                let status: Value = serde_json::from_str(&status.await.1).unwrap();
                let known = status["metadataVersion"].as_u64().unwrap();
                if known >= version { Ok(()) } else { Err(format!("version {known} instead of {version}")) }
            })
            .await;
        }
        tokens
    }
}

fn acls(user: &str, grants: &Grants) -> Vec<AclBinding> {
    let acl = |(operation, resource_type, name): &super::Grant| AclBinding {
        resource_type: *resource_type,
        resource_name: (*name).to_owned(),
        pattern_type: PatternType::Literal,
        principal: format!("User:{user}").parse().unwrap(),
        host: WILDCARD.to_owned(),
        operation: *operation,
        permission: Permission::Allow,
    };
    grants.iter().map(acl).collect()
}

/// Returns the status and the body of a response.
fn parts(response: &str) -> (u16, String) {
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head[9..12].parse().unwrap(), body.to_owned())
}

/// Sends an HTTP request over a new connection. `login` is a header line, or empty.
async fn exchange(mut stream: Stream, login: &str, method: &str, path: &str, body: Option<&Value>) -> String {
    let body = body.map(Value::to_string).unwrap_or_default();
    let request = format!(
        "{method} {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n{login}\
         content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    stream.flush().await.unwrap();
    let mut response = Vec::new();
    let read = timeout(DEADLINE, async {
        while stream.read_buf(&mut response).await? > 0 && !has_all_keys(&response) {}
        Ok::<_, std::io::Error>(())
    });
    let read = read.await;
    let response = String::from_utf8_lossy(&response).into_owned();
    assert!(response.contains("\r\n\r\n"), "{method} {path}: no response ({read:?}): {response}");
    response
}

/// Whether the response is a stream that has sent all keys.
fn has_all_keys(response: &[u8]) -> bool {
    let end = response.len().saturating_sub(200);
    String::from_utf8_lossy(&response[end..]).contains(END_OF_KEYS)
}
