//! A drill in which one user sends the worst requests and fills all pools, while another user
//! writes and reads.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use access::{AclBinding, Operation, PatternType, Permission, ResourceType, binding::WILDCARD};
use common::{Endpoint, PartitionEpoch, PartitionId};
use drill::{
    DEADLINE, DrillCluster, DrillError, DrillRun, kafka_addresses, patient_client, progress, report::Timing,
    topics,
};
use http_api::{CreateTopicRequest, TopicInfo, acls::AlterAclsRequest, routes, users::CreateTokenRequest};
use kafka_client::Address;
use local_cluster::{ClusterSpec, Role, wait_for};
use metadata_client::{HttpRequest, api};
use runtime::blocking;
use settings::services_json::{AuthorizationMode, SecurityMode};
use tokio::{sync::oneshot, time::timeout};
use transport::PasswordLogin;

use crate::{
    attack::{
        self, Attacker, MEMORY_LIMIT_BYTES, MEMORY_LIMIT_VARIABLE, OwnResources, Port,
        load::{Attack, CONNECTIONS_MAX},
    },
    bystander::{self, Bystander, Probe as _, ProbeResults, measure},
};

/// The name of the attacker, and the prefix of its resources.
const ATTACKER: &str = "noisy";

/// The pause of the workloads that all drills have. At their usual rate, they would dominate the
/// quiet latency.
pub(crate) const BACKGROUND_PAUSE: Duration = Duration::from_millis(200);

/// The time between two rounds of the second user.
const ROUND_INTERVAL: Duration = Duration::from_millis(25);

/// The pause of each connection of the attacker between two requests.
const ATTACK_PAUSE: Duration = Duration::from_millis(2);

/// The permissions of each user on its prefix.
const GRANTS: [(ResourceType, Operation); 7] = [
    (ResourceType::Topic, Operation::Read),
    (ResourceType::Topic, Operation::Write),
    (ResourceType::Topic, Operation::Create),
    (ResourceType::Group, Operation::Read),
    (ResourceType::TransactionalId, Operation::Write),
    (ResourceType::Key, Operation::Read),
    (ResourceType::Key, Operation::Write),
];

/// The names of the timings of writes and reads, without and with the attack.
const KAFKA_TIMINGS: [[&str; 2]; 2] = [
    ["Kafka write, quiet", "Kafka write, under attack"],
    ["Kafka read and commit, quiet", "Kafka read and commit, under attack"],
];
const REST_TIMINGS: [[&str; 2]; 2] = [
    ["REST write, quiet", "REST write, under attack"],
    ["REST poll and ack, quiet", "REST poll and ack, under attack"],
];

/// Options of the drill `noisy-neighbor`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NeighborOptions {
    /// The duration of the attack. The quiet measurement takes half as long.
    pub(crate) duration: Duration,
    /// Whether the latency under attack is part of the verdict.
    pub(crate) checks_latency: bool,
}

impl Default for NeighborOptions {
    fn default() -> Self {
        Self { duration: Duration::from_secs(30), checks_latency: true }
    }
}

/// Gives the cluster users and a memory limit. Clients on this machine can log in without TLS.
pub(crate) fn configure(spec: &mut ClusterSpec) {
    (spec.security, spec.authorization) = (SecurityMode::Optional, AuthorizationMode::Enforce);
    spec.settings = broker_settings();
    spec.variables.push((MEMORY_LIMIT_VARIABLE.to_owned(), MEMORY_LIMIT_BYTES.to_string()));
}

/// Settings with which a short attack can fill the pools and remove a replica from an ISR.
fn broker_settings() -> Vec<String> {
    vec![
        format!("max.connections={CONNECTIONS_MAX}"),
        format!("group.coordinator.memory.max.bytes={}", 8 << 20),
        "replica.lag.time.max.ms=10000".to_owned(),
    ]
}

