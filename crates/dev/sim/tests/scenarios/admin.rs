//! Administration over the Kafka protocol: settings, topics, partitions, reassignments, features
//! and producers.

use bytes::Bytes;
use common::{BrokerId, Offset};
use http_api::users::CreateTokenRequest;
use kafka_client::{Connection, ConnectionOptions};
use kafka_wire::{
    ErrorCode, Records, Request,
    messages::{
        AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, ApiVersionsRequest,
        CreateAclsRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteAclsRequest,
        DeleteTopicsRequest, DescribeAclsRequest, DescribeClusterRequest, DescribeConfigsRequest,
        DescribeLogDirsRequest, DescribeProducersRequest, ElectLeadersRequest, FetchRequest,
        IncrementalAlterConfigsRequest, ListConfigResourcesRequest, ListPartitionReassignmentsRequest,
        MetadataRequest, ProduceRequest, UnregisterBrokerRequest, UpdateFeaturesRequest,
        alter_partition_reassignments::{ReassignablePartition, ReassignableTopic},
        alter_replica_log_dirs::{AlterReplicaLogDir, AlterReplicaLogDirTopic},
        create_acls::AclCreation,
        create_partitions::{CreatePartitionsAssignment, CreatePartitionsTopic},
        create_topics::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig},
        delete_acls::DeleteAclsFilter,
        delete_topics::DeleteTopicState,
        describe_configs::{DescribeConfigsResource, DescribeConfigsResourceResult},
        describe_producers::TopicRequest,
        elect_leaders::{ReplicaElectionResult, TopicPartitions},
        fetch::{FetchPartition, FetchTopic},
        incremental_alter_configs::{AlterConfigsResource, AlterableConfig},
        produce::{PartitionProduceData, PartitionProduceResponse, TopicProduceData},
        update_features::FeatureUpdateKey,
    },
};
use metadata_client::api;
use record_batch::{Batch, BatchBuilder, Compression, NewRecord, ProducerId, ProducerStamp, RecordHeader};
use sim::{SimCluster, eventually, scenario};
use uuid::Uuid;

use crate::support::{
    BrokerFixture,
    metadata::{create_topic, reassign},
};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const BROKER_LOGGER: i8 = 8;
const CLIENT_METRICS: i8 = 16;
const GROUP: i8 = 32;

/// The values of `AlterConfigOp.OpType`.
const SET: i8 = 0;
const DELETE: i8 = 1;

/// Broker 101 with the topic `orders`, and a connection to it.
struct TestCluster {
    broker: BrokerFixture,
    sim: SimCluster,
    connection: Connection,
    topic_id: Uuid,
}

impl TestCluster {
    async fn new(sim: &SimCluster, broker_config: &[&str]) -> Self {
        let broker = BrokerFixture::start(sim, broker_config).await;
        let topic_id = create_topic(sim, "orders", 1, &[101]).await.0;
        let connection =
            Connection::open(&broker.kafka_address(), &ConnectionOptions::default()).await.unwrap();
        let cluster = Self { broker, sim: sim.clone(), connection, topic_id };
        eventually("the broker leads the topic", async || {
            cluster.produce(small_batch()).await.error_code.is_none()
        })
        .await;
        cluster
    }

    async fn call<R: Request>(&self, request: &R) -> R::Response
    where
        R::Response: Send,
    {
        self.connection.call(request).await.unwrap()
    }

    async fn produce(&self, records: Bytes) -> PartitionProduceResponse {
        let data = PartitionProduceData { index: 0, records: Records::Bytes(records) };
        let orders =
            TopicProduceData { name: "orders".into(), topic_id: self.topic_id, partition_data: vec![data] };
        let request = ProduceRequest {
            acks: -1,
            timeout_ms: 10_000,
            topic_data: vec![orders],
            ..ProduceRequest::default()
        };
        self.call(&request).await.responses[0].partition_responses[0].clone()
    }

    async fn alter_configs(&self, kind: i8, name: &str, changes: &[(&str, i8, &str)]) -> (ErrorCode, String) {
        let configs = changes.iter().map(|(name, operation, value)| AlterableConfig {
            name: (*name).into(),
            config_operation: *operation,
            value: (*operation == SET).then(|| (*value).to_owned()),
        });
        let resource = AlterConfigsResource {
            resource_type: kind,
            resource_name: name.into(),
            configs: configs.collect(),
        };
        let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
        let result = self.call(&request).await.responses.remove(0);
        (result.error_code, result.error_message.unwrap_or_default())
    }

    async fn describe_configs(&self, kind: i8, name: &str) -> Vec<DescribeConfigsResourceResult> {
        let resource = DescribeConfigsResource {
            resource_type: kind,
            resource_name: name.into(),
            configuration_keys: None,
        };
        let request = DescribeConfigsRequest {
            resources: vec![resource],
            include_synonyms: true,
            include_documentation: true,
        };
        let result = self.call(&request).await.results.remove(0);
        assert_eq!(result.error_code, ErrorCode::NONE, "{:?}", result.error_message);
        result.configs
    }

    /// Returns a setting as `value source: name=value source, ...`, with the numbers of
    /// `ConfigSource`.
    async fn describe_config(&self, kind: i8, name: &str, setting: &str) -> String {
        let configs = self.describe_configs(kind, name).await;
        let config = configs.into_iter().find(|it| it.name == setting).unwrap();
        let synonyms = config.synonyms.iter();
        let synonyms =
            synonyms.map(|it| format!("{}={} {}", it.name, it.value.as_deref().unwrap(), it.source));
        let synonyms: Vec<_> = synonyms.collect();
        format!("{} {}: {}", config.value.unwrap(), config.config_source, synonyms.join(", "))
    }
}

fn small_batch() -> Bytes {
    let value = b"value".repeat(50);
    BatchBuilder::default().record(1_000, Some(b"key"), Some(&value)).build(Offset(0)).unwrap().into()
}

