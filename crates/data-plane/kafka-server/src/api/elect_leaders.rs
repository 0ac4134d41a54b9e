//! ElectLeaders (43), versions 0 to 2: moves leadership back to preferred leaders. An unclean
//! election also elects out-of-sync leaders for partitions without a leader. If the request names
//! no partitions, the response lists the partitions that needed an election, according to this
//! broker's metadata.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use common::{CollectTree, Partition, PartitionId, Topic, TopicId, TopicName};
use http_api::elections::{self, PartitionRef};
use kafka_wire::messages::{
    ElectLeadersRequest, ElectLeadersResponse,
    elect_leaders::{PartitionResult, ReplicaElectionResult, TopicPartitions},
};
use metadata_client::api;
use metadata_core::outcome::Election;

use super::{prelude::*, shared::METADATA_WAIT};
use crate::{cost::repeats::merge_topics, errors};

/// `ElectionType` of unclean elections, which may lose records.
const UNCLEAN: i8 = 1;

/// First version with a top-level error code.
const ERROR_SINCE: i16 = 1;

/// Results by topic.
type ElectionResults = BTreeMap<String, Vec<PartitionResult>>;

impl Api for ElectLeadersRequest {
    const PERMISSION: Permission = Permission::new(Need::Cluster(Operation::Alter), "Alter on the cluster");
    const COST: Cost<Self> = Cost { merge_repeats, ..Cost::SMALL_ITEMS };
    const AUDIT: Audit = Audit::History;
    const SCHEDULE: Schedule = Schedule::AfterCatchUp;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: ElectLeadersRequest) -> ElectLeadersResponse {
    let unclean = request.election_type == UNCLEAN;
    let (error_code, results) = match request.topic_partitions {
        Some(topics) => elect_named(&context, topics, unclean).await,
        None => elect_all(&context, unclean).await,
    };
    let topics = results.into_iter();
    let replica_election_results =
        topics.map(|(topic, partition_result)| ReplicaElectionResult { topic, partition_result }).collect();
    let error_code = if context.version() >= ERROR_SINCE { error_code } else { ErrorCode::NONE };
    ElectLeadersResponse { error_code, replica_election_results, ..ElectLeadersResponse::default() }
}

async fn elect_named(
    context: &RequestContext,
    topics: Vec<TopicPartitions>,
    unclean: bool,
) -> (ErrorCode, ElectionResults) {
    let mut results = ElectionResults::new();
    let mut partitions = Vec::new();
    for topic in topics {
        for index in topic.partitions {
            match TopicName::new(&topic.topic).ok().filter(|name| exists(context, name, index)) {
                Some(topic_name) => {
                    partitions.push(PartitionRef { topic_name, partition: PartitionId(index) });
                }
                None => {
                    let code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
                    results.entry(topic.topic.clone()).or_default().push(result(index, code, None));
                }
            }
        }
    }
    // The controller would treat an empty list as all partitions.
    if partitions.is_empty() {
        return (ErrorCode::NONE, results);
    }
    let request = elections::ElectLeadersRequest { partitions: partitions.clone(), unclean };
    match context.call_controller(api::elect_leaders(&request)).await {
        Ok(elected) => {
            for election in elected.results {
                let code = error_code(election.result, unclean);
                let topic = election.topic_name.as_str().to_owned();
                results.entry(topic).or_default().push(result(election.partition.0, code, None));
            }
        }
        Err(error) => {
            let code = errors::from_call_error(&error);
            let message = error.to_string();
            for PartitionRef { topic_name, partition } in partitions {
                let failed = result(partition.0, code, Some(message.clone()));
                results.entry(topic_name.as_str().to_owned()).or_default().push(failed);
            }
        }
    }
    (ErrorCode::NONE, results)
}

/// Asks the controller to run all necessary elections. The results come from the updated metadata.
async fn elect_all(context: &RequestContext, unclean: bool) -> (ErrorCode, ElectionResults) {
    let image = &context.server.image;
    let has_expected_leader = |partition: &Partition| match unclean {
        true => partition.leader.is_some(),
        false => partition.leader == partition.replicas.first().copied(),
    };
    let needed: Vec<(TopicId, BTreeSet<PartitionId>)> = image.read(|state| {
        let needed = |topic: &Arc<Topic>| {
            let partitions = topic.partitions.iter().filter(|partition| !has_expected_leader(partition));
            (topic.topic_id, partitions.map(|partition| partition.id).collect_tree())
        };
        state
            .topics()
            .map(needed)
            .filter(|(_, partitions): &(_, BTreeSet<_>)| !partitions.is_empty())
            .collect()
    });
    let request = elections::ElectLeadersRequest { partitions: Vec::new(), unclean };
    let elected = match context.call_controller(api::elect_leaders(&request)).await {
        Ok(elected) => elected,
        Err(error) => return (errors::from_call_error(&error), ElectionResults::new()),
    };
    let known = image.wait_for(|state| (state.version() >= elected.metadata_version).then_some(()));
    if tokio::time::timeout(METADATA_WAIT, known).await.is_err() {
        return (ErrorCode::REQUEST_TIMED_OUT, ElectionResults::new());
    }
    let results = image.read(|state| {
        let topics = needed.iter().filter_map(|(id, partitions)| {
            let topic = state.topic_by_id(*id)?;
            let is_requested = |partition: &&Partition| partitions.contains(&partition.id);
            let results = topic.partitions.iter().filter(is_requested).map(|partition| {
                let election =
                    if has_expected_leader(partition) { Election::Elected } else { Election::NotAvailable };
                result(partition.id.0, error_code(election, unclean), None)
            });
            Some((topic.topic_name.as_str().to_owned(), results.collect()))
        });
        topics.collect_tree()
    });
    (ErrorCode::NONE, results)
}

fn exists(context: &RequestContext, topic: &TopicName, index: i32) -> bool {
    let index = usize::try_from(index).unwrap_or(usize::MAX);
    context
        .server
        .image
        .read(|state| state.topic(topic.as_str()).is_some_and(|it| index < it.partitions.len()))
}

fn error_code(election: Election, unclean: bool) -> ErrorCode {
    match election {
        Election::Elected => ErrorCode::NONE,
        Election::NotNeeded => ErrorCode::ELECTION_NOT_NEEDED,
        Election::NotAvailable if unclean => ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE,
        Election::NotAvailable => ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
    }
}

fn result(partition_id: i32, error_code: ErrorCode, message: Option<String>) -> PartitionResult {
    PartitionResult { partition_id, error_code, error_message: message }
}

fn authorize(request: ElectLeadersRequest, guard: &Guard<'_>) -> Verdict<ElectLeadersRequest> {
    if guard.cluster(Operation::Alter) {
        return allowed(request);
    }
    let failed = |partition_id: i32| PartitionResult {
        partition_id,
        error_code: ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        ..PartitionResult::default()
    };
    let topics = request.topic_partitions.unwrap_or_default().into_iter();
    let results = topics.map(|topic| ReplicaElectionResult {
        topic: topic.topic,
        partition_result: topic.partitions.into_iter().map(failed).collect(),
    });
    Verdict::Refused(ElectLeadersResponse {
        // Version 0 has only per-partition error codes.
        error_code: if guard.version() == 0 {
            ErrorCode::NONE
        } else {
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED
        },
        replica_election_results: results.collect(),
        ..ElectLeadersResponse::default()
    })
}

fn merge_repeats(request: &mut ElectLeadersRequest) {
    if let Some(topics) = &mut request.topic_partitions {
        merge_topics(topics, |it| it.topic.clone(), |it| &mut it.partitions);
    }
}
