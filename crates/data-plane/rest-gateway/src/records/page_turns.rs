//! Limits the pages that a broker fetches from leaders for requests about groups. A few compressed
//! kilobytes can become a page of many megabytes.

use runtime::budget::{KeyedSemaphore, Owner, Turns};

/// The part of the headroom that allows one more turn of each kind for each owner, in bytes.
const HEADROOM_BYTES_PER_TURN: usize = 256 << 20;

/// The number of turns of an owner without a memory limit.
const TURNS_PER_OWNER_MAX: usize = 16;

/// The number of concurrent reads for the time lag of one owner. Each takes a connection.
const LAG_READS_PER_OWNER: u16 = 32;

/// The turns of the users who read lag and dead letters.
#[derive(Debug)]
pub(crate) struct PageTurns {
    pub(crate) lag: KeyedSemaphore<Owner>,
    /// Lists and redrives, each of which holds a page of dead letters.
    pub(crate) letters: Turns,
    /// The records that redrives read for dead letters without a copy.
    pub(crate) originals: Turns,
}

impl PageTurns {
    pub(super) fn within(headroom_bytes: usize) -> Self {
        let per_owner = (headroom_bytes / HEADROOM_BYTES_PER_TURN).clamp(1, TURNS_PER_OWNER_MAX);
        let turns = || Turns::new(2 * per_owner, per_owner);
        Self { lag: KeyedSemaphore::new(LAG_READS_PER_OWNER), letters: turns(), originals: turns() }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_user_holds_one_page_of_dead_letters_under_the_lowest_limit() {
        let turns = PageTurns::within(256 << 20);
        let [busy, other]: [Owner; 2] = ["User:busy", "User:other"].map(|text| text.parse().unwrap());
        let _page = turns.letters.take(&busy).await;
        assert!(turns.letters.take(&busy).now_or_never().is_none());
        assert!(turns.letters.take(&other).now_or_never().is_some());
        assert!(turns.originals.take(&busy).now_or_never().is_some());
    }
}
