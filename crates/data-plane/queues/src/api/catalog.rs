//! Finds, lists and configures queues, and protects the deliveries of delay topics.

use std::{collections::BTreeMap, time::Duration};

use access::{Operation, WorkOwner};
use auth::Permissions;
use common::{BrokerId, CollectTree, TopicName, topic_name::JOBS_TOPIC};
use coordinator_runtime::routing::{
    COORDINATOR_TIMEOUT, CoordinatorRoute, check_metadata, not_available, retry_until,
};
use http_api::{
    ErrorCode, Problem,
    queues::{DELAY_MS_MAX, PutQueueRequest, QueueInfo},
    routes,
};
use jobs::{DescribeQueue, ListQueues, PutQueue, QueueChanges, QueueDescription};
use record_service::holds;
use settings::topic_config::is_read_only;
use tokio::time::{Instant, timeout};

use crate::{
    QueueService,
    api::{
        convert::{ATTEMPTS_MAX, queue_info},
        page::{PAGE_ITEMS, Page},
    },
    problems::{check_range, invalid, unknown_queue},
    requests,
};

const PROBLEMS_TIMEOUT: Duration = Duration::from_millis(600);

/// Queues in the order of their names.
pub type QueuePage = Page<QueueInfo, TopicName>;

/// Returns the way to the owner of a queue.
pub async fn route<'a>(
    service: &'a QueueService,
    queue: &'a TopicName,
    is_forwarded: bool,
) -> Result<CoordinatorRoute<'a>, Problem> {
    check_queues_restored(service).await?;
    Ok(CoordinatorRoute {
        topic: service.queues.topic(),
        image: &service.image,
        broker_id: service.broker_id,
        kind: "queue",
        id: queue.as_str(),
        unknown: unknown_queue,
        is_forwarded,
    })
}

/// Checks that no restore is filling `__jobs`. Queues have no owner during that time.
///
/// # Errors
/// Returns COORDINATOR_NOT_AVAILABLE, so that workers wait for the end of the restore.
pub async fn check_queues_restored(service: &QueueService) -> Result<(), Problem> {
    let is_restoring =
        || service.image.read(|state| state.topic(JOBS_TOPIC).is_some_and(|it| is_read_only(&it.configs)));
    // The restore may just have ended.
    if !is_restoring() || (Box::pin(service.queues.topic().catch_up()).await && !is_restoring()) {
        return Ok(());
    }
    Err(not_available(format!(
        "job queues are being restored, and `{JOBS_TOPIC}` is read-only; wait for `dmq backup restore`, or \
         finish it with --resume and without --read-only"
    )))
}

/// Returns the next queues of this broker, or of all brokers.
pub async fn find_queues(
    service: &QueueService,
    after: Option<&TopicName>,
    of_all_brokers: bool,
) -> Result<QueuePage, Problem> {
    check_queues_restored(service).await?;
    // The broker that forwarded the request retries it.
    let retry_time = if of_all_brokers { COORDINATOR_TIMEOUT } else { Duration::ZERO };
    retry_until(Instant::now() + retry_time, || request_queues(service, after, of_all_brokers)).await
}

/// Returns the problems of the queues that this broker owns, longest wait first. Readiness checks
/// report the owners that do not respond.
pub async fn find_problems(service: &QueueService) -> Vec<explain::Problem> {
    let queues = timeout(PROBLEMS_TIMEOUT, service.queues.call_available(&ListQueues::ALL)).await;
    let waiting = queues.unwrap_or_default().into_iter().flatten().filter(|it| it.ready_since_ms.is_some());
    let now_ms = runtime::clock::unix_ms();
    let problems =
        waiting.filter_map(|it| explain::queues::problem(&queue_info(it, service.broker_id), now_ms));
    let mut problems: Vec<_> = problems.collect();
    problems.sort_by_key(|problem| std::cmp::Reverse(problem.value));
    problems
}

async fn request_queues(
    service: &QueueService,
    after: Option<&TopicName>,
    of_all_brokers: bool,
) -> Result<QueuePage, Problem> {
    check_metadata(&service.image)?;
    let list = ListQueues { after: after.cloned(), limit: PAGE_ITEMS, only_delay_topics: false };
    let queues = service.queues.call_all(&list).await;
    let queues = queues.map_err(|error| not_available(error.to_string()))?;
    let mut queues: Vec<QueueInfo> =
        queues.into_iter().flatten().map(|queue| queue_info(queue, service.broker_id)).collect();
    if of_all_brokers {
        let owners = service.queues.topic().coordinators();
        let query = after.map(|name| format!("?after={name}")).unwrap_or_default();
        let (others, missing) =
            service.records.peers.ask_all(owners, &format!("{}{query}", routes::LIST_QUEUES.path)).await;
        if let Some(broker) = missing.first() {
            return Err(not_available(format!("broker {broker} does not respond")));
        }
        queues.extend(others.into_iter().flat_map(|(_, queues): (BrokerId, Vec<QueueInfo>)| queues));
    }
    queues.sort_by(|one, other| one.name.cmp(&other.name));
    queues.truncate(PAGE_ITEMS);
    let next = queues.get(PAGE_ITEMS - 1).and_then(|last| TopicName::new(&last.name).ok());
    Ok(Page { items: queues, next })
}

