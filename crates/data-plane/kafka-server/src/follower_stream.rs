//! Serves the replication stream of a follower that [`crate::followers`] has identified.

use std::sync::Arc;

use common::{PartitionId, TopicId};
use metadata_core::State;
use replica_manager::{
    Partition, Quota, Services,
    replication::{FollowerHandshake, LeaderHost, serve_follower},
};
use runtime::{
    budget::{Class, Owner},
    connections::record_request,
};
use transport::Stream;

use crate::Server;

/// Serves the stream of a follower while its registration lasts. Returns why the stream has ended.
pub(super) async fn serve(stream: &mut Stream, server: &Arc<Server>, follower: FollowerHandshake) -> String {
    let FollowerHandshake { broker_id, broker_epoch, .. } = follower;
    let owner = Owner::Follower(broker_id);
    record_request(&owner, Class::Replication);
    let memory = server.memory.responses.account(owner, Class::Replication);
    let replaced = server.followers.replace_stream(broker_id);
    let is_outdated = |state: &State| {
        state.broker(broker_id).is_none_or(|it| it.broker_epoch != broker_epoch).then_some(())
    };
    tokio::select! {
        biased;
        () = server.image.wait_for(is_outdated) => "the follower's registration has ended".to_owned(),
        _ = replaced => "the follower has opened another connection".to_owned(),
        Err(error) = serve_follower(stream, Arc::<Server>::clone(server), follower, memory) => error.to_string(),
    }
}

impl LeaderHost for Server {
    fn services(&self) -> &Services {
        self.partitions.services()
    }

    fn quota(&self) -> &Quota {
        self.partitions.leader_quota()
    }

    fn replica(&self, topic: TopicId, partition: PartitionId) -> Option<Arc<Partition>> {
        self.partitions.get_by_id(topic, partition)
    }

    fn count_sent(&self, bytes: usize) {
        self.metrics.fetch_requests.inc();
        self.metrics.replication_bytes_out.inc_by(bytes as u64);
    }

    fn count_refused(&self) {
        self.metrics.fetch_requests.inc();
        self.metrics.failed_fetch.inc();
    }
}
