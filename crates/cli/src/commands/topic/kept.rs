//! The part of `dmq topic describe` that says why old records are still kept.

use std::{
    collections::BTreeMap,
    io::{self, Write},
};

use common::PartitionId;
use explain::text;
use serde::Serialize;

use crate::output::Render;

/// The reasons that the leaders report, each with its partitions.
#[derive(Serialize)]
pub(super) struct KeptRecords(Vec<KeptPartitions>);

#[derive(Serialize)]
struct KeptPartitions {
    because: String,
    partitions: Vec<PartitionId>,
}

impl KeptRecords {
    pub(super) fn new(reasons: impl Iterator<Item = (PartitionId, String)>) -> Self {
        let mut groups: BTreeMap<String, Vec<PartitionId>> = BTreeMap::new();
        for (partition, reason) in reasons {
            groups.entry(reason).or_default().push(partition);
        }
        groups.values_mut().for_each(|partitions| partitions.sort_unstable());
        Self(groups.into_iter().map(|(because, partitions)| KeptPartitions { because, partitions }).collect())
    }
}

impl Render for KeptRecords {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        if !self.0.is_empty() {
            writeln!(out, "\nthe oldest records are kept because")?;
        }
        for KeptPartitions { because, partitions } in &self.0 {
            let noun = if partitions.len() == 1 { "partition" } else { "partitions" };
            writeln!(out, "  {because} ({noun} {})", text::names(partitions))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_partitions_share_one_short_line_for_each_reason() {
        let reason = |id| (PartitionId(id), if id == 7 { "held" } else { "new" }.to_owned());
        let mut text = Vec::new();
        KeptRecords::new((0..1_000).rev().map(reason)).render(&mut text).unwrap();
        let text = String::from_utf8(text).unwrap();
        assert!(text.contains("  held (partition 7)\n  new (partitions 0, 1") && text.len() < 150, "{text}");
    }
}
