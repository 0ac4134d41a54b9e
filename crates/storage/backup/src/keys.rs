//! Copies and restores the key-value store.

use std::collections::{BTreeMap, BTreeSet};

use common::{Revision, pool::Owner};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http_api::kv::{
    BatchCondition, BatchOperation, BatchRequest, KeyInfo, KeyList, MIRROR_KEYS, PutOperation,
};
use metadata_client::api;
use metadata_core::kv::limits::{BATCH_BYTES_MAX, BATCH_OPERATIONS_MAX, RESTORE_KEYS};
use object_storage::ObjectStorage;
use serde_json::value::to_raw_value;

use crate::{
    BackupError, MetadataKey,
    controllers::Controllers,
    manifest::{Manifest, StoredFile, StoredKeys},
    names,
    restore::{BackupPart, RestoreOptions, RestoredBackup, history::RestoreHistory},
};

/// An upper bound on the revisions that a quorum commits per millisecond.
const REVISIONS_PER_MS: u64 = 100;

/// A safety margin for clock errors: 12 hours' worth of revisions.
const REVISION_MARGIN: u64 = 12 * 3_600_000 * REVISIONS_PER_MS;

/// The number of batches that are written concurrently.
const CONCURRENT_BATCHES: usize = 8;

/// Whether a key holds the state of a mirror or a restore, which has no meaning in another cluster.
pub fn is_internal_key(name: &str) -> bool {
    name.starts_with(MIRROR_KEYS) || name.starts_with(RESTORE_KEYS)
}

/// Writes a backup's keys. Keys that belong to a session, such as locks, are omitted because
/// sessions do not outlive their cluster. Also omits the marks of unfinished restores, and mirror
/// state, since a mirror cannot resume on restored topics.
pub(crate) async fn write(
    storage: &ObjectStorage,
    id: &str,
    store: KeyList,
    key: Option<&MetadataKey>,
) -> Result<Option<StoredKeys>, BackupError> {
    let KeyList { mut keys, revision, .. } = store;
    if revision == Revision(0) {
        return Ok(None);
    }
    keys.retain(|info| info.session.is_none() && !is_internal_key(&info.key));
    let file = StoredFile::write(storage, names::backup_file(id, names::KEYS), &keys, key).await?;
    Ok(Some(StoredKeys { revision, count: keys.len(), file }))
}

/// Restores the keys that the cluster lacks, unless it has had them before.
pub(crate) async fn restore(
    controllers: &Controllers,
    storage: &ObjectStorage,
    manifest: &Manifest,
    options: &RestoreOptions,
    history: &RestoreHistory,
    restored: &mut RestoredBackup,
) -> Result<(), BackupError> {
    if manifest.keys.is_none() && (manifest.partial || manifest.metadata.is_none()) {
        return Ok(());
    }
    // The lost cluster may have issued its first fencing token after the backup.
    let revision = manifest.keys.as_ref().map_or(Revision(0), |keys| keys.revision);
    let metadata = &controllers.metadata;
    let age_ms = options.now_ms.saturating_sub(manifest.created_ms);
    metadata.call(&api::kv::raise_revision(unused_revision(revision, age_ms))).await?;
    let Some(StoredKeys { file, .. }) = &manifest.keys else { return Ok(()) };
    if file.encrypted && options.key.is_none() {
        let advice = "run the command again with --resume and --key-file";
        restored.failures.push(format!("the keys of `dmq kv` are encrypted; {advice}"));
        return Ok(());
    }
    if history.skips(BackupPart::Keys) {
        return Ok(());
    }
    let mut keys: Vec<KeyInfo> = file.read(storage, options.key.as_ref()).await?;
    // The time of the last write is unknown, so the remaining keys get their full TTL again.
    keys.retain(|info| info.ttl_ms.is_none_or(|ttl_ms| ttl_ms > age_ms));
    let existing = metadata.call(&api::kv::snapshot()).await?.keys;
    let existing: BTreeSet<String> = existing.into_iter().map(|info| info.key).collect();
    let count = keys.len();
    keys.retain(|info| !existing.contains(&info.key));
    if keys.len() < count {
        let kept = count - keys.len();
        restored
            .skipped_metadata
            .push(format!("keys of `dmq kv` that already exist and were not overwritten: {kept}"));
    }
    restored.keys = keys.len();
    let invalid =
        |error: serde_json::Error| BackupError::File { file: file.name.clone(), reason: error.to_string() };
    let writes = stream::iter(batches_by_owner(keys).map_err(invalid)?)
        .map(async |(owner, batch)| metadata.call(&api::kv::restore(owner, &batch)).await.map(drop));
    writes.buffer_unordered(CONCURRENT_BATCHES).try_collect::<()>().await?;
    history.add(controllers, BackupPart::Keys).await
}

