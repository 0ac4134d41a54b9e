//! Checks that an address leads to the store with this cluster's objects. Nothing here uses the
//! cache, because a mount can disappear at any time.

use std::ops::Range;

use common::{Offset, QuorumId, TierPointer};
use object_storage::StorageError;

use crate::{TierError, TierPartition, TierReader, names::store_identity, parse_footer};

/// The metadata by which a cluster recognizes its store.
#[derive(Debug, Clone)]
pub struct StoreIdentity {
    /// The id of the cluster's quorum. Clusters that share a store can have the same name.
    pub quorum_id: QuorumId,
    /// Some of the cluster's pointers that have objects. Empty only if there are none.
    pub published: Vec<(TierPartition, TierPointer)>,
}

impl StoreIdentity {
    /// Reads the identity of the store. A missing one is written if the cluster has no objects yet,
    /// or if this store has one of its manifests.
    ///
    /// # Errors
    /// Returns [`TierError::WrongStore`], or the error of the store.
    pub async fn confirm(&self, reader: &TierReader) -> Result<(), TierError> {
        let name = store_identity(self.quorum_id);
        match reader.storage().get(&name).await {
            Err(StorageError::NotFound { .. }) => {}
            result => return Ok(result.map(drop)?),
        }
        if !self.published.is_empty() && !self.finds_manifest(reader).await? {
            return Err(TierError::WrongStore(name));
        }
        Ok(reader.storage().put(&name, self.quorum_id.to_string().into()).await?)
    }

    async fn finds_manifest(&self, reader: &TierReader) -> Result<bool, TierError> {
        for (partition, pointer) in &self.published {
            match reader.download_manifest(*partition, pointer).await {
                Err(error) if error.is_loss() => {}
                result => return result.map(|_| true),
            }
        }
        Ok(false)
    }
}

impl TierReader {
    /// Checks that the store has the manifest of `pointer`, and the footers of the objects with
    /// these offsets. The identity alone proves too little: an old copy of the store has it, too.
    /// The pointer must be a published one.
    pub async fn confirm_objects(
        &self,
        partition: TierPartition,
        pointer: &TierPointer,
        offsets: Range<Offset>,
    ) -> Result<(), TierError> {
        let (manifest, _) = self.download_manifest(partition, pointer).await?;
        for object in &manifest.objects {
            if object.start.max(offsets.start).max(pointer.start) < object.end.min(offsets.end) {
                let name = partition.log_object(object);
                let footer = self.storage().get_range(&name, object.data_bytes..object.bytes).await;
                let parsed = footer.map_err(TierError::from).and_then(|it| parse_footer(&name, object, &it));
                parsed.map_err(|error| match error {
                    cause if cause.is_loss() => {
                        TierError::LostObject { end: object.end, cause: Box::new(cause) }
                    }
                    error => error,
                })?;
            }
        }
        if offsets.is_empty() {
            return Ok(());
        }
        self.mark_published(partition, pointer, &manifest).await
    }
}
