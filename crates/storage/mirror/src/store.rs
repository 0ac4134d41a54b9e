//! The state of all mirrors, kept in the controllers' key-value store so that it outlives any
//! single process.
//!
//! | key | value |
//! |---|---|
//! | `_mirrors/definitions/NAME` | [`MirrorDefinition`] |
//! | `_mirrors/topics/NAME/TOPIC` | [`MirroredTopic`], by the name at the source |
//! | `_mirrors/FEATURE/NAME` | the progress of a feature that copies its state |
//! | `_mirrors/runners/NAME` | the copying process; the key expires with its session |
//! | `_mirrors/runners/NAME/back` | the same for the process that copies back |
//! | `_mirrors/groups/NAME/CLUSTER/GROUP/TOPIC/RANGE` | committed offsets that the mirror wrote |
//!
//! `CLUSTER` is `source` or `target`, `GROUP` a hash, and `RANGE` the partition id / 1,000.

use std::{collections::BTreeMap, time::Duration};

use common::{Offset, PartitionId, Revision, SessionId};
use http_api::{
    ErrorCode,
    kv::{
        BatchOperation, BatchRequest, ChangesQuery, KeyInfo, KeyOperation, KeyQuery, KeysQuery, MIRROR_KEYS,
        PutKeyRequest,
    },
    query::Consistency,
};
use metadata_client::{CallError, MetadataClient, api};
use runtime::clock::as_ms;
use serde::{
    Serialize,
    de::{DeserializeOwned, IgnoredAny},
};
use serde_json::value::to_raw_value;

use crate::{
    MirrorError,
    definition::{MirrorDefinition, MirroredTopic},
};

pub(crate) const DEFINITIONS: &str = "_mirrors/definitions/";
pub(crate) const TOPICS: &str = "_mirrors/topics/";
const RUNNERS: &str = "_mirrors/runners/";
const GROUPS: &str = "_mirrors/groups/";

/// The maximum number of keys deleted per request.
const DELETED_KEYS: usize = 100;

/// The offsets that the mirror has committed for one group, in a range of a topic's partitions.
/// While a write's outcome is unknown, a partition has both its old and its new offset.
pub(crate) type WrittenOffsets = BTreeMap<PartitionId, Vec<Offset>>;

/// One of the clusters of a mirror.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    /// The cluster being copied from.
    Source,
    /// The cluster that receives the records.
    Target,
}

/// A value with its revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stored<T> {
    pub value: T,
    /// The revision of the last write.
    pub revision: Revision,
}

/// Reads and writes the state of mirrors.
#[derive(Debug, Clone)]
pub struct MirrorStore {
    metadata: MetadataClient,
}

impl MirrorStore {
    pub fn new(metadata: MetadataClient) -> Self {
        Self { metadata }
    }

    /// Returns all mirrors by name.
    ///
    /// # Errors
    /// Returns an error if no metadata node responds, or if a newer version wrote the state.
    pub async fn definitions(&self) -> Result<BTreeMap<String, Stored<MirrorDefinition>>, MirrorError> {
        self.list(DEFINITIONS, Consistency::default()).await
    }

    /// Returns a mirror, if it exists.
    ///
    /// # Errors
    /// Returns the same errors as [`definitions`](Self::definitions).
    pub async fn find(&self, name: &str) -> Result<Option<Stored<MirrorDefinition>>, MirrorError> {
        self.get(&format!("{DEFINITIONS}{name}")).await
    }

    /// Returns a mirror.
    ///
    /// # Errors
    /// Returns the same errors as [`definitions`](Self::definitions), and an error if the mirror
    /// does not exist.
    pub async fn definition(&self, name: &str) -> Result<Stored<MirrorDefinition>, MirrorError> {
        if let Some(found) = self.find(name).await? {
            return Ok(found);
        }
        let known: Vec<String> = self.definitions().await?.into_keys().collect();
        let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
        Err(MirrorError::Request(format!("there is no mirror `{name}`; existing mirrors: {known}")))
    }

