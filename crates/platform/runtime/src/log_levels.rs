//! Changes the log levels of a running process, until it ends or for a limited time.
//!
//! A logger is [`ROOT`], a crate that logs, or a module of such a crate, as in `kafka_server::api`.
//! A logger without its own level inherits one from its parent.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, OnceLock, PoisonError},
    time::Duration,
};

use common::CollectTree;
use http_api::logs::{LogLevel, LogLevelStatus};
use thiserror::Error;
use tokio::time::{Instant, sleep};
use tracing::Level;
pub use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::{Registry, filter::Targets, reload};

use crate::{TaskKind, Tasks, clock};

/// The logger whose level all others inherit.
pub const ROOT: &str = "root";

/// Libraries that log an event per connection or per statement. Only their warnings are logged,
/// unless the filter names them.
///
/// openraft logs a warning for each heartbeat that does not reach a peer, ten times a second while
/// the peer is down. The node itself logs when a peer is lost and when it returns.
const NOISY_LIBRARIES: [(&str, LevelFilter); 4] = [
    ("hyper", LevelFilter::WARN),
    ("hyper_util", LevelFilter::WARN),
    ("sqlx", LevelFilter::WARN),
    ("openraft", LevelFilter::ERROR),
];

/// The crates that log.
const CRATES: [&str; 18] = [
    "auth",
    "broker",
    "console",
    "coordinator_runtime",
    "data_dirs",
    "group_service",
    "http_server",
    "kafka_server",
    "metadata_cache",
    "metadata_node",
    "mirror",
    "queues",
    "record_service",
    "replica_manager",
    "runtime",
    "shares",
    "tiered_storage",
    "transport",
];

/// The maximum number of loggers with their own level. Events are compared with each of them.
const LOGGERS_MAX: usize = 200;

const NAME_BYTES_MAX: usize = 200;

/// How often the end of a temporary level is checked. Another request can move it.
const REVERT_INTERVAL: Duration = Duration::from_millis(200);

static PROCESS_LEVELS: OnceLock<LogLevels> = OnceLock::new();

/// The reason why log levels were not changed.
#[derive(Debug, PartialEq, Eq, Error)]
pub enum LogLevelError {
    #[error(
        "logger `{0:.NAME_BYTES_MAX$}` does not exist; use `{ROOT}`, one of {crates}, or a module such as \
         `kafka_server::api`",
        crates = CRATES.join(", ")
    )]
    UnknownLogger(String),
    #[error("the level of the `{ROOT}` logger cannot be removed; set another one")]
    RootRemoved,
    #[error("{0} loggers would have their own level; the maximum is {LOGGERS_MAX}")]
    TooMany(usize),
}

/// The levels of a subscriber.
#[derive(Debug)]
pub struct LogLevels {
    /// The levels that were set, without the defaults for libraries.
    requested: Mutex<Targets>,
    filter: reload::Handle<Targets, Registry>,
    /// Exactly one task waits while this is set. Lock it before `requested`.
    revert: Mutex<Option<Revert>>,
}

/// The end of a temporary level of the root.
#[derive(Debug)]
struct Revert {
    to: LevelFilter,
    at: Instant,
}

impl LogLevels {
    /// Returns the levels, and the layer that applies them.
    pub(crate) fn new(requested: Targets) -> (Self, reload::Layer<Targets, Registry>) {
        let (layer, filter) = reload::Layer::new(quiet_libraries(&requested));
        (Self { requested: Mutex::new(requested), filter, revert: Mutex::default() }, layer)
    }

    /// Makes these the levels that [`of_process`](Self::of_process) returns.
    pub(crate) fn publish(self) {
        PROCESS_LEVELS.get_or_init(|| self);
    }

