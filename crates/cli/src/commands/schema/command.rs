//! The subcommands of `dmq schema`.

use clap::Subcommand;
use operations::schemas::registry::Registry;

use super::{
    check::{AddArgs, CheckArgs},
    config::ConfigArgs,
    delete::DeleteArgs,
    show::{DiffArgs, GetArgs, ListArgs},
    transfer::TransferArgs,
    usage,
};
use crate::{connection::ConnectionArgs, exit::Failure};

/// Commands for schemas.
#[derive(Debug, Subcommand)]
pub(crate) enum SchemaCommand {
    /// List the subjects with their latest versions
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Print a schema
    #[command(aliases = ["describe", "show"])]
    Get(GetArgs),
    /// Register a file as the next version of a subject
    ///
    /// Imported files are registered first, each under the name by which it is imported. Nothing
    /// changes if the subject already has the schema.
    #[command(aliases = ["create", "register"])]
    Add(AddArgs),
    /// Check whether a subject accepts a file, and show the fix for each difference
    ///
    /// Nothing is registered. The exit code is 1 if the schema is incompatible, or if it cannot
    /// read one of the records that --records selects. It is 2 if the subject does not exist.
    Check(CheckArgs),
    /// Show the difference between two versions, or between a version and a file
    Diff(DiffArgs),
    /// Show the versions in a topic's records, with their writers and the groups that lag behind
    ///
    /// This reads the whole topic.
    Usage {
        /// Name of the topic
        topic: String,
    },
    /// Show or change the compatibility level and the mode
    Config(ConfigArgs),
    /// Delete a subject or a version; by default, its records remain readable
    #[command(visible_alias = "rm")]
    Delete(DeleteArgs),
    /// Copy the schemas of another registry into this cluster, with the same ids
    Import(TransferArgs),
    /// Copy the schemas of this cluster into another registry, with the same ids
    Export(TransferArgs),
}

impl SchemaCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let output = connection.output;
        let registry = || Registry::connect(connection);
        match self {
            Self::List(args) => args.run(&registry().await?, output).await,
            Self::Get(args) => args.run(&registry().await?, output).await,
            Self::Add(args) => args.run(&registry().await?, connection).await,
            Self::Check(args) => Box::pin(args.run(&registry().await?, connection)).await,
            Self::Diff(args) => args.run(&registry().await?, output).await,
            Self::Usage { topic } => Box::pin(usage::run(&topic, &registry().await?, connection)).await,
            Self::Config(args) => args.run(&registry().await?, output).await,
            Self::Delete(args) => Box::pin(args.run(&registry().await?, connection)).await,
            Self::Import(args) => Box::pin(args.import(connection)).await,
            Self::Export(args) => Box::pin(args.export(connection)).await,
        }
    }
}
