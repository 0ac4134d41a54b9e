//! Applies the responses of brokers to the consumer.

use std::{collections::BTreeSet, sync::Arc};

use common::{BrokerId, LeaderEpoch};
use kafka_client::{
    address::Address,
    cluster::{ClusterError, Leader, LeaderHint},
    connection::RequestError,
};
use kafka_wire::{
    ErrorCode,
    messages::{
        ShareAcknowledgeResponse, ShareFetchResponse,
        share_fetch::{NodeEndpoint, PartitionData},
    },
};
use tokio::time::Instant;
use uuid::Uuid;

use super::{
    AcquiredRecords, ShareConsumer, ShareError,
    acknowledged_offsets::GAP,
    acquired_records::AcquiredOffsets,
    leaders::{InFlight, ShareEvent},
    share_partition::SharePartition,
};

impl ShareConsumer {
    pub(super) fn handle(&mut self, event: ShareEvent) {
        match event {
            ShareEvent::Refreshed(result) => self.metadata.finish(&result, Instant::now()),
            ShareEvent::Fetched(broker, acknowledged, result) => {
                self.end_request(broker);
                match result {
                    Ok((connection, response)) => {
                        if let Some(leader) = self.leaders.get_mut(&broker) {
                            leader.connection = Some(connection);
                        }
                        self.apply_fetch(broker, acknowledged, &response);
                    }
                    Err(error) => self.disconnect(broker, &acknowledged, error),
                }
            }
            ShareEvent::Acknowledged(broker, acknowledged, result) => {
                self.end_request(broker);
                match result {
                    Ok(response) => self.apply_acknowledgement(broker, acknowledged, &response),
                    // The broker does not support renewals. The session continues.
                    Err(RequestError::Encode(_)) => {
                        self.add_results(&acknowledged, ErrorCode::UNSUPPORTED_VERSION);
                    }
                    Err(error) => self.disconnect(broker, &acknowledged, error.into()),
                }
            }
        }
    }

    fn end_request(&mut self, broker: BrokerId) {
        if let Some(leader) = self.leaders.get_mut(&broker) {
            leader.in_flight = InFlight::Nothing;
        }
    }

    fn apply_acknowledgement(
        &mut self,
        broker: BrokerId,
        acknowledged: BTreeSet<SharePartition>,
        response: &ShareAcknowledgeResponse,
    ) {
        if !response.error_code.is_none() {
            return self.end_session(broker, &acknowledged, response.error_code);
        }
        if let Some(leader) = self.leaders.get_mut(&broker) {
            leader.session.advance();
        }
        let results = response.responses.iter().flat_map(|topic| {
            topic.partitions.iter().map(move |data| (topic.topic_id, data.partition_index, data.error_code))
        });
        self.apply_results(acknowledged, results);
    }

    /// Buffers the records of a response.
    fn apply_fetch(
        &mut self,
        broker: BrokerId,
        acknowledged: BTreeSet<SharePartition>,
        response: &ShareFetchResponse,
    ) {
        if !response.error_code.is_none() {
            return self.end_session(broker, &acknowledged, response.error_code);
        }
        if let Some(leader) = self.leaders.get_mut(&broker) {
            leader.session.advance();
        }
        let results = response.responses.iter().flat_map(|topic| {
            let result = move |data: &PartitionData| {
                (topic.topic_id, data.partition_index, data.acknowledge_error_code)
            };
            topic.partitions.iter().map(result)
        });
        self.apply_results(acknowledged, results);
        let mut delivered = Vec::new();
        let mut has_errors = false;
        for topic in &response.responses {
            for data in &topic.partitions {
                let Some(partition) = self.find_partition(topic.topic_id, data.partition_index) else {
                    continue;
                };
                if data.error_code.is_none() {
                    delivered.extend(self.take_records(broker, partition, data));
                } else {
                    has_errors = true;
                    self.handle_partition_error(&partition, data, &response.node_endpoints);
                }
            }
        }
        if let Some(leader) = self.leaders.get_mut(&broker) {
            if has_errors && delivered.is_empty() {
                leader.back_off(&self.cluster);
            } else {
                leader.failures = 0;
            }
        }
        if !delivered.is_empty() {
            self.ready.push_back((broker, delivered));
        }
    }

