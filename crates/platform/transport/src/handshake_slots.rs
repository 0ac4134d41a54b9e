//! [`HandshakeSlots`]: a limit for unfinished handshakes.
//!
//! Clients that have not logged in must not use much memory. A handshake needs up to 64 kB for the
//! client's messages, and the client can send them slowly. If there are too many handshakes, the
//! oldest one is closed, so that unfinished handshakes do not delay other clients.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use common::client_network;
use tokio::sync::Notify;

/// The maximum number of unfinished handshakes.
const SLOTS_MAX: usize = 2_000;

/// The maximum number of unfinished handshakes from one network, so that it cannot displace those
/// of other networks.
const NETWORK_SLOTS_MAX: usize = 500;

/// The handshakes in progress.
#[derive(Debug, Default)]
pub(crate) struct HandshakeSlots(Mutex<Handshakes>);

#[derive(Debug, Default)]
struct Handshakes {
    next_id: u64,
    /// All handshakes, the oldest first.
    all: BTreeMap<u64, Handshake>,
    networks: BTreeMap<IpAddr, BTreeSet<u64>>,
}

#[derive(Debug)]
struct Handshake {
    network: IpAddr,
    replaced: Arc<Notify>,
}

/// A handshake in progress.
#[derive(Debug)]
pub(crate) struct HandshakeSlot<'a> {
    slots: &'a HandshakeSlots,
    id: u64,
    replaced: Arc<Notify>,
}

impl HandshakeSlots {
    /// Registers the handshake of a client with this address. If there are too many, the oldest one
    /// is closed.
    pub(crate) fn begin(&self, address: IpAddr) -> HandshakeSlot<'_> {
        let network = client_network(address);
        let replaced = Arc::new(Notify::new());
        let mut handshakes = self.lock();
        if let Some(oldest) = handshakes.surplus(network).and_then(|id| handshakes.remove(id)) {
            oldest.replaced.notify_one();
        }
        let id = handshakes.next_id;
        handshakes.next_id += 1;
        handshakes.all.insert(id, Handshake { network, replaced: Arc::clone(&replaced) });
        handshakes.networks.entry(network).or_default().insert(id);
        HandshakeSlot { slots: self, id, replaced }
    }

    fn lock(&self) -> MutexGuard<'_, Handshakes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Handshakes {
    /// Returns the handshake to evict, if any, before `network` can begin another.
    fn surplus(&self, network: IpAddr) -> Option<u64> {
        let of_network = self.networks.get(&network);
        match of_network.filter(|handshakes| handshakes.len() >= NETWORK_SLOTS_MAX) {
            Some(handshakes) => handshakes.first().copied(),
            None if self.all.len() >= SLOTS_MAX => self.all.keys().next().copied(),
            None => None,
        }
    }

    fn remove(&mut self, id: u64) -> Option<Handshake> {
        let handshake = self.all.remove(&id)?;
        if let Some(of_network) = self.networks.get_mut(&handshake.network) {
            of_network.remove(&id);
            if of_network.is_empty() {
                self.networks.remove(&handshake.network);
            }
        }
        Some(handshake)
    }
}

impl HandshakeSlot<'_> {
    /// Waits until a newer handshake takes over the slot, at which point this one must be aborted.
    pub(crate) async fn replaced(&self) {
        self.replaced.notified().await;
    }
}

impl Drop for HandshakeSlot<'_> {
    fn drop(&mut self) {
        self.slots.lock().remove(self.id);
    }
}

#[cfg(test)]
mod tests {
    use std::{net::Ipv4Addr, time::Duration};

    use tokio::time::timeout;

    use super::*;

    fn begin(slots: &HandshakeSlots, host: usize) -> HandshakeSlot<'_> {
        slots.begin(Ipv4Addr::from(u32::try_from(host).unwrap()).into())
    }

    async fn is_replaced(slot: &HandshakeSlot<'_>) -> bool {
        timeout(Duration::ZERO, slot.replaced()).await.is_ok()
    }

    #[tokio::test]
    async fn a_new_handshake_replaces_the_oldest_one_of_its_network() {
        let slots = HandshakeSlots::default();
        let other = begin(&slots, 2);
        let of_first: Vec<_> = (0..=NETWORK_SLOTS_MAX).map(|_| begin(&slots, 1)).collect();
        assert!(is_replaced(&of_first[0]).await);
        assert!(!is_replaced(&of_first[1]).await && !is_replaced(&other).await);
    }

    #[tokio::test]
    async fn a_new_handshake_replaces_the_oldest_one_of_all() {
        let slots = HandshakeSlots::default();
        let all: Vec<_> = (0..=SLOTS_MAX).map(|host| begin(&slots, host)).collect();
        assert!(is_replaced(&all[0]).await && !is_replaced(&all[1]).await);
        drop(all);
        assert!(slots.lock().all.is_empty() && slots.lock().networks.is_empty());
    }
}
