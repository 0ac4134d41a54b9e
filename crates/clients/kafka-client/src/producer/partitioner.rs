//! Chooses the partition of a record. A record with a key goes to the same partition as with
//! Kafka's Java client. Records without a key fill one batch per partition in turn (KIP-794).

use common::PartitionId;

/// Returns the partition for a key, computed as in Java's default partitioner so that all clients
/// agree. Returns `None` for a topic without partitions.
pub fn partition_of_key(key: &[u8], partitions: usize) -> Option<PartitionId> {
    let partitions = u32::try_from(partitions).ok().filter(|count| *count > 0)?;
    let partition = (murmur2(key) & 0x7fff_ffff) % partitions;
    i32::try_from(partition).ok().map(PartitionId)
}

/// 32-bit MurmurHash2 (Austin Appleby) with the seed of `org.apache.kafka.common.utils.Utils`.
fn murmur2(data: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_b28c;
    const M: u32 = 0x5bd1_e995;
    const R: u32 = 24;
    // Java uses an int for the length, and keys are shorter than 2 GiB.
    let mut hash = SEED ^ (data.len() as u32);
    let (words, tail) = data.as_chunks::<4>();
    for word in words {
        let mut k = u32::from_le_bytes(*word).wrapping_mul(M);
        k ^= k >> R;
        hash = hash.wrapping_mul(M) ^ k.wrapping_mul(M);
    }
    if !tail.is_empty() {
        for (index, byte) in tail.iter().enumerate() {
            hash ^= u32::from(*byte) << (8 * index);
        }
        hash = hash.wrapping_mul(M);
    }
    hash ^= hash >> 13;
    hash = hash.wrapping_mul(M);
    hash ^ (hash >> 15)
}

/// Chooses the partition of records without a key.
#[derive(Debug)]
pub(super) struct StickyPartitioner {
    /// The current partition.
    index: usize,
    /// The size of the records sent to the current partition since the last switch.
    bytes: usize,
}

impl StickyPartitioner {
    /// Starts at a partition that depends on `seed`. If all producers started at the same
    /// partition, those that send less than a batch would all use only that one.
    pub(super) fn new(seed: u32) -> Self {
        // `next` replaces an index that is out of range.
        Self { index: seed as usize, bytes: 0 }
    }

    /// The partition for a record of `size` bytes. Each partition receives about `batch_bytes`
    /// before the next one. Partitions without a leader are skipped unless no partition has one.
    pub(super) fn next(
        &mut self,
        size: usize,
        batch_bytes: usize,
        partitions: usize,
        has_leader: impl Fn(usize) -> bool,
    ) -> Option<PartitionId> {
        if partitions == 0 {
            return None;
        }
        if self.bytes >= batch_bytes || self.index >= partitions || !has_leader(self.index) {
            let candidates = (1..=partitions).map(|step| (self.index + step) % partitions);
            let with_leader = candidates.clone().find(|index| has_leader(*index));
            self.index = with_leader.or_else(|| candidates.clone().next()).unwrap_or_default();
            self.bytes = 0;
        }
        self.bytes += size;
        i32::try_from(self.index).ok().map(PartitionId)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The hashes are from `UtilsTest.testMurmur2` in Apache Kafka.
    #[test]
    fn keys_have_the_same_hash_as_in_java() {
        let hashes = [
            ("21", -973_932_308_i32),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
            ("abc", 479_470_107),
        ];
        for (key, hash) in hashes {
            assert_eq!(murmur2(key.as_bytes()) as i32, hash, "{key}");
        }
        assert_eq!(partition_of_key(b"abc", 6), Some(PartitionId(479_470_107 % 6)));
        assert_eq!(partition_of_key(b"abc", 0), None);
    }

    #[test]
    fn each_partition_receives_a_batch_in_turn() {
        let mut partitioner = StickyPartitioner::new(0);
        let order: Vec<i32> = (0..7).map(|_| partitioner.next(50, 100, 3, |_| true).unwrap().0).collect();
        assert_eq!(order, [0, 0, 1, 1, 2, 2, 0]);
    }

    #[test]
    fn producers_start_at_different_partitions() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut producers = [0; 6];
        for _ in 0..6_000 {
            let first =
                StickyPartitioner::new(random.u32(..)).next(50, 100, producers.len(), |_| true).unwrap();
            producers[usize::try_from(first.0).unwrap()] += 1;
        }
        assert!(producers.iter().all(|count| (850..1150).contains(count)), "{producers:?}");
        assert_eq!(StickyPartitioner::new(u32::MAX).next(50, 100, 1, |_| true), Some(PartitionId(0)));
    }

    #[test]
    fn partitions_without_a_leader_are_skipped() {
        let mut partitioner = StickyPartitioner::new(0);
        let order: Vec<i32> =
            (0..4).map(|_| partitioner.next(100, 100, 3, |index| index != 1).unwrap().0).collect();
        assert_eq!(order, [0, 2, 0, 2]);
        assert_eq!(
            partitioner.next(100, 100, 3, |_| false),
            Some(PartitionId(0)),
            "all are without a leader"
        );
    }
}
