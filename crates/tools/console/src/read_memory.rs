//! [`ReadMemory`]: the memory for responses of the cluster, and for what the console keeps of them.

use axum::body::{Body, Bytes, HttpBody as _};
use common::pool::{Charge, Class, Owner, Pool, PoolUsage};
use futures_util::TryStreamExt as _;
use metadata_client::HttpError;
use runtime::{connections::current_client, memory::MemoryShare};

/// The size of a parsed response, as a multiple of its JSON.
const PARSED_FACTOR: usize = 2;

/// Responses up to this size are never refused, so that logins and the quorum stay readable.
const SMALL_BYTES: usize = 16 << 10;

/// A pool that users share fairly. It refuses instead of waiting, because observers hold their part
/// for a long time. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct ReadMemory {
    pool: Pool,
    bytes_max: usize,
    /// `None` charges the client of the current request.
    owner: Option<Owner>,
}

impl Default for ReadMemory {
    fn default() -> Self {
        Self::new(MemoryShare::ConsoleReads.bytes())
    }
}

impl ReadMemory {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { pool: Pool::default(), bytes_max, owner: None }
    }

    /// Returns a handle for background tasks, which have no current request.
    pub(crate) fn charged_to(&self, owner: Owner) -> Self {
        Self { owner: Some(owner), ..self.clone() }
    }

    /// Returns `None` if the bytes exceed the owner's share.
    pub(crate) fn try_charge(&self, bytes: usize) -> Option<Charge> {
        self.pool.try_charge(&self.owner(), Class::Ordinary, bytes, self.bytes_max)
    }

    /// Reads a response from `url`. The charge is for its parsed form, so keep the two together.
    ///
    /// # Errors
    /// Returns [`HttpError::BodyTooLarge`] as soon as the response exceeds the owner's share.
    pub(crate) async fn read(&self, body: Body, url: &str) -> Result<(Bytes, Charge), HttpError> {
        let owner = self.owner();
        let mut charge = self.pool.charge(&owner, 0);
        let mut reserve = |length: usize| {
            let bytes = length.saturating_mul(1 + PARSED_FACTOR);
            if length <= SMALL_BYTES || charge.try_resize(Class::Ordinary, bytes, self.bytes_max) {
                return Ok(());
            }
            let room = self.pool.read(|shares| shares.room(&owner, Class::Ordinary, self.bytes_max));
            let bytes_max = (charge.bytes() + room) / (1 + PARSED_FACTOR);
            Err(HttpError::BodyTooLarge { url: url.to_owned(), bytes_max })
        };
        let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
        reserve(announced)?;
        let mut content = Vec::with_capacity(announced);
        let mut chunks = body.into_data_stream();
        let broken =
            |error: axum::Error| HttpError::Broken { url: url.to_owned(), detail: error.to_string() };
        while let Some(chunk) = chunks.try_next().await.map_err(broken)? {
            reserve(announced.max(content.len() + chunk.len()))?;
            content.extend_from_slice(&chunk);
        }
        charge.resize(content.len() * PARSED_FACTOR);
        Ok((content.into(), charge))
    }

    /// Whether observers without an open page should end.
    pub(crate) fn is_scarce(&self) -> bool {
        self.pool.is_scarce(self.bytes_max)
    }

    pub(crate) fn usage(&self) -> PoolUsage {
        self.pool.usage(self.bytes_max)
    }

    fn owner(&self) -> Owner {
        self.owner.clone().unwrap_or_else(|| current_client().0)
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use futures_util::stream;

    use super::*;

    #[tokio::test]
    async fn a_user_who_keeps_large_responses_leaves_room_for_others() {
        let memory = ReadMemory::new(1 << 20);
        let [eve, ann] = ["User:eve", "User:ann"].map(|user| memory.charged_to(user.parse().unwrap()));
        let body = |bytes: usize| Body::from(vec![0_u8; bytes]);
        let kept = eve.read(body(240_000), "").await.unwrap();
        assert!(matches!(eve.read(body(100_000), "").await, Err(HttpError::BodyTooLarge { .. })));
        assert!(ann.read(body(100_000), "").await.is_ok());
        drop(kept);
        assert_eq!(memory.usage().bytes, 0);
    }

    #[tokio::test]
    async fn an_endless_response_is_refused() {
        let chunks = stream::repeat(Ok::<_, Infallible>(Bytes::from_static(&[0; 4096])));
        let read = ReadMemory::new(1 << 20).read(Body::from_stream(chunks), "").await;
        assert!(matches!(read, Err(HttpError::BodyTooLarge { .. })));
    }
}
