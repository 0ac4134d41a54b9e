//! `dmq context`: name clusters and switch between them.

use std::io::{self, Write};

use clap::Subcommand;
use http_api::BrokerInfo;
use kafka_client::{Address, Cluster};
use metadata_client::api;
use serde::Serialize;

use crate::{
    connection::{ConfiguredCluster, ConnectionArgs, is_same_address, parse_brokers},
    contexts::{Context, Contexts},
    exit::Failure,
    kafka::BootstrapArgs,
    output::{Render, Table, comma_separated, or_dash, say},
    security::ClientSecurity,
    services::{DEFAULT_FILE, find_default_file},
};

/// The advice about a context whose cluster is unclear.
const NAME_CLUSTER: &str = "specify the cluster with --metadata URL or --services FILE";

/// Commands for contexts.
#[derive(Debug, Subcommand)]
pub(crate) enum ContextCommand {
    /// Save --metadata or --services, and --user, as a named context, replacing any context with
    /// the same name
    Add {
        /// Name of the context
        name: String,
        /// Bootstrap brokers [default: those in services.json, else ask the cluster]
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
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let mut contexts = Contexts::load()?;
        match self {
            Self::Add { name, bootstrap } => {
                let metadata = connection.nodes()?;
                let given = bootstrap.as_deref().map(parse_brokers).transpose()?;
                if !connection.names_cluster() {
                    check_default_cluster(connection, &contexts, &name, bootstrap.as_deref())?;
                }
                refuse_default_addresses(connection)?;
                let registered = find_brokers(connection).await?;
                if let Some(given) = given {
                    check_brokers(connection, given, &registered).await?;
                }
                let known = listed_brokers(connection)?.unwrap_or(registered);
                let bootstrap = bootstrap.or_else(|| (!known.is_empty()).then(|| known.join(",")));
                let nodes = comma_separated(&metadata);
                let brokers = or_dash(bootstrap.as_ref());
                let security = ClientSecurity::find(connection)?;
                let earlier =
                    contexts.contexts.insert(name.clone(), Context { metadata, bootstrap, security });
                contexts.save()?;
                let action = if earlier.is_some() { "replaced" } else { "added" };
                say!("{action} context `{name}`; select it with `dmq context use {name}`");
                say!("  metadata nodes: {nodes}\n  brokers: {brokers}");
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

/// Refuses to store the default ports on this machine, because the user has not chosen them.
fn refuse_default_addresses(connection: &ConnectionArgs) -> Result<(), Failure> {
    if connection.metadata.is_empty() && matches!(connection.cluster()?, ConfiguredCluster::Default) {
        return Err(Failure::usage(format!("this directory has no {DEFAULT_FILE}; {NAME_CLUSTER}")));
    }
    Ok(())
}

/// Refuses to store the addresses of the default cluster if the user probably means another one.
fn check_default_cluster(
    connection: &ConnectionArgs,
    contexts: &Contexts,
    name: &str,
    bootstrap: Option<&str>,
) -> Result<(), Failure> {
    let cluster = connection.cluster()?;
    let known = contexts.contexts.get(name);
    let reason = if bootstrap.is_some_and(|list| !cluster.has_brokers(list)) {
        "--bootstrap points to a different cluster than the configured metadata nodes".to_owned()
    } else if known.is_some_and(|known| !cluster.has_nodes(&known.metadata)) {
        format!("context `{name}` already exists, and points to a different cluster than the configured one")
    } else if known.is_none() && matches!(cluster, ConfiguredCluster::Context(_)) {
        format!("context `{name}` would point to the cluster of the current context")
    } else {
        return Ok(());
    };
    Err(Failure::usage(format!("{reason}; {NAME_CLUSTER}")))
}

/// Refuses brokers that do not belong to the metadata nodes. It compares the advertised addresses,
/// because different clusters can share the default cluster id.
async fn check_brokers(
    connection: &ConnectionArgs,
    given: Vec<Address>,
    registered: &[String],
) -> Result<(), Failure> {
    let is_registered =
        |address: &Address| registered.iter().any(|known| is_same_address(known, &address.to_string()));
    // An address can also be an alias or a load balancer.
    for address in given.into_iter().filter(|address| !is_registered(address)) {
        let broker = Cluster::new([address.clone()], BootstrapArgs::cluster_options(connection));
        let response = if registered.is_empty() { None } else { broker.refresh_all().await.ok() };
        if let Some(response) = response {
            if response.brokers.values().any(is_registered) {
                continue;
            }
            return Err(Failure::usage(format!(
                "--bootstrap {address} belongs to a different cluster than the metadata nodes, whose brokers \
                 are {}; correct one of the addresses, or omit --bootstrap",
                registered.join(",")
            )));
        }
        let cluster = connection.cluster()?;
        if cluster.has_nodes(&connection.metadata) && cluster.has_brokers(&address.to_string()) {
            continue;
        }
        let doubt = format!("cannot verify that {address} belongs to the cluster of the metadata nodes");
        if !connection.has_cluster_option() {
            return Err(Failure::usage(format!(
                "{doubt}; unset DMQ_METADATA and DMQ_SERVICES, and {NAME_CLUSTER}"
            )));
        }
        say!("warning: {doubt}");
    }
    Ok(())
}

/// Returns the brokers in the services file, if that names the cluster. While a new cluster starts,
/// only some of them are registered.
fn listed_brokers(connection: &ConnectionArgs) -> Result<Option<Vec<String>>, Failure> {
    if !connection.metadata.is_empty() {
        return Ok(None);
    }
    let ConfiguredCluster::Services(file) = connection.cluster()? else { return Ok(None) };
    Ok(file.kafka_addresses().ok().map(|addresses| addresses.iter().map(Address::to_string).collect()))
}

/// Finds the Kafka addresses of all brokers, or none if the cluster does not respond. This also
/// verifies the addresses of the metadata nodes.
async fn find_brokers(connection: &ConnectionArgs) -> Result<Vec<String>, Failure> {
    match connection.client()?.call(&api::brokers()).await {
        Ok(brokers) => {
            Ok(brokers.iter().flat_map(BrokerInfo::kafka_addresses).map(|it| it.to_string()).collect())
        }
        Err(error) => {
            say!("warning: the cluster does not respond: {error}");
            Ok(Vec::new())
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
