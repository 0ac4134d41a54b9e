//! A streams group whose members leave and join again. No task has two active owners, also when
//! the coordinator fails, and all tasks have an owner after the repair.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use kafka_client::Connection;
use kafka_wire::{
    ErrorCode,
    messages::{
        StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse,
        streams_group_heartbeat::{RequestTaskIds, Subtopology, Topology},
    },
};
use tokio::time::{Instant, timeout};

use crate::{
    effects::Effect,
    records::{PARTITIONS, TOPIC, create_topic},
    sleep_ms,
    topic_client::{ATTEMPT, Attempt, TopicClient},
    workload::Phase,
};

const GROUP: &str = "application";

/// The longest time for which a member stays in the group during the faults.
const MEMBERSHIP_MS: u64 = 8_000;

/// The longest pause between two heartbeats.
const PAUSE_MS: u64 = 400;

/// A member gives up its tasks after this time without a response, well before its session ends.
const LEASE: Duration = Duration::from_secs(30);

/// The tasks of the only subtopology, by their partitions.
type Tasks = BTreeSet<i32>;

/// Runs three members until the group is stable after the repair.
pub(crate) async fn run(client: &TopicClient) -> Result<(), String> {
    create_topic(&client.metadata, TOPIC).await;
    let ledger = RefCell::default();
    tokio::select! {
        biased;
        violation = run_process(client, &ledger, "a") => Err(violation),
        violation = run_process(client, &ledger, "b") => Err(violation),
        violation = run_process(client, &ledger, "c") => Err(violation),
        () = wait_until_stable(client, &ledger) => Ok(()),
    }
}

/// Runs one member after the other. Returns only with a violation.
async fn run_process(client: &TopicClient, ledger: &RefCell<Ledger>, process: &str) -> String {
    loop {
        let id = format!("{process}-{}", fastrand::u32(..));
        if let Err(violation) = run_member(client, ledger, &id).await {
            return violation;
        }
        ledger.borrow_mut().members.remove(&id);
        client.retry("leave the streams group", async || leave(client, &id).await).await;
    }
}

/// Sends heartbeats until the member is fenced or wants to leave.
async fn run_member(client: &TopicClient, ledger: &RefCell<Ledger>, id: &str) -> Result<(), String> {
    let end = Instant::now() + Duration::from_millis(fastrand::u64(1..=MEMBERSHIP_MS));
    let mut epoch = 0;
    let mut renewed = Instant::now();
    let mut connection = None;
    while (client.history.has_begun(Phase::Repaired) || Instant::now() < end) && renewed.elapsed() < LEASE {
        let request = heartbeat(id, epoch, &ledger.borrow_mut().member(id).running);
        match timeout(ATTEMPT, Box::pin(send(client, &mut connection, &request))).await {
            Ok(Ok(response)) if response.error_code.is_none() => {
                (epoch, renewed) = (response.member_epoch, Instant::now());
                if let Some(tasks) = response.active_tasks {
                    ledger
                        .borrow_mut()
                        .assign(id, tasks.into_iter().flat_map(|it| it.partitions).collect())?;
                }
            }
            Ok(Ok(response)) => match response.error_code {
                ErrorCode::FENCED_MEMBER_EPOCH | ErrorCode::UNKNOWN_MEMBER_ID => break,
                // A replaced coordinator may not know the group.
                ErrorCode::GROUP_ID_NOT_FOUND => break,
                code => return Err(format!("member {id} has received {code}: {:?}", response.error_message)),
            },
            Ok(Err(_)) | Err(_) => {
                connection = None;
                ledger.borrow_mut().miss_response(id);
            }
        }
        sleep_ms(fastrand::u64(1..=PAUSE_MS)).await;
    }
    Ok(())
}

fn heartbeat(id: &str, member_epoch: i32, running: &Tasks) -> StreamsGroupHeartbeatRequest {
    let active =
        RequestTaskIds { subtopology_id: "0".to_owned(), partitions: running.iter().copied().collect() };
    let subtopology = Subtopology {
        subtopology_id: "0".to_owned(),
        source_topics: vec![TOPIC.to_owned()],
        ..Default::default()
    };
    let is_join = member_epoch == 0;
    StreamsGroupHeartbeatRequest {
        group_id: GROUP.to_owned(),
        member_id: id.to_owned(),
        member_epoch,
        rebalance_timeout_ms: if is_join { 300_000 } else { -1 },
        topology: is_join.then(|| Topology { epoch: 0, subtopologies: vec![subtopology] }),
        process_id: is_join.then(|| id.to_owned()),
        active_tasks: Some(if running.is_empty() { Vec::new() } else { vec![active] }),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..Default::default()
    }
}

