//! [`Clients`]: the short-lived clients of the churn. Each uses new names, and many disappear
//! without cleaning up.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use common::{Offset, PartitionId};
use drill::{
    DELIVERY_TIMEOUT, DrillCluster, DrillError, kafka_addresses, patient_client, progress,
    records::reader::TopicReader, topics::log_ends,
};
use http_api::{
    CreateTopicRequest, ErrorCode,
    broker_configs::AlterBrokerConfigsRequest,
    kv::PutKeyRequest,
    queues::{AckJobsRequest, JobOutcome, PutQueueRequest, TakeRequest},
    routes,
    topics::RestoreTopicRequest,
};
use kafka_client::{
    Address, Cluster, ClusterOptions, ConnectionOptions, ConsumeError, Consumer, ConsumerOptions,
    ForeignCluster, GroupMember, GroupMetadata, GroupOptions, GroupProtocol, IsolationLevel, NewRecord,
    Producer, ProducerOptions, StartAt, TopicPartition, TransactionOptions, TransactionalProducer,
    UserCredentials,
    coordinator_link::{CoordinatorKey, CoordinatorLink},
    group::Assignor,
};
use kafka_wire::messages::{
    ShareGroupHeartbeatRequest, StreamsGroupHeartbeatRequest,
    streams_group_heartbeat::{Subtopology, Topology},
};
use metadata_client::{Call, MetadataClient, api};
use runtime::clock;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use settings::services_json::SecurityMode;
use tokio::time::sleep;
use transport::Tls;
use uuid::Uuid;

use super::{
    ledger::Ledger,
    scale::{DAY, KEPT_MIN, Scale, WEEK},
};
use crate::{drills::noisy_neighbor::add_user, rest_client::RestClient};

/// The user that logs in with a token, and the prefix of all names.
const USER: &str = "age";

/// A tiered topic with retention, for idempotent producers.
const EVENTS: &str = "age-events";
/// A topic with retention, for transactions.
const TRANSACTIONS: &str = "age-transactions";
/// A compacted topic, in which transactions create and delete keys.
const STATE: &str = "age-state";
/// The topic of all groups. Share groups delay its retention.
const SHARED: &str = "age-shared";
pub(super) const TOPICS: [&str; 4] = [EVENTS, TRANSACTIONS, STATE, SHARED];
const PARTITIONS: i32 = 4;

const QUEUE: &str = "age-jobs";

pub(super) const TRANSACTIONS_PER_ID: u32 = 4;
pub(super) const JOBS_PER_CLIENT: u32 = 10;

/// The time after which an abandoned transaction, lease, session or key ends.
const ABANDONED_MS: u32 = 10_000;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The connections that all clients share, and the data that they have written.
pub(super) struct Clients {
    kafka: Cluster,
    /// Logs in as [`USER`].
    login: Arc<ForeignCluster>,
    metadata: MetadataClient,
    brokers: Vec<String>,
    rest: RestClient,
    /// The records in [`EVENTS`] and [`TRANSACTIONS`].
    pub(super) records: Ledger,
    /// The keys in [`STATE`] that are never deleted.
    pub(super) compacted: Ledger,
    pub(super) jobs: Ledger,
}

impl Clients {
    /// Creates the user, the topics and the queue.
    pub(super) async fn prepare(cluster: &DrillCluster, scale: Scale) -> Result<Self, DrillError> {
        let observer = cluster.observer()?;
        let metadata = patient_client(&observer);
        let brokers = cluster.broker_urls()?;
        let retention = ("retention.ms", scale.shorten(WEEK, 2 * KEPT_MIN));
        let segments = ("segment.ms", scale.shorten(DAY, Duration::from_secs(5)));
        let local = ("local.retention.ms", segments.1.clone());
        let tiered = ("remote.storage.enable", "true".to_owned());
        for (topic, configs) in [
            (EVENTS, vec![retention.clone(), segments.clone(), local, tiered]),
            (TRANSACTIONS, vec![retention.clone(), segments.clone()]),
            (STATE, vec![("cleanup.policy", "compact".to_owned()), segments.clone()]),
            (SHARED, vec![retention, segments]),
        ] {
            let configs = configs.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
            metadata
                .call(&api::create_topic(&CreateTopicRequest { configs, ..new_topic(topic, PARTITIONS) }))
                .await?;
        }
        let restorable = scale.shorten(DAY, Duration::from_secs(10));
        let configs = [("log.deletion.retention.ms".to_owned(), Some(restorable))].into();
        metadata.call(&api::alter_broker_configs(None, &AlterBrokerConfigsRequest { configs })).await?;
        let rest = RestClient::new(brokers.clone(), REQUEST_TIMEOUT);
        let queue = PutQueueRequest { max_attempts: Some(1_000), ..PutQueueRequest::default() };
        call(&rest, api::queues::put(QUEUE, &queue)).await?;
        let password = UserCredentials::Password(add_user(cluster, USER).await?);
        let tls = Tls::load_anonymous(SecurityMode::Required, &cluster.security_directory()?);
        let tls = Arc::new(tls.map_err(DrillError::failed)?);
        let bootstrap: Vec<Address> = kafka_addresses(&observer).await?;
        Ok(Self {
            kafka: Cluster::new(bootstrap.clone(), client_options(USER.to_owned())),
            login: ForeignCluster::on_behalf_of(bootstrap, Some(tls), Some(password)),
            metadata,
            brokers,
            rest,
            records: Ledger::default(),
            compacted: Ledger::default(),
            jobs: Ledger::default(),
        })
    }

