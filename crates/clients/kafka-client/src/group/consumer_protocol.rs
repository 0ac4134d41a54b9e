//! The protocol of KIP-848. The member reports its state in heartbeats, and the coordinator returns
//! the target assignment.

use std::{collections::BTreeMap, time::Duration};

use common::{CollectTree, PartitionId};
use kafka_wire::{
    ErrorCode,
    messages::{
        ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
        consumer_group_heartbeat::{Assignment, RequestTopicPartitions},
    },
};
use tokio::{
    sync::oneshot,
    time::{Instant, sleep, sleep_until, timeout_at},
};
use uuid::Uuid;

use super::{
    ChangeKind, Partitions,
    member_task::{Interruption, MemberTask},
};
use crate::{member_id::new_member_id, offsets::TopicPartition};

/// The member epoch sent when joining.
const JOIN_EPOCH: i32 = 0;

/// The last known states of the coordinator and of the member.
struct ProtocolState {
    epoch: i32,
    heartbeat_interval: Duration,
    /// The target assignment; `None` until the coordinator has sent one.
    assignment: Option<Assignment>,
    /// The owned partitions as last reported to the coordinator; `None` if the coordinator's view
    /// is uncertain.
    reported: Option<Partitions>,
    /// The topic names that have been looked up, by topic id.
    topic_names: BTreeMap<Uuid, String>,
}

/// Joins and sends heartbeats until the member must rejoin or stop.
pub(super) async fn run(task: &mut MemberTask) -> Interruption {
    if task.membership.identity().member_id.is_empty() {
        task.membership.update_identity(|identity| identity.member_id = new_member_id());
    }
    let mut state = ProtocolState {
        epoch: JOIN_EPOCH,
        heartbeat_interval: task.options.heartbeat_interval,
        assignment: None,
        reported: None,
        topic_names: BTreeMap::new(),
    };
    loop {
        if let Err(interruption) = step(task, &mut state).await {
            return interruption;
        }
    }
}

/// Sends a heartbeat and applies the target assignment. Returns early if the next heartbeat has
/// changes to report.
async fn step(task: &mut MemberTask, state: &mut ProtocolState) -> Result<(), Interruption> {
    let next = send_heartbeat(task, state).await?;
    // Looking up topic names must not delay the next heartbeat.
    let _ = timeout_at(next, look_up_topic_names(task, state)).await;
    let Some(target) = target_assignment(state) else {
        sleep_until(next).await;
        return Ok(());
    };
    let revoked: Partitions = task.owned.difference(&target).cloned().collect_tree();
    if !revoked.is_empty() {
        let mut done = task.notify(ChangeKind::Revoked, revoked.clone()).await;
        heartbeats_until_revoked(task, state, next, &mut done).await?;
        task.owned.retain(|partition| !revoked.contains(partition));
        return Ok(());
    }
    let assigned: Partitions = target.difference(&task.owned).cloned().collect_tree();
    task.assign(assigned).await;
    if state.reported.as_ref() == Some(&task.owned) {
        sleep_until(next).await;
    }
    Ok(())
}

/// Sends heartbeats until the caller has given up the revoked partitions.
async fn heartbeats_until_revoked(
    task: &MemberTask,
    state: &mut ProtocolState,
    mut next: Instant,
    done: &mut oneshot::Receiver<()>,
) -> Result<(), Interruption> {
    loop {
        let heartbeat = async {
            sleep_until(next).await;
            send_heartbeat(task, state).await
        };
        tokio::select! {
            _ = &mut *done => return Ok(()),
            sent = heartbeat => next = sent?,
        }
    }
}

/// Sends a heartbeat. Returns when to send the next one.
async fn send_heartbeat(task: &MemberTask, state: &mut ProtocolState) -> Result<Instant, Interruption> {
    let mut failures = 0;
    loop {
        // Until the response arrives, the coordinator's view of this member is unknown.
        let reported = state.reported.take();
        let build = |is_retry: bool| heartbeat_request(task, state, reported.as_ref().filter(|_| !is_retry));
        let response = task.call(build, |response| response.error_code).await?;
        match response.error_code {
            ErrorCode::NONE => {
                apply_response(task, state, response);
                return Ok(Instant::now() + task.heartbeat_interval(state.heartbeat_interval));
            }
            ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::FENCED_MEMBER_EPOCH => {
                return Err(Interruption::Rejoin);
            }
            // The previous instance of this static member has not left the group yet.
            ErrorCode::UNRELEASED_INSTANCE_ID => {
                failures += 1;
                sleep(task.cluster.backoff(failures)).await;
            }
            code => return Err(task.rejection("heartbeat", code)),
        }
    }
}

