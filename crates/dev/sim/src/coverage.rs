//! Tracks which rare situations the runs reach, based on the log events of all processes.

use std::{
    collections::BTreeSet,
    fmt::Debug,
    sync::{Mutex, PoisonError},
};

use tracing::{
    Event, Subscriber,
    field::{Field, Visit},
    level_filters::LevelFilter,
};
use tracing_subscriber::{
    Layer,
    filter::filter_fn,
    layer::{Context, SubscriberExt as _},
    registry::LookupSpan,
    util::SubscriberInitExt as _,
};

use crate::{effects::Effect, servers::closed_segments::LogKind, triggers::Logged};

/// The log events of rare situations. Each must be reached by at least one run of a long search.
const RARE: [&str; 19] = [
    "broker.data_lost",
    "broker.demoted",
    "broker.restored",
    "broker.silent",
    "controller.deposed",
    "controller.held_up",
    "coordinator.loaded",
    "link.registration_lost",
    "partition.compacted",
    "partition.handed_over",
    "partition.recovered",
    "partition.reopened",
    "partition.repaired",
    "raft.member_added",
    "raft.member_removed",
    "raft.snapshot_installed",
    "replica.retired",
    "replication.isr_changed",
    "store_reconnected",
];

static REACHED: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());

/// Returns a layer that observes named log events. Other events and spans add no overhead.
pub(crate) fn observer<S: Subscriber + for<'a> LookupSpan<'a>>() -> impl Layer<S> {
    let has_name = filter_fn(|metadata| metadata.is_event() && metadata.fields().field("event").is_some());
    Observer.with_filter(has_name.with_max_level_hint(LevelFilter::DEBUG))
}

struct Observer;

impl<S: Subscriber> Layer<S> for Observer {
    fn on_event(&self, event: &Event<'_>, _context: Context<'_, S>) {
        event.record(&mut EventName::default());
    }
}

/// Looks for the name of an event among its fields, and counts repairs.
#[derive(Default)]
struct EventName {
    is_repair: bool,
}

impl Visit for EventName {
    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() != "event" {
            return;
        }
        Logged::add(value);
        self.is_repair = value == "partition.repaired";
        if let Some(rare) = RARE.into_iter().find(|rare| *rare == value) {
            REACHED.lock().unwrap_or_else(PoisonError::into_inner).insert(rare);
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        if self.is_repair && field.name() == "partition" {
            match LogKind::of(&format!("{value:?}")) {
                Some(LogKind::Cleanup) => Effect::CleanupLogsRepaired.count(1),
                Some(LogKind::Internal) => Effect::InternalLogsRepaired.count(1),
                None => {}
            }
        }
    }
}

/// Starts observing log events in a process that does not write logs.
pub(crate) fn observe() {
    tracing_subscriber::registry().with(observer()).init();
}

/// Returns the rare situations that this process has reached.
pub(crate) fn reached() -> BTreeSet<String> {
    let reached = REACHED.lock().unwrap_or_else(PoisonError::into_inner);
    reached.iter().map(|event| (*event).to_owned()).collect()
}

/// Returns the rare situations that are missing in `reached`.
pub(crate) fn missing(reached: &BTreeSet<String>) -> Vec<&'static str> {
    RARE.into_iter().filter(|rare| !reached.contains(*rare)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_events_show_which_situations_are_reached() {
        let subscriber = tracing_subscriber::registry().with(observer());
        tracing::subscriber::with_default(subscriber, || {
            tracing::info!(event = "broker.silent", broker = 101, "the broker's session expired");
            tracing::info!(event = "node.started", "the node has started");
        });
        assert_eq!(reached(), BTreeSet::from(["broker.silent".to_owned()]));
        assert_eq!(missing(&reached()).len(), RARE.len() - 1);
    }
}
