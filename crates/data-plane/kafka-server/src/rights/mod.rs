//! The permissions that clients need. Before a request's handler runs, [`Guarded`] removes the
//! resources that the sender may not access.
//!
//! - The dispatcher accepts only requests that implement [`Guarded`]. An API without a permission
//!   check therefore does not compile.
//! - Permissions are checked before existence, so that errors do not reveal whether a resource
//!   exists.
//! - Fetch and OffsetCommit call [`RequestContext::check_topics`] themselves, and Produce calls
//!   [`check_write_permission`], because they process their partitions one by one.
//! - StreamsGroupHeartbeat calls [`check_topology`], because only the coordinator knows the topics.
//! - The permissions and error codes are those of Kafka.

mod acls;
mod cluster;
mod configs;
mod groups;
mod metadata;
mod named_topic;
mod produce;
mod share_groups;
mod share_states;
mod streams_groups;
mod topics;
mod transactions;

use access::{Operation, ResourceType};
use auth::Permissions;
use common::TopicId;
use kafka_wire::Request;
use metadata_core::State;
use uuid::Uuid;

pub(crate) use self::{
    named_topic::NamedTopic, produce::check_write_permission, streams_groups::check_topology,
};
use crate::api::RequestContext;

/// A request whose permissions are checked.
pub(crate) trait Guarded: Request {
    /// Removes all resources for which the client lacks the permission.
    fn guard(self, guard: &Guard<'_>) -> Verdict<Self>;
}

/// The result of a check.
pub(crate) enum Verdict<R: Request> {
    /// The whole request is refused with this response.
    Refused(R::Response),
    /// The handler processes the remaining request. The [`Finish`] callback then adds the errors
    /// for the refused parts to the response.
    Allowed(R, Finish<R::Response>),
}

/// Completes a response.
pub(crate) type Finish<T> = Box<dyn FnOnce(&mut T, &Guard<'_>) + Send>;

/// The permissions of the client that sent a request.
pub(crate) struct Guard<'a> {
    context: &'a RequestContext,
}

/// Checks the permissions for `request`. Returns the response if the whole request is refused.
pub(crate) fn check<R: Guarded>(context: &RequestContext, request: R) -> Verdict<R> {
    if context.permissions().is_unlimited() {
        return allowed(request);
    }
    request.guard(&Guard { context })
}

/// Completes the response to a request that [`check`] has allowed.
pub(crate) fn finish<T>(context: &RequestContext, finish: Finish<T>, response: &mut T) {
    finish(response, &Guard { context });
}

fn allowed<R: Request>(request: R) -> Verdict<R> {
    Verdict::Allowed(request, Box::new(|_, _| {}))
}

impl Guard<'_> {
    fn permissions(&self) -> &Permissions {
        self.context.permissions()
    }

    fn version(&self) -> i16 {
        self.context.version()
    }

    fn topic(&self, operation: Operation, name: &str) -> bool {
        self.permissions().topic(operation, name)
    }

    fn group(&self, operation: Operation, id: &str) -> bool {
        self.permissions().group(operation, id)
    }

    fn transactional_id(&self, operation: Operation, id: &str) -> bool {
        self.permissions().allow(operation, ResourceType::TransactionalId, id)
    }

    fn cluster(&self, operation: Operation) -> bool {
        self.permissions().cluster(operation)
    }

    /// Whether the client may change users and ACLs.
    fn may_change_access(&self) -> bool {
        self.permissions().may_change_access()
    }

    /// Whether the client may see this topic in listings.
    fn sees_topic(&self, name: &str) -> bool {
        self.permissions().sees(ResourceType::Topic, name)
    }

    /// Returns the name of the topic with this id, if it exists.
    fn topic_name(&self, id: Uuid) -> Option<String> {
        topic_name(self.context, id)
    }

    /// Returns the state of the cluster. It can be read while permissions are checked.
    fn state(&self) -> State {
        self.context.server.image.read(Clone::clone)
    }

    /// Limits a set of authorized operations (KIP-430) to those that the client may perform.
    fn limit(&self, operations: &mut i32, resource_type: ResourceType, name: &str) {
        if *operations != crate::api::OPERATIONS_NOT_REQUESTED {
            *operations = self.permissions().operations(resource_type, name, *operations);
        }
    }
}

fn topic_name(context: &RequestContext, id: Uuid) -> Option<String> {
    let find = |state: &State| state.topic_by_id(TopicId(id)).map(|topic| topic.topic_name.to_string());
    context.server.image.read(find)
}

#[cfg(test)]
mod tests {
    use kafka_wire::ApiKey;

