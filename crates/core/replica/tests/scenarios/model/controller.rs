//! The controller: the real `metadata-core`, which elects leaders and changes ISRs.

use std::collections::BTreeMap;

use common::{
    BrokerEpoch, BrokerId, BrokerStatus, ClusterId, Demotion, DemotionCause, IncarnationId, MetadataVersion,
    Partition, PartitionId, TopicId, TopicName,
};
use metadata_core::{
    Command, CommandOutcome, Proposal, Rejection, State,
    command::{IsrChange, IsrMember},
};
use replica::{IsrProposal, IsrResult, PartitionMetadata};
use uuid::Uuid;

pub(crate) const BROKERS: [BrokerId; 3] = [BrokerId(0), BrokerId(1), BrokerId(2)];

pub(crate) struct Controller {
    state: State,
    index: u64,
    incarnations: u128,
}

impl Controller {
    /// Creates a controller with three brokers and one partition that has replicas on all of them.
    pub(crate) fn new(min_insync_replicas: usize) -> Self {
        let state = State::new(ClusterId("model".to_owned()));
        let mut controller = Self { state, index: 0, incarnations: 0 };
        for id in BROKERS {
            controller.register(id);
        }
        let command = Command::CreateTopic {
            topic_name: topic_name(),
            topic_id: topic_id(),
            num_partitions: -1,
            replication_factor: -1,
            configs: BTreeMap::from([("min.insync.replicas".to_owned(), min_insync_replicas.to_string())]),
            assignments: Some(vec![BROKERS.to_vec()]),
            placement_seed: 0,
            internal: false,
        };
        controller.apply(command, None).unwrap();
        controller
    }

    pub(crate) fn partition(&self) -> &Partition {
        &self.state.topic("t").unwrap().partitions[0]
    }

    pub(crate) fn metadata(&self) -> PartitionMetadata {
        let online = self.state.brokers().filter(|broker| broker.status == BrokerStatus::Online);
        PartitionMetadata {
            partition: self.partition().clone(),
            online: online.map(|broker| (broker.broker_id, broker.broker_epoch)).collect(),
            demoted: self.state.brokers().filter_map(|it| Some((it.broker_id, it.impairment()?))).collect(),
        }
    }

    /// Registers a new process of a broker.
    pub(crate) fn register(&mut self, broker_id: BrokerId) -> BrokerEpoch {
        self.incarnations += 1;
        let command = Command::RegisterBroker {
            broker_id,
            incarnation_id: IncarnationId(Uuid::from_u128(self.incarnations)),
            host: "localhost".to_owned(),
            port: 8081,
            kafka_port: None,
            listeners: Vec::new(),
            rack: None,
            remote_storage: false,
            capacity: None,
            public_key: None,
            directory_id: None,
            directory_stamps: Vec::new(),
            previous_is_gone: true,
        };
        match self.apply(command, None) {
            Ok(CommandOutcome::Broker { broker }) => broker.broker_epoch,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn fence(&mut self, id: BrokerId) {
        let brokers = vec![(id, self.broker_epoch_of(id))];
        self.apply(Command::FenceBrokers { brokers }, None).unwrap();
    }

    pub(crate) fn unfence(&mut self, broker_id: BrokerId) {
        let broker_epoch = self.broker_epoch_of(broker_id);
        self.apply(Command::UnfenceBroker { broker_id, broker_epoch }, None).unwrap();
    }

    pub(crate) fn drain(&mut self, broker_id: BrokerId) {
        let broker_epoch = self.broker_epoch_of(broker_id);
        self.apply(Command::DrainBroker { broker_id, broker_epoch }, None).unwrap();
    }

    pub(crate) fn demote(&mut self, broker_id: BrokerId, cause: Option<DemotionCause>) {
        let broker_epoch = self.broker_epoch_of(broker_id);
        let demotion = cause.map(|cause| Demotion {
            cause,
            evidence: String::new(),
            probation_ms: 0,
            report_only: false,
        });
        self.apply(Command::SetDemotion { broker_id, broker_epoch, demotion }, None).unwrap();
    }

    pub(crate) fn elect_preferred(&mut self) {
        self.apply(Command::ElectPreferredLeaders { partitions: Vec::new() }, None).unwrap();
    }

    /// Handles the ISR proposal of a leader. `key` is the idempotency key; all attempts have the
    /// same one. Returns `None` if the registration of the broker is outdated.
    pub(crate) fn alter_isr(
        &mut self,
        broker: (BrokerId, BrokerEpoch),
        key: u128,
        proposal: &IsrProposal,
    ) -> Option<IsrResult> {
        let member = |member: &replica::IsrMember| IsrMember {
            broker_id: member.broker_id,
            broker_epoch: member.broker_epoch,
        };
        let change = IsrChange {
            topic_name: topic_name(),
            topic_id: topic_id(),
            partition: PartitionId(0),
            leader_epoch: proposal.leader_epoch,
            partition_epoch: proposal.partition_epoch,
            new_isr: proposal.new_isr.iter().map(member).collect(),
            commit_point: proposal.commit_point,
        };
        let command =
            Command::AlterIsr { broker_id: broker.0, broker_epoch: broker.1, changes: vec![change] };
        match self.apply(command, Some(key)) {
            Ok(CommandOutcome::IsrChanges { results }) => {
                Some(match results.into_iter().next().unwrap().result {
                    Ok(partition) => IsrResult::Committed(partition),
                    Err(Rejection::FencedLeaderEpoch { .. } | Rejection::InvalidUpdateVersion { .. }) => {
                        IsrResult::Outdated
                    }
                    Err(_) => IsrResult::Rejected,
                })
            }
            Ok(other) => panic!("{other:?}"),
            Err(_) => None,
        }
    }

    fn broker_epoch_of(&self, id: BrokerId) -> BrokerEpoch {
        self.state.broker(id).unwrap().broker_epoch
    }

    fn apply(&mut self, command: Command, key: Option<u128>) -> Result<CommandOutcome, Rejection> {
        self.index += 1;
        let request_id = key.map(Uuid::from_u128);
        let proposal = Proposal {
            time_ms: 0,
            author: "model".to_owned(),
            principal: None,
            sender: None,
            request_id,
            command,
        };
        self.state.apply(MetadataVersion(self.index), &proposal).result
    }
}

fn topic_name() -> TopicName {
    TopicName::new("t").unwrap()
}

fn topic_id() -> TopicId {
    TopicId(Uuid::from_u128(7))
}
