//! Gives a group the committed offsets of another one.

use cli_support::{connector::Connector, exit::Failure};
use http_api::groups::{ResetGroupRequest, ResetGroupResponse, ResetTo, ResetTopic};
use metadata_client::api;

use crate::brokers::Brokers;

/// Copies the offsets one by one. `target` must have no members.
pub async fn copy_offsets(
    source: &str,
    target: &str,
    dry_run: bool,
    connection: &dyn Connector,
) -> Result<ResetGroupResponse, Failure> {
    let brokers = Brokers::find(connection).await?;
    let group = brokers.call(&api::group(source)).await?;
    if group.summary.group_type == "share" {
        return Err(Failure::failed(format!(
            "`{source}` is a share group; only the offsets of a consumer group can be copied"
        )));
    }
    let mut partitions = Vec::new();
    for position in group.offsets {
        let Some(offset) = position.offset else { continue };
        let topic = ResetTopic { topic: position.topic, partitions: Some(vec![position.partition]) };
        let request = ResetGroupRequest { to: ResetTo::Offset(offset), topics: Some(vec![topic]), dry_run };
        let call = api::reset_group(target, &request).timeout(connection.retry_time());
        let reset = brokers.call(&call).await.map_err(|mut failure| {
            if !dry_run && !partitions.is_empty() {
                failure.message += "\n     only some offsets were copied; run the command again";
            }
            failure
        })?;
        partitions.extend(reset.partitions);
    }
    if partitions.is_empty() {
        return Err(Failure::failed(format!("group `{source}` has no committed offsets")));
    }
    Ok(ResetGroupResponse { group_id: target.to_owned(), dry_run, partitions })
}
