//! [`Samples`]: all measured series, in memory and in a file.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Write as _},
    path::Path,
    sync::{Mutex, PoisonError},
};

use tokio::time::Instant;

use super::trend::{Tolerance, Trend};

/// A quantity that is sampled for several subjects, such as processes or tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Measure {
    Memory,
    Pools,
    Descriptors,
    Threads,
    Cores,
    MetricSeries,
    Files,
    Disk,
    Topics,
    Tables,
    Latency,
    Restart,
}

impl Measure {
    /// Its name with its unit.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Memory => "resident memory, MiB",
            Self::Pools => "memory pools, MiB",
            Self::Descriptors => "descriptors",
            Self::Threads => "threads",
            Self::Cores => "CPU cores",
            Self::MetricSeries => "series of metrics",
            Self::Files => "files",
            Self::Disk => "size of files, MiB",
            Self::Topics => "size of topics, MiB",
            Self::Tables => "size of tables, MiB",
            Self::Latency => "median latency, ms",
            Self::Restart => "restart, s",
        }
    }

    /// Times vary more than sizes, because all processes share the cores and the disk.
    fn tolerance(self) -> Tolerance {
        let (relative, absolute) = match self {
            Self::Memory => (0.05, 2.0),
            Self::Pools | Self::Disk | Self::Topics | Self::Tables => (0.1, 0.5),
            Self::Descriptors | Self::MetricSeries | Self::Files => (0.1, 10.0),
            Self::Threads => (0.1, 2.0),
            Self::Cores => (0.25, 0.01),
            Self::Latency => (0.25, 5.0),
            Self::Restart => (0.25, 0.25),
        };
        Tolerance { relative, absolute }
    }
}

/// The samples of each measure and subject, as (seconds, value).
type SeriesBySubject = BTreeMap<(Measure, String), Vec<(f64, f64)>>;

/// The samples of a run.
pub(super) struct Samples {
    begun: Instant,
    series: Mutex<SeriesBySubject>,
    /// Gets each sample at once, so that an interrupted run can be plotted.
    file: File,
}

impl Samples {
    pub(super) fn create(path: &Path) -> io::Result<Self> {
        let mut file = File::create(path)?;
        file.write_all(b"seconds\tmeasure\tsubject\tvalue\n")?;
        Ok(Self { begun: Instant::now(), series: Mutex::default(), file })
    }

    pub(super) fn add(&self, measure: Measure, subject: &str, value: f64) {
        let seconds = self.begun.elapsed().as_secs_f64();
        let mut series = self.series.lock().unwrap_or_else(PoisonError::into_inner);
        series.entry((measure, subject.to_owned())).or_default().push((seconds, value));
        let line = format!("{seconds:.0}\t{}\t{subject}\t{value:.3}\n", measure.name());
        if let Err(error) = (&self.file).write_all(line.as_bytes()) {
            drill::progress!("cannot write a sample: {error}");
        }
    }

    /// Judges each series of a run that has taken `seconds`.
    pub(super) fn judge(&self, seconds: f64) -> Vec<(Measure, String, Option<Trend>)> {
        let series = self.series.lock().unwrap_or_else(PoisonError::into_inner);
        let trends = series.iter().map(|((measure, subject), samples)| {
            (*measure, subject.clone(), Trend::of(samples, seconds, measure.tolerance()))
        });
        trends.collect()
    }
}
