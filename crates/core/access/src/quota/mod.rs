//! Quotas of users, client ids and addresses, as in Kafka.

mod bucket;
mod buckets;
mod entity;
mod limits;
mod quotas;

pub use bucket::{Rate, TokenBucket};
pub use buckets::QuotaBuckets;
pub use entity::{InvalidQuotaEntity, QuotaEntity, QuotaFilter, QuotaTarget, TargetFilter};
pub use limits::{InvalidQuota, QuotaKey, QuotaLimits, QuotaValue};
pub use quotas::{EffectiveQuota, QuotaBucket, Quotas};
