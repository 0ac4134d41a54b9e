//! The checks of `/readyz`: when a broker is ready, and when it is degraded.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
};

use common::{
    BrokerStatus, DemotionCause, PartitionId, text,
    topic_name::{
        CONSUMER_OFFSETS_TOPIC, JOBS_TOPIC, SCHEMA_REGISTRY_TOPIC, SHARE_GROUP_STATE_TOPIC,
        TRANSACTION_STATE_TOPIC,
    },
};
use coordinator_runtime::{Groups, MemoryUsage, Transactions};
use http_api::Check;
use metadata_cache::{controller_handle::LinkStatus, startup_sync::SyncProgress, wall_clock::ClockState};
use queues::JobQueues;
use replica_manager::{
    Partition, Partitions,
    directories::{DirectoryStatus, LogDir},
    disk_space::{check_disks, check_forecast},
};
use rest_gateway::Context;
use runtime::clock;
use schemas::SchemaService;
use settings::broker_config;
use shares::ShareGroupStates;

pub(crate) async fn run_checks(context: &Context) -> Vec<Check> {
    let disk = check_disks(&context.partitions).await;
    let link = context.link.status();
    let progress = context.startup_sync.progress();
    // A running broker serves clients without a controller, and all brokers lose it at once.
    let has_started = progress == SyncProgress::Complete;
    let link_check =
        |check: Check| if has_started { Check { ok: true, degraded: !check.ok, ..check } } else { check };
    let mut checks = vec![
        link_check(controller(&link)),
        link_check(registration(&link)),
        link_check(heartbeat(context, &link)),
        link_check(metadata(&link)),
        in_sync(progress),
        replicas(&context.directories.status()),
        logs(&context.partitions),
        disk,
        groups(&context.groups),
        transactions(&context.transactions, &context.partitions),
        share_groups(&context.shares.share_states),
        jobs(&context.jobs.queues),
        schemas(&context.schemas),
        clients(context),
        wall_clock(context.partitions.services().wall_clock().state()),
        shutdown(&link),
    ];
    checks.extend(demotion(context));
    checks.extend(check_forecast(&context.partitions));
    checks.extend(failed_data_dirs(&context.partitions));
    checks.extend(unsure_leaders(&context.partitions));
    checks.extend(paused_cleanup(&context.partitions));
    checks.extend(tiered_storage(&context.partitions));
    checks.extend(runtime::security::check());
    checks
}

fn check(name: &str, ok: bool, detail: impl Into<String>) -> Check {
    Check { name: name.to_owned(), ok, detail: detail.into(), degraded: false }
}

fn controller(link: &LinkStatus) -> Check {
    let reason = link.error.as_deref().unwrap_or("no controller has been found yet");
    match &link.controller {
        Some(controller) => {
            let id = controller.id;
            let url = transport::client_url(&controller.url);
            let term = link.term;
            check("controller", true, format!("node {id} at {url}, term {term}"))
        }
        None => check("controller", false, format!("searching for the controller: {reason}")),
    }
}

fn registration(link: &LinkStatus) -> Check {
    match (link.broker_epoch, link.broker_status) {
        (Some(epoch), Some(BrokerStatus::Online)) => {
            check("registration", true, format!("ONLINE with epoch {epoch}"))
        }
        (Some(epoch), Some(status)) => {
            let status = match status {
                BrokerStatus::Online => "ONLINE",
                BrokerStatus::Offline => "OFFLINE",
                BrokerStatus::Draining => "DRAINING",
            };
            check(
                "registration",
                false,
                format!("the controller reports this broker as {status}, epoch {epoch}"),
            )
        }
        _ => {
            let reason = link.error.as_deref().unwrap_or("no response yet");
            check("registration", false, format!("not registered: {reason}"))
        }
    }
}

/// A demoted broker stays ready, unless it may be unable to forward REST requests to the leaders.
fn demotion(context: &Context) -> Option<Check> {
    let demotion = context.image.read(|state| state.broker(context.broker_id)?.demotion.clone())?;
    let is_ready = demotion.report_only
        || !matches!(demotion.cause, DemotionCause::BrokenLink | DemotionCause::CannotFetch);
    Some(Check { degraded: is_ready, ..check("demotion", is_ready, demotion.evidence) })
}

