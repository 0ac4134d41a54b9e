//! Topics and groups that are created while a broker is absent, and clusters with IPv6 addresses.

use common::{BrokerId, PartitionId, TopicName};
use http_api::{
    AlterTopicRequest, CreateTopicRequest, TopicInfo,
    reassignments::{ReassignRequest, ReassignmentRequest},
};
use kafka_client::{
    Address, Cluster as KafkaCluster, ClusterOptions, NewRecord, NewTopic, Producer, ProducerOptions,
};
use metadata_client::api;
use serde_json::{Value, json};
use testkit::{Cluster, DEADLINE, Storage, cluster::broker_name, wait_until};

/// Timeout of a request on a busy machine.
const REQUEST_SECONDS: u64 = 60;

const BROKERS: [BrokerId; 3] = [BrokerId(101), BrokerId(102), BrokerId(103)];

/// Starts a cluster with one controller and three brokers, without the absent ones.
async fn start(host: &str, absent: &[BrokerId]) -> Cluster {
    let cluster = Cluster::launch(testkit::dmq(), Storage::Sqlite, |spec| {
        (spec.nodes, spec.brokers, spec.host) = (1, 3, host.to_owned());
        spec.absent_brokers = absent.to_vec();
    });
    let mut cluster = cluster.await;
    cluster.wait_until_ready().await;
    cluster
}

/// Clients that only use the running brokers.
struct Clients {
    http: reqwest::Client,
    urls: Vec<String>,
    kafka: KafkaCluster,
}

impl Clients {
    fn new(cluster: &Cluster, absent: Option<BrokerId>) -> Self {
        let live = || cluster.config().brokers.iter().filter(|broker| Some(broker.id) != absent);
        let address = |broker: &settings::services_json::BrokerEntry| {
            Some(Address::new(&broker.host, broker.kafka_port?))
        };
        let timeout = std::time::Duration::from_secs(REQUEST_SECONDS);
        Self {
            http: reqwest::Client::builder().no_proxy().timeout(timeout).build().unwrap(),
            urls: live().map(|broker| broker.url.clone()).collect(),
            kafka: KafkaCluster::new(live().filter_map(address), ClusterOptions::default()),
        }
    }

    /// Writes a record with `acks=all`.
    async fn write(&self, topic: &str, value: &str) {
        let producer = Producer::new(self.kafka.clone(), ProducerOptions::default());
        let record = NewRecord { value: Some(value.as_bytes()), ..NewRecord::default() };
        let sent = producer.send(topic, Some(PartitionId(0)), &record).await.unwrap();
        sent.acked().await.unwrap();
    }

    /// Reads the records of a topic that a group has not read yet, through each broker in turn.
    async fn read_in_group(&self, group: &str, topic: &str) -> Vec<String> {
        let request = json!({"topics": [topic], "start": "earliest", "maxWaitMs": 1000, "maxRecords": 10});
        let mut page = Value::Null;
        for url in self.urls.iter().cycle().take(60) {
            let url = format!("{url}/api/v1/groups/{group}");
            let response = self.http.post(format!("{url}/poll")).json(&request).send().await.unwrap();
            page = response.json().await.unwrap();
            let records = page["records"].as_array().cloned().unwrap_or_default();
            if records.is_empty() {
                continue;
            }
            let lease = json!({"lease": page["lease"]});
            let acked = self.http.post(format!("{url}/ack")).json(&lease).send().await.unwrap();
            assert!(acked.status().is_success(), "{}", acked.text().await.unwrap());
            return records.iter().map(|record| record["value"].as_str().unwrap().to_owned()).collect();
        }
        panic!("group {group} reads nothing from {topic}: {page}");
    }
}

fn topic(name: String, replicas: Option<Vec<Vec<BrokerId>>>) -> CreateTopicRequest {
    CreateTopicRequest {
        topic_name: name,
        num_partitions: replicas.is_none().then_some(3),
        replication_factor: replicas.is_none().then_some(3),
        assignments: replicas,
        ..CreateTopicRequest::default()
    }
}

