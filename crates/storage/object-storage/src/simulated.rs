//! An object store for tests that fails like a real one. Each test chooses which request fails.
//! Like `object_store`, it retries on temporary errors.

use std::{
    collections::BTreeMap,
    fmt::Debug,
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use tokio::time::sleep;

use crate::{ObjectInfo, StorageError};

/// The failure of one request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The request has no effect.
    Before,
    /// The request takes effect, but its response is lost.
    After,
    /// This request and all later ones have no effect until [`SimulatedStorage::recover`] is
    /// called. Simulates client crashes and store outages.
    FromHere,
}

/// The place where a [`SimulatedStorage`] keeps its objects: memory, or a real store. All methods
/// block.
pub trait StoredObjects: Debug + Send {
    fn write(&mut self, name: &str, bytes: Bytes);

    /// Reads an object or a part of it.
    ///
    /// # Errors
    /// Returns [`StorageError`] if the object or the range does not exist.
    fn read(&self, name: &str, range: Option<&Range<u64>>) -> Result<Bytes, StorageError>;

    /// Lists the objects below a directory, or all of them if `directory` is empty.
    fn list(&self, directory: &str) -> Vec<ObjectInfo>;

    /// Deletes an object if it exists.
    fn delete(&mut self, name: &str);
}

/// Objects in memory.
#[derive(Debug, Default)]
pub struct MemoryObjects(BTreeMap<String, Bytes>);

impl StoredObjects for MemoryObjects {
    fn write(&mut self, name: &str, bytes: Bytes) {
        self.0.insert(name.to_owned(), bytes);
    }

    fn read(&self, name: &str, range: Option<&Range<u64>>) -> Result<Bytes, StorageError> {
        let found = self.0.get(name).ok_or_else(|| StorageError::NotFound { name: name.to_owned() })?;
        let Some(range) = range else { return Ok(found.clone()) };
        let bounds = usize::try_from(range.start).ok().zip(usize::try_from(range.end).ok());
        let part = bounds.filter(|(start, end)| start <= end && *end <= found.len());
        let part = part.map(|(start, end)| found.slice(start..end));
        part.ok_or_else(|| StorageError::Refused {
            name: name.to_owned(),
            reason: "the range is not in the object".to_owned(),
        })
    }

    fn list(&self, directory: &str) -> Vec<ObjectInfo> {
        let prefix = format!("{directory}/");
        let listed = self.0.iter().filter(|(name, _)| directory.is_empty() || name.starts_with(&prefix));
        listed.map(|(name, bytes)| ObjectInfo { name: name.clone(), bytes: bytes.len() as u64 }).collect()
    }

    fn delete(&mut self, name: &str) {
        self.0.remove(name);
    }
}

/// The simulated store. Clones share the same objects.
#[derive(Debug, Clone)]
pub struct SimulatedStorage {
    shared: Arc<Mutex<Shared>>,
}

#[derive(Debug)]
struct Shared {
    objects: Box<dyn StoredObjects>,
    /// The number of requests so far.
    requests: u64,
    /// The number of the request that fails.
    fault: Option<(u64, Fault)>,
    read_latency: Duration,
}

impl Default for SimulatedStorage {
    fn default() -> Self {
        Self::new()
    }
}

impl SimulatedStorage {
    /// Creates an empty storage in memory.
    pub fn new() -> Self {
        Self::with_objects(Box::new(MemoryObjects::default()))
    }

    /// Creates a storage that passes its requests to `objects`, unless a fault prevents it.
    pub fn with_objects(objects: Box<dyn StoredObjects>) -> Self {
        let shared = Shared { objects, requests: 0, fault: None, read_latency: Duration::ZERO };
        Self { shared: Arc::new(Mutex::new(shared)) }
    }

    /// The number of requests so far.
    pub fn requests(&self) -> u64 {
        self.lock().requests
    }

    /// Makes request number `request` fail. Requests are numbered from 0.
    pub fn fail_at(&self, request: u64, fault: Fault) {
        self.lock().fault = Some((request, fault));
    }

    /// Ends an outage.
    pub fn recover(&self) {
        self.lock().fault = None;
    }

    pub fn set_read_latency(&self, latency: Duration) {
        self.lock().read_latency = latency;
    }

    /// Sleeps for the configured read latency.
    pub(crate) async fn delay_read(&self) {
        let latency = self.lock().read_latency;
        if !latency.is_zero() {
            sleep(latency).await;
        }
    }

    /// Returns the names of all objects, in order.
    pub fn names(&self) -> Vec<String> {
        let mut names: Vec<String> = self.lock().objects.list("").into_iter().map(|it| it.name).collect();
        names.sort();
        names
    }

    /// Alters an object's content to simulate bit rot. Returns whether the object exists.
    pub fn damage(&self, name: &str, change: impl FnOnce(&mut Vec<u8>)) -> bool {
        let mut shared = self.lock();
        let Ok(bytes) = shared.objects.read(name, None) else { return false };
        let mut changed = bytes.to_vec();
        change(&mut changed);
        shared.objects.write(name, changed.into());
        true
    }

    /// Removes an object to simulate an accidental deletion. Returns whether it existed.
    pub fn lose(&self, name: &str) -> bool {
        let mut shared = self.lock();
        let existed = shared.objects.read(name, None).is_ok();
        shared.objects.delete(name);
        existed
    }

    pub(crate) fn put(&self, name: &str, bytes: &Bytes) -> Result<(), StorageError> {
        self.request(name, |objects| {
            objects.write(name, bytes.clone());
            Ok(())
        })
    }

    pub(crate) fn get(&self, name: &str, range: Option<&Range<u64>>) -> Result<Bytes, StorageError> {
        self.request(name, |objects| objects.read(name, range))
    }

    pub(crate) fn list(&self, directory: &str) -> Result<Vec<ObjectInfo>, StorageError> {
        self.request(directory, |objects| Ok(objects.list(directory)))
    }

    pub(crate) fn delete(&self, name: &str) -> Result<(), StorageError> {
        self.request(name, |objects| {
            objects.delete(name);
            Ok(())
        })
    }

    /// Executes a request, retrying once after a temporary error.
    fn request<R>(
        &self,
        name: &str,
        carry_out: impl Fn(&mut dyn StoredObjects) -> Result<R, StorageError>,
    ) -> Result<R, StorageError> {
        match self.attempt(name, &carry_out) {
            Err(error) if error.is_temporary() => self.attempt(name, &carry_out),
            result => result,
        }
    }

    /// Counts a request and executes it unless a fault is injected.
    fn attempt<R>(
        &self,
        name: &str,
        carry_out: impl Fn(&mut dyn StoredObjects) -> Result<R, StorageError>,
    ) -> Result<R, StorageError> {
        let mut shared = self.lock();
        let number = shared.requests;
        shared.requests += 1;
        let fault = shared.fault.and_then(|(failing, fault)| {
            let fails = if fault == Fault::FromHere { number >= failing } else { number == failing };
            fails.then_some(fault)
        });
        let reason = "simulated fault".to_owned();
        match fault {
            Some(Fault::Before | Fault::FromHere) => {
                Err(StorageError::Unavailable { name: name.to_owned(), reason })
            }
            Some(Fault::After) => {
                carry_out(shared.objects.as_mut())?;
                Err(StorageError::Unavailable { name: name.to_owned(), reason })
            }
            None => carry_out(shared.objects.as_mut()),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
