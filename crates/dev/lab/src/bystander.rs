//! The honest user of the drill `noisy-neighbor`. It measures its writes and reads, and repeats no
//! REST request.

use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};

use common::PartitionId;
use drill::{DEADLINE, DrillError};
use futures_util::future::LocalBoxFuture;
use http::{
    HeaderMap, HeaderValue, Method,
    header::{AUTHORIZATION, CONTENT_TYPE},
};
use http_api::routes;
use kafka_client::{
    Address, Cluster, ClusterOptions, Consumer, ConsumerOptions, ForeignCluster, GroupMember, GroupOptions,
    GroupProtocol, NewRecord, OffsetSpec, Producer, ProducerOptions, StartAt, TopicPartition,
    TransactionOptions, TransactionalProducer,
};
use metadata_client::{ForwardClient, ForwardRequest};
use runtime::clock;
use serde_json::{Value, json};
use settings::services_json::SecurityMode;
use tokio::time::{Instant, sleep_until, timeout};
use transport::{PasswordLogin, Tls};

/// The name of the user, and the prefix of its resources.
pub(crate) const USER: &str = "bystander";

/// The topics for the two protocols.
pub(crate) const KAFKA_TOPIC: &str = "bystander-kafka";
pub(crate) const REST_TOPIC: &str = "bystander-rest";

/// The number of partitions of each topic.
pub(crate) const PARTITIONS: i32 = 3;

/// The login of the user, and the addresses of the brokers.
pub(crate) struct Bystander {
    kafka: Arc<ForeignCluster>,
    tls: Arc<Tls>,
    headers: HeaderMap,
    broker_urls: Vec<String>,
}

/// A client that writes a record and then reads it with a group.
pub(crate) trait Probe {
    /// Returns the durations of the write and of the read.
    fn round(&mut self, number: usize) -> LocalBoxFuture<'_, Result<[Duration; 2], DrillError>>;
}

/// The results of a [`Probe`].
#[derive(Debug, Default)]
pub(crate) struct ProbeResults {
    /// The latencies of the writes and of the reads.
    pub(crate) latencies: [Vec<Duration>; 2],
    pub(crate) errors: Vec<String>,
}

impl Bystander {
    /// `certificates` is the security directory of the cluster. It also gets the client's settings.
    pub(crate) fn new(
        login: &PasswordLogin,
        certificates: &Path,
        bootstrap: Vec<Address>,
        broker_urls: Vec<String>,
    ) -> Result<Self, DrillError> {
        let servers: Vec<String> = bootstrap.iter().map(Address::to_string).collect();
        let file = certificates.join("bystander.properties");
        let settings = format!(
            "bootstrap.servers={}\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
             sasl.username={}\nsasl.password={}\n",
            servers.join(","),
            login.user,
            login.password
        );
        std::fs::write(&file, settings)?;
        let bearer =
            HeaderValue::try_from(format!("Bearer {}", login.password)).map_err(DrillError::failed)?;
        let headers = [(AUTHORIZATION, bearer), (CONTENT_TYPE, HeaderValue::from_static("application/json"))];
        // The certificate of this process would identify its connections as the administrator.
        let tls = Tls::load_anonymous(SecurityMode::Required, certificates).map_err(DrillError::failed)?;
        let kafka = ForeignCluster::new(bootstrap, Some(file));
        Ok(Self { kafka, tls: Arc::new(tls), headers: headers.into_iter().collect(), broker_urls })
    }

    fn connect(&self) -> Cluster {
        self.kafka.client(ClusterOptions::default())
    }

    /// Returns a Kafka client with new connections, once it has all partitions of this group.
    pub(crate) async fn kafka_probe(&self, group: &str) -> Result<KafkaProbe, DrillError> {
        let options =
            GroupOptions::new(format!("{USER}-{group}"), [KAFKA_TOPIC.to_owned()], GroupProtocol::Consumer);
        let mut member = GroupMember::join(self.connect(), options);
        let mut partitions = Vec::new();
        while partitions.len() < PARTITIONS as usize {
            partitions.extend(member.next().await.map_err(DrillError::failed)?.partitions.iter().cloned());
        }
        let mut consumer = Consumer::new(self.connect(), ConsumerOptions::default());
        consumer.assign(partitions.into_iter().map(|it| (it, StartAt::Listed(OffsetSpec::Latest)))).await?;
        Ok(KafkaProbe {
            producer: Producer::new(self.connect(), ProducerOptions::default()),
            consumer,
            member,
        })
    }

    /// Returns a REST client with new connections.
    pub(crate) fn rest_probe(&self) -> RestProbe<'_> {
        RestProbe { user: self, http: ForwardClient::new(DEADLINE, Some(Arc::clone(&self.tls))) }
    }

    /// Creates a group, a transaction, a job, a key and a session at the first broker, with new
    /// connections. Their names contain `tag`.
    pub(crate) async fn create_resources(&self, tag: &str) -> Result<(), DrillError> {
        let name = format!("{USER}-{tag}");
        let failed =
            |what: &str, error: &dyn std::fmt::Display| DrillError::failed(format!("{what}: {error}"));
        let group = async { self.kafka_probe(tag).await?.round(0).await };
        Box::pin(group).await.map_err(|error| failed("group", &error))?;
        let transaction = async {
            let options = TransactionOptions::new(&name);
            let mut producer =
                TransactionalProducer::init(self.connect(), ProducerOptions::default(), options).await?;
            producer.begin().await?;
            producer.send(KAFKA_TOPIC, None, &record()).await?;
            producer.commit().await
        };
        Box::pin(transaction).await.map_err(|error| failed("transaction", &error))?;
        let rest = self.rest_probe();
        rest.call(
            0,
            Method::PUT,
            &format!("{}?create=true", routes::PUT_JOB.path_with(&[&name, &"job"])),
            &json!(0),
        )
        .await?;
        let session =
            rest.call(0, Method::POST, routes::START_SESSION.path, &json!({"ttlMs": 60_000})).await?;
        let key = json!({"value": 0, "session": session.get("session")});
        rest.call(0, Method::PUT, &routes::PUT_KEY.path_with(&[&name]), &key).await.map(drop)
    }
}

