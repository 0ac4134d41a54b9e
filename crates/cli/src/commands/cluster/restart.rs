//! `dmq cluster restart`: a rolling restart of the cluster that `dmq up` runs, or its steps for
//! other clusters.

use std::{
    io::{self, Write},
    path::PathBuf,
};

use clap::Args;
use http_api::ClusterImage;
use launcher::up::{restart::restart, up_cluster::UpCluster};
use metadata_client::api;
use serde::Serialize;
use transport::client_url;

use crate::{
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, Table, notify},
    security::use_local_cluster,
    services::CLUSTER_DIRECTORY,
};

/// The location of the cluster.
#[derive(Debug, Args)]
pub(crate) struct RestartArgs {
    /// The data directory of `dmq up`
    #[arg(long, value_name = "DIR", default_value = ".")]
    data_dir: PathBuf,
}

impl RestartArgs {
    /// Restarts the cluster, or lists the steps if `dmq up` does not run it.
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let directory = self.data_dir.join(CLUSTER_DIRECTORY);
        match UpCluster::find(&directory, &connection.nodes()?) {
            Some(cluster) => {
                use_local_cluster(&directory)?;
                restart(&cluster, notify).await
            }
            None => {
                let image = connection.client()?.call(&api::cluster()).await?;
                connection.output.emit(&RestartSteps::new(&image))
            }
        }
    }
}

/// The processes of a cluster in restart order.
#[derive(Serialize)]
#[serde(transparent)]
struct RestartSteps(Vec<RestartStep>);

/// A process to restart.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RestartStep {
    process: String,
    url: String,
}

impl RestartSteps {
    fn new(image: &ClusterImage) -> Self {
        let brokers = image
            .brokers
            .iter()
            .map(|broker| RestartStep { process: format!("broker {}", broker.broker_id), url: broker.url() });
        let mut nodes: Vec<_> = image.active_metadata_nodes.iter().collect();
        nodes.sort_by_key(|node| Some(node.node_id) == image.controller_leader_id);
        let nodes = nodes.into_iter().map(|node| RestartStep {
            process: format!("metadata node {}", node.node_id),
            url: node.url.clone(),
        });
        Self(brokers.chain(nodes).collect())
    }
}

impl Render for RestartSteps {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "No `dmq up` runs this cluster here. Restart its processes in this order, for")?;
        writeln!(
            out,
            "example with systemctl. Before each step, wait until `dmq cluster status` exits with 0.\n"
        )?;
        let mut table = Table::new(["STEP", "PROCESS", "URL"]);
        for (position, step) in self.0.iter().enumerate() {
            table.row([(position + 1).to_string(), step.process.clone(), client_url(&step.url).into_owned()]);
        }
        table.write(out)
    }
}
