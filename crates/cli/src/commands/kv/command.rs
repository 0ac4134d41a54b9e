//! The subcommands of `dmq kv`.

use std::{
    fs,
    io::{self, Read as _},
    time::Duration,
};

use clap::Subcommand;
use common::Revision;
use http_api::{
    kv::{BatchRequest, KeyList, KeyQuery, KeysQuery, PutKeyRequest},
    query::Consistency,
};
use metadata_client::{MetadataClient, api};
use runtime::clock;

use super::{
    changes,
    delete::DeleteArgs,
    listing::list_all,
    lock::{ElectArgs, LockArgs},
    sender::{KvSender, SenderArgs},
    value::parse_value,
};
use crate::{commands::shared::time::parse_age, connection::ConnectionArgs, exit::Failure, watch::WatchArgs};

/// Commands for the key-value store.
#[derive(Debug, Subcommand)]
pub(crate) enum KvCommand {
    /// Set a value: `dmq kv put app/db '{"host": "db1"}'`
    Put {
        /// Key, for example `app/db`
        key: String,
        /// JSON value; text that is not valid JSON is stored as a string
        value: String,
        /// Write only if the key is at this revision; 0 means that the key must not exist
        #[arg(long, value_name = "REVISION")]
        if_revision: Option<Revision>,
        /// Delete the key this long after its last write
        #[arg(long, value_name = "TIME", value_parser = parse_age)]
        ttl: Option<Duration>,
        #[command(flatten)]
        sender: SenderArgs,
    },
    /// Print a value. `-o json` also shows its revision and the staleness of the response
    Get {
        /// Key to read
        key: String,
        /// Include every change that was acknowledged before this request
        #[arg(long)]
        linearizable: bool,
        /// Maximum staleness of the response, such as 50ms
        #[arg(long, value_name = "TIME", value_parser = parse_age, conflicts_with = "linearizable")]
        max_staleness: Option<Duration>,
        #[command(flatten)]
        sender: SenderArgs,
    },
    /// Delete a key, or all keys with a prefix
    #[command(visible_alias = "rm")]
    Delete(DeleteArgs),
    /// List keys with their values
    #[command(visible_alias = "ls")]
    List {
        /// List only keys that begin with this text
        #[arg(default_value = "")]
        prefix: String,
        #[command(flatten)]
        watch: WatchArgs,
    },
    /// Print changes until Ctrl-C
    Watch {
        /// Print only changes to keys that begin with this text
        #[arg(default_value = "")]
        prefix: String,
        /// Begin after this revision [default: with the next change]
        #[arg(long, value_name = "REVISION")]
        since: Option<Revision>,
    },
    /// Add to a counter and print the result: `dmq kv add visits`
    #[command(mut_arg("through", |it| it.hide(false)), mut_arg("times", |it| it.hide(false)))]
    Add {
        /// Key of the counter; a missing key counts as 0
        key: String,
        /// Number to add
        #[arg(default_value_t = 1, allow_hyphen_values = true)]
        number: i64,
        #[command(flatten)]
        sender: SenderArgs,
    },
    /// Perform several operations atomically
    Batch {
        /// File containing the batch, in the REST API's JSON format; `-` means standard input
        #[arg(default_value = "-")]
        file: String,
        #[command(flatten)]
        sender: SenderArgs,
    },
    /// Run a command while this process holds a lock: `dmq kv lock backup -- ./backup.sh`
    Lock(LockArgs),
    /// Run a command while this process is the leader; campaign again if leadership is lost
    Elect(ElectArgs),
    /// Show the size of the store
    Status,
}

impl KvCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let output = connection.output;
        match self {
            Self::Put { key, value, if_revision, ttl, sender } => {
                let request = PutKeyRequest {
                    value: parse_value(value)?,
                    if_revision,
                    session: None,
                    ttl_ms: ttl.map(clock::as_ms),
                    max_wait_ms: None,
                };
                let put = || api::kv::put(&key, &request);
                output.emit(&KvSender::new(connection, sender).await?.repeat(sender, "write", put).await?)
            }
            Self::Get { key, linearizable, max_staleness, sender } => {
                let query = KeyQuery {
                    consistency: if linearizable { Consistency::Linearizable } else { Consistency::Local },
                    max_staleness_ms: max_staleness.map(clock::as_ms),
                    ..KeyQuery::default()
                };
                let get = || api::kv::get(&key, &query);
                output.emit(&KvSender::new(connection, sender).await?.repeat(sender, "read", get).await?)
            }
            Self::Delete(args) => args.run(connection).await,
            Self::Add { key, number, sender } => {
                let add = || api::kv::add(&key, number);
                output.emit(&KvSender::new(connection, sender).await?.repeat(sender, "addition", add).await?)
            }
            Self::Batch { file, sender } => {
                let request = read_batch(&file)?;
                let batch = || api::kv::batch(&request);
                output.emit(&KvSender::new(connection, sender).await?.repeat(sender, "request", batch).await?)
            }
            Self::List { prefix, watch } => {
                let client = connection.client()?;
                watch.emit(output, async || list(&client, &prefix).await).await
            }
            Self::Watch { prefix, since } => changes::watch(connection, prefix, since).await,
            Self::Lock(args) => args.run(connection).await,
            Self::Elect(args) => args.run(connection).await,
            Self::Status => output.emit(&connection.client()?.call(&api::kv::status()).await?),
        }
    }
}

/// Returns all keys with a prefix, and the revision of the first page.
async fn list(client: &MetadataClient, prefix: &str) -> Result<KeyList, Failure> {
    list_all(client, KeysQuery { prefix: prefix.to_owned(), ..KeysQuery::default() }).await
}

fn read_batch(file: &str) -> Result<BatchRequest, Failure> {
    let text = if file == "-" {
        let mut text = String::new();
        io::stdin().read_to_string(&mut text).map(|_| text)
    } else {
        fs::read_to_string(file)
    };
    let text = text.map_err(|error| Failure::usage(format!("cannot read {file}: {error}")))?;
    serde_json::from_str(&text).map_err(|error| Failure::usage(format!("invalid batch in {file}: {error}")))
}
