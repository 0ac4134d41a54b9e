//! The classic protocol: JoinGroup, SyncGroup, and heartbeats until the next rebalance.

use std::{future::pending, pin::pin, time::Duration};

use common::CollectTree;
use kafka_wire::{
    ErrorCode, Request,
    messages::{
        HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, SyncGroupRequest,
        join_group::JoinGroupRequestProtocol,
    },
};
use tokio::{
    sync::oneshot,
    time::{Instant, sleep, sleep_until},
};

use super::{
    Assignor, ChangeKind, Partitions,
    leader::GroupLeader,
    member_task::{Interruption, MemberTask},
    membership::GroupIdentity,
    subscription::{Subscription, decode_assignment},
};

const PROTOCOL_TYPE: &str = "consumer";

/// Added to the rebalance timeout when waiting for the end of a rebalance.
const REBALANCE_SLACK: Duration = Duration::from_secs(5);

/// Runs one generation after another until the member must rejoin or stop.
pub(super) async fn run(task: &mut MemberTask, assignor: Assignor) -> Interruption {
    loop {
        if let Err(interruption) = run_generation(task, assignor).await {
            return interruption;
        }
    }
}

/// Runs from JoinGroup until the next rebalance.
async fn run_generation(task: &mut MemberTask, assignor: Assignor) -> Result<(), Interruption> {
    if assignor == Assignor::Range {
        let all = task.owned.clone();
        revoke(task, all).await?;
    }
    let joined = join(task, assignor).await?;
    let leader = load_leader(task, &joined).await?;
    let Some(target) = sync(task, assignor, &joined, leader.as_ref()).await? else { return Ok(()) };
    task.membership.update_identity(|identity| identity.epoch = joined.generation_id);
    let revoked: Partitions = task.owned.difference(&target).cloned().collect_tree();
    let assigned: Partitions = target.difference(&task.owned).cloned().collect_tree();
    let must_rejoin = !revoked.is_empty();
    revoke(task, revoked).await?;
    task.assign(assigned).await;
    if must_rejoin {
        // The next generation assigns the revoked partitions to other members.
        return Ok(());
    }
    task.rebalance_link.forget();
    let partitions_changed = async {
        match &leader {
            Some(leader) => leader.wait_for_new_partitions(&task.cluster).await,
            None => pending().await,
        }
    };
    tokio::select! {
        result = send_heartbeats(task, None) => result,
        () = partitions_changed => Ok(()),
    }
}

/// Waits until the caller has given up the partitions. Sends heartbeats in the meantime.
async fn revoke(task: &mut MemberTask, revoked: Partitions) -> Result<(), Interruption> {
    if revoked.is_empty() {
        return Ok(());
    }
    let done = task.notify(ChangeKind::Revoked, revoked.clone()).await;
    send_heartbeats(task, Some(done)).await?;
    task.owned.retain(|partition| !revoked.contains(partition));
    Ok(())
}

async fn join(task: &MemberTask, assignor: Assignor) -> Result<JoinGroupResponse, Interruption> {
    let mut failures = 0;
    loop {
        let request = join_request(task, assignor);
        let generation = task.membership.identity().epoch;
        let response =
            call_during_rebalance(task, generation, &request, |response| response.error_code).await?;
        match response.error_code {
            ErrorCode::NONE => {
                task.membership.update_identity(|identity| {
                    identity.member_id.clone_from(&response.member_id);
                });
                return Ok(response);
            }
            ErrorCode::MEMBER_ID_REQUIRED if request.member_id.is_empty() => {
                task.membership.update_identity(|identity| identity.member_id = response.member_id);
            }
            ErrorCode::REBALANCE_IN_PROGRESS => {
                failures += 1;
                sleep(task.cluster.backoff(failures)).await;
            }
            code => return Err(interruption(task, "joining", code)),
        }
    }
}

/// Sends a request that the coordinator does not answer until all members have joined. Keeps
/// sending heartbeats for this generation in the meantime.
async fn call_during_rebalance<R: Request>(
    task: &MemberTask,
    generation: i32,
    request: &R,
    error_code: impl Fn(&R::Response) -> ErrorCode,
) -> Result<R::Response, Interruption> {
    let broker_wait = task.options.rebalance_timeout + REBALANCE_SLACK;
    let mut failures = 0;
    loop {
        let sent = Instant::now();
        let response = tokio::select! {
            result = task.rebalance_link.call(request, i16::MAX, broker_wait, &error_code) => {
                task.check_response(sent, result, &error_code)?
            }
            disconnected = heartbeats_until_disconnected(task, generation) => {
                disconnected?;
                task.rebalance_link.forget();
                None
            }
        };
        if let Some(response) = response {
            return Ok(response);
        }
        failures += 1;
        sleep(task.cluster.backoff(failures)).await;
    }
}

/// Sends heartbeats while another request is pending. Returns if the coordinator stops responding,
/// since the pending request will not be answered either. Never returns if the member has no
/// generation, because it then has no session that could expire.
async fn heartbeats_until_disconnected(task: &MemberTask, generation: i32) -> Result<(), Interruption> {
    if generation < 0 {
        return pending().await;
    }
    loop {
        sleep(task.heartbeat_interval(task.options.heartbeat_interval)).await;
        let sent = Instant::now();
        let request = heartbeat_request(task, generation);
        let result = task.link.call(&request, i16::MAX, Duration::ZERO, |response| response.error_code).await;
        // Ignore errors saying that the generation has ended. The response to the pending request
        // is about to arrive and has more information.
        if task.check_response(sent, result, |response| response.error_code)?.is_none() {
            return Ok(());
        }
    }
}