    /// Returns the permission for an API, as in `docs/operate/security.md`.
    fn description(key: ApiKey) -> &'static str {
        match key {
            ApiKey::SaslHandshake
            | ApiKey::SaslAuthenticate
            | ApiKey::ApiVersions
            | ApiKey::DescribeCluster => "none",
            ApiKey::Produce => "Write on the topics; with a transactional id, also Write on it",
            ApiKey::Fetch | ApiKey::DescribeProducers => "Read on the topics",
            ApiKey::ListOffsets | ApiKey::DescribeTopicPartitions => "Describe on the topics",
            ApiKey::OffsetForLeaderEpoch => "Describe on the topics, or ClusterAction on the cluster",
            ApiKey::Metadata => "Describe on the topics; to create missing topics, also Create",
            ApiKey::OffsetCommit
            | ApiKey::ShareFetch
            | ApiKey::ShareAcknowledge
            | ApiKey::AlterShareGroupOffsets => "Read on the group and the topics",
            ApiKey::OffsetFetch => "Describe on the group and the topics",
            ApiKey::AddPartitionsToTxn => {
                "Write on the transactional id and the topics; since version 4, ClusterAction on the cluster"
            }
            ApiKey::AddOffsetsToTxn => "Write on the transactional id, Read on the group",
            ApiKey::TxnOffsetCommit => "Write on the transactional id, Read on the group and the topics",
            ApiKey::EndTxn => "Write on the transactional id",
            ApiKey::ShareGroupHeartbeat => "Read on the group, Describe on the topics",
            ApiKey::StreamsGroupHeartbeat => {
                "Read on the group, Describe on all topics of the topology; to create internal topics, also Create"
            }
            ApiKey::StreamsGroupDescribe => "Describe on the group and all topics of its topology",
            ApiKey::StreamsGroupTopologyDescriptionUpdate => "Read on the group",
            ApiKey::ShareGroupDescribe => "Describe on the group and its topics",
            ApiKey::DescribeShareGroupOffsets => "Describe on the groups and the topics",
            ApiKey::DeleteShareGroupOffsets => "Delete on the group, Read on the topics",
            ApiKey::InitializeShareGroupState
            | ApiKey::ReadShareGroupState
            | ApiKey::WriteShareGroupState
            | ApiKey::DeleteShareGroupState
            | ApiKey::ReadShareGroupStateSummary => "ClusterAction on the cluster",
            ApiKey::WriteTxnMarkers => "ClusterAction or Alter on the cluster",
            ApiKey::DescribeTransactions => {
                "Describe on the transactional ids; topics without Describe are omitted"
            }
            ApiKey::ListTransactions => "Describe on the transactional ids; others are omitted",
            ApiKey::FindCoordinator => {
                "Describe on the group or transactional id; for share states, ClusterAction on the cluster"
            }
            ApiKey::JoinGroup | ApiKey::Heartbeat | ApiKey::LeaveGroup | ApiKey::SyncGroup => {
                "Read on the group"
            }
            ApiKey::DescribeGroups => "Describe on the group",
            ApiKey::ConsumerGroupDescribe => "Describe on the group and its topics",
            ApiKey::ListGroups => "Describe on the cluster or the groups",
            ApiKey::CreateTopics => "Create on the topics or the cluster",
            ApiKey::DeleteTopics => "Delete on the topics or the cluster",
            ApiKey::DeleteRecords => "Delete on the topics",
            ApiKey::InitProducerId => {
                "Write on the transactional id; without one, Write on any topic or IdempotentWrite on the cluster"
            }
            ApiKey::DescribeConfigs => "DescribeConfigs on the topic, the group or the cluster",
            ApiKey::AlterConfigs | ApiKey::IncrementalAlterConfigs => {
                "AlterConfigs on the topic, the group or the cluster"
            }
            ApiKey::CreatePartitions => "Alter on the topics",
            ApiKey::DeleteGroups => "Delete on the groups",
            ApiKey::OffsetDelete => "Delete on the group, Read on the topics",
            ApiKey::ConsumerGroupHeartbeat => {
                "Read on the group, Describe on the topics; a pattern matches only topics with Describe"
            }
            ApiKey::ListConfigResources | ApiKey::DescribeClientQuotas => "DescribeConfigs on the cluster",
            ApiKey::AlterClientQuotas => "AlterConfigs on the cluster",
            ApiKey::DescribeAcls
            | ApiKey::DescribeLogDirs
            | ApiKey::ListPartitionReassignments
            | ApiKey::DescribeQuorum
            | ApiKey::DescribeUserScramCredentials => "Describe on the cluster",
            ApiKey::CreateAcls
            | ApiKey::DeleteAcls
            | ApiKey::AlterReplicaLogDirs
            | ApiKey::ElectLeaders
            | ApiKey::AlterPartitionReassignments
            | ApiKey::UpdateFeatures
            | ApiKey::UnregisterBroker
            | ApiKey::AlterUserScramCredentials => "Alter on the cluster",
        }
    }

    /// Returns the table for `docs/operate/security.md`.
    fn markdown() -> String {
        let mut table = "| API | permission |\n|---|---|\n".to_owned();
        for api in kafka_wire::registry::all() {
            table += &format!("| {} | {} |\n", api.key.name(), description(api.key));
        }
        table
    }

    #[test]
    fn the_table_in_docs_matches_the_code() {
        let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/operate/security.md");
        let text = std::fs::read_to_string(page).unwrap();
        let begin = "<!-- kafka rights: begin -->\n";
        let end = "<!-- kafka rights: end -->\n";
        let (before, rest) = text.split_once(begin).expect("the page contains both marks");
        let (table, after) = rest.split_once(end).expect("the page contains both marks");
        if std::env::var_os("DMQ_REWRITE").is_some() {
            std::fs::write(page, format!("{before}{begin}{}{end}{after}", markdown())).unwrap();
            return;
        }
        assert_eq!(table, markdown(), "run this test with DMQ_REWRITE=1 and check the difference");
    }
}
