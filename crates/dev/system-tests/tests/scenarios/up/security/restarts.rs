//! `dmq up --secure` restarts its processes, which find their certificates again.

use crate::up::{SecureCluster, signal};

#[tokio::test]
async fn processes_of_a_secure_cluster_are_restarted() {
    let cluster = SecureCluster::start().await;
    let killed = cluster.up.pid_of("broker-102");
    signal("KILL", killed);
    cluster.directory.wait_for_restart("broker-102", killed).await;
    // Waits for a healthy cluster before each process.
    cluster.admin(&["cluster", "restart"]).await;
    cluster.stop().await;
}
