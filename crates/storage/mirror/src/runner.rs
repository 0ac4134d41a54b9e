//! Selects the process that copies a mirror. Any broker can do it, so the mirror survives the loss
//! of a broker.

use std::{cell::RefCell, path::Path, time::Duration};

use backup::Controllers;
use futures_util::future::{LocalBoxFuture, join_all};
use metadata_client::KeptSession;
use tokio::time::{Instant, sleep};

use crate::{
    Mirror, MirrorError,
    buffers::RunningMirror,
    copier::Copier,
    deleted_keys,
    feature::Features,
    follower::{Exchange, Follower},
    partition_copy::CopyClients,
    store::MirrorStore,
};

/// The session timeout. Another process takes over after this time if this process or its network
/// fails.
const SESSION_TIME: Duration = Duration::from_secs(6);

/// The pause between two attempts to take the lock of a switch back.
const LOCK_PAUSE: Duration = Duration::from_millis(200);

/// The interval at which the copier reads the follower's decisions.
const EXCHANGE_INTERVAL: Duration = Duration::from_millis(100);

/// How long [`run_until_stopped`] waits before it retries.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// Runs `work` as the only process that copies a mirror back, because two would both write each
/// record. Waits for the session of a process that was killed.
///
/// # Errors
/// Returns an error if another process keeps the lock, or if this one loses it.
pub async fn while_copying_back<T>(mirror: &Mirror, work: impl Future<Output = T>) -> Result<T, MirrorError> {
    let mut session = KeptSession::start(&mirror.controllers.metadata, SESSION_TIME).await?;
    let id = session.id;
    let role = format!("{}/back", mirror.name);
    let locked = async {
        let deadline = Instant::now() + SESSION_TIME * 3 / 2;
        while !mirror.store.take(&role, "dmq mirror back", id).await? {
            if Instant::now() >= deadline {
                let reason = format!("another `dmq mirror back {}` is running", mirror.name);
                return Err(MirrorError::Request(format!(
                    "{reason}; stop it first, also if it has --follow"
                )));
            }
            sleep(LOCK_PAUSE).await;
        }
        Ok(work.await)
    };
    let result = tokio::select! {
        result = Box::pin(locked) => result,
        _ = session.keep() => {
            let reason = "the controllers did not renew the lock of this command; run it again";
            Err(MirrorError::Request(reason.to_owned()))
        }
    };
    session.end().await;
    result
}

/// Returns the mirrors that have no copying process, excluding stopped mirrors and those run by
/// `dmq mirror run`.
///
/// # Errors
/// Returns an error if no metadata node responds, or if a newer version wrote the state.
pub async fn waiting_mirrors(store: &MirrorStore) -> Result<Vec<String>, MirrorError> {
    let mut waiting = store.definitions().await?;
    waiting.retain(|_, mirror| !mirror.value.stopped && !mirror.value.external);
    if !waiting.is_empty() {
        let runners = store.runners().await?;
        waiting.retain(|name, _| !runners.contains_key(name));
    }
    Ok(waiting.into_keys().collect())
}

/// Copies a mirror until it is stopped, deleted or changed, or until the controllers do not
/// respond. `owner` describes this process. Returns `false` if another process copies the mirror.
/// `source_config` replaces the path in the definition.
///
/// Returns a boxed future, so that the code is compiled once here rather than in every calling
/// crate.
///
/// # Errors
/// Returns an error if the mirror does not exist, if no metadata node responds, or if this process
/// cannot log in to the source.
pub fn run<'a>(
    features: Features<'a>,
    name: &'a str,
    owner: &'a str,
    controllers: &'a Controllers,
    source_config: Option<&'a Path>,
) -> LocalBoxFuture<'a, Result<bool, MirrorError>> {
    Box::pin(async move {
        let mirror = Mirror::open_with(name, controllers.clone(), source_config.map(Path::to_owned)).await?;
        // A process without the right files must leave the mirror to the others.
        mirror.source.cluster.refresh_all().await?;
        let mut session = KeptSession::start(&controllers.metadata, SESSION_TIME).await?;
        let result = run_with(features, &mut session, &mirror, owner).await;
        session.end().await;
        result
    })
}

/// Repeats [`run`] until the mirror is stopped or deleted. `report` receives each error.
pub async fn run_until_stopped(
    features: Features<'_>,
    mirror: &Mirror,
    owner: &str,
    source_config: Option<&Path>,
    report: &dyn Fn(MirrorError),
) {
    loop {
        if let Err(error) = run(features, &mirror.name, owner, &mirror.controllers, source_config).await {
            report(error);
        }
        let found = mirror.store.find(&mirror.name).await;
        if found.is_ok_and(|found| found.is_none_or(|found| found.value.stopped)) {
            return;
        }
        // Another process is running the mirror, or a cluster does not respond.
        sleep(RETRY_PAUSE).await;
    }
}

async fn run_with(
    features: Features<'_>,
    session: &mut KeptSession<'_>,
    mirror: &Mirror,
    owner: &str,
) -> Result<bool, MirrorError> {
    if mirror.definition.stopped || !mirror.store.take(&mirror.name, owner, session.id).await? {
        return Ok(false);
    }
    tokio::select! {
        () = Box::pin(copy(features, mirror)) => {}
        _ = session.keep() => {}
    }
    Ok(true)
}

/// Copies until the mirror is stopped, deleted or changed. It is safe, but wasteful, for
/// several processes to do this concurrently.
async fn copy(features: Features<'_>, mirror: &Mirror) {
    let _running = RunningMirror::start();
    let exchange = RefCell::new(Exchange::default());
    let clients = CopyClients {
        mirror: mirror.name.as_str().into(),
        source: mirror.source.cluster.clone(),
        target: mirror.target.cluster.clone(),
        controllers: mirror.controllers.clone(),
    };
    let mut copier = Copier::new(clients, mirror.definition.bytes_per_second);
    let states = async {
        join_all(features.iter().map(|feature| feature.follow(mirror))).await;
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = Follower::new(features, mirror, &exchange).run() => {}
        () = Box::pin(deleted_keys::watch(mirror)) => {}
        () = states => {}
        () = copy_records(&mut copier, &exchange) => {}
    }
}

/// Copies records according to the decisions of the follower. Never returns.
async fn copy_records(copier: &mut Copier, exchange: &RefCell<Exchange>) {
    let mut next_exchange = Instant::now();
    loop {
        if Instant::now() >= next_exchange {
            next_exchange = Instant::now() + EXCHANGE_INTERVAL;
            let mut exchange = exchange.borrow_mut();
            if let Some(plan) = exchange.plan.take() {
                copier.follow(plan);
            }
            copier.exclude(&exchange.excluded);
            exchange.copied = copier.topics();
            exchange.reports.extend(copier.take_reports());
        }
        if let Some(start) = copier.advance().await {
            copier.fetch(start).await;
        }
    }
}
