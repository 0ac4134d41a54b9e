//! The share group, and the single member that keeps it alive.

use drill::DrillError;
use kafka_client::Cluster;
use kafka_wire::messages::{
    IncrementalAlterConfigsRequest,
    incremental_alter_configs::{AlterConfigsResource, AlterableConfig},
};
use tokio::time::timeout;

use crate::{cluster::DEADLINE, share_consumer::ShareMember};

/// `ConfigResource.Type` of groups.
const GROUP: i8 = 32;

/// Configures a new group to start at the earliest record.
pub(super) async fn start_at_earliest(client: &Cluster, group_id: &str) -> Result<(), DrillError> {
    let config = AlterableConfig {
        name: "share.auto.offset.reset".to_owned(),
        value: Some("earliest".to_owned()),
        ..AlterableConfig::default()
    };
    let resource = AlterConfigsResource {
        resource_type: GROUP,
        resource_name: group_id.to_owned(),
        configs: vec![config],
    };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    let response = client.any().await?.call(&request).await.map_err(DrillError::failed)?;
    match response.responses.first() {
        Some(result) if result.error_code.is_none() => Ok(()),
        result => {
            let code = result.map_or_else(String::new, |result| result.error_code.to_string());
            Err(DrillError::failed(format!("the cluster does not support share groups: {code}")))
        }
    }
}

/// Joins the group and waits for an assignment. At that point, the share partitions have been
/// initialized.
pub(super) async fn join(client: &Cluster, group_id: &str, topic: &str) -> Result<ShareMember, DrillError> {
    let mut member = ShareMember::join(client.clone(), group_id, [topic.to_owned()]);
    while !member.has_partitions() {
        let changed = timeout(DEADLINE, member.changed()).await;
        let changed =
            changed.map_err(|_| DrillError::failed("the share group was not assigned partitions in time"))?;
        changed.map_err(DrillError::failed)?;
    }
    Ok(member)
}

/// Waits until the member stops after a permanent error.
pub(super) async fn wait_for_failure(member: &mut ShareMember) -> DrillError {
    loop {
        if let Err(error) = member.changed().await {
            return DrillError::failed(error);
        }
    }
}
