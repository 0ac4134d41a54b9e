//! Checks that no group reads the topics at the source, and that share groups can continue here.

use explain::text::count;
use futures_util::{StreamExt as _, stream};
use kafka_client::group::GroupReaders;
use kafka_wire::messages::{DescribeClusterRequest, list_groups::ListedGroup};
use metadata_client::api;
use settings::{Configs, group_config};

use super::{CONCURRENT_REQUESTS, Check, CurrentTopics, Selection, or_failure};
use crate::{
    Mirror, MirrorError,
    dead_letters::{DeadLetters, TOPIC_SETTING, confirm_absence, default_topic},
    groups::{GroupCopier, positions},
    store::Side,
};

/// The bit of the operation Describe among the authorized operations (KIP-430).
const DESCRIBE: i32 = 1 << 8;

/// Returns advice if this cluster does not support the type of a group.
pub(super) fn missing_type(group: &ListedGroup) -> Option<String> {
    match group.group_type.to_lowercase().as_str() {
        "" | "classic" | "consumer" | "share" | "streams" => None,
        other => {
            Some(format!("this cluster has no groups of type `{other}`, so its application cannot move"))
        }
    }
}

pub(super) async fn check(
    selection: &Selection<'_>,
    current: &CurrentTopics,
) -> Result<Vec<Check>, MirrorError> {
    let groups = stream::iter(selection.mirror.source.cluster.all_groups().await?).map(async |group| {
        let subject = format!("group {}", group.group_id);
        or_failure(&subject, check_group(selection, current, &group, &subject).await)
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
pub(super) async fn check_offsets(selection: &Selection<'_>) -> Result<Vec<Check>, MirrorError> {
    let translate = |group| positions(group, selection.names, &selection.offsets.target_ends);
    let copied = GroupCopier::new(selection.mirror, Side::Target).dry_run().copy(&translate).await?;
    let detail =
        "it has used this cluster and keeps its offsets here; if that was a test, delete the group here";
    let used = copied.skipped.into_iter().map(|group| (group, detail));
    let detail =
        "it has offsets here, but does not exist at the source; if you deleted it there, delete it here too";
    let groups = used.chain(groups_only_here(selection).await?.into_iter().map(|group| (group, detail)));
    Ok(groups.map(|(group, detail)| Check::warning(&format!("group {group}"), detail)).collect())
}

/// Returns the groups that have offsets in the copies, and that the source does not list.
async fn groups_only_here(selection: &Selection<'_>) -> Result<Vec<String>, MirrorError> {
    let Mirror { source, target, .. } = selection.mirror;
    let mut groups = target.groups().await?;
    groups.extend(target.share_groups().await?);
    for listed in source.cluster.groups().await? {
        groups.remove(&listed.group_id);
    }
    groups.retain(|_, offsets| offsets.keys().any(|it| selection.offsets.target_ends.contains_key(it)));
    Ok(groups.into_keys().collect())
}

async fn check_group(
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
    checks.extend(missing_type(group).map(|advice| Check::warning(subject, advice)));
    if group.group_type.eq_ignore_ascii_case("share") {
        checks.extend(check_share_group(selection, current, &group.group_id, subject).await?);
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

/// Reports each setting that differs with `report`, and warns about those that do not exist here.
fn compare_settings(
    group: &str,
    expected: &Configs,
    own: &Configs,
    report: impl Fn(String) -> Check,
) -> Vec<Check> {
    let different = expected.iter().filter(|(name, value)| own.get(*name) != Some(value));
    let check = |(name, value): (&String, &String)| {
        if group_config::setting(name).is_ok() {
            let advice = format!("run `dmq group config {group} --config {name}={value}`");
            report(format!("a setting differs in this cluster; {advice}"))
        } else {
            let detail = format!("this cluster does not support its setting `{name}`");
            Check::warning(&format!("group {group}"), detail)
        }
    };
    different.map(check).collect()
}

/// The Kafka protocol can copy only the first unfinished offset of a share group.
async fn check_share_group(
    selection: &Selection<'_>,
    current: &CurrentTopics,
    group: &str,
    subject: &str,
) -> Result<Vec<Check>, MirrorError> {
    let Mirror { source, controllers, .. } = selection.mirror;
    let mut progress = source.cluster.share_lags(group).await?;
    progress.retain(|partition, _| selection.names.contains_key(&partition.topic));
    let mut checks = Vec::new();
    let letters = DeadLetters::find(&source.cluster, &current.known, group).await?;
    if let Some(letters) = letters.as_ref().filter(|it| selection.names.contains_key(&it.topic)) {
        checks.extend(Box::pin(check_redrives(selection.mirror, letters)).await?);
    }
    if progress.is_empty() {
        return Ok(checks);
    }
    for (partition, (start, lag)) in progress {
        let Some(end) = selection.offsets.source_ends.get(&partition).copied().flatten() else { continue };
        let first =
            selection.offsets.starts.get(&partition).copied().flatten().map_or(start, |it| it.max(start));
        let detail = format!(
            "records of {}-{} after offset {start} that it has finished or rejected would be delivered \
             again; let it finish all records at the source",
            partition.topic, partition.partition
        );
        match lag {
            Some(lag) if lag < end - first => checks.push(Check::failure(subject, detail)),
            None if first < end => checks.push(Check::warning(subject, detail)),
            _ => {}
        }
    }
    let mut expected = source.cluster.group_settings(group).await?;
    let own = controllers.metadata.call(&api::group_configs(group)).await?.configs;
    if let Some(DeadLetters { topic, .. }) = &letters {
        expect_dead_letter_topic(selection.mirror, group, topic, &mut expected).await?;
    } else if let Some(problem) = Box::pin(confirm_absence(&source.cluster, group)).await? {
        checks.push(Check::failure(&format!("dead-letters {group}"), problem));
    }
    if let Some(topic) = letters.map(|it| it.topic).filter(|topic| selection.leaves_behind(topic, current)) {
        let detail = format!("its dead letters would stay at the source; also mirror and promote `{topic}`");
        checks.push(Check::failure(subject, detail));
    }
    checks.extend(compare_settings(group, &expected, &own, |detail| Check::failure(subject, detail)));
    Ok(checks)
}

/// Adds a setting to `expected` if the group needs it to find the copy of its dead-letter topic.
async fn expect_dead_letter_topic(
    mirror: &Mirror,
    group: &str,
    topic: &str,
    expected: &mut Configs,
) -> Result<(), MirrorError> {
    let name = format!("{}{topic}", mirror.definition.prefix);
    if default_topic(&mirror.target.cluster, group).await?.as_ref() != Some(&name) {
        expected.insert(TOPIC_SETTING.to_owned(), name);
    }
    Ok(())
}

/// Dead letters can be listed and redriven after their group is deleted.
pub(super) async fn check_former_groups(
    selection: &Selection<'_>,
    current: &CurrentTopics,
) -> Result<Vec<Check>, MirrorError> {
    let Selection { mirror, names, .. } = selection;
    let mut checks = Vec::new();
    for letters in
        DeadLetters::of_former_groups(mirror, &mirror.source.cluster, &current.known, names).await?
    {
        checks.extend(check_redrives(mirror, &letters).await?);
    }
    Ok(checks)
}

/// Fails if a redrive in this cluster would repeat records, or write them to the wrong topic.
async fn check_redrives(mirror: &Mirror, letters: &DeadLetters<'_>) -> Result<Option<Check>, MirrorError> {
    let risk = if !mirror.definition.prefix.is_empty() && letters.has_waiting().await? {
        "they name their topics without the prefix, so a redrive here would write to other topics"
    } else if letters.progress().await?.iter().any(|progress| progress.later > 0) {
        "some were redriven before older ones, and would be listed again"
    } else {
        return Ok(None);
    };
    let subject = format!("dead-letters {}", letters.group);
    let advice = format!("redrive all of `{}` at the source, or add --accept '{subject}'", letters.topic);
    Ok(Some(Check::failure(&subject, format!("{risk}; {advice}"))))
}
