//! [`BodyReader`]: reads request bodies within their user's share of the memory.
//!
//! Each chunk is copied as it arrives. A chunk is a slice of the connection's read buffer, so a
//! kept chunk of one byte can keep many kilobytes.

use std::{sync::Arc, time::Duration};

use auth::{ClientSession, Permissions};
use axum::body::{Body, BodyDataStream, HttpBody as _};
use bytes::Bytes;
use futures_util::StreamExt as _;
use http::{header::CONTENT_LENGTH, request::Parts};
use http_api::{ErrorCode, Problem};
use runtime::budget::{Account, Budget, Class, Owner, Reservation};
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// Maximum time allowed for receiving a body, or a line of a body without a maximum size.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(300);

/// How long a body waits for memory. A stalled transfer ends after [`Budget::SHORTAGE_TIMEOUT`],
/// and the next transfer of its owner may get the memory first and stall, too.
const MEMORY_TIMEOUT: Duration = Duration::from_secs(25);

/// How often a stalled transfer checks whether it causes a shortage.
const SHORTAGE_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Reads a body that is small, or whose memory the caller has reserved.
///
/// # Errors
/// The body is larger than `bytes_max`, or incomplete.
pub async fn read_body(body: Body, bytes_max: usize) -> Result<Bytes, Problem> {
    let length = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    let mut stream = body.into_data_stream();
    let mut bytes = Vec::with_capacity(length.min(bytes_max));
    while let Some(chunk) = next_chunk(&mut stream).await? {
        if chunk.len() > bytes_max - bytes.len() {
            return Err(too_large(bytes_max));
        }
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes.into())
}

async fn next_chunk(stream: &mut BodyDataStream) -> Result<Option<Bytes>, Problem> {
    // The client disconnected or sent invalid chunks.
    let broken =
        |error| Problem::new(ErrorCode::InvalidRequest, format!("the body could not be read: {error}"));
    stream.next().await.transpose().map_err(broken)
}

fn too_large(bytes_max: usize) -> Problem {
    let detail = format!("the body is larger than {bytes_max} bytes");
    Problem::new(ErrorCode::PayloadTooLarge, detail).with("bound", bytes_max)
}

fn late() -> Problem {
    let detail = format!("the body did not arrive within {} s", TRANSFER_TIMEOUT.as_secs());
    Problem::new(ErrorCode::InvalidRequest, detail)
}

/// Reads the body of one request.
#[derive(Debug)]
pub struct BodyReader {
    pub owner: Owner,
    /// The client's access to the memory for bodies.
    pub account: Account,
    /// The `Content-Length`. A body that counts against a quota does not know its own length.
    pub length: Option<usize>,
}

impl BodyReader {
    /// Bodies up to this size do not reserve memory.
    pub const SMALL_BYTES: usize = 16 << 10;

    /// The same for data of unknown length. It is higher because such data reserves its maximum.
    pub const SMALL_UNKNOWN_BYTES: usize = 64 << 10;

    /// Creates a reader for the client of a request.
    pub fn new(memory: &Budget, request: &Parts) -> Self {
        let owner =
            request.extensions.get::<Arc<ClientSession>>().map_or(Owner::Cluster, |session| session.owner());
        let class =
            request.extensions.get::<Permissions>().map_or(Class::Ordinary, Permissions::budget_class);
        let length = request.headers.get(CONTENT_LENGTH).and_then(|it| it.to_str().ok()?.parse().ok());
        Self { length, account: memory.account(owner.clone(), class), owner }
    }

    /// Returns the problem for a body that gets no memory.
    pub fn overloaded() -> Problem {
        let detail = "too many other requests with large bodies are in progress; retry later";
        Problem::new(ErrorCode::Overloaded, detail)
    }

