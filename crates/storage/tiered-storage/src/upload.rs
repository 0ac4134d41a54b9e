//! Writes a log object without using the async worker threads.
//!
//! An upload computes two checksums of each batch, and the S3 client computes the SHA-256 of each
//! part of 16 MiB in one step. A worker thread would serve no requests in the meantime.

use std::{
    fs::File,
    sync::Arc,
    task::{Context, Poll, Wake, Waker},
};

use bytes::Bytes;
use commit_log::tier::LogObjectBuilder;
use object_storage::ObjectWriter;
use record_batch::Batch;
use runtime::blocking;
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

use crate::TierError;

/// On the disk of the logs, an upload pauses this many times as long as it writes.
const PAUSE_FACTOR: u32 = 4;

/// A log object that is being written.
#[derive(Debug)]
pub(crate) struct ObjectUpload {
    pub(crate) builder: LogObjectBuilder,
    pub(crate) writer: ObjectWriter,
    /// Whether all records so far have a timestamp.
    pub(crate) has_timestamps: bool,
}

impl ObjectUpload {
    /// Checks batches and appends them to the object. Aborts the upload after an error.
    pub(crate) async fn append(mut self, pieces: Vec<Bytes>) -> Result<Self, TierError> {
        poll_on_threads(async move {
            match self.push(pieces).await {
                Ok(()) => Ok(self),
                Err(error) => abort(self.writer, error).await,
            }
        })
        .await
    }

    async fn push(&mut self, pieces: Vec<Bytes>) -> Result<(), TierError> {
        // Recent batches are in many small pieces. Each one would need its own system call.
        let mut batches = match <[Bytes; 1]>::try_from(pieces) {
            Ok([piece]) => piece,
            Err(pieces) => Bytes::from(pieces.concat()),
        };
        for batch in Batch::all(&batches) {
            let batch = batch.map_err(|error| TierError::Log(error.to_string()))?;
            self.builder.push(&batch).map_err(|error| TierError::Log(error.to_string()))?;
            self.has_timestamps = self.has_timestamps && commit_log::has_timestamps(&batch);
        }
        while !batches.is_empty() {
            let started = Instant::now();
            let part = batches.split_to(batches.len().min(self.writer.part_bytes_max()));
            self.writer.write_shared(part).await?;
            if let Some(path) = self.writer.staged_file() {
                // The final sync reports any error, because its descriptor is older.
                let _ = File::open(path).and_then(|file| file.sync_data());
                sleep(started.elapsed() * PAUSE_FACTOR).await;
            }
        }
        Ok(())
    }
}

/// Deletes the uploaded parts, and returns the error. Listings do not show such parts, so no later
/// leader would find them.
pub(crate) async fn abort<T>(writer: ObjectWriter, error: TierError) -> Result<T, TierError> {
    writer.abort().await;
    Err(error)
}

/// Appends the encoded footer, and creates the object.
pub(crate) async fn finish(mut writer: ObjectWriter, footer: Bytes) -> Result<(), TierError> {
    let finished = poll_on_threads(async move {
        writer.write_shared(footer).await?;
        writer.finish().await
    });
    Ok(finished.await?)
}

/// Records that a future can continue.
#[derive(Debug, Default)]
struct Wakeup(Notify);

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

/// Runs a future that computes for a long time between its waits. Each poll is blocking work, so
/// the future uses no thread while it waits, and it can be cancelled.
async fn poll_on_threads<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> T {
    let wakeup = Arc::new(Wakeup::default());
    let mut future = Box::pin(future);
    loop {
        let waker = Waker::from(Arc::clone(&wakeup));
        let poll = move || {
            let polled = future.as_mut().poll(&mut Context::from_waker(&waker));
            (future, polled)
        };
        match blocking::run(poll).await {
            (_, Poll::Ready(output)) => return output,
            (pending, Poll::Pending) => future = pending,
        }
        wakeup.0.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use std::{thread, time::Duration};

    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn no_step_runs_on_the_worker_thread() {
        let threads = poll_on_threads(async {
            let first = thread::current().id();
            sleep(Duration::from_secs(1)).await;
            [first, thread::current().id()]
        });
        assert!(!threads.await.contains(&thread::current().id()));
    }
}
