//! The limits of an entity.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use thiserror::Error;
use utoipa::ToSchema;

use super::QuotaEntity;

/// The quantity that a quota limits, named as in Kafka.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum QuotaKey {
    /// Bytes produced per second, per broker.
    ProducerByteRate,
    /// Bytes fetched per second, per broker.
    ConsumerByteRate,
    /// Request processing time per broker, as a percentage of one thread.
    RequestPercentage,
    /// Partitions created or deleted per second, per node.
    ControllerMutationRate,
    /// New connections per second, per broker. Applies only to addresses.
    ConnectionCreationRate,
}

impl QuotaKey {
    pub const VALUES: [Self; 5] = [
        Self::ProducerByteRate,
        Self::ConsumerByteRate,
        Self::RequestPercentage,
        Self::ControllerMutationRate,
        Self::ConnectionCreationRate,
    ];

    /// Kafka's name for the key.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ProducerByteRate => "producer_byte_rate",
            Self::ConsumerByteRate => "consumer_byte_rate",
            Self::RequestPercentage => "request_percentage",
            Self::ControllerMutationRate => "controller_mutation_rate",
            Self::ConnectionCreationRate => "connection_creation_rate",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        Self::VALUES.into_iter().find(|key| key.name() == name)
    }

    /// Whether the key applies to addresses rather than to users and client ids.
    fn is_for_addresses(self) -> bool {
        self == Self::ConnectionCreationRate
    }
}

/// The limits of one entity.
pub type QuotaLimits = BTreeMap<QuotaKey, QuotaValue>;

/// A positive limit with up to three decimal places. It is stored as an integer so that all nodes
/// have exactly the same value.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, ToSchema)]
#[schema(value_type = f64, example = 1_048_576)]
pub struct QuotaValue(u64);

/// The maximum value. Multiplied by 1,000, it is still exactly representable as an `f64`.
const VALUE_MAX: u64 = 1_000_000_000_000;

/// The reason why a quota is not valid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidQuota {
    /// The value is out of range.
    #[error("the quota is {value}; it must be between 0.001 and {VALUE_MAX}")]
    Value { value: String },
    #[error("`{}` does not apply to this entity; only `connection_creation_rate` applies to addresses", key.name())]
    Key { key: QuotaKey },
}

impl QuotaValue {
    /// Rounds a value to three decimal places.
    ///
    /// # Errors
    /// Returns an error unless the value is positive and at most 10^12.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        clippy::cast_precision_loss,
        reason = "the range was checked"
    )]
    pub fn new(value: f64) -> Result<Self, InvalidQuota> {
        let thousandths = (value * 1_000.0).round();
        if (1.0..=VALUE_MAX as f64 * 1_000.0).contains(&thousandths) {
            return Ok(Self(thousandths as u64));
        }
        Err(InvalidQuota::Value { value: value.to_string() })
    }

    #[expect(clippy::cast_precision_loss, reason = "the maximum is an exact f64")]
    pub fn get(self) -> f64 {
        self.0 as f64 / 1_000.0
    }

    /// The value times 1,000.
    pub fn thousandths(self) -> u64 {
        self.0
    }
}

impl fmt::Debug for QuotaValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.get().fmt(f)
    }
}

impl Serialize for QuotaValue {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.0.is_multiple_of(1_000) {
            return serializer.serialize_u64(self.0 / 1_000);
        }
        serializer.serialize_f64(self.get())
    }
}

impl<'de> Deserialize<'de> for QuotaValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        f64::deserialize(deserializer).and_then(|value| Self::new(value).map_err(D::Error::custom))
    }
}

impl QuotaEntity {
    /// Checks that the keys apply to the entity.
    ///
    /// # Errors
    /// Returns the first key that does not.
    pub fn check_keys(&self, keys: impl IntoIterator<Item = QuotaKey>) -> Result<(), InvalidQuota> {
        let is_wrong = |key: &QuotaKey| key.is_for_addresses() != self.ip.is_some();
        keys.into_iter().find(is_wrong).map_or(Ok(()), |key| Err(InvalidQuota::Key { key }))
    }
}
