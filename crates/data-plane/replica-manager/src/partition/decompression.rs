//! Limits for work that grows with the decompressed size of batches.
//!
//! A few kilobytes can decompress to many megabytes. This work therefore runs on a few dedicated
//! threads, so that it does not delay connections or heartbeats, or hold a partition lock. Each job
//! reserves its memory before it starts. Client batches and reads of stored records have separate
//! threads and memory, so they cannot delay each other. A job counts against the share of the
//! [client](current_client) for which its task works.

use std::{num::NonZero, sync::Arc, time::Duration};

use common::pool::{Charge, Class, Owner, Pool};
use runtime::{
    blocking,
    budget::{Budget, PoolCollector, Reservation, Turn, Turns},
    connections::current_client,
    memory::MemoryShare,
};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{sleep, timeout},
};

/// Memory that jobs of each kind may reserve, in bytes per core.
const BYTES_PER_CORE: usize = 64 << 20;

/// The lower and upper bounds on the number of cores used in that calculation.
const CORES_MIN: usize = 3;
const CORES_MAX: usize = 16;

/// The number of cores in a simulation, so that a run does not depend on the machine.
const SIMULATED_CORES: usize = 2;

/// The memory limit for requests that are waiting for a job, in bytes. It is half of
/// `queued.max.request.bytes`, so that a queue of such requests leaves room for the others.
const WAITING_BYTES_MAX: usize = 64 << 20;

/// How often a read checks whether its client has received enough of the earlier results.
const RESULT_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// How long a request may wait for a thread or for memory.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// A job that decompresses batches, with the resources that it needs.
#[derive(Debug, Clone, Copy)]
pub enum DecompressionJob<'a> {
    /// Checks or converts a client's batch.
    Append {
        /// The job's peak memory use.
        memory_bytes: usize,
        /// The memory held by the request that is waiting for the job.
        request_bytes: usize,
        /// Limits how many threads the partition's batches can use at once.
        partition: &'a Arc<Semaphore>,
    },
    /// Reads stored records.
    Read {
        /// The job's peak memory use.
        memory_bytes: usize,
    },
}

/// Too many jobs are waiting. The request had no effect and can be retried.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("too many batches are being decompressed; retry")]
pub struct DecompressionBusy;

/// The threads and the memory that decompression may use.
#[derive(Debug)]
pub struct Decompression {
    appends: Workers,
    reads: Workers,
    threads_per_partition: usize,
    /// The requests that wait for an append job.
    waiting: Pool,
    waiting_bytes_max: usize,
    /// The results that are not sent yet. They leave the memory of the workers, so that a client
    /// that does not read them delays only its own jobs.
    results: Pool,
    result_bytes_max: usize,
}

#[derive(Debug)]
struct Workers {
    threads: Turns,
    memory: Budget,
}

/// The right of a job to run.
type Threads = (Option<OwnedSemaphorePermit>, Turn);

/// A memory reservation, released on drop.
#[derive(Debug)]
pub struct ReservedMemory {
    work: Reservation,
    result: Charge,
}

impl ReservedMemory {
    /// Keeps `bytes` for the result of the job and releases the rest. Call this before you wait for
    /// a client or for another job.
    pub fn shrink_to(&mut self, bytes: usize) {
        self.result.resize(bytes);
        self.work.shrink_to(0);
    }
}

impl Default for Decompression {
    fn default() -> Self {
        if !blocking::has_threads() {
            return Self::new(SIMULATED_CORES);
        }
        Self::new(std::thread::available_parallelism().map_or(1, NonZero::get))
    }
}

impl Decompression {
    fn new(cores: usize) -> Self {
        let threads = cores.max(2);
        let bytes_max = cores.clamp(CORES_MIN, CORES_MAX) * BYTES_PER_CORE;
        // One owner can use all cores, and the spare thread lets another one start at once.
        let workers = |name, share: MemoryShare| Workers {
            threads: Turns::new(threads + 1, threads),
            memory: Budget::new(name, bytes_max.min(share.bytes())),
        };
        Self {
            appends: workers("decompression_appends", MemoryShare::AppendDecompression),
            reads: workers("decompression_reads", MemoryShare::ReadDecompression),
            threads_per_partition: threads - 1,
            waiting: Pool::default(),
            // These requests already count in the pools that they were read into.
            waiting_bytes_max: WAITING_BYTES_MAX
                .min(MemoryShare::KafkaRequests.bytes() + MemoryShare::RestBodies.bytes()),
            results: Pool::default(),
            result_bytes_max: (bytes_max / 2).min(MemoryShare::RestPages.bytes()),
        }
    }

    /// Adds the pools to the metrics.
    pub fn report_pools(&self, pools: &mut PoolCollector) {
        pools.add_budget(&self.appends.memory);
        pools.add_budget(&self.reads.memory);
        for (name, pool, bytes_max) in [
            ("decompression_queue", self.waiting.clone(), self.waiting_bytes_max),
            ("rest_pages", self.results.clone(), self.result_bytes_max),
        ] {
            pools.add(name, move || pool.usage(bytes_max));
        }
    }

    /// The number of threads that batches of one partition may use at the same time.
    pub(crate) fn threads_per_partition(&self) -> usize {
        self.threads_per_partition
    }

