//! Reads each replica of each partition, including the internal ones, and compares their records.
//!
//! The other clients check what the leaders return. A follower with other records would show them
//! only after a later election.

use std::collections::{BTreeMap, BTreeSet};

use common::{BrokerId, Offset, PartitionId};
use futures_util::future::{join_all, try_join_all};
use http_api::TopicInfo;
use kafka_client::{OffsetSpec, TopicPartition};
use kafka_wire::{
    Records,
    messages::{
        FetchRequest,
        fetch::{FetchPartition, FetchTopic, PartitionData},
    },
};
use metadata_client::api;
use record_batch::{AbortedFilter, Batch, ProducerId};

use crate::{
    cleanup,
    effects::Effect,
    servers::closed_segments::LogKind,
    topic_client::{Attempt, TopicClient},
    workload::Phase,
};

/// The isolation level with which the replicas must also agree on the aborted transactions.
const READ_COMMITTED: i8 = 1;

/// The key and the value at each offset.
type ReplicaRecords = BTreeMap<Offset, (Option<Vec<u8>>, Option<Vec<u8>>)>;

/// Waits until the replicas of each partition agree. They can differ while clients still write.
pub(crate) async fn run(client: &TopicClient) -> Result<(), String> {
    client.history.wait_for(Phase::Last).await;
    let list = async || Ok(client.metadata.call(&api::latest_topics()).await?);
    let mut topics = client.retry("list the topics", list).await;
    // Each replica may have applied other rules to these topics. Their ledgers check each one.
    topics.retain(|topic| !cleanup::TOPICS.iter().any(|name| topic.topic_name.as_str().starts_with(name)));
    join_all(topics.iter().map(async |topic| {
        let name = topic.topic_name.as_str();
        let goal = format!("read the same records from all replicas of {name}");
        let compare_all = async || {
            let topic = client.describe(name).await?;
            try_join_all(topic.partitions.iter().map(|it| compare(client, &topic, it.id, &it.replicas))).await
        };
        Effect::PartitionsCompared.count(client.retry(&goal, compare_all).await.len());
    }))
    .await;
    Ok(())
}

async fn compare(
    client: &TopicClient,
    topic: &TopicInfo,
    id: PartitionId,
    brokers: &[BrokerId],
) -> Attempt<()> {
    let partition = TopicPartition::new(topic.topic_name.as_str(), id);
    let start = client.offset(&partition, OffsetSpec::Earliest).await?;
    let mut replicas = try_join_all(brokers.iter().map(|it| read(client, topic, id, *it, start))).await?;
    if LogKind::of(&format!("{}-{id}", topic.topic_name)) == Some(LogKind::Internal) {
        replicas.iter_mut().for_each(compact);
    }
    for (offset, record) in replicas.iter().flatten() {
        if replicas.iter().any(|other| other.get(offset) != Some(record)) {
            let owners = brokers.iter().zip(&replicas).filter(|(_, it)| it.get(offset) == Some(record));
            let owners: Vec<_> = owners.map(|(broker, _)| broker.0).collect();
            return Err(format!("only {owners:?} have a record at offset {offset} of partition {id}").into());
        }
    }
    Ok(())
}

/// Removes all records that compaction may remove, because each replica compacts at its own pace.
fn compact(records: &mut ReplicaRecords) {
    let newest: BTreeMap<_, _> = records.iter().map(|(offset, (key, _))| (key, *offset)).collect();
    let newest: BTreeSet<Offset> = newest.into_values().collect();
    records.retain(|offset, (_, value)| value.is_some() && newest.contains(offset));
}

/// Reads the committed records of a leader or a follower (KIP-392).
async fn read(
    client: &TopicClient,
    topic: &TopicInfo,
    id: PartitionId,
    broker: BrokerId,
    mut next: Offset,
) -> Attempt<ReplicaRecords> {
    let mut records = ReplicaRecords::new();
    loop {
        let from = next;
        let data = fetch(client, topic, id, broker, from).await?;
        let aborted = data.aborted_transactions.iter().flatten();
        let mut aborted =
            AbortedFilter::new(aborted.map(|it| (ProducerId(it.producer_id), Offset(it.first_offset))));
        let batches = if let Records::Bytes(bytes) = &data.records { bytes.as_ref() } else { &[] };
        for batch in Batch::all(batches) {
            let batch = batch?;
            batch.check_crc()?;
            next = batch.header().next_offset();
            if aborted.hides(&batch, usize::MAX)? {
                continue;
            }
            for record in batch.payload(usize::MAX)?.records() {
                let record = record?;
                records.insert(record.offset, (record.key.map(Vec::from), record.value.map(Vec::from)));
            }
        }
        if data.error_code.is_none() && next.0 >= data.last_stable_offset {
            return Ok(records);
        }
        if next <= from {
            let code = data.error_code;
            return Err(
                format!("{broker} returns nothing at offset {from} of partition {id}: {code:?}").into()
            );
        }
    }
}

async fn fetch(
    client: &TopicClient,
    topic: &TopicInfo,
    id: PartitionId,
    broker: BrokerId,
    from: Offset,
) -> Attempt<PartitionData> {
    let partition = FetchPartition {
        partition: id.0,
        fetch_offset: from.0,
        partition_max_bytes: 1 << 20,
        ..FetchPartition::default()
    };
    let topic =
        FetchTopic { topic_id: topic.topic_id.0, partitions: vec![partition], ..FetchTopic::default() };
    let request =
        FetchRequest { isolation_level: READ_COMMITTED, topics: vec![topic], ..FetchRequest::default() };
    let mut response = client.cluster.connection(broker).await?.call(&request).await?;
    Ok(response.responses.pop().and_then(|mut it| it.partitions.pop()).ok_or("the response is empty")?)
}
