//! `dmq broker cordon`, `uncordon` and `check-empty`: the steps that take brokers out of service.

use common::{BrokerId, Partition};
use http_api::{
    BrokerInfo, ClusterImage,
    broker_configs::AlterBrokerConfigsRequest,
    query::{ClusterQuery, Consistency},
};
use metadata_client::{MetadataClient, api};
use metadata_core::DeletedTopic;
use settings::broker_config::{CORDONED_LOG_DIRS, DEFAULT_REPLICATION_FACTOR};

use crate::{
    exit::Failure,
    output::{count, say},
};

/// Cordons brokers, so that they get no new replicas.
pub(crate) async fn cordon(client: &MetadataClient, ids: &[BrokerId]) -> Result<(), Failure> {
    let image = read_image(client).await?;
    check_registered(&image, ids)?;
    for id in ids {
        set_cordon(client, *id, Some("*")).await?;
        say!("cordoned broker {id}; it gets no new replicas until you run `dmq broker uncordon {id}`");
    }
    let remaining = image.brokers.iter().filter(|it| !it.cordoned && !ids.contains(&it.broker_id)).count();
    let stored = image.broker_configs.cluster.get(DEFAULT_REPLICATION_FACTOR.name());
    let default = DEFAULT_REPLICATION_FACTOR.read(stored.map(String::as_str));
    let needed = usize::try_from(default).unwrap_or(1).min(image.brokers.len());
    if remaining < needed {
        say!(
            "warning: new topics have {} by default, but only {} can take them; they are refused until \
             you add, remove or uncordon a broker",
            count(needed, "replica"),
            count(remaining, "broker")
        );
    }
    Ok(())
}

/// Lets brokers get new replicas again.
pub(super) async fn uncordon(client: &MetadataClient, ids: &[BrokerId]) -> Result<(), Failure> {
    check_registered(&read_image(client).await?, ids)?;
    for id in ids {
        set_cordon(client, *id, None).await?;
        say!("uncordoned broker {id}");
    }
    say!("`dmq cluster rebalance` moves existing replicas to brokers that have too few");
    Ok(())
}

/// Fails if one of the brokers has data that the cluster needs. Unknown ids count as empty, so that
/// the check also passes after the brokers have been removed.
pub(super) async fn check_empty(client: &MetadataClient, ids: &[BrokerId]) -> Result<(), Failure> {
    let image = read_image(client).await?;
    let brokers: Vec<&BrokerInfo> = image.brokers.iter().filter(|it| ids.contains(&it.broker_id)).collect();
    let used = brokers.iter().filter(|broker| broker.replica_partitions > 0);
    let mut reasons: Vec<String> = used
        .map(|it| format!("broker {} has {}", it.broker_id, count(it.replica_partitions, "replica")))
        .collect();
    if !reasons.is_empty() {
        // The command also names the empty brokers. Otherwise it could move replicas to them.
        let all = id_list(brokers.iter().map(|broker| &broker.broker_id));
        reasons.push(format!("move them with: dmq broker drain {all}"));
    }
    reasons.extend(describe_deleted_topics(&image, ids));
    if !reasons.is_empty() {
        return Err(Failure::failed(reasons.join("\n     ")));
    }
    for id in ids {
        match brokers.iter().find(|broker| broker.broker_id == *id) {
            None => say!("broker {id} is not registered"),
            Some(broker) if broker.cordoned => say!("broker {id} has no replicas"),
            Some(_) => say!("broker {id} has no replicas, but can get some until you cordon it"),
        }
    }
    Ok(())
}

/// Describes each deleted topic that cannot be restored without these brokers. A drain does not
/// move the replicas of deleted topics.
pub(crate) fn describe_deleted_topics(image: &ClusterImage, ids: &[BrokerId]) -> Vec<String> {
    let needs_brokers = |partition: &Partition| {
        let mut complete = partition.isr.iter().chain(&partition.eligible_leader_replicas).peekable();
        complete.peek().is_some() && complete.all(|id| ids.contains(id))
    };
    let needed = image.deleted_topics.iter().filter(|it| it.topic.partitions.iter().any(needs_brokers));
    let describe = |DeletedTopic { topic, .. }: &DeletedTopic| {
        format!(
            "no other broker has all records of the deleted topic `{}`; restore it and drain again, or run \
             `dmq topic delete {} --purge`",
            topic.topic_name, topic.topic_id
        )
    };
    needed.map(describe).collect()
}

/// Returns the status of a broker for a table.
pub(crate) fn describe_status(broker: &BrokerInfo) -> String {
    format!("{}{}", broker.status, if broker.cordoned { ",cordoned" } else { "" })
}

/// Formats ids as the arguments of a command.
pub(crate) fn id_list<'a>(ids: impl IntoIterator<Item = &'a BrokerId>) -> String {
    ids.into_iter().map(BrokerId::to_string).collect::<Vec<_>>().join(" ")
}

/// Reads the metadata with all acknowledged changes.
pub(crate) async fn read_image(client: &MetadataClient) -> Result<ClusterImage, Failure> {
    let query = ClusterQuery { consistency: Consistency::Linearizable, ..ClusterQuery::default() };
    Ok(client.call(&api::cluster().query(&query)).await?)
}

/// Checks all ids before the first change, so that a typo changes nothing.
pub(crate) fn check_registered(image: &ClusterImage, ids: &[BrokerId]) -> Result<(), Failure> {
    match ids.iter().find(|id| image.brokers.iter().all(|broker| broker.broker_id != **id)) {
        None => Ok(()),
        Some(id) => Err(Failure::failed(format!(
            "broker {id} is not registered; `dmq broker list` lists all brokers"
        ))),
    }
}

async fn set_cordon(client: &MetadataClient, id: BrokerId, value: Option<&str>) -> Result<(), Failure> {
    let configs = [(CORDONED_LOG_DIRS.name().to_owned(), value.map(str::to_owned))].into();
    client.call(&api::alter_broker_configs(Some(id), &AlterBrokerConfigsRequest { configs })).await?;
    Ok(())
}
