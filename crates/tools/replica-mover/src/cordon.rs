//! Cordons, which keep new replicas away from brokers, and the checks before a broker is removed.

use common::{Broker, BrokerId};
use explain::text::count;
use http_api::{
    ClusterImage,
    broker_configs::AlterBrokerConfigsRequest,
    query::{ClusterQuery, Consistency},
};
use metadata_client::{MetadataClient, api};
use metadata_core::DeletedTopic;
use settings::broker_config::{CORDONED_LOG_DIRS, DEFAULT_REPLICATION_FACTOR};

use crate::MoveError;

/// Cordons brokers, so that they get no new replicas. `note` receives the steps and warnings.
///
/// # Errors
/// Returns an error if a broker is not registered, or if the controller refuses.
pub async fn cordon(
    client: &MetadataClient,
    ids: &[BrokerId],
    note: &(dyn Fn(String) + Sync),
) -> Result<(), MoveError> {
    let image = read_image(client).await?;
    check_registered(&image, ids)?;
    for id in ids {
        set_cordon(client, *id, Some("*")).await?;
        note(format!(
            "cordoned broker {id}; it gets no new replicas until you run `dmq broker uncordon {id}`"
        ));
    }
    let remaining = image.brokers.iter().filter(|it| !it.cordoned && !ids.contains(&it.broker_id)).count();
    let stored = image.broker_configs.cluster.get(DEFAULT_REPLICATION_FACTOR.name());
    let default = DEFAULT_REPLICATION_FACTOR.read(stored.map(String::as_str));
    let needed = usize::try_from(default).unwrap_or(1).min(image.brokers.len());
    if remaining < needed {
        note(format!(
            "warning: new topics have {} by default, but only {} can take them; they are refused until \
             you add, remove or uncordon a broker",
            count(needed, "replica"),
            count(remaining, "broker")
        ));
    }
    Ok(())
}

/// Lets brokers get new replicas again.
///
/// # Errors
/// Returns the same errors as [`cordon`].
pub async fn uncordon(
    client: &MetadataClient,
    ids: &[BrokerId],
    note: &(dyn Fn(String) + Sync),
) -> Result<(), MoveError> {
    check_registered(&read_image(client).await?, ids)?;
    for id in ids {
        set_cordon(client, *id, None).await?;
        note(format!("uncordoned broker {id}"));
    }
    Ok(())
}

/// Describes each deleted topic that cannot be restored without these brokers. A drain does not
/// move the replicas of deleted topics.
pub fn describe_deleted_topics(image: &ClusterImage, ids: &[BrokerId]) -> Vec<String> {
    let brokers: Vec<Broker> = image.brokers.iter().cloned().map(Broker::from).collect();
    let broker = |id| brokers.iter().find(|it| it.broker_id == id);
    let needed = image.deleted_topics.iter().filter(|deleted| deleted.needs_brokers(ids, broker));
    let describe = |DeletedTopic { topic, .. }: &DeletedTopic| {
        format!(
            "no other broker is known to have all records of the deleted topic `{}`; restore it and drain \
             again, or run `dmq topic delete {} --purge`",
            topic.topic_name, topic.topic_id
        )
    };
    needed.map(describe).collect()
}

/// Reads the metadata with all acknowledged changes.
///
/// # Errors
/// Returns an error if the controller refuses or does not respond.
pub async fn read_image(client: &MetadataClient) -> Result<ClusterImage, MoveError> {
    let query = ClusterQuery { consistency: Consistency::Linearizable, ..ClusterQuery::default() };
    Ok(client.call(&api::cluster().query(&query)).await?)
}

/// Checks all ids before the first change, so that a typo changes nothing.
pub(crate) fn check_registered(image: &ClusterImage, ids: &[BrokerId]) -> Result<(), MoveError> {
    match ids.iter().find(|id| image.brokers.iter().all(|broker| broker.broker_id != **id)) {
        None => Ok(()),
        Some(id) => Err(MoveError::UnknownBroker(*id)),
    }
}

async fn set_cordon(client: &MetadataClient, id: BrokerId, value: Option<&str>) -> Result<(), MoveError> {
    let configs = [(CORDONED_LOG_DIRS.name().to_owned(), value.map(str::to_owned))].into();
    client.call(&api::alter_broker_configs(Some(id), &AlterBrokerConfigsRequest { configs })).await?;
    Ok(())
}