    /// Reads a body. Once it proves to be large, its whole length is reserved, so that bodies never
    /// wait for each other's memory.
    ///
    /// # Errors
    /// The body is larger than `bytes_max`, is incomplete or too slow, or gets no memory.
    pub async fn read(&self, body: Body, bytes_max: usize) -> Result<(Bytes, Reservation), Problem> {
        let (small_bytes, expected_bytes) = match self.length {
            Some(length) if length > bytes_max => return Err(too_large(bytes_max)),
            Some(length) => (Self::SMALL_BYTES, length),
            None => (Self::SMALL_UNKNOWN_BYTES, bytes_max),
        };
        let read = async {
            let mut transfer = self.transfer(body);
            let mut bytes = Vec::new();
            while let Some(chunk) = transfer.next_chunk().await? {
                let size = bytes.len().saturating_add(chunk.len());
                if size > expected_bytes {
                    return Err(too_large(bytes_max));
                }
                if size > small_bytes && transfer.reserved_bytes() == 0 {
                    transfer.reserve(expected_bytes).await?;
                    bytes.reserve_exact(self.length.unwrap_or(0).saturating_sub(bytes.len()));
                }
                bytes.extend_from_slice(&chunk);
            }
            // Callers, and the cache of the log, count only the length.
            bytes.shrink_to_fit();
            let mut memory = transfer.take_memory();
            memory.shrink_to(bytes.len());
            Ok((Bytes::from(bytes), memory))
        };
        timeout(TRANSFER_TIMEOUT, read).await.map_err(|_| late())?
    }

    /// Starts to read a body in parts.
    pub fn transfer(&self, body: Body) -> BodyTransfer {
        BodyTransfer { stream: body.into_data_stream(), account: self.account.clone(), reserved: None }
    }
}

/// A body that is being received, and the memory for the part that the caller keeps.
#[derive(Debug)]
pub struct BodyTransfer {
    stream: BodyDataStream,
    account: Account,
    reserved: Option<ReservedPart>,
}

#[derive(Debug)]
struct ReservedPart {
    memory: Reservation,
    deadline: Instant,
    /// Only an eighth of the reservation counts as progress, so that a client cannot keep memory by
    /// sending a few bytes at a time.
    progress_at: Instant,
    bytes_since_progress: usize,
}

impl BodyTransfer {
    pub fn reserved_bytes(&self) -> usize {
        self.reserved.as_ref().map_or(0, |part| part.memory.bytes())
    }

    /// Replaces the reservation by one of `bytes`.
    ///
    /// # Errors
    /// Returns `OVERLOADED` if the memory is not available in time.
    pub async fn reserve(&mut self, bytes: usize) -> Result<(), Problem> {
        self.reserved = None;
        let memory = timeout(MEMORY_TIMEOUT, self.account.reserve(bytes)).await;
        let memory = memory.map_err(|_| BodyReader::overloaded())?;
        let now = Instant::now();
        let deadline = now + TRANSFER_TIMEOUT;
        self.reserved = Some(ReservedPart { memory, deadline, progress_at: now, bytes_since_progress: 0 });
        Ok(())
    }

    /// Removes the reservation, and with it the limits on the speed of the transfer.
    pub fn take_memory(&mut self) -> Reservation {
        self.reserved.take().map(|part| part.memory).unwrap_or_default()
    }

    /// Returns the next bytes, or `None` at the end of the body.
    ///
    /// # Errors
    /// The body is incomplete, or holds a reservation and is too slow.
    pub async fn next_chunk(&mut self) -> Result<Option<Bytes>, Problem> {
        let Some(part) = &mut self.reserved else { return next_chunk(&mut self.stream).await };
        let chunk = tokio::select! {
            biased;
            chunk = next_chunk(&mut self.stream) => chunk?,
            problem = part.too_slow(&self.account) => return Err(problem),
        };
        part.bytes_since_progress += chunk.as_ref().map_or(0, Bytes::len);
        if part.bytes_since_progress >= part.memory.bytes() / 8 {
            (part.progress_at, part.bytes_since_progress) = (Instant::now(), 0);
        }
        Ok(chunk)
    }
}

impl ReservedPart {
    /// Completes when the transfer must give up its memory.
    async fn too_slow(&self, account: &Account) -> Problem {
        sleep_until(self.progress_at + Budget::SHORTAGE_TIMEOUT).await;
        while !account.causes_shortage() {
            if Instant::now() >= self.deadline {
                return late();
            }
            sleep(SHORTAGE_CHECK_INTERVAL).await;
        }
        let bytes = self.memory.bytes() / 8;
        let seconds = Budget::SHORTAGE_TIMEOUT.as_secs();
        let detail = format!(
            "less than {bytes} bytes of the body arrived in {seconds} s, and other requests wait for its \
             memory; send it faster, or retry later"
        );
        Problem::new(ErrorCode::Overloaded, detail)
    }
}

