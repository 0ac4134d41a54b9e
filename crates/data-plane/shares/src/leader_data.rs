//! [`LeaderData`]: what the leaders of a share partition pass on to each other in its stored state.

use std::sync::Arc;

use access::WorkOwner;
use hmac::{Hmac, KeyInit, Mac as _};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use share::OffsetRange;
use uuid::Uuid;

/// The part of a stored state that only the leaders of the partition write.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LeaderData {
    /// The secret that signs leases. Each group, partition and state epoch has its own.
    lease_key: Uuid,
    /// The reader who has caused the dead letters. `None` for a node, and until the first delivery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reader: Option<Arc<WorkOwner>>,
    /// Whether a redrive has finished records. The state must then outlive its group.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_redrive_marks: bool,
    /// Whether the next leader knows the key.
    #[serde(skip)]
    pub(crate) is_stored: bool,
}

impl LeaderData {
    /// Reads the stored data. A state without any gets a new key.
    pub(crate) fn load(stored: &[u8]) -> Self {
        match serde_json::from_slice(stored) {
            Ok(data) => Self { is_stored: true, ..data },
            Err(_) => {
                Self { lease_key: Uuid::new_v4(), reader: None, has_redrive_marks: false, is_stored: false }
            }
        }
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        // Serializing this type cannot fail.
        serde_json::to_vec(self).unwrap_or_default()
    }

    /// Returns the proof that a lease contains these records: 128 bits of an HMAC-SHA-256.
    pub(crate) fn sign(&self, lease: Uuid, ranges: &[OffsetRange]) -> u128 {
        let mut key = [0; 64];
        key.iter_mut().zip(self.lease_key.as_bytes()).for_each(|(padded, byte)| *padded = *byte);
        let mut mac = <Hmac<Sha256> as KeyInit>::new(&key.into());
        mac.update(lease.as_bytes());
        for OffsetRange { first, last } in ranges {
            mac.update(&first.0.to_be_bytes());
            mac.update(&last.0.to_be_bytes());
        }
        mac.finalize().into_bytes().iter().take(16).fold(0, |tag, byte| (tag << 8) | u128::from(*byte))
    }
}

#[cfg(test)]
mod tests {
    use common::Offset;

    use super::*;

    #[test]
    fn a_signature_covers_the_lease_and_its_records_and_survives_a_failover() {
        let range = |first, last| [OffsetRange { first: Offset(first), last: Offset(last) }];
        let data = LeaderData::load(&[]);
        let lease = Uuid::from_u128(1);
        let signature = data.sign(lease, &range(0, 4));
        let loaded = LeaderData::load(&data.to_bytes());
        assert!(loaded.is_stored && !data.is_stored);
        assert_eq!(loaded.sign(lease, &range(0, 4)), signature);
        assert_ne!(data.sign(lease, &range(0, 5)), signature);
        assert_ne!(data.sign(Uuid::from_u128(2), &range(0, 4)), signature);
        assert_ne!(LeaderData::load(&[]).sign(lease, &range(0, 4)), signature);
    }
}
