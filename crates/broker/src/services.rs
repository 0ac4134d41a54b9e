//! Starts the services between the partitions and the two front ends.

use std::sync::Arc;

use coordinator_runtime::{
    CoordinatorMemory, CoordinatorTopic, Groups, MarkerSender, TransactionVerifier, Transactions,
};
use kafka_client::ConnectionOptions;
use kafka_server::Services;
use metadata_cache::{
    controller_handle::ControllerHandle, image::SharedImage, inherited_denials::InheritedDenials,
    producer_ids::ProducerIds,
};
use metadata_client::{HttpClient, MetadataClient};
use queues::{JobOwnerRules, JobQueues, QueueService};
use record_service::{Peers, RecordService};
use replica_manager::Partitions;
use runtime::{StartError, Tasks, budget::Budget};
use schemas::{ClusterSource, SchemaCache, SchemaService, SchemaStore};
use shares::{DeadLetterTopics, OwnerRules, ShareGroupStates, ShareManager, ShareServices, ShareStateClient};

use crate::{client_rules, settings::Settings};

/// Starts groups, transactions and share groups.
pub(crate) fn start_services(
    settings: &Settings,
    tasks: &Tasks,
    image: &SharedImage,
    partitions: Partitions,
    link: &ControllerHandle,
    metadata: MetadataClient,
) -> Result<Services, StartError> {
    let broker_id = settings.broker_id;
    let config = || partitions.services().config().clone();
    let topic = |options| {
        CoordinatorTopic::new(broker_id, options, Arc::clone(image), link.clone(), metadata.clone())
    };
    let connection = |purpose: &str| ConnectionOptions {
        client_id: format!("dmq-broker-{broker_id}-{purpose}"),
        failures: Some(partitions.services().failure_detector()),
        ..ConnectionOptions::default()
    };
    let authorizer = Arc::new(client_rules::new_authorizer(&settings.security, image, &partitions)?);
    let quotas = client_rules::start_quotas(&settings.security, image, tasks);
    let responses = Budget::new("kafka_responses", settings.kafka().limits.sending_bytes_max);

    let offsets = topic(settings.offsets_topic());
    let groups = Groups::start(tasks, config(), image, &partitions, offsets, CoordinatorMemory::default());

    let producer_ids = ProducerIds::new(broker_id, link.clone(), metadata.clone());
    let log = topic(settings.transactions_topic());
    let transactions = Transactions::start(tasks, config(), image, &partitions, log.clone());
    MarkerSender::start(
        tasks,
        transactions.clone(),
        Arc::clone(image),
        producer_ids.clone(),
        link.clone(),
        connection("transactions"),
    );
    let verifier = TransactionVerifier::start(tasks, log, Arc::clone(image), connection("transactions"));

    let states =
        ShareGroupStates::start(tasks, config(), image, &partitions, topic(settings.share_states_topic()));
    let client = ShareStateClient::new(broker_id, states.clone(), Arc::clone(image), connection("share"));
    let denials = inherited_denials(image, link, &metadata);
    let dead_letters = DeadLetterTopics::new(
        config(),
        Arc::clone(image),
        metadata.clone(),
        link.controller_proof(),
        settings.brokers,
        denials,
    );
    let owners = OwnerRules::new(Arc::clone(&authorizer), Arc::clone(&quotas));
    let shares = ShareServices::new(image, &partitions, client, dead_letters, owners, tasks.running_clock());
    let shares = Arc::new(ShareManager::new(tasks, shares, groups.clone(), states, responses.clone()));

    Ok(Services {
        link: link.clone(),
        metadata,
        partitions,
        producer_ids,
        groups,
        transactions,
        verifier,
        shares,
        authorizer,
        quotas,
        activity: Arc::default(),
        responses,
        long_work: Arc::default(),
    })
}

/// Starts job queues and delay topics.
pub(crate) fn start_jobs(
    settings: &Settings,
    tasks: &Tasks,
    image: &SharedImage,
    services: &Services,
    records: Arc<RecordService>,
) -> Arc<QueueService> {
    let Services { link, metadata, partitions, authorizer, quotas, .. } = services.clone();
    let denials = inherited_denials(image, &link, &metadata);
    let topic =
        CoordinatorTopic::new(settings.broker_id, settings.jobs_topic(), Arc::clone(image), link, metadata);
    let rules = Arc::new(JobOwnerRules { authorizer, quotas: Arc::clone(&quotas) });
    let queues =
        JobQueues::start(tasks, partitions.services().config().clone(), image, &partitions, topic, rules);
    QueueService::start(tasks, queues, records, quotas, denials)
}

/// Starts the schema registry.
pub(crate) fn start_schemas(
    settings: &Settings,
    tasks: &Tasks,
    image: &SharedImage,
    partitions: &Partitions,
    link: &ControllerHandle,
    metadata: &MetadataClient,
) -> Arc<SchemaService> {
    let options = settings.schemas_topic();
    let link = link.clone();
    let metadata = metadata.clone();
    let topic = CoordinatorTopic::new(settings.broker_id, options, Arc::clone(image), link, metadata);
    SchemaService::start(SchemaStore::start(tasks, image, partitions, topic))
}

/// Creates the cache that serves reads by id, validation and decoding.
pub(crate) fn start_schema_cache(
    settings: &Settings,
    tasks: &Tasks,
    image: &SharedImage,
    partitions: &Partitions,
    http: &HttpClient,
    schemas: &Arc<SchemaService>,
) -> Arc<SchemaCache> {
    let broker_id = settings.broker_id;
    let local = Arc::clone(schemas);
    SchemaCache::new(
        Arc::new(ClusterSource { broker_id, local, peers: Peers::new(broker_id, image, partitions, http) }),
        tasks,
    )
}

fn inherited_denials(
    image: &SharedImage,
    link: &ControllerHandle,
    metadata: &MetadataClient,
) -> InheritedDenials {
    InheritedDenials { image: Arc::clone(image), metadata: metadata.clone(), proof: link.controller_proof() }
}
