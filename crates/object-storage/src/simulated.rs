//! An in-memory object store that fails like a real one. Each test chooses which request fails.
//! Like `object_store`, it retries on temporary errors.

use std::{
    collections::BTreeMap,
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

/// The simulated store. Clones share the same objects.
#[derive(Debug, Clone, Default)]
pub struct SimulatedStorage {
    shared: Arc<Mutex<Shared>>,
}

#[derive(Debug, Default)]
struct Shared {
    objects: BTreeMap<String, Bytes>,
    /// The number of requests so far.
    requests: u64,
    /// The number of the request that fails.
    fault: Option<(u64, Fault)>,
    /// The duration of each read.
    read_latency: Duration,
}

impl SimulatedStorage {
    /// Creates an empty storage.
    pub fn new() -> Self {
        Self::default()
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

    /// Sets the duration of each read.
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

    /// Returns the names of all objects.
    pub fn names(&self) -> Vec<String> {
        self.lock().objects.keys().cloned().collect()
    }

    /// Alters an object's content to simulate bit rot. Returns whether the object exists.
    pub fn damage(&self, name: &str, change: impl FnOnce(&mut Vec<u8>)) -> bool {
        let mut shared = self.lock();
        let Some(bytes) = shared.objects.get_mut(name) else { return false };
        let mut changed = bytes.to_vec();
        change(&mut changed);
        *bytes = changed.into();
        true
    }

    /// Removes an object to simulate an accidental deletion. Returns whether it existed.
    pub fn lose(&self, name: &str) -> bool {
        self.lock().objects.remove(name).is_some()
    }

    pub(crate) fn put(&self, name: &str, bytes: &Bytes) -> Result<(), StorageError> {
        self.request(name, |objects| {
            objects.insert(name.to_owned(), bytes.clone());
            Ok(())
        })
    }

    pub(crate) fn get(&self, name: &str, range: Option<&Range<u64>>) -> Result<Bytes, StorageError> {
        self.request(name, |objects| {
            let found = objects.get(name).ok_or_else(|| StorageError::NotFound { name: name.to_owned() })?;
            let Some(range) = range else { return Ok(found.clone()) };
            let bounds = usize::try_from(range.start).ok().zip(usize::try_from(range.end).ok());
            let part = bounds.filter(|(start, end)| start <= end && *end <= found.len());
            let part = part.map(|(start, end)| found.slice(start..end));
            part.ok_or_else(|| StorageError::Refused {
                name: name.to_owned(),
                reason: "the range is not in the object".to_owned(),
            })
        })
    }

    pub(crate) fn list(&self, directory: &str) -> Result<Vec<ObjectInfo>, StorageError> {
        self.request(directory, |objects| {
            let prefix = format!("{directory}/");
            let listed = objects.iter().filter(|(name, _)| name.starts_with(&prefix));
            let info = |(name, bytes): (&String, &Bytes)| ObjectInfo {
                name: name.clone(),
                bytes: bytes.len() as u64,
            };
            Ok(listed.map(info).collect())
        })
    }

    pub(crate) fn delete(&self, name: &str) -> Result<(), StorageError> {
        self.request(name, |objects| {
            objects.remove(name);
            Ok(())
        })
    }

    /// Executes a request, retrying once after a temporary error.
    fn request<R>(
        &self,
        name: &str,
        carry_out: impl Fn(&mut BTreeMap<String, Bytes>) -> Result<R, StorageError>,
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
        carry_out: impl Fn(&mut BTreeMap<String, Bytes>) -> Result<R, StorageError>,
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
                carry_out(&mut shared.objects)?;
                Err(StorageError::Unavailable { name: name.to_owned(), reason })
            }
            None => carry_out(&mut shared.objects),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
