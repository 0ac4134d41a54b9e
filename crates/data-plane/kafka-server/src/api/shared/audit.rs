//! Records the requests that delete or redirect data in the audit log.

use std::fmt;

use kafka_wire::{ApiKey, ErrorCode};

use super::RequestContext;

/// How the requests of an API reach the audit log.
#[derive(Debug, PartialEq, Eq)]
enum AuditSource {
    /// The requests only read, produce or consume.
    Unneeded,
    /// The history of the metadata has the changes.
    History,
    /// The handler records each item.
    Handler,
    /// The dispatcher records the name of the API, which is meant for brokers.
    Dispatcher,
}

/// The match has no default, so a new API does not compile until it is listed.
#[rustfmt::skip]
fn audit_source(key: ApiKey) -> AuditSource {
    match key {
        ApiKey::AlterReplicaLogDirs | ApiKey::AlterShareGroupOffsets | ApiKey::DeleteGroups
        | ApiKey::DeleteRecords | ApiKey::DeleteShareGroupOffsets | ApiKey::OffsetCommit
        | ApiKey::InitProducerId | ApiKey::OffsetDelete | ApiKey::WriteTxnMarkers => AuditSource::Handler,
        ApiKey::DeleteShareGroupState | ApiKey::InitializeShareGroupState => AuditSource::Dispatcher,
        ApiKey::AlterClientQuotas | ApiKey::AlterConfigs | ApiKey::AlterPartitionReassignments
        | ApiKey::AlterUserScramCredentials | ApiKey::CreateAcls | ApiKey::CreatePartitions
        | ApiKey::CreateTopics | ApiKey::DeleteAcls | ApiKey::DeleteTopics | ApiKey::ElectLeaders
        | ApiKey::IncrementalAlterConfigs | ApiKey::Metadata | ApiKey::StreamsGroupHeartbeat
        | ApiKey::UnregisterBroker | ApiKey::UpdateFeatures => AuditSource::History,
        ApiKey::AddOffsetsToTxn | ApiKey::AddPartitionsToTxn | ApiKey::ApiVersions
        | ApiKey::ConsumerGroupDescribe | ApiKey::ConsumerGroupHeartbeat | ApiKey::DescribeAcls
        | ApiKey::DescribeClientQuotas | ApiKey::DescribeCluster | ApiKey::DescribeConfigs
        | ApiKey::DescribeGroups | ApiKey::DescribeLogDirs | ApiKey::DescribeProducers
        | ApiKey::DescribeQuorum | ApiKey::DescribeShareGroupOffsets | ApiKey::DescribeTopicPartitions
        | ApiKey::DescribeTransactions | ApiKey::DescribeUserScramCredentials | ApiKey::EndTxn
        | ApiKey::Fetch | ApiKey::FindCoordinator | ApiKey::Heartbeat
        | ApiKey::JoinGroup | ApiKey::LeaveGroup | ApiKey::ListConfigResources | ApiKey::ListGroups
        | ApiKey::ListOffsets | ApiKey::ListPartitionReassignments | ApiKey::ListTransactions
        | ApiKey::OffsetFetch | ApiKey::OffsetForLeaderEpoch | ApiKey::Produce
        | ApiKey::ReadShareGroupState | ApiKey::ReadShareGroupStateSummary | ApiKey::SaslAuthenticate
        | ApiKey::SaslHandshake | ApiKey::ShareAcknowledge | ApiKey::ShareFetch
        | ApiKey::ShareGroupDescribe | ApiKey::ShareGroupHeartbeat | ApiKey::StreamsGroupDescribe
        | ApiKey::StreamsGroupTopologyDescriptionUpdate | ApiKey::SyncGroup
        | ApiKey::TxnOffsetCommit | ApiKey::WriteShareGroupState => AuditSource::Unneeded,
    }
}

impl RequestContext {
    /// Records an allowed request whose handler does not record it.
    pub(crate) fn audit_request(&self) {
        if audit_source(self.header.key) == AuditSource::Dispatcher {
            self.server.authorizer().record_change(&self.client.session, self.header.key.name(), false);
        }
    }

    /// Begins the entry for one item of the request, before the item takes effect.
    pub(crate) fn audit(&self, item: impl fmt::Display) -> AuditedItem<'_> {
        let is_needed = self.server.authorizer().audits(&self.client.session);
        let text = is_needed.then(|| format!("{} {item}", self.header.key.name()));
        AuditedItem { context: self, text, is_confirmed: false }
    }
}

/// Records a change when it is dropped, so that a client cannot avoid the entry by disconnecting.
#[must_use]
pub(crate) struct AuditedItem<'a> {
    context: &'a RequestContext,
    text: Option<String>,
    is_confirmed: bool,
}

impl AuditedItem<'_> {
    /// Records the change, unless `code` shows that it was refused.
    pub(crate) fn finish(mut self, code: ErrorCode) {
        self.is_confirmed = code.is_none();
        let may_have_effect = matches!(
            code,
            ErrorCode::NONE
                | ErrorCode::REQUEST_TIMED_OUT
                | ErrorCode::NOT_LEADER_OR_FOLLOWER
                | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND
                | ErrorCode::NOT_COORDINATOR
                | ErrorCode::COORDINATOR_NOT_AVAILABLE
                | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
                | ErrorCode::KAFKA_STORAGE_ERROR
                | ErrorCode::UNKNOWN_SERVER_ERROR
        );
        self.text.take_if(|_| !may_have_effect);
    }
}

impl Drop for AuditedItem<'_> {
    fn drop(&mut self) {
        if let Some(text) = &self.text {
            let RequestContext { server, client, .. } = self.context;
            server.authorizer().record_change(&client.session, text, self.is_confirmed);
        }
    }
}
