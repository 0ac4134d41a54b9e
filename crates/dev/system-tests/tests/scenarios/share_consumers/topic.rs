//! A topic that share groups read, and the settings of groups.

use std::time::Duration;

use common::Offset;
use kafka_client::{Cluster, Connection, ErrorCode, NewTopic};
use kafka_wire::{
    Records,
    messages::{
        DescribeShareGroupOffsetsRequest, IncrementalAlterConfigsRequest, ProduceRequest,
        describe_share_group_offsets::DescribeShareGroupOffsetsRequestGroup,
        incremental_alter_configs::{AlterConfigsResource, AlterableConfig},
        produce::{PartitionProduceData, TopicProduceData},
    },
};
use record_batch::BatchBuilder;
use runtime::clock::unix_ms;
use testkit::{DEADLINE, eventually};

use super::consumer::TestConsumer;

/// `ConfigResource.Type` of brokers and of groups.
pub(super) const BROKER: i8 = 4;
pub(super) const GROUP: i8 = 32;

/// The last version of Produce in which topics have names.
const PRODUCE_WITH_NAMES: i16 = 12;

/// Opens a connection to the only broker.
async fn connect(kafka: &Cluster) -> Connection {
    let metadata = kafka.metadata();
    kafka.open(*metadata.brokers.keys().next().unwrap()).await.unwrap()
}

/// Changes a setting of a group, or of all brokers if the name is empty.
pub(super) async fn alter_setting(
    kafka: &Cluster,
    resource_type: i8,
    resource_name: &str,
    setting: &str,
    value: &str,
) -> ErrorCode {
    let config = AlterableConfig {
        name: setting.to_owned(),
        value: Some(value.to_owned()),
        ..AlterableConfig::default()
    };
    let resource = AlterConfigsResource {
        resource_type,
        resource_name: resource_name.to_owned(),
        configs: vec![config],
    };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    // Other cases must not delay this request.
    let response = connect(kafka).await.call(&request).await.unwrap();
    response.responses[0].error_code
}

/// Changes a setting of a group, which must succeed.
pub(super) async fn set_group(kafka: &Cluster, group_id: &str, setting: &str, value: &str) {
    let code = alter_setting(kafka, GROUP, group_id, setting, value).await;
    assert_eq!(code, ErrorCode::NONE, "`{setting}` of `{group_id}`");
}

/// A topic with one partition, and a share group with the same name, which starts at offset 0.
pub(super) struct SharedTopic<'a> {
    kafka: &'a Cluster,
    pub(super) name: &'a str,
}

impl<'a> SharedTopic<'a> {
    pub(super) async fn create(kafka: &'a Cluster, name: &'a str) -> Self {
        set_group(kafka, name, "share.auto.offset.reset", "earliest").await;
        let topic = NewTopic { name: name.to_owned(), partitions: Some(1), ..NewTopic::default() };
        kafka.create_topic(&topic).await.unwrap();
        Self { kafka, name }
    }

    pub(super) fn consumer(&self) -> TestConsumer {
        TestConsumer::new(self.kafka, self.name, &[self.name])
    }

    /// Changes a setting of the group.
    pub(super) async fn set(&self, setting: &str, value: &str) {
        set_group(self.kafka, self.name, setting, value).await;
    }

    /// Writes records with these values in one batch.
    pub(super) async fn write(&self, values: &[&str]) {
        let mut batch = BatchBuilder::default();
        let now_ms = i64::try_from(unix_ms()).unwrap();
        for value in values {
            batch.record(now_ms, None, Some(value.as_bytes()));
        }
        self.write_batch(&batch).await;
    }

    pub(super) async fn write_batch(&self, batch: &BatchBuilder) {
        let records = Records::Bytes(batch.build(Offset(0)).unwrap().into());
        let topic = TopicProduceData {
            name: self.name.to_owned(),
            partition_data: vec![PartitionProduceData { index: 0, records }],
            ..TopicProduceData::default()
        };
        let request = ProduceRequest {
            acks: -1,
            timeout_ms: 10_000,
            topic_data: vec![topic],
            ..ProduceRequest::default()
        };
        let what = format!("topic `{}` accepts records", self.name);
        eventually(&what, DEADLINE, async || {
            let connection = self.kafka.any().await.unwrap();
            let pending = connection.start(&request, PRODUCE_WITH_NAMES, Duration::ZERO).await.unwrap();
            let response = pending.response().await.unwrap();
            let code = response.responses[0].partition_responses[0].error_code;
            if code.is_none() { Ok(()) } else { Err(code) }
        })
        .await;
    }

    /// Waits until the group has finished all records.
    pub(super) async fn wait_until_finished(&self) {
        self.wait_until_finished_by(self.name).await;
    }

    /// Waits until another group has finished all records.
    pub(super) async fn wait_until_finished_by(&self, group_id: &str) {
        let what = format!("group `{group_id}` has no lag in topic `{}`", self.name);
        eventually(&what, DEADLINE, async || match self.lag(group_id).await {
            Some(0) => Ok(()),
            lag => Err(format!("its lag is {lag:?}")),
        })
        .await;
    }

    async fn lag(&self, group_id: &str) -> Option<i64> {
        let group = DescribeShareGroupOffsetsRequestGroup { group_id: group_id.to_owned(), topics: None };
        let request = DescribeShareGroupOffsetsRequest { groups: vec![group] };
        let response = self.kafka.any().await.unwrap().call(&request).await.unwrap();
        let topics = response.groups.into_iter().flat_map(|group| group.topics);
        let mut partitions =
            topics.filter(|topic| topic.topic_name == self.name).flat_map(|topic| topic.partitions);
        partitions.next().map(|partition| partition.lag)
    }
}