#[test]
fn the_most_specific_value_of_a_setting_applies_and_all_are_listed() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &["log.retention.ms=400"]).await;
        let describe_topic = async || cluster.describe_config(TOPIC, "orders", "retention.ms").await;
        let defaults = "log.retention.ms=400 4, log.retention.ms=604800000 5";
        assert_eq!(describe_topic().await, format!("400 4: {defaults}"));
        let success = (ErrorCode::NONE, String::new());
        let set = async |kind, name: &str, setting: &str, value: &str| {
            cluster.alter_configs(kind, name, &[(setting, SET, value)]).await
        };
        assert_eq!(set(BROKER, "", "log.retention.ms", "300").await, success);
        assert_eq!(describe_topic().await, format!("300 3: log.retention.ms=300 3, {defaults}"));
        assert_eq!(set(BROKER, "101", "log.retention.ms", "200").await, success);
        assert_eq!(
            describe_topic().await,
            format!("200 2: log.retention.ms=200 2, log.retention.ms=300 3, {defaults}")
        );
        assert_eq!(set(TOPIC, "orders", "retention.ms", "100").await, success);
        let all = format!("retention.ms=100 1, log.retention.ms=200 2, log.retention.ms=300 3, {defaults}");
        assert_eq!(describe_topic().await, format!("100 1: {all}"));
        let broker_value = cluster.describe_config(BROKER, "101", "log.retention.ms").await;
        assert_eq!(
            broker_value,
            format!("200 2: log.retention.ms=200 2, log.retention.ms=300 3, {defaults}")
        );
        let cluster_wide = cluster.describe_configs(BROKER, "").await;
        assert_eq!(cluster_wide.iter().map(|it| it.name.as_str()).collect::<Vec<_>>(), ["log.retention.ms"]);

        for (kind, name, setting) in [
            (TOPIC, "orders", "retention.ms"),
            (BROKER, "101", "log.retention.ms"),
            (BROKER, "", "log.retention.ms"),
        ] {
            assert_eq!(cluster.alter_configs(kind, name, &[(setting, DELETE, "")]).await, success);
        }
        assert_eq!(describe_topic().await, format!("400 4: {defaults}"));
        cluster.broker.stop().await;
    });
}

#[test]
fn deleting_an_unknown_setting_succeeds_but_setting_it_does_not() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        for (kind, name) in [(TOPIC, "orders"), (BROKER, ""), (BROKER, "101"), (GROUP, "billing")] {
            assert_eq!(
                cluster.alter_configs(kind, name, &[("unknown", DELETE, "")]).await.0,
                ErrorCode::NONE
            );
            assert_ne!(cluster.alter_configs(kind, name, &[("unknown", SET, "1")]).await.0, ErrorCode::NONE);
        }
    });
}

#[test]
fn changed_broker_settings_apply_immediately() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        let success = (ErrorCode::NONE, String::new());
        assert_eq!(cluster.alter_configs(BROKER, "", &[("message.max.bytes", SET, "100")]).await, success);
        eventually("large batches are refused", async || {
            cluster.produce(small_batch()).await.error_code == ErrorCode::MESSAGE_TOO_LARGE
        })
        .await;
        let changes = [("message.max.bytes", DELETE, ""), ("compression.type", SET, "zstd")];
        assert_eq!(cluster.alter_configs(BROKER, "", &changes).await, success);
        let mut offset = -1;
        eventually("the batches are accepted again", async || {
            offset = cluster.produce(small_batch()).await.base_offset;
            offset >= 0
        })
        .await;
        let partition = FetchPartition {
            partition: 0,
            current_leader_epoch: -1,
            fetch_offset: offset,
            partition_max_bytes: 1 << 20,
            ..FetchPartition::default()
        };
        let topic_id = cluster.topic_id;
        let orders = FetchTopic { topic: "orders".into(), topic_id, partitions: vec![partition] };
        let request = FetchRequest {
            min_bytes: 1,
            max_bytes: 1 << 20,
            topics: vec![orders],
            ..FetchRequest::default()
        };
        let fetched = cluster.call(&request).await.responses.remove(0).partitions.remove(0);
        let records = fetched.records.bytes().unwrap().clone();
        let (batch, _) = Batch::split_first(&records).unwrap();
        assert_eq!(batch.header().attributes.compression(), Ok(Compression::Zstd));
        assert_eq!(batch.payload(1 << 20).unwrap().records().count(), 1);
    });
}

#[test]
fn invalid_settings_are_refused_with_name_value_and_reason() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        let refused = async |kind, name: &str, setting: &str, value: &str| {
            let (code, message) = cluster.alter_configs(kind, name, &[(setting, SET, value)]).await;
            assert!(!code.is_none() && message.contains(setting), "{code}: {message}");
            (code, message)
        };
        let (code, message) = refused(TOPIC, "orders", "preallocate", "true").await;
        assert_eq!(code, ErrorCode::INVALID_CONFIG);
        assert_eq!(
            message,
            "`preallocate` is \"true\"; it must be `false`, because files grow as records are appended"
        );
        // For brokers, Kafka reports all errors as invalid requests.
        for (name, setting, value) in [
            ("101", "num.flush.threads", "8"),
            ("101", "node.id", "102"),
            ("101", "min.insync.replicas", "1"),
            ("", "cordoned.log.dirs", "*"),
            ("", "log.retention", "1"),
            ("", "log.retention.ms", "soon"),
        ] {
            let (code, message) = refused(BROKER, name, setting, value).await;
            assert_eq!(code, ErrorCode::INVALID_REQUEST, "{message}");
        }
        let (code, message) = cluster.alter_configs(TOPIC, "", &[("retention.ms", SET, "1")]).await;
        assert!(
            code == ErrorCode::INVALID_REQUEST && message.contains("the topic name is empty"),
            "{message}"
        );
        let (code, message) = cluster
            .alter_configs(TOPIC, "orders", &[("retention.ms", SET, "1"), ("retention.ms", DELETE, "")])
            .await;
        assert_eq!(
            (code, message.as_str()),
            (ErrorCode::INVALID_REQUEST, "the request contains `retention.ms` more than once")
        );
        let (code, _) = cluster.alter_configs(TOPIC, "or/ders", &[("retention.ms", SET, "1")]).await;
        assert_eq!(code, ErrorCode::INVALID_TOPIC_EXCEPTION);
        let (code, _) = cluster.alter_configs(BROKER, "9", &[("log.retention.ms", SET, "1")]).await;
        assert_eq!(code, ErrorCode::BROKER_ID_NOT_REGISTERED);
        let (code, _) = cluster.alter_configs(BROKER, "nine", &[("log.retention.ms", SET, "1")]).await;
        assert_eq!(code, ErrorCode::INVALID_REQUEST);
        for config in cluster.describe_configs(BROKER, "101").await {
            assert!(config.documentation.is_some() && config.value.is_some(), "{}", config.name);
            let scope = if config.name == "cordoned.log.dirs" { "101" } else { "" };
            let result = cluster
                .alter_configs(BROKER, scope, &[(&config.name, SET, config.value.as_deref().unwrap())])
                .await;
            assert_eq!(result.0.is_none(), !config.read_only, "{}: {result:?}", config.name);
            assert_eq!(result.1.contains("read-only"), config.read_only, "{}: {result:?}", config.name);
        }
    });
}

