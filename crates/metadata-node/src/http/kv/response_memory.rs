//! [`ResponseMemory`]: the memory of a response with keys, which it keeps until it is sent.

use std::time::Duration;

use axum::{
    http::header,
    response::{IntoResponse as _, Response},
};
use bytes::Bytes;
use http_api::ErrorCode;
use metadata_core::kv::limits::BATCH_BYTES_MAX;
use runtime::budget::{Account, Reservation};
use serde::Serialize;
use tokio::time::timeout;

use crate::http::problem_response::{ApiResult, ProblemResponse};

/// How long a request waits for memory. A broker that waits for 3 s counts the node as failed, for
/// all its users.
pub(crate) const MEMORY_WAIT_MAX: Duration = Duration::from_secs(2);

/// A page of keys or changes ends once it reaches this size, in bytes. Pages are kept small because
/// each client gets its own copy, serialized on the threads that also run Raft.
const PAGE_BYTES: usize = 1024 * 1024;

/// The size of a key or a change in a page, without its name and its value, in bytes.
pub(super) const ITEM_BYTES: usize = 100;

/// Memory for one response.
pub(super) struct ResponseMemory {
    account: Account,
    reserved: Reservation,
    /// A page must end once it reaches this size, in bytes. It shrinks with the user's share.
    pub(super) page_bytes: usize,
}

impl ResponseMemory {
    /// Waits for the memory of a page, which can exceed its size by one revision.
    pub(super) async fn for_page(account: &Account) -> Self {
        let page_bytes = account.offer(PAGE_BYTES);
        Self { page_bytes, ..Self::for_bytes(account, page_bytes + BATCH_BYTES_MAX).await }
    }

    /// Waits for `bytes` of memory.
    pub(super) async fn for_bytes(account: &Account, bytes: usize) -> Self {
        Self { account: account.clone(), reserved: account.reserve(bytes).await, page_bytes: bytes }
    }

    /// Refuses the request if it does not get its memory in time.
    pub(super) async fn in_time(reserving: impl Future<Output = Self>) -> ApiResult<Self> {
        timeout(MEMORY_WAIT_MAX, reserving).await.map_err(|_| {
            let detail = "your share of this node's memory for responses is full; read or close your other \
                          responses and streams, then retry";
            ProblemResponse::from_code(ErrorCode::Overloaded, detail)
        })
    }

    /// Returns `data` as bytes that keep their memory until they are sent.
    pub(super) fn hold(mut self, mut data: Vec<u8>) -> Bytes {
        data.shrink_to_fit();
        self.reserved.shrink_to(data.len());
        // The data exists already, so it is sent even if the estimate was too low.
        let _ = self.account.try_grow(&mut self.reserved, data.len());
        Bytes::from_owner(ReservedBytes { data, _reserved: self.reserved })
    }

    pub(super) fn respond(self, body: &impl Serialize) -> Response {
        let json = serde_json::to_vec(body).expect("keys can be serialized as JSON");
        ([(header::CONTENT_TYPE, "application/json")], self.hold(json)).into_response()
    }
}

struct ReservedBytes {
    data: Vec<u8>,
    _reserved: Reservation,
}

impl AsRef<[u8]> for ReservedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}
