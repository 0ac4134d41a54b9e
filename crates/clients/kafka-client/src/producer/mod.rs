//! The producer collects records into batches and sends each batch until its result is known.
//!
//! | module | contents |
//! |---|---|
//! | `handle` | [`Producer`], which accepts records |
//! | `partitioner` | chooses the partition of a record |
//! | `accumulator` | the queues of all partitions |
//! | `queue` | the batches of one partition: order, retries, sequence numbers; no I/O |
//! | `sender` | the task that sends batches to the partition leaders |
//! | `request` | encodes requests and decodes responses |
//! | `batch_status` | what an error code means for a batch |
//! | `delivery` | passes the result of a batch to the senders of its records |
//! | `transactions` | [`TransactionalProducer`], which groups records into transactions |

mod accumulator;
mod batch_status;
mod delivery;
mod error;
mod handle;
mod options;
mod partitioner;
mod queue;
mod request;
mod sender;
mod transactions;

pub use delivery::{Ack, Delivery};
pub use error::ProduceError;
pub use handle::Producer;
pub use options::{Acks, ProducerOptions};
pub use partitioner::partition_of_key;
pub use queue::estimate_size;
pub use transactions::{TransactionError, TransactionFailure, TransactionOptions, TransactionalProducer};

#[cfg(test)]
mod tests;