    /// Runs `work` on a blocking thread once a thread and enough memory are available. If the
    /// caller stops waiting, work that has begun continues and keeps its thread and memory. The
    /// memory stays reserved until the caller drops it.
    ///
    /// # Errors
    /// Returns [`DecompressionBusy`] if too many requests are waiting, or if they wait too long. In
    /// that case, the work has not been started.
    pub async fn run<T: Send + 'static>(
        &self,
        job: DecompressionJob<'_>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<(T, ReservedMemory), DecompressionBusy> {
        let (threads, memory) = self.admit(job, current_client()).await?;
        let done = blocking::run(move || {
            let done = work();
            drop(threads);
            (done, memory)
        });
        Ok(done.await)
    }

    async fn admit(
        &self,
        job: DecompressionJob<'_>,
        (owner, class): (Owner, Class),
    ) -> Result<(Threads, ReservedMemory), DecompressionBusy> {
        let admitted = async {
            match job {
                DecompressionJob::Append { memory_bytes, request_bytes, partition } => {
                    // A request of any size must be able to wait.
                    let bytes = request_bytes.min(self.waiting_bytes_max / 4);
                    let _waiting = self.waiting.try_charge(&owner, class, bytes, self.waiting_bytes_max)?;
                    let permit = Arc::clone(partition).acquire_owned().await.ok()?;
                    let (turn, work) = self.appends.reserve(&owner, class, memory_bytes).await;
                    Some(((Some(permit), turn), work))
                }
                DecompressionJob::Read { memory_bytes } => loop {
                    // The second check covers the results of the jobs that ran during the wait.
                    if self.has_room_for_results(&owner, class) {
                        let (turn, work) = self.reads.reserve(&owner, class, memory_bytes).await;
                        if self.has_room_for_results(&owner, class) {
                            break Some(((None, turn), work));
                        }
                    }
                    sleep(RESULT_CHECK_INTERVAL).await;
                },
            }
        };
        let (threads, work) = timeout(WAIT_MAX, admitted).await.ok().flatten().ok_or(DecompressionBusy)?;
        Ok((threads, ReservedMemory { work, result: self.results.charge(&owner, 0) }))
    }

    /// Whether a read of the current client would wait until it has received earlier results.
    pub fn waits_for_client(&self) -> bool {
        let (owner, class) = current_client();
        !self.has_room_for_results(&owner, class)
    }

    /// Whether an owner may start a read. The size of its result is not known in advance.
    fn has_room_for_results(&self, owner: &Owner, class: Class) -> bool {
        self.results
            .read(|shares| shares.held(owner) == 0 || shares.room(owner, class, self.result_bytes_max) > 0)
    }
}

impl Workers {
    /// Reserves the memory first, so that no job keeps a thread while it waits.
    async fn reserve(&self, owner: &Owner, class: Class, bytes: usize) -> (Turn, Reservation) {
        let memory = self.memory.account(owner.clone(), class).reserve(bytes).await;
        (self.threads.take(owner).await, memory)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    const ALL: DecompressionJob<'_> = DecompressionJob::Read { memory_bytes: 1 << 40 };
    const SMALL: DecompressionJob<'_> = DecompressionJob::Read { memory_bytes: 1 << 20 };

    fn user(name: &str) -> (Owner, Class) {
        (format!("User:{name}").parse().unwrap(), Class::Ordinary)
    }

    #[tokio::test]
    async fn memory_is_reserved_until_it_is_dropped_or_shrunk() {
        let decompression = Decompression::new(8);
        let (done, mut memory) = decompression.run(ALL, || 7).await.unwrap();
        assert_eq!(done, 7);
        assert!(decompression.admit(ALL, user("alice")).now_or_never().is_none());
        memory.shrink_to(10);
        assert!(decompression.admit(ALL, user("alice")).now_or_never().is_some());
        assert_eq!(decompression.results.used(), 10);
        drop(memory);
        assert_eq!(decompression.results.used(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn unread_results_delay_only_their_owner_and_for_a_limited_time() {
        let decompression = Decompression::new(8);
        let (_, mut memory) = decompression.admit(ALL, user("mallory")).await.unwrap();
        memory.shrink_to(1 << 30);
        assert!(decompression.admit(ALL, user("alice")).now_or_never().is_some());
        let start = tokio::time::Instant::now();
        assert!(matches!(decompression.admit(SMALL, user("mallory")).await, Err(DecompressionBusy)));
        assert!(start.elapsed() >= WAIT_MAX);
        drop(memory);
        assert!(decompression.admit(SMALL, user("mallory")).await.is_ok());
    }

    #[tokio::test]
    async fn an_owner_cannot_take_all_threads() {
        let decompression = Decompression::new(4);
        let admit = |name| decompression.admit(SMALL, user(name)).now_or_never();
        let busy: Vec<_> = std::iter::from_fn(|| admit("mallory")).collect();
        assert_eq!(busy.len(), 4);
        assert!(admit("alice").is_some());
    }

    #[tokio::test]
    async fn a_partition_cannot_take_all_threads() {
        let decompression = Decompression::new(4);
        let partitions = [0, 1].map(|_| Arc::new(Semaphore::new(decompression.threads_per_partition())));
        let request_bytes = decompression.waiting_bytes_max / 8;
        let admit = |index: usize, name| {
            let job =
                DecompressionJob::Append { memory_bytes: 0, request_bytes, partition: &partitions[index] };
            Box::pin(decompression.admit(job, user(name)))
        };
        let busy: Vec<_> = std::iter::from_fn(|| admit(0, "mallory").now_or_never()).collect();
        assert_eq!(busy.len(), 3);
        assert!(admit(1, "mallory").await.is_ok());
        let mut waits: Vec<_> = (0..5).map(|_| admit(0, "mallory")).collect();
        assert!(waits.iter_mut().all(|wait| wait.as_mut().now_or_never().is_none()));
        assert!(matches!(admit(1, "mallory").await, Err(DecompressionBusy)), "no room to wait");
        assert!(admit(1, "alice").await.is_ok());
    }
}