    /// Returns a mirror's topics, keyed by source topic name.
    ///
    /// # Errors
    /// Returns the same errors as [`definitions`](Self::definitions).
    pub async fn topics(&self, mirror: &str) -> Result<BTreeMap<String, Stored<MirroredTopic>>, MirrorError> {
        self.list(&format!("{TOPICS}{mirror}/"), Consistency::Linearizable).await
    }

    /// Waits for any topic's state to change after revision `since`, and advances `since`. Returns
    /// `false` if `limit` elapses first.
    pub(crate) async fn wait_for_topics(
        &self,
        mirror: &str,
        since: &mut Revision,
        limit: Duration,
    ) -> Result<bool, MirrorError> {
        let query =
            ChangesQuery { prefix: format!("{TOPICS}{mirror}/"), since: *since, max_wait_ms: as_ms(limit) };
        let found = self.metadata.call(&api::kv::changes(&query)).await?;
        *since = found.revision;
        Ok(found.reset || !found.changes.is_empty())
    }

    /// Writes a mirror's definition if it is still at `revision`. Revision 0 means that it must not
    /// exist.
    ///
    /// # Errors
    /// Returns an error if another process has changed it, or if the controller does not respond.
    pub async fn put_definition(
        &self,
        name: &str,
        definition: &MirrorDefinition,
        revision: Revision,
    ) -> Result<(), MirrorError> {
        let key = format!("{DEFINITIONS}{name}");
        match self.put(&key, definition, revision, None).await? {
            Some(_) => Ok(()),
            None => Err(changed(&format!("mirror `{name}`"))),
        }
    }

    /// Stops or resumes a mirror.
    ///
    /// # Errors
    /// Returns an error if the mirror does not exist, or if the controller does not respond.
    pub async fn set_stopped(&self, name: &str, stopped: bool, external: bool) -> Result<(), MirrorError> {
        let mut found = self.definition(name).await?;
        if (found.value.stopped, found.value.external) == (stopped, external) {
            return Ok(());
        }
        (found.value.stopped, found.value.external) = (stopped, external);
        self.put_definition(name, &found.value, found.revision).await
    }

    /// Writes a topic's state if it is still at `revision`. Revision 0 means that it must not
    /// exist. Returns the new revision.
    ///
    /// # Errors
    /// Returns an error if another process has changed it, or if the controller does not respond.
    pub async fn put_topic(
        &self,
        mirror: &str,
        topic: &str,
        state: &MirroredTopic,
        revision: Revision,
    ) -> Result<Revision, MirrorError> {
        let written = self.put(&format!("{TOPICS}{mirror}/{topic}"), state, revision, None).await?;
        written.ok_or_else(|| changed(&format!("the state of topic `{topic}`")))
    }

    /// Changes the state of a topic. Retries if another process changes it at the same time.
    /// Returns the new state.
    ///
    /// # Errors
    /// Returns an error if the topic is not mirrored, or if the controller does not respond.
    pub async fn update_topic(
        &self,
        mirror: &str,
        topic: &str,
        change: impl Fn(&mut MirroredTopic),
    ) -> Result<MirroredTopic, MirrorError> {
        let key = format!("{TOPICS}{mirror}/{topic}");
        loop {
            let Some(before) = self.get::<MirroredTopic>(&key).await? else {
                return Err(MirrorError::Request(format!("mirror `{mirror}` has no topic `{topic}`")));
            };
            let mut state = before.value.clone();
            change(&mut state);
            if state == before.value || self.put(&key, &state, before.revision, None).await?.is_some() {
                return Ok(state);
            }
        }
    }

    /// Returns the progress of a feature, if it has stored any.
    ///
    /// # Errors
    /// Returns the same errors as [`definitions`](Self::definitions).
    pub async fn progress<T: DeserializeOwned>(
        &self,
        feature: &str,
        mirror: &str,
    ) -> Result<Option<T>, MirrorError> {
        Ok(self.get(&progress_key(feature, mirror)).await?.map(|state| state.value))
    }

