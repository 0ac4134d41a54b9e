//! Pauses compaction from before the cut until the compacted topics are copied.
//!
//! Otherwise, compaction could remove a record because a newer one with the same key follows the
//! cut, and the backup would lack that key. A broker can miss or lose the pause, so a copy with
//! offset gaps is valid only if one of these conditions holds:
//!
//! - Compaction was paused on all brokers throughout.
//! - The partition had the same leader throughout, and compaction was paused on it. Other replicas
//!   do not matter, because the leader of a compacted log never takes records from them.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use common::{BrokerEpoch, BrokerId, BrokerStatus, PartitionId, Topic};
use futures_util::future::{Either, join_all, select};
use http_api::backups::{PAUSE_MS_MAX, PauseCompactionRequest};
use kafka_client::Leader;
use metadata_client::api;
use metadata_core::Record;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use crate::{BackupError, controllers::Controllers};

const RENEWAL_INTERVAL: Duration = Duration::from_secs(4);

const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a confirmed pause is trusted. It includes a margin, since a broker's clock can run
/// faster than ours.
const CONFIRMED_TIME: Duration = Duration::from_millis(PAUSE_MS_MAX / 10 * 9);

/// The epochs of the brokers that kept compaction paused throughout, assuming that they have not
/// restarted.
#[derive(Debug, Default)]
pub(crate) struct PausedBrokers(BTreeMap<BrokerId, BrokerEpoch>);

/// Runs `work` while compaction is paused on the brokers. Clusters without `controllers` do not
/// support the pause.
pub(crate) async fn during_pause<T>(
    controllers: Option<&Controllers>,
    work: impl Future<Output = Result<T, BackupError>>,
) -> Result<(T, PausedBrokers), BackupError> {
    let Some(controllers) = controllers else { return Ok((work.await?, PausedBrokers::default())) };
    let mut pause = CompactionPause::new(controllers).await?;
    pause.send(PAUSE_MS_MAX).await;
    let mut work = pin!(work);
    let result = loop {
        if let Either::Left((result, _)) = select(work.as_mut(), pin!(sleep(RENEWAL_INTERVAL))).await {
            break result;
        }
        if let Either::Left((result, renewal)) = select(work.as_mut(), pin!(pause.send(PAUSE_MS_MAX))).await {
            // Finish the renewal, since its responses may be the only ones to report an expired
            // pause.
            renewal.await;
            break result;
        }
    };
    pause.send(0).await;
    let paused = pause.brokers.iter().filter(|broker| matches!(broker.state, PauseState::Until(_)));
    Ok((result?, PausedBrokers(paused.map(|broker| (broker.id, broker.epoch)).collect())))
}

struct CompactionPause<'a> {
    controllers: &'a Controllers,
    id: Uuid,
    /// The brokers that were not offline when the pause began.
    brokers: Vec<PausedBroker>,
}

struct PausedBroker {
    id: BrokerId,
    epoch: BrokerEpoch,
    url: String,
    state: PauseState,
}

/// The known state of the pause on one broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PauseState {
    /// The first request is still in flight.
    Requested,
    /// The pause began before the cut, and lasts at least until this time.
    Until(Instant),
    /// The broker may have begun a compaction.
    Lost,
}

impl PauseState {
    /// Returns the state at `now`, after a request sent at `sent`. `expired` is the broker's
    /// response, if it sent one.
    fn after_request(self, sent: Instant, expired: Option<bool>, now: Instant) -> Self {
        match (self, expired) {
            (Self::Until(end), _) if end <= now => Self::Lost,
            (Self::Requested | Self::Until(_), Some(false)) => Self::Until(sent + CONFIRMED_TIME),
            (Self::Until(_), None) => self,
            _ => Self::Lost,
        }
    }
}

impl<'a> CompactionPause<'a> {
    async fn new(controllers: &'a Controllers) -> Result<Self, BackupError> {
        let brokers = controllers.metadata.call(&api::brokers()).await?;
        let online = brokers.iter().filter(|broker| broker.status != BrokerStatus::Offline);
        let brokers = online.map(|broker| PausedBroker {
            id: broker.broker_id,
            epoch: broker.broker_epoch,
            url: broker.url(),
            state: PauseState::Requested,
        });
        Ok(Self { controllers, id: Uuid::new_v4(), brokers: brokers.collect() })
    }

    /// Sets the pause duration on all brokers that respond.
    async fn send(&mut self, limit_ms: u64) {
        let http = &self.controllers.http;
        let sent = Instant::now();
        let call = api::pause_compaction(&PauseCompactionRequest { id: self.id, limit_ms });
        let requests = self.brokers.iter().map(|broker| call.send_within(http, &broker.url, REQUEST_TIMEOUT));
        let responses = join_all(requests).await;
        for (broker, response) in self.brokers.iter_mut().zip(responses) {
            let expired = response.ok().map(|response| response.expired);
            broker.state = broker.state.after_request(sent, expired, Instant::now());
        }
    }
}

