//! One method for each request of the registry's API. Each one names the parameters that it uses.

use ::http::Method;
use common::{
    SchemaId,
    schemas::{RegistryMode, SchemaKey},
};
use http_api::{
    routes,
    schemas::{RegistryQuery, paths},
};
use registry::{
    CompatibilityResult, ConfigUpdate, ContextName, ModeSetting, RegisteredSchema, RegistryConfig,
    SchemaRequest, SchemaVersion, Scope, Subject, SubjectVersion, VersionSelector,
};

use super::{RegistryCallError, RegistryClient};

type Result<T> = std::result::Result<T, RegistryCallError>;

impl RegistryClient {
    /// Returns the contexts.
    pub async fn contexts(&self) -> Result<Vec<ContextName>> {
        self.get(routes::registry::LIST_CONTEXTS.path).await
    }

    /// Returns the subjects. Uses `subject_prefix`, `deleted` and `deleted_only`.
    pub async fn subjects(&self, query: &RegistryQuery) -> Result<Vec<Subject>> {
        self.get(&format!("{}{query}", routes::registry::LIST_SUBJECTS.path)).await
    }

    /// Returns one page of at most 1,000 versions. Uses `subject_prefix`, `latest_only`, `deleted`,
    /// `details`, `offset` and `limit`.
    pub async fn schemas(&self, query: &RegistryQuery) -> Result<Vec<SchemaVersion>> {
        self.get(&format!("{}{query}", routes::registry::LIST_SCHEMAS.path)).await
    }

    /// Returns the numbers of the versions. Uses `deleted` and `deleted_only`.
    pub async fn versions(&self, subject: &Subject, query: &RegistryQuery) -> Result<Vec<i32>> {
        self.get(&format!("{}{query}", paths::versions(subject))).await
    }

    /// Returns a version. Uses `deleted`, `details` and `format`.
    pub async fn version(
        &self,
        subject: &Subject,
        version: VersionSelector,
        query: &RegistryQuery,
    ) -> Result<SchemaVersion> {
        self.get(&format!("{}{query}", paths::version(subject, version))).await
    }

    /// Returns the ids of the schemas that reference a version.
    pub async fn referenced_by(&self, subject: &Subject, version: VersionSelector) -> Result<Vec<SchemaId>> {
        self.get(&routes::registry::LIST_REFERRERS.path_with(&[subject, &version])).await
    }

    /// Returns a schema. Uses `subject` and `format`.
    pub async fn schema(&self, key: SchemaKey, query: &RegistryQuery) -> Result<RegisteredSchema> {
        self.get(&format!("{}{query}", paths::schema(key))).await
    }

    /// Returns the versions that have a schema. Uses `subject` and `deleted`.
    pub async fn versions_with_id(&self, id: SchemaId, query: &RegistryQuery) -> Result<Vec<SubjectVersion>> {
        self.get(&format!("{}{query}", routes::registry::LIST_VERSIONS_OF_ID.path_with(&[&id]))).await
    }

    /// Adds a version, or returns the one that has this schema. Older registries return only the
    /// id: use [`Self::send`] for them.
    pub async fn register(&self, subject: &Subject, request: &SchemaRequest) -> Result<SchemaVersion> {
        self.send(Method::POST, &paths::versions(subject), request).await
    }

    /// Returns the version that has this schema. Uses `deleted`, `details` and `format`.
    pub async fn look_up(
        &self,
        subject: &Subject,
        request: &SchemaRequest,
        query: &RegistryQuery,
    ) -> Result<SchemaVersion> {
        self.send(Method::POST, &format!("{}{query}", paths::subject(subject)), request).await
    }

    /// Tests a schema against one version, or against those that the level requires. The result
    /// has the findings.
    pub async fn check_compatibility(
        &self,
        subject: &Subject,
        against: Option<VersionSelector>,
        request: &SchemaRequest,
    ) -> Result<CompatibilityResult> {
        let query = RegistryQuery { verbose: true, ..RegistryQuery::default() };
        self.send(Method::POST, &format!("{}{query}", paths::compatibility(subject, against)), request).await
    }

    /// Deletes all versions, and returns their numbers.
    pub async fn delete_subject(&self, subject: &Subject, permanent: bool) -> Result<Vec<i32>> {
        let query = RegistryQuery { permanent, ..RegistryQuery::default() };
        self.delete(&format!("{}{query}", paths::subject(subject))).await
    }

    /// Deletes a version, and returns its number.
    pub async fn delete_version(
        &self,
        subject: &Subject,
        version: VersionSelector,
        permanent: bool,
    ) -> Result<i32> {
        let query = RegistryQuery { permanent, ..RegistryQuery::default() };
        self.delete(&format!("{}{query}", paths::version(subject, version))).await
    }

    /// Returns the settings of a scope, or with `default_to_global` those that apply to it.
    pub async fn config(&self, scope: &Scope, default_to_global: bool) -> Result<RegistryConfig> {
        let query = RegistryQuery { default_to_global, ..RegistryQuery::default() };
        self.get(&format!("{}{query}", paths::config(scope))).await
    }

    /// Changes settings.
    pub async fn set_config(&self, scope: &Scope, update: &ConfigUpdate) -> Result<ConfigUpdate> {
        self.send(Method::PUT, &paths::config(scope), update).await
    }

    /// Removes the settings of a scope, and returns them.
    pub async fn delete_config(&self, scope: &Scope) -> Result<RegistryConfig> {
        self.delete(&paths::config(scope)).await
    }

    /// Returns the mode of a scope, or with `default_to_global` the one that applies to it.
    pub async fn mode(&self, scope: &Scope, default_to_global: bool) -> Result<RegistryMode> {
        let query = RegistryQuery { default_to_global, ..RegistryQuery::default() };
        self.get(&format!("{}{query}", paths::mode(scope))).await.map(|it: ModeSetting| it.mode)
    }

    /// Sets the mode of a scope. IMPORT needs `force` if the scope has schemas.
    pub async fn set_mode(&self, scope: &Scope, mode: RegistryMode, force: bool) -> Result<()> {
        let query = RegistryQuery { force, ..RegistryQuery::default() };
        let path = format!("{}{query}", paths::mode(scope));
        self.send::<ModeSetting>(Method::PUT, &path, &ModeSetting { mode }).await.map(drop)
    }

    /// Removes the mode of a scope, and returns it.
    pub async fn delete_mode(&self, scope: &Scope) -> Result<RegistryMode> {
        self.delete(&paths::mode(scope)).await.map(|it: ModeSetting| it.mode)
    }
}
