//! A member of a streams group.

use std::sync::Arc;

use super::{assignor::MemberTasks, reported_offsets::ReportedOffsets, tasks::CurrentTasks};
use crate::{api::StreamsGroupHeartbeat, group::members::Delivery, streams_records::StreamsMemberMetadata};

/// A member of a streams group. Replies share its metadata and its current assignment.
#[derive(Debug, Default)]
pub(in crate::group) struct Member {
    pub(super) metadata: Arc<StreamsMemberMetadata>,
    pub(super) current: Arc<CurrentTasks>,
    pub(super) target: MemberTasks,
    pub(super) offsets: ReportedOffsets,
    pub(super) end_offsets: ReportedOffsets,
    pub(super) delivery: Delivery,
    /// Whether this coordinator has sent the endpoint information to the member.
    pub(super) has_endpoints: bool,
}

/// Returns the metadata with the fields that a heartbeat contains.
pub(super) fn described(
    known: StreamsMemberMetadata,
    request: &StreamsGroupHeartbeat,
) -> StreamsMemberMetadata {
    let mut client_tags = request.client_tags.clone().unwrap_or(known.client_tags);
    client_tags.sort_unstable();
    StreamsMemberMetadata {
        instance_id: request.instance_id.clone().or(known.instance_id),
        rack_id: request.rack_id.clone().or(known.rack_id),
        client_id: request.client_id.clone(),
        client_host: request.client_host.clone(),
        rebalance_timeout_ms: request.rebalance_timeout_ms.unwrap_or(known.rebalance_timeout_ms),
        topology_epoch: request.topology.as_ref().map_or(known.topology_epoch, |topology| topology.epoch),
        process_id: request.process_id.clone().unwrap_or(known.process_id),
        user_endpoint: request.user_endpoint.clone().or(known.user_endpoint),
        client_tags,
        owner: known.owner,
    }
}