    /// Replaces the progress of a feature.
    pub async fn put_progress<T: Serialize>(
        &self,
        feature: &str,
        mirror: &str,
        state: &T,
    ) -> Result<(), MirrorError> {
        let key = progress_key(feature, mirror);
        let revision = self.get::<IgnoredAny>(&key).await?.map_or(Revision(0), |found| found.revision);
        self.put(&key, state, revision, None)
            .await?
            .map(drop)
            .ok_or_else(|| changed(&format!("the state of the {feature}")))
    }

    /// Deletes the progress of a feature.
    ///
    /// # Errors
    /// Returns an error if the controller does not respond.
    pub async fn delete_progress(&self, feature: &str, mirror: &str) -> Result<(), MirrorError> {
        let key = progress_key(feature, mirror);
        if self.get::<IgnoredAny>(&key).await?.is_some() {
            self.metadata.call(&api::kv::delete(&key, None)).await?;
        }
        Ok(())
    }

    /// Changes the progress of a feature, unless the mirror has been deleted.
    pub async fn update_progress<T: Clone + PartialEq + Serialize + DeserializeOwned>(
        &self,
        feature: &str,
        mirror: &str,
        change: impl Fn(&mut T),
    ) -> Result<(), MirrorError> {
        let key = progress_key(feature, mirror);
        while let Some(before) = self.get::<T>(&key).await? {
            let mut state = before.value.clone();
            change(&mut state);
            if state == before.value || self.put(&key, &state, before.revision, None).await?.is_some() {
                break;
            }
        }
        Ok(())
    }

    /// Returns the committed offsets that the mirror has written to a cluster, keyed by group and
    /// partition range.
    pub(crate) async fn written_offsets(
        &self,
        mirror: &str,
        side: Side,
    ) -> Result<BTreeMap<String, Stored<WrittenOffsets>>, MirrorError> {
        let consistency = Consistency::Linearizable;
        let mut found: BTreeMap<String, Stored<WrittenOffsets>> =
            self.list(&written_prefix(mirror, Side::Target), consistency).await?;
        if side == Side::Source {
            // A promotion stores the source's offsets only if they differ from the copied ones, and
            // only if the source responds.
            found.values_mut().for_each(|copied| copied.revision = Revision(0));
            let prefix = written_prefix(mirror, Side::Source);
            found.extend(self.list::<WrittenOffsets>(&prefix, consistency).await?);
        }
        Ok(found)
    }

    /// Records offsets that are about to be committed, if the entry is still at `revision`.
    /// Revision 0 means that it must not exist. Returns the new revision.
    pub(crate) async fn put_written_offsets(
        &self,
        mirror: &str,
        side: Side,
        range: &str,
        offsets: &WrittenOffsets,
        revision: Revision,
    ) -> Result<Revision, MirrorError> {
        let key = format!("{}{range}", written_prefix(mirror, side));
        let written = self.put(&key, offsets, revision, None).await?;
        written.ok_or_else(|| changed("the committed offsets of a group"))
    }

    /// Deletes a mirror and the state of its topics and groups. The topics remain.
    ///
    /// # Errors
    /// Returns an error if the controller does not respond.
    pub async fn delete(&self, mirror: &str) -> Result<(), MirrorError> {
        let features = self.find(mirror).await?.map(|found| found.value.features).unwrap_or_default();
        self.metadata.call(&api::kv::delete(&format!("{DEFINITIONS}{mirror}"), None)).await?;
        for feature in features.keys() {
            self.delete_progress(feature, mirror).await?;
        }
        for prefix in [TOPICS, GROUPS] {
            let prefix = format!("{prefix}{mirror}/");
            let found = self.list::<IgnoredAny>(&prefix, Consistency::Linearizable).await?;
            let names: Vec<String> = found.into_keys().collect();
            for names in names.chunks(DELETED_KEYS) {
                let keys = names.iter().map(|name| KeyOperation { key: format!("{prefix}{name}") });
                let operations = keys.map(BatchOperation::Delete).collect();
                let request = BatchRequest { operations, ..BatchRequest::default() };
                self.metadata.call(&api::kv::batch(&request)).await?;
            }
        }
        Ok(())
    }

