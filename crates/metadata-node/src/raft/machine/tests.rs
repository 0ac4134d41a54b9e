//! The snapshot format: round trips and the detection of damage.

use bytes::Bytes;
use common::{BrokerId, ClusterId, IncarnationId, MetadataVersion, Revision};
use metadata_core::{
    Command, Proposal, State,
    kv::{JsonText, Key, KvBatch, KvCommand, KvOperation, KvProposal},
};
use uuid::Uuid;

use super::{
    AppliedState,
    codec::{decode, encode, read_head},
};
use crate::raft::types::LogId;

fn cluster() -> ClusterId {
    ClusterId("c".into())
}

fn sample() -> AppliedState {
    let mut state = State::new(cluster());
    for id in 1..=50 {
        let proposal = Proposal {
            time_ms: 5,
            author: "t".into(),
            principal: None,
            sender: None,
            request_id: Some(Uuid::from_u128(u128::from(id))),
            command: Command::RegisterBroker {
                broker_id: BrokerId(i32::try_from(id).unwrap()),
                incarnation_id: IncarnationId(Uuid::from_u128(u128::from(id))),
                host: "h".into(),
                port: 1,
                kafka_port: None,
                listeners: Vec::new(),
                rack: Some("r".into()),
                remote_storage: false,
                capacity: None,
                public_key: None,
                directory_id: None,
                directory_stamps: Vec::new(),
                previous_is_gone: false,
            },
        };
        state.apply(MetadataVersion(id), &proposal).result.unwrap();
    }
    let mut applied = AppliedState::empty(state);
    for id in 51..=60_u64 {
        let key = Key::new(&format!("k{id}")).unwrap();
        let put =
            KvOperation::Put { key, value: JsonText::new("[ 1 ]").unwrap(), session: None, ttl_ms: None };
        let proposal = KvProposal {
            time_ms: 5,
            author: "t".into(),
            principal: None,
            sender: None,
            request_id: Some(Uuid::from_u128(u128::from(id))),
            is_final: false,
            kv: KvCommand::Batch(KvBatch { operations: vec![put], ..KvBatch::default() }),
        };
        applied.kv.apply(Revision(id), &proposal).result.result.unwrap();
    }
    applied.lineage.begin_term();
    applied.lineage.push(MetadataVersion(61), 5);
    applied.last_applied = Some(LogId::new_term_index(3, 50));
    applied.used_ids.extend([1, 7].map(crate::store::RaftId));
    applied
}

fn recompressed(text: &[u8]) -> Bytes {
    zstd::encode_all(text, 1).unwrap().into()
}

#[test]
fn decoded_snapshot_has_the_same_state() {
    let applied = sample();
    let data = encode(&applied).unwrap();
    let back = decode(&data, &cluster()).unwrap();
    assert_eq!((back.digest(), back.kv.len()), (applied.digest(), 10));
    assert_eq!(back.last_applied, applied.last_applied);
    assert_eq!(back.membership, applied.membership);
    assert_eq!(back.lineage, applied.lineage);
    assert_eq!(back.used_ids, applied.used_ids);
    assert_eq!(read_head(&data).unwrap().last_log_id, applied.last_applied);
}

#[test]
fn truncated_or_changed_snapshot_is_refused() {
    let data = encode(&sample()).unwrap();
    for length in (0..data.len()).step_by(97) {
        assert!(decode(&data[..length], &cluster()).is_err(), "truncated to {length} of {}", data.len());
    }
    let text = zstd::decode_all(&data[..]).unwrap();
    let lines: Vec<&[u8]> = text.split_inclusive(|byte| *byte == b'\n').collect();
    for left_out in 0..lines.len() {
        let rest: Vec<u8> = lines
            .iter()
            .enumerate()
            .filter(|(line, _)| *line != left_out)
            .flat_map(|(_, line)| line.to_vec())
            .collect();
        assert!(decode(&recompressed(&rest), &cluster()).is_err(), "without line {left_out}");
    }
    let mut changed = text.clone();
    let position = changed.iter().position(|byte| *byte == b'h').unwrap();
    changed[position] = b'i';
    assert!(decode(&recompressed(&changed), &cluster()).is_err());
}

#[test]
fn snapshot_of_another_cluster_is_refused() {
    let data = encode(&sample()).unwrap();
    let error = decode(&data, &ClusterId("other".into())).unwrap_err();
    assert!(error.to_string().contains("it belongs to cluster `c`, not to `other`"), "{error}");
}
