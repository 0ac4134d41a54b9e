//! The security settings of a Kafka client, with the names of the Java client and of librdkafka.

use std::{path::Path, sync::Arc};

use access::scram::ScramMechanism;
use tokio::sync::Mutex;
use transport::{PasswordLogin, Tls, WebConnector};

use super::{
    properties::{self, Properties, read_file},
    sasl::SaslLogin,
    token::TokenSource,
};
use crate::Address;

/// Settings that need no action: file formats are detected, and host names are always verified.
const IMPLIED: [&str; 8] = [
    "sasl.login.callback.handler.class",
    "sasl.oauthbearer.method",
    "ssl.enabled.protocols",
    "ssl.endpoint.identification.algorithm",
    "ssl.keystore.type",
    "ssl.protocol",
    "ssl.truststore.password",
    "ssl.truststore.type",
];

/// How to connect and log in. It has no `Debug`, because it contains secrets.
#[derive(Default)]
pub(crate) struct ClientSettings {
    pub(super) tls: Option<Encryption>,
    pub(super) login: Option<SaslLogin>,
}

/// The certificates that verify the brokers.
pub(super) enum Encryption {
    /// Those that a file with settings names.
    Web(WebConnector),
    /// Those of a security directory.
    Cluster(Arc<Tls>),
}

/// The settings that have not been used yet.
struct SettingsReader<'a> {
    unused: Properties,
    /// The base of relative paths.
    directory: &'a Path,
}

impl ClientSettings {
    /// Reads a file and the files that it names. Blocks.
    pub(super) fn read(file: &Path, bootstrap: &[Address]) -> Result<Self, String> {
        let content = read_file(file)?;
        let directory = file.parent().unwrap_or(file);
        properties::parse(&String::from_utf8_lossy(&content))
            .and_then(|unused| SettingsReader { unused, directory }.read(bootstrap))
            .map_err(|problem| format!("{}: {problem}", file.display()))
    }
}

/// Creates a connector from the settings that begin with `ssl.`, and refuses unknown ones. Blocks.
pub(super) fn read_tls(settings: Properties, directory: &Path) -> Result<WebConnector, String> {
    let mut reader = SettingsReader { unused: settings, directory };
    let connector = reader.tls()?;
    match reader.unused.keys().find(|name| name.starts_with("ssl.") && !IMPLIED.contains(&name.as_str())) {
        Some(name) => Err(format!("`{name}` is not supported; correct or remove it")),
        None => Ok(connector),
    }
}

