//! `dmq schema delete`. A permanent deletion first proves that no stored record needs the schema.

use std::collections::BTreeMap;

use cli_support::{connector::Connector, exit::Failure};
use common::schemas::SchemaKey;
use explain::text::{count, names, shell_word};
use http_api::schemas::RegistryQuery;
use kafka_client::{Cluster, ClusterError, ErrorCode, Record};
use metadata_client::{RegistryCallError, api};
use record_io::schemas::{RecordPart, SchemaCache};
use registry::{RegistryError, SchemaVersion, Subject, SubjectVersion, VersionOfSchema, VersionSelector};
use serde::Serialize;

use super::{
    registry::{Registry, VersionArg, name_version},
    resolver::SchemaResolver,
    scan::{self, Scan},
};
use crate::Notify;

/// The versions to delete.
#[derive(Debug)]
pub struct DeleteOptions {
    pub target: VersionArg,
    /// Whether to remove the schemas too, which stored records may need.
    pub permanent: bool,
    /// The topics to search for such records. Empty for all topics.
    pub topics: Vec<String>,
    pub dry_run: bool,
    pub notify: Notify,
    /// Receives the progress of the search in a topic, and an empty text at its end.
    pub status: Notify,
}

/// The versions that were deleted, or would be.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Deletion {
    pub subject: Subject,
    pub versions: Vec<i32>,
    pub permanent: bool,
    pub dry_run: bool,
}

/// A schema that stored records must not use.
struct DeletedSchema {
    version: i32,
    /// Whether another subject has the schema, so that the records of other topics keep it.
    is_shared: bool,
}

/// Deletes versions unless other versions or stored records need them.
pub async fn delete_versions(
    options: &DeleteOptions,
    registry: &Registry,
    connection: &dyn Connector,
) -> Result<Deletion, Failure> {
    let subject = &options.target.subject;
    let dry_run = options.dry_run;
    let versions = options.find_versions(registry).await?;
    check_unreferenced(registry, &versions).await?;
    if options.permanent {
        options.check_unused(registry, &versions, connection).await?;
    }
    if !dry_run {
        options.delete(registry, &versions).await?;
    }
    let versions = versions.iter().map(|it| it.version).collect();
    Ok(Deletion { subject: subject.clone(), versions, permanent: options.permanent, dry_run })
}

impl DeleteOptions {
    async fn find_versions(&self, registry: &Registry) -> Result<Vec<SchemaVersion>, Failure> {
        let subject = &self.target.subject;
        let selectors = match self.target.version {
            Some(selector) => vec![selector],
            None => registry.numbers(subject, true).await?.into_iter().map(VersionSelector::Number).collect(),
        };
        if selectors.is_empty() {
            let error = RegistryCallError::Refused(RegistryError::subject_not_found(subject));
            return Err(registry.explain(error, subject).await);
        }
        let mut versions = Vec::new();
        for selector in selectors {
            let mut version = registry.version(subject, selector).await?;
            // The texts of a large subject need much memory.
            version.schema.schema = String::new();
            versions.push(version);
        }
        versions.retain(|version| self.permanent || !version.deleted);
        if versions.is_empty() {
            let name =
                self.target.version.map_or_else(|| subject.to_string(), |it| format!("{subject}:{it}"));
            return Err(Failure::failed(format!(
                "`{name}` is already soft-deleted; add --permanent to remove it"
            )));
        }
        Ok(versions)
    }

    async fn delete(&self, registry: &Registry, versions: &[SchemaVersion]) -> Result<(), Failure> {
        let client = &registry.client;
        let subject = &self.target.subject;
        if self.target.version.is_none() && !self.permanent {
            client.delete_subject(subject, false).await?;
            return Ok(());
        }
        // Each version is named, because one that was added during the scan has not been checked.
        // The newest goes first, because it can reference an older one.
        let soft = versions.iter().rev().filter(|it| !it.deleted).map(|it| (it.version, false));
        let permanent = versions.iter().rev().filter(|_| self.permanent).map(|it| (it.version, true));
        for (version, is_permanent) in soft.chain(permanent) {
            client.delete_version(subject, VersionSelector::Number(version), is_permanent).await?;
        }
        Ok(())
    }

    async fn check_unused(
        &self,
        registry: &Registry,
        versions: &[SchemaVersion],
        connection: &dyn Connector,
    ) -> Result<(), Failure> {
        let subject = &self.target.subject;
        let schemas = find_deleted_schemas(registry, versions).await?;
        if schemas.is_empty() {
            return Ok(());
        }
        let unproven = |failure: Failure| {
            let message = format!(
                "nothing was deleted, because it is unknown whether records use the schema: {failure}\n     \
                 --topic TOPIC limits the check to the topics that you name"
            );
            Failure { message, ..failure }
        };
        let cluster = scan::connect(connection).await.map_err(unproven)?;
        let topics = match self.topics.as_slice() {
            [] => list_all_topics(&cluster, connection).await.map_err(unproven)?,
            topics => topics.to_vec(),
        };
        let own_topic = RecordPart::of_subject(subject).map(|(topic, _)| topic);
        for topic in &topics {
            let is_own = own_topic == Some(topic) || !self.topics.is_empty();
            let needed = schemas.iter().filter(|(_, schema)| is_own || !schema.is_shared);
            let needed = needed.map(|(key, schema)| (*key, schema.version)).collect();
            if let Some((version, position)) =
                find_use(&cluster, connection, topic, needed, self.status).await.map_err(unproven)?
            {
                return Err(Failure::failed(format!(
                    "nothing was deleted, because record {position} of `{topic}` uses {}\n     `dmq schema usage \
                     {}` shows all such records; wait until they expire, or delete them with `dmq topic trim`",
                    name_version(subject, version),
                    shell_word(topic)
                )));
            }
        }
        (self.notify)(&format!("checked {}: no record needs these versions", count(topics.len(), "topic")));
        Ok(())
    }
}

