//! Restores settings, users, ACLs and quotas. Existing ones are never replaced.

use std::collections::{BTreeMap, BTreeSet};

use access::scram::ScramKeys;
use http_api::{
    acls::AlterAclsRequest, broker_configs::AlterBrokerConfigsRequest,
    group_configs::AlterGroupConfigsRequest, quotas::AlterQuotasRequest, users::SetCredentialRequest,
};
use metadata_client::{Call, api};
use metadata_core::Record;
use object_storage::ObjectStorage;
use serde::de::DeserializeOwned;

use super::plan::is_supported;
use crate::{BackupError, MetadataKey, cut::Controllers, manifest::Manifest};

/// Restores the metadata. Returns descriptions of the parts that were not restored.
pub(super) async fn restore(
    controllers: &Controllers,
    storage: &ObjectStorage,
    manifest: &Manifest,
    key: Option<&MetadataKey>,
) -> Result<Vec<String>, BackupError> {
    let Some(file) = &manifest.metadata else {
        return Ok(vec!["the backup contains no users, ACLs or quotas".to_owned()]);
    };
    if file.encrypted && key.is_none() {
        return Ok(vec![
            "users, ACLs, quotas and settings are encrypted; run the command again with --resume \
             and --key-file"
                .to_owned(),
        ]);
    }
    let records = manifest.metadata(storage, key).await?;
    let mut target = MetadataTarget::new(controllers).await?;
    for record in records {
        target.restore(record).await?;
    }
    Ok(target.skipped)
}

/// The cluster that receives the metadata.
struct MetadataTarget<'a> {
    controllers: &'a Controllers,
    users: BTreeSet<String>,
    quotas: BTreeSet<String>,
    /// The groups that have settings.
    groups: BTreeSet<String>,
    skipped: Vec<String>,
}

impl<'a> MetadataTarget<'a> {
    async fn new(controllers: &'a Controllers) -> Result<Self, BackupError> {
        let users = controllers.metadata.call(&api::users()).await?;
        let quotas = controllers.metadata.call(&api::quotas()).await?.quotas;
        let groups = controllers.metadata.call(&api::all_group_configs()).await?;
        Ok(Self {
            controllers,
            users: users.into_iter().map(|user| user.name.user().to_owned()).collect(),
            quotas: quotas.into_iter().map(|quota| format!("{:?}", quota.entity)).collect(),
            groups: groups.into_iter().map(|group| group.group_id).collect(),
            skipped: Vec::new(),
        })
    }

    async fn restore(&mut self, record: Record) -> Result<(), BackupError> {
        match record {
            Record::BrokerConfigs { broker_id: None, configs } => {
                let current = self.controllers.metadata.call(&api::broker_configs(None)).await?.configs;
                let configs: BTreeMap<_, _> = configs
                    .into_iter()
                    .filter(|(name, value)| !current.contains_key(name) && is_supported(name, value))
                    .map(|(name, value)| (name, Some(value)))
                    .collect();
                if !configs.is_empty() {
                    let request = AlterBrokerConfigsRequest { configs };
                    self.send("cluster-wide broker settings", &api::alter_broker_configs(None, &request))
                        .await;
                }
            }
            Record::GroupConfigs { group_id, configs } if !self.groups.contains(&group_id) => {
                let configs = configs.into_iter().map(|(name, value)| (name, Some(value))).collect();
                let request = AlterGroupConfigsRequest { configs };
                let what = format!("settings of group `{group_id}`");
                self.send(&what, &api::alter_group_configs(&group_id, &request)).await;
            }
            Record::Acl { acl } => {
                let what = format!("ACL of {}", acl.principal);
                let request = AlterAclsRequest { add: vec![acl], remove: Vec::new() };
                self.send(&what, &api::alter_acls(&request)).await;
            }
            Record::Quotas { entity, limits } if !self.quotas.contains(&format!("{entity:?}")) => {
                let what = format!("quotas of {entity:?}");
                let limits = limits.into_iter().map(|(key, value)| (key, Some(value))).collect();
                self.send(&what, &api::alter_quotas(&AlterQuotasRequest { entity, limits })).await;
            }
            Record::User { name, user } => {
                let name = name.user();
                if self.users.contains(name) {
                    self.skipped.push(format!("user `{name}` exists"));
                    return Ok(());
                }
                for credential in user.credentials {
                    if credential.secret == ScramKeys::default() {
                        self.skipped.push(format!("the backup has no password for user `{name}`"));
                        continue;
                    }
                    let request = SetCredentialRequest { credential };
                    let what = format!("password for user `{name}`");
                    self.send(&what, &api::set_credential(name, &request)).await;
                }
                for role in &user.roles {
                    let what = format!("role of user `{name}`");
                    self.send(&what, &api::add_role(name, role.name())).await;
                }
                if !user.tokens.is_empty() {
                    self.skipped.push(format!("user `{name}` needs new API tokens"));
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Sends a change. If it is refused, the remaining changes are still sent.
    async fn send<T: DeserializeOwned>(&mut self, what: &str, call: &Call<T>) {
        if let Err(error) = self.controllers.metadata.call(call).await {
            self.skipped.push(format!("{what}: {error}"));
        }
    }
}
