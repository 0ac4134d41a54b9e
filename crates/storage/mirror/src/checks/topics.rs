//! Checks that the copies are complete, and that the mirror has seen the latest changes.

use std::collections::BTreeMap;

use backup::{defaults::BrokerDefaults, replicas::ReplicaPolicy};
use explain::text::count;
use http_api::TopicInfo;
use kafka_client::{IsolationLevel, OffsetSpec, TopicPartition, cluster::TopicMetadata};
use metadata_client::api;
use settings::{TopicConfig, topic_config::is_read_only};

use crate::{
    Mirror, MirrorError,
    check::{Check, or_failure},
    definition::{MirroredTopic, REPLACED_TOPIC, matches_pattern},
    offsets,
    origin::check_epochs,
    selection::{CurrentTopics, Selection},
    topic_settings::DesiredTopic,
};

const WAIT: &str = "let the mirror run, and try again";

/// Reports the problems that the copying process has stored.
pub(crate) fn of_state(topic: &str, state: &MirroredTopic) -> Vec<Check> {
    let subject = format!("topic {topic}");
    let mut checks = Vec::new();
    for failure in state.all_failures() {
        let partition = failure.partition.map(|id| format!("partition {id}: ")).unwrap_or_default();
        checks.push(Check::failure(&subject, format!("{partition}{}", failure.reason)));
    }
    if !state.unverified.is_empty() {
        let partitions = count(state.unverified.len(), "partition");
        let detail = format!("the search for missed tombstones in {partitions} has not ended; {WAIT}");
        checks.push(Check::failure(&subject, detail));
    }
    for missing in &state.missing {
        let reason = "the source had deleted them before they were copied";
        let offsets = format!("the offsets from {} to {}", missing.start, missing.end);
        checks.push(Check::warning(
            &subject,
            format!("partition {} lacks {offsets}: {reason}", missing.partition),
        ));
    }
    if let Some(reason) = &state.keeps_records {
        checks.push(Check::warning(&subject, format!("it keeps records that the source deletes: {reason}")));
    }
    checks
}

pub(super) fn check(selection: &Selection<'_>, current: &CurrentTopics) -> Vec<Check> {
    let Selection { mirror, names, patterns, .. } = selection;
    let CurrentTopics { known, states } = current;
    let mut checks = Vec::new();
    for (topic, state) in states.iter().filter(|(topic, _)| names.contains_key(*topic)) {
        checks.extend(of_state(topic, &state.value));
        let replaced = Check::failure(&format!("topic {topic}"), REPLACED_TOPIC);
        if state.value.is_replaced(topic, known) && !checks.contains(&replaced) {
            checks.push(replaced);
        }
    }
    let is_requested = |topic: &str| {
        mirror.definition.includes(topic)
            && (patterns.is_empty() || patterns.iter().any(|it| matches_pattern(it, topic)))
    };
    for topic in known.topics.keys().filter(|it| is_requested(it) && selection.leaves_behind(it, current)) {
        let detail = format!("it is new at the source and has not been copied; {WAIT}");
        checks.push(Check::failure(&format!("topic {topic}"), detail));
    }
    for (topic, code) in &known.errors {
        if is_requested(topic) {
            checks.push(Check::failure(
                &format!("topic {topic}"),
                format!("the source reports {code}; {WAIT}"),
            ));
        }
    }
    checks
}

