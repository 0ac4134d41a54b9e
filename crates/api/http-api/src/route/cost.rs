//! [`Cost`]: what a request can take from a server, and therefore which limits apply to it.

use access::quota::QuotaKey::{self, ConsumerByteRate, ProducerByteRate, RequestPercentage};

/// The kind of work that a handler does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Work {
    /// A health check. It does not wait behind other clients at the same address.
    Probe,
    /// The cost is small and fixed, or the handler limits its own memory and work.
    Bounded,
    /// The response has no end. An exhausted quota slows it down.
    Stream,
    /// The response grows with the cluster. Each user gets one thread and a few places for such
    /// reads, so the handler must not wait for new data.
    Listing,
    /// A listing that a broker collects from the others for a client, but in its own name. It is
    /// limited for nodes, too.
    CollectedListing,
    /// A write with a large response that can be lost without harm, such as a lease. The server
    /// drops the response if the client has not read earlier ones.
    Repeatable,
    /// The request keeps or releases locks. Quotas count it, but never refuse it.
    KeepAlive,
}

/// The limits of a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cost {
    /// Selects the threads and the queue for the request.
    pub work: Work,
    /// The largest request body. It is 16 KiB unless the row sets it.
    pub body_bytes_max: usize,
    /// The quotas of the user that the request counts against.
    pub quotas: &'static [QuotaKey],
}

impl Cost {
    /// See [`Work::Probe`].
    pub const PROBE: Self = Self::new(Work::Probe);
    /// See [`Work::Bounded`].
    pub const BOUNDED: Self = Self::new(Work::Bounded);
    /// See [`Work::Stream`].
    pub const STREAM: Self = Self::new(Work::Stream);
    /// See [`Work::Listing`].
    pub const LISTING: Self = Self::new(Work::Listing);
    /// See [`Work::CollectedListing`].
    pub const COLLECTED_LISTING: Self = Self::new(Work::CollectedListing);
    /// See [`Work::Repeatable`].
    pub const REPEATABLE: Self = Self::new(Work::Repeatable);
    /// See [`Work::KeepAlive`].
    pub const KEEP_ALIVE: Self = Self::new(Work::KeepAlive);
    /// A change at a metadata node. A full batch of ISR changes has about 2 MB.
    pub const COMMAND: Self = Self::BOUNDED.body(4 << 20);

    const fn new(work: Work) -> Self {
        Self { work, body_bytes_max: 16 << 10, quotas: &[] }
    }

    /// Sets the size of the largest request body.
    #[must_use]
    pub const fn body(self, body_bytes_max: usize) -> Self {
        Self { body_bytes_max, ..self }
    }

    /// Counts the CPU time against the user's quota.
    #[must_use]
    pub const fn metered(self) -> Self {
        Self { quotas: &[RequestPercentage], ..self }
    }

    /// Counts the CPU time and the bytes of the request.
    #[must_use]
    pub const fn produces(self) -> Self {
        Self { quotas: &[RequestPercentage, ProducerByteRate], ..self }
    }

    /// Counts the CPU time and the bytes of the response.
    #[must_use]
    pub const fn consumes(self) -> Self {
        Self { quotas: &[RequestPercentage, ConsumerByteRate], ..self }
    }

    /// Counts the CPU time and the bytes in both directions.
    #[must_use]
    pub const fn produces_and_consumes(self) -> Self {
        Self { quotas: &[RequestPercentage, ProducerByteRate, ConsumerByteRate], ..self }
    }

    /// Whether the response grows with the cluster.
    #[inline]
    pub fn is_listing(&self) -> bool {
        matches!(self.work, Work::Listing | Work::CollectedListing)
    }
}
