//! Compares the replicas of copied topics with the defaults of this cluster.

use kafka_client::Cluster;
use settings::{Configs, TopicConfig};

use crate::BackupError;

/// The replicas that this cluster can have, and those that it gives to new topics.
#[derive(Debug, Clone, Copy)]
pub struct ReplicaPolicy {
    brokers: usize,
    factor: usize,
    min_in_sync: usize,
}

impl ReplicaPolicy {
    /// Reads the defaults of a cluster that has this number of brokers.
    ///
    /// # Errors
    /// Returns an error if no broker reports them.
    pub async fn read(cluster: &Cluster, brokers: usize) -> Result<Self, BackupError> {
        let number = async |name: &str| {
            let value = cluster.broker_setting(name).await?.and_then(|value| value.parse::<usize>().ok());
            value.ok_or_else(|| BackupError::Request(format!("the brokers do not report `{name}`")))
        };
        let factor = number("default.replication.factor").await?.min(brokers);
        Ok(Self { brokers, factor, min_in_sync: number("min.insync.replicas").await? })
    }

    /// Returns the reason why the cluster cannot provide the requested number of replicas.
    pub fn conflict(&self, requested: Option<usize>) -> Option<String> {
        let brokers = self.brokers;
        requested.filter(|factor| !(1..=brokers).contains(factor)).map(|factor| {
            format!("--replication-factor is {factor}; use a number from 1 to {brokers}, or add brokers")
        })
    }

    /// Returns a warning if a topic is less durable than a new topic of this cluster.
    pub fn warning(&self, topic: &str, factor: usize, configs: &Configs) -> Option<String> {
        let default = self.factor;
        if factor < default {
            return Some(format!(
                "topic `{topic}` has replication factor {factor}, but the default here is {default}; copy it \
                 with --replication-factor {default}, or add replicas later"
            ));
        }
        let default = self.min_in_sync.min(factor);
        let own = TopicConfig::new(configs).min_insync_replicas(factor);
        (configs.contains_key("min.insync.replicas") && own < default).then(|| {
            format!(
                "topic `{topic}` has `min.insync.replicas={own}`, but the default here is {default}; use \
                 --config min.insync.replicas={default}"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_that_are_less_durable_than_the_default_get_a_warning() {
        let policy = ReplicaPolicy { brokers: 4, factor: 3, min_in_sync: 2 };
        let single = [("min.insync.replicas".to_owned(), "1".to_owned())].into();
        assert!(policy.warning("a", 1, &single).unwrap().contains("--replication-factor 3"));
        assert!(policy.warning("a", 3, &single).unwrap().contains("--config min.insync.replicas=2"));
        assert_eq!(policy.warning("a", 3, &Configs::new()), None);
        assert_eq!(ReplicaPolicy { brokers: 1, factor: 1, ..policy }.warning("a", 1, &single), None);
        assert!(policy.conflict(Some(5)).is_some() && policy.conflict(Some(0)).is_some());
        assert!(policy.conflict(Some(4)).is_none() && policy.conflict(None).is_none());
    }
}
