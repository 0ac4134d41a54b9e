//! Extends the DENY ACLs of the source to the target.

use std::time::Duration;

use access::{AclFilter, Acls, Operation, Permission};
use cli_support::{connector::Connector, exit::Failure};
use common::{BrokerStatus, MetadataVersion, TopicName};
use http_api::{BrokerInfo, acls::AlterAclsRequest};
use kafka_client::Cluster;
use metadata_client::{CallError, MetadataClient, api};
use tokio::time::{Instant, sleep};

use crate::same_cluster::registered_brokers_of;

const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Denies Read on `target` to all users to whom it is denied on `source`, now or later. Returns a
/// warning if this user cannot do so. That is not an error, because any client with the user's
/// permissions can copy the records.
///
/// If the target `exists`, this waits until the brokers that serve it have the ACLs.
pub(super) async fn inherit(
    connection: &dyn Connector,
    cluster: &Cluster,
    source: &str,
    target: &str,
    exists: bool,
) -> Result<Option<String>, Failure> {
    let warning = format!("warning: the DENY ACLs of `{source}` do not apply to `{target}`");
    let command = format!("`dmq deny DeniedOn:{source} consume {target}`");
    if registered_brokers_of(connection, cluster).await?.is_none() {
        return Ok(Some(format!(
            "{warning}, because no metadata node of these brokers was found; on DistributedMQ, run {command}"
        )));
    }
    let source = TopicName::new(source).map_err(|error| Failure::usage(error.to_string()))?;
    match add_missing(&connection.client()?, &source, target).await {
        Ok(version) if exists => wait_for_brokers(connection, version).await.map(|()| None),
        Ok(_) => Ok(None),
        Err(error) if error.code().is_some_and(|code| matches!(code.status(), 401 | 403)) => {
            Ok(Some(format!("{warning}; ask an administrator to run {command}")))
        }
        Err(error) => Err(error.into()),
    }
}

/// Returns a version of the metadata that has the ACLs.
async fn add_missing(
    metadata: &MetadataClient,
    source: &TopicName,
    target: &str,
) -> Result<MetadataVersion, CallError> {
    let mut acls = Acls::default();
    let mut version = MetadataVersion(0);
    for name in [source.as_str(), target] {
        let filter = AclFilter {
            resource_name: Some(name.to_owned()),
            permission: Some(Permission::Deny),
            ..AclFilter::default()
        };
        let list = metadata.call(&api::acls(&filter)).await?;
        version = version.max(list.metadata_version);
        for acl in list.acls {
            acls.insert(&acl);
        }
    }
    let add = acls.missing_denials(source, target, Operation::Read);
    if add.is_empty() {
        return Ok(version);
    }
    let request = AlterAclsRequest { add, remove: Vec::new(), match_all: false };
    Ok(metadata.call(&api::alter_acls(&request)).await?.metadata_version)
}

async fn wait_for_brokers(connection: &dyn Connector, version: MetadataVersion) -> Result<(), Failure> {
    let controller = connection.client()?;
    let deadline = Instant::now() + connection.retry_time();
    loop {
        let brokers = controller.call(&api::brokers()).await?;
        let is_late =
            |it: &&BrokerInfo| it.status != BrokerStatus::Offline && it.metadata_version < Some(version);
        let Some(late) = brokers.iter().find(is_late) else { return Ok(()) };
        if Instant::now() >= deadline {
            let id = late.broker_id;
            return Err(Failure::failed(format!(
                "broker {id} does not have the target's DENY ACLs yet, so nothing was copied; see `dmq broker list`"
            )));
        }
        sleep(CHECK_INTERVAL).await;
    }
}
