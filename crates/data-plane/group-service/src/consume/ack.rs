//! Acknowledges, rejects, renews or releases polled records, on the broker that the client calls.

use std::{collections::BTreeMap, time::Duration};

use access::Operation;
use common::{BrokerId, PartitionId};
use coordinator_runtime::routing::check_metadata;
use futures_util::future::{BoxFuture, join_all};
use http_api::{
    ErrorCode, Problem,
    group_reading::{
        AckRefusal, AckRequest, AckResponse, GroupPartitionsRequest, RefusedRecord, TopicPartitionOffset,
    },
};
use tokio::time::{Instant, sleep};

use crate::{
    consume::{
        leader::lease_expired,
        lease::{Lease, LeasedPartition},
        limits::{check_ack, keeps_records},
        sender::GroupSender,
    },
    service::GroupService,
};

/// How long to retry while the leader of a partition changes.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// Pause between two attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

impl GroupSender {
    /// Applies an acknowledgement at the leaders of its partitions.
    pub fn ack(&self, mut request: AckRequest) -> BoxFuture<'_, Result<AckResponse, Problem>> {
        Box::pin(async move {
            check_ack(&request)?;
            if keeps_records(&request) {
                // Finishing all records would leave none to release or extend.
                request.records.get_or_insert_default();
            }
            check_metadata(&self.service.image)?;
            let lease: Lease = request.lease.parse()?;
            // Check permissions here, because the leaders trust this broker.
            for leased in &lease.partitions {
                let topic = self.service.image.read(|state| state.topic_by_id(leased.topic_id).cloned());
                if let Some(topic) = topic {
                    self.permissions.require_topic(Operation::Read, topic.topic_name.as_str())?;
                }
            }
            acknowledge(self, &request, lease).await
        })
    }
}

/// Sends each leader the part of the lease that covers its partitions. Retries while leaders
/// change.
async fn acknowledge(
    sender: &GroupSender,
    request: &AckRequest,
    lease: Lease,
) -> Result<AckResponse, Problem> {
    let deadline = Instant::now() + LEADER_TIMEOUT;
    let refused = not_leased(&sender.service, &lease, request.records.as_deref().unwrap_or_default());
    let mut total = AckResponse { refused, ..AckResponse::default() };
    let id = lease.id;
    let mut remaining = lease.partitions;
    // Leases for topics that have since been deleted have no partitions.
    let mut is_expired = true;
    loop {
        let mut failed = Vec::new();
        let mut last_problem = None;
        let parts =
            by_leader(&sender.service, remaining).into_iter().map(|(leader, partitions)| async move {
                let part = Lease { id, partitions };
                (send(sender, leader, request, &part).await, part.partitions)
            });
        for (acknowledged, partitions) in join_all(parts).await {
            match acknowledged {
                Ok(response) => {
                    is_expired = false;
                    total.add(response);
                }
                Err(problem) if problem.code == ErrorCode::LeaseExpired => {
                    total.refused.extend(RefusedRecord::in_problem(&problem));
                }
                Err(problem) if problem.code == ErrorCode::LeaderUnreachable => {
                    failed.extend(partitions);
                    last_problem = Some(problem);
                }
                Err(problem) => return Err(problem),
            }
        }
        match last_problem {
            None if is_expired => return Err(lease_expired(&sender.group_id, &total.refused)),
            None => return Ok(total),
            Some(problem) if Instant::now() >= deadline => return Err(problem),
            Some(_) => sleep(RETRY_PAUSE).await,
        }
        remaining = failed;
    }
}

async fn send(
    sender: &GroupSender,
    leader: Option<BrokerId>,
    request: &AckRequest,
    lease: &Lease,
) -> Result<AckResponse, Problem> {
    let unreachable = |detail: String| Problem::new(ErrorCode::LeaderUnreachable, detail);
    let leader = leader.ok_or_else(|| unreachable("a partition has no leader".to_owned()))?;
    let request = AckRequest { lease: lease.to_string(), ..request.clone() };
    let response = sender.send(leader, &GroupPartitionsRequest::Acknowledge(request), LEADER_TIMEOUT).await?;
    serde_json::from_slice(&response)
        .map_err(|error| unreachable(format!("broker {leader} sent an invalid response: {error}")))
}

/// Returns the records in a request that are not part of the lease, including those of deleted
/// topics.
fn not_leased(service: &GroupService, lease: &Lease, records: &[TopicPartitionOffset]) -> Vec<RefusedRecord> {
    let mut leased: BTreeMap<(String, PartitionId), &LeasedPartition> = BTreeMap::new();
    if !records.is_empty() {
        service.image.read(|state| {
            for partition in &lease.partitions {
                if let Some(topic) = state.topic_by_id(partition.topic_id) {
                    leased.insert((topic.topic_name.to_string(), partition.partition), partition);
                }
            }
        });
    }
    let is_leased = |record: &TopicPartitionOffset| {
        let partition = leased.get(&(record.topic.clone(), record.partition));
        partition.is_some_and(|partition| partition.contains(record.offset))
    };
    let others = records.iter().filter(|record| !is_leased(record));
    let refused = others.map(|record| RefusedRecord {
        topic: record.topic.clone(),
        partition: record.partition,
        offset: record.offset,
        reason: AckRefusal::NotLeased,
    });
    refused.collect()
}

/// Groups partitions by their leaders. Omits deleted topics.
fn by_leader(
    service: &GroupService,
    partitions: Vec<LeasedPartition>,
) -> BTreeMap<Option<BrokerId>, Vec<LeasedPartition>> {
    let mut leaders: BTreeMap<Option<BrokerId>, Vec<LeasedPartition>> = BTreeMap::new();
    service.image.read(|state| {
        for leased in partitions {
            let Some(topic) = state.topic_by_id(leased.topic_id) else { continue };
            let index = usize::try_from(leased.partition.0).ok();
            let leader = index.and_then(|index| topic.partitions.get(index)?.leader);
            leaders.entry(leader).or_default().push(leased);
        }
    });
    leaders
}
