//! Explains why the oldest records of a partition still exist.

use replica::{Deletion, DeletionFacts, KeptBecause};

use super::cleaner::Cleaner;
use crate::partition::Partition;

impl Cleaner {
    /// Completes the sentence "The oldest records are kept because ...". Returns `None` unless this
    /// replica leads and the partition has records. Changes nothing. Blocks.
    pub fn explain_kept(&self, partition: &Partition) -> Option<String> {
        let now_ms = partition.services.now().wall.confirmed_ms();
        partition.load_write_times();
        let mut state = partition.peek();
        let running = state.running().ok()?;
        running.replica.as_leader()?;
        let has_closed_segments = running.log.segment_count() > 1;
        let facts = self.retention_facts(partition, &mut state, now_ms)?;
        let log_start = facts.log_start;
        if facts.tier.log_start(log_start) >= facts.high_watermark {
            return None;
        }
        let has_expired = matches!(facts.deletion, Deletion::Retention(expiry) if expiry.end > log_start);
        let deletion = Deletion::Compaction { is_backup_running: self.compaction_pauses().is_paused() };
        let compaction = DeletionFacts { deletion, ..facts.clone() };
        let is_tiered = facts.tier.is_used();
        Some(match self.holds().limit(partition.name(), &state.desired, facts) {
            (_, reason @ KeptBecause::NotExpired) if is_tiered => {
                self.tiers.last_hold(partition).unwrap_or(reason).to_string()
            }
            (limit, KeptBecause::NotExpired) if limit > log_start => {
                "the next retention check has not run yet (`log.retention.check.interval.ms`)".to_owned()
            }
            (_, KeptBecause::HoldsUnknown) if !has_expired && !is_tiered => {
                KeptBecause::NotExpired.to_string()
            }
            (_, KeptBecause::Policy) if !has_closed_segments && !is_tiered => format!(
                "all records of {} are in the active segment, which is compacted only after it has reached \
                 `segment.ms` or `segment.bytes`",
                partition.name().topic
            ),
            (_, KeptBecause::Policy) => {
                let common::Partition { isr, replicas, .. } = &state.desired.metadata.partition;
                match self.holds().limit(partition.name(), &state.desired, compaction).1 {
                    KeptBecause::NotCommitted | KeptBecause::HoldsUnknown if isr.len() < replicas.len() => {
                        KeptBecause::OtherReplicas.to_string()
                    }
                    KeptBecause::NotCommitted | KeptBecause::HoldsUnknown => KeptBecause::Policy.to_string(),
                    reason => reason.to_string(),
                }
            }
            (_, reason) => reason.to_string(),
        })
    }
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
    use common::Offset;
    use record_batch::BatchBuilder;
    use replica::{Acks, Hold};

    use super::*;
    use crate::testing::{flush, leader};

    #[test]
    fn the_explanation_follows_the_facts_without_a_retention_check() {
        let partition = leader(&SimDisk::new(), &[("segment.bytes", "1024"), ("retention.bytes", "2000")]);
        let cleaner = Cleaner::default();
        assert_eq!(cleaner.explain_kept(&partition), None);
        for _ in 0..40 {
            let batch = BatchBuilder::default().record(0, None, Some(&[7; 200])).build(Offset(0));
            partition.produce(batch.unwrap().into(), Acks::All).unwrap();
        }
        flush(&partition);
        let reason = || cleaner.explain_kept(&partition).unwrap();
        let hold = Hold { offset: Offset(1), is_temporary: true, description: "a test reads them".into() };
        cleaner.holds().finish_collection(vec![(partition.name().id(), hold)], None);
        assert_eq!(reason(), "a test reads them");
        assert!(!cleaner.holds().is_delaying(), "a question does not start the time of a hold");
        cleaner.holds().finish_collection(Vec::new(), None);
        assert!(reason().contains("next retention check"));
        cleaner.run_retention_passes(&partition);
        assert_eq!(reason(), KeptBecause::NotExpired.to_string());
    }

    #[test]
    fn a_compacted_topic_names_a_replica_outside_the_isr() {
        let partition = leader(&SimDisk::new(), &[("cleanup.policy", "compact"), ("segment.bytes", "1024")]);
        let write = || {
            let batch = BatchBuilder::default().record(0, Some(b"key"), Some(&[7; 600])).build(Offset(0));
            partition.produce(batch.unwrap().into(), Acks::All).unwrap();
            flush(&partition);
        };
        let reason = || Cleaner::default().explain_kept(&partition).unwrap();
        write();
        assert!(reason().contains("in the active segment"), "{}", reason());
        write();
        assert_eq!(reason(), KeptBecause::Policy.to_string());
        partition.lock().desired.metadata.partition.replicas.push(common::BrokerId(2));
        assert_eq!(reason(), KeptBecause::OtherReplicas.to_string());
    }
}
