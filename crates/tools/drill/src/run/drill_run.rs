//! [`DrillRun`]: starts a run, takes measurements, waits for conditions, and ends the run.

use std::time::{Duration, Instant};

use common::{BrokerId, BrokerStatus, MetadataVersion, NodeId};
use http_api::broker_configs::AlterBrokerConfigsRequest;
use local_cluster::{Leadership, Observer, wait_for};
use metadata_client::api;
use settings::broker_config::BROKER_DEMOTION;

use super::{DEADLINE, Observations, final_checks, keys, records};
use crate::{
    client::patient_client,
    cluster::DrillCluster,
    error::DrillError,
    keys::workload::KeyWorkload,
    metadata::{history::CompletedWrite, workload::MetadataWorkload},
    progress,
    records::workload::{RecordLoad, RecordWorkload},
};

/// Number of writes that must be acknowledged before the first fault and after the last.
const WARM_UP_WRITES: usize = 20;

/// The time for which the controller observes a repaired broker after its first demotion.
const PROBATION: Duration = Duration::from_secs(30);

/// One run of a drill.
pub struct DrillRun<'a> {
    pub cluster: &'a mut DrillCluster,
    pub observer: Observer,
    pub metadata: MetadataWorkload,
    /// `None` if the drill writes no records.
    pub records: Option<RecordWorkload>,
    /// `None` if the drill writes records, or the cluster has no key-value store.
    keys: Option<KeyWorkload>,
    pub observations: &'a mut Observations,
    /// Whether the progress messages include the records of each outage.
    pub(crate) shows_outages: bool,
    /// The drill's own writes, in addition to those of the workload.
    pub(super) own_writes: Vec<CompletedWrite>,
    /// Metadata version at the start.
    first_version: MetadataVersion,
    /// Brokers that the drill stops or disconnects. They may become OFFLINE.
    expected_offline: Vec<BrokerId>,
}

impl<'a> DrillRun<'a> {
    /// Starts the workloads and waits until their first writes are acknowledged. `pause` replaces
    /// the default pause between two writes of a client.
    pub(crate) async fn start(
        cluster: &'a mut DrillCluster,
        observations: &'a mut Observations,
        load: Option<RecordLoad>,
        pause: Option<Duration>,
    ) -> Result<Self, DrillError> {
        let observer = cluster.observer()?;
        let leader = observer.wait_for_leader(DEADLINE).await.map_err(DrillError::failed)?;
        let first_version = observer.call(leader.id, &api::cluster()).await?.version;
        let metadata = MetadataWorkload::start(observer.urls(), pause, cluster.timeouts().topic_attempt);
        if !metadata.wait_for_writes(WARM_UP_WRITES, DEADLINE).await {
            return Err(DrillError::failed("no write was acknowledged before the first fault"));
        }
        let (records, keys) = match load {
            Some(load) => {
                let load = load.with_pause(pause);
                (records::start(&observer, &cluster.brokers()?, load).await?, None)
            }
            None => (None, Some(keys::start(&observer, cluster, pause).await?)),
        };
        let own_writes = Vec::new();
        let expected_offline = Vec::new();
        Ok(Self {
            cluster,
            observer,
            metadata,
            records,
            keys,
            observations,
            shows_outages: false,
            own_writes,
            first_version,
            expected_offline,
        })
    }

    /// The leader that all nodes agree on.
    pub async fn leader(&self) -> Result<Leadership, DrillError> {
        self.observer.wait_for_leader(DEADLINE).await.map_err(DrillError::failed)
    }

    /// The leader that all nodes except `excluded` agree on.
    pub(crate) async fn leader_without(&self, excluded: &[NodeId]) -> Result<Leadership, DrillError> {
        self.observer.without(excluded).wait_for_leader(DEADLINE).await.map_err(DrillError::failed)
    }

    pub fn add_timing(&mut self, name: &'static str, duration: Duration) {
        self.observations.timings.entry(name).or_default().push(duration);
    }

    /// Adds to a measured value that is not a duration.
    pub fn add_figure(&mut self, name: String, value: u64) {
        *self.observations.figures.entry(name).or_default() += value;
    }

    /// Records whether a check passed. `detail` explains a failure.
    pub fn check(&mut self, name: &'static str, passed: bool, detail: impl FnOnce() -> String) {
        self.observations.check(name, passed, detail);
    }

    /// Allows a broker to become OFFLINE in this run.
    pub fn expect_offline(&mut self, broker: BrokerId) {
        self.expected_offline.push(broker);
    }

