//! Suspends the mirrors in a key-value store that `dmq metadata recover` takes from a database.
//!
//! The database may predate the end of a mirror, a promotion or a switch back. A mirror that
//! trusted it would delete the records that clients have written here, or copy them back twice.

use common::TopicId;
use metadata_core::{
    State,
    kv::{JsonText, KeyValueStore},
};
use serde::{Serialize, de::DeserializeOwned};
use settings::topic_config::is_read_only;

use crate::{
    definition::{MirrorDefinition, MirroredTopic, Phase},
    store::{DEFINITIONS, TOPICS},
};

/// Stops all mirrors, and requires them to compare their topics with the source before they
/// continue. `metadata` can be newer than `keys`. Returns the names of the mirrors.
pub fn suspend_mirrors(keys: &mut KeyValueStore, metadata: &State) -> Vec<String> {
    update_all(keys, TOPICS, |state: &mut MirroredTopic| {
        let copy = state.copy_id.take().and_then(|id| metadata.topic_by_id(TopicId(id)));
        if copy.is_some_and(|topic| !is_read_only(&topic.configs)) {
            state.phase = Phase::Promoted;
            state.has_unknown_origin |= state.promoted_at.is_empty();
        }
        state.is_recovered = !state.promoted_at.is_empty();
    });
    update_all(keys, DEFINITIONS, |definition: &mut MirrorDefinition| definition.stopped = true)
}

/// Changes each value below `prefix`, and returns the rest of its key. Unreadable values stay,
/// because no mirror can use them either.
fn update_all<T: Serialize + DeserializeOwned>(
    keys: &mut KeyValueStore,
    prefix: &str,
    change: impl Fn(&mut T),
) -> Vec<String> {
    let before = keys.clone();
    let changed = before.with_prefix(prefix).filter_map(|(key, entry)| {
        let mut value = serde_json::from_str(entry.value.get()).ok()?;
        change(&mut value);
        keys.replace_value(key, JsonText::new(&serde_json::to_string(&value).ok()?).ok()?);
        Some(key.as_str().strip_prefix(prefix)?.to_owned())
    });
    changed.collect()
}
