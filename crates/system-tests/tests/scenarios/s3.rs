//! Tiered storage and backups with an S3 server. The other scenarios use a directory instead.

use testkit::S3Server;

use crate::{lost_cluster, tiered_storage};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tiered_storage_on_s3() {
    let server = S3Server::start().unwrap_or_else(|error| panic!("{error}"));
    tiered_storage::check(&server.url("tiers"), Some(&server)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_cluster_is_restored_on_s3() {
    let server = S3Server::start().unwrap_or_else(|error| panic!("{error}"));
    lost_cluster::check(&server.url("backups"), &server.variables()).await;
}