    /// Measures the time from `fault` until a node other than `former` acknowledges a write. Call
    /// this once the fault is in effect.
    pub(crate) async fn measure_outage(
        &mut self,
        name: &'static str,
        fault: Instant,
        former: Option<&Leadership>,
    ) -> Result<(), DrillError> {
        let now = Instant::now();
        let former = former.map(|former| former.url.as_str());
        // Without a former controller to exclude, only writes that start after the fault took
        // effect count.
        let since = if former.is_some() { fault } else { now };
        match self.metadata.next_acknowledged(since, former, DEADLINE).await {
            Some(at) => self.add_timing(name, at.duration_since(fault)),
            None => {
                let seconds = DEADLINE.as_secs();
                return Err(DrillError::failed(format!("no write was acknowledged within {seconds} s")));
            }
        }
        Ok(())
    }

    /// Waits until the controller reports this status of a broker.
    pub async fn wait_for_status(&self, broker: BrokerId, status: BrokerStatus) -> Result<(), DrillError> {
        let condition = format!("broker {broker} is {status:?}");
        let wait = wait_for(&condition, DEADLINE, async || {
            let leader = self.observer.wait_for_leader(DEADLINE).await.map_err(|error| error.to_string())?;
            let info = self.observer.call(leader.id, &api::broker(broker)).await;
            match info.map_err(|error| error.to_string())?.status {
                current if current == status => Ok(()),
                current => Err(format!("the broker's status is {current:?}")),
            }
        });
        wait.await.map_err(DrillError::failed)
    }

    /// Waits until a broker is demoted, or until it no longer is.
    pub(crate) async fn wait_for_demotion(
        &self,
        broker: BrokerId,
        is_demoted: bool,
    ) -> Result<(), DrillError> {
        let condition = format!("broker {broker} is {}", if is_demoted { "demoted" } else { "restored" });
        let wait = wait_for(&condition, PROBATION + DEADLINE, async || {
            let info = patient_client(&self.observer).call(&api::broker(broker)).await;
            let demotion = info.map_err(|error| error.to_string())?.demotion;
            if demotion.is_some() == is_demoted {
                Ok(demotion)
            } else {
                Err(format!("its demotion is {demotion:?}"))
            }
        });
        if let Some(demotion) = wait.await.map_err(DrillError::failed)? {
            progress!("{condition}: {}", demotion.evidence);
        }
        Ok(())
    }

    /// Ends all demotions without their probation, and waits until the replicas are in sync.
    pub async fn restore_brokers(&self) -> Result<(), DrillError> {
        for value in [Some("off".to_owned()), None] {
            let request =
                AlterBrokerConfigsRequest { configs: [(BROKER_DEMOTION.name().to_owned(), value)].into() };
            patient_client(&self.observer).call(&api::alter_broker_configs(None, &request)).await?;
            for broker in self.cluster.brokers()? {
                self.wait_for_demotion(broker, false).await?;
            }
            self.wait_until_in_sync().await?;
        }
        Ok(())
    }

    /// Ends the run. The workloads must still make progress. Then their histories are compared with
    /// the data of all nodes. If the drill or a check failed, the workload topic is kept for
    /// analysis.
    pub(crate) async fn finish(self, is_passed: bool) -> Result<(), DrillError> {
        let resumed = self.metadata.wait_for_writes(WARM_UP_WRITES, DEADLINE).await;
        let detail = || "no write was acknowledged".to_owned();
        self.observations.check("writes continue after the last fault", resumed, detail);
        if let Some(records) = self.records {
            records::finish(&self.observer, records, self.observations, is_passed).await?;
        }
        if let Some(keys) = self.keys {
            keys::finish(keys, self.observations).await?;
        }
        let mut history = self.metadata.stop().await;
        history.0.extend(self.own_writes);
        self.observations.writes.add(history.counts());
        let images = self.observer.wait_for_equal_versions(DEADLINE).await.map_err(DrillError::failed)?;
        self.observations.violations.merge(history.check(&images));
        let leader = self.observer.wait_for_leader(DEADLINE).await.map_err(DrillError::failed)?;
        final_checks::compare_raft_logs(&self.observer, self.observations).await?;
        let offline = final_checks::offline_since(&self.observer, leader.id, self.first_version).await?;
        let unexpected: Vec<_> =
            offline.iter().filter(|broker| !self.expected_offline.contains(broker)).collect();
        self.observations.check("no live broker is marked OFFLINE", unexpected.is_empty(), || {
            format!("brokers {unexpected:?}")
        });
        final_checks::delete_topics(&self.observer, &history).await
    }
}