    /// Returns the levels of this process. `None` if [`init`](crate::telemetry::init) has not run,
    /// as in a simulation.
    pub fn of_process() -> Option<&'static Self> {
        PROCESS_LEVELS.get()
    }

    /// Returns the effective level of the root, of each crate, and of each logger that has its own.
    pub fn list(&self) -> BTreeMap<String, LevelFilter> {
        let requested = self.requested.lock().unwrap_or_else(PoisonError::into_inner);
        let names: BTreeSet<&str> =
            CRATES.into_iter().chain(requested.iter().map(|(name, _)| name)).collect_tree();
        let level_of = |name: &str| {
            let levels = [Level::TRACE, Level::DEBUG, Level::INFO, Level::WARN, Level::ERROR];
            LevelFilter::from(levels.into_iter().find(|level| requested.would_enable(name, level)))
        };
        let root = (ROOT.to_owned(), requested.default_level().unwrap_or(LevelFilter::OFF));
        names.into_iter().map(|name| (name.to_owned(), level_of(name))).chain([root]).collect_tree()
    }

    /// Returns the current levels, and when a temporary one ends.
    pub fn status(&self) -> LogLevelStatus {
        let revert = self.revert.lock().unwrap_or_else(PoisonError::into_inner);
        LogLevelStatus {
            filter: self.requested.lock().unwrap_or_else(PoisonError::into_inner).to_string(),
            reverts_to: revert.as_ref().map(|it| it.to.to_string()),
            reverts_in_ms: revert
                .as_ref()
                .map(|it| clock::as_ms(it.at.saturating_duration_since(Instant::now()))),
        }
    }

    /// Sets the level of the root for `duration`. Then its last permanent level returns.
    pub fn set_root_for(&'static self, level: LogLevel, duration: Duration, tasks: &Tasks) {
        let mut revert = self.revert.lock().unwrap_or_else(PoisonError::into_inner);
        if revert.is_none() {
            tasks.spawn(TaskKind::Background, "log-level.revert", move |stop| async move {
                while !self.revert_if_due(Instant::now()) && stop.or(sleep(REVERT_INTERVAL)).await.is_some() {
                }
            });
        }
        let previous = self.replace_root(match level {
            LogLevel::Error => LevelFilter::ERROR,
            LogLevel::Warn => LevelFilter::WARN,
            LogLevel::Info => LevelFilter::INFO,
            LogLevel::Debug => LevelFilter::DEBUG,
            LogLevel::Trace => LevelFilter::TRACE,
        });
        *revert =
            Some(Revert { to: revert.as_ref().map_or(previous, |it| it.to), at: Instant::now() + duration });
    }

    /// Returns whether the level is permanent now.
    fn revert_if_due(&self, now: Instant) -> bool {
        let mut revert = self.revert.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(Revert { to, .. }) = revert.take_if(|it| it.at <= now) {
            self.replace_root(to);
        }
        revert.is_none()
    }

    /// Returns the previous level.
    fn replace_root(&self, level: LevelFilter) -> LevelFilter {
        let mut requested = self.requested.lock().unwrap_or_else(PoisonError::into_inner);
        let previous = requested.default_level().unwrap_or(LevelFilter::OFF);
        *requested = requested.clone().with_default(level);
        let _ = self.filter.reload(quiet_libraries(&requested));
        previous
    }

    /// Sets the levels of loggers. `None` makes a logger inherit its level again. With
    /// `validate_only`, the changes are only checked.
    ///
    /// # Errors
    /// Returns an error if one change is invalid. No level has changed then.
    pub fn change(
        &self,
        changes: &[(&str, Option<LevelFilter>)],
        validate_only: bool,
    ) -> Result<(), LogLevelError> {
        let mut revert = self.revert.lock().unwrap_or_else(PoisonError::into_inner);
        let mut requested = self.requested.lock().unwrap_or_else(PoisonError::into_inner);
        let mut root = requested.default_level().unwrap_or(LevelFilter::OFF);
        let mut own: BTreeMap<&str, LevelFilter> = requested.iter().collect_tree();
        for &(name, level) in changes {
            if name == ROOT {
                root = level.ok_or(LogLevelError::RootRemoved)?;
            } else if own.remove(name).is_some() || is_logger(name) {
                own.extend(level.map(|level| (name, level)));
            } else {
                return Err(LogLevelError::UnknownLogger(name.to_owned()));
            }
        }
        if own.len() > LOGGERS_MAX {
            return Err(LogLevelError::TooMany(own.len()));
        }
        if !validate_only {
            if let Some(revert) = revert.as_mut().filter(|_| changes.iter().any(|(name, _)| *name == ROOT)) {
                *revert = Revert { to: root, at: Instant::now() };
            }
            *requested = Targets::new().with_default(root).with_targets(own);
            // This fails only if the subscriber no longer exists.
            let _ = self.filter.reload(quiet_libraries(&requested));
        }
        Ok(())
    }
}

fn is_logger(name: &str) -> bool {
    let mut path = name.split("::");
    let is_module =
        |part: &str| !part.is_empty() && part.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_');
    name.len() <= NAME_BYTES_MAX
        && path.next().is_some_and(|first| CRATES.contains(&first))
        && path.all(is_module)
}