/// Creates topics in every supported way while a broker is absent, and uses them.
async fn create_without(cluster: &Cluster, absent: BrokerId) {
    let clients = Clients::new(cluster, Some(absent));
    let name = |kind: &str| format!("{kind}-without-{absent}");
    let client = cluster.client();
    let present: Vec<BrokerId> = BROKERS.into_iter().filter(|id| *id != absent).collect();

    client.call(&api::create_topic(&topic(name("rest"), None))).await.unwrap();
    let more = AlterTopicRequest { num_partitions: Some(5), ..AlterTopicRequest::default() };
    client.call(&api::alter_topic(&name("rest"), &more)).await.unwrap();
    let assigned = Some(vec![vec![absent, present[0], present[1]]]);
    client.call(&api::create_topic(&topic(name("assigned"), assigned))).await.unwrap();
    client.call(&api::create_topic(&topic(name("moved"), Some(vec![present.clone()])))).await.unwrap();
    let moved = ReassignmentRequest {
        topic_name: TopicName::new(&name("moved")).unwrap(),
        topic_id: None,
        partition: PartitionId(0),
        replicas: Some(vec![present[0], present[1], absent]),
    };
    let moves = ReassignRequest { reassignments: vec![moved], dry_run: false };
    let moving = client.call(&api::reassign_partitions(&moves)).await.unwrap();
    assert!(moving.results.iter().all(|result| result.problem.is_none()), "{moving:?}");
    // The replication factor is the default.
    let defaults = NewTopic { name: name("kafka"), ..NewTopic::default() };
    clients.kafka.create_topic(&defaults).await.unwrap();

    for partition in topics(cluster).await.iter().flat_map(|topic| &topic.partitions) {
        let in_sync = partition.isr.len();
        assert!(partition.leader.is_some_and(|leader| leader != absent), "{partition:?}");
        assert!(in_sync == 2 && !partition.isr.contains(&absent), "{partition:?}");
    }
    // Two in-sync replicas are enough for `acks=all` and for the offsets of a group.
    clients.write(&name("kafka"), "first").await;
    assert_eq!(clients.read_in_group(&name("group"), &name("kafka")).await, ["first"]);
}

async fn topics(cluster: &Cluster) -> Vec<TopicInfo> {
    cluster.client().call(&api::topics()).await.unwrap()
}

/// Waits until each partition has three in-sync replicas. This includes the internal topics,
/// because [`create_without`] checks them too.
async fn wait_until_replicated(cluster: &Cluster) {
    wait_until("all topics have three replicas in sync", DEADLINE * 2, async || {
        let topics = topics(cluster).await;
        let mut partitions = topics.iter().flat_map(|topic| &topic.partitions);
        partitions.all(|it| it.isr.len() == 3 && it.replicas.len() == 3)
    })
    .await;
}

/// A configured broker that has never started is treated like one that is restarting: topics get
/// all their replicas, the first group starts, and the replicas join the ISR when the broker
/// starts.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn topics_and_groups_start_while_a_broker_is_absent() {
    let late = BROKERS[2];
    let killed = BROKERS[0];
    let mut cluster = start("127.0.0.1", &[late]).await;
    create_without(&cluster, late).await;
    cluster.restart(&broker_name(late)).await;
    cluster.wait_until_ready().await;
    wait_until_replicated(&cluster).await;

    cluster.kill(&broker_name(killed)).await;
    wait_until("the controllers notice that the broker is gone", DEADLINE, async || {
        let info = cluster.client().call(&api::broker(killed)).await.unwrap();
        info.status == common::BrokerStatus::Offline
    })
    .await;
    create_without(&cluster, killed).await;
    cluster.restart(&broker_name(killed)).await;
    cluster.wait_until_ready().await;
    wait_until_replicated(&cluster).await;
}

/// Clients receive the plain address (`::1`), and URLs contain brackets. Kafka clients, REST
/// requests that a broker forwards, and replication all work, also after a leader is killed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_listens_with_ipv6() {
    // Brackets around the host make no difference.
    let mut cluster = start("[::1]", &[]).await;
    for info in cluster.client().call(&api::brokers()).await.unwrap() {
        assert_eq!((info.host.as_str(), info.url()), ("::1", format!("http://[::1]:{}", info.port)));
    }
    cluster.client().call(&api::create_topic(&topic("orders".into(), None))).await.unwrap();
    let clients = Clients::new(&cluster, None);
    clients.write("orders", "before").await;
    assert_eq!(clients.read_in_group("readers", "orders").await, ["before"]);
    for url in &clients.urls {
        let url = format!("{url}/api/v1/topics/orders/partitions/0/records?offset=0&maxWaitMs=5000");
        let page: Value = clients.http.get(url).send().await.unwrap().json().await.unwrap();
        assert_eq!(page["records"][0]["value"], "before", "{page}");
    }

    let leader = cluster.client().call(&api::partition_leader("orders", PartitionId(0))).await.unwrap();
    let address = leader.kafka_address.unwrap();
    assert!(address.starts_with("[::1]:"), "{address}");
    cluster.kill(&broker_name(leader.broker_id)).await;
    let clients = Clients::new(&cluster, Some(leader.broker_id));
    clients.write("orders", "after").await;
    assert_eq!(clients.read_in_group("readers", "orders").await, ["after"]);
}