/// Shows which partitions were safe from compaction during a pause.
#[derive(Debug, Default)]
pub(crate) struct PauseProof {
    /// The brokers on which compaction was paused throughout.
    paused: BTreeSet<BrokerId>,
    others: BTreeSet<BrokerId>,
    /// The topics after the pause, by id.
    topics: BTreeMap<Uuid, Arc<Topic>>,
}

impl PauseProof {
    /// Checks the paused brokers against the current metadata. A broker that has restarted either
    /// has a new registration or has not led any partition since.
    pub(crate) async fn read(controllers: &Controllers, paused: &PausedBrokers) -> Result<Self, BackupError> {
        let mut proof = Self::default();
        for record in controllers.metadata.call(&api::snapshot()).await? {
            match serde_json::from_str(record.get()) {
                Ok(Record::Broker { broker }) => {
                    let has_paused = paused.0.get(&broker.broker_id) == Some(&broker.broker_epoch);
                    let brokers = if has_paused { &mut proof.paused } else { &mut proof.others };
                    brokers.insert(broker.broker_id);
                }
                Ok(Record::Topic { topic }) => {
                    proof.topics.insert(topic.topic_id.0, topic);
                }
                _ => {}
            }
        }
        Ok(proof)
    }

    /// Whether all brokers that may have served the partition's records had paused compaction.
    /// `leader` is the partition's leader before the cut.
    pub(crate) fn covers(&self, topic_id: Uuid, partition: PartitionId, leader: Option<Leader>) -> bool {
        let Some(leader) = leader.filter(|leader| self.paused.contains(&leader.broker)) else { return false };
        let topic = self.topics.get(&topic_id);
        let current = topic.and_then(|topic| topic.partitions.get(usize::try_from(partition.0).ok()?));
        self.others.is_empty() || current.is_some_and(|current| current.leader_epoch == leader.epoch)
    }
}

#[cfg(test)]
mod tests {
    use common::{LeaderEpoch, Partition, TopicId, TopicName};

    use super::*;

    /// Whether a pause lasts, after requests with their time in seconds and their response.
    fn lasts(requests: &[(u64, Option<bool>)]) -> bool {
        let start = Instant::now();
        let state = requests.iter().fold(PauseState::Requested, |state, (seconds, expired)| {
            let sent = start + Duration::from_secs(*seconds);
            state.after_request(sent, *expired, sent)
        });
        state != PauseState::Lost
    }

    #[test]
    fn a_pause_counts_only_without_interruptions() {
        let confirmed = Some(false);
        let failed = None;
        assert!(lasts(&[(0, confirmed), (50, confirmed), (100, confirmed)]));
        assert!(lasts(&[(0, confirmed), (4, failed), (8, failed)]), "the broker has died since");
        assert!(!lasts(&[(0, failed), (4, confirmed)]), "the pause began after the cut");
        assert!(!lasts(&[(0, confirmed), (4, failed), (70, failed)]), "the broker may still run");
        assert!(!lasts(&[(0, confirmed), (70, confirmed)]), "the report of the expiry can be lost");
        assert!(!lasts(&[(0, confirmed), (4, Some(true)), (8, confirmed)]));
    }

    #[test]
    fn brokers_without_a_pause_must_not_have_led_the_partition() {
        let topic = Topic {
            topic_name: TopicName::new("state").unwrap(),
            topic_id: TopicId(Uuid::nil()),
            replication_factor: 3,
            configs: BTreeMap::new(),
            partitions: vec![Partition { leader_epoch: LeaderEpoch(5), ..Partition::default() }],
        };
        let mut proof = PauseProof {
            paused: [BrokerId(1), BrokerId(2)].into(),
            others: [BrokerId(3)].into(),
            topics: [(Uuid::nil(), Arc::new(topic))].into(),
        };
        let covers = |proof: &PauseProof, broker, epoch| {
            let leader = Leader { broker: BrokerId(broker), epoch: LeaderEpoch(epoch) };
            proof.covers(Uuid::nil(), PartitionId(0), Some(leader))
        };
        assert!(covers(&proof, 1, 5), "broker 3 is dead, or only a follower");
        assert!(!covers(&proof, 3, 5));
        assert!(!covers(&proof, 1, 3), "broker 3 can have led in epoch 4");
        proof.others.clear();
        assert!(covers(&proof, 1, 3), "all leaders have paused");
    }
}