/// Retention begins with the promotion, so outdated settings would delete records at once.
pub(super) async fn check_settings(
    selection: &Selection<'_>,
    current: &CurrentTopics,
) -> Result<Vec<Check>, MirrorError> {
    let Mirror { source, target, controllers, definition, .. } = selection.mirror;
    let present =
        selection.names.keys().map(String::as_str).filter(|it| current.known.topics.contains_key(*it));
    let configs = source.topic_configs(present).await?;
    let existing = controllers.metadata.call(&api::latest_topics()).await?;
    let existing: BTreeMap<_, _> = existing.iter().map(|it| (it.topic_name.as_str(), it)).collect();
    let brokers = controllers.metadata.call(&api::brokers()).await?.len();
    let replicas = ReplicaPolicy::read(&target.cluster, brokers).await?;
    let mut checks = Vec::new();
    // Other products have no such pause, and need not allow this request.
    if BrokerDefaults::read(&source.cluster, &current.known).await.is_ok_and(|it| it.is_cleanup_paused()) {
        let detail = "the source has `log.cleanup.paused`, so its settings may remove records here that it \
                      keeps; check them and resume its cleanup, or add --accept retention";
        checks.push(Check::failure("retention", detail));
    }
    for (topic, name) in selection.names {
        let there = current.known.topics.get(topic.as_str()).zip(configs.get(topic));
        // The check of the lag reports missing topics.
        let Some(((found, configs), here)) = there.zip(existing.get(name.as_str())) else { continue };
        let mut desired = DesiredTopic::new(definition, found, configs, brokers);
        desired.keep_protection(here);
        if let Some(state) = current.states.get(topic) {
            checks.extend(check_copy(selection, topic, &state.value, here, &desired));
            checks.extend(Box::pin(check_ends(selection.mirror, found, &state.value, here)).await);
        }
        if is_read_only(configs) && desired.stricter_override.is_none() {
            let detail =
                "it is read-only at the source, so its copy has no retention; set one after the promotion";
            checks.push(Check::warning(&format!("topic {topic}"), detail));
        }
        if let Some(setting) =
            TopicConfig::new(&desired.configs).stricter_setting_in(&TopicConfig::new(&here.configs))
        {
            let detail = format!("its `{setting}` would remove records that the source keeps; {WAIT}");
            checks.push(Check::failure(&format!("topic {topic}"), detail));
        }
        checks.extend(desired.stricter_override.map(|setting| {
            let advice = "add --accept retention, or create the mirror again without this setting";
            Check::failure(
                "retention",
                format!(
                    "the mirror's `{setting}` removes records of `{name}` that the source keeps; {advice}"
                ),
            )
        }));
        let warning = replicas.warning(name, here.replication_factor.unsigned_abs().into(), &here.configs);
        checks.extend(warning.map(|warning| Check::warning("replicas", warning)));
    }
    Ok(checks)
}

/// The copying process stores a difference of the logs only after several attempts.
async fn check_ends(
    mirror: &Mirror,
    source: &TopicMetadata,
    state: &MirroredTopic,
    here: &TopicInfo,
) -> Vec<Check> {
    let is_reported = !state.failures.is_empty() || source.id != state.source_id;
    // An interrupted promotion may have written its marker, which the lag does not count.
    if is_reported || !state.promoted_at.is_empty() || !is_read_only(&here.configs) {
        return Vec::new();
    }
    let subject = format!("topic {}", source.name);
    let reason = match check_epochs(mirror, source, here).await {
        Ok(None) => Ok(check_starts(mirror, source, here).await),
        other => other,
    };
    or_failure(&subject, reason.map(|it| it.into_iter().map(|it| Check::failure(&subject, it)).collect()))
}

/// Returns a reason if the copy starts after its source. The lag does not show a trimmed copy.
async fn check_starts(mirror: &Mirror, source: &TopicMetadata, here: &TopicInfo) -> Option<String> {
    let partitions = |name: &str| -> Vec<TopicPartition> {
        let ids = here.partitions.iter().map(|it| it.id).filter(|id| source.partition(*id).is_some());
        ids.map(|id| TopicPartition::new(name, id)).collect()
    };
    let local = partitions(here.topic_name.as_str());
    let remote = partitions(&source.name);
    let isolation = IsolationLevel::ReadUncommitted;
    // Read the copy first, because its start follows that of the source.
    let local = offsets::read(&mirror.target.cluster, local, OffsetSpec::Earliest, isolation).await;
    let remote = offsets::read(&mirror.source.cluster, remote, OffsetSpec::Earliest, isolation).await;
    local.into_iter().zip(remote.into_values()).find_map(|((partition, copy), original)| {
        let id = partition.partition;
        let Some((copy, original)) = copy.zip(original) else {
            return Some(format!("the first offset of partition {id} is unknown; {WAIT}"));
        };
        (copy > original).then(|| {
            format!(
                "partition {id} starts at offset {copy} here, but at {original} at the source; delete the \
                 topic here to copy it again, or add --accept 'topic {}'",
                source.name
            )
        })
    })
}

/// Finds the problems that the copying process has not seen, because it is stopped or slow.
fn check_copy(
    selection: &Selection<'_>,
    topic: &str,
    state: &MirroredTopic,
    here: &TopicInfo,
    desired: &DesiredTopic,
) -> Option<Check> {
    let subject = format!("topic {topic}");
    if state.copy_id != Some(here.topic_id.0) && state.promoted_at.is_empty() && state.failures.is_empty() {
        return Some(Check::failure(&subject, format!("it has not been compared with the source; {WAIT}")));
    }
    let id = selection.offsets.overtaken.iter().find(|it| it.topic == topic)?.partition;
    let detail = format!("the source has deleted uncopied records of partition {id}");
    Some(if desired.keeps_old_keys() {
        let advice = "delete the topic here to copy it again";
        Check::failure(&subject, format!("{detail}, which may include tombstones of older keys; {advice}"))
    } else {
        Check::warning(&subject, detail)
    })
}
