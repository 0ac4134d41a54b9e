//! Each pool that a server reports has a share in the table of memory, and does not exceed it.

use std::collections::BTreeMap;

use runtime::memory::{LIMIT_VARIABLE, MemoryShare, Role};

use super::cluster::{SecureCluster, Sender};

const LIMIT_BYTES: usize = 512 << 20;

/// These count items whose memory is in another pool, or in the share of the metadata.
const COUNTED_ELSEWHERE: [&str; 9] = [
    "active_producers",
    "decompression_queue",
    "deleted_topics",
    "group_settings",
    "metadata_idempotency_keys",
    "partition_memory",
    "partitions",
    "replicas",
    "topics",
];

/// The pools whose sizes are the same on all metadata nodes, by the share that must hold them.
const FIXED_POOLS: [(MemoryShare, &[&str]); 3] = [
    (MemoryShare::Keys, &["kv_keys"]),
    (MemoryShare::KeyRequests, &["kv_idempotency_keys", "kv_results", "kv_sessions"]),
    (MemoryShare::KeyWrites, &["kv_writes"]),
];

async fn pool_sizes(cluster: &SecureCluster, port: u16) -> BTreeMap<String, usize> {
    let (_, metrics) = cluster.send(port, Sender::Administrator, "GET", "/metrics", None).await;
    let series = metrics.lines().filter(|line| line.starts_with("dmq_pool_max_bytes{"));
    let size = |line: &str| {
        let name = line.split_once("pool=\"")?.1.split('"').next()?;
        Some((name.to_owned(), line.rsplit(' ').next()?.parse::<f64>().ok()? as usize))
    };
    series.map(|line| size(line).unwrap()).collect()
}

#[tokio::test]
async fn each_reported_pool_has_the_size_of_its_share() {
    let limit = (LIMIT_VARIABLE.to_owned(), LIMIT_BYTES.to_string());
    let cluster = SecureCluster::start_with(|spec| spec.variables.push(limit)).await;
    let broker = pool_sizes(&cluster, cluster.broker_port()).await;
    let mut node = pool_sizes(&cluster, cluster.metadata_port()).await;
    assert!(broker.contains_key("groups"), "{broker:?}");
    for (share, names) in FIXED_POOLS {
        let bytes: usize = names.iter().map(|name| node.remove(*name).unwrap()).sum();
        assert!(bytes <= share.bytes_at(LIMIT_BYTES), "{names:?} have {bytes} bytes");
    }
    for (role, pools) in [(Role::Broker, broker), (Role::Node, node)] {
        for (name, bytes) in pools {
            let fits =
                MemoryShare::of_pool(role, &name).is_some_and(|share| bytes <= share.bytes_at(LIMIT_BYTES));
            assert!(
                fits || COUNTED_ELSEWHERE.contains(&name.as_str()),
                "{role:?}: no share has the {bytes} bytes of `{name}`"
            );
        }
    }
}
