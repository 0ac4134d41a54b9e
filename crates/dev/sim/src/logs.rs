//! Logs with the simulated time and the host of each line.

use std::{
    fmt, io,
    net::Ipv4Addr,
    sync::atomic::{AtomicU32, AtomicU64, Ordering},
};

use tracing::level_filters::LevelFilter;
use tracing_subscriber::{
    Layer as _,
    fmt::{format::Writer, time::FormatTime},
    layer::SubscriberExt as _,
    util::SubscriberInitExt as _,
};

use crate::coverage;

static NOW_MS: AtomicU64 = AtomicU64::new(0);
static HOST: AtomicU32 = AtomicU32::new(0);

/// Sets the time and host for subsequent log lines.
pub(crate) fn set_source(now_ms: u64, host: Ipv4Addr) {
    NOW_MS.store(now_ms, Ordering::Relaxed);
    HOST.store(host.to_bits(), Ordering::Relaxed);
}

/// Writes the simulated time and the host instead of the real time.
struct Source;

impl FormatTime for Source {
    fn format_time(&self, writer: &mut Writer<'_>) -> fmt::Result {
        let host = Ipv4Addr::from_bits(HOST.load(Ordering::Relaxed));
        write!(writer, "{:>7} ms {host}", NOW_MS.load(Ordering::Relaxed))
    }
}

/// Writes the logs of this process to stderr, and observes the events of rare situations.
pub(crate) fn write_to_stderr(level: LevelFilter) {
    let lines = tracing_subscriber::fmt::layer().with_timer(Source).with_ansi(false).with_writer(io::stderr);
    // Filter each layer separately, because `level` could otherwise hide rare-situation events.
    tracing_subscriber::registry().with(lines.with_filter(level)).with(coverage::observer()).init();
}