#[test]
fn a_header_name_that_is_not_utf8_is_refused_with_the_index_of_its_record() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        let mut batch = BatchBuilder::default();
        for key in [b"a", b"\xff", b"c"] {
            let headers = &[RecordHeader { key, value: None }];
            batch.push(&NewRecord { timestamp_ms: 1_000, headers, ..NewRecord::default() });
        }
        let refused = cluster.produce(batch.build(Offset(0)).unwrap().into()).await;
        assert_eq!(refused.error_code, ErrorCode::INVALID_RECORD);
        assert_eq!(refused.record_errors.iter().map(|it| it.batch_index).collect::<Vec<_>>(), [1]);
        assert_eq!(cluster.produce(small_batch()).await.base_offset, 1);
    });
}

/// The topic settings that Apache Kafka 4.4 accepts. `cargo xtask long migration` asks a real one.
const KAFKA_SETTINGS: &str = "cleanup.policy compression.gzip.level compression.lz4.level compression.type \
    compression.zstd.level delete.retention.ms errors.deadletterqueue.group.enable file.delete.delay.ms \
    flush.messages flush.ms follower.replication.throttled.replicas index.interval.bytes \
    leader.replication.throttled.replicas local.retention.bytes local.retention.ms max.compaction.lag.ms \
    max.decompressed.message.bytes max.message.bytes message.timestamp.after.max.ms \
    message.timestamp.before.max.ms message.timestamp.type min.cleanable.dirty.ratio min.compaction.lag.ms \
    min.insync.replicas preallocate remote.copy.lag.bytes remote.copy.lag.ms remote.log.copy.disable \
    remote.log.delete.on.disable remote.storage.enable retention.bytes retention.ms segment.bytes \
    segment.index.bytes segment.jitter.ms segment.ms unclean.leader.election.enable";

#[test]
fn mirror_maker_copies_only_settings_that_kafka_accepts() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        let copied_after = async |setting: &str, value: &str| -> Vec<String> {
            let (code, message) = cluster.alter_configs(TOPIC, "orders", &[(setting, SET, value)]).await;
            assert_eq!(code, ErrorCode::NONE, "{message}");
            let configs = cluster.describe_configs(TOPIC, "orders").await;
            // Tools that manage topics need the value and the source, and skip read-only settings.
            let changed = configs.iter().find(|it| it.name == setting).unwrap();
            assert_eq!((changed.value.as_deref(), changed.config_source), (Some(value), 1));
            assert!(configs.iter().all(|it| !it.read_only));
            configs.into_iter().filter(|it| !it.is_sensitive).map(|it| it.name).collect()
        };
        let all: Vec<&str> = KAFKA_SETTINGS.split_whitespace().collect();
        let without = |name: &str| all.iter().copied().filter(|it| *it != name).collect::<Vec<_>>();
        assert_eq!(copied_after("deletion.protection", "true").await, all);
        assert_eq!(copied_after("segment.bytes", "1048575").await, without("segment.bytes"));
        assert_eq!(copied_after("segment.bytes", "1048576").await, all);
    });
}

#[test]
fn client_metrics_are_refused_by_their_name() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        let (code, message) = cluster.alter_configs(CLIENT_METRICS, "all", &[("metrics", SET, "*")]).await;
        assert_eq!(code, ErrorCode::INVALID_REQUEST);
        assert_eq!(message, "client metrics (KIP-714) are not supported");
    });
}

#[test]
fn the_directories_of_a_cordoned_broker_are_cordoned() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        for (operation, is_cordoned) in [(SET, true), (DELETE, false)] {
            let altered =
                cluster.alter_configs(BROKER, "101", &[("cordoned.log.dirs", operation, "*")]).await;
            assert_eq!(altered, (ErrorCode::NONE, String::new()));
            let described = cluster.call(&DescribeLogDirsRequest::default()).await;
            assert_eq!(described.results[0].is_cordoned, is_cordoned);
        }
    });
}

#[test]
fn a_broker_checks_the_cluster_and_the_node_that_a_client_expects() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        let cluster_id = cluster.call(&MetadataRequest::default()).await.cluster_id;
        for (node_id, expected) in [(101, ErrorCode::NONE), (102, ErrorCode::REBOOTSTRAP_REQUIRED)] {
            let request = ApiVersionsRequest {
                client_software_name: "test".into(),
                client_software_version: "1".into(),
                cluster_id: cluster_id.clone(),
                node_id,
            };
            assert_eq!(cluster.call(&request).await.error_code, expected);
        }
    });
}