    /// Returns a client without connections. One in `rarity` has a new client id and logs in with a
    /// token. The others use a certificate and share their metadata, which needs less CPU time.
    fn connect(&self, number: u64, rarity: u64) -> Cluster {
        if number.is_multiple_of(rarity) {
            return self.login.client(client_options(format!("{USER}-client-{}", Uuid::new_v4())));
        }
        self.kafka.with_own_connections()
    }

    /// Writes one record with a new producer id on a new connection.
    pub(super) async fn produce(&self, number: u64) -> Result<(), DrillError> {
        // At this rate, the brokers' tables of client ids are full after half an hour.
        let producer = Producer::new(self.connect(number, 5), producer_options());
        let id = self.records.add();
        producer.send(EVENTS, None, &record(None, Some(&id.to_string()))).await?.acked().await?;
        self.records.acknowledge(id);
        Ok(())
    }

    /// Runs transactions with a new transactional id. The last one may be aborted or abandoned.
    pub(super) async fn transact(&self, number: u64) -> Result<(), DrillError> {
        let name = format!("{USER}-transaction-{number}");
        let options = TransactionOptions {
            timeout: Duration::from_millis(ABANDONED_MS.into()),
            // One in ten uses the protocol of KIP-98.
            transaction_version_max: if number % 10 == 5 { 1 } else { i16::MAX },
            ..TransactionOptions::new(&name)
        };
        let producer =
            TransactionalProducer::init(self.connect(number, 101), producer_options(), options).await;
        let mut producer = producer.map_err(DrillError::failed)?;
        let partition = Some(partition_of(number));
        for step in 1..=TRANSACTIONS_PER_ID {
            producer.begin().await.map_err(DrillError::failed)?;
            let id = self.records.add();
            let sent = producer.send(TRANSACTIONS, partition, &record(None, Some(&id.to_string()))).await;
            sent.map_err(DrillError::failed)?.acked().await?;
            if step == TRANSACTIONS_PER_ID && number % 20 < 2 {
                self.records.abort(id);
                // An abandoned transaction stays open until its timeout.
                let is_abandoned = number % 100 < 2;
                return if is_abandoned {
                    Ok(())
                } else {
                    producer.abort().await.map_err(DrillError::failed)
                };
            }
            let kept =
                if step == 1 { self.add_to_transaction(&mut producer, number, &name).await? } else { None };
            producer.commit().await.map_err(DrillError::failed)?;
            self.records.acknowledge(id);
            kept.into_iter().for_each(|id| self.compacted.acknowledge(id));
        }
        Ok(())
    }

    /// Adds offsets of a new group, or a new key, to some transactions. Most keys are deleted at
    /// once. Returns the number of a key that stays.
    async fn add_to_transaction(
        &self,
        producer: &mut TransactionalProducer,
        number: u64,
        name: &str,
    ) -> Result<Option<usize>, DrillError> {
        if number % 50 < 2 {
            let group = GroupMetadata::without_member(name);
            producer.send_offsets(&group, &first_offset(SHARED)).await.map_err(DrillError::failed)?;
        }
        if !number.is_multiple_of(5) {
            return Ok(None);
        }
        let kept = number.is_multiple_of(1_000).then(|| self.compacted.add());
        let value = kept.map(|id| id.to_string());
        for value in [Some("replaced"), value.as_deref()] {
            let sent = producer.send(STATE, Some(partition_of(number)), &record(Some(name), value)).await;
            sent.map_err(DrillError::failed)?;
        }
        Ok(kept)
    }

