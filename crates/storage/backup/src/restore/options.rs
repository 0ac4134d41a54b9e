//! Selects what a restore includes, and how it changes the topics.

use std::{collections::BTreeMap, str::FromStr};

use crate::MetadataKey;

/// Options for a restore.
#[derive(Debug, Default)]
pub struct RestoreOptions {
    /// The topics to restore; empty means all topics and the metadata.
    pub topics: Vec<String>,
    /// A new name for the topic, when restoring a single one.
    pub new_name: Option<String>,
    /// Set the offsets of groups in a topic with a new name too. The copy then adds to their lag.
    pub with_offsets: bool,
    /// Settings that override those in the backup.
    pub configs: BTreeMap<String, String>,
    /// The number of replicas, instead of the one in the backup.
    pub replication_factor: Option<usize>,
    /// Resume an interrupted restore: its read-only topics are completed, and topics that already
    /// have the records of the backup are left unchanged.
    pub resume: bool,
    /// The existing topics that a resumed restore skips, although they are not from the backup.
    pub skipped_topics: Vec<String>,
    /// Leave the topics read-only.
    pub read_only: bool,
    /// Do not add DENY ACLs to topics that are restored without the metadata.
    pub without_acls: bool,
    /// The parts to restore even if the cluster has had them, and may have deleted some since.
    pub revive: Vec<BackupPart>,
    /// The key that decrypts the metadata.
    pub key: Option<MetadataKey>,
    /// The current time, in Unix milliseconds.
    pub now_ms: u64,
}

/// A part of a backup that a cluster receives only once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum BackupPart {
    /// The key-value store.
    Keys,
    /// Users, roles and ACLs.
    Permissions,
    /// Quotas, and the settings of brokers and groups.
    Settings,
}

impl BackupPart {
    pub(super) const ALL: [Self; 3] = [Self::Keys, Self::Permissions, Self::Settings];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Keys => "keys",
            Self::Permissions => "permissions",
            Self::Settings => "settings",
        }
    }
}

impl FromStr for BackupPart {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::ALL.into_iter().find(|part| part.name() == text).ok_or("expected keys, permissions or settings")
    }
}
