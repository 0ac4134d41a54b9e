//! Restores settings, users, ACLs and quotas. Existing ones are never replaced.

use std::collections::{BTreeMap, BTreeSet};

use http_api::{
    broker_configs::AlterBrokerConfigsRequest, group_configs::AlterGroupConfigsRequest,
    quotas::AlterQuotasRequest,
};
use metadata_client::{Call, api};
use metadata_core::Record;
use object_storage::ObjectStorage;
use serde::de::DeserializeOwned;
use settings::broker_config;

use super::{RestoreOptions, RestoredBackup, fit, history::RestoreHistory, options::BackupPart, permissions};
use crate::{BackupError, controllers::Controllers, manifest::Manifest};

/// Restores the metadata. Fails if the topics would be unsafe without a refused change.
pub(super) async fn restore(
    controllers: &Controllers,
    storage: &ObjectStorage,
    manifest: &Manifest,
    options: &RestoreOptions,
    history: &RestoreHistory,
    restored: &mut RestoredBackup,
) -> Result<(), BackupError> {
    let Some(file) = &manifest.metadata else {
        restored.skipped_metadata.push("the backup contains no users, ACLs or quotas".to_owned());
        return Ok(());
    };
    if file.encrypted && options.key.is_none() {
        let advice = "run the command again with --resume and --key-file";
        restored.failures.push(format!("users, ACLs, quotas and settings are encrypted; {advice}"));
        return Ok(());
    }
    let records = manifest.metadata(storage, options.key.as_ref()).await?;
    restored.skipped_metadata.extend(permissions::restore(controllers, &records, history).await?);
    if history.skips(BackupPart::Settings) {
        return Ok(());
    }
    let mut target = MetadataTarget::new(controllers, restored).await?;
    let is_skipped = |record: &Record| {
        history.skips_broker_settings() && matches!(record, Record::BrokerConfigs { broker_id: None, .. })
    };
    for record in records.into_iter().filter(|record| !is_skipped(record)) {
        target.restore(record).await?;
    }
    if restored.failures.is_empty() {
        history.add(controllers, BackupPart::Settings).await?;
    }
    Ok(())
}

/// The cluster that receives the metadata.
struct MetadataTarget<'a> {
    controllers: &'a Controllers,
    quotas: BTreeSet<String>,
    /// The groups that have settings.
    groups: BTreeSet<String>,
    restored: &'a mut RestoredBackup,
}

impl<'a> MetadataTarget<'a> {
    async fn new(
        controllers: &'a Controllers,
        restored: &'a mut RestoredBackup,
    ) -> Result<Self, BackupError> {
        let quotas = controllers.metadata.call(&api::quotas()).await?.quotas;
        let groups = controllers.metadata.call(&api::all_group_configs()).await?;
        Ok(Self {
            controllers,
            quotas: quotas.into_iter().map(|quota| format!("{:?}", quota.entity)).collect(),
            groups: groups.into_iter().map(|group| group.group_id).collect(),
            restored,
        })
    }

    async fn restore(&mut self, record: Record) -> Result<(), BackupError> {
        match record {
            Record::BrokerConfigs { broker_id: None, mut configs } => {
                let current = self.controllers.metadata.call(&api::broker_configs(None)).await?.configs;
                let skipped = &mut self.restored.skipped_metadata;
                let brokers = self.controllers.metadata.call(&api::brokers()).await?;
                let changes =
                    fit::settings(&mut configs, "log.remote.storage.enable", &brokers, brokers.len());
                skipped.extend(changes.into_iter().map(|change| format!("broker setting {change}")));
                let configs = missing_settings(configs, &current, skipped);
                if !configs.is_empty() {
                    let call = api::alter_broker_configs(None, &AlterBrokerConfigsRequest { configs });
                    // Without the retention settings, brokers could delete restored records.
                    self.controllers.metadata.call(&call).await.map_err(|error| {
                        BackupError::Request(format!(
                            "cannot restore the cluster-wide broker settings: {error}"
                        ))
                    })?;
                }
            }
            Record::BrokerConfigs { broker_id: Some(id), .. } => {
                self.restored.skipped_metadata.push(format!("settings that apply only to broker {id}"));
            }
            Record::GroupConfigs { group_id, configs } if !self.groups.contains(&group_id) => {
                // The user who restores the settings becomes their owner.
                let configs = settings::group_config::without_owner(&configs);
                let configs = configs.into_iter().map(|(name, value)| (name, Some(value))).collect();
                let request = AlterGroupConfigsRequest { configs };
                let what = format!("settings of group `{group_id}`");
                self.send(&what, &api::alter_group_configs(&group_id, &request)).await;
            }
            Record::Quotas { entity, limits } if !self.quotas.contains(&format!("{entity:?}")) => {
                let what = format!("quotas of {}", serde_json::to_string(&entity).unwrap_or_default());
                let limits = limits.into_iter().map(|(key, value)| (key, Some(value))).collect();
                self.send(&what, &api::alter_quotas(&AlterQuotasRequest { entity, limits })).await;
            }
            _ => {}
        }
        Ok(())
    }

    /// Sends a change. If it is refused, the remaining changes are still sent.
    async fn send<T: DeserializeOwned>(&mut self, what: &str, call: &Call<T>) {
        if let Err(error) = self.controllers.metadata.call(call).await {
            self.restored.failures.push(format!("{what}: {error}"));
        }
    }
}

/// Returns the broker settings that the cluster lacks. Adds unknown ones to `skipped`.
fn missing_settings(
    configs: BTreeMap<String, String>,
    current: &BTreeMap<String, String>,
    skipped: &mut Vec<String>,
) -> BTreeMap<String, Option<String>> {
    let mut missing = BTreeMap::new();
    for (name, value) in configs {
        if broker_config::setting(&name).is_none() {
            skipped.push(format!("broker setting `{name}={value}` is not supported"));
        } else if !current.contains_key(&name) {
            missing.insert(name, Some(value));
        }
    }
    missing
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_broker_settings_are_reported() {
        let configs = [("log.retention.bytes", "-1"), ("log.retention.ms", "-1"), ("made.up", "1")];
        let configs = configs.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let current = BTreeMap::from([("log.retention.bytes".to_owned(), "5".to_owned())]);
        let mut skipped = Vec::new();
        let missing = missing_settings(configs.into(), &current, &mut skipped);
        assert_eq!(missing, BTreeMap::from([("log.retention.ms".to_owned(), Some("-1".to_owned()))]));
        assert_eq!(skipped, ["broker setting `made.up=1` is not supported"]);
    }
}