#[test]
fn group_settings_override_broker_settings_within_limits() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &["group.consumer.session.timeout.ms=46000"]).await;
        let session = "consumer.session.timeout.ms";
        let describe = async || cluster.describe_config(GROUP, "billing", session).await;
        let defaults = "group.consumer.session.timeout.ms=46000 4, group.consumer.session.timeout.ms=45000 5";
        assert_eq!(describe().await, format!("46000 4: {defaults}"));
        let names: Vec<_> =
            cluster.describe_configs(GROUP, "billing").await.into_iter().map(|it| it.name).collect();
        assert_eq!(names[..2], ["consumer.heartbeat.interval.ms", session]);
        let prefixes = ["errors.", "share.", "streams."];
        assert!(names[2..].iter().all(|name| prefixes.iter().any(|prefix| name.starts_with(prefix))));

        let success = (ErrorCode::NONE, String::new());
        assert_eq!(cluster.alter_configs(GROUP, "billing", &[(session, SET, "50000")]).await, success);
        assert_eq!(describe().await, format!("50000 8: {session}=50000 8, {defaults}"));
        assert_eq!(cluster.describe_config(GROUP, "audit", session).await, format!("46000 4: {defaults}"));

        let alter = async |name: &str, changes: &[(&str, i8, &str)]| {
            cluster.alter_configs(GROUP, name, changes).await
        };
        let (code, message) = alter("billing", &[(session, SET, "60001")]).await;
        assert_eq!(code, ErrorCode::INVALID_CONFIG);
        assert_eq!(
            message,
            "`consumer.session.timeout.ms` is 60001; it must be at most 60000, which is \
             `group.consumer.max.session.timeout.ms`"
        );
        let (code, message) = alter("billing", &[("streams.session.timeout", SET, "50000")]).await;
        assert_eq!(
            (code, message.as_str()),
            (ErrorCode::INVALID_CONFIG, "unknown group setting `streams.session.timeout`")
        );
        assert_eq!(alter("", &[(session, SET, "50000")]).await.0, ErrorCode::INVALID_REQUEST);
        // A broker setting cannot exclude the existing value of a group.
        let limit = [("group.consumer.max.session.timeout.ms", SET, "49000")];
        let (code, message) = cluster.alter_configs(BROKER, "", &limit).await;
        assert!(code == ErrorCode::INVALID_REQUEST && message.starts_with("group `billing`: "), "{message}");
        assert_eq!(cluster.alter_configs(GROUP, "billing", &[(session, DELETE, "")]).await, success);
        assert_eq!(cluster.alter_configs(BROKER, "", &limit).await, success);
        assert_eq!(describe().await, format!("46000 4: {defaults}"));
        cluster.broker.stop().await;
    });
}

#[test]
fn replication_rates_are_listed_only_if_they_are_set() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        let rate = "leader.replication.throttled.rate";
        let describe_rates = async || {
            let configs = cluster.describe_configs(BROKER, "101").await;
            let rates = configs
                .iter()
                .filter(|it| it.name.ends_with("throttled.rate") || it.name.starts_with("replica.alter"));
            rates.map(|it| format!("{} {}", it.name, it.value.as_deref().unwrap())).collect::<Vec<_>>()
        };
        assert!(describe_rates().await.is_empty());
        let success = (ErrorCode::NONE, String::new());
        assert_eq!(cluster.alter_configs(BROKER, "101", &[(rate, SET, "1000")]).await, success);
        assert_eq!(describe_rates().await, [format!("{rate} 1000")]);
        assert_eq!(cluster.describe_config(BROKER, "101", rate).await, format!("1000 2: {rate}=1000 2"));
        assert_eq!(cluster.alter_configs(BROKER, "101", &[(rate, DELETE, "")]).await, success);
        assert!(describe_rates().await.is_empty());
    });
}

#[test]
fn only_a_broker_without_replicas_can_be_unregistered() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        cluster.sim.start_brokers(&[102], &[]).await;
        let brokers = async || {
            cluster
                .call(&ListConfigResourcesRequest { resource_types: vec![BROKER] })
                .await
                .config_resources
                .len()
        };
        let unregister =
            async |broker_id| cluster.call(&UnregisterBrokerRequest { broker_id }).await.error_code;
        eventually("the metadata contains broker 102", async || brokers().await == 2).await;
        cluster.sim.stop(102).await;
        assert_eq!(unregister(101).await, ErrorCode::INVALID_REQUEST);
        assert_eq!(unregister(102).await, ErrorCode::NONE);
        assert_eq!(brokers().await, 1);
        assert_eq!(unregister(102).await, ErrorCode::BROKER_ID_NOT_REGISTERED);
    });
}

#[test]
fn an_election_for_all_partitions_returns_only_changed_partitions() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        cluster.sim.start_brokers(&[102], &[]).await;
        create_topic(&cluster.sim, "other", 1, &[101]).await;
        let has_leader_and_replicas = async |leader: i32, replicas: &[i32]| {
            let request = MetadataRequest { topics: None, ..MetadataRequest::default() };
            let topics = cluster.call(&request).await.topics;
            let orders = topics.into_iter().find(|topic| topic.name.as_deref() == Some("orders")).unwrap();
            (orders.partitions[0].leader_id, orders.partitions[0].replica_nodes.as_slice())
                == (leader, replicas)
        };
        let all = ElectLeadersRequest { topic_partitions: None, timeout_ms: 10_000, ..Default::default() };
        let elect = async |request: &ElectLeadersRequest| {
            let response = cluster.call(request).await;
            assert_eq!(response.error_code, ErrorCode::NONE);
            let results = response.replica_election_results.into_iter();
            let result = |it: ReplicaElectionResult| (it.topic, it.partition_result[0].error_code);
            results.map(result).collect::<Vec<_>>()
        };
        let orders = |code| [("orders".to_owned(), code)];
        assert_eq!(elect(&all).await, []);
        reassign(&cluster.sim, "orders", &[102, 101]).await;
        eventually("broker 102 is the preferred leader", async || {
            has_leader_and_replicas(101, &[102, 101]).await
        })
        .await;
        assert_eq!(elect(&all).await, orders(ErrorCode::NONE));
        assert_eq!(elect(&all).await, []);
        let partitions = TopicPartitions { topic: "orders".into(), partitions: vec![0] };
        let one = ElectLeadersRequest { topic_partitions: Some(vec![partitions]), ..all.clone() };
        assert_eq!(elect(&one).await, orders(ErrorCode::ELECTION_NOT_NEEDED));
        cluster.sim.crash(102).await;
        eventually("broker 102 no longer leads", async || has_leader_and_replicas(101, &[102, 101]).await)
            .await;
        assert_eq!(elect(&all).await, orders(ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE));
    });
}

