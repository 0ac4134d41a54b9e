//! The metrics of the group and transaction coordinators.

use common::PartitionId;
use runtime::metrics::{LabeledItems, Scrape};

use crate::{groups::Groups, host::Stage, transactions::Transactions};

impl Groups {
    pub fn write_metrics(&self, scrape: &mut Scrape) {
        let stages = self.stages();
        each_state(scrape).gauge(
            "kafka_server_group_coordinator_metrics_num_partitions",
            "Partitions of __consumer_offsets that this broker leads, by the state of their groups",
            |state| count(&stages, state),
        );
    }
}

impl Transactions {
    pub fn write_metrics(&self, scrape: &mut Scrape) {
        let stages = self.stages();
        each_state(scrape).gauge(
            "dmq_transaction_coordinators",
            "Partitions of __transaction_state that this broker leads, by the state of their coordinator",
            |state| count(&stages, state),
        );
        scrape.gauge(
            "dmq_transaction_markers_pending",
            "Partitions that still lack the marker of a transaction; reported by its coordinator",
            self.pending_markers(),
        );
        scrape.counter(
            "dmq_transactional_ids_evicted",
            "Idle transactional ids that were removed before their expiry to free memory",
            self.evictions(),
        );
    }
}

fn each_state(scrape: &mut Scrape) -> LabeledItems<'_, &'static str> {
    scrape.each(&["active", "loading", "failed"], |state| vec![("state", (*state).to_owned())])
}

fn count(stages: &[(PartitionId, Stage)], state: &str) -> usize {
    stages.iter().filter(|(_, stage)| stage.label() == state).count()
}
