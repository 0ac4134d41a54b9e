//! The worst requests of each Kafka API and each REST route stay within the broker's memory, for
//! all kinds of users, and another user is served in the meantime.

use std::{cell::RefCell, slice::Iter, time::Duration};

use access::{Operation, ResourceType, binding::CLUSTER_NAME};
use common::PartitionId;
use futures_util::{FutureExt as _, future::join_all};
use http_api::routes;
use kafka_wire::messages::{
    OffsetCommitRequest,
    offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
};
use lab::attack::{
    self, Admission, Attacker, MEMORY_LIMIT_BYTES, MEMORY_LIMIT_VARIABLE, OwnResources, Port, WorstRequest,
};
use serde_json::json;
use testkit::DEADLINE;
use tokio::{
    sync::Semaphore,
    time::{sleep, timeout},
};
use transport::Stream;

use super::{
    EXISTING, Grants,
    cluster::{SecureCluster, Sender, Token},
};

/// The number of requests of each user that are in progress at the same time.
const CONNECTIONS: usize = 3;

/// The largest request of a client without permissions, with its length.
const GUEST_BYTES_MAX: usize = (64 << 10) + 4;

/// The pause of the honest user between its requests.
const BYSTANDER_PAUSE: Duration = Duration::from_millis(200);

/// How long an attacker sends a request that the broker does not read.
const ABANDON_TIME: Duration = Duration::from_secs(3);

/// Sends requests until none are left. Returns those with a wrong result.
async fn check(
    cluster: &SecureCluster,
    attacker: &Attacker,
    has_permissions: bool,
    requests: &RefCell<Iter<'_, WorstRequest>>,
) -> Vec<String> {
    let mut connection = None;
    let mut deviations = Vec::new();
    loop {
        let Some(request) = requests.borrow_mut().next() else { return deviations };
        let admission = match request.admission {
            admission if has_permissions => admission,
            _ if request.port == Port::Kafka && request.body.len() > GUEST_BYTES_MAX => Admission::Refused,
            _ => Admission::Unspecified,
        };
        let address = cluster.address(request.port);
        let deviation = match timeout(2 * DEADLINE, attacker.send(&address, &mut connection, request)).await {
            Err(_) => "no response".to_owned(),
            Ok(Err(error)) if admission == Admission::Admitted => format!("refused: {error}"),
            Ok(Ok(_)) if admission == Admission::Refused => "accepted".to_owned(),
            Ok(Ok(reply)) if reply.bytes > request.response_bytes_max || reply.status == Some(500) => {
                format!("{reply:?}")
            }
            Ok(_) => continue,
        };
        deviations.push(format!("{}, permissions: {has_permissions}: {deviation}", request.name));
    }
}

/// Leaves requests unfinished and responses unread. Returns their connections.
async fn abandon_all(
    cluster: &SecureCluster,
    attackers: &[(Attacker, bool)],
    requests: &[WorstRequest],
) -> Vec<Stream> {
    // The handshakes of one address are limited, and the honest user has the same address.
    let handshakes = &Semaphore::new(8);
    let mut connections = Vec::new();
    for (attacker, _) in attackers {
        for (request, how) in requests.iter().flat_map(|it| it.abandonments().map(move |how| (it, how))) {
            let abandon = async move {
                let permit = handshakes.acquire().await.unwrap();
                let mut stream =
                    attacker.connect(&cluster.address(request.port), request.port).await.unwrap();
                drop(permit);
                // The server may refuse the request, or wait for memory before it reads it.
                let _ = timeout(ABANDON_TIME, attacker.abandon(&mut stream, request, how)).await;
                stream
            };
            connections.push(abandon.boxed_local());
        }
    }
    join_all(connections).await
}

/// Commits an offset and writes a record, as an honest user with new connections.
async fn assert_served(cluster: &SecureCluster, token: &Token) {
    let topic = OffsetCommitRequestTopic {
        name: EXISTING.topic.into(),
        partitions: vec![OffsetCommitRequestPartition::default()],
        ..Default::default()
    };
    let commit = OffsetCommitRequest { group_id: "honest".into(), topics: vec![topic], ..Default::default() };
    let error_code = cluster.log_in(token).await.call(8, &commit).await.topics[0].partitions[0].error_code;
    assert!(error_code.is_none(), "{error_code}");
    // A body of this size needs memory from the pool.
    let path = routes::PRODUCE.path_with(&[&EXISTING.topic]);
    let body = json!({"records": [{"value": "x".repeat(20_000)}]});
    let (status, response) =
        cluster.send(cluster.broker_port(), Sender::User(token), "POST", &path, Some(&body)).await;
    assert_eq!(status, 200, "{response}");
}

