//! Finds the queues of this cluster that read delay topics.

use std::{collections::BTreeMap, time::Duration};

use backup::{BackupError, Controllers};
use common::{TopicName, topic_name::JOBS_TOPIC};
use metadata_client::api;
use settings::topic_config;

/// How long to wait for the owners of all queues.
const LIST_TIMEOUT: Duration = Duration::from_secs(10);

/// Refuses a new name for a deleted topic if a queue would then read the topic as its delay topic.
pub async fn check_restored_name(
    controllers: &Controllers,
    old: &TopicName,
    new: &str,
) -> Result<(), BackupError> {
    if new != old.as_str()
        && let Some(target) = delay_queues(controllers).await?.get(new)
    {
        return Err(BackupError::Request(format!(
            "queue `{new}` would deliver all records of the restored topic to `{target}`; \
             choose another name with --as"
        )));
    }
    Ok(())
}

/// Returns the targets of the queues that read delay topics, by the name of the queue. A queue
/// outlives its topic, and reads any other topic with that name from the start.
///
/// # Errors
/// Returns an error if the controllers or the owners of queues do not respond.
pub(super) async fn delay_queues(
    controllers: &Controllers,
) -> Result<BTreeMap<String, TopicName>, BackupError> {
    // A read-only `__jobs` is being restored, and gets the positions in the restored topics.
    let has_queues =
        controllers.metadata.call(&api::latest_topics()).await?.iter().any(|topic| {
            topic.topic_name.as_str() == JOBS_TOPIC && !topic_config::is_read_only(&topic.configs)
        });
    if !has_queues {
        return Ok(BTreeMap::new());
    }
    let mut brokers = controllers.metadata.call(&api::brokers()).await?;
    brokers.retain(|broker| broker.status != common::BrokerStatus::Offline);
    let urls: Vec<String> = brokers.iter().map(|broker| broker.url()).collect();
    let list = api::queues::list().timeout(LIST_TIMEOUT);
    let queues = list.send_to_any(&controllers.http, &urls, Duration::ZERO).await?;
    Ok(queues.into_iter().filter_map(|queue| Some((queue.name, queue.deliver_to?))).collect())
}
