//! Extends the DENY ACLs of the source to the target.

use access::{AclFilter, Acls, Operation, Permission};
use cli_support::{connector::Connector, exit::Failure};
use common::TopicName;
use http_api::acls::AlterAclsRequest;
use kafka_client::Cluster;
use metadata_client::{CallError, MetadataClient, api};

use crate::same_cluster::registered_brokers_of;

/// Denies Read on `target` to all users to whom it is denied on `source`, now or later. Returns a
/// warning if this user cannot do so. That is not an error, because any client with the user's
/// permissions can copy the records.
pub(super) async fn inherit(
    connection: &dyn Connector,
    cluster: &Cluster,
    source: &str,
    target: &str,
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
        Ok(()) => Ok(None),
        Err(error) if error.code().is_some_and(|code| matches!(code.status(), 401 | 403)) => {
            Ok(Some(format!("{warning}; ask an administrator to run {command}")))
        }
        Err(error) => Err(error.into()),
    }
}

async fn add_missing(metadata: &MetadataClient, source: &TopicName, target: &str) -> Result<(), CallError> {
    let mut acls = Acls::default();
    for name in [source.as_str(), target] {
        let filter = AclFilter {
            resource_name: Some(name.to_owned()),
            permission: Some(Permission::Deny),
            ..AclFilter::default()
        };
        for acl in metadata.call(&api::acls(&filter)).await?.acls {
            acls.insert(&acl);
        }
    }
    let add = acls.missing_denials(source, target, Operation::Read);
    if !add.is_empty() {
        metadata
            .call(&api::alter_acls(&AlterAclsRequest { add, remove: Vec::new(), match_all: false }))
            .await?;
    }
    Ok(())
}