#[test]
fn acls_are_stored_once_the_cluster_has_users() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        let token = CreateTokenRequest { name: "ci".into(), expires_in_days: 1 };
        cluster.sim.call(api::create_token("alice", &token)).await;
        let all = DescribeAclsRequest {
            resource_type_filter: 1,
            resource_name_filter: None,
            principal_filter: None,
            host_filter: None,
            pattern_type_filter: 1,
            operation: 1,
            permission_type: 1,
        };
        eventually("the broker knows the user", async || cluster.call(&all).await.error_code.is_none()).await;

        let valid = AclCreation {
            resource_type: 2,
            resource_name: "orders".into(),
            resource_pattern_type: 4,
            principal: "User:alice".into(),
            host: "*".into(),
            operation: 3,
            permission_type: 3,
        };
        let invalid = AclCreation { resource_type: 1, ..valid.clone() };
        let created = cluster.call(&CreateAclsRequest { creations: vec![invalid, valid] }).await.results;
        let codes: Vec<_> = created.iter().map(|it| it.error_code).collect();
        assert_eq!(codes, [ErrorCode::INVALID_REQUEST, ErrorCode::NONE]);
        let found = cluster.call(&all).await.resources;
        assert_eq!((found.len(), found[0].resource_name.as_str(), found[0].pattern_type), (1, "orders", 4));
        assert_eq!((found[0].acls[0].principal.as_str(), found[0].acls[0].operation), ("User:alice", 3));

        let filter = |name: &str| DeleteAclsFilter {
            resource_type_filter: 1,
            resource_name_filter: Some(name.into()),
            pattern_type_filter: 2,
            principal_filter: None,
            host_filter: None,
            operation: 1,
            permission_type: 1,
        };
        let filters = vec![DeleteAclsFilter::default(), filter("billing"), filter("orders-eu")];
        let deleted = cluster.call(&DeleteAclsRequest { filters }).await.filter_results;
        let results: Vec<_> = deleted.iter().map(|it| (it.error_code, it.matching_acls.len())).collect();
        assert_eq!(results, [(ErrorCode::INVALID_REQUEST, 0), (ErrorCode::NONE, 0), (ErrorCode::NONE, 1)]);
        assert_eq!(cluster.call(&all).await.resources, []);
    });
}

#[test]
fn acls_are_refused_as_by_a_broker_without_an_authorizer() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        let described = cluster.call(&DescribeAclsRequest::default()).await;
        assert_eq!(described.error_code, ErrorCode::SECURITY_DISABLED);
        let creations = vec![AclCreation::default(); 2];
        let created = cluster.call(&CreateAclsRequest { creations }).await.results;
        let codes: Vec<_> = created.iter().map(|it| it.error_code).collect();
        assert_eq!(codes, [ErrorCode::SECURITY_DISABLED; 2]);
        let deleted = cluster.call(&DeleteAclsRequest { filters: vec![DeleteAclsFilter::default()] }).await;
        assert_eq!(deleted.filter_results[0].error_code, ErrorCode::SECURITY_DISABLED);
    });
}

#[test]
fn new_partitions_are_created_on_the_requested_brokers() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        cluster.sim.start_brokers(&[102], &[]).await;
        let create_partitions = async |count, brokers: &[&[i32]], validate_only| {
            let assignment = |ids: &&[i32]| CreatePartitionsAssignment { broker_ids: ids.to_vec() };
            let assignments = Some(brokers.iter().map(assignment).collect());
            let topic = CreatePartitionsTopic { name: "orders".into(), count, assignments };
            let request = CreatePartitionsRequest { topics: vec![topic], timeout_ms: 10_000, validate_only };
            cluster.call(&request).await.results.remove(0).error_code
        };
        eventually("the metadata contains broker 102", async || {
            create_partitions(2, &[&[102]], true).await.is_none()
        })
        .await;
        for (count, brokers) in [(3, &[&[102][..]][..]), (2, &[&[101, 102]]), (2, &[&[7]]), (2, &[&[]])] {
            for validate_only in [true, false] {
                let code = create_partitions(count, brokers, validate_only).await;
                assert_eq!(code, ErrorCode::INVALID_REPLICA_ASSIGNMENT, "{count} on {brokers:?}");
            }
        }
        assert_eq!(create_partitions(1, &[&[102]], false).await, ErrorCode::INVALID_PARTITIONS);
        assert_eq!(create_partitions(3, &[&[102], &[101]], false).await, ErrorCode::NONE);
        let orders = cluster.sim.call(api::topic("orders")).await;
        let replicas = orders.partitions.iter().map(|it| it.replicas[0].0);
        assert_eq!(replicas.collect::<Vec<_>>(), [101, 102, 101]);
    });
}

#[test]
fn features_are_listed_and_cannot_be_downgraded() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        let versions = ApiVersionsRequest {
            client_software_name: "test".into(),
            client_software_version: "1".into(),
            ..Default::default()
        };
        let response = cluster.call(&versions).await;
        let supported = response.supported_features.iter().find(|it| it.name == "dmq.feature.level").unwrap();
        let finalized = response.finalized_features.iter().find(|it| it.name == supported.name).unwrap();
        assert!((supported.min_version..=supported.max_version).contains(&finalized.max_version_level));
        let update = async |feature: &str, level, upgrade_type, validate_only| {
            let update = FeatureUpdateKey {
                feature: feature.into(),
                max_version_level: level,
                upgrade_type,
                ..FeatureUpdateKey::default()
            };
            let request =
                UpdateFeaturesRequest { feature_updates: vec![update], validate_only, ..Default::default() };
            cluster.call(&request).await.error_code
        };
        let name = supported.name.as_str();
        let max_version = supported.max_version;
        assert_eq!(update(name, max_version, 1, true).await, ErrorCode::NONE);
        assert_eq!(update(name, max_version, 1, false).await, ErrorCode::NONE);
        assert_eq!(update(name, max_version + 1, 1, false).await, ErrorCode::INVALID_UPDATE_VERSION);
        assert_eq!(update(name, 0, 3, false).await, ErrorCode::INVALID_UPDATE_VERSION);
        assert_eq!(update("group.version", 1, 1, false).await, ErrorCode::NONE);
        assert_eq!(update("group.version", 0, 2, false).await, ErrorCode::INVALID_UPDATE_VERSION);
        assert_eq!(update("transaction.version", 2, 1, false).await, ErrorCode::NONE);
        assert_eq!(update("transaction.version", 1, 2, false).await, ErrorCode::INVALID_UPDATE_VERSION);
        assert_eq!(update("metadata.version", 1, 1, false).await, ErrorCode::INVALID_UPDATE_VERSION);
    });
}

