//! Verifies with transaction coordinators that partitions belong to a transaction, before the
//! leaders of these partitions accept its first batch (KIP-890).
//!
//! Checks for many producers are batched into one request per broker. A request can block until a
//! producer's previous transaction is complete, so a broker gets several requests at a time, each
//! on its own connection.

use std::collections::{BTreeMap, BTreeSet};

use common::{BrokerId, PartitionId, TopicId};
use coordinator::transactions::ProducerIdentity;
use futures_util::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use kafka_client::ConnectionOptions;
use kafka_wire::{
    ErrorCode,
    messages::{
        AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
        add_partitions_to_txn::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction},
    },
};
use metadata_cache::image::SharedImage;
use runtime::{TaskKind, Tasks};
use tokio::sync::{mpsc, oneshot};

use super::broker_client::BrokerClient;
use crate::topic::CoordinatorTopic;

/// The maximum number of transactions in a request.
const TRANSACTIONS_PER_REQUEST: usize = 500;

/// The maximum number of requests in flight to one broker. If the markers of a transaction are
/// delayed, its checks wait for up to a second, together with all others in the request.
const REQUESTS_PER_BROKER: usize = 16;

/// The capacity of the verifier task's queue. Further calls wait until it has room.
const QUEUE_LENGTH: usize = 1024;

/// A partition that must belong to a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionCheck {
    pub transactional_id: String,
    pub producer: ProducerIdentity,
    pub topic: String,
    /// The id of the topic. A coordinator that knows another one refuses the check.
    pub topic_id: TopicId,
    pub partition: i32,
    /// Whether the coordinator adds the partition to the transaction. If not, the client has
    /// already added it.
    pub adds: bool,
}

/// Sends requests to transaction coordinators. Clones share the connections.
#[derive(Debug, Clone)]
pub struct TransactionVerifier {
    checks: mpsc::Sender<PendingCheck>,
}

#[derive(Debug)]
struct PendingCheck {
    check: TransactionCheck,
    reply_to: oneshot::Sender<Result<(), ErrorCode>>,
}

/// The checks for the coordinators on one broker.
#[derive(Default)]
struct Destination {
    waiting: Vec<PendingCheck>,
    in_flight: usize,
}

/// A completed request, with its connection if it can be reused.
struct SentChecks {
    broker: BrokerId,
    checks: Vec<PendingCheck>,
    response: Option<AddPartitionsToTxnResponse>,
}

/// The task that sends the requests.
struct VerifierTask {
    topic: CoordinatorTopic,
    client: BrokerClient,
    destinations: BTreeMap<BrokerId, Destination>,
    events: FuturesUnordered<BoxFuture<'static, SentChecks>>,
}

impl TransactionVerifier {
    /// Starts the task that sends the requests. `topic` is `__transaction_state`. `options` apply
    /// to the connections to other brokers.
    pub fn start(
        tasks: &Tasks,
        topic: CoordinatorTopic,
        image: SharedImage,
        options: ConnectionOptions,
    ) -> Self {
        let (checks, queue) = mpsc::channel(QUEUE_LENGTH);
        let task = VerifierTask {
            topic,
            client: BrokerClient::new(image, options),
            destinations: BTreeMap::new(),
            events: FuturesUnordered::new(),
        };
        tasks.spawn(TaskKind::Coordinator, "coordinator.verifier", move |stop| async move {
            let _ = stop.or(task.run(queue)).await;
            // The queue closes with the last Kafka listener, which is not a failure.
            stop.requested().await;
        });
        Self { checks }
    }

    /// Checks with the coordinator that a partition belongs to a transaction. Take the partition's
    /// guard before this call, and use it for the batch after the call.
    ///
    /// # Errors
    /// Returns the coordinator's error code, or COORDINATOR_NOT_AVAILABLE if it does not respond.
    pub async fn check(&self, check: TransactionCheck) -> Result<(), ErrorCode> {
        let (reply_to, reply) = oneshot::channel();
        let unavailable = Err(ErrorCode::COORDINATOR_NOT_AVAILABLE);
        if self.checks.send(PendingCheck { check, reply_to }).await.is_err() {
            return unavailable;
        }
        reply.await.unwrap_or(unavailable)
    }
}

impl VerifierTask {
    async fn run(mut self, mut queue: mpsc::Receiver<PendingCheck>) {
        let mut received = Vec::with_capacity(QUEUE_LENGTH);
        loop {
            tokio::select! {
                count = queue.recv_many(&mut received, QUEUE_LENGTH) => {
                    if count == 0 {
                        return;
                    }
                    received.drain(..).for_each(|pending| self.add(pending));
                }
                Some(sent) = self.events.next() => self.finish(sent),
            }
            self.send_waiting();
        }
    }

    fn add(&mut self, pending: PendingCheck) {
        match self.topic.coordinator_of(&pending.check.transactional_id) {
            Some(broker) => self.destinations.entry(broker).or_default().waiting.push(pending),
            None => {
                let _ = pending.reply_to.send(Err(ErrorCode::COORDINATOR_NOT_AVAILABLE));
            }
        }
    }

    fn send_waiting(&mut self) {
        for (broker, destination) in &mut self.destinations {
            while destination.in_flight < REQUESTS_PER_BROKER && !destination.waiting.is_empty() {
                let (request, checks) = take_request(&mut destination.waiting);
                destination.in_flight += 1;
                let client = self.client.clone();
                let topic = self.topic.clone();
                let broker = *broker;
                let ids = request.transactions.iter().map(|transaction| &transaction.transactional_id);
                let partitions: Vec<PartitionId> = ids.filter_map(|id| topic.partition_of(id)).collect();
                let sending = async move {
                    let response = tokio::select! {
                        response = client.call(broker, &request) => response,
                        // An unresponsive broker must not delay transactions that have moved to
                        // another coordinator.
                        () = topic.wait_for_move(&partitions, broker) => None,
                    };
                    SentChecks { broker, checks, response }
                };
                self.events.push(sending.boxed());
            }
        }
    }

