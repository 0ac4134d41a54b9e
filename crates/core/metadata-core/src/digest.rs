//! Hashes that are the same on every build and machine, unlike those of [`std::hash`]. They are
//! used to compare node states and to detect repeated requests. They protect against bugs and bit
//! rot, not against attackers.

use std::io;

use common::{Broker, BrokerId, BrokerStatus, Listener, Partition, Topic, TopicId};

/// A hash over words: each step multiplies and combines the halves of the product, as wyhash does.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Digest(u64);

const SEED: u64 = 0x9e37_79b9_7f4a_7c15;
const FACTOR: u64 = 0xd6e8_feb8_6659_fd93;

impl Digest {
    /// Starts a hash. Equal data of different kinds has different hashes.
    pub(crate) fn new(kind: u64) -> Self {
        Self(SEED).word(kind)
    }

    #[must_use]
    pub(crate) fn word(self, word: u64) -> Self {
        let product = u128::from(self.0 ^ word ^ SEED) * u128::from(FACTOR);
        // Using only the upper half would lose the word's upper bits, and using only the lower half
        // would lose its lower bits.
        #[expect(clippy::cast_possible_truncation, reason = "takes the halves of the product")]
        let folded = (product as u64) ^ ((product >> 64) as u64);
        Self(folded.rotate_left(23).wrapping_add(word))
    }

    #[must_use]
    pub(crate) fn int(self, value: impl Into<i64>) -> Self {
        self.word(value.into().cast_unsigned())
    }

    #[must_use]
    pub(crate) fn bytes(self, bytes: &[u8]) -> Self {
        let (words, rest) = bytes.as_chunks::<8>();
        let hash = words.iter().fold(self, |hash, word| hash.word(u64::from_le_bytes(*word)));
        let tail = rest.iter().rev().fold(0, |tail, byte| (tail << 8) | u64::from(*byte));
        hash.word(tail).word(bytes.len() as u64)
    }

    pub(crate) fn finish(self) -> u64 {
        let last = self.word(FACTOR);
        last.0 ^ (last.0 >> 31)
    }
}

/// A writer that hashes its input. The result does not depend on how the input is split into
/// writes.
#[derive(Debug)]
pub(crate) struct DigestWriter {
    hash: Digest,
    /// Bytes that do not fill a word yet.
    word: u64,
    length: usize,
}

impl DigestWriter {
    pub(crate) fn new(kind: u64) -> Self {
        Self { hash: Digest::new(kind), word: 0, length: 0 }
    }

    pub(crate) fn finish(self) -> u64 {
        self.hash.word(self.word).word(self.length as u64).finish()
    }

    fn add(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.word = (self.word << 8) | u64::from(*byte);
            self.length += 1;
            if self.length.is_multiple_of(8) {
                self.hash = self.hash.word(self.word);
                self.word = 0;
            }
        }
    }
}

impl io::Write for DigestWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // Commands can contain long values, so whole words are hashed at once.
        let missing = self.length.next_multiple_of(8) - self.length;
        let (head, rest) = bytes.split_at(missing.min(bytes.len()));
        self.add(head);
        let (words, tail) = rest.as_chunks::<8>();
        self.hash = words.iter().fold(self.hash, |hash, word| hash.word(u64::from_be_bytes(*word)));
        self.length += 8 * words.len();
        self.add(tail);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The hash of a topic without its partitions.
pub(crate) fn topic(topic: &Topic) -> u64 {
    let start = Digest::new(1)
        .bytes(topic.topic_name.as_str().as_bytes())
        .bytes(topic.topic_id.0.as_bytes())
        .int(topic.replication_factor)
        .word(topic.configs.len() as u64);
    let configs = topic.configs.iter();
    configs.fold(start, |hash, (name, value)| hash.bytes(name.as_bytes()).bytes(value.as_bytes())).finish()
}

pub(crate) fn partition(topic_id: TopicId, partition: &Partition) -> u64 {
    let digest = partition_without_restoration(topic_id, partition);
    let digest = partition.tier_recovery.as_ref().map_or(digest, |recovery| {
        let epochs = Digest::new(14).word(digest).int(recovery.first_epoch.0).int(recovery.end_epoch.0);
        epochs.int(recovery.log_start.map_or(-1, |start| start.0)).finish()
    });
    let digest = partition
        .commit_point
        .as_ref()
        .map_or(digest, |point| Digest::new(15).word(digest).int(point.end.0).int(point.epoch.0).finish());
    partition.restored_in.map_or(digest, |epoch| Digest::new(12).word(digest).int(epoch.0).finish())
}

fn partition_without_restoration(topic_id: TopicId, partition: &Partition) -> u64 {
    let digest = partition_without_tier(topic_id, partition);
    let Some(tier) = partition.tier.as_deref() else { return digest };
    let (upper, lower) = tier.manifest.as_u64_pair();
    Digest::new(10)
        .word(digest)
        .word(upper)
        .word(lower)
        .int(tier.manifest_epoch.0)
        .int(tier.start.0)
        .int(tier.end.0)
        .int(tier.end_epoch.0)
        .finish()
}

