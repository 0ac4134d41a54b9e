//! The transactional producers of a broker. Each transaction has exclusive use of one of them.
//!
//! Their transactional ids are `rest-<broker>-<number>`. After a restart, the first transaction
//! with an id fences the producer of the previous process and aborts its transaction.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use common::BrokerId;
use http_api::{ErrorCode, Problem};
use kafka_client::{Cluster, ProducerOptions, TransactionError, TransactionOptions, TransactionalProducer};
use runtime::budget::{Owner, Turn, Turns};
use tokio::time::timeout;

use crate::limits::DELIVERY_TIMEOUT;

/// Maximum number of concurrent transactions.
const PRODUCERS_MAX: usize = 32;

/// Maximum number of concurrent transactions of one owner.
const PRODUCERS_PER_OWNER: usize = 24;

/// How long a request waits for a producer.
const WAIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The transaction timeout. The coordinator aborts a transaction that stays open for longer, for
/// example because the client has disconnected. Requests time out sooner.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(15);

/// The pool of idle producers.
#[derive(Debug)]
pub struct TransactionalProducers {
    broker_id: BrokerId,
    turns: Turns,
    idle: Mutex<Vec<IdleProducer>>,
}

#[derive(Debug)]
struct IdleProducer {
    /// The number in the transactional id.
    number: usize,
    /// `None` initially, or if the last transaction did not end.
    producer: Option<TransactionalProducer>,
}

/// A producer reserved for a request. Return it with [`Self::put_back`] once its transaction has
/// ended. Otherwise, the next request with its transactional id aborts the transaction.
pub struct ReservedProducer<'a> {
    producers: &'a TransactionalProducers,
    idle: IdleProducer,
    _turn: Turn,
}

impl TransactionalProducers {
    /// Creates the pool. It opens no connections yet.
    pub fn new(broker_id: BrokerId) -> Self {
        let idle = (0..PRODUCERS_MAX).map(|number| IdleProducer { number, producer: None });
        Self {
            broker_id,
            turns: Turns::new(PRODUCERS_MAX, PRODUCERS_PER_OWNER),
            idle: Mutex::new(idle.collect()),
        }
    }

    /// Waits for a producer. Prefers the most recently used one, so that an abandoned transaction
    /// ends soon.
    pub async fn reserve(&self, owner: &Owner) -> Result<ReservedProducer<'_>, Problem> {
        // A turn ends only after its producer is back in the pool.
        if let Ok(turn) = timeout(WAIT_TIMEOUT, self.turns.take(owner)).await
            && let Some(idle) = self.idle().pop()
        {
            return Ok(ReservedProducer { producers: self, idle, _turn: turn });
        }
        let detail = format!(
            "too many transactions are in progress; the maximum is {PRODUCERS_PER_OWNER} for a user and \
             {PRODUCERS_MAX} in total. Retry later"
        );
        Err(Problem::new(ErrorCode::Overloaded, detail).with("bound", PRODUCERS_MAX))
    }

    fn idle(&self) -> MutexGuard<'_, Vec<IdleProducer>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ReservedProducer<'_> {
    /// Returns the producer, or starts one.
    pub async fn take(&mut self, cluster: &Cluster) -> Result<TransactionalProducer, TransactionError> {
        if let Some(producer) = self.idle.producer.take() {
            return Ok(producer);
        }
        let id = format!("rest-{}-{}", self.producers.broker_id, self.idle.number);
        let options = TransactionOptions { timeout: TRANSACTION_TIMEOUT, ..TransactionOptions::new(id) };
        let producer = ProducerOptions { delivery_timeout: DELIVERY_TIMEOUT, ..ProducerOptions::default() };
        TransactionalProducer::init(cluster.clone(), producer, options).await
    }

    /// Keeps a producer without an open transaction for later requests.
    pub fn put_back(&mut self, producer: TransactionalProducer) {
        self.idle.producer = Some(producer);
    }
}

impl Drop for ReservedProducer<'_> {
    fn drop(&mut self) {
        let idle = IdleProducer { number: self.idle.number, producer: self.idle.producer.take() };
        self.producers.idle().push(idle);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_number_of_transactions_is_limited() {
        let producers = TransactionalProducers::new(BrokerId(101));
        let [greedy, other]: [Owner; 2] = ["User:greedy", "User:other"].map(|text| text.parse().unwrap());
        let mut reserved = Vec::new();
        for (owner, total) in [(&greedy, PRODUCERS_PER_OWNER), (&other, PRODUCERS_MAX)] {
            while reserved.len() < total {
                reserved.push(producers.reserve(owner).await.unwrap());
            }
            assert_eq!(producers.reserve(owner).await.err().unwrap().code, ErrorCode::Overloaded);
        }
        let last = reserved.pop().unwrap();
        let number = last.idle.number;
        drop(last);
        assert_eq!(producers.reserve(&other).await.unwrap().idle.number, number);
    }
}