#[cfg(test)]
mod tests {
    use std::{
        convert::Infallible,
        net::Ipv4Addr,
        sync::atomic::{AtomicUsize, Ordering},
    };

    use futures_util::{FutureExt as _, stream};

    use super::*;

    const MIB: usize = 1 << 20;

    fn readers(budget: &Budget) -> [BodyReader; 2] {
        [1, 2].map(|number| {
            let owner = Owner::Network(Ipv4Addr::new(10, 0, 0, number).into());
            BodyReader { account: budget.account(owner.clone(), Class::Ordinary), owner, length: None }
        })
    }

    /// Returns a body that begins with `bytes`, and then has one more byte each second.
    fn slow_body(bytes: usize) -> Body {
        let drops = stream::repeat(()).then(|()| sleep(Duration::from_secs(1))).map(|()| vec![0_u8]);
        Body::from_stream(stream::iter([vec![0_u8; bytes]]).chain(drops).map(Ok::<_, Infallible>))
    }

    #[tokio::test(start_paused = true)]
    async fn unfinished_bodies_block_only_their_own_user() {
        let [greedy, other] = readers(&Budget::new("test", 16 * MIB));
        let start = |bytes: usize| {
            let mut read = greedy.read(slow_body(bytes), MIB).boxed();
            assert!((&mut read).now_or_never().is_none());
            read
        };
        let _small = start(BodyReader::SMALL_UNKNOWN_BYTES);
        assert_eq!(greedy.account.held_bytes(), 0);
        let unfinished = [BodyReader::SMALL_UNKNOWN_BYTES + 1; 20].map(start);
        let body = || Body::from(vec![0_u8; MIB]);
        assert_eq!(other.read(body(), MIB).await.unwrap().1.bytes(), MIB);
        assert_eq!(greedy.read(body(), MIB).await.unwrap_err().code, ErrorCode::Overloaded);
        drop(unfinished);
        assert_eq!(greedy.account.held_bytes(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_body_ends_early_only_if_another_one_waits_for_its_memory() {
        let [slow, other] = readers(&Budget::new("test", MIB));
        let read_slowly = || slow.read(slow_body(MIB / 2), 2 * MIB);
        let started = Instant::now();
        assert_eq!(read_slowly().await.unwrap_err().code, ErrorCode::InvalidRequest);
        assert!(started.elapsed() >= TRANSFER_TIMEOUT);
        // Both bodies exceed the budget, which only one can do at a time.
        let (ended, read) =
            futures_util::future::join(read_slowly(), other.read(vec![0_u8; MIB].into(), MIB)).await;
        assert_eq!(ended.unwrap_err().code, ErrorCode::Overloaded);
        assert_eq!(read.unwrap().0.len(), MIB);
    }

    #[tokio::test]
    async fn a_body_is_read_up_to_its_limit_and_keeps_no_chunk() {
        static FREED: AtomicUsize = AtomicUsize::new(0);
        struct ReadBuffer;
        impl AsRef<[u8]> for ReadBuffer {
            fn as_ref(&self) -> &[u8] {
                b"ab"
            }
        }
        impl Drop for ReadBuffer {
            fn drop(&mut self) {
                FREED.fetch_add(1, Ordering::Relaxed);
            }
        }
        let body = || {
            FREED.store(0, Ordering::Relaxed);
            Body::from_stream(stream::iter(0..2).map(|earlier| {
                assert_eq!(FREED.load(Ordering::Relaxed), earlier);
                Ok::<_, Infallible>(Bytes::from_owner(ReadBuffer))
            }))
        };
        let [reader, _] = readers(&Budget::new("test", MIB));
        assert_eq!(read_body(body(), 4).await.unwrap(), "abab");
        assert_eq!(reader.read(body(), 4).await.unwrap().0, "abab");
        assert_eq!(read_body(body(), 3).await.unwrap_err().code, ErrorCode::PayloadTooLarge);
        assert_eq!(reader.read(body(), 3).await.unwrap_err().code, ErrorCode::PayloadTooLarge);
    }
}
