//! Limits the pages that a broker fetches from leaders for requests about groups. A few compressed
//! kilobytes can become a page of many megabytes.

use runtime::budget::Turns;

/// The part of `LetterPages` that allows one more turn of each kind for each owner, in bytes.
const BYTES_PER_TURN: usize = 8 << 20;

/// The number of turns of an owner without a memory limit.
const TURNS_PER_OWNER_MAX: usize = 16;

/// The number of concurrent reads for the time lag of one owner. Each takes a connection and holds
/// a batch.
const LAG_READS_PER_OWNER_MAX: usize = 32;

/// The turns of the users who read lag and dead letters.
#[derive(Debug)]
pub struct PageTurns {
    pub lag: Turns,
    /// Lists and redrives, each of which holds a page of dead letters.
    pub letters: Turns,
    /// The records that redrives read for dead letters without a copy.
    pub originals: Turns,
}

impl PageTurns {
    pub fn within(share_bytes: usize) -> Self {
        let per_owner = (share_bytes / BYTES_PER_TURN).clamp(1, TURNS_PER_OWNER_MAX);
        let turns = || Turns::new(2 * per_owner, per_owner);
        let lag_reads = (8 * per_owner).min(LAG_READS_PER_OWNER_MAX);
        Self { lag: Turns::new(4 * lag_reads, lag_reads), letters: turns(), originals: turns() }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use runtime::budget::Owner;

    use super::*;

    #[tokio::test]
    async fn a_user_holds_one_page_of_dead_letters_under_the_lowest_limit() {
        let turns = PageTurns::within(8 << 20);
        let [busy, other]: [Owner; 2] = ["User:busy", "User:other"].map(|text| text.parse().unwrap());
        let _page = turns.letters.take(&busy).await;
        assert!(turns.letters.take(&busy).now_or_never().is_none());
        assert!(turns.letters.take(&other).now_or_never().is_some());
        assert!(turns.originals.take(&busy).now_or_never().is_some());
    }
}
