//! Rules for a follower that receives records without asking for each of them.
//!
//! After one accepted fetch, the leader sends all further records. The follower fetches again only
//! to confirm records. In between, one heartbeat for all of its partitions shows that it is alive.

use common::{BrokerEpoch, BrokerId};

use super::{FollowerFetch, state::Leader};
use crate::ReplicaLog;

impl Leader {
    /// Whether the leader may go on sending records to the follower whose `fetch` it has accepted.
    /// If not, the follower must fetch again, for example because it was removed from the ISR.
    pub fn continues(&self, fetch: &FollowerFetch) -> bool {
        fetch.leader_epoch == self.leader_epoch && self.knows_progress(fetch.broker_id, fetch.broker_epoch)
    }

    /// Records that a follower still followed this leader at `at_ms`. This confirms no records.
    ///
    /// Only the latest heartbeat matters, and only for [`Leader::on_log_change`] and
    /// [`Leader::is_cut_off`]. Call this right before them, so that an idle partition has no work.
    pub fn on_heartbeat(&mut self, id: BrokerId, broker_epoch: BrokerEpoch, at_ms: i64) {
        if self.knows_progress(id, broker_epoch)
            && let Some(follower) = self.followers.get_mut(&id)
        {
            follower.fetched_ms = follower.fetched_ms.max(Some(at_ms));
            if follower.log_end >= Some(self.evaluated_end) {
                follower.caught_up_ms = follower.caught_up_ms.max(Some(at_ms));
            }
        }
    }

    /// Whether time alone can change the ISR or the high watermark. If not, [`Leader::tick`] has no
    /// effect until after the next event.
    pub fn needs_tick(&self, log: &impl ReplicaLog) -> bool {
        (!self.is_ready() && !self.is_under_min_isr())
            || self.followers.iter().any(|(id, follower)| {
                if self.isr.contains(id) {
                    follower.log_end < Some(log.log_end())
                        || !self.online.contains_key(id)
                        || self.is_dispensable(*id)
                } else {
                    follower.log_end.is_some() && self.is_eligible(*id, follower)
                }
            })
    }

    /// Whether the newest registration of a follower has fetched since it last left the ISR.
    fn knows_progress(&self, id: BrokerId, broker_epoch: BrokerEpoch) -> bool {
        let follower = self.followers.get(&id);
        follower.is_some_and(|it| it.broker_epoch == Some(broker_epoch) && it.log_end.is_some())
            && self.online.get(&id).is_none_or(|online| *online <= broker_epoch)
    }
}
