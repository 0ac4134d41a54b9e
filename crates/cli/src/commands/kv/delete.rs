//! `dmq kv delete`: deletes one key, or all keys with a prefix.

use clap::Args;
use common::Revision;
use http_api::{
    kv::{BatchOperation, BatchRequest, KeyInfo, KeyOperation, KeysQuery},
    query::Consistency,
};
use metadata_client::api;
use metadata_core::kv::limits::BATCH_OPERATIONS_MAX;

use super::{
    listing::list_all,
    sender::{KvSender, SenderArgs},
};
use crate::{
    commands::shared::execution::{ExecutionArgs, print_execution},
    connection::ConnectionArgs,
    exit::Failure,
    output::{count, say},
};

/// The keys to delete.
#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Key to delete
    key: String,
    /// Delete only if the key is at this revision
    #[arg(long, value_name = "REVISION")]
    if_revision: Option<Revision>,
    /// Delete all keys that begin with KEY; without `--execute`, only list them
    #[arg(long, conflicts_with_all = ["if_revision", "through", "times"])]
    prefix: bool,
    #[command(flatten)]
    execution: ExecutionArgs,
    #[command(flatten)]
    sender: SenderArgs,
}

impl DeleteArgs {
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let Self { key, if_revision, prefix, execution, sender } = self;
        if prefix {
            return delete_prefix(&key, execution, connection).await;
        }
        // A single key has no plan, and ignoring the flag would delete it.
        if execution.has_dry_run_flag() {
            return Err(Failure::usage("--dry-run needs --prefix"));
        }
        let delete = || api::kv::delete(&key, if_revision);
        connection
            .output
            .emit(&KvSender::new(connection, sender).await?.repeat(sender, "deletion", delete).await?)
    }
}

/// Deletes the keys that exist at the start, in batches. Only each batch is atomic.
async fn delete_prefix(
    prefix: &str,
    execution: ExecutionArgs,
    connection: &ConnectionArgs,
) -> Result<(), Failure> {
    // An unset variable in a script must not empty the store.
    if prefix.is_empty() {
        return Err(Failure::usage("the prefix is empty, so it would match all keys"));
    }
    let client = connection.client()?;
    let query = KeysQuery {
        prefix: prefix.to_owned(),
        consistency: Consistency::Linearizable,
        ..KeysQuery::default()
    };
    let found = list_all(&client, query).await?;
    let keys = count(found.keys.len(), "key");
    if execution.is_dry_run() {
        say!("Dry run. This would delete {keys}:");
        connection.output.emit(&found)?;
        print_execution();
        return Ok(());
    }
    for (index, batch) in found.keys.chunks(BATCH_OPERATIONS_MAX).enumerate() {
        let delete = |info: &KeyInfo| BatchOperation::Delete(KeyOperation { key: info.key.clone() });
        let request =
            BatchRequest { operations: batch.iter().map(delete).collect(), ..BatchRequest::default() };
        client.call(&api::kv::batch(&request)).await.map_err(|error| {
            let mut failure = Failure::from(error);
            if index > 0 {
                failure.message += "\n     only some keys were deleted; run the command again";
            }
            failure
        })?;
    }
    say!("deleted {keys}");
    connection.output.emit(&found)
}
