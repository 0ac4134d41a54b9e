//! Loads the schemas with which `dmq produce` encodes keys and values.

use std::time::Duration;

use clap::Args;
use kafka_client::Cluster;
use operations::schemas::registry::{Registry, VersionArg, name_version};
use record_io::{
    encoder::{Encoder, LoadedVersion},
    schemas::{RecordPart, VersionName},
};
use registry::VersionSelector;

use crate::{connection::ConnectionArgs, exit::Failure, output::say};

/// How long an optional request to the registry may delay the end of the command.
const ADVICE_TIMEOUT: Duration = Duration::from_secs(2);

/// The same for named brokers. They can be Apache Kafka, which costs the whole time in each run.
const UNVERIFIED_ADVICE_TIMEOUT: Duration = Duration::from_millis(200);

/// The options that select schemas.
#[derive(Debug, Args)]
pub(super) struct SchemaOptions {
    /// Encode each value, which is JSON, with the latest version of this subject, or with version N
    #[arg(long, alias = "value-schema", value_name = "SUBJECT[:N]")]
    pub(super) schema: Option<VersionArg>,
    /// Encode each key with this subject
    #[arg(long, value_name = "SUBJECT[:N]")]
    pub(super) key_schema: Option<VersionArg>,
    /// Protobuf message of the values [default: the first one in the schema]
    #[arg(long, value_name = "NAME", requires = "schema")]
    message: Option<String>,
}

/// Fills an [`Encoder`]. It connects to the registry only when it needs a schema.
pub(super) struct SchemaLoader<'a> {
    connection: &'a ConnectionArgs,
    unverified: Option<Cluster>,
    registry: Option<Registry>,
    pub(super) encoder: Encoder,
}

impl<'a> SchemaLoader<'a> {
    /// Loads the schemas of the options, so that an error appears before the user types any input.
    pub(super) async fn new(
        options: &SchemaOptions,
        connection: &'a ConnectionArgs,
        unverified: Option<Cluster>,
    ) -> Result<Self, Failure> {
        let to_name = |named: &VersionArg| VersionName {
            subject: named.subject.clone(),
            number: if let VersionSelector::Number(number) = named.selector() { Some(number) } else { None },
        };
        let key = options.key_schema.as_ref().map(to_name);
        let value = options.schema.as_ref().map(to_name);
        let encoder = Encoder {
            key: key.clone(),
            value: value.clone(),
            message: options.message.clone(),
            ..Encoder::default()
        };
        let mut loader = Self { connection, unverified, registry: None, encoder };
        for named in key.into_iter().chain(value) {
            loader.load(named).await?;
        }
        Ok(loader)
    }

    /// Warns that `topic` has received values without a schema, if it has a subject for them.
    pub(super) async fn warn_about_plain_values(&self, topic: &str) {
        let Some(subject) = RecordPart::Value.subject(topic) else { return };
        let versions = Box::pin(async {
            let registry = Registry::find(self.connection, self.unverified.as_ref()).await.ok()??;
            registry.numbers(&subject, false).await.ok()?.pop()
        });
        let timeout = if self.unverified.is_some() { UNVERIFIED_ADVICE_TIMEOUT } else { ADVICE_TIMEOUT };
        if let Ok(Some(_)) = tokio::time::timeout(timeout, versions).await {
            say!(
                "warning: wrote values without a schema, which consumers that expect `{subject}` cannot \
                 read\n     to encode them, add --schema {subject}"
            );
        }
    }

    pub(super) async fn load(&mut self, named: VersionName) -> Result<(), Failure> {
        if self.encoder.versions.contains_key(&named) {
            return Ok(());
        }
        if self.registry.is_none() {
            self.registry = Box::pin(Registry::find(self.connection, self.unverified.as_ref())).await?;
        }
        let registry = self.registry.as_ref().ok_or_else(|| {
            Failure::usage(
                "the registry of these brokers is unknown; add `--metadata HOST:9091` of their cluster",
            )
        })?;
        let selector = named.number.map_or(VersionSelector::Latest, VersionSelector::Number);
        let version = Box::pin(registry.version(&named.subject, selector)).await?;
        let schema = Box::pin(registry.parse(&version)).await?;
        let name = name_version(&version.subject, version.version);
        self.encoder.versions.insert(named, LoadedVersion { id: version.id, name, schema });
        Ok(())
    }
}