    /// Adds the results of a request that acknowledged records of these partitions.
    fn apply_results(
        &mut self,
        mut acknowledged: BTreeSet<SharePartition>,
        results: impl Iterator<Item = (Uuid, i32, ErrorCode)>,
    ) {
        if acknowledged.is_empty() {
            return;
        }
        for (topic_id, index, code) in results {
            if let Some(partition) = self.find_partition(topic_id, index)
                && acknowledged.remove(&partition)
            {
                if code.is_retriable() {
                    self.metadata.mark_stale();
                }
                self.add_results([&partition], code);
            }
        }
        // A broker must return a result for each partition.
        self.add_results(&acknowledged, ErrorCode::UNKNOWN_SERVER_ERROR);
    }

    /// Returns the acquired records of a partition, if there are any. Acknowledges offsets without
    /// a record, because the caller does not see them.
    fn take_records(
        &mut self,
        broker: BrokerId,
        partition: SharePartition,
        data: &PartitionData,
    ) -> Option<AcquiredRecords> {
        if data.acquired_records.is_empty() {
            return None;
        }
        let received = data.records.bytes().cloned().unwrap_or_default();
        let options = &self.options;
        let found = match AcquiredOffsets::find(&data.acquired_records, &received, options.batch_bytes_max) {
            Ok(found) => found,
            Err(source) => {
                let SharePartition { topic, partition, .. } = partition;
                self.errors.push_back(ShareError::InvalidBatch { topic, partition, source });
                return None;
            }
        };
        let records = AcquiredRecords {
            topic: Arc::clone(&partition.topic),
            partition: partition.partition,
            ranges: found.records,
            topic_id: partition.topic_id,
            broker,
            batches: found.batches,
            check_crcs: options.check_crcs,
            batch_bytes_max: options.batch_bytes_max,
            record_bytes_max: options.record_bytes_max,
        };
        for (first, last) in found.gaps {
            self.add_acknowledgement(broker, partition.clone(), first..=last, GAP);
        }
        (!records.ranges.is_empty()).then_some(records)
    }

    /// Looks for the new leader, or reports a permanent error.
    fn handle_partition_error(
        &mut self,
        partition: &SharePartition,
        data: &PartitionData,
        nodes: &[NodeEndpoint],
    ) {
        let is_known = leader_hint(data, nodes)
            .is_some_and(|hint| self.cluster.apply_hint(&partition.topic, partition.partition, &hint));
        if !is_known {
            self.metadata.mark_stale();
        }
        if !data.error_code.is_retriable() {
            self.errors.push_back(ShareError::Partition {
                group_id: self.options.group_id.clone(),
                topic: Arc::clone(&partition.topic),
                partition: partition.partition,
                code: data.error_code,
            });
        }
    }

    /// Handles a request that got no valid response. The broker closes the session when the
    /// connection closes.
    fn disconnect(&mut self, broker: BrokerId, acknowledged: &BTreeSet<SharePartition>, error: ClusterError) {
        if let Some(leader) = self.leaders.get_mut(&broker) {
            leader.connection = None;
        }
        self.metadata.mark_stale();
        self.restart_session(broker, acknowledged, ErrorCode::NETWORK_EXCEPTION);
        if !error.is_retriable() {
            self.errors.push_back(error.into());
        }
    }

    /// Handles the rejection of a whole request.
    fn end_session(&mut self, broker: BrokerId, acknowledged: &BTreeSet<SharePartition>, code: ErrorCode) {
        self.restart_session(broker, acknowledged, code);
        if !code.is_retriable() {
            let group_id = self.options.group_id.clone();
            self.errors.push_back(ShareError::Broker { group_id, broker, code });
        }
    }

    /// Makes the next fetch open a new session. That fetch cannot carry acknowledgements, so all
    /// outstanding ones fail.
    fn restart_session(
        &mut self,
        broker: BrokerId,
        acknowledged: &BTreeSet<SharePartition>,
        code: ErrorCode,
    ) {
        self.add_results(acknowledged, code);
        let Some(leader) = self.leaders.get_mut(&broker) else { return };
        leader.session.restart();
        leader.back_off(&self.cluster);
        let pending = std::mem::take(&mut leader.pending);
        self.add_results(pending.keys(), code);
    }
}

/// The new leader of a partition, if the response names it (KIP-951).
fn leader_hint(data: &PartitionData, nodes: &[NodeEndpoint]) -> Option<LeaderHint> {
    let broker = data.current_leader.leader_id;
    let leader = Leader { broker: BrokerId(broker), epoch: LeaderEpoch(data.current_leader.leader_epoch) };
    let node = nodes.iter().find(|node| node.node_id == broker);
    let address = node.and_then(|node| Address::advertised(&node.host, node.port));
    (broker >= 0).then_some(LeaderHint { leader, address })
}