    /// Returns the process that copies a mirror, if there is one.
    ///
    /// # Errors
    /// Returns the same errors as [`definitions`](Self::definitions).
    pub async fn runner(&self, mirror: &str) -> Result<Option<String>, MirrorError> {
        Ok(self.get(&format!("{RUNNERS}{mirror}")).await?.map(|owner| owner.value))
    }

    /// Returns the process that copies each mirror.
    ///
    /// # Errors
    /// Returns the same errors as [`definitions`](Self::definitions).
    pub async fn runners(&self) -> Result<BTreeMap<String, String>, MirrorError> {
        let found = self.list::<String>(RUNNERS, Consistency::Linearizable).await?;
        Ok(found.into_iter().map(|(mirror, owner)| (mirror, owner.value)).collect())
    }

    /// Makes `owner` a mirror's only copying process until `session` ends. Returns `false` if
    /// another process already holds that role.
    pub(crate) async fn take(
        &self,
        mirror: &str,
        owner: &str,
        session: SessionId,
    ) -> Result<bool, MirrorError> {
        let key = format!("{RUNNERS}{mirror}");
        Ok(self.put(&key, &owner, Revision(0), Some(session)).await?.is_some())
    }

    /// Writes a key and returns its new revision, or `None` if it is not at the expected revision.
    async fn put(
        &self,
        key: &str,
        value: &impl Serialize,
        revision: Revision,
        session: Option<SessionId>,
    ) -> Result<Option<Revision>, MirrorError> {
        let invalid = |error| MirrorError::Request(format!("key `{key}` cannot be written: {error}"));
        let value = to_raw_value(value).map_err(invalid)?;
        let request =
            PutKeyRequest { value, if_revision: Some(revision), session, ttl_ms: None, max_wait_ms: None };
        match self.metadata.call(&api::kv::put(key, &request)).await {
            Ok(written) => Ok(Some(written.revision)),
            Err(CallError::Problem(problem)) if problem.code == ErrorCode::RevisionMismatch => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the current value of a key, if it exists.
    async fn get<T: DeserializeOwned>(&self, key: &str) -> Result<Option<Stored<T>>, MirrorError> {
        let query = KeyQuery { consistency: Consistency::Linearizable, ..KeyQuery::default() };
        match self.metadata.call(&api::kv::get(key, &query)).await {
            Ok(entry) => Ok(Some(Stored { value: parse(&entry)?, revision: entry.revision })),
            Err(CallError::Problem(problem)) if problem.code == ErrorCode::UnknownKey => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    async fn list<T: DeserializeOwned>(
        &self,
        prefix: &str,
        consistency: Consistency,
    ) -> Result<BTreeMap<String, Stored<T>>, MirrorError> {
        let mut found = BTreeMap::new();
        let mut query = KeysQuery { prefix: prefix.to_owned(), consistency, ..KeysQuery::default() };
        loop {
            let page = self.metadata.call(&api::kv::list(&query)).await?;
            for entry in page.keys {
                let Some(name) = entry.key.strip_prefix(prefix) else { continue };
                found.insert(name.to_owned(), Stored { value: parse(&entry)?, revision: entry.revision });
            }
            match page.next {
                Some(next) => query.after = next,
                None => return Ok(found),
            }
        }
    }
}

fn progress_key(feature: &str, mirror: &str) -> String {
    format!("{MIRROR_KEYS}{feature}/{mirror}")
}

fn written_prefix(mirror: &str, side: Side) -> String {
    let cluster = match side {
        Side::Source => "source",
        Side::Target => "target",
    };
    format!("{GROUPS}{mirror}/{cluster}/")
}

fn parse<T: DeserializeOwned>(entry: &KeyInfo) -> Result<T, MirrorError> {
    serde_json::from_str(entry.value.get()).map_err(|error| {
        MirrorError::Request(format!("this version cannot read key `{}`: {error}", entry.key))
    })
}

fn changed(what: &str) -> MirrorError {
    MirrorError::Request(format!("another process has changed {what}; run the command again"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_administrators_can_write_the_keys() {
        for prefix in [DEFINITIONS, TOPICS, &progress_key("feature", "name"), RUNNERS, GROUPS] {
            assert!(prefix.starts_with(MIRROR_KEYS), "{prefix}");
        }
    }
}
