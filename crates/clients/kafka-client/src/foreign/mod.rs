//! TLS and logins for another cluster, from a file with the settings of a Kafka client.
//!
//! These connections never use the certificates or the login of this process. The file is read
//! again regularly, so that secrets can be rotated. Errors never quote its values.

mod properties;
mod registry;
mod sasl;
mod settings;
mod token;

use std::{fmt, io, path::PathBuf, sync::Arc, time::Duration};

use runtime::blocking;
use tokio::{sync::Mutex, time::Instant};
use transport::{PasswordLogin, Stream, Tls};

pub use self::{properties::read_properties, registry::RegistrySettings};
use self::{
    sasl::SaslLogin,
    settings::{ClientSettings, Encryption},
    token::{TokenCache, TokenSource},
};
use crate::{Address, Cluster, ClusterOptions, Connection, RequestError};

/// The age at which the files are read again for a new connection.
const SETTINGS_TIME: Duration = Duration::from_secs(30);

/// The minimum timeout for metadata, which also limits the TLS handshake with a distant cluster.
const METADATA_TIMEOUT: Duration = Duration::from_secs(5);

/// The credentials of a user on whose behalf this process connects.
pub enum UserCredentials {
    /// A password or an API token.
    Password(PasswordLogin),
    /// An OIDC token.
    Bearer(String),
}

/// A cluster to which this process does not belong, and the way to log in there.
pub struct ForeignCluster {
    bootstrap: Vec<Address>,
    file: Option<PathBuf>,
    /// The settings that apply without a file.
    fixed: Arc<ClientSettings>,
    /// The settings, with the time when they were read.
    settings: Mutex<Option<(Instant, Arc<ClientSettings>)>>,
    token: TokenCache,
}

impl ForeignCluster {
    /// Without a file, connections have no TLS and no login. The file must list each address of
    /// `bootstrap` in `bootstrap.servers`, so that its secrets cannot be directed to other hosts.
    pub fn new(bootstrap: Vec<Address>, file: Option<PathBuf>) -> Arc<Self> {
        Self::with_settings(bootstrap, file, ClientSettings::default())
    }

    /// Connects as another user, or anonymously. `tls` verifies the brokers, and must be
    /// [anonymous](Tls::load_anonymous).
    pub fn on_behalf_of(
        bootstrap: Vec<Address>,
        tls: Option<Arc<Tls>>,
        credentials: Option<UserCredentials>,
    ) -> Arc<Self> {
        let login = credentials.map(|credentials| match credentials {
            UserCredentials::Password(login) => SaslLogin::Plain(login),
            UserCredentials::Bearer(token) => {
                SaslLogin::Bearer { source: TokenSource::Given(token), extensions: Vec::new() }
            }
        });
        Self::with_settings(bootstrap, None, ClientSettings { tls: tls.map(Encryption::Cluster), login })
    }

    fn with_settings(bootstrap: Vec<Address>, file: Option<PathBuf>, fixed: ClientSettings) -> Arc<Self> {
        let fixed = Arc::new(fixed);
        Arc::new(Self { bootstrap, file, fixed, settings: Mutex::default(), token: TokenCache::default() })
    }

    /// Returns a client, which connects on demand.
    pub fn client(self: &Arc<Self>, mut options: ClusterOptions) -> Cluster {
        options.connection.foreign = Some(Arc::clone(self));
        options.metadata_timeout = options.metadata_timeout.max(METADATA_TIMEOUT);
        Cluster::new(self.bootstrap.clone(), options)
    }

    /// Checks the files without connecting.
    ///
    /// # Errors
    /// Returns the file and its problem.
    pub async fn check(&self) -> Result<(), String> {
        self.settings().await.map(drop)
    }

    async fn settings(&self) -> Result<Arc<ClientSettings>, String> {
        let Some(file) = self.file.clone() else { return Ok(Arc::clone(&self.fixed)) };
        let mut cached = self.settings.lock().await;
        if let Some((_, settings)) = cached.as_ref().filter(|(read, _)| read.elapsed() < SETTINGS_TIME) {
            return Ok(Arc::clone(settings));
        }
        let bootstrap = self.bootstrap.clone();
        let settings = Arc::new(blocking::run(move || ClientSettings::read(&file, &bootstrap)).await?);
        *cached = Some((Instant::now(), Arc::clone(&settings)));
        Ok(settings)
    }

    /// Opens a connection. Also returns its settings, because the login of a newer file must not
    /// be sent over a connection with the TLS settings of an older one.
    pub(crate) async fn connect(&self, address: &Address) -> io::Result<(Stream, Arc<ClientSettings>)> {
        let settings = self.settings().await.map_err(io::Error::other)?;
        let stream = match &settings.tls {
            Some(Encryption::Web(tls)) => Box::pin(tls.connect(&address.host, address.port)).await?,
            Some(Encryption::Cluster(tls)) => Box::pin(tls.connect(&address.host, address.port)).await?,
            None => transport::connect_plain(&address.host, address.port).await?,
        };
        Ok((stream, settings))
    }

    /// Logs in. Returns the lifetime of the session, if the broker limits it (KIP-368).
    pub(crate) async fn log_in(
        &self,
        connection: &Connection,
        settings: &ClientSettings,
    ) -> Result<Option<Duration>, RequestError> {
        let Some(login) = &settings.login else { return Ok(None) };
        let result = sasl::log_in(connection, login, &self.token).await;
        if matches!(result, Err(RequestError::Login { .. })) {
            // The secret may have been replaced.
            *self.settings.lock().await = None;
            self.token.clear().await;
        }
        result
    }
}

impl fmt::Debug for ForeignCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ForeignCluster").field("file", &self.file).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