/// Creates or changes a queue that this broker owns.
pub async fn put_queue(
    service: &QueueService,
    sender: Option<WorkOwner>,
    put: &PutQueue,
) -> Result<QueueDescription, Problem> {
    let queue = &put.queue;
    let changed = requests::call_for(service, sender, queue, put.clone()).await?;
    if let Some(target) = &put.deliver_to {
        holds::announce(&service.records).await;
        // The delay topic keeps the records that it delivers.
        let added = service.inherited_denials.add(target, queue.as_str()).await;
        added.map_err(|reason| {
            Problem::new(ErrorCode::QuorumUnavailable, format!("{reason}; repeat the request"))
        })?;
        pause_if_looping(service, queue, target).await?;
    }
    Ok(changed)
}

/// Checks the limits of the settings of a queue.
pub fn check_settings(settings: &PutQueueRequest) -> Result<QueueChanges, Problem> {
    if let Some(attempts) = settings.max_attempts {
        check_range("maxAttempts", attempts, 1..=ATTEMPTS_MAX)?;
    }
    if let Some(backoff) = settings.backoff {
        check_range("backoff.maxMs", backoff.max_ms, 0..=DELAY_MS_MAX)?;
        check_range("backoff.firstMs", backoff.first_ms, 0..=backoff.max_ms)?;
    }
    if let Some(aging_ms) = settings.aging_ms {
        check_range("agingMs", aging_ms, 0..=DELAY_MS_MAX)?;
    }
    Ok(QueueChanges {
        max_attempts: settings.max_attempts,
        first_retry_ms: settings.backoff.map(|backoff| backoff.first_ms),
        max_retry_ms: settings.backoff.map(|backoff| backoff.max_ms),
        aging_ms: settings.aging_ms,
        is_strict: settings.strict,
        is_paused: settings.paused,
    })
}

/// Checks that `source` can be a delay topic that delivers to `target`.
pub async fn check_delivery(
    service: &QueueService,
    permissions: &Permissions,
    source: &TopicName,
    target: &TopicName,
) -> Result<(), Problem> {
    permissions.require_topic(Operation::Read, source.as_str())?;
    permissions.require_topic(Operation::Write, target.as_str())?;
    if target.is_internal() {
        return Err(invalid("deliverTo", format!("`{source}` cannot deliver to `{target}`")));
    }
    for topic in [source, target] {
        service.records.topic(topic.as_str()).await?;
    }
    if is_looping(service, source, target).await? {
        let detail =
            format!("records written to `{target}` would loop back to `{source}` and never be delivered");
        return Err(invalid("deliverTo", detail));
    }
    Ok(())
}

/// Repeats the check for a loop after the change. The queues of a loop can be on different brokers,
/// so two concurrent requests can both pass the first check. At least one of them fails this one.
async fn pause_if_looping(
    service: &QueueService,
    source: &TopicName,
    target: &TopicName,
) -> Result<(), Problem> {
    if !is_looping(service, source, target).await? {
        return Ok(());
    }
    let changes = QueueChanges { is_paused: Some(true), ..QueueChanges::default() };
    requests::call(service, source, PutQueue { queue: source.clone(), changes, deliver_to: None }).await?;
    let detail = format!(
        "after a concurrent change, records written to `{target}` loop back to `{source}`, so this \
         queue was paused; change one of the targets, then continue it"
    );
    Err(invalid("deliverTo", detail))
}

async fn is_looping(service: &QueueService, source: &TopicName, target: &TopicName) -> Result<bool, Problem> {
    let mut targets = BTreeMap::new();
    let mut after = None;
    loop {
        let page = find_queues(service, after.as_ref(), true).await?;
        targets.extend(page.items.into_iter().filter_map(|queue| Some((queue.name, queue.deliver_to?))));
        after = page.next;
        if after.is_none() {
            let targets = targets.iter().map(|(name, target)| (name.as_str(), target));
            return Ok(comes_back(source, target, &targets.collect_tree()));
        }
    }
}

/// Whether records written to `source` would loop back to it. `targets` contains the targets of all
/// delay topics.
fn comes_back(source: &TopicName, target: &TopicName, targets: &BTreeMap<&str, &TopicName>) -> bool {
    let mut topic = target;
    for _ in 0..=targets.len() {
        if topic == source {
            return true;
        }
        let Some(next) = targets.get(topic.as_str()) else { return false };
        topic = *next;
    }
    false
}

/// Protects the waiting records of a delay topic. They outlive the DENY ACLs that the topic has
/// inherited if it is purged or renamed, and then require Read on the target.
pub async fn require_read(
    service: &QueueService,
    permissions: &Permissions,
    queue: &TopicName,
) -> Result<(), Problem> {
    if permissions.is_unlimited() {
        return Ok(());
    }
    let found = requests::call(service, queue, DescribeQueue { queue: queue.clone() }).await?;
    let Some(target) = found.settings.deliver_to else { return Ok(()) };
    let missing = service
        .image
        .read(|state| state.access().acls().missing_denials(&target, queue.as_str(), Operation::Read));
    let guarding_topic = if missing.is_empty() { queue } else { &target };
    permissions.require_topic(Operation::Read, guarding_topic.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_cannot_circulate() {
        let [a, b, c, d] = ["a", "b", "c", "d"].map(|name| TopicName::new(name).unwrap());
        let targets = [("b", &c), ("c", &d)].into();
        assert!(comes_back(&a, &a, &targets));
        assert!(comes_back(&d, &b, &targets));
        assert!(!comes_back(&a, &b, &targets));
        let other_loop = [("b", &c), ("c", &b)].into();
        assert!(!comes_back(&a, &b, &other_loop));
    }
}
