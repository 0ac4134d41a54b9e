//! Collects the evidence that can explain why a group is behind.

use std::collections::BTreeSet;

use access::ResourceType;
use auth::Permissions;
use common::{Offset, PartitionId};
use explain::groups::{GroupEvidence, OpenTransaction, slowest};
use http_api::{
    groups::{GroupInfo, GroupOffset},
    records::RequestedFormat,
};
use kafka_client::{TopicPartition, TransactionFilter};
use record_service::{LEADER_TIMEOUT, PageQuery, connections::cluster_report};
use runtime::clock;
use tokio::time::timeout;

use crate::service::GroupService;

/// Asks other brokers only if the group is behind. Omits resources that the user may not see.
pub(crate) async fn collect(
    service: &GroupService,
    permissions: &Permissions,
    group: &GroupInfo,
) -> GroupEvidence {
    let mut evidence =
        service.trends.evidence(&group.summary.group_id.as_str().into(), !group.members.is_empty());
    let topics: BTreeSet<&str> = group.offsets.iter().map(|it| it.topic.as_str()).collect();
    evidence.partition_counts = service.image.read(|state| {
        topics
            .iter()
            .filter_map(|name| Some(((*name).to_owned(), state.topic(name)?.partitions.len())))
            .collect()
    });
    let is_used = !group.members.is_empty() || !group.departures.is_empty();
    let Some(slowest) = slowest(group).filter(|_| is_used) else { return evidence };
    let (report, transaction) = tokio::join!(
        cluster_report(&service.records, &service.activity),
        timeout(LEADER_TIMEOUT, Box::pin(next_transaction(service, permissions, slowest))),
    );
    let mut clients = report.clients;
    // Clients choose their ids. The members are connected to this broker, so it knows their user.
    let users = service.activity.usage.sole_users(clients.iter().map(|it| it.client_id.as_str()));
    clients.retain(|client| users.get(&client.client_id).is_some_and(|it| it.as_ref() == Some(&client.user)));
    for client in &mut clients {
        client
            .refusals
            .retain(|it| it.resource.as_ref().is_none_or(|it| permissions.sees(it.resource_type, &it.name)));
    }
    GroupEvidence { clients, transaction: transaction.ok().flatten(), ..evidence }
}

/// Returns the open transaction in a partition, if the group has read all records before it.
async fn next_transaction(
    service: &GroupService,
    permissions: &Permissions,
    position: &GroupOffset,
) -> Option<OpenTransaction> {
    let cluster = service.records.cluster().ok()?;
    let partition = TopicPartition::new(position.topic.as_str(), PartitionId(position.partition));
    let open = cluster.open_transactions([partition.clone()]).await.ok()?;
    let first = open.into_iter().min_by_key(|transaction| transaction.start)?;
    let from = Offset(position.offset.max(position.log_start_offset)?);
    if from > first.start {
        return None;
    }
    // Markers and aborted records can lie between the two offsets.
    let topic = service.image.read(|state| state.topic(&position.topic).cloned())?;
    let query = PageQuery::single(&topic, partition.partition, from, RequestedFormat::Auto);
    let query = PageQuery { isolation: replica::Isolation::ReadCommitted, ..query };
    if from < first.start && !service.records.read_page(query).await.ok()?.records.is_empty() {
        return None;
    }
    let filter = TransactionFilter { producer_ids: vec![first.producer_id], ..TransactionFilter::default() };
    let listed = cluster.transactions(&filter).await.ok()?;
    let described = cluster.describe_listed(&listed).await.ok()?;
    let known = described.into_iter().find(|it| it.partitions.contains(&partition));
    let started_ms = known.as_ref().and_then(|it| u64::try_from(it.started_ms?).ok());
    let transactional_id = known.map(|it| it.transactional_id);
    Some(OpenTransaction {
        transactional_id: transactional_id.filter(|id| permissions.sees(ResourceType::TransactionalId, id)),
        open_ms: started_ms.map(|ms| clock::unix_ms().saturating_sub(ms)),
    })
}
