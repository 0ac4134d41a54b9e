//! All quotas, and the lookup of the one that applies to a client.

use common::CowMap;

use super::{QuotaEntity, QuotaKey, QuotaLimits, QuotaTarget, QuotaValue};
use crate::{digest::digest, limits::QUOTA_TARGET_BYTES_MAX};

/// The maximum size of a fetch response, expressed in seconds' worth of the quota, as in Kafka.
const FETCH_SECONDS: u64 = 10;

/// The quotas of a cluster. Clones share their data until one of them changes.
#[derive(Debug, Clone, Default)]
pub struct Quotas {
    /// Entities without limits have no entry.
    by_entity: CowMap<QuotaEntity, QuotaLimits>,
    /// The sum of the entries' digests.
    digest: u64,
}

/// The clients that share a limit on a broker. A field that is `None` matches any value.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QuotaBucket {
    pub user: Option<String>,
    pub client_id: Option<String>,
}

/// The limit that applies to a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EffectiveQuota {
    /// The limit.
    pub value: QuotaValue,
    /// The clients that share it.
    pub bucket: QuotaBucket,
}

impl Quotas {
    /// The number of entities with quotas.
    pub fn len(&self) -> usize {
        self.by_entity.len()
    }

    /// Whether no entity has quotas.
    pub fn is_empty(&self) -> bool {
        self.by_entity.is_empty()
    }

    /// The limits set on exactly this entity, without falling back to defaults.
    pub fn get(&self, entity: &QuotaEntity) -> Option<&QuotaLimits> {
        self.by_entity.get(entity)
    }

    /// All entities with their limits.
    pub fn iter(&self) -> impl Iterator<Item = (&QuotaEntity, &QuotaLimits)> {
        self.by_entity.iter()
    }

    /// Replaces the limits of an entity and returns the previous ones.
    pub fn set(&mut self, entity: &QuotaEntity, limits: QuotaLimits) -> QuotaLimits {
        let before = if limits.is_empty() {
            self.by_entity.remove(entity)
        } else {
            self.digest = self.digest.wrapping_add(digest(&(entity, &limits)));
            self.by_entity.insert(entity.clone(), limits)
        };
        let Some(before) = before else { return QuotaLimits::new() };
        self.digest = self.digest.wrapping_sub(digest(&(entity, &before)));
        before
    }

    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Whether the digest matches the quotas.
    pub fn indexes_hold(&self) -> bool {
        self.iter().fold(0_u64, |sum, entry| sum.wrapping_add(digest(&entry))) == self.digest
    }

    /// Returns a client's effective limit, taken from the most specific entity that sets `key`.
    ///
    /// The order is: user and client id, user and default client id, user, default user and client
    /// id, default user and default client id, default user, client id, default client id. Clients
    /// share a limit if they have the same values for the types that the entity contains: user,
    /// client id, or both.
    pub fn effective(&self, key: QuotaKey, user: &str, client_id: &str) -> Option<EffectiveQuota> {
        let client_id = shorten(client_id);
        let targets =
            |name: &str| [Some(QuotaTarget::Named(name.to_owned())), Some(QuotaTarget::Default), None];
        // This lookup runs for every request, so the names are moved into the entity instead of
        // being copied.
        let mut client_ids = targets(client_id);
        let mut entity = QuotaEntity::default();
        for user_target in targets(user) {
            entity.user = user_target;
            for target in &mut client_ids {
                std::mem::swap(&mut entity.client_id, target);
                if let Some(value) = self.by_entity.get(&entity).and_then(|limits| limits.get(&key)) {
                    let bucket = QuotaBucket {
                        user: entity.user.is_some().then(|| user.to_owned()),
                        client_id: entity.client_id.is_some().then(|| client_id.to_owned()),
                    };
                    return Some(EffectiveQuota { value: *value, bucket });
                }
                std::mem::swap(&mut entity.client_id, target);
            }
        }
        None
    }