fn heartbeat(context: &Context, link: &LinkStatus) -> Check {
    let session_ms = clock::as_ms(context.session_timeout);
    let Some(last_success) = link.last_success else {
        return check("heartbeat", false, "no heartbeat has succeeded yet");
    };
    let ago_ms = clock::as_ms(context.link.ago(last_success));
    let mut detail = format!("the last success was {ago_ms} ms ago; the session timeout is {session_ms} ms");
    if let Some(error) = &link.error {
        detail = format!("{detail}; {} heartbeats have failed since: {error}", link.consecutive_failures);
    }
    check("heartbeat", ago_ms <= session_ms, detail)
}

fn metadata(link: &LinkStatus) -> Check {
    let version = match link.metadata_version {
        None => "no metadata yet".to_owned(),
        Some(version) if version < link.known_version => {
            format!("version {version}, the newest is {}", link.known_version)
        }
        Some(version) => format!("version {version}, which is up to date"),
    };
    match &link.pull_error {
        Some(error) => check("metadata", false, format!("{version}; the last pull failed: {error}")),
        None => check("metadata", link.metadata_version.is_some(), version),
    }
}

fn in_sync(progress: SyncProgress) -> Check {
    let is_complete = progress == SyncProgress::Complete;
    let detail = match progress {
        SyncProgress::Unregistered => "the metadata does not list this process yet".to_owned(),
        SyncProgress::CatchingUp { replicas, example } => {
            let replicas = text::count(replicas, "replica");
            format!("{replicas} not in sync since the start, for example {example}")
        }
        SyncProgress::Complete => "all replicas with a leader joined their ISR after the start".to_owned(),
    };
    check(Check::IN_SYNC, is_complete, detail)
}

fn replicas(directories: &DirectoryStatus) -> Check {
    let count = format!("{} on disk", text::count(directories.replicas, "replica"));
    match &directories.error {
        Some(error) => check("replicas", false, format!("cannot update the replica directories: {error}")),
        None if !directories.is_reconciled => {
            check("replicas", false, "the replica directories do not match the metadata yet")
        }
        None if directories.strays > 0 => check(
            "replicas",
            true,
            format!("{count}; {} of them are not in the metadata", directories.strays),
        ),
        None => check("replicas", true, count),
    }
}

/// Checks for failed logs. The detail names only one, because a disk failure affects all of them.
fn logs(partitions: &Partitions) -> Check {
    let failed =
        |partition: &Arc<Partition>| Some((partition.name().to_string(), partition.storage_error()?));
    let failed: Vec<_> = partitions.active().iter().filter_map(failed).collect();
    match failed.iter().min() {
        Some((name, error)) => check(
            "logs",
            false,
            format!("{} logs accept no records; for example {name}: {error}", failed.len()),
        ),
        None => damage(partitions),
    }
}

/// Returns a check for each data directory that has failed.
fn failed_data_dirs(partitions: &Partitions) -> Vec<Check> {
    let failed = |LogDir { path, error }: LogDir| {
        Some(explain::disk::failed_check(&path.display().to_string(), &error?))
    };
    partitions.log_dirs().all().into_iter().filter_map(failed).collect()
}

/// Describes damaged logs. Damage does not fail the check, because the broker can still serve
/// clients during the repair.
fn damage(partitions: &Partitions) -> Check {
    let damaged = |partition: &Arc<Partition>| {
        Some((partition.name().to_string(), partitions.recovery().describe_damage(partition)?))
    };
    let damaged: Vec<_> = partitions.active().iter().filter_map(damaged).collect();
    let detail = match damaged.iter().min() {
        Some((name, damage)) => {
            format!("damaged logs: {}, for example {name}: {damage}", damaged.len())
        }
        None => "all open logs accept records".to_owned(),
    };
    Check { degraded: !damaged.is_empty(), ..check("logs", true, detail) }
}

/// Checks the group coordinator. The check passes even if new groups are refused, because the
/// broker can still serve clients.
fn groups(groups: &Groups) -> Check {
    let errors = groups.load_errors();
    let check = coordinators("groups", CONSUMER_OFFSETS_TOPIC, groups.coordinated(), &errors);
    let MemoryUsage { used_bytes, max_bytes, refuses_groups } = groups.memory();
    if !refuses_groups || !errors.is_empty() {
        return check;
    }
    let detail = format!(
        "{}; new groups of at least one user are refused, because groups use {used_bytes} bytes of \
         memory; delete unused groups, or raise `group.coordinator.memory.max.bytes` above {max_bytes}",
        check.detail
    );
    Check { degraded: true, detail, ..check }
}

