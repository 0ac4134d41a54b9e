//! Brokers with an internal and an external listener, as in containers. Clients stay on the
//! listener that they connected to, and the history names the users behind the brokers.

use std::time::Duration;

use common::{BrokerId, PartitionId};
use http_api::query::HistoryQuery;
use kafka_client::{
    Address, ClusterOptions, Connection, ConnectionOptions, NewRecord, Producer, ProducerOptions,
};
use kafka_wire::messages::{
    CreateTopicsRequest, FindCoordinatorRequest, MetadataRequest, create_topics::CreatableTopic,
};
use local_cluster::ports::ReservedPort;
use metadata_client::api;
use testkit::{Cluster, Storage, cluster, eventually};

use crate::dmq;

const DEADLINE: Duration = Duration::from_secs(60);

/// The brokers as a client sees them, sorted by id.
type Addresses = Vec<(i32, String, i32)>;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_stay_on_their_listener() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        spec.nodes = 1;
        spec.brokers = 2;
    })
    .await;
    let mut internal = Addresses::new();
    let mut external = Addresses::new();
    let mut reserved = Vec::new();
    for broker in cluster.config().brokers.clone() {
        let id = broker.id.0;
        let port = ReservedPort::find().unwrap();
        internal.push((id, "127.0.0.1".to_owned(), broker.kafka_port.unwrap().into()));
        external.push((id, "localhost".to_owned(), port.number().into()));
        reserved.push(port);
        let name = cluster::broker_name(broker.id);
        cluster.terminate(&name).await;
        let process = cluster.local().process_mut(&name).unwrap();
        let first = broker.kafka_port.unwrap();
        let second = external.last().unwrap().2;
        process.add_arg("--listeners");
        process.add_arg(format!("INTERNAL://127.0.0.1:{first},EXTERNAL://127.0.0.1:{second}"));
        process.add_arg("--advertised-listeners");
        process.add_arg(format!("EXTERNAL://localhost:{second}"));
        cluster.restart(&name).await;
    }
    cluster.wait_until_ready().await;

    for expected in [&internal, &external] {
        for (_, host, port) in expected {
            let connection = connect(host, *port).await;
            eventually("the broker lists both brokers", DEADLINE, async || {
                let found = listed(&connection).await;
                if found == *expected { Ok(()) } else { Err(format!("{found:?}")) }
            })
            .await;
            let find = FindCoordinatorRequest { coordinator_keys: vec!["g".into()], ..Default::default() };
            eventually("the coordinator has an address of the same listener", DEADLINE, async || {
                let found = connection.call(&find).await.unwrap().coordinators.remove(0);
                let address = (found.node_id, found.host, found.port);
                if expected.contains(&address) { Ok(()) } else { Err(format!("{address:?}")) }
            })
            .await;
        }
    }
    let registered = cluster.client().call(&api::broker(BrokerId(101))).await.unwrap();
    let names: Vec<&str> = registered.listeners.iter().map(|it| it.name.as_str()).collect();
    assert_eq!(names, ["INTERNAL", "EXTERNAL"]);

    // The brokers replicate over the internal listener.
    let (_, host, port) = &external[0];
    let topic = CreatableTopic {
        name: "orders".into(),
        num_partitions: 2,
        replication_factor: 2,
        ..CreatableTopic::default()
    };
    let create = CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, ..Default::default() };
    let created = connect(host, *port).await.call(&create).await.unwrap();
    assert!(created.topics[0].error_code.is_none(), "{created:?}");
    let bootstrap = [Address::new(host.clone(), port_number(*port))];
    let client = kafka_client::Cluster::new(bootstrap, ClusterOptions::default());
    let producer = Producer::new(client, ProducerOptions::default());
    for partition in [0, 1].map(PartitionId) {
        let record = NewRecord { timestamp_ms: 1, key: None, value: Some(b"hello"), headers: &[] };
        let delivery = producer.send("orders", Some(partition), &record).await.unwrap();
        assert_eq!(delivery.acked().await.unwrap().partition, partition);
    }
    let query = HistoryQuery { topic: Some("orders".into()), ..HistoryQuery::default() };
    let history = cluster.client().call(&api::history(&query)).await.unwrap();
    let created = history.iter().find(|entry| entry.kind == "TOPIC_CREATED").unwrap();
    assert_eq!(created.author, "User:ANONYMOUS at 127.0.0.1 via broker 101");
}

fn port_number(port: i32) -> u16 {
    u16::try_from(port).unwrap()
}

async fn connect(host: &str, port: i32) -> Connection {
    let address = Address::new(host, port_number(port));
    Connection::open(&address, &ConnectionOptions::default()).await.unwrap()
}

async fn listed(connection: &Connection) -> Addresses {
    let request = MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
    let brokers = connection.call(&request).await.unwrap().brokers.into_iter();
    let mut addresses: Addresses = brokers.map(|it| (it.node_id, it.host, it.port)).collect();
    addresses.sort();
    addresses
}