    /// Reads the committed records of the producers until the task is aborted.
    pub(super) async fn read_records(&self) {
        let options = ConsumerOptions {
            isolation_level: IsolationLevel::ReadCommitted,
            fetch_min_bytes: 1 << 20,
            ..ConsumerOptions::default()
        };
        let mut consumer = Consumer::new(self.kafka.with_own_connections(), options);
        let starts = [EVENTS, TRANSACTIONS].into_iter().flat_map(|topic| {
            (0..PARTITIONS)
                .map(move |id| (TopicPartition::new(topic, PartitionId(id)), StartAt::Offset(Offset(0))))
        });
        if let Err(error) = consumer.assign(starts.collect::<Vec<_>>()).await {
            progress!("the consumer of the churn cannot start: {error}");
            return;
        }
        loop {
            let read = consumer.next().await.map_err(DrillError::from).and_then(|fetched| {
                let read = fetched.for_each_record(|record| {
                    self.records.receive(record.value.unwrap_or_default());
                    true
                });
                read.map_err(DrillError::failed)
            });
            if let Err(error) = read {
                progress!("the consumer of the churn cannot read records: {error}");
                // The consumer stops a partition that has been unavailable for a long time.
                if let DrillError::Consume(ConsumeError::Refused { topic, partition, offset, .. }) = error {
                    consumer.seek(&topic, partition, offset);
                }
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Reads the keys that have survived all compactions.
    pub(super) async fn read_compacted(&self) -> Result<(), DrillError> {
        let partitions: Vec<_> = (0..PARTITIONS).map(PartitionId).collect();
        let ends = log_ends(&self.kafka, STATE, &partitions).await?;
        let ends = ends.into_iter().map(|(partition, end)| (partition.partition, end)).collect();
        let mut reader = TopicReader::start(self.kafka.with_own_connections(), STATE, ends).await?;
        while let Some(fetched) = reader.next().await? {
            let read = fetched.for_each_record(|record| {
                record
                    .value
                    .filter(|it| *it != b"replaced")
                    .into_iter()
                    .for_each(|it| self.compacted.receive(it));
                true
            });
            read.map_err(DrillError::failed)?;
        }
        Ok(())
    }

    /// Enqueues jobs, some with a delay, and finishes those that are ready.
    pub(super) async fn work(&self, number: u64) -> Result<(), DrillError> {
        let ids: Vec<usize> = (0..JOBS_PER_CLIENT).map(|_| self.jobs.add()).collect();
        let job = |id: &usize| json!({"id": id.to_string(), "body": id, "delayMs": id % 4 / 3 * 1_000});
        let jobs: Vec<Value> = ids.iter().map(job).collect();
        let enqueue = Call::to(&routes::ENQUEUE_JOBS, &[&QUEUE]).json(&json!({"jobs": jobs}));
        let outcomes: Vec<JobOutcome> = call(&self.rest, enqueue).await?;
        for (id, outcome) in ids.into_iter().zip(outcomes) {
            match outcome {
                JobOutcome::Accepted(_) => self.jobs.acknowledge(id),
                JobOutcome::Problem { problem } => return Err(DrillError::failed(problem)),
            }
        }
        self.take_jobs(number.is_multiple_of(50)).await
    }

    /// Takes jobs. Those of an abandoned lease count as received only in their next attempt.
    pub(super) async fn take_jobs(&self, is_abandoned: bool) -> Result<(), DrillError> {
        let lease = Uuid::new_v4();
        let max_jobs = 5 * JOBS_PER_CLIENT as usize;
        let take =
            TakeRequest { max_jobs, max_wait_ms: 0, lease_ms: ABANDONED_MS.into(), lease: Some(lease) };
        let jobs = call(&self.rest, api::queues::take(QUEUE, &take)).await?.jobs;
        if jobs.is_empty() || is_abandoned {
            return Ok(());
        }
        jobs.iter().for_each(|job| self.jobs.receive(job.id.as_bytes()));
        let ack = AckJobsRequest { lease, jobs: None, release: false, lease_ms: None };
        call(&self.rest, api::queues::ack(QUEUE, &ack)).await.map(drop)
    }

    /// Creates, writes and deletes a topic. Half of them stay restorable until they expire.
    pub(super) async fn use_topic(&self, number: u64) -> Result<(), DrillError> {
        let name = format!("{USER}-topic-{number}");
        let used = async {
            let topic = self.metadata.call(&api::create_topic(&new_topic(&name, 1))).await?;
            write_over_rest(&RestClient::new(self.brokers.clone(), REQUEST_TIMEOUT), &name).await?;
            if number.is_multiple_of(25) {
                self.metadata.call(&api::delete_topic(&name)).await?;
                let request = RestoreTopicRequest { topic_name: None, force: false };
                self.metadata.call(&api::restore_topic(topic.topic_id, &request)).await?;
            }
            Ok(())
        };
        let used = used.await;
        // A topic that remained after a failure would look like a leak.
        let delete = if number.is_multiple_of(2) { api::delete_topic } else { api::delete_and_purge_topic };
        while self
            .metadata
            .call(&delete(&name))
            .await
            .is_err_and(|it| it.code() != Some(ErrorCode::UnknownTopic))
        {
            sleep(RETRY_PAUSE).await;
        }
        used
    }

    /// Uses a new group of one of five kinds. A third is deleted, a third is left to expire, and in
    /// the rest the member disappears.
    pub(super) async fn use_group(&self, number: u64) -> Result<(), DrillError> {
        let group = format!("{USER}-group-{number}");
        let leaves = number % 3 != 2;
        match number % 5 {
            0 => self.consume(number, &group, GroupProtocol::Classic(Assignor::Range), leaves).await?,
            1 => self.consume(number, &group, GroupProtocol::Consumer, leaves).await?,
            2 => self.poll_over_rest(&group, leaves).await?,
            3 => self.join_share_group(&group, leaves).await?,
            _ => self.join_streams_group(&group, leaves).await?,
        }
        if number.is_multiple_of(3) {
            call(&self.rest, api::delete_group(&group)).await?;
        }
        Ok(())
    }

    async fn consume(
        &self,
        number: u64,
        group: &str,
        protocol: GroupProtocol,
        leaves: bool,
    ) -> Result<(), DrillError> {
        let options = GroupOptions {
            session_timeout: Duration::from_millis(ABANDONED_MS.into()),
            ..GroupOptions::new(group, [SHARED.to_owned()], protocol)
        };
        let mut member = GroupMember::join(self.connect(number, 7), options);
        while member.next().await.map_err(DrillError::failed)?.partitions.is_empty() {}
        member.commit(first_offset(SHARED)).await.map_err(DrillError::failed)?;
        if leaves {
            member.leave().await.map_err(DrillError::failed)?;
        }
        Ok(())
    }

    async fn poll_over_rest(&self, group: &str, acknowledges: bool) -> Result<(), DrillError> {
        // Groups that lease the oldest records, one after the other, would suspend retention.
        let poll = |wait_ms: u32| {
            let poll =
                json!({"topics": [SHARED], "start": "latest", "maxWaitMs": wait_ms, "leaseMs": ABANDONED_MS});
            call::<Value>(&self.rest, Call::without_key(&routes::POLL_GROUP, &[&group]).json(&poll))
        };
        poll(0).await?;
        write_over_rest(&self.rest, SHARED).await?;
        let polled = poll(2_000).await?;
        if let Some(lease) = polled.get("lease").filter(|lease| acknowledges && lease.is_string()) {
            let ack = Call::without_key(&routes::ACK_GROUP, &[&group]).json(&json!({"lease": lease}));
            call::<Value>(&self.rest, ack).await?;
        }
        Ok(())
    }

    async fn join_share_group(&self, group: &str, leaves: bool) -> Result<(), DrillError> {
        let link = CoordinatorLink::new(self.kafka.clone(), CoordinatorKey::Group(group.to_owned()));
        let mut request = ShareGroupHeartbeatRequest {
            group_id: group.to_owned(),
            member_id: Uuid::new_v4().to_string(),
            subscribed_topic_names: Some(vec![SHARED.to_owned()]),
            ..Default::default()
        };
        for epoch in member_epochs(leaves) {
            request.member_epoch = epoch;
            let response = link.call(&request, i16::MAX, Duration::ZERO, |it| it.error_code).await?;
            check_heartbeat(response.error_code, response.error_message)?;
            request.subscribed_topic_names = None;
        }
        Ok(())
    }

    async fn join_streams_group(&self, group: &str, leaves: bool) -> Result<(), DrillError> {
        let link = CoordinatorLink::new(self.kafka.clone(), CoordinatorKey::Group(group.to_owned()));
        let source_topics = vec![SHARED.to_owned()];
        let subtopology = Subtopology { subtopology_id: "0".to_owned(), source_topics, ..Default::default() };
        let mut request = StreamsGroupHeartbeatRequest {
            group_id: group.to_owned(),
            member_id: Uuid::new_v4().to_string(),
            process_id: Some(Uuid::new_v4().to_string()),
            rebalance_timeout_ms: 30_000,
            topology: Some(Topology { subtopologies: vec![subtopology], ..Default::default() }),
            active_tasks: Some(Vec::new()),
            standby_tasks: Some(Vec::new()),
            warmup_tasks: Some(Vec::new()),
            ..Default::default()
        };
        for epoch in member_epochs(leaves) {
            request.member_epoch = epoch;
            let response = link.call(&request, i16::MAX, Duration::ZERO, |it| it.error_code).await?;
            check_heartbeat(response.error_code, response.error_message)?;
            request.topology = None;
        }
        Ok(())
    }

    /// Writes a key with a session and one with a time to live. Half of the sessions expire.
    pub(super) async fn use_keys(&self, number: u64) -> Result<(), DrillError> {
        let session = self.metadata.call(&api::kv::start_session(ABANDONED_MS.into())).await?.session;
        for (kind, session, ttl_ms) in
            [("lock", Some(session), None), ("cache", None, Some(ABANDONED_MS.into()))]
        {
            let value = serde_json::value::to_raw_value(&number).map_err(DrillError::failed)?;
            let request = PutKeyRequest { value, if_revision: None, session, ttl_ms, max_wait_ms: None };
            self.metadata.call(&api::kv::put(&format!("{USER}-{kind}-{number}"), &request)).await?;
        }
        if number.is_multiple_of(2) {
            self.metadata.call(&api::kv::end_session(session)).await?;
        }
        Ok(())
    }

    /// Registers a schema under a new subject, and deletes the subject permanently.
    ///
    /// The schemas recur. The registry keeps the GUIDs of up to 100,000 deleted schemas on purpose,
    /// so new ones would grow during the whole run.
    pub(super) async fn use_schema(&self, number: u64) -> Result<(), DrillError> {
        let subject = format!("{USER}-subject-{number}");
        let schema =
            json!({"type": "fixed", "name": format!("Value{}", number % 100), "size": 8}).to_string();
        let register = Call::without_key(&routes::registry::REGISTER, &[&subject]);
        call::<Value>(&self.rest, register.json(&json!({"schema": schema}))).await?;
        for permanent in [false, true] {
            let delete = Call::without_key(&routes::registry::DELETE_SUBJECT, &[&subject]);
            call::<Value>(&self.rest, delete.query(&json!({"permanent": permanent}))).await?;
        }
        Ok(())
    }
}

async fn call<T: DeserializeOwned>(rest: &RestClient, call: Call<T>) -> Result<T, DrillError> {
    rest.call(call).await.map_err(DrillError::failed)
}

async fn write_over_rest(rest: &RestClient, topic: &str) -> Result<(), DrillError> {
    let write = Call::to(&routes::PRODUCE, &[&topic]).json(&json!({"records": [{"value": 0}]}));
    call::<Value>(rest, write).await.map(drop)
}

/// The epochs with which a member joins and leaves.
fn member_epochs(leaves: bool) -> impl Iterator<Item = i32> {
    [0].into_iter().chain(leaves.then_some(-1))
}

fn check_heartbeat(code: kafka_client::ErrorCode, message: Option<String>) -> Result<(), DrillError> {
    if code.is_none() {
        return Ok(());
    }
    Err(DrillError::failed(format!("a heartbeat failed with {code}: {}", message.unwrap_or_default())))
}

fn new_topic(name: &str, partitions: i32) -> CreateTopicRequest {
    let num_partitions = Some(partitions.into());
    CreateTopicRequest { topic_name: name.to_owned(), num_partitions, ..CreateTopicRequest::default() }
}

fn partition_of(number: u64) -> PartitionId {
    PartitionId((number % PARTITIONS as u64) as i32)
}

fn first_offset(topic: &str) -> BTreeMap<TopicPartition, Offset> {
    [(TopicPartition::new(topic, PartitionId(0)), Offset(0))].into()
}

fn record<'a>(key: Option<&'a str>, value: Option<&'a str>) -> NewRecord<'a> {
    let (key, value) = (key.map(str::as_bytes), value.map(str::as_bytes));
    NewRecord { timestamp_ms: clock::timestamp_ms(), key, value, headers: &[] }
}

fn client_options(client_id: String) -> ClusterOptions {
    let connection = ConnectionOptions {
        client_id,
        connection_setup_timeout: Duration::from_secs(2),
        request_timeout: Duration::from_secs(5),
        ..ConnectionOptions::default()
    };
    ClusterOptions {
        connection,
        max_block: DELIVERY_TIMEOUT,
        metadata_max_age: Duration::from_secs(5),
        ..ClusterOptions::default()
    }
}

fn producer_options() -> ProducerOptions {
    ProducerOptions { delivery_timeout: DELIVERY_TIMEOUT, ..ProducerOptions::default() }
}