/// Checks the transaction coordinator. The check passes even if a long-running transaction blocks
/// some consumers, because the broker can still serve others.
fn transactions(transactions: &Transactions, partitions: &Partitions) -> Check {
    let coordinated = transactions.coordinated();
    let errors = transactions.load_errors();
    let check = coordinators("transactions", TRANSACTION_STATE_TOPIC, coordinated, &errors);
    let late = |partition: &Arc<Partition>| {
        Some((partition.name().to_string(), partitions.open_transactions().late(partition)?))
    };
    let late: Vec<_> = partitions.active().iter().filter_map(late).collect();
    let Some((name, first)) = late.iter().min() else { return check };
    let detail = format!(
        "{}; {} with a long-running open transaction, for example {name} since offset {first}; \
         `read_committed` consumers wait for it; see `dmq transaction find-hanging`",
        check.detail,
        text::count(late.len(), "partition")
    );
    Check { degraded: true, detail, ..check }
}

fn share_groups(states: &ShareGroupStates) -> Check {
    coordinators("share-groups", SHARE_GROUP_STATE_TOPIC, states.coordinated(), &states.load_errors())
}

fn jobs(queues: &JobQueues) -> Check {
    coordinators("jobs", JOBS_TOPIC, queues.coordinated(), &queues.load_errors())
}

fn schemas(registry: &SchemaService) -> Check {
    coordinators("schemas", SCHEMA_REGISTRY_TOPIC, registry.coordinated(), &registry.load_errors())
}

/// Checks the partitions of an internal topic. The check passes even if one cannot be loaded,
/// because the broker can still serve clients.
fn coordinators(
    name: &str,
    topic: &str,
    coordinated: usize,
    load_errors: &BTreeMap<PartitionId, String>,
) -> Check {
    let count = format!("coordinates {} of {topic}", text::count(coordinated, "partition"));
    match load_errors.first_key_value() {
        Some((partition, error)) => {
            let failed = load_errors.len();
            let detail = format!("{count}; {failed} cannot be loaded, for example {partition}: {error}");
            check(name, true, detail)
        }
        None => check(name, true, count),
    }
}

fn clients(context: &Context) -> Check {
    if context.activity.is_open.load(Ordering::Acquire) {
        check("clients", true, text::count(context.activity.pool.count(), "open Kafka connection"))
    } else {
        check("clients", false, "Kafka clients cannot connect until the metadata lists this broker")
    }
}

/// A broker with a wrong clock still serves clients, so this check never fails.
fn wall_clock(state: ClockState) -> Check {
    let name =
        if matches!(state, ClockState::Jumped(_) | ClockState::Corrected) { "clock-jump" } else { "clock" };
    Check { degraded: state.is_degraded(), ..check(name, true, state.describe()) }
}

fn paused_cleanup(partitions: &Partitions) -> Option<Check> {
    let detail = "retention and compaction are paused by `log.cleanup.paused`, so the disks can fill up";
    let is_paused = partitions.services().config().get(broker_config::LOG_CLEANUP_PAUSED);
    is_paused.then(|| Check { degraded: true, ..check("cleanup", true, detail) })
}

/// The broker still serves its local records, so this check never fails.
fn tiered_storage(partitions: &Partitions) -> Option<Check> {
    Some(Check { degraded: true, ..check("tier", true, partitions.tiers().problem(partitions)?) })
}

/// The broker stays ready, because the replicas that it waits for must be able to reach it.
fn unsure_leaders(partitions: &Partitions) -> Option<Check> {
    Some(Check { degraded: true, ..check("unsure", true, partitions.recovery().unsure_leaders()?) })
}

fn shutdown(link: &LinkStatus) -> Check {
    if let Some(reason) = &link.shutdown_delay {
        return Check {
            degraded: true,
            ..check("shutdown", true, format!("the shutdown is delayed: {reason}"))
        };
    }
    let detail = if link.leaving { "in progress" } else { "not requested" };
    check("shutdown", !link.leaving, detail)
}
