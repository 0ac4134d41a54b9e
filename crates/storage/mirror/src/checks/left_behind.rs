//! Warns about data that no mirror copies: the key-value store, and topics that only this cluster
//! has.

use backup::{is_internal_key, is_internal_topic};
use http_api::kv::KeysQuery;
use metadata_client::api;

use crate::{
    Mirror, MirrorError,
    check::{Check, is_distributed_mq},
    selection::{CurrentTopics, Selection},
};

/// Warns at the promotion of the mirror's last topics. The Kafka protocol cannot read keys, so it
/// is unknown whether the source has any.
pub(super) async fn at_source(
    selection: &Selection<'_>,
    current: &CurrentTopics,
) -> Result<Vec<Check>, MirrorError> {
    let is_last = current.states.keys().all(|topic| !selection.leaves_behind(topic, current));
    let topic = selection.names.keys().find(|topic| current.known.topics.contains_key(topic.as_str()));
    let Some(topic) = topic.filter(|_| is_last) else { return Ok(Vec::new()) };
    if !is_distributed_mq(&selection.mirror.source.cluster, topic).await? {
        return Ok(Vec::new());
    }
    let detail = "the source's key-value store is not copied, and a mirror cannot read it; run `dmq kv list` \
                  there, and write the keys that you need here";
    Ok(vec![Check::warning("keys", detail)])
}

/// Returns warnings about the topics and keys that a switch back leaves in this cluster.
pub(crate) async fn in_this_cluster(mirror: &Mirror) -> Result<Vec<String>, MirrorError> {
    let mut topics = mirror.target.cluster.refresh_all().await?.topics;
    for state in mirror.store.topics(&mirror.name).await?.values() {
        topics.remove(state.value.name.as_str());
    }
    let topics = topics.keys().filter(|topic| !is_internal_topic(topic));
    let topics: Vec<String> = topics.map(|topic| format!("`{topic}`")).collect();
    let mut warnings = Vec::new();
    if !topics.is_empty() {
        warnings.push(format!(
            "these topics did not come from this mirror and are not copied back: {}",
            topics.join(", ")
        ));
    }
    let keys = match first_key(mirror).await {
        Ok(key) => key.map(|key| format!("it has keys such as `{key}`")),
        Err(error) => Some(format!("it cannot be read: {error}")),
    };
    warnings.extend(keys.map(|keys| format!("the key-value store is not copied back, and {keys}")));
    Ok(warnings)
}

/// Returns a key of an application. Keys of sessions end with their clients.
async fn first_key(mirror: &Mirror) -> Result<Option<String>, MirrorError> {
    let mut query = KeysQuery::default();
    loop {
        let page = mirror.controllers.metadata.call(&api::kv::list(&query)).await?;
        let found = page.keys.into_iter().find(|info| info.session.is_none() && !is_internal_key(&info.key));
        match (found, page.next) {
            (None, Some(next)) => query.after = next,
            (found, _) => return Ok(found.map(|info| info.key)),
        }
    }
}
