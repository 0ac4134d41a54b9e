//! [`ResponseMemory`]: the memory of responses that their clients have not read yet.

use std::sync::Arc;

use axum::{
    body::{Body, HttpBody as _},
    response::IntoResponse as _,
};
use bytes::Bytes;
use common::pool::{Charge, Owner, Pool, PoolUsage};
use http::{Method, Response, Uri};
use http_api::{ErrorCode, paths, rights};

use super::ProblemResponse;
use crate::connections::current_client;

/// Responses up to this size count as the memory of their connection.
const SMALL_BYTES: usize = 32 << 10;

/// The changes that return records or jobs. Their leases expire, so a lost response is harmless.
const LEASING_ROUTES: [&str; 3] = [paths::GROUP_POLL, paths::GROUP_PARTITIONS, paths::TAKE_JOBS];

/// The pool of unsent responses. Clones share it.
#[derive(Debug, Clone)]
pub(super) struct ResponseMemory {
    pool: Pool,
    bytes_max: usize,
}

impl ResponseMemory {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { pool: Pool::default(), bytes_max }
    }

    pub(super) fn usage(&self) -> PoolUsage {
        self.pool.usage(self.bytes_max)
    }

    /// Charges a response to the current client. Replaces the result of a read that exceeds the
    /// client's share by `OVERLOADED`. Streams have no known size, and limit their own memory.
    pub(super) fn charge(
        &self,
        method: &Method,
        uri: &Uri,
        response: &mut Response<Body>,
    ) -> Option<Arc<Charge>> {
        let bytes = usize::try_from(response.body().size_hint().exact()?).unwrap_or(usize::MAX);
        if bytes <= SMALL_BYTES {
            return None;
        }
        let (owner, class) = current_client();
        let is_read = || {
            let route = || rights::find_request(method.as_str(), uri.path());
            method.is_safe() || route().is_some_and(|(template, _)| LEASING_ROUTES.contains(&template))
        };
        // One response of any size gets through, so that no result is too large to be read.
        let held = self.pool.read(|shares| shares.held(&owner));
        if held == 0
            || owner == Owner::Cluster
            || !is_read()
            || self.pool.admits(&owner, class, bytes, self.bytes_max)
        {
            return Some(Arc::new(self.pool.charge(&owner, bytes)));
        }
        let detail = format!(
            "{owner} has not read {held} bytes of earlier responses, which exhausts its share of {} bytes; \
             read them and retry",
            self.bytes_max
        );
        *response = ProblemResponse::because(ErrorCode::Overloaded, detail).into_response();
        None
    }
}

/// Keeps a charge until the bytes are freed. hyper drops a body before it has sent its last bytes.
pub(super) fn with_charge(bytes: Bytes, charge: &Arc<Charge>) -> Bytes {
    Bytes::from_owner(ChargedBytes { bytes, _charge: Arc::clone(charge) })
}

struct ChargedBytes {
    bytes: Bytes,
    _charge: Arc<Charge>,
}

impl AsRef<[u8]> for ChargedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
