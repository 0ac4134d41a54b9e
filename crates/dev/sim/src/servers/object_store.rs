//! The object store of tiered topics. All brokers share its objects, but each has its own faults.

use std::{
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use object_storage::{Fault, MemoryObjects, ObjectInfo, SimulatedStorage, StorageError, StoredObjects};

use crate::{effects::Effect, faults::StoreFault};

/// The duration of a read without faults.
const LATENCY: Duration = Duration::from_millis(10);

/// The objects of a cluster. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Bucket(Arc<Mutex<MemoryObjects>>);

impl Bucket {
    fn objects(&self) -> MutexGuard<'_, MemoryObjects> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a client with its own faults.
    pub(crate) fn connect(&self) -> SimulatedStorage {
        let store = SimulatedStorage::with_objects(Box::new(self.clone()));
        repair(&store);
        store
    }
}

fn has_tiered_records(name: &str) -> bool {
    name.starts_with("tier/") && !name.contains("manifest")
}

impl StoredObjects for Bucket {
    fn write(&mut self, name: &str, bytes: Bytes) {
        if has_tiered_records(name) && self.read(name, None).is_err() {
            Effect::TierObjectsWritten.count(1);
        }
        self.objects().write(name, bytes);
    }

    fn read(&self, name: &str, range: Option<&Range<u64>>) -> Result<Bytes, StorageError> {
        self.objects().read(name, range)
    }

    fn list(&self, directory: &str) -> Vec<ObjectInfo> {
        self.objects().list(directory)
    }

    fn delete(&mut self, name: &str) {
        if has_tiered_records(name) && self.read(name, None).is_ok() {
            Effect::TierObjectsDeleted.count(1);
        }
        self.objects().delete(name);
    }
}

/// Begins a fault of one client.
pub(crate) fn disturb(store: &SimulatedStorage, fault: StoreFault) {
    let next = store.requests();
    match fault {
        StoreFault::Outage { after_requests } => store.fail_at(next + after_requests, Fault::FromHere),
        StoreFault::LostResponse { after_requests } => store.fail_at(next + after_requests, Fault::After),
        StoreFault::Slow { read_ms } => store.set_read_latency(Duration::from_millis(read_ms)),
    }
}

/// Ends all faults of one client.
pub(crate) fn repair(store: &SimulatedStorage) {
    store.recover();
    store.set_read_latency(LATENCY);
}
