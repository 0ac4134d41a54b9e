//! Checks that no group reads the topics at the source, and that the groups can continue here.

use explain::text::count;
use futures_util::{StreamExt as _, stream};
use kafka_client::group::GroupReaders;
use kafka_wire::messages::{DescribeClusterRequest, list_groups::ListedGroup};
use metadata_client::api;

use crate::{
    Mirror, MirrorError,
    check::{Check, compare_settings, or_failure},
    feature::{Features, GroupType, group_types},
    groups::{GroupCopier, all_offsets, positions},
    selection::{CurrentTopics, Selection},
    store::Side,
};

/// The number of groups that are read concurrently.
const CONCURRENT_REQUESTS: usize = 16;

/// The bit of the operation Describe among the authorized operations (KIP-430).
const DESCRIBE: i32 = 1 << 8;

fn find_type<'a>(features: Features<'a>, group: &ListedGroup) -> Option<&'a dyn GroupType> {
    group_types(features).find(|it| group.group_type.eq_ignore_ascii_case(it.name()))
}

/// Returns advice if this cluster does not support the type of a group.
pub(super) fn missing_type(features: Features<'_>, group: &ListedGroup) -> Option<String> {
    match group.group_type.to_lowercase().as_str() {
        "" | "classic" | "consumer" | "streams" => None,
        _ if find_type(features, group).is_some() => None,
        other => {
            Some(format!("this cluster has no groups of type `{other}`, so its application cannot move"))
        }
    }
}

pub(super) async fn check(
    features: Features<'_>,
    selection: &Selection<'_>,
    current: &CurrentTopics,
) -> Result<Vec<Check>, MirrorError> {
    let groups = stream::iter(selection.mirror.source.cluster.all_groups().await?).map(async |group| {
        let subject = format!("group {}", group.group_id);
        or_failure(&subject, check_group(features, selection, current, &group, &subject).await)
    });
    let mut checks = groups.buffered(CONCURRENT_REQUESTS).concat().await;
    let request =
        DescribeClusterRequest { include_cluster_authorized_operations: true, ..Default::default() };
    let described = selection.mirror.source.cluster.any().await?.call(&request).await;
    // Without this permission, ListGroups silently omits groups.
    if !described.is_ok_and(|it| it.cluster_authorized_operations & DESCRIBE != 0) {
        let detail = "the source may hide some; give the mirror's user Describe on the cluster, or add --accept groups";
        checks.push(Check::failure("groups", detail));
    }
    Ok(checks)
}

/// A group that keeps its offsets in this cluster would skip or repeat records.
pub(super) async fn check_offsets(
    features: Features<'_>,
    selection: &Selection<'_>,
) -> Result<Vec<Check>, MirrorError> {
    let translate = |group| positions(group, selection.names, &selection.offsets.target_ends);
    let copied =
        GroupCopier::new(features, selection.mirror, Side::Target).dry_run().copy(&translate).await?;
    let detail =
        "it has used this cluster and keeps its offsets here; if that was a test, delete the group here";
    let used = copied.skipped.into_iter().map(|group| (group, detail));
    let detail =
        "it has offsets here, but does not exist at the source; if you deleted it there, delete it here too";
    let groups =
        used.chain(groups_only_here(features, selection).await?.into_iter().map(|group| (group, detail)));
    Ok(groups.map(|(group, detail)| Check::warning(&format!("group {group}"), detail)).collect())
}

/// Returns the groups that have offsets in the copies, and that the source does not list.
async fn groups_only_here(
    features: Features<'_>,
    selection: &Selection<'_>,
) -> Result<Vec<String>, MirrorError> {
    let Mirror { source, target, .. } = selection.mirror;
    let mut groups = all_offsets(features, target).await?;
    for listed in source.cluster.groups().await? {
        groups.remove(&listed.group_id);
    }
    groups.retain(|_, offsets| offsets.keys().any(|it| selection.offsets.target_ends.contains_key(it)));
    Ok(groups.into_keys().collect())
}

async fn check_group(
    features: Features<'_>,
    selection: &Selection<'_>,
    current: &CurrentTopics,
    group: &ListedGroup,
    subject: &str,
) -> Result<Vec<Check>, MirrorError> {
    let mut checks = Vec::new();
    match selection.mirror.source.cluster.group_readers(group).await? {
        GroupReaders::Members(mut members) => {
            members.retain(|topics| topics.iter().any(|topic| selection.names.contains_key(topic)));
            if !members.is_empty() {
                let advice = "stop its consumers and run this command again";
                let detail = format!("{} at the source; {advice}", count(members.len(), "member"));
                return Ok(vec![Check::failure(subject, detail)]);
            }
        }
        GroupReaders::Topology { members, topics } => {
            if topics.iter().any(|topic| selection.names.contains_key(topic)) {
                let advice = "stop its Kafka Streams application and run this command again";
                let detail = format!("{} at the source; {advice}", count(members, "member"));
                return Ok(vec![Check::failure(subject, detail)]);
            }
        }
        GroupReaders::Unknown(reason) => {
            let advice = format!("stop it, or add --accept '{subject}' if it uses only other topics");
            checks.push(Check::failure(
                subject,
                format!("it may read these topics at the source: {reason}; {advice}"),
            ));
        }
    }
    checks.extend(missing_type(features, group).map(|advice| Check::warning(subject, advice)));
    if let Some(group_type) = find_type(features, group) {
        checks.extend(group_type.check(selection, current, &group.group_id).await?);
    } else if group.group_type.eq_ignore_ascii_case("streams") {
        checks.extend(check_streams_group(selection, &group.group_id, subject).await?);
    }
    Ok(checks)
}

/// The settings of a group are not copied, so an application could lose its standby tasks.
async fn check_streams_group(
    selection: &Selection<'_>,
    group: &str,
    subject: &str,
) -> Result<Vec<Check>, MirrorError> {
    let source = &selection.mirror.source.cluster;
    if !source.committed_offsets(group).await?.keys().any(|it| selection.names.contains_key(&it.topic)) {
        return Ok(Vec::new());
    }
    let expected = source.group_settings(group).await?;
    let own = selection.mirror.controllers.metadata.call(&api::group_configs(group)).await?.configs;
    Ok(compare_settings(group, &expected, &own, |detail| Check::warning(subject, detail)))
}
