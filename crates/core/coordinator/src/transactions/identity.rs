//! The identity of a transactional producer.

use std::fmt;

use super::TransactionError;
use crate::ProducerId;

/// The producer id and epoch of a transactional producer. A higher epoch fences the lower ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProducerIdentity {
    pub id: ProducerId,
    pub epoch: i16,
}

impl ProducerIdentity {
    /// Converts the fields of a request or record, in which -1 means "no identity".
    ///
    /// # Errors
    /// Returns [`TransactionError::InvalidRequest`] if only one of the two fields is set.
    pub fn parse(producer_id: i64, producer_epoch: i16) -> Result<Option<Self>, TransactionError> {
        match (producer_id, producer_epoch) {
            (-1, -1) => Ok(None),
            (0.., 0..) => Ok(Some(Self { id: ProducerId(producer_id), epoch: producer_epoch })),
            _ => Err(TransactionError::InvalidRequest {
                reason: "producer id and epoch must both be valid, or both be -1",
            }),
        }
    }

    /// The identity with the next epoch.
    pub(super) fn raised(self) -> Self {
        Self { id: self.id, epoch: self.epoch.saturating_add(1) }
    }
}

impl fmt::Display for ProducerIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.id, self.epoch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_and_epoch_are_both_given_or_both_missing() {
        let identity = ProducerIdentity { id: ProducerId(7), epoch: 0 };
        assert_eq!(ProducerIdentity::parse(7, 0), Ok(Some(identity)));
        assert_eq!(ProducerIdentity::parse(-1, -1), Ok(None));
        assert!(ProducerIdentity::parse(7, -1).is_err() && ProducerIdentity::parse(-1, 0).is_err());
    }
}