/// Adds the levels of [`NOISY_LIBRARIES`] to a filter.
fn quiet_libraries(requested: &Targets) -> Targets {
    let default = requested.default_level().unwrap_or(LevelFilter::OFF);
    let noisy = NOISY_LIBRARIES.iter().map(|(target, level_max)| (*target, default.min(*level_max)));
    Targets::new()
        .with_default(default)
        .with_targets(noisy)
        .with_targets(requested.iter().map(|(target, level)| (target.to_owned(), level)))
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    const DEBUG: Option<LevelFilter> = Some(LevelFilter::DEBUG);

    #[test]
    fn a_change_applies_to_events_that_were_disabled_before() {
        let (levels, layer) = LogLevels::new("info".parse().unwrap());
        let _subscriber = tracing::subscriber::set_default(Registry::default().with(layer));
        let enabled = || {
            [
                tracing::enabled!(target: "kafka_server::api", Level::DEBUG),
                tracing::enabled!(target: "broker", Level::DEBUG),
                tracing::enabled!(target: "hyper", Level::DEBUG),
            ]
        };
        levels.change(&[("kafka_server", DEBUG)], true).unwrap();
        assert_eq!(enabled(), [false, false, false]);
        levels.change(&[("kafka_server", DEBUG)], false).unwrap();
        assert_eq!(enabled(), [true, false, false]);
        levels.change(&[(ROOT, DEBUG), ("kafka_server::api", Some(LevelFilter::OFF))], false).unwrap();
        assert_eq!(enabled(), [false, true, false]);
        let listed = levels.list();
        assert_eq!([listed["broker"], listed["kafka_server::api"]], [LevelFilter::DEBUG, LevelFilter::OFF]);
        levels.change(&[("kafka_server::api", None)], false).unwrap();
        assert_eq!(enabled(), [true, true, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_temporary_level_reverts_to_the_last_permanent_one() {
        const MINUTE: Duration = Duration::from_secs(60);
        let (levels, _layer) = LogLevels::new("info,broker=warn".parse().unwrap());
        let (levels, tasks) = (&*Box::leak(Box::new(levels)), Tasks::new());
        let filter_later = async || {
            sleep(2 * MINUTE).await;
            levels.status().filter
        };
        levels.set_root_for(LogLevel::Debug, MINUTE, &tasks);
        levels.set_root_for(LogLevel::Trace, 3 * MINUTE, &tasks);
        assert_eq!([filter_later().await, filter_later().await], ["broker=warn,trace", "broker=warn,info"]);
        levels.set_root_for(LogLevel::Debug, MINUTE, &tasks);
        levels.change(&[(ROOT, Some(LevelFilter::ERROR))], false).unwrap();
        assert_eq!(filter_later().await, "broker=warn,error");
    }

    #[test]
    fn an_invalid_change_changes_nothing() {
        let (levels, _layer) = LogLevels::new("info".parse().unwrap());
        let before = levels.list();
        for name in ["kafka.server.KafkaApis", "hyper", "broker::", "broker::a=b", ""] {
            let error = LogLevelError::UnknownLogger(name.to_owned());
            assert_eq!(levels.change(&[("broker", DEBUG), (name, DEBUG)], false), Err(error));
        }
        assert_eq!(levels.change(&[(ROOT, None)], false), Err(LogLevelError::RootRemoved));
        let names: Vec<String> = (0..=LOGGERS_MAX).map(|n| format!("broker::m{n}")).collect();
        let many: Vec<_> = names.iter().map(|name| (name.as_str(), DEBUG)).collect();
        assert_eq!(levels.change(&many, false), Err(LogLevelError::TooMany(LOGGERS_MAX + 1)));
        assert_eq!(levels.list(), before);
    }

    #[test]
    fn each_crate_that_logs_is_a_logger() {
        let lock =
            std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../Cargo.lock")).unwrap();
        let own =
            lock.split("[[package]]").filter(|it| !it.contains("source = ") && it.contains(" \"tracing\","));
        let names = own.map(|package| package.split('"').nth(1).unwrap().replace('-', "_"));
        assert_eq!(names.filter(|name| name != "sim").collect::<Vec<_>>(), CRATES);
    }

    #[test]
    fn noisy_libraries_only_log_warnings_unless_the_filter_names_them() {
        let filter = quiet_libraries(&"debug".parse().unwrap());
        assert!(filter.would_enable("broker", &Level::DEBUG));
        assert!(!filter.would_enable("openraft::core", &Level::INFO));
        assert!(!filter.would_enable("openraft::core", &Level::WARN));
        assert!(filter.would_enable("sqlx", &Level::WARN));
        let filter = quiet_libraries(&"error,openraft=debug".parse().unwrap());
        assert!(filter.would_enable("openraft::core", &Level::DEBUG));
        assert!(!filter.would_enable("sqlx", &Level::WARN));
    }
}