    /// Returns the maximum fetch response size for this client, if it has a quota.
    pub fn fetch_bytes_max(&self, user: &str, client_id: &str) -> Option<u64> {
        let quota = self.effective(QuotaKey::ConsumerByteRate, user, client_id)?;
        Some(quota.value.thousandths().saturating_mul(FETCH_SECONDS) / 1_000)
    }

    /// Returns the maximum number of new connections per second from an address.
    pub fn connection_rate(&self, address: std::net::IpAddr) -> Option<QuotaValue> {
        let of = |target| {
            let entity = QuotaEntity { ip: Some(target), ..QuotaEntity::default() };
            self.by_entity.get(&entity)?.get(&QuotaKey::ConnectionCreationRate).copied()
        };
        of(QuotaTarget::Named(address.to_canonical().to_string())).or_else(|| of(QuotaTarget::Default))
    }
}

/// Truncates a client id to the maximum length of a name in a quota.
fn shorten(client_id: &str) -> &str {
    let longest = client_id.len().min(QUOTA_TARGET_BYTES_MAX);
    let end = (0..=longest).rev().find(|end| client_id.is_char_boundary(*end));
    client_id.get(..end.unwrap_or_default()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entity(user: Option<&str>, client_id: Option<&str>) -> QuotaEntity {
        let target = |text: Option<&str>| text.map(|text| QuotaTarget::from(text.to_owned()));
        QuotaEntity { user: target(user), client_id: target(client_id), ip: None }
    }

    /// Adds the quotas from the least to the most specific one. Each replaces the previous one.
    #[test]
    fn the_most_specific_quota_applies() {
        let default = Some("<default>");
        let mut quotas = Quotas::default();
        let key = QuotaKey::ProducerByteRate;
        assert_eq!(quotas.effective(key, "alice", "app"), None);
        let order = [
            (None, default, (None, Some("app"))),
            (None, Some("app"), (None, Some("app"))),
            (default, None, (Some("alice"), None)),
            (default, default, (Some("alice"), Some("app"))),
            (default, Some("app"), (Some("alice"), Some("app"))),
            (Some("alice"), None, (Some("alice"), None)),
            (Some("alice"), default, (Some("alice"), Some("app"))),
            (Some("alice"), Some("app"), (Some("alice"), Some("app"))),
        ];
        for (value, (user, client_id, bucket)) in (1_u32..).zip(order) {
            let value = QuotaValue::new(value.into()).unwrap();
            quotas.set(&entity(user, client_id), [(key, value)].into());
            // A quota for another user, client or key has no effect.
            quotas.set(&entity(Some("bob"), Some("other")), [(key, value)].into());
            let bucket =
                QuotaBucket { user: bucket.0.map(str::to_owned), client_id: bucket.1.map(str::to_owned) };
            assert_eq!(quotas.effective(key, "alice", "app"), Some(EffectiveQuota { value, bucket }));
            assert_eq!(quotas.effective(QuotaKey::ConsumerByteRate, "alice", "app"), None);
        }
        // A more specific entity without this key does not override the others.
        let other = [(QuotaKey::ConsumerByteRate, QuotaValue::new(1.0).unwrap())];
        quotas.set(&entity(Some("alice"), Some("app")), other.into());
        assert_eq!(quotas.effective(key, "alice", "app").unwrap().value.get(), 7.0);
    }

    #[test]
    fn a_fetch_returns_at_most_ten_seconds_of_the_quota() {
        let mut quotas = Quotas::default();
        let limit = [(QuotaKey::ConsumerByteRate, QuotaValue::new(1_500.5).unwrap())];
        quotas.set(&entity(None, Some("<default>")), limit.into());
        assert_eq!(quotas.fetch_bytes_max("alice", "a"), Some(15_005));
        assert_eq!(Quotas::default().fetch_bytes_max("alice", "a"), None);
    }

    #[test]
    fn long_client_ids_are_shortened() {
        let long = "ö".repeat(QUOTA_TARGET_BYTES_MAX);
        assert_eq!(shorten(&long).len(), QUOTA_TARGET_BYTES_MAX);
        assert_eq!(shorten(&format!("a{long}")).len(), QUOTA_TARGET_BYTES_MAX - 1);
        assert_eq!(shorten(""), "");
    }
}