fn heartbeat_request(task: &MemberTask, generation_id: i32) -> HeartbeatRequest {
    HeartbeatRequest {
        group_id: task.options.group_id.clone(),
        generation_id,
        member_id: task.membership.identity().member_id,
        group_instance_id: task.options.instance_id.clone(),
    }
}

fn join_request(task: &MemberTask, assignor: Assignor) -> JoinGroupRequest {
    let identity = task.membership.identity();
    let subscription = Subscription {
        topics: task.options.topics.clone(),
        owned: task.owned.clone(),
        generation: identity.epoch,
    };
    let metadata = subscription.encode();
    let ms = |duration: Duration| i32::try_from(duration.as_millis()).unwrap_or(i32::MAX);
    JoinGroupRequest {
        group_id: task.options.group_id.clone(),
        session_timeout_ms: ms(task.options.session_timeout),
        rebalance_timeout_ms: ms(task.options.rebalance_timeout),
        member_id: identity.member_id,
        group_instance_id: task.options.instance_id.clone(),
        protocol_type: PROTOCOL_TYPE.to_owned(),
        protocols: vec![JoinGroupRequestProtocol { name: assignor.name().to_owned(), metadata }],
        reason: None,
    }
}

/// Collects what the leader needs for the assignment. `None` if another member is the leader.
async fn load_leader(
    task: &MemberTask,
    joined: &JoinGroupResponse,
) -> Result<Option<GroupLeader>, Interruption> {
    if joined.leader != joined.member_id {
        return Ok(None);
    }
    let mut loading = pin!(GroupLeader::load(&task.cluster, &joined.members));
    loop {
        tokio::select! {
            leader = &mut loading => return Ok(Some(leader)),
            // If the coordinator is unavailable, `sync` rediscovers it.
            disconnected = heartbeats_until_disconnected(task, joined.generation_id) => disconnected?,
        }
    }
}

/// Returns this member's assignment, first submitting the group's assignment if it is the leader.
/// Returns `None` if another rebalance has started.
async fn sync(
    task: &MemberTask,
    assignor: Assignor,
    joined: &JoinGroupResponse,
    leader: Option<&GroupLeader>,
) -> Result<Option<Partitions>, Interruption> {
    let generation_id = joined.generation_id;
    let leader = leader.filter(|_| !joined.skip_assignment);
    let assignments = leader.map(|leader| leader.assignments(assignor)).unwrap_or_default();
    let request = SyncGroupRequest {
        group_id: task.options.group_id.clone(),
        generation_id,
        member_id: joined.member_id.clone(),
        group_instance_id: task.options.instance_id.clone(),
        protocol_type: Some(PROTOCOL_TYPE.to_owned()),
        protocol_name: joined.protocol_name.clone(),
        assignments,
    };
    let response =
        call_during_rebalance(task, generation_id, &request, |response| response.error_code).await?;
    match response.error_code {
        ErrorCode::NONE => Ok(Some(decode_assignment(&response.assignment))),
        ErrorCode::REBALANCE_IN_PROGRESS => Ok(None),
        code => Err(interruption(task, "fetching the assignment", code)),
    }
}

/// Sends heartbeats until the caller has finished revoking partitions or, if `done` is `None`,
/// until the next rebalance.
async fn send_heartbeats(
    task: &MemberTask,
    mut done: Option<oneshot::Receiver<()>>,
) -> Result<(), Interruption> {
    let until_rebalance = done.is_none();
    let interval = task.heartbeat_interval(task.options.heartbeat_interval);
    let mut next = Instant::now() + interval;
    loop {
        tokio::select! {
            () = sleep_until(next) => {}
            () = wait_for(&mut done) => return Ok(()),
        }
        next = Instant::now() + interval;
        let generation = task.membership.identity().epoch;
        let response = tokio::select! {
            response = task.call(|_| heartbeat_request(task, generation), |response| response.error_code) => {
                response?
            }
            () = wait_for(&mut done) => return Ok(()),
        };
        match response.error_code {
            ErrorCode::NONE => {}
            ErrorCode::REBALANCE_IN_PROGRESS if until_rebalance => return Ok(()),
            ErrorCode::REBALANCE_IN_PROGRESS => {}
            code => return Err(interruption(task, "heartbeat", code)),
        }
    }
}

/// Waits until the caller is done. Never returns for `None`.
async fn wait_for(done: &mut Option<oneshot::Receiver<()>>) {
    match done {
        Some(done) => drop(done.await),
        None => pending().await,
    }
}

/// How to continue after an error: rejoin if the coordinator does not know the member or its
/// generation, otherwise stop.
fn interruption(task: &MemberTask, action: &'static str, code: ErrorCode) -> Interruption {
    match code {
        ErrorCode::UNKNOWN_MEMBER_ID => {
            task.membership.update_identity(|identity| *identity = GroupIdentity::NONE);
            Interruption::Rejoin
        }
        ErrorCode::ILLEGAL_GENERATION => Interruption::Rejoin,
        code => task.rejection(action, code),
    }
}
