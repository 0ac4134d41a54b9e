//! `dmq schema delete`.

use std::io::{self, Write};

use clap::Args;
use operations::schemas::{
    delete::{DeleteOptions, Deletion, delete_versions},
    registry::{Registry, VersionArg},
};

use crate::{
    Dmq,
    commands::shared::execution::DryRunArgs,
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, comma_separated, notify, show_status},
};

/// The arguments of `dmq schema delete`.
#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Subject for all of its versions, or one version: orders-value:3
    #[arg(value_name = "SUBJECT[:N]")]
    target: VersionArg,
    /// Also remove the schemas, after reading all topics to check that no record uses them
    #[arg(long)]
    permanent: bool,
    /// Read only this topic; can be repeated. Records in other topics become unreadable
    #[arg(long = "topic", value_name = "TOPIC", value_delimiter = ',', requires = "permanent")]
    topics: Vec<String>,
    #[command(flatten)]
    execution: DryRunArgs,
}

impl DeleteArgs {
    pub(super) async fn run(self, registry: &Registry, connection: &ConnectionArgs) -> Result<(), Failure> {
        let Self { target, permanent, topics, execution } = self;
        let dry_run = execution.is_dry_run();
        let options = DeleteOptions { target, permanent, topics, dry_run, notify, status: show_status };
        connection.output.emit(&delete_versions(&options, registry, connection).await?)
    }
}

impl Render<Dmq> for Deletion {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let verb = if self.dry_run { "would delete" } else { "deleted" };
        let noun = if self.versions.len() == 1 { "version" } else { "versions" };
        let effect = if self.permanent { " permanently" } else { "; stored records remain readable" };
        writeln!(out, "{verb} {noun} {} of `{}`{effect}", comma_separated(&self.versions), self.subject)
    }
}
