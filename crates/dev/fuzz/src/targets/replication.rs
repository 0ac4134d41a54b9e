//! The messages between followers and leaders.

use replica_manager::replication::{FollowerMessage, LeaderMessage};

use crate::target::{Limits, Target, nothing_to_repair};

pub(super) const REPLICATION: Target = Target {
    name: "replication",
    about: "reads the messages of a replication stream, and writes them again",
    seeds,
    repair: nothing_to_repair,
    run,
    limits: Limits::DECODE,
};

fn seeds() -> Vec<Vec<u8>> {
    b"HSCURDOX".iter().map(|tag| [*tag].into_iter().chain(1..64).collect()).collect()
}

fn run(bytes: &[u8]) -> u64 {
    let mut of_follower = Vec::new();
    let mut of_leader = Vec::new();
    if let Some(message) = FollowerMessage::decode(&mut &*bytes) {
        message.encode(&mut of_follower);
        assert_eq!(FollowerMessage::decode(&mut &*of_follower), Some(message));
    }
    if let Some(message) = LeaderMessage::decode(&mut &*bytes) {
        message.encode(&mut of_leader);
        assert_eq!(LeaderMessage::decode(&mut &*of_leader), Some(message));
    }
    (of_follower.len() << 8 | of_leader.len()) as u64
}