fn partition_without_tier(topic_id: TopicId, partition: &Partition) -> u64 {
    let (upper, lower) = topic_id.0.as_u64_pair();
    let start = Digest::new(2)
        .word(upper)
        .word(lower)
        .int(partition.id.0)
        .int(partition.leader.map_or(-1, |leader| leader.0))
        .int(partition.leader_epoch.0)
        .int(partition.partition_epoch.0)
        .word(partition.replicas.len() as u64);
    let replicas = partition.replicas.iter().chain(&partition.isr);
    let settled = replicas.fold(start, |hash, broker| hash.int(broker.0));
    let eligible = &partition.eligible_leader_replicas;
    let moving = partition.reassignment.as_deref();
    if eligible.is_empty() && moving.is_none() {
        return settled.finish();
    }
    let lists = moving.map(|moving| [&moving.target, &moving.adding, &moving.removing]);
    let lists = [&partition.isr, eligible].into_iter().chain(lists.into_iter().flatten());
    let hash = Digest::new(6).word(settled.finish());
    let list = |hash: Digest, ids: &Vec<BrokerId>| {
        ids.iter().fold(hash.word(ids.len() as u64), |hash, broker| hash.int(broker.0))
    };
    lists.fold(hash, list).finish()
}

pub(crate) fn broker(broker: &Broker) -> u64 {
    let digest = broker_without_storage(broker);
    let digest = if broker.remote_storage { Digest::new(11).word(digest).finish() } else { digest };
    broker.demotion.as_deref().map_or(digest, |it| {
        let hash = Digest::new(digest).word(it.cause as u64).bytes(it.evidence.as_bytes());
        hash.word(it.probation_ms).word(it.report_only.into()).finish()
    })
}

fn broker_without_storage(broker: &Broker) -> u64 {
    let digest = broker_without_listeners(broker);
    if broker.listeners.is_empty() {
        return digest;
    }
    let hash = Digest::new(7).word(digest).word(broker.listeners.len() as u64);
    let add = |hash: Digest, listener: &Listener| {
        let Listener { name, protocol, host, port } = listener;
        let texts = [name.as_str(), protocol.as_str(), host];
        texts.into_iter().fold(hash, |hash, text| hash.bytes(text.as_bytes())).word((*port).into())
    };
    broker.listeners.iter().fold(hash, add).finish()
}

fn broker_without_listeners(broker: &Broker) -> u64 {
    let status = match broker.status {
        BrokerStatus::Online => 1,
        BrokerStatus::Offline => 2,
        BrokerStatus::Draining => 3,
    };
    let rack = broker.rack.as_deref();
    let hash = Digest::new(3)
        .int(broker.broker_id.0)
        .int(broker.broker_epoch.0)
        .bytes(broker.incarnation_id.0.as_bytes())
        .bytes(broker.host.as_bytes())
        .word(broker.port.into())
        .int(broker.kafka_port.map_or(-1, i64::from))
        .word(rack.is_some().into())
        .bytes(rack.unwrap_or_default().as_bytes())
        .word(status);
    let hash = broker.directory_stamp.map_or(hash, |stamp| hash.bytes(stamp.0.as_bytes()));
    let hash = broker.capacity.map_or(hash, |it| {
        hash.word(it.memory_bytes as u64).word(it.replica_bytes as u64).word(it.user_replicas as u64)
    });
    let directory = broker.directory_id;
    let lost = broker.disk_lost_at;
    if directory.is_none() && lost.is_none() && broker.public_key.is_none() {
        return hash.finish();
    }
    let id = directory.map(|id| id.0.into_bytes());
    let hash =
        hash.bytes(id.as_ref().map_or(&[], <[u8; 16]>::as_slice)).int(lost.map_or(-1, |epoch| epoch.0));
    match &broker.public_key {
        Some(key) => hash.bytes(key.as_bytes()).finish(),
        None => hash.finish(),
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, io::Write};

    use super::*;

    #[test]
    fn digests_are_the_same_on_every_build() {
        assert_eq!(Digest::new(1).word(2).bytes(b"three and some more").finish(), 6_742_750_357_510_023_840);
    }

    #[test]
    fn similar_inputs_have_different_digests() {
        let mut seen = BTreeSet::new();
        for a in 0..200_u64 {
            for b in 0..200_u64 {
                assert!(seen.insert(Digest::new(1).word(a).word(b).finish()));
            }
        }
        for length in 0..64 {
            assert!(seen.insert(Digest::new(2).bytes(&vec![0; length]).finish()));
        }
    }

    #[test]
    fn digests_do_not_depend_on_the_split_into_writes() {
        let text = b"the quick brown fox jumps over the lazy dog";
        let mut whole = DigestWriter::new(7);
        whole.write_all(text).unwrap();
        let whole = whole.finish();
        for cut in 0..text.len() {
            let mut parts = DigestWriter::new(7);
            parts.write_all(&text[..cut]).unwrap();
            parts.write_all(&text[cut..]).unwrap();
            assert_eq!(parts.finish(), whole);
        }
        let mut bytes = DigestWriter::new(7);
        text.chunks(1).for_each(|byte| bytes.write_all(byte).unwrap());
        assert_eq!(bytes.finish(), whole);
    }
}