    fn finish(&mut self, sent: SentChecks) {
        let SentChecks { broker, checks, response } = sent;
        let destination = self.destinations.entry(broker).or_default();
        destination.in_flight = destination.in_flight.saturating_sub(1);
        let results = response.map(|response| (response.error_code, error_codes(&response)));
        for PendingCheck { check, reply_to } in checks {
            let key = (check.transactional_id, check.topic, check.partition);
            let code = match &results {
                Some((ErrorCode::NONE, codes)) => codes.get(&key).copied(),
                Some((code, _)) => Some(*code),
                None => None,
            };
            let _ = reply_to.send(match code.unwrap_or(ErrorCode::COORDINATOR_NOT_AVAILABLE) {
                ErrorCode::NONE => Ok(()),
                // The coordinator's metadata is older than the partition leader's.
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::OPERATION_NOT_ATTEMPTED => {
                    Err(ErrorCode::COORDINATOR_NOT_AVAILABLE)
                }
                code => Err(code),
            });
        }
    }
}

/// Takes checks for the next request. A request can contain each id only once, so checks with
/// different producers or a different purpose wait for a later request.
fn take_request(waiting: &mut Vec<PendingCheck>) -> (AddPartitionsToTxnRequest, Vec<PendingCheck>) {
    type Partitions = BTreeMap<(String, TopicId), BTreeSet<i32>>;
    let mut transactions: BTreeMap<String, (ProducerIdentity, bool, Partitions)> = BTreeMap::new();
    let mut taken = Vec::new();
    let mut left = Vec::new();
    for pending in std::mem::take(waiting) {
        let TransactionCheck { transactional_id, producer, topic, topic_id, partition, adds } =
            &pending.check;
        let is_full = transactions.len() >= TRANSACTIONS_PER_REQUEST;
        let fits = match transactions.get(transactional_id) {
            Some((other, other_adds, _)) => other == producer && other_adds == adds,
            None => !is_full,
        };
        if !fits {
            left.push(pending);
            continue;
        }
        let entry = transactions.entry(transactional_id.clone());
        let (_, _, partitions) = entry.or_insert_with(|| (*producer, *adds, Partitions::new()));
        partitions.entry((topic.clone(), *topic_id)).or_default().insert(*partition);
        taken.push(pending);
    }
    *waiting = left;
    let transactions = transactions.into_iter().map(|(transactional_id, (producer, adds, partitions))| {
        let topics = partitions.into_iter().map(|((name, topic_id), partitions)| AddPartitionsToTxnTopic {
            name,
            topic_id: topic_id.0,
            partitions: partitions.into_iter().collect(),
        });
        AddPartitionsToTxnTransaction {
            transactional_id,
            producer_id: producer.id.0,
            producer_epoch: producer.epoch,
            verify_only: !adds,
            topics: topics.collect(),
        }
    });
    let transactions = transactions.collect();
    (AddPartitionsToTxnRequest { transactions, ..AddPartitionsToTxnRequest::default() }, taken)
}

/// Returns the error codes by transactional id, topic and partition.
fn error_codes(response: &AddPartitionsToTxnResponse) -> BTreeMap<(String, String, i32), ErrorCode> {
    let mut codes = BTreeMap::new();
    for transaction in &response.results_by_transaction {
        for topic in &transaction.topic_results {
            for partition in &topic.results_by_partition {
                let key =
                    (transaction.transactional_id.clone(), topic.name.clone(), partition.partition_index);
                codes.insert(key, partition.partition_error_code);
            }
        }
    }
    codes
}

#[cfg(test)]
mod tests {
    use coordinator::ProducerId;

    use super::*;

    fn pending(id: &str, epoch: i16, partition: i32, adds: bool) -> PendingCheck {
        let producer = ProducerIdentity { id: ProducerId(7), epoch };
        let transactional_id = id.to_owned();
        let topic = "orders".to_owned();
        let check = TransactionCheck {
            transactional_id,
            producer,
            topic,
            topic_id: TopicId(uuid::Uuid::nil()),
            partition,
            adds,
        };
        PendingCheck { check, reply_to: oneshot::channel().0 }
    }

    #[test]
    fn partitions_of_many_producers_share_a_request() {
        let mut waiting = vec![
            pending("a", 0, 1, false),
            pending("b", 0, 1, true),
            pending("a", 0, 2, false),
            pending("a", 1, 3, false),
            pending("b", 0, 2, false),
        ];
        let (request, taken) = take_request(&mut waiting);
        let entries = request.transactions.iter().map(|transaction| {
            let partitions = transaction.topics[0].partitions.clone();
            (transaction.transactional_id.as_str(), transaction.verify_only, partitions)
        });
        assert_eq!(entries.collect::<Vec<_>>(), [("a", true, vec![1, 2]), ("b", false, vec![1])]);
        assert_eq!((taken.len(), waiting.len()), (3, 2));
        let (request, _) = take_request(&mut waiting);
        assert_eq!(request.transactions.len(), 2, "the others follow in the next request");
    }

    #[test]
    fn a_request_has_a_limited_number_of_transactions() {
        let ids = 0..=TRANSACTIONS_PER_REQUEST;
        let mut waiting = ids.map(|id| pending(&id.to_string(), 0, 0, false)).collect();
        assert_eq!(take_request(&mut waiting).1.len(), TRANSACTIONS_PER_REQUEST);
        assert_eq!(take_request(&mut waiting).1.len(), 1);
    }
}