#[test]
fn leaders_list_their_active_producers() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        let stamp = |base_sequence| ProducerStamp { id: ProducerId(77), epoch: 3, base_sequence };
        for sequence in [0, 1] {
            let mut batch = BatchBuilder::default().producer(stamp(sequence));
            batch.record(1_000, None, Some(b"value"));
            let partition = cluster.produce(batch.build(Offset(0)).unwrap().into()).await;
            assert_eq!(partition.error_code, ErrorCode::NONE, "{:?}", partition.error_message);
        }
        let topic = |name: &str| TopicRequest { name: name.into(), partition_indexes: vec![0] };
        let request = DescribeProducersRequest { topics: vec![topic("orders"), topic("nothing")] };
        let response = cluster.call(&request).await;
        let orders = &response.topics[0].partitions[0];
        let [producer] = orders.active_producers.as_slice() else { panic!("{orders:?}") };
        assert_eq!((producer.producer_id, producer.producer_epoch, producer.last_sequence), (77, 3, 1));
        assert_eq!((producer.current_txn_start_offset, producer.coordinator_epoch), (-1, -1));
        assert_eq!(response.topics[1].partitions[0].error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    });
}

// `kafka-transactions.sh find-hanging --broker-id` sends a request for all replicas of a broker.
#[test]
fn followers_list_active_producers() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        cluster.sim.start_brokers(&[102], &[]).await;
        create_topic(&cluster.sim, "copies", 1, &[102, 101]).await;
        let leader = cluster.sim.call(api::topic("copies")).await.partitions[0].leader;
        assert_eq!(leader, Some(BrokerId(102)));
        let topic = TopicRequest { name: "copies".into(), partition_indexes: vec![0] };
        let request = DescribeProducersRequest { topics: vec![topic] };
        eventually("the follower responds", async || {
            cluster.call(&request).await.topics[0].partitions[0].error_code.is_none()
        })
        .await;
    });
}

#[test]
fn a_broker_lists_its_id_listener_and_log_dir() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        let names = ["advertised.listeners", "log.dirs", "node.id"].map(String::from);
        let resource = DescribeConfigsResource {
            resource_type: BROKER,
            resource_name: "101".into(),
            configuration_keys: Some(names.to_vec()),
        };
        let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
        let configs = &cluster.call(&request).await.results[0].configs;
        assert!(configs.iter().all(|config| config.read_only && config.config_source == 4), "{configs:?}");
        let value =
            |name: &str| configs.iter().find(|config| config.name == name).unwrap().value.clone().unwrap();
        assert_eq!(value("node.id"), "101");
        assert_eq!(value("advertised.listeners"), format!("PLAINTEXT://{}", cluster.broker.kafka_address()));
        let log_dir = cluster.call(&DescribeLogDirsRequest::default()).await.results[0].log_dir.clone();
        assert_eq!(value("log.dirs"), log_dir);
    });
}

#[test]
fn resources_with_settings_are_listed() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        let list = async |types: &[i8]| {
            let response = cluster.call(&ListConfigResourcesRequest { resource_types: types.to_vec() }).await;
            let resources = response.config_resources.into_iter();
            (
                response.error_code,
                resources.map(|it| (it.resource_type, it.resource_name)).collect::<Vec<_>>(),
            )
        };
        let orders = (TOPIC, "orders".to_owned());
        let broker = (BROKER, "101".to_owned());
        let loggers = (BROKER_LOGGER, "101".to_owned());
        assert_eq!(list(&[]).await, (ErrorCode::NONE, vec![orders.clone(), broker.clone(), loggers.clone()]));
        let set =
            cluster.alter_configs(GROUP, "billing", &[("consumer.session.timeout.ms", SET, "50000")]).await;
        assert!(set.0.is_none(), "{set:?}");
        let billing = (GROUP, "billing".to_owned());
        assert_eq!(list(&[GROUP]).await, (ErrorCode::NONE, vec![billing.clone()]));
        assert_eq!(list(&[]).await, (ErrorCode::NONE, vec![orders.clone(), broker, loggers, billing]));
        assert_eq!(list(&[TOPIC, CLIENT_METRICS]).await, (ErrorCode::NONE, vec![orders]));
        assert_eq!(list(&[3]).await, (ErrorCode::UNSUPPORTED_VERSION, vec![]));
    });
}

#[test]
fn replicas_cannot_move_to_another_log_dir() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        let log_dir = cluster.call(&DescribeLogDirsRequest::default()).await.results[0].log_dir.clone();
        let alter_log_dir = async |path: &str, name: &str, index: i32| {
            let topic = AlterReplicaLogDirTopic { name: name.to_owned(), partitions: vec![index] };
            let dir = AlterReplicaLogDir { path: path.to_owned(), topics: vec![topic] };
            cluster.call(&AlterReplicaLogDirsRequest { dirs: vec![dir] }).await.results[0].partitions[0]
                .error_code
        };
        assert_eq!(alter_log_dir(&log_dir, "orders", 0).await, ErrorCode::NONE);
        assert_eq!(alter_log_dir("/nowhere", "orders", 0).await, ErrorCode::LOG_DIR_NOT_FOUND);
        assert_eq!(alter_log_dir(&log_dir, "nothing", 0).await, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        assert_eq!(alter_log_dir("/nowhere", "no/thing", 0).await, ErrorCode::INVALID_TOPIC_EXCEPTION);
    });
}

#[test]
fn duplicate_resources_in_a_request_are_refused() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        let resource = |name: &str| AlterConfigsResource {
            resource_type: TOPIC,
            resource_name: name.into(),
            configs: Vec::new(),
        };
        let resources = vec![resource("orders"), resource("nothing"), resource("orders")];
        let request = IncrementalAlterConfigsRequest { resources, validate_only: true };
        let codes: Vec<_> =
            cluster.call(&request).await.responses.iter().map(|response| response.error_code).collect();
        let duplicate = ErrorCode::INVALID_REQUEST;
        assert_eq!(codes, [duplicate, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, duplicate]);
    });
}

