//! Per-group settings.

use common::{CowMap, limits::GROUPS_WITH_CONFIGS_MAX};
use settings::{
    Configs,
    group_config::{self, InvalidGroupConfig, check_group_id},
};

use crate::digest::Digest;

/// The settings of all groups. Clones share their data until one of them changes.
#[derive(Debug, Clone, Default)]
pub struct GroupConfigs {
    /// The settings by group id. Groups without settings have no entry.
    by_id: CowMap<String, Configs>,
    /// The sum of the entries' digests.
    digest: u64,
}

/// A group whose settings conflict with the cluster-wide broker settings.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("group `{group_id}`: {error}")]
pub struct GroupConfigConflict {
    pub group_id: String,
    pub error: InvalidGroupConfig,
}

impl GroupConfigs {
    /// The settings of a group, if it has any.
    pub fn get(&self, group_id: &str) -> Option<&Configs> {
        self.by_id.get(group_id)
    }

    /// The groups with settings, sorted by id.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Configs)> {
        self.by_id.iter().map(|(group_id, configs)| (group_id.as_str(), configs))
    }

    /// The number of groups with settings.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Whether no group has settings.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Checks the settings of every group against the cluster-wide broker settings.
    ///
    /// # Errors
    /// Returns the first group with a contradiction.
    pub fn validate(&self, cluster_wide: &Configs) -> Result<(), GroupConfigConflict> {
        self.iter().try_for_each(|(group_id, configs)| {
            group_config::validate(configs, cluster_wide)
                .map_err(|error| GroupConfigConflict { group_id: group_id.to_owned(), error })
        })
    }

    /// The digest of all settings. It is updated with each change.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Replaces the settings of a group and returns the previous ones.
    pub(crate) fn set(&mut self, group_id: &str, configs: Configs) -> Configs {
        let before = if configs.is_empty() {
            self.by_id.remove(group_id)
        } else {
            self.digest = self.digest.wrapping_add(digest(group_id, &configs));
            self.by_id.insert(group_id.to_owned(), configs)
        };
        let Some(before) = before else { return Configs::new() };
        self.digest = self.digest.wrapping_sub(digest(group_id, &before));
        before
    }

    /// Checks that ids are valid, that there are not too many groups, and that each entry has
    /// settings.
    pub(crate) fn check(&self) -> Result<(), String> {
        let count = self.len();
        if count > GROUPS_WITH_CONFIGS_MAX {
            return Err(format!(
                "{count} groups with settings exceed the maximum of {GROUPS_WITH_CONFIGS_MAX}"
            ));
        }
        self.iter().try_for_each(|(group_id, configs)| {
            check_group_id(group_id).map_err(|error| format!("settings of group `{group_id}`: {error}"))?;
            if configs.is_empty() {
                return Err(format!("group `{group_id}` has an entry without settings"));
            }
            Ok(())
        })
    }

    /// Whether the digest matches the entries.
    pub(crate) fn indexes_hold(&self) -> bool {
        self.iter().fold(0_u64, |sum, (id, configs)| sum.wrapping_add(digest(id, configs))) == self.digest
    }
}

fn digest(group_id: &str, configs: &Configs) -> u64 {
    let start = Digest::new(8).bytes(group_id.as_bytes()).word(configs.len() as u64);
    let configs = configs.iter();
    configs.fold(start, |hash, (name, value)| hash.bytes(name.as_bytes()).bytes(value.as_bytes())).finish()
}
