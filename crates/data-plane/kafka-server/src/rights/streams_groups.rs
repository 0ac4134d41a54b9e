//! APIs for streams groups (KIP-1071).

use access::{Operation, ResourceType};
use coordinator::api::Topology;
use kafka_wire::{
    ErrorCode,
    messages::{
        StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse,
        StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse,
        streams_group_describe::{DescribedGroup, Subtopology},
    },
};

use super::{Guard, Guarded, Verdict, allowed};
use crate::api::{Refusal, RequestContext};

const DENIED: ErrorCode = ErrorCode::GROUP_AUTHORIZATION_FAILED;
const TOPIC_DENIED: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;

const MISSING_READ: &str = "missing Read permission on the group";

/// Checks that the client may describe all topics of a topology.
pub(crate) fn check_topology(context: &RequestContext, topology: &Topology) -> Result<(), Refusal> {
    let permissions = context.permissions();
    let may_describe = |name| permissions.topic(Operation::Describe, name);
    if permissions.is_unlimited() || topology.topics().into_iter().all(may_describe) {
        return Ok(());
    }
    Err(Refusal::new(TOPIC_DENIED, "missing Describe permission on the topics of the topology"))
}

impl Guarded for StreamsGroupHeartbeatRequest {
    fn guard(self, guard: &Guard<'_>) -> Verdict<Self> {
        if guard.group(Operation::Read, &self.group_id) {
            return allowed(self);
        }
        Verdict::Refused(StreamsGroupHeartbeatResponse {
            error_code: DENIED,
            error_message: Some(MISSING_READ.to_owned()),
            ..StreamsGroupHeartbeatResponse::default()
        })
    }
}

impl Guarded for StreamsGroupTopologyDescriptionUpdateRequest {
    fn guard(self, guard: &Guard<'_>) -> Verdict<Self> {
        if guard.group(Operation::Read, &self.group_id) {
            return allowed(self);
        }
        Verdict::Refused(StreamsGroupTopologyDescriptionUpdateResponse {
            error_code: DENIED,
            error_message: Some(MISSING_READ.to_owned()),
            ..StreamsGroupTopologyDescriptionUpdateResponse::default()
        })
    }
}

impl Guarded for StreamsGroupDescribeRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        let (allowed, denied): (Vec<_>, Vec<_>) =
            self.group_ids.into_iter().partition(|id| guard.group(Operation::Describe, id));
        self.group_ids = allowed;
        let refused = |group_id| DescribedGroup { error_code: DENIED, group_id, ..DescribedGroup::default() };
        let refused: Vec<_> = denied.into_iter().map(refused).collect();
        Verdict::Allowed(
            self,
            Box::new(|response, guard| {
                response.groups.iter_mut().for_each(|group| restrict(guard, group));
                response.groups.extend(refused);
            }),
        )
    }
}

/// Replaces the description of a group with an error if the client may not see one of its topics.
fn restrict(guard: &Guard<'_>, group: &mut DescribedGroup) {
    let subtopologies = group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten());
    if subtopologies.flat_map(topics).all(|name| guard.sees_topic(name)) {
        guard.limit(&mut group.authorized_operations, ResourceType::Group, &group.group_id);
        return;
    }
    // Kafka's tests compare this text.
    let message = "The described group uses topics that the client is not authorized to describe.";
    *group = DescribedGroup {
        error_code: TOPIC_DENIED,
        error_message: Some(message.to_owned()),
        group_id: std::mem::take(&mut group.group_id),
        ..DescribedGroup::default()
    };
}

fn topics(subtopology: &Subtopology) -> impl Iterator<Item = &String> {
    let internal = subtopology.repartition_source_topics.iter().chain(&subtopology.state_changelog_topics);
    let names = subtopology.source_topics.iter().chain(&subtopology.repartition_sink_topics);
    names.chain(internal.map(|topic| &topic.name))
}
