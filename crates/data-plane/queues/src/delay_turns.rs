//! Limits how many pages of delay topics are in memory. Each partition has its own reader, and a
//! few compressed kilobytes can become a page of many megabytes.

use runtime::{budget::Turns, memory::MemoryShare};

/// Records up to this total size stay in memory without a turn, in bytes.
pub(crate) const SMALL_BYTES: usize = 16 << 10;

/// The part of `DelayPages` that allows one more turn of each kind for each owner, in bytes.
const BYTES_PER_TURN: usize = 8 << 20;

/// The number of turns of an owner without a memory limit.
const TURNS_PER_OWNER_MAX: usize = 32;

/// The number of long polls of an owner for each of its turns.
const WAITS_PER_TURN: usize = 64;

/// The turns of the owners of delay topics.
#[derive(Debug)]
pub(crate) struct DelayTurns {
    pub(crate) reads: Turns,
    /// Separate, so that an unavailable target stops no reads.
    pub(crate) deliveries: Turns,
    /// Long polls, each of which takes a connection of a leader.
    pub(crate) waits: Turns,
}

impl Default for DelayTurns {
    fn default() -> Self {
        Self::within(MemoryShare::DelayPages.bytes())
    }
}

impl DelayTurns {
    fn within(share_bytes: usize) -> Self {
        let per_owner = (share_bytes / BYTES_PER_TURN).clamp(1, TURNS_PER_OWNER_MAX);
        let turns = |count: usize| Turns::new(2 * count, count);
        Self {
            reads: turns(per_owner),
            deliveries: turns(per_owner),
            waits: turns(WAITS_PER_TURN * per_owner),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use runtime::budget::Owner;

    use super::*;

    #[tokio::test]
    async fn an_owner_reads_one_page_at_a_time_under_the_lowest_limit() {
        let turns = DelayTurns::within(8 << 20);
        let [busy, other]: [Owner; 2] = ["User:busy", "User:other"].map(|text| text.parse().unwrap());
        let _page = turns.reads.take(&busy).await;
        assert!(turns.reads.take(&busy).now_or_never().is_none());
        assert!(turns.reads.take(&other).now_or_never().is_some());
        assert!(turns.deliveries.take(&busy).now_or_never().is_some());
    }

    #[test]
    fn idle_partitions_take_few_connections() {
        let turns = DelayTurns::within(8 << 20);
        let owner = Owner::default();
        let waits: Vec<_> = (0..1_000).filter_map(|_| turns.waits.take(&owner).now_or_never()).collect();
        assert_eq!(waits.len(), WAITS_PER_TURN);
    }
}
