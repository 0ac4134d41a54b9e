//! The settings that can remove records, and how two sets of them compare.

use super::TopicConfig;

impl TopicConfig {
    /// Returns a setting with which `after` removes records that these settings keep.
    pub fn stricter_setting_in(&self, after: &Self) -> Option<&'static str> {
        let old = self.cleanup_policy;
        let new = after.cleanup_policy;
        let settings = [
            ("cleanup.policy", (new.delete && !old.delete) || (new.compact && !old.compact)),
            ("retention.ms", new.delete && is_lower(after.retention_ms, self.retention_ms)),
            ("retention.bytes", new.delete && is_lower(after.retention_bytes, self.retention_bytes)),
            (
                "min.compaction.lag.ms",
                new.compact && after.min_compaction_lag_ms < self.min_compaction_lag_ms,
            ),
            ("delete.retention.ms", new.compact && after.delete_retention_ms < self.delete_retention_ms),
            ("remote.log.delete.on.disable", after.deletes_tier() && !self.deletes_tier()),
            (
                "unclean.leader.election.enable",
                after.unclean_leader_election_enable && !self.unclean_leader_election_enable,
            ),
        ];
        settings.into_iter().find(|(_, is_stricter)| *is_stricter).map(|(name, _)| name)
    }

    /// Whether the records in object storage have to be deleted. A change of the cluster-wide
    /// default alone never causes this.
    pub fn deletes_tier(&self) -> bool {
        !self.remote_storage_enable && self.remote_log_delete_on_disable && !self.is_cleanup_paused
    }

    /// Relaxes retention and compaction so that they keep all records that `other` keeps.
    pub fn keep_records_of(&mut self, other: &Self) {
        self.cleanup_policy.delete &= other.cleanup_policy.delete;
        self.cleanup_policy.compact &= other.cleanup_policy.compact;
        if is_lower(self.retention_ms, other.retention_ms) {
            self.retention_ms = other.retention_ms;
        }
        if is_lower(self.retention_bytes, other.retention_bytes) {
            self.retention_bytes = other.retention_bytes;
        }
        self.min_compaction_lag_ms = self.min_compaction_lag_ms.max(other.min_compaction_lag_ms);
        self.delete_retention_ms = self.delete_retention_ms.max(other.delete_retention_ms);
    }
}

/// `None` means unlimited.
fn is_lower<T: PartialOrd>(limit: Option<T>, other: Option<T>) -> bool {
    limit.is_some_and(|limit| other.is_none_or(|other| limit < other))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(settings: &str) -> TopicConfig {
        let pairs = settings.split_whitespace().map(|setting| setting.split_once('=').unwrap());
        TopicConfig::new(&pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    #[test]
    fn each_stricter_limit_is_found_and_can_be_relaxed() {
        for (base, change) in [
            ("", "cleanup.policy=compact,delete"),
            ("cleanup.policy=", "cleanup.policy=delete"),
            ("", "retention.ms=1"),
            ("", "retention.bytes=1"),
            ("cleanup.policy=compact min.compaction.lag.ms=9", "min.compaction.lag.ms=1"),
            ("cleanup.policy=compact", "delete.retention.ms=1"),
        ] {
            let before = config(base);
            let mut after = config(&format!("{base} {change}"));
            assert_eq!(before.stricter_setting_in(&after), change.split('=').next());
            assert_eq!(after.stricter_setting_in(&before), None, "{change}");
            after.keep_records_of(&before);
            assert_eq!(before.stricter_setting_in(&after), None, "{change}");
        }
    }

    /// A new setting must be compared by `stricter_setting_in`, or be added here with a reason.
    #[test]
    fn each_setting_is_compared_or_cannot_remove_records() {
        let harmless = [
            // They apply only to new records, or to the layout of files.
            "compression.",
            "confluent.",
            "errors.",
            "flush.",
            "index.",
            "max.decompressed.message.bytes",
            "max.message.bytes",
            "message.",
            "min.insync.replicas",
            "preallocate",
            "record.validation.enable",
            "schema.",
            "segment.",
            // They change when records are copied, and where they are read from.
            "follower.replication.",
            "leader.replication.",
            "local.retention.",
            "remote.copy.lag.",
            "remote.log.copy.disable",
            // They change only how soon a rule is applied.
            "file.delete.delay.ms",
            "max.compaction.lag.ms",
            "min.cleanable.dirty.ratio",
            "read.only",
            // The protection itself, and the time after a deletion that it refuses.
            "deletion.",
        ];
        let bases = [
            "",
            "cleanup.policy=compact min.compaction.lag.ms=9",
            "remote.storage.enable=true remote.log.delete.on.disable=true",
        ];
        for name in crate::topic_config::SETTINGS.iter().map(|setting| setting.name) {
            let is_compared = bases.iter().any(|base| {
                ["1", "true", "false", "compact"].iter().any(|value| {
                    config(base).stricter_setting_in(&config(&format!("{base} {name}={value}"))).is_some()
                })
            });
            assert_ne!(is_compared, harmless.iter().any(|prefix| name.starts_with(prefix)), "{name}");
        }
    }
}
