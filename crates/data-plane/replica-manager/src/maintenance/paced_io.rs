//! Frees [removed files](commit_log::RemovedFiles) with pauses, in which the disk serves the
//! syncs of producers.

use std::{sync::Arc, time::Duration};

use runtime::{TaskKind, Tasks, blocking};
use tokio::time::{Instant, sleep};

use crate::partition::Services;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The time after which the pauses have shrunk to nothing. Deletion must keep up with any producer.
const PATIENCE: Duration = Duration::from_secs(20);

pub(crate) fn start(tasks: &Tasks, services: &Services) {
    let files = Arc::clone(&services.files);
    let disks = Arc::clone(&services.disks);
    tasks.spawn(TaskKind::Background, "partition.free-space", move |stop| async move {
        while stop.or(sleep(CHECK_INTERVAL)).await.is_some() {
            let busy_since = Instant::now();
            while files.removed().count() > 0 && !stop.is_requested() {
                let started = Instant::now();
                let shared = Arc::clone(&files);
                blocking::run(move || shared.removed().free_step()).await;
                if !files.removed().is_almost_full() && !disks.is_any_short() {
                    sleep(pause_after(started.elapsed(), busy_since.elapsed())).await;
                }
            }
        }
    });
}

/// At first, deletion takes a tenth of the disk's time.
fn pause_after(step: Duration, busy: Duration) -> Duration {
    (step * 9).min(CHECK_INTERVAL).mul_f64(PATIENCE.saturating_sub(busy).div_duration_f64(PATIENCE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_shrink_while_a_backlog_lasts() {
        let pause = |busy| pause_after(Duration::from_millis(2), Duration::from_secs(busy)).as_millis();
        assert_eq!([0, 10, 20, 99].map(pause), [18, 9, 0, 0]);
    }
}
