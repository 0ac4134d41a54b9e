//! [`SchemaRegistry`]: the registry of this cluster, or another one.

use std::{path::Path, time::Duration};

use backup::{BackupError, Controllers};
use common::BrokerStatus;
use http::Method;
use http_api::{BrokerInfo, routes};
use kafka_client::{RegistrySettings, UserCredentials};
use metadata_client::{RegistryCallError, RegistryClient, RegistryLogin, api};
use registry::{RegistryCode, RegistryMirror};
use serde::{
    Serialize,
    de::{DeserializeOwned, IgnoredAny},
};

/// How long requests to this cluster are retried. It outlasts a failover.
const OWN_RETRY_TIME: Duration = Duration::from_secs(30);

/// How long a read is retried after a refusal for its rate. It outlasts a window of one minute.
const THROTTLED_RETRY_TIME: Duration = Duration::from_secs(90);

/// The most characters that an error quotes from a response.
const REASON_CHARS_MAX: usize = 500;

/// A registry did not respond, refused a request, or sent an invalid response.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct RegistryFailure {
    /// The HTTP status, if there was a response.
    pub status: Option<u16>,
    message: String,
}

impl From<RegistryFailure> for BackupError {
    fn from(failure: RegistryFailure) -> Self {
        match failure.status {
            Some(_) => Self::Request(failure.message),
            None => Self::Unavailable(failure.message),
        }
    }
}

/// A registry with Confluent's REST API.
#[derive(Debug)]
pub struct SchemaRegistry {
    client: RegistryClient,
    /// The URLs. `None` for this cluster.
    urls: Option<String>,
}

impl SchemaRegistry {
    /// Finds the registry of this cluster.
    ///
    /// # Errors
    /// Returns an error if no metadata node responds.
    pub async fn own(controllers: &Controllers) -> Result<Self, BackupError> {
        let mut brokers = controllers.metadata.call(&api::brokers()).await?;
        brokers.sort_by_key(|broker| broker.status == BrokerStatus::Offline);
        let client = RegistryClient::new(controllers.http.clone(), brokers.iter().map(BrokerInfo::url));
        Ok(Self { client: client.with_retry_time(OWN_RETRY_TIME), urls: None })
    }

    /// Prepares requests to another registry. `file` has the TLS settings and the login.
    ///
    /// # Errors
    /// Returns an error if a URL or the file is invalid. It quotes no secret.
    pub async fn foreign(urls: &str, file: Option<&Path>) -> Result<Self, BackupError> {
        // URLs are stored and printed.
        if urls.contains('@') {
            return Err(BackupError::Request(
                "the URL of a registry must not contain a login; set `schema.registry.url` and \
                 `basic.auth.user.info=USER:PASSWORD` in a file with client properties"
                    .to_owned(),
            ));
        }
        let settings = match file {
            Some(file) => RegistrySettings::read(file.to_owned(), urls.to_owned()).await,
            None => Ok(RegistrySettings::default()),
        };
        let RegistrySettings { login, tls } = settings.map_err(BackupError::Request)?;
        let login = login.map(|login| match login {
            UserCredentials::Password(login) => RegistryLogin::Basic(login),
            UserCredentials::Bearer(token) => RegistryLogin::Bearer(token),
        });
        let client = RegistryClient::foreign(urls, login, tls).map_err(BackupError::Request)?;
        Ok(Self { client, urls: Some(urls.to_owned()) })
    }

    /// Returns the name of the mirror that fills the registry of this cluster, if there is one.
    pub async fn mirror(&self) -> Result<Option<String>, BackupError> {
        Ok(self.get::<RegistryMirror>(routes::registry::GET_MIRROR.path).await?.mirror)
    }

    /// Changes the result of [`mirror`](Self::mirror).
    pub async fn set_mirror(&self, mirror: Option<&str>) -> Result<(), BackupError> {
        let request = RegistryMirror { mirror: mirror.map(str::to_owned) };
        self.send::<IgnoredAny>(Method::PUT, routes::registry::SET_MIRROR.path, &request).await?;
        Ok(())
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, RegistryFailure> {
        let result = match self.client.get(path).await {
            Err(error) if status(&error) == Some(429) => {
                self.client.clone().with_retry_time(THROTTLED_RETRY_TIME).get(path).await
            }
            result => result,
        };
        result.map_err(|error| self.describe(path, &error))
    }

    /// Returns `None` if the resource does not exist, or if the registry does not have the route.
    pub(super) async fn find<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, RegistryFailure> {
        match self.get(path).await {
            Err(RegistryFailure { status: Some(404 | 405 | 501), .. }) => Ok(None),
            result => result.map(Some),
        }
    }

    pub(super) async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: &(impl Serialize + Sync),
    ) -> Result<T, RegistryFailure> {
        self.client.send(method, path, body).await.map_err(|error| self.describe(path, &error))
    }

    /// Succeeds if the resource is already deleted.
    pub(super) async fn delete(&self, path: &str) -> Result<(), RegistryFailure> {
        match self.client.delete::<IgnoredAny>(path).await {
            Err(error) if !error.is_not_found() => Err(self.describe(path, &error)),
            _ => Ok(()),
        }
    }

    fn describe(&self, path: &str, error: &RegistryCallError) -> RegistryFailure {
        let status = status(error);
        if status == Some(RegistryCode::NOT_AUTHENTICATED.status()) && self.urls.is_some() {
            let advice = "set `basic.auth.user.info` or `bearer.auth.token` in a file with client properties";
            return self.failure(status, path, &format!("the login is missing or wrong; {advice}"));
        }
        self.failure(status, path, &error.to_string())
    }

    pub(super) fn failure(&self, status: Option<u16>, path: &str, reason: &str) -> RegistryFailure {
        // The text can come from another server, and is stored and printed to terminals.
        let printable = reason.chars().map(|it| if it.is_control() { ' ' } else { it });
        let reason: String = printable.take(REASON_CHARS_MAX).collect();
        let registry = self.urls.as_deref().unwrap_or("this cluster");
        let path = path.split('?').next().unwrap_or(path);
        RegistryFailure { status, message: format!("the registry of {registry}, {path}: {reason}") }
    }
}

fn status(error: &RegistryCallError) -> Option<u16> {
    match error {
        RegistryCallError::Refused(error) => Some(error.code.status()),
        RegistryCallError::InvalidResponse { status, .. } => Some(*status),
        RegistryCallError::NoResponse(_) | RegistryCallError::OutcomeUnknown { .. } => None,
    }
}
