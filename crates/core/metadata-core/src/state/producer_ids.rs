//! The allocation of producer ids.

/// Producer ids are allocated in blocks. Each id is used only once in the lifetime of the cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ProducerIds {
    /// The first free id, which starts the *next* block. Storing the last allocated block instead
    /// caused duplicate ids after a failover in Kafka (KAFKA-15552).
    pub(crate) next: i64,
}
