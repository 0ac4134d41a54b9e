//! Tiered storage and backups with an S3 server. The other scenarios use a directory instead.

use std::{
    io,
    sync::atomic::{AtomicBool, Ordering},
};

use futures_util::{StreamExt as _, stream};
use testkit::S3Server;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

use crate::{lost_cluster, tiered_storage};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tiered_storage_on_s3() {
    let server = S3Server::start().unwrap_or_else(|error| panic!("{error}"));
    let url = server.url("tiers");
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let trap = UploadTrap { server, listener, is_armed: AtomicBool::new(false) };
    tokio::select! {
        () = trap.relay_all() => {}
        () = Box::pin(tiered_storage::check(&url, Some(&trap))) => {}
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_cluster_is_restored_on_s3() {
    let server = S3Server::start().unwrap_or_else(|error| panic!("{error}"));
    lost_cluster::check(&server.url("backups"), &server.variables()).await;
}

/// Only requests that write records are larger.
const SMALL_REQUEST_BYTES: u64 = 50_000;

const ENDPOINT: &str = "AWS_ENDPOINT";

/// A relay that pauses the server when an upload of records begins. If the server were paused
/// earlier, the broker would wait for the identity of the store instead.
pub(crate) struct UploadTrap {
    server: S3Server,
    listener: TcpListener,
    is_armed: AtomicBool,
}

impl UploadTrap {
    pub(crate) fn variables(&self) -> Vec<(String, String)> {
        let endpoint = (ENDPOINT.to_owned(), format!("http://{}", self.listener.local_addr().unwrap()));
        self.server.variables().into_iter().filter(|(name, _)| name != ENDPOINT).chain([endpoint]).collect()
    }

    pub(crate) fn arm(&self) {
        self.is_armed.store(true, Ordering::Relaxed);
    }

    pub(crate) fn holds_upload(&self) -> bool {
        self.server.unread_bytes().unwrap() > SMALL_REQUEST_BYTES
    }

    pub(crate) fn release(&self) {
        self.server.resume().unwrap();
    }

    /// Runs until the future is dropped.
    async fn relay_all(&self) {
        let clients = stream::repeat(()).then(|()| self.listener.accept());
        // Connections break when a broker is killed.
        clients.for_each_concurrent(None, async |client| drop(self.relay(client.unwrap().0).await)).await;
    }

    async fn relay(&self, mut client: TcpStream) -> io::Result<()> {
        let (_, url) = self.server.variables().into_iter().find(|(name, _)| name == ENDPOINT).unwrap();
        let mut server = TcpStream::connect(url.trim_start_matches("http://")).await?;
        let (mut from_client, mut to_client) = client.split();
        let (mut from_server, mut to_server) = server.split();
        let requests = async {
            let mut bytes = Vec::with_capacity(1 << 16);
            while from_client.read_buf(&mut bytes).await? > 0 {
                let text = String::from_utf8_lossy(&bytes);
                let length =
                    text.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
                if length > Some(SMALL_REQUEST_BYTES) && self.is_armed.swap(false, Ordering::Relaxed) {
                    self.server.pause()?;
                }
                to_server.write_all(&bytes).await?;
                bytes.clear();
            }
            Ok(())
        };
        tokio::select! {
            result = requests => result,
            result = tokio::io::copy(&mut from_server, &mut to_client) => result.map(drop),
        }
    }
}
