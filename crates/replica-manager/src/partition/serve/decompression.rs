//! Limits for work that grows with the decompressed size of batches.
//!
//! A few kilobytes can decompress to many megabytes. This work therefore runs on a few dedicated
//! threads, so that it does not delay connections or heartbeats, or hold a partition lock. Each job
//! reserves its memory before it starts. Client batches and reads of stored records have separate
//! threads and memory, so they cannot delay each other.

use std::{num::NonZero, sync::Arc, time::Duration};

use runtime::blocking;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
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
    appends: Pool,
    reads: Pool,
    threads_per_partition: usize,
    /// The memory budget for waiting requests, in bytes.
    waiting: Semaphore,
}

#[derive(Debug)]
struct Pool {
    threads: Arc<Semaphore>,
    /// In KiB.
    memory: Arc<Semaphore>,
    memory_max: u32,
}

/// A memory reservation, released on drop.
#[derive(Debug)]
pub struct ReservedMemory(OwnedSemaphorePermit);

impl ReservedMemory {
    /// Shrinks the reservation to `bytes` and releases the rest.
    pub fn shrink_to(&mut self, bytes: usize) {
        let surplus = self.0.num_permits().saturating_sub(bytes.div_ceil(1024));
        drop(self.0.split(surplus));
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
        let memory_max = cores.clamp(CORES_MIN, CORES_MAX) * (BYTES_PER_CORE >> 10);
        let pool = || Pool {
            threads: Arc::new(Semaphore::new(threads)),
            memory: Arc::new(Semaphore::new(memory_max)),
            memory_max: u32::try_from(memory_max).unwrap_or(u32::MAX),
        };
        Self {
            appends: pool(),
            reads: pool(),
            threads_per_partition: threads - 1,
            waiting: Semaphore::new(WAITING_BYTES_MAX),
        }
    }

    /// The number of threads that batches of one partition may use at the same time.
    pub(in crate::partition) fn threads_per_partition(&self) -> usize {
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
        let (threads, memory) = self.admit(job).await?;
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
    ) -> Result<(Vec<OwnedSemaphorePermit>, ReservedMemory), DecompressionBusy> {
        let (pool, memory_bytes, request_bytes, partition) = match job {
            DecompressionJob::Append { memory_bytes, request_bytes, partition } => {
                (&self.appends, memory_bytes, request_bytes, Some(partition))
            }
            DecompressionJob::Read { memory_bytes } => (&self.reads, memory_bytes, 0, None),
        };
        let request_bytes = u32::try_from(request_bytes.min(WAITING_BYTES_MAX)).unwrap_or(u32::MAX);
        let _waiting = self.waiting.try_acquire_many(request_bytes).map_err(|_| DecompressionBusy)?;
        let memory_kib = u32::try_from(memory_bytes.div_ceil(1024)).unwrap_or(u32::MAX).min(pool.memory_max);
        let admitted = async {
            let memory = Arc::clone(&pool.memory);
            let mut threads = Vec::new();
            for semaphore in partition.into_iter().chain([&pool.threads]) {
                threads.push(Arc::clone(semaphore).acquire_owned().await.ok()?);
            }
            Some((threads, ReservedMemory(memory.acquire_many_owned(memory_kib).await.ok()?)))
        };
        timeout(WAIT_MAX, admitted).await.ok().flatten().ok_or(DecompressionBusy)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    const ALL: DecompressionJob<'_> = DecompressionJob::Read { memory_bytes: 1 << 40 };
    const SMALL: DecompressionJob<'_> = DecompressionJob::Read { memory_bytes: 1 << 20 };

    #[tokio::test]
    async fn memory_is_reserved_until_it_is_dropped() {
        let decompression = Decompression::new(8);
        let (done, mut memory) = decompression.run(ALL, || 7).await.unwrap();
        assert_eq!(done, 7);
        assert!(decompression.admit(SMALL).now_or_never().is_none());
        memory.shrink_to(10);
        assert!(decompression.admit(SMALL).now_or_never().is_some());
        assert!(decompression.admit(ALL).now_or_never().is_none());
        drop(memory);
        assert!(decompression.admit(ALL).now_or_never().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_job_is_refused_if_it_waits_too_long() {
        let decompression = Decompression::new(8);
        let (_, memory) = decompression.run(ALL, || ()).await.unwrap();
        let start = tokio::time::Instant::now();
        assert!(matches!(decompression.run(SMALL, || ()).await, Err(DecompressionBusy)));
        assert!(start.elapsed() >= WAIT_MAX);
        drop(memory);
        assert!(decompression.run(SMALL, || ()).await.is_ok());
    }

    #[tokio::test]
    async fn a_partition_cannot_take_all_threads() {
        let decompression = Decompression::new(4);
        let partitions = [0, 1].map(|_| Arc::new(Semaphore::new(decompression.threads_per_partition())));
        let request_bytes = WAITING_BYTES_MAX / 4;
        let job = |index: usize| DecompressionJob::Append {
            memory_bytes: 0,
            request_bytes,
            partition: &partitions[index],
        };
        let mut busy = Vec::new();
        while let Some(permits) = decompression.admit(job(0)).now_or_never() {
            busy.push(permits.unwrap());
        }
        assert_eq!(busy.len(), 3);
        assert_eq!(decompression.run(job(1), || 7).await.unwrap().0, 7);
        let mut waits: Vec<_> = (0..4).map(|_| Box::pin(decompression.admit(job(0)))).collect();
        assert!(waits.iter_mut().all(|wait| wait.as_mut().now_or_never().is_none()));
        assert!(matches!(decompression.admit(job(1)).await, Err(DecompressionBusy)), "no room to wait");
    }
}
