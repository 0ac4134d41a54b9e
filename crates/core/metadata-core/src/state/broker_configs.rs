//! Cluster-wide and per-broker settings.

use std::{collections::BTreeMap, sync::Arc};

use common::BrokerId;
use settings::{Configs, SettingKey, SettingValue, broker_config::CORDONED_LOG_DIRS};

use crate::digest::Digest;

/// Cluster-wide and per-broker settings. Clones share their data until one of them changes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BrokerConfigs {
    cluster_wide: Arc<Configs>,
    /// Brokers without settings have no entry.
    by_broker: Arc<BTreeMap<BrokerId, Configs>>,
}

impl BrokerConfigs {
    pub fn cluster_wide(&self) -> &Configs {
        &self.cluster_wide
    }

    /// Returns the cluster-wide value of a setting, or its default.
    pub fn cluster_value<T: SettingValue>(&self, key: SettingKey<T>) -> T {
        key.read(self.cluster_wide().get(key.name()).map(String::as_str))
    }

    /// The settings of one broker, if it has any.
    pub fn broker(&self, id: BrokerId) -> Option<&Configs> {
        self.by_broker.get(&id)
    }

    /// Whether a broker must not get new replicas (KIP-1066).
    pub fn is_cordoned(&self, id: BrokerId) -> bool {
        let directories = self.broker(id).and_then(|configs| configs.get(CORDONED_LOG_DIRS.name()));
        directories.is_some_and(|directories| !directories.trim().is_empty())
    }

    /// The brokers with their own settings.
    pub fn brokers(&self) -> impl Iterator<Item = (BrokerId, &Configs)> {
        self.by_broker.iter().map(|(id, configs)| (*id, configs))
    }

    /// Whether there are neither cluster-wide nor per-broker settings.
    pub fn is_empty(&self) -> bool {
        self.cluster_wide.is_empty() && self.by_broker.is_empty()
    }

    /// The number of brokers with their own settings. The cluster-wide settings count as one more.
    pub(crate) fn len(&self) -> usize {
        usize::from(!self.cluster_wide.is_empty()) + self.by_broker.len()
    }

    /// The settings of one broker, or the cluster-wide settings for `None`. Empty if none are set.
    pub(crate) fn get(&self, id: Option<BrokerId>) -> Configs {
        match id {
            None => Configs::clone(&self.cluster_wide),
            Some(id) => self.broker(id).cloned().unwrap_or_default(),
        }
    }

    /// Replaces the settings and returns the previous ones.
    pub(crate) fn set(&mut self, id: Option<BrokerId>, configs: Configs) -> Configs {
        let Some(id) = id else { return std::mem::replace(Arc::make_mut(&mut self.cluster_wide), configs) };
        let by_broker = Arc::make_mut(&mut self.by_broker);
        let before = if configs.is_empty() { by_broker.remove(&id) } else { by_broker.insert(id, configs) };
        before.unwrap_or_default()
    }

    pub(crate) fn remove(&mut self, id: BrokerId) {
        if self.by_broker.contains_key(&id) {
            Arc::make_mut(&mut self.by_broker).remove(&id);
        }
    }

    /// The digest of all settings. There are few enough of them to compute it on each call.
    pub(crate) fn digest(&self) -> u64 {
        let add = |hash: Digest, configs: &Configs| {
            let hash = hash.word(configs.len() as u64);
            configs
                .iter()
                .fold(hash, |hash, (name, value)| hash.bytes(name.as_bytes()).bytes(value.as_bytes()))
        };
        let all = add(Digest::new(7), &self.cluster_wide);
        self.by_broker.iter().fold(all, |hash, (id, configs)| add(hash.int(id.0), configs)).finish()
    }
}
