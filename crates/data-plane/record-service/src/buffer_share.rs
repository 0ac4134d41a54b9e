//! [`BufferShare`]: a request's part of the buffer of the shared producers.

use std::sync::{Arc, Weak};

use runtime::budget::{Account, Reservation};

/// Small records share reservations of up to this size in bytes, so that most need no lock.
const CHUNK_BYTES_MAX: usize = 16 << 10;

/// Reserves memory for the records of one request.
#[derive(Debug)]
pub struct BufferShare {
    account: Account,
    /// Only batches own reservations, so a request holds nothing while it waits or is idle.
    chunk: Weak<Reservation>,
    /// The part of `chunk` that no record uses yet.
    unused_bytes: usize,
    /// The size of all records so far. Chunks grow with it, so a small request reserves little.
    total_bytes: usize,
}

impl BufferShare {
    pub fn new(account: Account) -> Self {
        Self { account, chunk: Weak::new(), unused_bytes: 0, total_bytes: 0 }
    }

    /// Waits until the user's share has room for a record. Its batch must keep the result.
    pub async fn reserve(&mut self, bytes: usize) -> Arc<Reservation> {
        self.total_bytes = self.total_bytes.saturating_add(bytes);
        if bytes <= self.unused_bytes
            && let Some(chunk) = self.chunk.upgrade()
        {
            self.unused_bytes -= bytes;
            return chunk;
        }
        let chunk_bytes = self.total_bytes.min(CHUNK_BYTES_MAX).max(bytes);
        let chunk = Arc::new(self.account.reserve(chunk_bytes).await);
        (self.chunk, self.unused_bytes) = (Arc::downgrade(&chunk), chunk_bytes - bytes);
        chunk
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use runtime::budget::{Budget, Class};

    use super::*;

    #[tokio::test]
    async fn stalled_records_block_only_their_own_user() {
        let budget = Budget::new("test", 1 << 20);
        let [mut stalled, mut other] = ["User:stalled", "User:other"]
            .map(|user| BufferShare::new(budget.account(user.parse().unwrap(), Class::Ordinary)));
        let batches: Vec<_> = std::iter::from_fn(|| stalled.reserve(100).now_or_never()).collect();
        let used = 100 * batches.len();
        let held = stalled.account.held_bytes();
        assert!(used <= held && held < used + used / 10, "{used} of {held} bytes are used");
        assert!(other.reserve(50_000).now_or_never().is_some());
        drop(batches);
        assert_eq!(stalled.account.held_bytes(), 0);
    }
}
