//! Connects to the schema registry.

use std::{fmt, str::FromStr};

use cli_support::{connector::Connector, exit::Failure};
use common::schemas::SchemaKey;
use http_api::schemas::{RegistryQuery, paths};
use kafka_client::Cluster;
use metadata_client::{RegistryCallError, RegistryClient};
use registry::{RegistryCode, SchemaDetails, SchemaVersion, Scope, Subject, VersionSelector};
use schema_formats::{InvalidSchema, ReferencedSchema, Schema};

use crate::{brokers::Brokers, same_cluster::registered_brokers_of, similar_names::suggest_among};

/// The versions in one page of a list. Even with the largest schemas, a page is within the limit
/// for responses.
const PAGE_VERSIONS: usize = 50;

/// The schema registry of the cluster.
#[derive(Debug, Clone)]
pub struct Registry {
    pub client: RegistryClient,
}

impl Registry {
    /// Finds the brokers through the metadata nodes.
    pub async fn connect(connection: &dyn Connector) -> Result<Self, Failure> {
        Ok(Self::at(Brokers::find(connection).await?, connection))
    }

    /// Like [`Registry::connect`], but returns `None` if the metadata nodes are not those of the
    /// `unverified` brokers. The ids of another registry have other meanings.
    pub async fn find(
        connection: &dyn Connector,
        unverified: Option<&Cluster>,
    ) -> Result<Option<Self>, Failure> {
        let Some(cluster) = unverified else { return Self::connect(connection).await.map(Some) };
        let Some(brokers) = registered_brokers_of(connection, cluster).await? else { return Ok(None) };
        Ok(Some(Self::at(Brokers::online(connection.http(), &brokers)?, connection)))
    }

    fn at(brokers: Brokers, connection: &dyn Connector) -> Self {
        let client = RegistryClient::new(connection.http(), brokers.urls);
        Self { client: client.with_retry_time(connection.retry_time()) }
    }

    /// Returns a version. A number also selects a soft-deleted one.
    pub async fn version(
        &self,
        subject: &Subject,
        version: VersionSelector,
    ) -> Result<SchemaVersion, Failure> {
        let deleted = version != VersionSelector::Latest;
        let query = RegistryQuery { deleted, details: true, ..RegistryQuery::default() };
        match self.client.version(subject, version, &query).await {
            Ok(version) => Ok(version),
            Err(error) => Err(self.explain(error, subject).await),
        }
    }

    /// Returns the numbers of the versions in ascending order, and none for an unknown subject.
    pub async fn numbers(&self, subject: &Subject, deleted: bool) -> Result<Vec<i32>, Failure> {
        let query = RegistryQuery { deleted, ..RegistryQuery::default() };
        Ok(unless_missing(self.client.versions(subject, &query).await)?.unwrap_or_default())
    }

    /// Returns a schema with its versions and references. `hint` selects the context of an id.
    pub async fn details(&self, key: SchemaKey, hint: &Scope) -> Result<SchemaDetails, RegistryCallError> {
        let query = RegistryQuery { subject: Some(hint.to_string()), ..RegistryQuery::default() };
        self.client.get(&format!("{}{query}", paths::details(key))).await
    }

    /// Returns the details of a version's schema.
    pub async fn details_of(&self, version: &SchemaVersion) -> Result<SchemaDetails, Failure> {
        Ok(self.details(SchemaKey::Id(version.id), &Scope::Subject(version.subject.clone())).await?)
    }

    /// Parses a version with its references.
    pub async fn parse(&self, version: &SchemaVersion) -> Result<Schema, Failure> {
        parse_details(&self.details_of(version).await?).map_err(|error| {
            Failure::failed(format!(
                "{} cannot be parsed: {error}",
                name_version(&version.subject, version.version)
            ))
        })
    }

    /// Passes each version that `query` selects to `visit`, and keeps only one page in memory.
    pub async fn for_each_version(
        &self,
        query: RegistryQuery,
        mut visit: impl FnMut(SchemaVersion),
    ) -> Result<(), Failure> {
        let mut query = RegistryQuery { details: true, limit: Some(PAGE_VERSIONS), ..query };
        loop {
            let page = self.client.schemas(&query).await?;
            let is_last = page.len() < PAGE_VERSIONS;
            query.offset += page.len();
            page.into_iter().for_each(&mut visit);
            if is_last {
                return Ok(());
            }
        }
    }

