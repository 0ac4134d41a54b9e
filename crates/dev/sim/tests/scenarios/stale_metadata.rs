//! Admin requests that reach a broker before it has pulled an earlier change. Kafka's controller
//! handles these requests, so clients expect that they see every acknowledged change.

use http_api::AlterTopicRequest;
use kafka_client::{Connection, ConnectionOptions};
use kafka_wire::{
    ErrorCode, Request,
    messages::{
        AlterConfigsRequest, AlterPartitionReassignmentsRequest, CreatePartitionsRequest,
        CreateTopicsRequest, DeleteTopicsRequest, ElectLeadersRequest, IncrementalAlterConfigsRequest,
        alter_configs,
        alter_partition_reassignments::{ReassignablePartition, ReassignableTopic},
        create_partitions::CreatePartitionsTopic,
        create_topics::CreatableTopic,
        delete_topics::DeleteTopicState,
        elect_leaders::TopicPartitions,
        incremental_alter_configs,
    },
};
use metadata_client::api;
use sim::{SimCluster, scenario, sleep_ms};

use crate::support::{
    BrokerFixture,
    metadata::{create_topic, find_topic},
};

const TOPIC: i8 = 2;
const TIMEOUT_MS: i32 = 10_000;

/// Broker 101 and a connection to it.
struct LaggingBroker<'a> {
    cluster: &'a SimCluster,
    connection: Connection,
}

impl<'a> LaggingBroker<'a> {
    async fn start(cluster: &'a SimCluster) -> Self {
        let address = BrokerFixture::start(cluster, &[]).await.kafka_address();
        Self { cluster, connection: Connection::open(&address, &ConnectionOptions::default()).await.unwrap() }
    }

    /// Commits a change, and sends a request 200 ms before the broker can pull the change.
    async fn call_after<R: Request<Response: Send>>(&self, change: impl Future, request: &R) -> R::Response {
        self.cluster.isolate(101).await;
        change.await;
        let heal = async {
            sleep_ms(200).await;
            self.cluster.heal().await;
        };
        tokio::join!(self.connection.call(request), heal).0.unwrap()
    }

    async fn call_for_new<R: Request<Response: Send>>(&self, topic: &str, request: &R) -> R::Response {
        self.call_after(create_topic(self.cluster, topic, 1, &[101]), request).await
    }
}

fn set_retention(topic: &str, value: &str) -> IncrementalAlterConfigsRequest {
    let config = incremental_alter_configs::AlterableConfig {
        name: "retention.ms".into(),
        config_operation: 0,
        value: Some(value.into()),
    };
    let resource = incremental_alter_configs::AlterConfigsResource {
        resource_type: TOPIC,
        resource_name: topic.into(),
        configs: vec![config],
    };
    IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false }
}

async fn set_retention_at_controller(cluster: &SimCluster, topic: &str, value: &str) {
    let configs = [("retention.ms".to_owned(), Some(value.to_owned()))].into();
    cluster.call(api::alter_topic(topic, &AlterTopicRequest { configs, ..Default::default() })).await;
}

async fn retention(cluster: &SimCluster, topic: &str) -> String {
    find_topic(cluster, topic).await.unwrap().configs["retention.ms"].clone()
}

#[test]
fn settings_of_a_topic_can_be_changed_before_the_broker_knows_the_topic() {
    scenario(async |cluster| {
        let broker = LaggingBroker::start(cluster).await;
        let response = broker.call_for_new("a", &set_retention("a", "1000")).await;
        assert_eq!(response.responses[0].error_code, ErrorCode::NONE);
        assert_eq!(retention(cluster, "a").await, "1000");

        let config =
            alter_configs::AlterableConfig { name: "retention.ms".into(), value: Some("2000".into()) };
        let resource = alter_configs::AlterConfigsResource {
            resource_type: TOPIC,
            resource_name: "b".into(),
            configs: vec![config],
        };
        let request = AlterConfigsRequest { resources: vec![resource], validate_only: false };
        assert_eq!(broker.call_for_new("b", &request).await.responses[0].error_code, ErrorCode::NONE);
        assert_eq!(retention(cluster, "b").await, "2000");

        crate::waiting_records::configure(cluster, "b", ("read.only", "true")).await;
        assert_eq!(broker.connection.call(&request).await.unwrap().responses[0].error_code, ErrorCode::NONE);
        assert_eq!(find_topic(cluster, "b").await.unwrap().configs["read.only"], "true", "it is not reset");
    });
}

#[test]
fn a_change_back_to_the_value_that_the_broker_still_has_is_not_lost() {
    scenario(async |cluster| {
        let broker = LaggingBroker::start(cluster).await;
        let request = set_retention("orders", "1000");
        broker.call_for_new("orders", &request).await;
        let response = broker.call_after(set_retention_at_controller(cluster, "orders", "5"), &request).await;
        assert_eq!(response.responses[0].error_code, ErrorCode::NONE);
        assert_eq!(retention(cluster, "orders").await, "1000");

        cluster.isolate(101).await;
        set_retention_at_controller(cluster, "orders", "5").await;
        let response = broker.connection.call(&request).await.unwrap();
        assert_eq!(response.responses[0].error_code, ErrorCode::REQUEST_TIMED_OUT);
    });
}

#[test]
fn admin_requests_find_a_topic_before_the_broker_knows_it() {
    scenario(async |cluster| {
        let broker = LaggingBroker::start(cluster).await;
        let topics = vec![CreatePartitionsTopic { name: "grown".into(), count: 2, assignments: None }];
        let request = CreatePartitionsRequest { topics, timeout_ms: TIMEOUT_MS, validate_only: false };
        assert_eq!(broker.call_for_new("grown", &request).await.results[0].error_code, ErrorCode::NONE);

        let topics = vec![DeleteTopicState { name: Some("deleted".into()), ..Default::default() }];
        let request = DeleteTopicsRequest { topics, timeout_ms: TIMEOUT_MS, ..Default::default() };
        assert_eq!(broker.call_for_new("deleted", &request).await.responses[0].error_code, ErrorCode::NONE);

        let topic = CreatableTopic {
            name: "twice".into(),
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        };
        let request =
            CreateTopicsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS, validate_only: true };
        let response = broker.call_for_new("twice", &request).await;
        assert_eq!(response.topics[0].error_code, ErrorCode::TOPIC_ALREADY_EXISTS);

        let topic_partitions = Some(vec![TopicPartitions { topic: "elected".into(), partitions: vec![0] }]);
        let request = ElectLeadersRequest { topic_partitions, timeout_ms: TIMEOUT_MS, ..Default::default() };
        let results = broker.call_for_new("elected", &request).await.replica_election_results;
        assert_eq!(results[0].partition_result[0].error_code, ErrorCode::ELECTION_NOT_NEEDED);

        let partitions = vec![ReassignablePartition { partition_index: 0, replicas: Some(vec![101]) }];
        let request = AlterPartitionReassignmentsRequest {
            topics: vec![ReassignableTopic { name: "moved".into(), partitions }],
            timeout_ms: TIMEOUT_MS,
            allow_replication_factor_change: false,
        };
        let response = broker.call_for_new("moved", &request).await;
        assert_eq!(response.responses[0].partitions[0].error_code, ErrorCode::NONE);
    });
}
