//! The manifest of a partition: the list of its log objects.
//!
//! ```text
//!   8 hexadecimal digits, newline    the CRC-32C of the rest
//!   JSON                             see TierManifest
//! ```

use std::collections::BTreeSet;

use bytes::Bytes;
use common::{LeaderEpoch, Offset, TierPointer};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The format version that this build writes.
const FORMAT: u16 = 1;

/// The size of the checksum and the newline.
const HEAD_BYTES: usize = 9;

/// The log objects of a partition. Each one begins where the previous one ends.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TierManifest {
    format: u16,
    /// The id in the manifest's name. It reveals a manifest that was put in the place of another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    id: Option<Uuid>,
    /// The first offset that was not deleted, unless the first object begins there. Only a recovery
    /// reads it, because the pointer has it too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) start: Option<Offset>,
    /// Set in the first manifest of a tier until a broker has seen it published.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) provisional: bool,
    /// The objects that the tier had before it was emptied. Only a manifest without objects has
    /// them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) deleted: BTreeSet<Uuid>,
    pub(crate) objects: Vec<TierObject>,
}

/// A log object with consecutive records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TierObject {
    /// Distinguishes different attempts to write the same object.
    pub id: Uuid,
    /// The leader epoch in which the object was written.
    pub leader_epoch: LeaderEpoch,
    /// The end of the previous object. The first record can have a higher offset.
    pub start: Offset,
    /// The offset after the last record.
    pub end: Offset,
    pub last_epoch: LeaderEpoch,
    /// The size of all batches.
    pub data_bytes: u64,
    pub bytes: u64,
    /// The largest timestamp of all records, in ms since 1970. For a record without one,
    /// `written_ms` counts.
    pub max_timestamp_ms: i64,
    /// The time when the object was written, in ms since 1970.
    pub written_ms: i64,
    /// The CRC-32C of the footer, which has the checksums of all batches. Without it, only the size
    /// and the offsets identify the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub footer_crc32c: Option<u32>,
}

impl TierObject {
    /// The time from which the object's age is measured. As for local segments, a missing or future
    /// timestamp is ignored. It can exceed `written_ms` if the broker's clock was behind.
    fn newest_ms(&self, now_ms: i64) -> i64 {
        let is_plausible = (1..=now_ms).contains(&self.max_timestamp_ms);
        if is_plausible { self.max_timestamp_ms } else { self.written_ms }
    }
}

/// The retention limits for a whole partition, local and copied records combined.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TierRetention {
    /// The maximum age in ms (`retention.ms`). `None` keeps records forever.
    pub max_age_ms: Option<i64>,
    /// The maximum size in bytes (`retention.bytes`). `None` means no limit.
    pub max_bytes: Option<u64>,
    /// The size of the records that are only on local disks.
    pub local_bytes: u64,
}

impl TierManifest {
    /// Creates a manifest that lists these objects.
    pub const fn new(objects: Vec<TierObject>) -> Self {
        Self { format: FORMAT, id: None, start: None, provisional: false, deleted: BTreeSet::new(), objects }
    }

    pub(crate) fn with_pointer(self, pointer: &TierPointer) -> Self {
        let is_trimmed = self.objects.first().is_none_or(|first| first.start < pointer.start);
        Self { id: Some(pointer.manifest), start: is_trimmed.then_some(pointer.start), ..self }
    }

    /// Returns the first offset that was not deleted.
    pub(crate) fn first_offset(&self) -> Offset {
        self.start.or_else(|| self.objects.first().map(|first| first.start)).unwrap_or_default()
    }

    /// Like [`parse`](Self::parse), but also refuses a manifest with another id.
    pub(crate) fn parse_with_id(bytes: &[u8], id: Uuid) -> Result<Self, String> {
        let manifest = Self::parse(bytes)?;
        match manifest.id {
            Some(found) if found != id => Err(format!("it has the content of manifest {}", found.simple())),
            _ => Ok(manifest),
        }
    }

    /// Returns the manifest as bytes with a checksum.
    pub fn encode(&self) -> Bytes {
        // Plain structs with string keys can be serialized as JSON.
        let json = serde_json::to_vec(self).unwrap_or_default();
        [head(&json).into_bytes(), json].concat().into()
    }

