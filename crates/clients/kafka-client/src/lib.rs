//! A lightweight Kafka client for the command line, benchmarks, drills, tests and the REST gateway.
//! It works with every broker that implements the Kafka protocol.
//!
//! | type | purpose |
//! |---|---|
//! | [`Connection`] | pipelined requests to one broker, with timeouts and limits |
//! | [`Cluster`] | metadata, shared connections, offsets, topics and their settings |
//! | [`ForeignCluster`] | TLS and logins for a cluster to which this process does not belong |
//! | [`RegistrySettings`] | the same for the schema registry of such a cluster |
//! | [`Producer`] | writes batches, idempotently and in order |
//! | [`TransactionalProducer`] | writes records and group offsets atomically |
//! | [`Consumer`] | reads assigned partitions |
//! | [`GroupMember`] | joins a consumer group and reports its assignment |
//! | [`OpenTransaction`] | a transaction in a partition, which an administrator can abort |
//!
//! Every error says whether the broker may have carried out the request. See `OVERVIEW.md`.

pub mod address;
pub mod admin;
pub mod cluster;
pub mod connection;
pub mod consumer;
pub mod coordinator_link;
mod delete_records;
pub mod disk_usage;
mod epoch_ends;
pub mod fetch_session;
mod foreign;
pub mod group;
pub mod member_id;
#[cfg(test)]
mod mock_broker;
pub mod offsets;
pub mod producer;
mod resource_configs;
mod single_flight;
pub mod topic_configs;
mod transaction_admin;
pub mod versions;

pub use address::{Address, InvalidAddress};
pub use admin::NewTopic;
pub use cluster::{Cluster, ClusterError, ClusterOptions, Leader, LeaderHint};
pub use connection::{
    BrokerConnections, Connection, ConnectionOptions, FailureDetector, PendingResponse, PendingWrite,
    RequestError,
};
pub use consumer::{ConsumeError, Consumer, ConsumerOptions, FetchedRecords, IsolationLevel, StartAt};
pub use disk_usage::DiskUsage;
pub use fetch_session::FetchSession;
pub use foreign::{ForeignCluster, RegistrySettings, UserCredentials, read_properties};
pub use group::{
    AssignmentChange, ChangeKind, CommittedOffset, CommittedOffsets, GroupError, GroupMember, GroupMetadata,
    GroupOptions, GroupProtocol, GroupView,
};
pub use offsets::{OffsetSpec, TopicPartition};
pub use producer::{
    Ack, Acks, Delivery, ProduceError, Producer, ProducerOptions, TransactionError, TransactionFailure,
    TransactionOptions, TransactionalProducer,
};
pub use topic_configs::{ConfigSource, ConfigValue, TopicConfigs};
pub use transaction_admin::{ListedTransaction, OpenTransaction, TransactionDescription, TransactionFilter};
pub use versions::ApiVersions;

pub use kafka_wire::ErrorCode;
pub use record_batch::{Compression, NewRecord, Record, RecordHeader};
