//! A rolling restart, which stops a process only while the cluster tolerates its absence.

use std::time::Duration;

use cli_support::exit::Failure;
use common::{BrokerStatus, NodeId};
use explain::text::count;
use futures_util::future::join_all;
use http_api::ClusterImage;
use local_cluster::{
    Leadership, Member, Observer, Role, process::broker_name, process_search::command_line, wait_for,
};
use metadata_client::api;
use operations::Notify;
use settings::services_json::redact_url;
use tokio::time::Instant;

use super::up_cluster::UpCluster;

/// How long the cluster may take to recover from the restart of one process.
const RECOVERY_DEADLINE: Duration = Duration::from_secs(300);

/// How long a single health check waits for the metadata nodes to agree on a leader.
const LEADER_DEADLINE: Duration = Duration::from_secs(5);

/// Interval between messages about an unmet condition.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);

/// Restarts the brokers, then the metadata nodes, the controller last.
pub async fn restart(cluster: &UpCluster, notify: Notify) -> Result<(), Failure> {
    let mut members = select_members(cluster, notify).await?;
    let observer = observe(&members);
    for member in cluster.control.members_started_by_hand().map_err(Failure::failed)? {
        let command = member.pid.map(shown_command).unwrap_or_default();
        notify(&format!("{} was started manually; `dmq up` replaces this process: {command}", member.name));
    }
    let leader = wait_until_healthy(&observer, &members, notify).await?;
    members.sort_by_key(|member| match member.role {
        Role::Broker => 0,
        Role::Metadata if NodeId(member.id) != leader.id => 1,
        Role::Metadata => 2,
    });
    for (position, member) in members.iter().enumerate() {
        notify(&format!("restarting {} ({} of {})", member.name, position + 1, members.len()));
        cluster.control.terminate(&member.name).await.map_err(Failure::failed)?;
        cluster.control.start(&member.name).await.map_err(Failure::failed)?;
        wait_until_healthy(&observer, &members, notify).await?;
    }
    notify(&format!("restarted {}", count(members.len(), "process")));
    Ok(())
}

/// An outside view of the running metadata nodes.
fn observe(members: &[Member]) -> Observer {
    let nodes = members.iter().filter(|member| member.role == Role::Metadata && member.pid.is_some());
    Observer::new(nodes.map(|member| (NodeId(member.id), member.url.clone())).collect())
}

/// Returns the processes to restart. Skips those that were removed from the cluster.
///
/// # Errors
/// Returns an error if any other process is stopped, because the cluster would never become
/// healthy.
async fn select_members(cluster: &UpCluster, notify: Notify) -> Result<Vec<Member>, Failure> {
    let observer = observe(&cluster.members);
    let requests = observer.nodes().map(|node| {
        let observer = &observer;
        async move { observer.call(node, &api::cluster()).await.ok() }
    });
    let images = join_all(requests).await.into_iter().flatten();
    let image = images.max_by_key(|image| image.version);
    let mut members = Vec::new();
    let mut stopped = Vec::new();
    for member in &cluster.members {
        if image.as_ref().is_some_and(|image| is_removed(image, member)) {
            notify(&format!("skipping {}: it was removed from the cluster", member.name));
        } else if member.pid.is_some() {
            members.push(member.clone());
        } else {
            stopped.push(format!(
                "{} is stopped; start it with: {}",
                member.name,
                cluster.start_command(member)
            ));
        }
    }
    let brokers = image.iter().flat_map(|image| &image.brokers);
    for broker in brokers.filter(|broker| broker.status == BrokerStatus::Offline) {
        let name = broker_name(broker.broker_id);
        if cluster.members.iter().all(|member| member.name != name) {
            stopped.push(format!(
                "{name} is OFFLINE, and `dmq up` does not manage it; see `dmq cluster status`"
            ));
        }
    }
    if stopped.is_empty() { Ok(members) } else { Err(Failure::failed(stopped.join("\n     "))) }
}

/// Whether this process is absent from the metadata. A running broker would have registered itself.
fn is_removed(image: &ClusterImage, member: &Member) -> bool {
    match member.role {
        Role::Broker => {
            let is_registered =
                image.brokers.iter().any(|broker| broker_name(broker.broker_id) == member.name);
            member.pid.is_none() && !is_registered
        }
        Role::Metadata => image.active_metadata_nodes.iter().all(|node| node.node_id != NodeId(member.id)),
    }
}

/// The command line of a process with secrets redacted.
fn shown_command(pid: u32) -> String {
    let arguments = command_line(pid).into_iter();
    let shown = arguments.map(|it| if it.contains("://") { redact_url(&it) } else { it });
    shown.collect::<Vec<_>>().join(" ")
}

/// Waits until the cluster tolerates the absence of one process. Returns the controller.
async fn wait_until_healthy(
    observer: &Observer,
    members: &[Member],
    notify: Notify,
) -> Result<Leadership, Failure> {
    let mut progress = WaitProgress { next: Instant::now() + PROGRESS_INTERVAL, last: String::new() };
    let healthy = wait_for("the cluster is healthy", RECOVERY_DEADLINE, async || {
        let health = check_health(observer, members).await;
        if let Err(missing) = &health {
            progress.report(missing, notify);
        }
        health
    });
    healthy.await.map_err(|error| {
        Failure::failed(format!(
            "{error}\n     `dmq cluster status` shows all problems. Fix them, then run the command again"
        ))
    })
}

/// Returns the controller of a healthy cluster, or the unmet condition.
async fn check_health(observer: &Observer, members: &[Member]) -> Result<Leadership, String> {
    for member in members {
        let ready = api::readyz().send(observer.http(), &member.url).await;
        if !ready.map_err(|error| format!("{} is not ready: {error}", member.name))?.is_connected() {
            return Err(format!("{} has no controller", member.name));
        }
    }
    let leader = observer.wait_for_leader(LEADER_DEADLINE).await.map_err(|error| error.to_string())?;
    let image = observer.call(leader.id, &api::cluster()).await.map_err(|error| error.to_string())?;
    find_missing_replica(&image, members).map_or(Ok(leader), Err)
}

/// Reports the unmet condition during a long wait.
struct WaitProgress {
    /// Nothing is reported before this time.
    next: Instant,
    last: String,
}

impl WaitProgress {
    /// Reports an unmet condition, unless it was the last one reported.
    fn report(&mut self, missing: &str, notify: Notify) {
        let now = Instant::now();
        if now >= self.next && self.last != missing {
            notify(&format!(
                "waiting up to {} s until the cluster is healthy: {missing}",
                RECOVERY_DEADLINE.as_secs()
            ));
            missing.clone_into(&mut self.last);
            self.next = now + PROGRESS_INTERVAL;
        }
    }
}

/// Describes a broker or a replica that is missing, if there is one. Brokers that are not members
/// count only if they have replicas.
fn find_missing_replica(image: &ClusterImage, members: &[Member]) -> Option<String> {
    let is_member = |id| members.iter().any(|member| member.name == broker_name(id));
    let mut missing = image.brokers.iter().filter(|broker| broker.status != BrokerStatus::Online);
    if let Some(broker) = missing.find(|broker| is_member(broker.broker_id)) {
        return Some(format!("broker {} is {}", broker.broker_id, broker.status));
    }
    let mut partitions = image
        .topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition)));
    let (topic, partition) = partitions.find(|(_, it)| it.is_under_replicated())?;
    Some(format!(
        "{}:{} has {} of {} replicas in sync",
        topic.topic_name,
        partition.id,
        partition.isr.len(),
        partition.settled_replicas()
    ))
}
