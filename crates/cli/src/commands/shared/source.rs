//! The other cluster that `dmq mirror` and `dmq backup` read from.

use kafka_client::{Cluster, ForeignCluster};

use crate::exit::{Exit, Failure};

/// Checks that this process can log in to another cluster.
pub(in crate::commands) async fn check_source(
    access: &ForeignCluster,
    cluster: &Cluster,
) -> Result<(), Failure> {
    access.check().await.map_err(Failure::usage)?;
    cluster.refresh_all().await.map(drop).map_err(|error| {
        let advice = "check its address, and the TLS settings and the login in --source-config";
        let exit = if error.is_retriable() { Exit::Unavailable } else { Exit::Failed };
        Failure::new(exit, format!("cannot connect to the source: {error}; {advice}"))
    })
}