/// Measures the second user without and with the attack. `pause` slows down both users.
pub(crate) async fn attack(
    run: &mut DrillRun<'_>,
    options: NeighborOptions,
    pause: Option<Duration>,
) -> Result<(), DrillError> {
    let (bystander, attack) = prepare(run, options.duration, pause.unwrap_or(ATTACK_PAUSE)).await?;
    // The first requests create internal topics and connections.
    let warm = wait_for("the second user can write and read", 2 * DEADLINE, async || {
        let tag = format!("before-{}", fastrand::u32(..));
        Box::pin(bystander.create_resources(&tag)).await?;
        let mut kafka = Box::pin(bystander.kafka_probe(&tag.replace("before", "probe"))).await?;
        let mut rest = bystander.rest_probe();
        for number in 0..9 {
            kafka.round(number).await?;
            rest.round(number).await?;
        }
        Ok::<_, DrillError>((kafka, rest))
    });
    let (mut kafka, mut rest) = Box::pin(warm).await.map_err(DrillError::failed)?;
    store_large_data(&attack).await?;
    let epochs = epochs_in_sync(run).await?;
    let interval = pause.unwrap_or(ROUND_INTERVAL);
    let mut measure_both = async |duration| {
        tokio::join!(measure(&mut kafka, interval, duration), measure(&mut rest, interval, duration))
    };
    progress!("measuring without an attack");
    let quiet = measure_both(options.duration / 2).await;
    progress!("attacking for {} s", options.duration.as_secs());
    let responses = Arc::clone(&attack.responses);
    let (stop, stopped) = oneshot::channel();
    let attacking = blocking::run(move || attack.run(stopped));
    let attacked = measure_both(options.duration).await;
    let created = timeout(DEADLINE, Box::pin(bystander.create_resources("after"))).await;
    drop(stop);
    attacking.await?;
    let created = created.unwrap_or_else(|_| Err(DrillError::failed("no result in time")));
    let name = "the second user can create a group, a transaction, a job and a key";
    run.check(name, created.is_ok(), || created.err().map(|error| error.to_string()).unwrap_or_default());
    compare(run, options, KAFKA_TIMINGS, [quiet.0, attacked.0]);
    compare(run, options, REST_TIMINGS, [quiet.1, attacked.1]);
    run.add_figure("responses to the attacker".to_owned(), responses.load(Ordering::Relaxed));
    check_processes(run).await?;
    let now = partition_epochs(&patient_client(&run.observer).call(&api::latest_topics()).await?);
    let changed: Vec<_> = epochs.keys().filter(|it| now.get(*it) != epochs.get(*it)).take(5).collect();
    run.check("no replica leaves an ISR", changed.is_empty(), || format!("{changed:?} have changed"));
    Ok(())
}

/// Creates both users with their topics, and encodes the requests.
async fn prepare(
    run: &DrillRun<'_>,
    duration: Duration,
    pause: Duration,
) -> Result<(Bystander, Attack), DrillError> {
    // This fails for a cluster that the drill has not started, before anything changes.
    let certificates = run.cluster.security_directory()?;
    let client = patient_client(&run.observer);
    let brokers = run.cluster.broker_urls()?;
    let bootstrap = kafka_addresses(&run.observer).await?;
    let create = async |name: &str, validates: bool| {
        let request = CreateTopicRequest {
            configs: [("record.validation.enable".to_owned(), validates.to_string())].into(),
            topic_name: name.to_owned(),
            num_partitions: Some(bystander::PARTITIONS.into()),
            replication_factor: Some(brokers.len().min(3) as i64),
            ..CreateTopicRequest::default()
        };
        client.call(&api::create_topic(&request)).await
    };
    create(bystander::KAFKA_TOPIC, true).await?;
    create(bystander::REST_TOPIC, true).await?;
    let name = format!("{ATTACKER}-data");
    let topic_id = create(&name, false).await?.topic_id.0;
    let own = OwnResources {
        topic: name.clone(),
        topic_id,
        group: name.clone(),
        transactional_id: name.clone(),
        key: name,
    };
    let mut targets: Vec<_> = bootstrap.iter().map(|address| (Port::Kafka, address.clone())).collect();
    // Only the controller processes changes, so it is the first metadata node.
    let controller = run.leader().await?.url;
    let mut members = run.cluster.members()?;
    members.sort_by_key(|member| member.url != controller);
    for member in members {
        let port = if member.role == Role::Broker { Port::Broker } else { Port::MetadataNode };
        targets.extend(Endpoint::parse_url(&member.url).map(|it| (port, Address::new(it.host(), it.port()))));
    }
    let honest = add_user(run.cluster, bystander::USER).await?;
    let bystander = Bystander::new(&honest, &certificates, bootstrap, brokers.clone())?;
    let login = add_user(run.cluster, ATTACKER).await?;
    let named = own.clone();
    let mut requests = blocking::run(move || attack::worst_requests(&named)).await?;
    // A short attack sends a sample of all APIs.
    fastrand::shuffle(&mut requests);
    let responses = Arc::new(AtomicU64::new(0));
    Ok((bystander, Attack { own, login, requests, targets, duration, pause, responses }))
}

/// Creates a user with permissions on its prefix, and waits until all brokers know it.
pub(crate) async fn add_user(cluster: &DrillCluster, user: &str) -> Result<PasswordLogin, DrillError> {
    let observer = cluster.observer()?;
    let client = patient_client(&observer);
    let principal: access::AclPrincipal = format!("User:{user}").parse().map_err(DrillError::failed)?;
    let add = GRANTS.map(|(resource_type, operation)| AclBinding {
        resource_type,
        resource_name: format!("{user}-"),
        pattern_type: PatternType::Prefixed,
        principal: principal.clone(),
        host: WILDCARD.to_owned(),
        operation,
        permission: Permission::Allow,
    });
    client
        .call(&api::alter_acls(&AlterAclsRequest { add: add.into(), ..AlterAclsRequest::default() }))
        .await?;
    let token = CreateTokenRequest { name: "drill".to_owned(), expires_in_days: 30 };
    let created = client.call(&api::create_token(user, &token)).await?;
    for url in cluster.broker_urls()? {
        let known = wait_for("the broker knows the user", DEADLINE, async || {
            let version = api::storage_status().send(observer.http(), &url).await?.metadata_version;
            let is_known = version >= created.metadata_version;
            is_known.then_some(()).ok_or_else(|| DrillError::failed(format!("{url} has version {version}")))
        });
        known.await.map_err(DrillError::failed)?;
    }
    Ok(PasswordLogin { user: user.to_owned(), password: created.token.0 })
}