    /// Converts an error about a subject, and suggests similar names if it does not exist.
    pub async fn explain(&self, error: RegistryCallError, subject: &Subject) -> Failure {
        if error.code() != Some(RegistryCode::SUBJECT_NOT_FOUND) {
            return error.into();
        }
        let known = self.subject_names().await;
        suggest_among(error.into(), &subject.to_string(), known.iter().map(String::as_str))
    }

    /// Lists the subjects for a suggestion, and none after an error.
    pub async fn subject_names(&self) -> Vec<String> {
        let subjects = self.client.subjects(&RegistryQuery::default()).await.unwrap_or_default();
        subjects.iter().map(Subject::to_string).collect()
    }
}

/// Parses a schema with its references.
pub fn parse_details(details: &SchemaDetails) -> Result<Schema, InvalidSchema> {
    let referenced =
        details.referenced.iter().map(|it| ReferencedSchema { name: &it.name, text: &it.schema });
    Schema::parse(details.schema.schema_type, &details.schema.schema, &referenced.collect::<Vec<_>>())
}

/// Returns `None` if the subject, version, schema or setting does not exist.
pub fn unless_missing<T>(result: Result<T, RegistryCallError>) -> Result<Option<T>, Failure> {
    match result {
        Err(error) if error.is_not_found() => Ok(None),
        result => Ok(Some(result?)),
    }
}

/// Names a version in a message.
pub fn name_version(subject: impl fmt::Display, version: i32) -> String {
    format!("version {version} of `{subject}`")
}

/// An argument of the form `SUBJECT[:VERSION]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VersionArg {
    pub subject: Subject,
    pub version: Option<VersionSelector>,
}

impl VersionArg {
    /// The version, which is the latest one by default.
    pub fn selector(&self) -> VersionSelector {
        self.version.unwrap_or(VersionSelector::Latest)
    }
}

impl FromStr for VersionArg {
    type Err = String;

    /// A subject can contain colons, so only a number or `latest` after the last one is a version.
    fn from_str(text: &str) -> Result<Self, String> {
        let split =
            text.rsplit_once(':').filter(|(_, last)| *last == "latest" || last.parse::<i64>().is_ok());
        let split = split.and_then(|(subject, version)| Some((subject.parse::<Subject>().ok()?, version)));
        let parsed = match split {
            Some((subject, version)) => {
                version.parse().map(|version| Self { subject, version: Some(version) })
            }
            None => text.parse().map(|subject| Self { subject, version: None }),
        };
        parsed.map_err(|error| error.message)
    }
}

#[cfg(test)]
mod tests {
    use cli_support::exit::Exit;
    use registry::RegistryError;

    use super::*;

    #[test]
    fn only_a_number_after_a_whole_subject_is_a_version() {
        let parse = |text: &str| text.parse::<VersionArg>().map(|it| (it.subject.to_string(), it.version));
        for (text, subject, version) in [
            ("orders-value", "orders-value", None),
            ("orders-value:3", "orders-value", Some(VersionSelector::Number(3))),
            ("a:1:latest", "a:1", Some(VersionSelector::Latest)),
            ("urn:order", "urn:order", None),
            (":.test:42", ":.test:42", None),
            (":.test:a:2", ":.test:a", Some(VersionSelector::Number(2))),
        ] {
            assert_eq!(parse(text), Ok((subject.to_owned(), version)));
        }
        assert!(parse("orders-value:0").unwrap_err().contains("from 1"));
    }

    #[test]
    fn refusals_outages_and_unknown_results_have_different_exit_codes() {
        let exit = |error| Failure::from(RegistryCallError::Refused(error)).exit;
        assert_eq!(exit(RegistryError::version_not_found(3)), Exit::Failed);
        assert_eq!(exit(RegistryError::unavailable("no owner")), Exit::Unavailable);
        let unknown = RegistryCallError::OutcomeUnknown { detail: String::new() };
        assert_eq!(Failure::from(unknown).exit, Exit::Unknown);
    }
}