/// Fails if a live version that remains references one of `versions`. The registry refuses this,
/// too, but not in a dry run, and possibly after it has deleted the newer versions.
async fn check_unreferenced(registry: &Registry, versions: &[SchemaVersion]) -> Result<(), Failure> {
    let is_deleted = |it: &SubjectVersion| {
        versions.iter().any(|own| own.subject == it.subject && own.version == it.version)
    };
    for SchemaVersion { subject, version, .. } in versions {
        let query = RegistryQuery { subject: Some(subject.to_string()), ..RegistryQuery::default() };
        for id in registry.client.referenced_by(subject, VersionSelector::Number(*version)).await? {
            // The user may not be allowed to read the other subject.
            let referrers = registry.client.versions_with_id(id, &query).await.unwrap_or_default();
            if let Some(referrer) = referrers.iter().find(|it| !is_deleted(it)) {
                return Err(Failure::failed(format!(
                    "nothing was deleted, because {} references {}; delete that version first",
                    name_version(&referrer.subject, referrer.version),
                    name_version(subject, *version)
                )));
            }
        }
    }
    Ok(())
}

/// Returns the ids and GUIDs that the subject no longer has without `versions`.
async fn find_deleted_schemas(
    registry: &Registry,
    versions: &[SchemaVersion],
) -> Result<BTreeMap<SchemaKey, DeletedSchema>, Failure> {
    let mut schemas = BTreeMap::new();
    for version in versions {
        let is_deleted = |it: &VersionOfSchema| {
            it.subject == version.subject && versions.iter().any(|own| own.version == it.version)
        };
        let mut kept = registry.details_of(version).await?.versions;
        kept.retain(|it| !is_deleted(it));
        if kept.iter().all(|it| it.subject != version.subject) {
            for key in [SchemaKey::Id(version.id)].into_iter().chain(version.schema.guid.map(SchemaKey::Guid))
            {
                schemas.insert(key, DeletedSchema { version: version.version, is_shared: !kept.is_empty() });
            }
        }
    }
    Ok(schemas)
}

/// Lists the topics that can have records with a schema. Fails if the list may be incomplete.
async fn list_all_topics(cluster: &Cluster, connection: &dyn Connector) -> Result<Vec<String>, Failure> {
    // Lists omit the topics that a user cannot describe. Only a user who can describe all topics
    // learns that a random name does not exist.
    match cluster.look_up(&uuid::Uuid::new_v4().to_string()).await {
        Ok(_) | Err(ClusterError::Topic { code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, .. }) => {}
        Err(ClusterError::Topic { .. }) => return Err(Failure::failed("this user cannot see all topics")),
        Err(error) => return Err(error.into()),
    }
    let client = connection.client()?;
    let topics = client.call(&api::topics()).await?.into_iter().map(|topic| topic.topic_name);
    let topics = topics.filter(|name| !name.is_internal()).map(String::from).collect();
    let deleted: Vec<_> = client
        .call(&api::deleted_topics())
        .await?
        .into_iter()
        .map(|it| it.topic.topic_name.to_string())
        .collect();
    if !deleted.is_empty() {
        return Err(Failure::failed(format!(
            "deleted topics can be restored, but not read: {}\n     `dmq topic deleted` lists them",
            names(&deleted)
        )));
    }
    Ok(topics)
}

/// Returns the version and the position of the first record that names one of `versions`.
async fn find_use(
    cluster: &Cluster,
    connection: &dyn Connector,
    topic: &str,
    versions: BTreeMap<SchemaKey, i32>,
    status: Notify,
) -> Result<Option<(i32, String)>, Failure> {
    if versions.is_empty() {
        return Ok(None);
    }
    let mut found = None;
    let mut visit = |_: &SchemaCache, partition, record: &Record<'_>| {
        let version =
            RecordPart::BOTH.into_iter().find_map(|part| versions.get(&part.framing(record)?.0.schema));
        found = version.map(|version| (*version, format!("{partition}:{}", record.offset)));
        found.is_none()
    };
    let mut resolver = SchemaResolver::new(connection).enabled(false);
    Scan::plan(cluster, topic, None).await?.run(&mut resolver, status, &mut visit).await?;
    Ok(found)
}
