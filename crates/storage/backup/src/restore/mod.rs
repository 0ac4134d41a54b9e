//! Restores topics, group offsets and metadata.
//!
//! - [`plan`], `planner`: find conflicts before the first write.
//! - `state_import`: the steps at which features restore their state.
//! - `fit`: adapts the plan to a cluster that differs from the original one.
//! - `topic`: creates a read-only topic and imports its records.
//! - `marks`: identifies the topics of unfinished restores, and the origin of restored topics.
//! - [`history`]: finds the keys, permissions and settings that must not return.
//! - `reader`: reads the records from the objects.
//! - `groups`: sets the committed offsets of groups.
//! - `metadata`: settings, users, ACLs and quotas.
//! - `permissions`: restores users and ACLs in a safe order.
//! - `denials`: finds the DENY ACLs of topics that are restored without the other ACLs.

mod denials;
mod fit;
pub mod groups;
pub mod history;
pub mod marks;
mod metadata;
mod options;
mod permissions;
pub mod plan;
mod planned_topic;
mod planner;
pub mod reader;
pub(crate) mod state_import;
mod topic;

use object_storage::ObjectStorage;
use settings::topic_config::is_read_only;

use self::plan::RestorePlan;
pub use self::{
    options::{BackupPart, RestoreOptions},
    planned_topic::PlannedTopic,
    state_import::{AppendedRecords, Restore, RestoredBackup, StateImport},
};
use crate::{
    BackupError, BackupTask, cut::Source, import::wait_until_writable, is_internal_topic, keys,
    manifest::Manifest,
};

const FOREIGN_TARGET: &str = "backups can be restored only to a DistributedMQ cluster";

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
        let restore = Restore { cluster: &target.cluster, controllers, storage, manifest, options };
        for import in &plan.imports {
            import.before_topics(restore, &mut restored).await?;
        }
        for topic in plan.topics.iter().filter(|topic| plan.early_topics.contains(&topic.name)) {
            topic::create(controllers, &manifest.id, topic).await?;
        }
        for topic in &plan.topics {
            report(&topic.name);
            if topic.exists {
                topic::override_configs(controllers, topic, &options.configs).await?;
            } else if !plan.early_topics.contains(&topic.name) {
                topic::create(controllers, &manifest.id, topic).await?;
            }
            topic::import(restore, &plan.imports, topic).await?;
            restored.topics += 1;
            restored.bytes = restored.bytes.saturating_add(topic.bytes);
        }
        marks::write_origins(controllers, manifest, &plan.topics).await?;
        groups::restore(restore, plan, &mut restored).await?;
        for import in &plan.imports {
            import.after_topics(restore, &plan.topics, &mut restored).await?;
        }
        restored.groups.sort();
        restored.skipped_groups.sort();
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
                // Producers never write to internal topics.
                if !is_read_only(&topic.configs) && !is_internal_topic(&topic.name) {
                    wait_until_writable(controllers, &topic.name, topic.partitions.len()).await?;
                }
            }
        }
        Ok(restored)
    })
}
