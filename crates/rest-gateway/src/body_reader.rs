//! [`BodyReader`]: reads request bodies within their user's share of the memory.

use std::{sync::Arc, time::Duration};

use axum::{
    body::Body,
    http::{header::CONTENT_LENGTH, request::Parts},
};
use bytes::{Bytes, BytesMut};
use futures_util::StreamExt as _;
use http_api::{ErrorCode, Problem};
use runtime::{
    ClientSession, Permissions,
    budget::{Account, Budget, Class, Owner, Reservation},
};
use tokio::time::timeout;

use crate::context::Context;

/// Bodies up to this size do not reserve memory.
pub(crate) const SMALL_BODY_BYTES: usize = 16 << 10;

/// Maximum time allowed for receiving a body.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(300);

/// Reads the body of one request.
#[derive(Debug)]
pub(crate) struct BodyReader {
    pub(crate) owner: Owner,
    pub(crate) account: Account,
    /// The `Content-Length`. A body that counts against a quota does not know its own length.
    pub(crate) length: Option<usize>,
}

impl BodyReader {
    /// Creates a reader for the client of a request.
    pub(crate) fn new(context: &Context, request: &Parts) -> Self {
        let owner =
            request.extensions.get::<Arc<ClientSession>>().map_or(Owner::Cluster, |session| session.owner());
        let class =
            request.extensions.get::<Permissions>().map_or(Class::Ordinary, Permissions::budget_class);
        let length = request.headers.get(CONTENT_LENGTH).and_then(|it| it.to_str().ok()?.parse().ok());
        Self { length, account: context.kafka.body_memory().account(owner.clone(), class), owner }
    }

    /// Reads a body. Once it proves to be large, its whole length is reserved, so that bodies never
    /// wait for each other's memory.
    pub(crate) async fn read(&self, body: Body, bytes_max: usize) -> Result<(Bytes, Reservation), Problem> {
        let too_large = || {
            let detail = format!("the body is larger than {bytes_max} bytes");
            Problem::new(ErrorCode::PayloadTooLarge, detail).with("bound", bytes_max)
        };
        let length = self.length;
        if length.is_some_and(|length| length > bytes_max) {
            return Err(too_large());
        }
        let incomplete = |detail: String| Problem::new(ErrorCode::InvalidRequest, detail);
        let read = async {
            let (mut stream, mut bytes) = (body.into_data_stream(), BytesMut::new());
            let mut memory = Reservation::default();
            while let Some(chunk) = stream.next().await {
                let chunk =
                    chunk.map_err(|error| incomplete(format!("the body could not be read: {error}")))?;
                let size = bytes.len().saturating_add(chunk.len());
                if size > length.unwrap_or(bytes_max) {
                    return Err(too_large());
                }
                if size > SMALL_BODY_BYTES && memory.bytes() == 0 {
                    memory = self.reserve(length.unwrap_or(bytes_max)).await?;
                    bytes.reserve(length.unwrap_or(0).saturating_sub(bytes.len()));
                }
                bytes.extend_from_slice(&chunk);
            }
            memory.shrink_to(bytes.len());
            Ok((bytes.freeze(), memory))
        };
        let seconds = TRANSFER_TIMEOUT.as_secs();
        let late = |_| incomplete(format!("the body did not arrive within {seconds} s"));
        timeout(TRANSFER_TIMEOUT, read).await.map_err(late)?
    }

    /// Waits for memory, but only for a limited time.
    pub(crate) async fn reserve(&self, bytes: usize) -> Result<Reservation, Problem> {
        timeout(Budget::SHORTAGE_TIMEOUT, self.account.reserve(bytes)).await.map_err(|_| overloaded())
    }
}

/// Returns the problem for a body that gets no memory.
pub(crate) fn overloaded() -> Problem {
    let detail = "too many other requests with large bodies are in progress; retry later";
    Problem::new(ErrorCode::Overloaded, detail)
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use futures_util::{FutureExt as _, stream};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn unfinished_bodies_block_only_their_own_user() {
        const MIB: usize = 1 << 20;
        let budget = Budget::new("test", 16 * MIB);
        let [greedy, other] = [1, 2].map(|number| {
            let owner = Owner::Network(Ipv4Addr::new(10, 0, 0, number).into());
            BodyReader { account: budget.account(owner.clone(), Class::Ordinary), owner, length: None }
        });
        let start = |bytes: usize| {
            let start = stream::iter([Ok::<_, axum::Error>(vec![0_u8; bytes])]);
            let mut read = greedy.read(Body::from_stream(start.chain(stream::pending())), MIB).boxed();
            assert!((&mut read).now_or_never().is_none());
            read
        };
        let _announced = start(1);
        assert_eq!(greedy.account.held_bytes(), 0);
        let unfinished = [SMALL_BODY_BYTES + 1; 20].map(start);
        let body = || Body::from(vec![0_u8; MIB]);
        assert_eq!(other.read(body(), MIB).await.unwrap().1.bytes(), MIB);
        assert_eq!(greedy.read(body(), MIB).await.unwrap_err().code, ErrorCode::Overloaded);
        drop(unfinished);
        assert_eq!(greedy.account.held_bytes(), 0);
    }
}
