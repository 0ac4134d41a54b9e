//! Throughput and latency of producers and consumers, in any cluster that speaks Kafka's protocol.
//!
//! The client is kept lightweight because it shares the machine with the measured brokers. With a
//! fixed rate, latencies start when a record is due, not when the client sends it. A broker that
//! stalls is therefore charged for all records that had to wait (coordinated omission).

mod broker_usage;
mod consume;
mod end_to_end;
mod produce;
mod report;
mod topic;

use kafka_client::{Address, Cluster, ClusterOptions};

pub use self::{
    broker_usage::BrokerUsage,
    consume::{ConsumeOptions, consume},
    end_to_end::{EndToEndOptions, end_to_end},
    produce::{LoadOptions, ProduceOptions, produce},
    report::{DataReport, Latency, SecondReport},
    topic::TopicOptions,
};
pub use self::{broker_usage::UsageSampler, topic::create_temporary_topic};

/// The measured cluster. Each producer and consumer has its own connections to it.
#[derive(Debug, Clone)]
pub struct Bootstrap {
    /// Brokers to connect to first.
    pub addresses: Vec<Address>,
    pub options: ClusterOptions,
}

impl Bootstrap {
    fn connect(&self) -> Cluster {
        Cluster::new(self.addresses.iter().cloned(), self.options.clone())
    }
}
