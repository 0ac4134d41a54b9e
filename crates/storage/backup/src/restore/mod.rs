//! Restores topics, group offsets and metadata.
//!
//! - [`plan`]: finds conflicts before the first write.
//! - `fit`: adapts the plan to a cluster that differs from the original one.
//! - `topic`: creates a read-only topic and imports its records.
//! - `marks`: identifies the topics of unfinished restores, and the origin of restored topics.
//! - [`history`]: finds the keys, permissions and settings that must not return.
//! - `dead_letters`: finds dead letters that name an unrelated topic.
//! - `reader`: reads the records from the objects.
//! - `schemas`: imports the schemas, and raises the next ids.
//! - `groups`: sets the committed offsets of groups.
//! - `jobs`: lets restored queues resume reading their delay topics.
//! - `metadata`: settings, users, ACLs and quotas.
//! - `permissions`: restores users and ACLs in a safe order.
//! - `denials`: finds the DENY ACLs of topics that are restored without the other ACLs.

mod dead_letters;
mod denials;
mod fit;
pub mod groups;
pub mod history;
mod jobs;
mod marks;
mod metadata;
mod options;
mod permissions;
pub mod plan;
pub(crate) mod reader;
mod schemas;
mod topic;

use common::topic_name::JOBS_TOPIC;
use object_storage::ObjectStorage;
use settings::topic_config::is_read_only;

use self::{jobs::DelayTopics, plan::RestorePlan};
pub use self::{
    marks::find_markers,
    options::{BackupPart, RestoreOptions},
};
use crate::{BackupError, BackupTask, cut::Source, import::wait_until_writable, keys, manifest::Manifest};

const FOREIGN_TARGET: &str = "backups can be restored only to a DistributedMQ cluster";

/// The result of a restore.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct RestoredBackup {
    /// The number of restored topics.
    pub topics: usize,
    /// The size of their records.
    pub bytes: u64,
    /// The number of keys restored to the key-value store.
    pub keys: usize,
    /// The number of schema versions that were added to the registry.
    pub schemas: usize,
    /// The groups whose offsets were set.
    pub groups: Vec<String>,
    /// The groups that have members and therefore keep their offsets.
    pub skipped_groups: Vec<String>,
    /// Parts of the metadata that were not restored, with the reasons.
    pub skipped_metadata: Vec<String>,
    /// Parts that were refused or could not be decrypted. They make the restoration incomplete.
    pub failures: Vec<String>,
}

/// Restores a backup. `report` is called before each topic.
///
/// # Errors
/// Returns [`BackupError`]. Call this again with [`RestoreOptions::resume`] to continue.
pub fn restore<'a>(
    target: &'a Source,
    storage: &'a ObjectStorage,
    manifest: &'a Manifest,
    plan: &'a RestorePlan,
    options: &'a RestoreOptions,
    report: &'a dyn Fn(&str),
) -> BackupTask<'a, RestoredBackup> {
    Box::pin(async move {
        let Some(controllers) = &target.controllers else {
            return Err(BackupError::Request(FOREIGN_TARGET.to_owned()));
        };
        if !plan.conflicts.is_empty() {
            return Err(BackupError::Request(plan.conflicts.join("; ")));
        }
        let mut restored = RestoredBackup::default();
        // Brokers apply changes in order, so the topics never exist without these ACLs.
        permissions::deny(controllers, &plan.denials).await?;
        if options.topics.is_empty() {
            // Restore the metadata first, so that cluster-wide settings apply to the new topics.
            metadata::restore(controllers, storage, manifest, options, &plan.history, &mut restored).await?;
            keys::restore(controllers, storage, manifest, options, &plan.history, &mut restored).await?;
        }
        restored.schemas = Box::pin(schemas::restore(controllers, manifest, plan)).await?;
        // Brokers compact no read-only topic while `__jobs` is read-only. It is created early only
        // if necessary, because it cannot be deleted to restore another backup.
        let created_early = match plan.topics.iter().find(|topic| topic.name == JOBS_TOPIC && !topic.exists) {
            Some(jobs) if DelayTopics::any_compacted(storage, manifest, plan).await? => {
                topic::create(controllers, &manifest.id, jobs).await?;
                Some(&jobs.name)
            }
            _ => None,
        };
        for topic in &plan.topics {
            report(&topic.name);
            if topic.exists {
                topic::override_configs(controllers, topic, &options.configs).await?;
            } else if created_early != Some(&topic.name) {
                topic::create(controllers, &manifest.id, topic).await?;
            }
            topic::import(controllers, storage, manifest, topic).await?;
            restored.topics += 1;
            restored.bytes = restored.bytes.saturating_add(topic.bytes);
        }
        marks::write_origins(controllers, manifest, &plan.topics).await?;
        groups::restore(&target.cluster, controllers, storage, manifest, plan, options, &mut restored)
            .await?;
        if options.read_only && options.topics.is_empty() {
            marks::complete(controllers, &plan.topics).await?;
        } else if options.read_only {
            // Without the marks, no later restore exposes these archives to retention.
            for topic in &plan.topics {
                marks::remove(controllers, topic).await?;
            }
        } else {
            // All topics stay read-only until this point, so that `resume` can recognize the ones
            // whose records or committed offsets are still incomplete.
            for topic in &plan.topics {
                topic::make_writable(controllers, topic).await?;
            }
            for topic in &plan.topics {
                // Do not wait for `__jobs`, since producers never write to it.
                if !is_read_only(&topic.configs) && topic.name != JOBS_TOPIC {
                    wait_until_writable(controllers, &topic.name, topic.partitions.len()).await?;
                }
            }
        }
        Ok(restored)
    })
}