fn record() -> NewRecord<'static> {
    NewRecord { timestamp_ms: clock::timestamp_ms(), value: Some(b"0"), ..NewRecord::default() }
}

/// Begins a round every `interval` for `duration`.
pub(crate) async fn measure(probe: &mut dyn Probe, interval: Duration, duration: Duration) -> ProbeResults {
    let mut results = ProbeResults::default();
    let end = Instant::now() + duration;
    for number in 0.. {
        let begun = Instant::now();
        if begun >= end {
            break;
        }
        match timeout(DEADLINE, probe.round(number)).await {
            Ok(Ok(latencies)) => {
                for (samples, latency) in results.latencies.iter_mut().zip(latencies) {
                    samples.extend(with_omitted(latency, interval));
                }
            }
            Ok(Err(error)) => results.errors.push(error.to_string()),
            Err(_) => results.errors.push(format!("no result within {} s", DEADLINE.as_secs())),
        }
        sleep_until(begun + interval).await;
    }
    results
}

/// Adds the latencies of the rounds that a slow one has prevented, as HdrHistogram does. Otherwise,
/// a stall of several seconds would be one sample, which no percentile shows.
fn with_omitted(latency: Duration, interval: Duration) -> impl Iterator<Item = Duration> {
    std::iter::successors(Some(latency), move |it| it.checked_sub(interval).filter(|it| *it >= interval))
}

/// A producer, and a member of a consumer group.
pub(crate) struct KafkaProbe {
    producer: Producer,
    consumer: Consumer,
    member: GroupMember,
}

impl Probe for KafkaProbe {
    fn round(&mut self, number: usize) -> LocalBoxFuture<'_, Result<[Duration; 2], DrillError>> {
        Box::pin(async move {
            let partition = PartitionId(number as i32 % PARTITIONS);
            let begun = Instant::now();
            let ack = self.producer.send(KAFKA_TOPIC, Some(partition), &record()).await?.acked().await?;
            let written = Instant::now();
            let next = loop {
                let fetched = self.consumer.next().await?;
                if fetched.partition == partition && Some(fetched.next) > ack.offset {
                    break fetched.next;
                }
            };
            let offsets = BTreeMap::from([(TopicPartition::new(KAFKA_TOPIC, partition), next)]);
            self.member.commit(offsets).await.map_err(DrillError::failed)?;
            Ok([written - begun, written.elapsed()])
        })
    }
}

/// A client that writes, polls and acknowledges at each broker in turn.
pub(crate) struct RestProbe<'a> {
    user: &'a Bystander,
    http: ForwardClient,
}

impl RestProbe<'_> {
    async fn call(
        &self,
        broker: usize,
        method: Method,
        path: &str,
        body: &Value,
    ) -> Result<Value, DrillError> {
        let urls = &self.user.broker_urls;
        let url = urls.get(broker % urls.len().max(1)).map_or("", String::as_str);
        let headers = self.user.headers.clone();
        let body = body.to_string().into();
        let request = ForwardRequest::new(method, format!("{url}{path}"), headers, body);
        let response = self.http.read(request, DEADLINE, 1 << 20).await.map_err(DrillError::failed)?;
        if !response.status.is_success() {
            let problem = String::from_utf8_lossy(&response.body);
            return Err(DrillError::failed(format!("{path}: {} {problem}", response.status)));
        }
        Ok(response.json().unwrap_or_default())
    }
}

impl Probe for RestProbe<'_> {
    fn round(&mut self, number: usize) -> LocalBoxFuture<'_, Result<[Duration; 2], DrillError>> {
        Box::pin(async move {
            let records = json!({"records": [{"value": 0, "partition": number as i32 % PARTITIONS}]});
            let broker = number / PARTITIONS as usize;
            let begun = Instant::now();
            self.call(broker, Method::POST, &routes::PRODUCE.path_with(&[&REST_TOPIC]), &records).await?;
            let written = Instant::now();
            let poll = json!({"topics": [REST_TOPIC], "maxWaitMs": 10_000});
            let polled =
                self.call(broker, Method::POST, &routes::POLL_GROUP.path_with(&[&REST_TOPIC]), &poll).await?;
            let lease = polled.get("lease").filter(|lease| lease.is_string());
            let lease = lease.ok_or_else(|| DrillError::failed("a poll returned no record within 10 s"))?;
            self.call(
                broker,
                Method::POST,
                &routes::ACK_GROUP.path_with(&[&REST_TOPIC]),
                &json!({"lease": lease}),
            )
            .await?;
            Ok([written - begun, written.elapsed()])
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_counts_for_each_round_that_it_prevents() {
        let samples = |ms| with_omitted(Duration::from_millis(ms), Duration::from_millis(10));
        assert_eq!(samples(3).map(|it| it.as_millis()).collect::<Vec<_>>(), [3]);
        assert_eq!(samples(35).map(|it| it.as_millis()).collect::<Vec<_>>(), [35, 25, 15]);
    }
}