impl SettingsReader<'_> {
    fn read(mut self, bootstrap: &[Address]) -> Result<ClientSettings, String> {
        let listed = self.take(&["bootstrap.servers"]).unwrap_or_default();
        let listed: Vec<Address> = listed.split(',').filter_map(|it| it.trim().parse().ok()).collect();
        if let Some(other) = bootstrap.iter().find(|address| !listed.contains(address)) {
            return Err(format!(
                "`bootstrap.servers` does not list {other}; add it if this file belongs to that cluster"
            ));
        }
        let protocol = self.take(&["security.protocol"]).unwrap_or_default().to_uppercase();
        if !["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"].contains(&protocol.as_str()) {
            return Err("set `security.protocol` to PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL".to_owned());
        }
        let tls = protocol.ends_with("SSL").then(|| self.tls()).transpose()?.map(Encryption::Web);
        let login = protocol.starts_with("SASL").then(|| self.login()).transpose()?;
        let mut unused = self.unused.keys().filter(|name| !IMPLIED.contains(&name.as_str()));
        match unused.find(|name| name.starts_with("ssl.") || name.starts_with("sasl.")) {
            Some(name) => Err(format!(
                "`{name}` is not supported, or has no effect with {protocol} and this login; correct or remove it"
            )),
            None => Ok(ClientSettings { tls, login }),
        }
    }

    /// Returns the value of the first of these synonyms that is set.
    fn take(&mut self, names: &[&str]) -> Option<String> {
        let values: Vec<String> = names.iter().filter_map(|name| self.unused.remove(*name)).collect();
        values.into_iter().next()
    }

    fn take_file(&mut self, names: &[&str]) -> Result<Option<Vec<u8>>, String> {
        self.take(names).map(|path| read_file(&self.directory.join(path))).transpose()
    }

    fn connector(&mut self, names: &[&str]) -> Result<WebConnector, String> {
        match self.take_file(names)? {
            Some(pem) => WebConnector::with_authorities(&pem)
                .map_err(|problem| format!("`{}`: {problem}", names.join("` or `"))),
            None => WebConnector::with_system_roots().map_err(|error| error.to_string()),
        }
    }

    fn tls(&mut self) -> Result<WebConnector, String> {
        let connector = self.connector(&["ssl.truststore.location", "ssl.ca.location"])?;
        let files = ["ssl.keystore.location", "ssl.certificate.location", "ssl.key.location"];
        let files =
            files.iter().filter_map(|name| self.unused.get(*name).cloned()).collect::<Vec<_>>().join(" and ");
        let Some(chain) = self.take_file(&["ssl.keystore.location", "ssl.certificate.location"])? else {
            return Ok(connector);
        };
        let key = self.take_file(&["ssl.key.location"])?;
        let password = self.take(&["ssl.key.password"]);
        connector
            .with_identity(&chain, key.as_ref().unwrap_or(&chain), password.as_deref())
            .map_err(|problem| format!("the client certificate in {files} is not usable: {problem}"))
    }

    fn login(&mut self) -> Result<SaslLogin, String> {
        let name = self.take(&["sasl.mechanism", "sasl.mechanisms"]).unwrap_or_default().to_uppercase();
        let mut jaas = match self.take(&["sasl.jaas.config"]) {
            Some(text) => properties::jaas_options(&text)
                .ok_or("`sasl.jaas.config` does not have the form `MODULE required NAME=\"VALUE\" ...;`")?,
            None => Properties::new(),
        };
        if name == "OAUTHBEARER" {
            return self.token_login(jaas);
        }
        let scram = ScramMechanism::from_name(&name);
        if scram.is_none() && name != "PLAIN" {
            return Err(
                "set `sasl.mechanism` to PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER".to_owned()
            );
        }
        let user = self.take(&["sasl.username"]).or_else(|| jaas.remove("username"));
        let password = self.take(&["sasl.password"]).or_else(|| jaas.remove("password"));
        let (user, password) =
            user.zip(password).ok_or("set `sasl.username` and `sasl.password`, or `sasl.jaas.config`")?;
        let login = PasswordLogin { user, password };
        Ok(match scram {
            Some(mechanism) => SaslLogin::Scram { mechanism, login, keys: Mutex::default() },
            None => SaslLogin::Plain(login),
        })
    }

    fn token_login(&mut self, mut jaas: Properties) -> Result<SaslLogin, String> {
        let listed = self.take(&["sasl.oauthbearer.extensions"]).unwrap_or_default();
        let listed = listed.split(',').map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned);
        let options = jaas
            .iter()
            .filter_map(|(name, value)| Some(format!("{}={value}", name.strip_prefix("extension_")?)));
        let extensions = listed.chain(options).collect();
        let url = self.take(&["sasl.oauthbearer.token.endpoint.url"]).unwrap_or_default();
        if let Some(path) = url.strip_prefix("file://").or_else(|| url.strip_prefix("file:")) {
            return Ok(SaslLogin::Bearer {
                source: TokenSource::File(self.directory.join(path)),
                extensions,
            });
        }
        // Errors quote the URL, so it must not contain a password.
        if !url.starts_with("https://") || url.contains('@') {
            let expected = "an https:// URL without a login, or to file:PATH";
            return Err(format!("set `sasl.oauthbearer.token.endpoint.url` to {expected}"));
        }
        let id = self.take(&["sasl.oauthbearer.client.id", "sasl.oauthbearer.client.credentials.client.id"]);
        let secret = self
            .take(&["sasl.oauthbearer.client.secret", "sasl.oauthbearer.client.credentials.client.secret"]);
        let client =
            id.or_else(|| jaas.remove("clientId")).zip(secret.or_else(|| jaas.remove("clientSecret")));
        let (user, password) =
            client.ok_or("set `sasl.oauthbearer.client.id` and `sasl.oauthbearer.client.secret`")?;
        let source = TokenSource::Endpoint {
            url,
            connector: self.connector(&["https.ca.location"])?,
            client: PasswordLogin { user, password },
            scope: self.take(&["sasl.oauthbearer.scope"]).or_else(|| jaas.remove("scope")),
        };
        Ok(SaslLogin::Bearer { source, extensions })
    }
}
