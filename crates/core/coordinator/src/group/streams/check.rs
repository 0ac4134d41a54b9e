//! The checks of a heartbeat that do not depend on the group.
//!
//! They run before a classic group is converted, so an invalid heartbeat does not convert it. Where
//! Kafka has the same check, the message is the same, because its tests compare them.

use super::topology::{SUBTOPOLOGY_ID_BYTES_MAX, TASKS_MAX, Topology};
use crate::{
    CoordinatorConfig, GroupError, InstanceId, api::StreamsGroupHeartbeat,
    group::members::TEMPORARY_LEAVE_EPOCH, sizes,
};

/// The maximum length of an id, a host, and the key or value of a tag, in bytes.
const TEXT_BYTES_MAX: usize = 1_024;

/// The maximum number of tags of a member. Kafka Streams allows five for the assignment.
const TAGS_MAX: usize = 64;

/// Checks the fields and the sizes of a heartbeat.
pub(crate) fn check(request: &StreamsGroupHeartbeat, config: &CoordinatorConfig) -> Result<(), GroupError> {
    check_fields(request)
        .and_then(|()| check_sizes(request))
        .map_err(|reason| GroupError::InvalidStreamsRequest { reason })?;
    request.group_id.check()?;
    config.check_record(sizes::of_streams_member(request, TEXT_BYTES_MAX))?;
    request.topology.as_deref().map_or(Ok(()), |topology| check_topology(topology, config))
}

fn check_topology(topology: &Topology, config: &CoordinatorConfig) -> Result<(), GroupError> {
    config.check_record(sizes::of_topology(topology))?;
    topology.validate().map_err(|invalid| {
        if invalid.is_invalid_request() {
            GroupError::InvalidStreamsRequest { reason: invalid.to_string() }
        } else {
            GroupError::InvalidTopology(invalid)
        }
    })
}

fn check_fields(request: &StreamsGroupHeartbeat) -> Result<(), String> {
    if let Some((name, _)) = ids(request).find(|(_, id)| id.is_empty()) {
        return Err(format!("{name} can't be empty."));
    }
    let lists = [
        ("ActiveTasks", &request.active_tasks),
        ("StandbyTasks", &request.standby_tasks),
        ("WarmupTasks", &request.warmup_tasks),
    ];
    match request.member_epoch {
        0 => {
            if request.rebalance_timeout_ms.is_none() {
                return Err("RebalanceTimeoutMs must be provided in first request.".to_owned());
            }
            if let Some((name, _)) = lists.iter().find(|(_, list)| list.as_deref() != Some(&[])) {
                return Err(format!("{name} must be empty when (re-)joining."));
            }
            if request.topology.is_none() {
                return Err("Topology must be non-null when (re-)joining.".to_owned());
            }
        }
        TEMPORARY_LEAVE_EPOCH if request.instance_id.is_none() => {
            return Err("InstanceId can't be null.".to_owned());
        }
        epoch @ ..TEMPORARY_LEAVE_EPOCH => {
            return Err(format!("MemberEpoch is {epoch}, but must be greater than or equal to -2."));
        }
        _ if request.topology.is_some() => {
            return Err("Topology can only be provided when (re-)joining.".to_owned());
        }
        _ => {}
    }
    if lists.iter().any(|(_, list)| list.is_some() != request.active_tasks.is_some()) {
        return Err("If one task-type is non-null, all must be non-null.".to_owned());
    }
    Ok(())
}

fn ids(request: &StreamsGroupHeartbeat) -> impl Iterator<Item = (&'static str, &str)> {
    let ids = [
        ("MemberId", Some(request.member_id.as_str())),
        ("GroupId", Some(request.group_id.as_str())),
        ("InstanceId", request.instance_id.as_ref().map(InstanceId::as_str)),
        ("RackId", request.rack_id.as_deref()),
    ];
    ids.into_iter().filter_map(|(name, id)| Some((name, id?)))
}

fn check_sizes(request: &StreamsGroupHeartbeat) -> Result<(), String> {
    let check = |what: &str, size: usize, max: usize| {
        if size <= max { Ok(()) } else { Err(format!("{what} is {size}; the maximum is {max}")) }
    };
    let tags = request.client_tags.as_deref().unwrap_or_default();
    check("the number of ClientTags", tags.len(), TAGS_MAX)?;
    let texts = ids(request)
        .filter(|(name, _)| *name != "GroupId")
        .chain(request.process_id.as_deref().map(|id| ("ProcessId", id)))
        .chain(request.user_endpoint.as_ref().map(|endpoint| ("UserEndpoint", endpoint.host.as_str())))
        .chain(tags.iter().flat_map(|(key, value)| [key, value]).map(|text| ("a tag", text.as_str())));
    for (name, text) in texts {
        if text.len() > TEXT_BYTES_MAX {
            return check(&format!("the length of {name}"), text.len(), TEXT_BYTES_MAX);
        }
    }
    let lists = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    let tasks = lists.into_iter().flatten().flatten();
    let count = tasks.clone().map(|ids| ids.partitions.len().max(1)).sum();
    check("the number of reported tasks", count, TASKS_MAX)?;
    let offsets = [&request.task_offsets, &request.task_end_offsets].into_iter().flatten();
    check("the number of task offsets", offsets.clone().map(Vec::len).max().unwrap_or(0), TASKS_MAX)?;
    let ids = tasks.map(|ids| &ids.subtopology).chain(offsets.flatten().map(|offset| &offset.subtopology));
    let longest = ids.map(|id| id.len()).max().unwrap_or(0);
    check("the length of a SubtopologyId", longest, SUBTOPOLOGY_ID_BYTES_MAX)
}
