//! `dmq client-config`: prints the settings with which an application connects to the cluster.

use std::{
    collections::BTreeMap,
    env,
    io::{self, Write},
    path::Path,
};

use certificates::{CA_CERTIFICATE, CLIENT_NAME};
use clap::{Args, ValueEnum};
use explain::text::shell_word;
use itertools::Itertools as _;
use serde::Serialize;

use crate::{
    connection::{ConfiguredCluster, ConnectionArgs},
    exit::Failure,
    kafka::BootstrapArgs,
    output::{Render, say},
    security::ClientSecurity,
};

/// Stands for the password, which is never printed.
const PASSWORD: &str = "PASSWORD";

/// The property of Confluent's serializers.
const REGISTRY_URL: &str = "schema.registry.url";

/// The REST APIs of the brokers that `dmq up` starts by default.
const DEFAULT_REGISTRY: [&str; 3] =
    ["http://localhost:8081", "http://localhost:8082", "http://localhost:8083"];

/// The arguments of `dmq client-config`.
#[derive(Debug, Args)]
pub(crate) struct ClientConfigCommand {
    /// The kind of client
    #[arg(value_enum, default_value_t)]
    client: ClientKind,
    #[command(flatten)]
    bootstrap: BootstrapArgs,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
enum ClientKind {
    /// Properties for Kafka's Java clients and scripts
    #[default]
    #[value(alias = "properties")]
    Java,
    /// Properties for `kcat -F`, and for Confluent's Python, Go and .NET clients
    #[value(aliases = ["kcat", "python", "go", "dotnet"])]
    Librdkafka,
    /// The properties of librdkafka as variables, such as `KAFKA_BOOTSTRAP_SERVERS`
    Env,
}

/// Settings by their names.
#[derive(Serialize)]
struct ClientSettings(BTreeMap<String, String>);

impl ClientConfigCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let security = ClientSecurity::find(connection)?;
        // The addresses rarely need a login, so `--user` also works without a password.
        let has_password = security.password_file.is_some() || env::var_os("DMQ_PASSWORD").is_some();
        let login_user = connection.login_user.clone().filter(|_| has_password);
        let addresses =
            self.bootstrap.addresses(&ConnectionArgs { login_user, ..connection.clone() }).await?;
        let brokers = addresses.iter().join(",");
        let registry = registry_url(connection, &brokers);
        let mut settings = vec![("bootstrap.servers", brokers)];
        match (registry, self.client) {
            // librdkafka refuses properties that it does not know.
            (Some(url), ClientKind::Librdkafka) => say!("the schema registry is at {url}"),
            (url, _) => settings.extend(url.map(|url| (REGISTRY_URL, url))),
        }
        settings.extend(self.client.security_settings(&security));
        if let Some(user) = &security.user {
            say!("replace {PASSWORD} with the password of `{user}`; an API token needs the mechanism PLAIN");
        }
        let entry = |(name, value): (&str, String)| match self.client {
            ClientKind::Java | ClientKind::Librdkafka => (name.to_owned(), value),
            ClientKind::Env => {
                let value = if connection.output.is_structured() { value } else { shell_word(&value) };
                let prefix = if name == REGISTRY_URL { "" } else { "KAFKA_" };
                (format!("{prefix}{}", name.replace('.', "_").to_uppercase()), value)
            }
        };
        connection.output.emit(&ClientSettings(settings.into_iter().map(entry).collect()))
    }
}

/// Returns the URLs of the schema registry, if the configuration lists these Kafka brokers with
/// their REST ports.
fn registry_url(connection: &ConnectionArgs, brokers: &str) -> Option<String> {
    let urls = match connection.cluster().ok().filter(|cluster| cluster.has_brokers(brokers))? {
        ConfiguredCluster::Services(file) => file.broker_urls(),
        ConfiguredCluster::Default => DEFAULT_REGISTRY.map(str::to_owned).to_vec(),
        ConfiguredCluster::Context(_) => Vec::new(),
    };
    (!urls.is_empty()).then(|| urls.iter().map(|url| transport::client_url(url)).join(","))
}

impl ClientKind {
    fn security_settings(self, security: &ClientSecurity) -> Vec<(&'static str, String)> {
        let directory = security.security_directory.as_deref();
        let protocol = match (&security.user, directory) {
            (None, None) => return Vec::new(),
            (None, Some(_)) => "SSL",
            (Some(_), None) => "SASL_PLAINTEXT",
            (Some(_), Some(_)) => "SASL_SSL",
        };
        let mut settings = vec![("security.protocol", protocol.to_owned())];
        if let Some(ca) = directory.map(|directory| directory.join(CA_CERTIFICATE).display().to_string()) {
            if self == Self::Java {
                settings.extend([("ssl.truststore.type", "PEM".to_owned()), ("ssl.truststore.location", ca)]);
            } else {
                settings.push(("ssl.ca.location", ca));
            }
        }
        match &security.user {
            Some(user) => settings.extend(self.password_login(user)),
            None => settings.extend(directory.into_iter().flat_map(|it| self.certificate_login(it))),
        }
        settings
    }

    fn password_login(self, user: &str) -> Vec<(&'static str, String)> {
        let mechanism = ("sasl.mechanism", "SCRAM-SHA-256".to_owned());
        if self != Self::Java {
            return vec![
                mechanism,
                ("sasl.username", user.to_owned()),
                ("sasl.password", PASSWORD.to_owned()),
            ];
        }
        let module = "org.apache.kafka.common.security.scram.ScramLoginModule";
        let login = format!("{module} required username={user:?} password={PASSWORD:?};");
        vec![mechanism, ("sasl.jaas.config", login)]
    }

    /// Returns no settings if the directory has no certificate of a user.
    fn certificate_login(self, directory: &Path) -> Vec<(&'static str, String)> {
        let [certificate, key, both] = ["crt", "key", "pem"]
            .map(|extension| directory.join(format!("{CLIENT_NAME}.{extension}")).display().to_string());
        if !Path::new(&certificate).exists() {
            return Vec::new();
        }
        say!(
            "the application logs in with {CLIENT_NAME}.crt, as this command does; --user NAME selects a password"
        );
        if self != Self::Java {
            return vec![("ssl.certificate.location", certificate), ("ssl.key.location", key)];
        }
        if !Path::new(&both).exists() {
            let [key, certificate, both] = [&key, &certificate, &both].map(|path| shell_word(path));
            say!("Java needs both files in one: (umask 077; cat {key} {certificate} > {both})");
        }
        vec![("ssl.keystore.type", "PEM".to_owned()), ("ssl.keystore.location", both)]
    }
}

impl Render for ClientSettings {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        self.0.iter().try_for_each(|(name, value)| writeln!(out, "{name}={value}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_uses_the_settings_of_each_client() {
        let security = ClientSecurity {
            security_directory: Some("/ca".into()),
            user: Some("ann".into()),
            password_file: None,
        };
        let settings = |client: ClientKind| BTreeMap::from_iter(client.security_settings(&security));
        let java = settings(ClientKind::Java);
        let librdkafka = settings(ClientKind::Librdkafka);
        assert_eq!(java["security.protocol"], "SASL_SSL");
        assert_eq!(java["ssl.truststore.location"], "/ca/ca.crt");
        assert!(java["sasl.jaas.config"].ends_with(r#"username="ann" password="PASSWORD";"#));
        assert_eq!(librdkafka["ssl.ca.location"], "/ca/ca.crt");
        assert_eq!(librdkafka["sasl.username"], "ann");
    }
}
