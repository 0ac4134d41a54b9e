//! `dmq schema import` and `dmq schema export`: copy a registry with its ids.

use std::{
    io::{self, Write},
    path::PathBuf,
};

use backup::Controllers;
use clap::Args;
use feature_state::schemas::{RegistryContent, SchemaRegistry, export, import, prepare_import};
use registry::{ContextName, ImportReport};
use serde::Serialize;

use crate::{
    commands::{backup::failure, shared::execution::DryRunArgs},
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, count, say},
};

/// The other registry of an import or an export.
#[derive(Debug, Args)]
pub(crate) struct TransferArgs {
    /// URL of the other registry, such as `https://registry.example.com`
    url: String,
    /// Client properties with the TLS settings and the login for the other registry [default: no
    /// login]
    #[arg(long, value_name = "FILE", visible_alias = "source-config")]
    registry_config: Option<PathBuf>,
    /// Write to this context, which has its own ids, in order to avoid conflicts
    #[arg(long, value_name = "NAME")]
    into_context: Option<ContextName>,
    #[command(flatten)]
    execution: DryRunArgs,
}

impl TransferArgs {
    pub(crate) async fn import(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let (own, other) = self.connect(connection).await?;
        let content = self.read(&other).await?;
        let content = prepare_import(&other, &own, content, &self.context()).await.map_err(failure)?;
        let report = import(&own, &content, self.execution.is_dry_run()).await.map_err(failure)?;
        self.finish(connection, &content, report)
    }

    pub(crate) async fn export(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let (own, other) = self.connect(connection).await?;
        let mut content = self.read(&own).await?.into_context(&self.context()).map_err(Failure::failed)?;
        let report = export(&other, &mut content, self.execution.is_dry_run()).await.map_err(failure)?;
        self.finish(connection, &content, report)
    }

    async fn connect(
        &self,
        connection: &ConnectionArgs,
    ) -> Result<(SchemaRegistry, SchemaRegistry), Failure> {
        let other = SchemaRegistry::foreign(&self.url, self.registry_config.as_deref())
            .await
            .map_err(Failure::usage)?;
        let controllers = Controllers { metadata: connection.client()?, http: connection.http() };
        Ok((SchemaRegistry::own(&controllers).await.map_err(failure)?, other))
    }

    async fn read(&self, source: &SchemaRegistry) -> Result<RegistryContent, Failure> {
        let content = source.read_all().await.map_err(failure)?;
        let versions = count(content.versions.len(), "version");
        let subjects = count(content.subjects().len(), "subject");
        say!("read {versions} of {subjects}");
        Ok(content)
    }

    fn context(&self) -> ContextName {
        self.into_context.clone().unwrap_or(ContextName::DEFAULT)
    }

    fn finish(
        &self,
        connection: &ConnectionArgs,
        content: &RegistryContent,
        report: ImportReport,
    ) -> Result<(), Failure> {
        content.warnings.iter().for_each(|warning| say!("warning: {warning}"));
        for problem in &report.unparsable {
            say!("warning: {problem}; it is served, but cannot be used to decode or validate records");
        }
        report.changed_guids.iter().for_each(|problem| say!("warning: {problem}"));
        if !report.changed_guids.is_empty() {
            let versions = count(report.changed_guids.len(), "version");
            say!(
                "warning: {versions} lost the GUID; records that have it in a header cannot be decoded there"
            );
        }
        let conflicts = report.conflicts.len();
        connection.output.emit(&TransferReport { report, dry_run: self.execution.is_dry_run() })?;
        if conflicts == 0 {
            return Ok(());
        }
        let advice = "add `--into-context NAME` to copy the schemas to a context with its own ids";
        Err(Failure::failed(format!("stopped because of {}; {advice}", count(conflicts, "conflict"))))
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct TransferReport {
    #[serde(flatten)]
    report: ImportReport,
    dry_run: bool,
}

impl Render for TransferReport {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let ImportReport { added, unchanged, conflicts, .. } = &self.report;
        conflicts.iter().try_for_each(|conflict| writeln!(out, "conflict: {conflict}"))?;
        if !conflicts.is_empty() && added + unchanged == 0 {
            return Ok(());
        }
        let verb = if self.dry_run { "would copy" } else { "copied" };
        writeln!(out, "{verb} {}; the target already had {unchanged}", count(*added, "version"))
    }
}