#[test]
fn a_reassignment_keeps_the_replication_factor_unless_allowed() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        let reassignment = |name: &str, replicas: &[i32]| ReassignableTopic {
            name: name.to_owned(),
            partitions: vec![ReassignablePartition { partition_index: 0, replicas: Some(replicas.to_vec()) }],
        };
        let request = AlterPartitionReassignmentsRequest {
            allow_replication_factor_change: false,
            topics: vec![reassignment("orders", &[101, 102]), reassignment("or/ders", &[101])],
            ..AlterPartitionReassignmentsRequest::default()
        };
        let response = cluster.call(&request).await;
        assert!(!response.allow_replication_factor_change && response.error_code.is_none(), "{response:?}");
        let codes: Vec<_> = response.responses.iter().map(|topic| topic.partitions[0].error_code).collect();
        assert_eq!(codes, [ErrorCode::INVALID_REPLICATION_FACTOR, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION]);
    });
}

#[test]
fn a_listed_reassignment_begins_with_its_target() {
    scenario(async |cluster| {
        cluster.start_brokers(&[101, 102, 103], &[]).await;
        create_topic(cluster, "orders", 1, &[101, 102]).await;
        cluster.pause(103, 2_000).await;
        let broker = BrokerFixture::of(cluster, 101);
        let partitions = vec![ReassignablePartition { partition_index: 0, replicas: Some(vec![103, 101]) }];
        let topics = vec![ReassignableTopic { name: "orders".to_owned(), partitions }];
        broker.call(1, &AlterPartitionReassignmentsRequest { topics, ..Default::default() }).await;
        let listed = broker.call(0, &ListPartitionReassignmentsRequest::default()).await;
        assert_eq!(listed.topics[0].partitions[0].replicas, [103, 101, 102]);
    });
}

#[test]
fn the_last_reassignment_of_a_repeated_partition_wins() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        let partitions =
            [999, 101].map(|id| ReassignablePartition { partition_index: 0, replicas: Some(vec![id]) });
        let topics = vec![ReassignableTopic { name: "orders".to_owned(), partitions: partitions.into() }];
        let response =
            cluster.call(&AlterPartitionReassignmentsRequest { topics, ..Default::default() }).await;
        assert_eq!(response.responses[0].partitions[1].error_code, ErrorCode::NONE);
    });
}

/// The broker processes the topics of a request concurrently. The results still have the order of
/// the request.
#[test]
fn results_have_the_order_of_the_topics_in_the_request() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        let names: Vec<String> = (0..60).map(|n| format!("many-{n:02}")).collect();
        let topic = |name: &str, num_partitions| CreatableTopic {
            name: name.to_owned(),
            num_partitions,
            replication_factor: 1,
            ..CreatableTopic::default()
        };
        let create = async |validate_only| {
            let mut topics: Vec<_> = names.iter().map(|name| topic(name, 2)).collect();
            topics.insert(40, topic("orders", 1));
            topics.insert(30, topic("none", 0));
            topics.insert(20, topic("twice", 1));
            topics.insert(10, topic("twice", 1));
            let requested: Vec<_> = topics.iter().map(|topic| topic.name.clone()).collect();
            let request = CreateTopicsRequest { topics, timeout_ms: 60_000, validate_only };
            let response = cluster.call(&request).await;
            let returned: Vec<_> = response.topics.iter().map(|topic| topic.name.clone()).collect();
            assert_eq!(returned, requested);
            let refused = response.topics.into_iter().filter(|topic| !topic.error_code.is_none());
            refused.map(|topic| (topic.name, topic.error_code)).collect::<Vec<_>>()
        };
        let refused = [
            ("twice".to_owned(), ErrorCode::INVALID_REQUEST),
            ("twice".to_owned(), ErrorCode::INVALID_REQUEST),
            ("none".to_owned(), ErrorCode::INVALID_PARTITIONS),
            ("orders".to_owned(), ErrorCode::TOPIC_ALREADY_EXISTS),
        ];
        let existing = async || {
            let topics = cluster.sim.call(api::latest_topics()).await;
            topics.iter().filter(|topic| topic.topic_name.as_str().starts_with("many-")).count()
        };
        assert_eq!(create(true).await, refused);
        assert_eq!(existing().await, 0);
        assert_eq!(create(false).await, refused);
        assert_eq!(existing().await, names.len());

        let topics = ["many-00", "many-01", "many-00", "nothing"].map(|name| CreatePartitionsTopic {
            name: name.to_owned(),
            count: 5,
            assignments: None,
        });
        let request =
            CreatePartitionsRequest { topics: topics.to_vec(), timeout_ms: 60_000, validate_only: false };
        let codes = cluster.call(&request).await.results.into_iter().map(|topic| topic.error_code);
        let success = ErrorCode::NONE;
        let duplicate = ErrorCode::INVALID_REQUEST;
        let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
        assert_eq!(codes.collect::<Vec<_>>(), [duplicate, success, duplicate, unknown]);

        let deletion = |name: &str| DeleteTopicState { name: Some(name.to_owned()), ..Default::default() };
        let mut topics: Vec<_> = names.iter().map(|name| deletion(name)).collect();
        topics.push(deletion("nothing"));
        topics.push(deletion("many-59"));
        let request = DeleteTopicsRequest { topics, timeout_ms: 60_000, ..Default::default() };
        let codes = cluster.call(&request).await.responses.into_iter().map(|topic| topic.error_code);
        let expected: Vec<_> =
            std::iter::repeat_n(success, 59).chain([duplicate, unknown, duplicate]).collect();
        assert_eq!(codes.collect::<Vec<_>>(), expected);
        assert_eq!(existing().await, 1);
    });
}

