//! `dmq broker add`: adds a broker to the cluster of a running `dmq up`.

use std::time::Duration;

use clap::Args;
use common::{BrokerId, Endpoint};
use launcher::up::built_in::{built_in_broker, port_offset};
use local_cluster::{Role, wait_until_ready};
use metadata_client::api;

use crate::{commands::up::find_connected, connection::ConnectionArgs, exit::Failure, output::say};

/// How long the new broker may take to become ready.
const READY_DEADLINE: Duration = Duration::from_secs(60);

/// The base for broker ids: the first broker gets this value plus one.
const IDS_START: i32 = 100;

/// The new broker.
#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// ID of the new broker [default: the highest existing id plus one]
    id: Option<BrokerId>,
    /// REST API port [default: 8084 for broker 104, and so on]
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
    /// Port for Kafka clients [default: 19095 for broker 104, and so on]
    #[arg(long, value_name = "PORT")]
    kafka_port: Option<u16>,
}

impl AddArgs {
    /// Starts the broker. If `dmq up` is not running, explains how to add a broker manually.
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let Some(up) = find_connected(connection) else {
            let id = match self.id {
                Some(id) => id,
                None => {
                    let brokers = connection.client()?.call(&api::brokers()).await?;
                    next_id(brokers.iter().map(|broker| broker.broker_id.0))
                }
            };
            return Err(Failure::failed(format!(
                "the cluster is not managed by one of your `dmq up` processes on this machine\n     \
                 add broker {id} to services.json on its machine, and run these commands there:\n       \
                 dmq broker --id {id}\n       dmq cluster rebalance"
            )));
        };
        let brokers = up.members.iter().filter(|member| member.role == Role::Broker);
        let id = self.id.unwrap_or_else(|| next_id(brokers.filter_map(|it| i32::try_from(it.id).ok())));
        let offset = port_offset(&up.brokers().map_err(Failure::failed)?);
        let default = built_in_broker(id, offset);
        let port = self.port.or_else(|| default.as_ref().map(|broker| broker.port));
        let kafka_port = self.kafka_port.or_else(|| default.and_then(|broker| broker.kafka_port));
        let (Some(port), Some(kafka_port)) = (port, kafka_port) else {
            return Err(Failure::usage(format!(
                "broker {id} has no default ports; choose them with --port and --kafka-port"
            )));
        };
        let pid = up.control.add_broker(id, port, kafka_port).await.map_err(Failure::failed)?;
        let url = Endpoint::new("localhost", port).url();
        wait_until_ready(&[url], READY_DEADLINE).await.map_err(Failure::failed)?;
        say!("`dmq up` has started broker {id} (pid {pid})");
        say!("`dmq cluster rebalance` moves replicas to it");
        say!("The next `dmq up` in the same directory also starts it");
        Ok(())
    }
}

fn next_id(ids: impl Iterator<Item = i32>) -> BrokerId {
    BrokerId(ids.max().unwrap_or(IDS_START).saturating_add(1))
}
