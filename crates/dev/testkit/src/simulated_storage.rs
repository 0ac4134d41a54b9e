//! The simulated object storage of a test, in memory or on an S3 server.
//!
//! With `DMQ_TEST_STORAGE=s3`, the same tests send their requests to an S3 server, and inject the
//! same faults. `cargo xtask long s3` runs them in this way. Each request blocks the test, so that
//! its paused time does not advance.

use std::{
    env,
    ops::Range,
    panic::resume_unwind,
    sync::{
        LazyLock,
        atomic::{AtomicU64, Ordering},
    },
    thread,
};

use bytes::Bytes;
use object_storage::{ObjectInfo, ObjectStorage, SimulatedStorage, StorageError, StoredObjects};
use tokio::runtime::{Builder, Runtime};

use crate::S3Server;

/// The bucket that all tests of this process share. Its server ends with the process.
static BUCKET: LazyLock<Bucket> = LazyLock::new(|| {
    let server = S3Server::start().expect("the S3 server starts");
    let storage = ObjectStorage::open(&server.url(""), server.variables()).expect("the address is valid");
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
    Bucket { storage, runtime: runtime.expect("the runtime starts"), _server: server }
});

/// The number of directories in the bucket.
static DIRECTORIES: AtomicU64 = AtomicU64::new(0);

/// Creates an empty storage in memory, or on an S3 server if `DMQ_TEST_STORAGE` is `s3`.
///
/// # Panics
/// Panics if an S3 server is requested, but cannot be started.
pub fn simulated_storage() -> SimulatedStorage {
    if env::var_os("DMQ_TEST_STORAGE").is_none_or(|value| value != "s3") {
        return SimulatedStorage::new();
    }
    LazyLock::force(&BUCKET);
    let prefix = format!("{}/", DIRECTORIES.fetch_add(1, Ordering::Relaxed));
    SimulatedStorage::with_objects(Box::new(BucketDirectory { prefix }))
}

struct Bucket {
    storage: ObjectStorage,
    runtime: Runtime,
    _server: S3Server,
}

/// Waits for a request. It needs another thread, because the caller runs in the test's runtime.
fn wait_for<T: Send>(request: impl Future<Output = T> + Send) -> T {
    let ended = thread::scope(|scope| scope.spawn(move || BUCKET.runtime.block_on(request)).join());
    ended.unwrap_or_else(|panic| resume_unwind(panic))
}

/// The objects of one simulated storage.
#[derive(Debug)]
struct BucketDirectory {
    prefix: String,
}

impl BucketDirectory {
    fn path(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }
}

impl StoredObjects for BucketDirectory {
    fn write(&mut self, name: &str, bytes: Bytes) {
        wait_for(BUCKET.storage.put(&self.path(name), bytes)).expect("the S3 server writes the object");
    }

    fn read(&self, name: &str, range: Option<&Range<u64>>) -> Result<Bytes, StorageError> {
        let path = self.path(name);
        match range {
            Some(range) => wait_for(BUCKET.storage.get_range(&path, range.clone())),
            None => wait_for(BUCKET.storage.get(&path)),
        }
    }

    fn list(&self, directory: &str) -> Vec<ObjectInfo> {
        let path = self.path(directory);
        let listed = wait_for(BUCKET.storage.list(path.trim_end_matches('/')));
        let relative = |object: ObjectInfo| {
            let name = object.name.strip_prefix(self.prefix.as_str()).expect("the name has the prefix");
            ObjectInfo { name: name.to_owned(), bytes: object.bytes }
        };
        listed.expect("the S3 server lists the objects").into_iter().map(relative).collect()
    }

    fn delete(&mut self, name: &str) {
        wait_for(BUCKET.storage.delete(&self.path(name))).expect("the S3 server deletes the object");
    }
}