/// While a broker is offline, new topics still get replicas on it. `validate_only` has the same
/// result as the creation.
#[test]
fn new_topics_get_replicas_on_an_offline_broker() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        cluster.sim.start_brokers(&[102], &[]).await;
        cluster.sim.crash(102).await;
        let create = async |name: &str, replication_factor, brokers: &[i32], validate_only| {
            let assignment = CreatableReplicaAssignment { partition_index: 0, broker_ids: brokers.to_vec() };
            let topic = CreatableTopic {
                name: name.to_owned(),
                num_partitions: -1,
                replication_factor,
                assignments: if brokers.is_empty() { Vec::new() } else { vec![assignment] },
                ..CreatableTopic::default()
            };
            let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 60_000, validate_only };
            let result = cluster.call(&request).await.topics.remove(0);
            (result.error_code, result.replication_factor)
        };
        eventually("the metadata contains broker 102", async || {
            create("x", 2, &[], true).await == (ErrorCode::NONE, 2)
        })
        .await;
        let refused = ErrorCode::INVALID_REPLICA_ASSIGNMENT;
        eventually("the broker knows that broker 102 is offline", async || {
            create("x", -1, &[102], true).await.0 == refused
        })
        .await;
        for validate_only in [true, false] {
            assert_eq!(create("default", -1, &[], validate_only).await, (ErrorCode::NONE, 2));
            assert_eq!(create("by-hand", -1, &[102, 101], validate_only).await, (ErrorCode::NONE, 2));
            let (code, _) = create("three", 3, &[], validate_only).await;
            assert_eq!(code, ErrorCode::INVALID_REPLICATION_FACTOR);
            let (code, _) = create("alone", -1, &[102], validate_only).await;
            assert_eq!(code, refused, "the partition would have no leader");
        }
        cluster.broker.stop().await;
    });
}

#[test]
fn the_offsets_topic_can_be_created_with_another_partition_count() {
    scenario(async |cluster| {
        let cluster =
            TestCluster::new(cluster, &["num.partitions=3", "offsets.topic.num.partitions=9"]).await;
        let offsets = CreatableTopic {
            name: "__consumer_offsets".into(),
            num_partitions: 7,
            replication_factor: 1,
            ..CreatableTopic::default()
        };
        let create = async |topic: CreatableTopic, validate_only| {
            let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, validate_only };
            cluster.call(&request).await.topics[0].clone()
        };
        let config = CreatableTopicConfig { name: "retention.ms".into(), value: Some("1".into()) };
        let with_settings = CreatableTopic { configs: vec![config], ..offsets.clone() };
        let cluster_metadata = CreatableTopic { name: "__cluster_metadata".into(), ..offsets.clone() };
        for validate_only in [true, false] {
            for topic in [&with_settings, &cluster_metadata] {
                let refused = create(topic.clone(), validate_only).await;
                assert_eq!(refused.error_code, ErrorCode::INVALID_REQUEST, "{:?}", refused.error_message);
            }
        }
        // Without a partition count, the default for all topics applies, as in Kafka.
        let default_count = CreatableTopic { num_partitions: -1, replication_factor: -1, ..offsets.clone() };
        let validated = create(default_count, true).await;
        assert_eq!(
            (validated.error_code, validated.num_partitions),
            (ErrorCode::NONE, 3),
            "{:?}",
            validated.error_message
        );
        let created = create(offsets.clone(), false).await;
        assert_eq!(
            (created.error_code, created.num_partitions),
            (ErrorCode::NONE, 7),
            "{:?}",
            created.error_message
        );
        for response in [validated, created] {
            let policy = response.configs.into_iter().flatten().find(|it| it.name == "cleanup.policy");
            assert_eq!(policy.unwrap().value.as_deref(), Some("compact"));
        }
        let topic = cluster.sim.call(api::topic("__consumer_offsets")).await;
        assert_eq!(topic.configs.get("cleanup.policy").map(String::as_str), Some("compact"));
        assert_eq!(create(offsets, false).await.error_code, ErrorCode::TOPIC_ALREADY_EXISTS);
    });
}

#[test]
fn all_operations_are_authorized() {
    scenario(async |cluster| {
        let cluster = TestCluster::new(cluster, &[]).await;
        for is_included in [false, true] {
            let cluster_request = DescribeClusterRequest {
                include_cluster_authorized_operations: is_included,
                endpoint_type: 1,
                ..Default::default()
            };
            let topics_request = MetadataRequest {
                include_topic_authorized_operations: is_included,
                topics: None,
                ..Default::default()
            };
            let cluster_operations = cluster.call(&cluster_request).await.cluster_authorized_operations;
            let topic_operations = cluster.call(&topics_request).await.topics[0].topic_authorized_operations;
            assert_eq!(
                (cluster_operations, topic_operations),
                if is_included { (8096, 3576) } else { (i32::MIN, i32::MIN) }
            );
        }
    });
}

#[test]
fn topics_beyond_the_memory_of_a_broker_are_refused() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &["partition.memory.max.bytes=1048576"]).await;
        for (num_partitions, expected) in [(100, ErrorCode::POLICY_VIOLATION), (10, ErrorCode::NONE)] {
            let topic = CreatableTopic {
                name: "wide".into(),
                num_partitions,
                replication_factor: 1,
                ..Default::default()
            };
            let request =
                CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, validate_only: false };
            assert_eq!(broker.call(7, &request).await.topics[0].error_code, expected);
        }
    });
}

#[test]
fn the_topics_of_a_request_do_not_wait_for_each_others_metadata() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        let topic_names: Vec<_> = (0..400).map(|number| format!("small-{number}")).collect();
        let topic =
            |name| CreatableTopic { name, num_partitions: 1, replication_factor: 1, ..Default::default() };
        let topics = topic_names.iter().cloned().map(topic).collect();
        let timeout_ms = 600;
        let created = broker.call(7, &CreateTopicsRequest { topics, timeout_ms, validate_only: false }).await;
        assert_eq!(created.topics.iter().filter(|it| it.error_code == ErrorCode::NONE).count(), 400);
        let deleted =
            broker.call(5, &DeleteTopicsRequest { topic_names, timeout_ms, ..Default::default() }).await;
        assert_eq!(deleted.responses.iter().filter(|it| it.error_code == ErrorCode::NONE).count(), 400);
    });
}
