//! Summarizes the replicas that are not [active](crate::partition::activity), so that a scrape of
//! the metrics does not visit them all. A replica leaves the summary before it changes.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use super::name::ReplicaId;

/// How an idle replica contributes to the metrics, apart from its size.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum IdleKind {
    Ordinary,
    AtMinIsr,
    UnderMinIsr,
    /// It is being opened, lags or has a tier. Each scrape visits it.
    Unsummarized,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct IdleReplica {
    pub(crate) kind: IdleKind,
    pub(crate) size_bytes: i64,
}

/// Sums over the replicas that a scrape does not visit.
#[derive(Debug, Default)]
pub(crate) struct SkippedReplicas {
    pub(crate) count: usize,
    pub(crate) at_min_isr: usize,
    pub(crate) under_min_isr: usize,
    pub(crate) size_bytes: i64,
}

#[derive(Debug, Default)]
pub(crate) struct IdleReplicas {
    by_size: BTreeMap<IdleKind, BTreeSet<(Reverse<i64>, ReplicaId)>>,
    size_bytes: i64,
}

impl IdleReplicas {
    pub(crate) fn insert(&mut self, id: ReplicaId, IdleReplica { kind, size_bytes }: IdleReplica) {
        if self.by_size.entry(kind).or_default().insert((Reverse(size_bytes), id)) {
            self.size_bytes += size_bytes;
        }
    }

    pub(crate) fn remove(&mut self, id: ReplicaId, IdleReplica { kind, size_bytes }: IdleReplica) {
        if self.by_size.entry(kind).or_default().remove(&(Reverse(size_bytes), id)) {
            self.size_bytes -= size_bytes;
        }
    }

    /// Returns the replicas that may get one of `series_max` time series, which are the largest of
    /// each kind, and the sums over all others.
    pub(crate) fn select(&self, series_max: usize) -> (Vec<ReplicaId>, SkippedReplicas) {
        let mut selected = Vec::new();
        let mut skipped = SkippedReplicas { size_bytes: self.size_bytes, ..SkippedReplicas::default() };
        for (kind, replicas) in &self.by_size {
            let max = if *kind == IdleKind::Unsummarized { usize::MAX } else { series_max };
            for (Reverse(size_bytes), id) in replicas.iter().take(max) {
                selected.push(*id);
                skipped.size_bytes -= size_bytes;
            }
            let count = replicas.len().saturating_sub(max);
            skipped.count += count;
            match kind {
                IdleKind::AtMinIsr => skipped.at_min_isr = count,
                IdleKind::UnderMinIsr => skipped.under_min_isr = count,
                IdleKind::Ordinary | IdleKind::Unsummarized => {}
            }
        }
        (selected, skipped)
    }
}