/// Checks that the huge records at the end of the topic are refused, with the limit and the offset
/// at which to continue.
async fn assert_huge_records_are_refused(cluster: &SecureCluster, token: &Token) {
    let read = async |offset: String| {
        let path = format!(
            "{}?offset={offset}",
            routes::READ_RECORDS.path_with(&[&EXISTING.topic, &PartitionId(0)])
        );
        cluster.send(cluster.broker_port(), Sender::User(token), "GET", &path, None).await.1
    };
    let latest: serde_json::Value = serde_json::from_str(&read("latest".to_owned()).await).unwrap();
    let end = latest["nextOffset"].as_i64().unwrap();
    for offset in end - 4..end {
        let problem = read(offset.to_string()).await;
        assert!(problem.contains("8388608") && problem.contains("continue at offset"), "{offset}: {problem}");
    }
}

async fn set_record_validation(cluster: &SecureCluster, is_enabled: bool) {
    let body = json!({"configs": {"record.validation.enable": is_enabled.to_string()}});
    let port = cluster.metadata_port();
    let path = routes::GET_TOPIC.path_with(&[&EXISTING.topic]);
    let (status, response) = cluster.send(port, Sender::Administrator, "PATCH", &path, Some(&body)).await;
    assert_eq!(status, 200, "{response}");
}

/// Runs an attack, and checks that the honest user is served during it and before its result is
/// dropped.
async fn with_bystander<T>(cluster: &SecureCluster, token: &Token, attack: impl Future<Output = T>) -> T {
    let bystander = async {
        loop {
            sleep(BYSTANDER_PAUSE).await;
            assert_served(cluster, token).await;
        }
    };
    let result = tokio::select! {
        result = attack => result,
        never = bystander => never,
    };
    assert_served(cluster, token).await;
    result
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_worst_requests_of_each_api_and_route_stay_within_the_memory_limit() {
    runtime::open_files::raise_limit();
    let limit = (MEMORY_LIMIT_VARIABLE.to_owned(), MEMORY_LIMIT_BYTES.to_string());
    let mut cluster = SecureCluster::start_with(|spec| spec.variables.push(limit)).await;
    let types = [
        ResourceType::Topic,
        ResourceType::Group,
        ResourceType::TransactionalId,
        ResourceType::Key,
        ResourceType::Subject,
    ];
    let honest = Grants::from(types.map(|it| (Operation::All, it, "*")));
    let mut all = honest.clone();
    all.insert((Operation::All, ResourceType::Cluster, CLUSTER_NAME));
    // The broker has this change when it has the users.
    set_record_validation(&cluster, false).await;
    let tokens = cluster.add_users([Grants::new(), honest.clone(), all.clone()].into()).await;
    let attackers = [(Some(&tokens[&all]), true), (Some(&tokens[&Grants::new()]), false), (None, false)]
        .map(|(token, has_permissions)| (cluster.attacker(token), has_permissions));
    let own = OwnResources {
        topic: EXISTING.topic.to_owned(),
        topic_id: cluster.topic_id().await,
        group: EXISTING.group.to_owned(),
        transactional_id: EXISTING.transactional_id.to_owned(),
        key: EXISTING.key.to_owned(),
    };
    for request in attack::large_data(&own).unwrap() {
        let reply = attackers[0].0.send(&cluster.address(request.port), &mut None, &request).await.unwrap();
        assert!(reply.status.is_none_or(|status| status < 300), "{}: {reply:?}", request.name);
    }
    set_record_validation(&cluster, true).await;
    assert_huge_records_are_refused(&cluster, &tokens[&honest]).await;
    let requests = attack::worst_requests(&own).unwrap();
    let mut deviations = Vec::new();
    for port in [Port::Kafka, Port::Broker, Port::MetadataNode] {
        let of_port: Vec<WorstRequest> = requests.iter().filter(|it| it.port == port).cloned().collect();
        let queues = attackers.each_ref().map(|_| RefCell::new(of_port.iter()));
        let connections = attackers.iter().zip(&queues).cycle().take(CONNECTIONS * attackers.len());
        let checks = connections.map(|((attacker, has_permissions), queue)| {
            check(&cluster, attacker, *has_permissions, queue).boxed_local()
        });
        deviations
            .extend(Box::pin(with_bystander(&cluster, &tokens[&honest], join_all(checks))).await.concat());
        let peak = cluster.peak_broker_bytes();
        assert!(peak < MEMORY_LIMIT_BYTES, "{peak} bytes after the requests for {port:?}");
    }
    assert!(deviations.is_empty(), "{} deviations:\n{}", deviations.len(), deviations.join("\n"));

    let abandoned = abandon_all(&cluster, &attackers, &requests);
    let _connections = Box::pin(with_bystander(&cluster, &tokens[&honest], abandoned)).await;
    let peak = cluster.peak_broker_bytes();
    assert!(peak < MEMORY_LIMIT_BYTES, "{peak} bytes with unfinished requests and unread responses");
}