    /// Parses a manifest.
    ///
    /// # Errors
    /// Returns an error message if the manifest is invalid or was written by a newer release.
    pub fn parse(bytes: &[u8]) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct Version {
            format: u16,
        }
        let (found, json) = bytes.split_at_checked(HEAD_BYTES).ok_or("it is too short")?;
        if found != head(json).as_bytes() {
            return Err("its checksum is wrong".to_owned());
        }
        let version: Version = serde_json::from_slice(json).map_err(|error| error.to_string())?;
        if version.format > FORMAT {
            return Err(format!("it has format {}; this version reads up to {FORMAT}", version.format));
        }
        let manifest: Self = serde_json::from_slice(json).map_err(|error| error.to_string())?;
        let objects = &manifest.objects;
        let is_continuous =
            objects.iter().zip(objects.iter().skip(1)).all(|(one, next)| one.end == next.start);
        let is_valid = |object: &TierObject| object.start < object.end && object.data_bytes < object.bytes;
        if !is_continuous || !objects.iter().all(is_valid) {
            return Err("its objects are invalid or not contiguous".to_owned());
        }
        Ok(manifest)
    }

    /// Returns the object that contains `offset`.
    pub fn object_at(&self, offset: Offset) -> Option<&TierObject> {
        let index = self.objects.partition_point(|object| object.end <= offset);
        self.objects.get(index).filter(|object| object.start <= offset)
    }

    /// Returns the end offset of the last object that exceeds the retention limits, if any does.
    pub fn expired_end(&self, retention: &TierRetention, now_ms: i64) -> Option<Offset> {
        let copied = self.objects.iter().map(|object| object.data_bytes);
        let mut left = copied.fold(retention.local_bytes, u64::saturating_add);
        let is_expired = |object: &&TierObject| {
            left = left.saturating_sub(object.data_bytes);
            let age_ms = now_ms.saturating_sub(object.newest_ms(now_ms));
            retention.max_age_ms.is_some_and(|max_age_ms| age_ms > max_age_ms)
                || retention.max_bytes.is_some_and(|max_bytes| left >= max_bytes)
        };
        self.objects.iter().take_while(is_expired).last().map(|object| object.end)
    }
}

fn head(json: &[u8]) -> String {
    format!("{:08x}\n", crc32c::crc32c(json))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An object with 10 records and 100 bytes, from the day `day`.
    fn object(start: i64, day: i64) -> TierObject {
        TierObject {
            id: Uuid::from_u128(start.unsigned_abs().into()),
            leader_epoch: LeaderEpoch(1),
            start: Offset(start),
            end: Offset(start + 10),
            last_epoch: LeaderEpoch(1),
            data_bytes: 100,
            bytes: 150,
            max_timestamp_ms: day * 1_000,
            written_ms: 9_000,
            footer_crc32c: None,
        }
    }

    fn manifest() -> TierManifest {
        TierManifest::new(vec![object(0, 1), object(10, 2), object(20, 3)])
    }

    #[test]
    fn changed_and_newer_manifests_are_refused() {
        let bytes = manifest().encode();
        assert_eq!(TierManifest::parse(&bytes), Ok(manifest()));
        for position in 0..bytes.len() {
            let mut damaged = bytes.to_vec();
            damaged[position] ^= 1;
            assert!(TierManifest::parse(&damaged).is_err(), "byte {position}");
            assert!(TierManifest::parse(&bytes[..position]).is_err(), "{position} bytes");
        }
        let newer = TierManifest { format: 2, ..manifest() }.encode();
        assert_eq!(TierManifest::parse(&newer).unwrap_err(), "it has format 2; this version reads up to 1");
        let gap = TierManifest::new(vec![object(0, 1), object(20, 1)]).encode();
        assert!(TierManifest::parse(&gap).is_err());
    }

    #[test]
    fn objects_are_found_by_offset() {
        let found = |offset| manifest().object_at(Offset(offset)).map(|object| object.start.0);
        assert_eq!([found(0), found(9), found(10), found(29)], [Some(0), Some(0), Some(10), Some(20)]);
        assert_eq!([found(30), found(-1)], [None, None]);
    }

    #[test]
    fn the_oldest_objects_expire_by_age_and_size() {
        let expired = |max_age_ms, max_bytes, local_bytes| {
            let retention = TierRetention { max_age_ms, max_bytes, local_bytes };
            manifest().expired_end(&retention, 5_000).map(|end| end.0)
        };
        assert_eq!(expired(None, None, 1_000), None);
        assert_eq!([expired(Some(4_000), None, 0), expired(Some(2_500), None, 0)], [None, Some(20)]);
        assert_eq!([expired(None, Some(300), 0), expired(None, Some(200), 0)], [None, Some(10)]);
        assert_eq!([expired(None, Some(300), 200), expired(None, Some(0), 0)], [Some(20), Some(30)]);
    }

    #[test]
    fn a_wrong_time_of_the_upload_expires_no_records() {
        let manifest = TierManifest::new(vec![TierObject { written_ms: 1_000, ..object(0, 5) }]);
        let retention = TierRetention { max_age_ms: Some(1_000), max_bytes: None, local_bytes: 0 };
        assert_eq!(manifest.expired_end(&retention, 5_500), None);
        assert_eq!(manifest.expired_end(&retention, 6_001), Some(Offset(10)));
    }

    #[test]
    fn timestamps_in_the_future_do_not_keep_objects_forever() {
        let future = TierObject { max_timestamp_ms: i64::MAX, ..object(0, 1) };
        let none = TierObject { max_timestamp_ms: -1, ..object(0, 1) };
        let retention = TierRetention { max_age_ms: Some(1_000), max_bytes: None, local_bytes: 0 };
        for object in [future, none] {
            let manifest = TierManifest::new(vec![object]);
            assert_eq!(manifest.expired_end(&retention, 9_500), None);
            assert_eq!(manifest.expired_end(&retention, 10_001), Some(Offset(10)));
        }
    }
}
