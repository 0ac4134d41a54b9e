//! Verifies a backup.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, stream};
use http_api::kv::KeyInfo;
use object_storage::ObjectStorage;

use crate::{
    BackupError, BackupTask, MetadataKey,
    feature::Features,
    group_offsets::GroupOffset,
    manifest::{Manifest, ObjectRef, StoredFile},
    names::{BACKUPS, OBJECTS},
};

/// The number of objects that are read concurrently. Each can be up to 64 MiB.
const CONCURRENT_READS: usize = 2;

/// The result of a verification.
#[derive(Debug, Default)]
pub struct VerifiedBackup {
    pub objects: usize,
    /// Their total size, in bytes.
    pub bytes: u64,
    /// Descriptions of missing and damaged objects.
    pub damage: Vec<String>,
}

/// Reads all of a backup's objects and checks each batch. If `quick` is set, checks only the object
/// sizes and the key. Encrypted metadata is decrypted only if a key is given.
///
/// # Errors
/// Returns [`BackupError`] if the storage does not respond, or if the key is wrong. Damage is part
/// of the result.
pub fn verify<'a>(
    features: Features<'a>,
    storage: &'a ObjectStorage,
    manifest: &'a Manifest,
    key: Option<&'a MetadataKey>,
    quick: bool,
) -> BackupTask<'a, VerifiedBackup> {
    Box::pin(async move {
        let objects: BTreeMap<&str, &ObjectRef> =
            manifest.objects().map(|it| (it.name.as_str(), it)).collect();
        let files = manifest.files().map(|file| file.bytes);
        let mut verified = VerifiedBackup {
            objects: objects.len() + manifest.files().count(),
            bytes: objects.values().map(|object| object.bytes).chain(files).fold(0, u64::saturating_add),
            damage: Vec::new(),
        };
        if quick {
            verified.damage = compare_sizes(storage, manifest).await?;
            if key.is_some() && verified.damage.is_empty() {
                verified.damage.extend(damage_of_encrypted(check_metadata(storage, manifest, key).await)?);
            }
            return Ok(verified);
        }
        let checks = stream::iter(objects.into_values())
            .map(async |object| object.read_batches(storage).await.map(drop));
        let mut checks = checks.buffer_unordered(CONCURRENT_READS);
        while let Some(checked) = checks.next().await {
            verified.damage.extend(damage_of(checked)?);
        }
        if verified.damage.is_empty() {
            for feature in features {
                verified.damage.extend(damage_of(feature.verify(storage, manifest).await)?);
            }
        }
        verified.damage.extend(damage_of_encrypted(check_metadata(storage, manifest, key).await)?);
        verified
            .damage
            .extend(damage_of(manifest.groups.read::<GroupOffset>(storage, None).await.map(drop))?);
        verified.damage.extend(damage_of_encrypted(check_keys(storage, manifest, key).await)?);
        verified.damage.sort();
        // A feature can report the same damaged file.
        verified.damage.dedup();
        Ok(verified)
    })
}

async fn check_metadata(
    storage: &ObjectStorage,
    manifest: &Manifest,
    key: Option<&MetadataKey>,
) -> Result<(), BackupError> {
    match &manifest.metadata {
        Some(file) if file.encrypted && key.is_none() => file.read_bytes(storage).await.map(drop),
        _ => manifest.metadata(storage, key).await.map(drop),
    }
}

async fn check_keys(
    storage: &ObjectStorage,
    manifest: &Manifest,
    key: Option<&MetadataKey>,
) -> Result<(), BackupError> {
    match manifest.keys.as_ref().map(|keys| &keys.file) {
        Some(file) if file.encrypted && key.is_none() => file.read_bytes(storage).await.map(drop),
        Some(file) => file.read::<KeyInfo>(storage, key).await.map(drop),
        None => Ok(()),
    }
}

/// Separates damage from errors that prevent the verification.
fn damage_of(checked: Result<(), BackupError>) -> Result<Option<String>, BackupError> {
    match checked {
        Ok(()) => Ok(None),
        Err(BackupError::Storage(error)) if error.is_temporary() => Err(error.into()),
        Err(error) => Ok(Some(error.to_string())),
    }
}

/// A file with a valid checksum that the key cannot decrypt is not damaged.
fn damage_of_encrypted(checked: Result<(), BackupError>) -> Result<Option<String>, BackupError> {
    match checked {
        Err(wrong_key @ BackupError::Request(_)) => Err(wrong_key),
        checked => damage_of(checked),
    }
}

async fn compare_sizes(storage: &ObjectStorage, manifest: &Manifest) -> Result<Vec<String>, BackupError> {
    let mut listed = storage.list(OBJECTS).await?;
    listed.extend(storage.list(BACKUPS).await?);
    let sizes: BTreeMap<&str, u64> =
        listed.iter().map(|object| (object.name.as_str(), object.bytes)).collect();
    let objects = manifest.objects().map(|object| (object.name.as_str(), object.bytes));
    let files = manifest.files().map(|StoredFile { name, bytes, .. }| (name.as_str(), *bytes));
    let expected: BTreeSet<(&str, u64)> = objects.chain(files).collect();
    let damage = expected.into_iter().filter_map(|(name, bytes)| match sizes.get(name) {
        Some(found) if *found == bytes => None,
        Some(found) => Some(format!("object `{name}` has {found} bytes instead of {bytes}")),
        None => Some(format!("object `{name}` does not exist")),
    });
    Ok(damage.collect())
}
