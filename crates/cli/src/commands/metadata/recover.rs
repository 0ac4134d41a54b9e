//! Arguments and output of `dmq metadata recover`.

use std::path::PathBuf;

use clap::Args;
use common::NodeId;
use explain::text::describe_acl;
use itertools::Itertools as _;
use metadata_core::State;
use operations::recovery::plan::{BackupReader, RecoveryOptions, StoppedNode};
use settings::broker_config::LOG_CLEANUP_PAUSED;

use crate::{
    commands::{
        backup::StorageArgs,
        raft::{DatabaseLocation, stopped_node},
        shared::execution::DryRunArgs,
    },
    connection::ConnectionArgs,
    exit::Failure,
    output::{notify, say},
};

/// The new quorum, and where to find the metadata.
#[derive(Debug, Args)]
pub(crate) struct RecoverArgs {
    /// ID of the new quorum's first node: the lowest one in services.json. It must be higher than
    /// any id used before
    #[arg(long, value_name = "ID")]
    id: NodeId,
    #[command(flatten)]
    location: DatabaseLocation,
    /// Database of a stopped node from the previous quorum, such as 2=sqlite:/data/raft-2.db; can
    /// be repeated
    #[arg(long = "database", value_name = "ID=DATABASE")]
    databases: Vec<StoppedNode>,
    /// Location of the backups, as for `dmq backup`; the newest one is used
    #[arg(long, value_name = "URL")]
    backup: Option<String>,
    /// File containing the backup's encryption key
    #[arg(long, value_name = "FILE", requires = "backup")]
    key_file: Option<PathBuf>,
    /// Continue although brokers do not respond, disks or logs are missing, or the keys are
    /// outdated. The missing records and changes are lost
    #[arg(long)]
    allow_missing: bool,
    #[command(flatten)]
    execution: DryRunArgs,
}

impl RecoverArgs {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let node = stopped_node(connection, self.id, &self.location);
        let options = RecoveryOptions {
            id: self.id,
            services: node.services.clone(),
            nodes: connection.nodes()?,
            databases: self.databases,
            allow_missing: self.allow_missing || self.execution.is_dry_run(),
            notify,
        };
        let backup = self
            .backup
            .map(|url| -> BackupReader { Box::pin(StorageArgs::last_metadata(url, self.key_file)) });
        let plan = options.plan(&connection.http(), backup).await?;
        warn_of_outdated_copy(&plan.state);
        if self.execution.is_dry_run() {
            return Ok(());
        }
        let database = plan.create_quorum(&node).await?;
        say!("created {database} for node {}; start this node with it now, and add the others", self.id);
        Ok(())
    }
}

fn warn_of_outdated_copy(state: &State) {
    say!("warning: this copy may be outdated; all changes after it are undone");
    let access = state.access();
    if !access.users().is_empty() {
        let users = access.users().iter().map(|(name, _)| name.as_str()).join(", ");
        say!(
            "     these users may have been deleted, or may have had other passwords, tokens or roles: {users}"
        );
    }
    if !access.acls().is_empty() {
        say!("     later Deny ACLs are missing, and these ACLs may have been revoked:");
        access.acls().iter().for_each(|acl| say!("       {}", describe_acl(&acl.to_binding())));
    }
    say!("     retention and compaction are paused; check the settings of all topics, then resume them:");
    say!("       dmq cluster config --reset {}", LOG_CLEANUP_PAUSED.name());
}
