//! Metrics of share groups.

use runtime::metrics::Scrape;

use crate::manager::ShareManager;

impl ShareManager {
    pub fn write_metrics(&self, scrape: &mut Scrape) {
        let (in_progress, dead) = self.partitions.count_records();
        scrape.gauge(
            "dmq_dead_letters_waiting",
            "Share group records whose dead letters have not been written yet",
            dead,
        );
        scrape.gauge(
            "dmq_share_records_in_progress",
            "Records that are held by share group members or are waiting for their dead letters \
             to be written",
            in_progress,
        );
    }
}
