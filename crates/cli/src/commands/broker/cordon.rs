//! `dmq broker cordon`, `uncordon` and `check-empty`: the steps that take brokers out of service.

use common::BrokerId;
use http_api::BrokerInfo;
use metadata_client::MetadataClient;
use replica_mover::cordon::{self, describe_deleted_topics, read_image};

use crate::{
    exit::Failure,
    output::{count, say},
};

/// Cordons brokers, so that they get no new replicas.
pub(super) async fn cordon(client: &MetadataClient, ids: &[BrokerId]) -> Result<(), Failure> {
    Ok(cordon::cordon(client, ids, &|note| say!("{note}")).await?)
}

/// Lets brokers get new replicas again.
pub(super) async fn uncordon(client: &MetadataClient, ids: &[BrokerId]) -> Result<(), Failure> {
    cordon::uncordon(client, ids, &|note| say!("{note}")).await?;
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

/// Returns the status of a broker for a table.
pub(crate) fn describe_status(broker: &BrokerInfo) -> String {
    let is_demoted = broker.demotion.as_ref().is_some_and(|it| !it.report_only);
    let demoted = if is_demoted { ",demoted" } else { "" };
    format!("{}{demoted}{}", broker.status, if broker.cordoned { ",cordoned" } else { "" })
}

/// Formats ids as the arguments of a command.
pub(crate) fn id_list<'a>(ids: impl IntoIterator<Item = &'a BrokerId>) -> String {
    ids.into_iter().map(BrokerId::to_string).collect::<Vec<_>>().join(" ")
}
