//! `dmq group delete-offsets`: deletes the offsets of a group in one topic. The REST API has no
//! such request, so the command sends Kafka's OffsetDelete.

use cli_support::exit::Failure;
use common::{Offset, PartitionId};
use explain::text::shell_word;
use http_api::groups::ResetTopic;
use kafka_client::{Cluster, ClusterError, ErrorCode, GroupView, TopicPartition};
use kafka_wire::messages::{
    OffsetDeleteRequest,
    offset_delete::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic},
};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::topics::lookup::{find_topic, select_partitions};

/// The offsets that are deleted.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OffsetDeletion {
    pub group_id: String,
    pub topic: String,
    pub dry_run: bool,
    pub partitions: Vec<DeletedOffset>,
}

/// The committed offset of one partition.
#[derive(Serialize)]
pub struct DeletedOffset {
    pub partition: PartitionId,
    pub offset: Offset,
}

impl OffsetDeletion {
    /// Reads the offsets. Fails if the group has none in these partitions.
    pub async fn plan(
        cluster: &Cluster,
        group: String,
        scope: ResetTopic,
        dry_run: bool,
    ) -> Result<Self, Failure> {
        let ResetTopic { topic, partitions } = scope;
        let ids = select_partitions(&*find_topic(cluster, &topic).await?, &partitions.unwrap_or_default())?;
        let selected = ids.into_iter().map(|id| TopicPartition::new(&topic, id)).collect();
        let committed = GroupView::new(cluster.clone(), &group).await_committed(&selected).await?;
        if committed.is_empty() {
            return Err(Failure::failed(format!(
                "group `{group}` has no offsets in these partitions of `{topic}`"
            )));
        }
        let partitions =
            committed.into_iter().map(|(it, offset)| DeletedOffset { partition: it.partition, offset });
        Ok(Self { group_id: group, topic, dry_run, partitions: partitions.collect() })
    }

    /// Deletes the offsets. The request is idempotent, so temporary errors are retried.
    pub async fn execute(&self, cluster: &Cluster) -> Result<(), Failure> {
        let deadline = Instant::now() + cluster.options().max_block;
        let mut failures = 0;
        loop {
            match self.send(cluster).await {
                Ok(()) => return Ok(()),
                Err(error) if error.is_retriable() && Instant::now() < deadline => {
                    failures += 1;
                    sleep(cluster.backoff(failures)).await;
                }
                Err(error) => return Err(self.explain(error)),
            }
        }
    }

    async fn send(&self, cluster: &Cluster) -> Result<(), ClusterError> {
        let partitions =
            self.partitions.iter().map(|it| OffsetDeleteRequestPartition { partition_index: it.partition.0 });
        let topic = OffsetDeleteRequestTopic { name: self.topic.clone(), partitions: partitions.collect() };
        let request = OffsetDeleteRequest { group_id: self.group_id.clone(), topics: vec![topic] };
        let coordinator = cluster.coordinator(&self.group_id).await?;
        let response = cluster.connection(coordinator).await?.call(&request).await?;
        let codes = response.topics.iter().flat_map(|topic| &topic.partitions).map(|it| it.error_code);
        match [response.error_code].into_iter().chain(codes).find(|code| !code.is_none()) {
            None => Ok(()),
            Some(code) => {
                let action = format!("deleting the offsets of group `{}`", self.group_id);
                Err(ClusterError::Refused { action, code, message: None })
            }
        }
    }

    fn explain(&self, error: ClusterError) -> Failure {
        let Self { group_id: group, topic, .. } = self;
        match error {
            ClusterError::Refused {
                code: ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC | ErrorCode::NON_EMPTY_GROUP,
                ..
            } => Failure::failed(format!(
                "group `{group}` still reads `{topic}`; stop its members first\n     `dmq group describe {}` lists them",
                shell_word(group)
            )),
            error => error.into(),
        }
    }
}
