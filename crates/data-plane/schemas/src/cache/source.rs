//! [`SchemaSource`]: how the cache reaches the owner of the registry.

use std::{fmt::Debug, sync::Arc};

use common::{BrokerId, SchemaId, schemas::SchemaKey};
use futures_util::{FutureExt as _, future::BoxFuture};
use http_api::{
    routes,
    schemas::{RegistryQuery, TextForm, paths},
};
use metadata_client::HttpRequest;
use record_service::Peers;
use registry::{
    RegistryCode, RegistryError, RegistryMirror, SchemaDetails, SchemaVersion, Scope, Subject,
    VersionSelector,
};
use serde::de::DeserializeOwned;

use crate::SchemaService;

/// The owner of the registry. Each call is one attempt, and fails with 50003 if it has no answer.
pub trait SchemaSource: Debug + Send + Sync {
    /// Returns a schema. `hint` selects the context of an id.
    fn schema<'a>(
        &'a self,
        key: SchemaKey,
        hint: &'a Scope,
    ) -> BoxFuture<'a, Result<SchemaDetails, RegistryError>>;

    /// Returns the id of a live version.
    fn id_of<'a>(
        &'a self,
        subject: &'a Subject,
        version: VersionSelector,
    ) -> BoxFuture<'a, Result<SchemaId, RegistryError>>;

    /// Whether a mirror fills the registry.
    fn is_mirrored(&self) -> BoxFuture<'_, Result<bool, RegistryError>>;
}

/// Calls the service of this broker, or sends a request to the broker that owns the registry.
#[derive(Debug)]
pub struct ClusterSource {
    pub broker_id: BrokerId,
    pub local: Arc<SchemaService>,
    pub peers: Peers,
}

impl ClusterSource {
    fn other_owner(&self) -> Option<BrokerId> {
        self.local.topic().coordinator_of("").filter(|owner| *owner != self.broker_id)
    }

    async fn get<T: DeserializeOwned>(&self, owner: BrokerId, path: &str) -> Result<T, RegistryError> {
        let failed = |reason: String| {
            RegistryError::unavailable(format!(
                "broker {owner}, which owns the schema registry, failed: {reason}"
            ))
        };
        let response = self.peers.send(owner, HttpRequest::get(path)).await;
        let response = response.map_err(|error| failed(error.to_string()))?;
        if response.status.is_success() {
            return response.json().map_err(|error| failed(error.to_string()));
        }
        // Only these codes describe the registry. Others come from limits or from an older broker.
        let answers = [
            RegistryCode::SUBJECT_NOT_FOUND,
            RegistryCode::VERSION_NOT_FOUND,
            RegistryCode::SCHEMA_NOT_FOUND,
            RegistryCode::INVALID_VERSION,
        ];
        Err(match response.json::<RegistryError>() {
            Ok(error) if answers.contains(&error.code) => error,
            Ok(error) => failed(error.message),
            Err(_) => failed(format!("status {}", response.status)),
        })
    }
}

impl SchemaSource for ClusterSource {
    fn schema<'a>(
        &'a self,
        key: SchemaKey,
        hint: &'a Scope,
    ) -> BoxFuture<'a, Result<SchemaDetails, RegistryError>> {
        async move {
            let Some(owner) = self.other_owner() else { return self.local.schema(key, hint).await };
            let query = RegistryQuery { subject: Some(hint.to_string()), ..RegistryQuery::default() };
            self.get(owner, &format!("{}{query}", paths::details(key))).await
        }
        .boxed()
    }

    fn id_of<'a>(
        &'a self,
        subject: &'a Subject,
        version: VersionSelector,
    ) -> BoxFuture<'a, Result<SchemaId, RegistryError>> {
        async move {
            let found: SchemaVersion = match self.other_owner() {
                Some(owner) => self.get(owner, &paths::version(subject, version)).await?,
                None => self.local.version(subject, version, false, TextForm::Stored).await?,
            };
            Ok(found.id)
        }
        .boxed()
    }

    fn is_mirrored(&self) -> BoxFuture<'_, Result<bool, RegistryError>> {
        async move {
            let mirror = match self.other_owner() {
                Some(owner) => {
                    self.get::<RegistryMirror>(owner, routes::registry::GET_MIRROR.path).await?.mirror
                }
                None => self.local.mirror().await?,
            };
            Ok(mirror.is_some())
        }
        .boxed()
    }
}