/// Returns a revision that the lost cluster cannot have reached since its backup. Revisions must
/// not be reused, because other systems remember them as fencing tokens.
fn unused_revision(in_backup: Revision, age_ms: u64) -> Revision {
    let possible = age_ms.saturating_mul(REVISIONS_PER_MS).saturating_add(REVISION_MARGIN);
    Revision(in_backup.0.saturating_add(possible))
}

/// Builds the requests that return the keys to the shares of their owners. The keys of several
/// users would not fit into the share of the user who restores them.
fn batches_by_owner(keys: Vec<KeyInfo>) -> Result<Vec<(Owner, BatchRequest)>, serde_json::Error> {
    let mut by_owner: BTreeMap<Owner, Vec<KeyInfo>> = BTreeMap::new();
    for mut info in keys {
        by_owner.entry(info.owner.take().unwrap_or_default()).or_default().push(info);
    }
    let mut all = Vec::new();
    for (owner, keys) in by_owner {
        all.extend(batches(keys)?.into_iter().map(|batch| (owner.clone(), batch)));
    }
    Ok(all)
}

/// Builds the requests that create the keys. A request fails if a client has created one of its
/// keys in the meantime.
fn batches(keys: Vec<KeyInfo>) -> Result<Vec<BatchRequest>, serde_json::Error> {
    let mut batches = Vec::new();
    let mut batch = BatchRequest::default();
    let mut batch_bytes = 0;
    for KeyInfo { key, value, ttl_ms, .. } in keys {
        let bytes = 2 * key.len() + value.get().len();
        if batch.operations.len() == BATCH_OPERATIONS_MAX / 2 || batch_bytes + bytes > BATCH_BYTES_MAX {
            batches.push(std::mem::take(&mut batch));
            batch_bytes = 0;
        }
        batch_bytes += bytes;
        batch.conditions.push(BatchCondition { key: key.clone(), revision: Some(Revision(0)), value: None });
        let value = to_raw_value(&value)?;
        batch.operations.push(BatchOperation::Put(PutOperation { key, value, session: None, ttl_ms }));
    }
    batches.extend((!batch.operations.is_empty()).then_some(batch));
    Ok(batches)
}

#[cfg(test)]
mod tests {
    use metadata_core::kv::{JsonText, KvBatch, KvCommand};

    use super::*;

    #[test]
    fn batches_stay_within_the_limits_of_the_store() {
        let key = |number: usize| KeyInfo {
            key: number.to_string(),
            value: JsonText::new(&format!("\"{}\"", "a".repeat(if number < 20 { 60_000 } else { 1 })))
                .unwrap(),
            revision: Revision(1),
            created_revision: Revision(1),
            session: None,
            ttl_ms: None,
            owner: (number >= 150).then(|| "User:alice".parse().unwrap()),
            stale_ms: None,
        };
        let batches = batches_by_owner((0..200).map(key).collect()).unwrap();
        let keys_of = |owner: &str| {
            let own = batches.iter().filter(|(it, _)| it.to_string() == owner);
            own.map(|(_, batch)| batch.operations.len()).sum::<usize>()
        };
        assert_eq!((keys_of("Cluster"), keys_of("User:alice")), (150, 50));
        for (_, batch) in batches {
            KvCommand::Batch(KvBatch::try_from(batch).unwrap()).check().unwrap();
        }
    }
}
