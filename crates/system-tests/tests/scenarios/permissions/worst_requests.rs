//! The worst requests of each Kafka API stay within the broker's memory, for all kinds of users.

use std::io;

use access::{Operation, ResourceType, binding::CLUSTER_NAME};
use kafka_wire::{
    ApiKey,
    messages::{
        OffsetCommitRequest,
        offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
    },
    registry,
};
use testkit::DEADLINE;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::timeout,
};
use uuid::Uuid;

use super::{
    EXISTING, Grants,
    cluster::{SecureCluster, Token},
    worst_cases::{Shape, request},
};
use crate::kafka_connection::KafkaConnection;

/// The size of each of the broker's three budgets.
const BUDGET_BYTES: usize = 20 << 20;

/// Enough items for a request to leave the threads that serve connections.
const MANY: usize = 2_100;

/// More items than any request can have within [`BUDGET_BYTES`].
const TOO_MANY: usize = 42_000;

/// The largest request of a client without permissions, with its length.
const GUEST_BYTES_MAX: usize = (64 << 10) + 4;

/// A client that connects again after a refusal.
struct Attacker<'a> {
    token: Option<&'a Token>,
    has_permissions: bool,
    connection: Option<KafkaConnection>,
}

impl Attacker<'_> {
    async fn take_connection(&mut self, cluster: &SecureCluster) -> KafkaConnection {
        match (self.connection.take(), self.token) {
            (Some(connection), _) => connection,
            (None, Some(token)) => cluster.log_in(token).await,
            (None, None) => cluster.connect().await,
        }
    }

    /// Sends a request, and checks that it is refused or has a response of a similar size.
    async fn check(&mut self, cluster: &SecureCluster, key: ApiKey, shape: Shape, frame: &[u8]) {
        let case = format!("{key:?}, {shape:?}, permissions: {}", self.has_permissions);
        let mut connection = self.take_connection(cluster).await;
        let response = timeout(DEADLINE, response_bytes(&mut connection, frame)).await.expect(&case);
        let is_login = matches!(key, ApiKey::SaslHandshake | ApiKey::SaslAuthenticate);
        let is_excessive =
            frame.len() > GUEST_BYTES_MAX && (shape.items == TOO_MANY || !self.has_permissions);
        let Ok(bytes) = response else {
            assert!(
                is_excessive || is_login || shape.has_long_names || !self.has_permissions,
                "refused: {case}"
            );
            return;
        };
        assert!(!is_excessive, "accepted: {case}");
        let bytes_max = 3 * frame.len() + 256 * shape.items * shape.partitions + (64 << 10);
        assert!(bytes <= bytes_max, "a response of {bytes} bytes: {case}");
        self.connection = Some(connection).filter(|_| !is_login);
    }
}

async fn response_bytes(KafkaConnection(stream): &mut KafkaConnection, frame: &[u8]) -> io::Result<usize> {
    stream.write_all(frame).await?;
    stream.flush().await?;
    let length = stream.read_u32().await?;
    stream.read_exact(&mut vec![0; length as usize]).await
}

fn shapes(topic_id: Uuid) -> [Shape; 7] {
    let one = Shape { items: 1, partitions: 1, repeats: false, has_long_names: false, topic_id };
    [
        Shape { items: MANY, ..one },
        Shape { partitions: MANY, ..one },
        Shape { items: MANY, repeats: true, ..one },
        Shape { partitions: MANY, repeats: true, ..one },
        Shape { items: 20, has_long_names: true, ..one },
        Shape { partitions: MANY, has_long_names: true, ..one },
        Shape { items: TOO_MANY, partitions: 0, repeats: true, ..one },
    ]
}

/// Commits an offset with the largest metadata, which makes responses about it large.
async fn commit(client: &mut KafkaConnection) {
    let partition =
        OffsetCommitRequestPartition { committed_metadata: Some("x".repeat(4_096)), ..Default::default() };
    let topic = OffsetCommitRequestTopic {
        name: EXISTING.topic.into(),
        partitions: vec![partition],
        ..Default::default()
    };
    let commit =
        OffsetCommitRequest { group_id: EXISTING.group.into(), topics: vec![topic], ..Default::default() };
    let error_code = client.call(8, &commit).await.topics[0].partitions[0].error_code;
    assert!(error_code.is_none(), "{error_code}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_worst_requests_of_each_api_stay_within_the_budgets() {
    let mut cluster = SecureCluster::start_with(&[format!("queued.max.request.bytes={BUDGET_BYTES}")]).await;
    let types = [ResourceType::Topic, ResourceType::Group, ResourceType::TransactionalId];
    let reader = Grants::from(types.map(|it| (Operation::All, it, "*")));
    let mut all = reader.clone();
    all.insert((Operation::All, ResourceType::Cluster, CLUSTER_NAME));
    let tokens = cluster.add_users([Grants::new(), reader.clone(), all.clone()].into()).await;
    let mut bystander = cluster.log_in(&tokens[&reader]).await;
    let mut attackers = [(None, false), (Some(&tokens[&Grants::new()]), false), (Some(&tokens[&all]), true)]
        .map(|(token, has_permissions)| Attacker { token, has_permissions, connection: None });
    let shapes = shapes(cluster.topic_id().await);
    let before = cluster.peak_broker_bytes();
    for key in registry::all().iter().map(|api| api.key) {
        let frames = shapes.map(|shape| request(key, shape));
        let mut abandoned = Vec::new();
        for attacker in &mut attackers {
            for (shape, frame) in shapes.iter().zip(&frames) {
                attacker.check(&cluster, key, *shape, frame).await;
            }
            // A response that is never read, and then a request that is never finished.
            let KafkaConnection(mut stream) = attacker.take_connection(&cluster).await;
            let twice = frames[3].repeat(2);
            // The broker may have refused the first request.
            let _ = stream.write_all(&twice[..twice.len() - 1]).await;
            let _ = stream.flush().await;
            abandoned.push(stream);
        }
        commit(&mut bystander).await;
        let growth = cluster.peak_broker_bytes() - before;
        assert!(growth < 3 * BUDGET_BYTES, "{growth} bytes more after {key:?}");
    }
}
