//! Copies schemas between registries with their ids, for restorations, mirrors and `dmq schema`.
//!
//! | item | purpose |
//! |---|---|
//! | [`SchemaRegistry`] | reads any registry with Confluent's REST API |
//! | [`RegistryContent`] | the versions and settings of a registry or a backup |
//! | [`import()`] | writes them to this cluster, in bulk |
//! | [`export()`] | writes them to any registry, through its IMPORT mode |
//! | [`mirroring`] | copies and promotes the registry of a mirror's source |

mod client;
mod content;
mod export;
mod import;
pub mod mirroring;
mod read;
mod restore;
mod stored;

use std::collections::BTreeSet;

use backup::{
    BackupTask, StateTopic, TopicRole,
    feature::FeatureState,
    manifest::Manifest,
    restore::{Restore, StateImport, plan::RestorePlan},
};
use common::topic_name::SCHEMA_REGISTRY_TOPIC;
use futures_util::future::LocalBoxFuture;
use http_api::TopicInfo;
use kafka_client::cluster::Metadata;
use mirror::{
    Mirror,
    check::Check,
    feature::{MirrorTask, MirroredState, PlanFindings},
};
use object_storage::ObjectStorage;

pub use self::{
    client::{RegistryFailure, SchemaRegistry},
    content::{ID_MARGIN, KnownVersions, RegistryContent},
    export::export,
    import::{import, prepare_import},
};

/// The state of the schema registry.
#[derive(Debug)]
pub struct Schemas {
    /// Whether a restore changes the registry.
    pub is_restored: bool,
}

impl FeatureState for Schemas {
    fn topic(&self) -> Option<StateTopic> {
        Some(StateTopic { name: SCHEMA_REGISTRY_TOPIC, contents: "schemas", role: TopicRole::Definitions })
    }

    fn verify<'a>(&'a self, storage: &'a ObjectStorage, manifest: &'a Manifest) -> BackupTask<'a, ()> {
        Box::pin(async move {
            let Some(topic) = manifest.topic(SCHEMA_REGISTRY_TOPIC) else { return Ok(()) };
            stored::read_backup(storage, topic).await.map(drop)
        })
    }

    fn plan_import<'a>(
        &'a self,
        restore: Restore<'a>,
        existing: &'a [TopicInfo],
        plan: &'a mut RestorePlan,
    ) -> BackupTask<'a, Option<Box<dyn StateImport>>> {
        Box::pin(async move {
            if self.is_restored { restore::plan(restore, existing, plan).await } else { Ok(None) }
        })
    }
}

impl MirroredState for Schemas {
    fn plan<'a>(
        &'a self,
        mirror: &'a Mirror,
        known: &'a Metadata,
        _new_topics: &'a BTreeSet<String>,
    ) -> MirrorTask<'a, PlanFindings> {
        let mut findings = PlanFindings::default();
        let has_registry =
            ["_schemas", SCHEMA_REGISTRY_TOPIC].iter().any(|name| known.topics.contains_key(*name));
        if has_registry && mirroring::source_urls(&mirror.definition).is_none() {
            let warning = "the source has a schema registry; add `--schemas URL` to copy it";
            findings.warnings.push(warning.to_owned());
        }
        Box::pin(async move { Ok(findings) })
    }

    fn follow<'a>(&'a self, mirror: &'a Mirror) -> LocalBoxFuture<'a, ()> {
        Box::pin(mirroring::follow(mirror))
    }

    fn catch_up<'a>(&'a self, mirror: &'a Mirror, is_dry_run: bool) -> LocalBoxFuture<'a, Option<Check>> {
        Box::pin(mirroring::catch_up(mirror, is_dry_run))
    }
}