/// Creates a heartbeat with the changes since the last one, or with all fields if `reported` is
/// `None`.
fn heartbeat_request(
    task: &MemberTask,
    state: &ProtocolState,
    reported: Option<&Partitions>,
) -> ConsumerGroupHeartbeatRequest {
    let options = &task.options;
    let mut request = ConsumerGroupHeartbeatRequest {
        group_id: options.group_id.clone(),
        member_id: task.membership.identity().member_id,
        member_epoch: state.epoch,
        instance_id: options.instance_id.clone(),
        ..ConsumerGroupHeartbeatRequest::default()
    };
    if reported.is_none() {
        let ms = options.rebalance_timeout.as_millis();
        request.rebalance_timeout_ms = i32::try_from(ms).unwrap_or(i32::MAX);
        request.subscribed_topic_names = Some(options.topics.clone());
    }
    if reported != Some(&task.owned) {
        request.topic_partitions = Some(by_topic_id(&task.owned, &state.topic_names));
    }
    request
}

fn apply_response(task: &MemberTask, state: &mut ProtocolState, response: ConsumerGroupHeartbeatResponse) {
    state.reported = Some(task.owned.clone());
    state.epoch = response.member_epoch;
    let interval_ms = u64::try_from(response.heartbeat_interval_ms).unwrap_or(0);
    state.heartbeat_interval = Duration::from_millis(interval_ms);
    if let Some(assignment) = response.assignment {
        state.assignment = Some(assignment);
    }
    task.membership.update_identity(|identity| {
        identity.epoch = response.member_epoch;
        if let Some(member_id) = response.member_id {
            identity.member_id = member_id;
        }
    });
}

/// Looks up the names of the assigned topics. Refreshes the metadata if necessary, because it may
/// be older than the topics.
async fn look_up_topic_names(task: &MemberTask, state: &mut ProtocolState) {
    for refresh in [false, true] {
        let mut assigned = state.assignment.iter().flat_map(|assignment| &assignment.topic_partitions);
        if assigned.all(|topic| state.topic_names.contains_key(&topic.topic_id)) {
            return;
        }
        let topics = &task.options.topics;
        if refresh {
            let known_generation = task.cluster.generation();
            // If the refresh fails, it is retried after the next heartbeat.
            let _ = task.cluster.refresh(topics.iter().map(String::as_str), known_generation).await;
        }
        let known = topics.iter().filter_map(|topic| Some((task.cluster.known_topic(topic)?.id, topic)));
        state.topic_names.extend(known.map(|(id, topic)| (id, topic.clone())));
    }
}

/// The partitions that the member should own. Omits topics whose names are not known yet.
fn target_assignment(state: &ProtocolState) -> Option<Partitions> {
    let topics = state.assignment.as_ref()?.topic_partitions.iter();
    let partitions = topics.filter_map(|topic| {
        let name = state.topic_names.get(&topic.topic_id)?;
        Some(topic.partitions.iter().map(move |id| TopicPartition::new(name, PartitionId(*id))))
    });
    Some(partitions.flatten().collect_tree())
}

fn by_topic_id(owned: &Partitions, topic_names: &BTreeMap<Uuid, String>) -> Vec<RequestTopicPartitions> {
    let of_topic = |(id, name): (&Uuid, &String)| {
        let partitions = owned.iter().filter(|partition| partition.topic == *name);
        let partitions: Vec<i32> = partitions.map(|partition| partition.partition.0).collect();
        (!partitions.is_empty()).then_some(RequestTopicPartitions { topic_id: *id, partitions })
    };
    topic_names.iter().filter_map(of_topic).collect()
}
