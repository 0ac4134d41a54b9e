//! ListTransactions and DescribeTransactions: the state of the transaction coordinators.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use common::{BrokerId, PartitionId};
use futures_util::future::try_join_all;
use kafka_wire::{
    ErrorCode,
    messages::{
        DescribeTransactionsRequest, DescribeTransactionsResponse, ListTransactionsRequest,
        describe_transactions::TransactionState,
    },
};

use crate::{
    cluster::{Cluster, ClusterError},
    coordinator_link::{CoordinatorKey, CoordinatorLink},
    offsets::TopicPartition,
    producer::{ProducerOptions, TransactionError, TransactionOptions, TransactionalProducer},
};

/// Selects transactional ids. An empty list or `None` matches all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TransactionFilter {
    /// States with Kafka's names, such as `Ongoing`.
    pub states: Vec<String>,
    pub producer_ids: Vec<i64>,
    /// Matches only transactions that have been running for longer than this.
    pub longer_than: Option<Duration>,
}

/// An entry in a ListTransactions result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedTransaction {
    pub transactional_id: String,
    /// The broker that coordinates its transactions.
    pub coordinator: BrokerId,
    pub producer_id: i64,
    /// The state, as Kafka names it.
    pub state: String,
}

/// The last transaction of a transactional id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionDescription {
    pub transactional_id: String,
    /// The state, as Kafka names it.
    pub state: String,
    pub producer_id: i64,
    pub producer_epoch: i16,
    /// The coordinator aborts a transaction that stays open longer than this.
    pub timeout: Duration,
    /// When the transaction began, in Unix milliseconds. `None` if no transaction has begun.
    pub started_ms: Option<i64>,
    /// The partitions in which the transaction has not yet completed.
    pub partitions: BTreeSet<TopicPartition>,
}

impl TransactionDescription {
    /// Whether the transaction can be aborted. In all other states, its outcome is decided.
    pub fn is_ongoing(&self) -> bool {
        self.state == "Ongoing"
    }
}

impl Cluster {
    /// Lists transactional ids, sorted. Waits up to `max.block.ms` until all coordinators respond.
    ///
    /// # Errors
    /// Returns an error if a broker does not respond or rejects the filter.
    pub async fn transactions(
        &self,
        filter: &TransactionFilter,
    ) -> Result<Vec<ListedTransaction>, ClusterError> {
        let mut retries = self.retries();
        loop {
            match self.list_transactions(filter).await {
                Err(error) => retries.wait_after(error).await?,
                listed => return listed,
            }
        }
    }

    /// Sends one request to each broker, concurrently.
    async fn list_transactions(
        &self,
        filter: &TransactionFilter,
    ) -> Result<Vec<ListedTransaction>, ClusterError> {
        let longer_than_ms = filter.longer_than.map(|duration| i64::try_from(duration.as_millis()));
        let request = ListTransactionsRequest {
            state_filters: filter.states.clone(),
            producer_id_filters: filter.producer_ids.clone(),
            duration_filter: longer_than_ms.map_or(-1, |ms| ms.unwrap_or(i64::MAX)),
            ..ListTransactionsRequest::default()
        };
        let brokers = self.refresh_all().await?.brokers;
        let calls = brokers.into_keys().map(|broker| {
            let request = &request;
            async move {
                let response = self.connection(broker).await?.call(request).await?;
                match response.error_code {
                    ErrorCode::NONE => Ok((broker, response.transaction_states)),
                    code => {
                        let action = format!("listing the transactions of broker {broker}");
                        Err(ClusterError::Refused { action, code, message: None })
                    }
                }
            }
        });
        let mut listed = Vec::new();
        for (coordinator, transactions) in try_join_all(calls).await? {
            listed.extend(transactions.into_iter().map(|transaction| ListedTransaction {
                transactional_id: transaction.transactional_id,
                coordinator,
                producer_id: transaction.producer_id,
                state: transaction.transaction_state,
            }));
        }
        listed.sort_by(|a, b| a.transactional_id.cmp(&b.transactional_id));
        Ok(listed)
    }

    /// Describes a transactional id. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// Returns an error if its coordinator is not available.
    pub async fn transaction(
        &self,
        transactional_id: &str,
    ) -> Result<Option<TransactionDescription>, ClusterError> {
        let key = CoordinatorKey::Transaction(transactional_id.to_owned());
        let link = CoordinatorLink::new(self.clone(), key);
        let request = DescribeTransactionsRequest { transactional_ids: vec![transactional_id.to_owned()] };
        match link.call_with_retries("DescribeTransactions", &request, i16::MAX, first_code).await {
            Ok(response) => Ok(response.transaction_states.into_iter().next().map(description)),
            Err(ClusterError::Refused { code: ErrorCode::TRANSACTIONAL_ID_NOT_FOUND, .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Describes listed ids with one request to each coordinator. Omits those that have expired or
    /// moved to another coordinator since they were listed.
    ///
    /// # Errors
    /// Returns an error if a coordinator does not respond.
    pub async fn describe_listed(
        &self,
        listed: &[ListedTransaction],
    ) -> Result<Vec<TransactionDescription>, ClusterError> {
        let mut by_coordinator: BTreeMap<BrokerId, Vec<String>> = BTreeMap::new();
        for transaction in listed {
            let ids = by_coordinator.entry(transaction.coordinator).or_default();
            ids.push(transaction.transactional_id.clone());
        }
        let mut described = Vec::new();
        for (broker, transactional_ids) in by_coordinator {
            let request = DescribeTransactionsRequest { transactional_ids };
            let states = self.connection(broker).await?.call(&request).await?.transaction_states;
            described.extend(states.into_iter().filter(|state| state.error_code.is_none()).map(description));
        }
        Ok(described)
    }

    /// Aborts a transaction in the same way as a new producer with its transactional id. This
    /// fences its producer.
    ///
    /// # Errors
    /// Returns an error if the coordinator refuses or does not respond.
    pub async fn abort_transaction(
        &self,
        transaction: &TransactionDescription,
    ) -> Result<(), TransactionError> {
        let id = transaction.transactional_id.as_str();
        let options = TransactionOptions { timeout: transaction.timeout, ..TransactionOptions::new(id) };
        TransactionalProducer::init(self.clone(), ProducerOptions::default(), options).await.map(drop)
    }
}

fn first_code(response: &DescribeTransactionsResponse) -> ErrorCode {
    response.transaction_states.first().map(|state| state.error_code).unwrap_or_default()
}

fn description(state: TransactionState) -> TransactionDescription {
    let partitions = state.topics.iter().flat_map(|topic| {
        let ids = topic.partitions.iter();
        ids.map(move |id| TopicPartition::new(topic.topic.as_str(), PartitionId(*id)))
    });
    TransactionDescription {
        partitions: partitions.collect(),
        transactional_id: state.transactional_id,
        state: state.transaction_state,
        producer_id: state.producer_id,
        producer_epoch: state.producer_epoch,
        timeout: Duration::from_millis(u64::try_from(state.transaction_timeout_ms).unwrap_or_default()),
        started_ms: Some(state.transaction_start_time_ms).filter(|started_ms| *started_ms >= 0),
    }
}
