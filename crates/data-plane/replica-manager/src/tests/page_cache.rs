//! Tests which replicas release their page cache.

use std::sync::Arc;

use commit_log::disk::sim::SimDisk;
use common::{BrokerId, Offset};
use replica::Isolation;

use crate::{
    durability::checkpoint::Checkpoint,
    partition::Partition,
    serve::fetch::Reader,
    testing::{ME, leader, partition},
};

fn follower(cleanup_policy: &str) -> Arc<Partition> {
    let settings = [("cleanup.policy".into(), cleanup_policy.into())].into();
    let replicas = [BrokerId(ME.0 + 1), ME];
    partition(&SimDisk::new(), &settings, &["follower.page.cache.bytes=500"], &replicas, &replicas)
}

#[test]
fn only_followers_without_readers_release_their_cache() {
    let limit = |partition: &Partition| Checkpoint::take_cache_limit(partition, &mut partition.lock());
    assert_eq!(limit(&leader(&SimDisk::new(), &[])), None);
    assert_eq!(limit(&follower("compact")), None);
    let follower = follower("delete");
    assert_eq!(limit(&follower), Some(500));
    let reader = Reader {
        isolation: Isolation::ReadUncommitted,
        leader_epoch: None,
        last_fetched_epoch: None,
        from_follower: true,
    };
    drop(follower.plan_read(reader, Offset(0), 1).unwrap());
    assert_eq!([limit(&follower), limit(&follower)], [None, Some(500)]);
}
