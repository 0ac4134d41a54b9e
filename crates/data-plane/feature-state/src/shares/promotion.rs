//! Checks that share groups and their dead letters can continue in the promoted topics.

use metadata_client::api;
use mirror::{
    Mirror, MirrorError,
    check::{Check, compare_settings},
    selection::{CurrentTopics, Selection},
};
use settings::{Configs, group_config::ERRORS_DEADLETTERQUEUE_TOPIC_NAME};

use super::dead_letters::{DeadLetters, confirm_absence, default_topic};

/// The Kafka protocol can copy only the first unfinished offset of a share group.
pub(super) async fn check_group(
    selection: &Selection<'_>,
    current: &CurrentTopics,
    group: &str,
) -> Result<Vec<Check>, MirrorError> {
    let subject = &format!("group {group}");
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
        expected.insert(ERRORS_DEADLETTERQUEUE_TOPIC_NAME.name().to_owned(), name);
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
