//! `dmq context`: name clusters and switch between them.

use std::io::{self, Write};

use clap::Subcommand;
use http_api::BrokerInfo;
use kafka_client::Address;
use metadata_client::api;
use serde::Serialize;

use crate::{
    connection::ConnectionArgs,
    contexts::{Context, Contexts},
    exit::Failure,
    output::{Render, Table, comma_separated, or_dash, say},
    security::ClientSecurity,
    services::find_default_file,
};

/// Commands for contexts.
#[derive(Debug, Subcommand)]
pub(crate) enum ContextCommand {
    /// Save --metadata or --services, and --user, as a named context, replacing any context with
    /// the same name
    Add {
        /// Name of the context
        name: String,
        /// Bootstrap brokers [default: ask the cluster]
        #[arg(long, short, value_name = "HOST:PORT[,...]")]
        bootstrap: Option<String>,
    },
    /// Select the cluster for all commands in directories without a services.json
    Use {
        /// Name of the context [default: select none]
        name: Option<String>,
    },
    /// List contexts
    #[command(visible_alias = "ls")]
    List,
    /// Remove a context; the cluster is not affected
    #[command(visible_alias = "rm")]
    Remove {
        /// Name of the context
        name: String,
    },
}

impl ContextCommand {
    /// Runs the command.
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let mut contexts = Contexts::load()?;
        match self {
            Self::Add { name, bootstrap } => {
                let metadata = connection.nodes()?;
                let bootstrap = match bootstrap {
                    Some(list) => {
                        Address::list(&list).map_err(|error| {
                            Failure::usage(format!("invalid value for --bootstrap: {error}"))
                        })?;
                        Some(list)
                    }
                    None => find_brokers(connection).await?,
                };
                let security = ClientSecurity::find(connection)?;
                contexts.contexts.insert(name.clone(), Context { metadata, bootstrap, security });
                contexts.save()?;
                say!("added context `{name}`; select it with `dmq context use {name}`");
            }
            Self::Use { name } => {
                if let Some(name) = &name {
                    contexts.find(name)?;
                    if let Some(file) = find_default_file() {
                        let file = file.display();
                        say!("{file} has priority in this directory; here, use --context {name}");
                    }
                }
                contexts.current = name;
                contexts.save()?;
            }
            Self::List => return connection.output.emit(&ContextList::new(contexts)),
            Self::Remove { name } => {
                contexts.find(&name)?;
                contexts.contexts.remove(&name);
                contexts.current = contexts.current.filter(|current| *current != name);
                contexts.save()?;
                say!("removed context `{name}`");
            }
        }
        Ok(())
    }
}

/// Finds the Kafka addresses of all brokers. This also verifies the addresses of the metadata
/// nodes.
async fn find_brokers(connection: &ConnectionArgs) -> Result<Option<String>, Failure> {
    match connection.client()?.call(&api::brokers()).await {
        Ok(brokers) => {
            let addresses: Vec<String> =
                brokers.iter().flat_map(BrokerInfo::kafka_addresses).map(|it| it.to_string()).collect();
            Ok((!addresses.is_empty()).then(|| addresses.join(",")))
        }
        Err(error) => {
            say!("the brokers are unknown, because the cluster does not respond: {error}");
            Ok(None)
        }
    }
}

/// The contexts of a user.
#[derive(Serialize)]
#[serde(transparent)]
struct ContextList(Vec<ContextView>);

#[derive(Serialize)]
struct ContextView {
    name: String,
    current: bool,
    #[serde(flatten)]
    context: Context,
}

impl ContextList {
    fn new(contexts: Contexts) -> Self {
        let Contexts { current, contexts } = contexts;
        let view = |(name, context)| ContextView { current: current.as_ref() == Some(&name), name, context };
        Self(contexts.into_iter().map(view).collect())
    }
}

impl Render for ContextList {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["CURRENT", "CONTEXT", "METADATA", "BROKERS", "USER"]);
        for ContextView { name, current, context } in &self.0 {
            table.row([
                or_dash(current.then_some("yes")),
                name.clone(),
                comma_separated(&context.metadata),
                or_dash(context.bootstrap.as_ref()),
                or_dash(context.security.user.as_ref()),
            ]);
        }
        table.write(out)
    }
}