/// Stores the data that makes the attacker's responses large. This also shows that its login and
/// permissions work, without which the attack would prove nothing.
async fn store_large_data(attack: &Attack) -> Result<(), DrillError> {
    let attacker = Attacker { tls: None, login: Some(attack.login.clone()) };
    for request in attack::large_data(&attack.own)? {
        let ports = attack.targets.iter().filter(|(port, _)| *port == request.port);
        for (_, address) in ports.take(if request.port == Port::Kafka { usize::MAX } else { 1 }) {
            let what = format!("the attacker's request {} succeeds", request.name);
            let stored = wait_for(&what, DEADLINE, async || {
                match attacker.send(address, &mut None, &request).await?.status {
                    None | Some(200..300) => Ok(()),
                    Some(status) => Err(DrillError::failed(format!("its status is {status}"))),
                }
            });
            Box::pin(stored).await.map_err(DrillError::failed)?;
        }
    }
    Ok(())
}

type PartitionEpochs = BTreeMap<(String, PartitionId), PartitionEpoch>;

/// Each change of an ISR raises the epoch, even if the replica has returned since.
fn partition_epochs(topics: &[TopicInfo]) -> PartitionEpochs {
    let lasting = topics.iter().filter(|topic| !topics::is_of_drill(topic.topic_name.as_str()));
    let partitions = lasting.flat_map(|topic| topic.partitions.iter().map(move |it| (topic, it)));
    partitions.map(|(topic, it)| ((topic.topic_name.to_string(), it.id), it.partition_epoch)).collect()
}

/// Waits until all replicas are in sync, and returns the epochs of their partitions.
async fn epochs_in_sync(run: &DrillRun<'_>) -> Result<PartitionEpochs, DrillError> {
    let client = patient_client(&run.observer);
    let in_sync = wait_for("all replicas are in sync", DEADLINE, async || {
        let topics = client.call(&api::latest_topics()).await?;
        match topics.iter().find(|topic| topic.partitions.iter().any(|it| it.isr.len() < it.replicas.len())) {
            Some(topic) => Err(DrillError::failed(format!("those of {} are not", topic.topic_name))),
            None => Ok(partition_epochs(&topics)),
        }
    });
    in_sync.await.map_err(DrillError::failed)
}

/// Adds the results of a client without and with the attack to the report.
fn compare(
    run: &mut DrillRun<'_>,
    options: NeighborOptions,
    names: [[&'static str; 2]; 2],
    results: [ProbeResults; 2],
) {
    let [quiet, attacked] = results;
    let errors = [quiet.errors, attacked.errors].concat();
    run.check("the second user's writes and reads never fail", errors.is_empty(), || {
        format!("{} failed, the first with {}", errors.len(), errors.first().map_or("", String::as_str))
    });
    for (([quiet_name, name], quiet), attacked) in
        names.into_iter().zip(quiet.latencies).zip(attacked.latencies)
    {
        let bound_ms = 3.0 * Timing::of(&quiet).p99_ms + 10.0;
        let p99_ms = Timing::of(&attacked).p99_ms;
        if options.checks_latency {
            run.check("their p99 is at most 3 times the quiet one plus 10 ms", p99_ms <= bound_ms, || {
                format!("{name}: {p99_ms:.1} ms; the bound is {bound_ms:.1} ms")
            });
        }
        run.observations.timings.entry(quiet_name).or_default().extend(quiet);
        run.observations.timings.entry(name).or_default().extend(attacked);
    }
}

/// Checks that all processes have survived, and reports their memory and their pools.
async fn check_processes(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let exited = run.cluster.take_exited();
    run.check("no process ends by itself", exited.is_empty(), || format!("{exited:?}"));
    for member in run.cluster.members()? {
        if let Some(peak) = member.pid.and_then(drill::peak_memory_bytes) {
            run.add_figure(format!("peak memory of {} in MiB", member.name), (peak >> 20) as u64);
            if member.role == Role::Broker {
                let detail = || format!("{} has used {} MiB", member.name, peak >> 20);
                run.check("brokers stay within 512 MiB", peak < MEMORY_LIMIT_BYTES, detail);
            }
        }
        let request = HttpRequest::get(format!("{}{}", member.url, routes::METRICS.path)).timeout(DEADLINE);
        let Ok(metrics) = run.observer.http().send(request).await else { continue };
        for (name, count) in String::from_utf8_lossy(&metrics.body).lines().filter_map(pool_pressure) {
            run.add_figure(name, count);
        }
    }
    Ok(())
}

/// Reads a metric that shows that the attack has reached the limit of a pool.
fn pool_pressure(line: &str) -> Option<(String, u64)> {
    let (kind, rest) = line.strip_prefix("dmq_pool_")?.split_once("_total{pool=\"")?;
    let (pool, count) = rest.split_once("\"} ")?;
    Some((format!("{kind} of the pool {pool}"), count.parse().ok().filter(|count| *count > 0)?))
}