async fn connect(client: &TopicClient) -> Attempt<Arc<Connection>> {
    let coordinator = client.cluster.coordinator(GROUP).await?;
    client.cluster.refresh([TOPIC], client.cluster.generation()).await?;
    Ok(client.cluster.connection(coordinator).await?)
}

/// Returns an error if the request has to be sent again.
async fn send(
    client: &TopicClient,
    connection: &mut Option<Arc<Connection>>,
    request: &StreamsGroupHeartbeatRequest,
) -> Attempt<StreamsGroupHeartbeatResponse> {
    let connection = match connection {
        Some(connection) => connection,
        None => connection.insert(connect(client).await?),
    };
    let response = connection.call(request).await?;
    match response.error_code {
        ErrorCode::NOT_COORDINATOR
        | ErrorCode::COORDINATOR_NOT_AVAILABLE
        | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => Err(response.error_code.to_string().into()),
        _ => Ok(response),
    }
}

async fn leave(client: &TopicClient, id: &str) -> Attempt<()> {
    send(client, &mut None, &heartbeat(id, -1, &Tasks::new())).await.map(drop)
}

async fn wait_until_stable(client: &TopicClient, ledger: &RefCell<Ledger>) {
    client.history.wait_for(Phase::Last).await;
    let request = StreamsGroupDescribeRequest { group_ids: vec![GROUP.to_owned()], ..Default::default() };
    let attempt = async || -> Attempt<()> {
        let group = connect(client).await?.call(&request).await?.groups.pop().ok_or("no group")?;
        for member in &group.members {
            // A delayed join can arrive after its member has left.
            if !ledger.borrow().members.contains_key(&member.member_id) {
                leave(client, &member.member_id).await?;
            }
        }
        let ledger = ledger.borrow();
        let mut running: Vec<i32> = ledger.members.values().flat_map(|it| &it.running).copied().collect();
        running.sort_unstable();
        if group.group_state == "Stable" && running.into_iter().eq(0..PARTITIONS.into()) {
            return Ok(());
        }
        Err(format!("{group:?}, but the members have {ledger:?}").into())
    };
    client.retry("see a stable streams group", attempt).await;
}

/// The tasks that the members run.
#[derive(Debug, Default)]
struct Ledger {
    members: BTreeMap<String, Member>,
}

#[derive(Debug, Default)]
struct Member {
    running: Tasks,
    /// The tasks that all heartbeats without a response have reported, if there were any. Such a
    /// heartbeat can arrive much later, and then releases the other tasks. Only the checks of
    /// offset commits protect those.
    always_reported: Option<Tasks>,
}

impl Member {
    fn owns(&self, task: &i32) -> bool {
        self.running.contains(task) && self.always_reported.as_ref().is_none_or(|tasks| tasks.contains(task))
    }
}

impl Ledger {
    fn member(&mut self, id: &str) -> &mut Member {
        self.members.entry(id.to_owned()).or_default()
    }

    fn miss_response(&mut self, id: &str) {
        let member = self.member(id);
        member.always_reported =
            Some(member.running.iter().copied().filter(|task| member.owns(task)).collect());
    }

    fn assign(&mut self, id: &str, tasks: Tasks) -> Result<(), String> {
        let member = self.member(id);
        Effect::TasksRevoked.count(member.running.difference(&tasks).count());
        member.running = tasks.clone();
        for task in tasks {
            let owners: Vec<_> =
                self.members.iter().filter(|(_, it)| it.owns(&task)).map(|(id, _)| id).collect();
            if owners.len() > 1 {
                return Err(format!("task 0_{task} has the active owners {owners:?}"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_owner_is_found_unless_a_delayed_heartbeat_can_have_released_the_task() {
        let mut ledger = Ledger::default();
        ledger.assign("a", [0].into()).unwrap();
        ledger.miss_response("a");
        ledger.assign("a", [0, 1].into()).unwrap();
        ledger.assign("b", [1, 2].into()).unwrap();
        assert_eq!(
            ledger.assign("c", [0].into()).unwrap_err(),
            r#"task 0_0 has the active owners ["a", "c"]"#
        );
    }
}
