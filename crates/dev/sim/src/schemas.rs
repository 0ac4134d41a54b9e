//! Clients of the schema registry. An acknowledged id never changes its meaning, a schema has one
//! id, and no broker reports a registered id as missing or rejects its records.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use common::{PartitionId, SchemaId, schemas::SchemaKey};
use http_api::{
    CreateTopicRequest,
    schemas::{RegistryQuery, paths},
};
use kafka_client::{ErrorCode, NewRecord, ProduceError};
use metadata_client::{RegistryCallError, RegistryClient};
use registry::{RegisteredSchema, SchemaDetails, SchemaRequest, Subject};
use runtime::clock::timestamp_ms;
use tokio::{join, time::timeout};

use crate::{
    cluster::url,
    effects::Effect,
    features::Feature,
    records::{REPLICAS, create},
    topic_client::{ATTEMPT, Attempt, TopicClient},
};

/// The topic that validates its records.
const TOPIC: &str = "payments";

/// The longest pause between two rounds.
const PAUSE_MS: u64 = 1_500;

/// Registers, uses and deletes schemas until the repair, and then checks all ids.
pub(crate) async fn run(client: &TopicClient) -> Result<(), String> {
    let request = CreateTopicRequest {
        topic_name: TOPIC.to_owned(),
        num_partitions: Some(1),
        replication_factor: Some(REPLICAS.into()),
        configs: [("confluent.value.schema.validation".to_owned(), "true".to_owned())].into(),
        ..CreateTopicRequest::default()
    };
    create(&client.metadata, &request).await;
    let mut ledger = Ledger::default();
    for round in 0.. {
        register_and_use(client, &mut ledger, &format!("kept {round}")).await?;
        // The highest id is then often a deleted one when the owner fails.
        if fastrand::u8(0..4) > 0 {
            register_and_delete(client, &mut ledger, &format!("deleted {round}")).await?;
        }
        if !client.pause_during_faults(PAUSE_MS).await {
            break;
        }
    }
    check_at_end(client, &mut ledger).await
}

/// Registers a schema through two brokers at once, and uses its id and an older one.
async fn register_and_use(client: &TopicClient, ledger: &mut Ledger, doc: &str) -> Result<(), String> {
    let attempt = || timeout(ATTEMPT, Box::pin(register(client, format!("{TOPIC}-value"), doc)));
    let (first, second) = join!(attempt(), attempt());
    let ids: BTreeSet<SchemaId> = [first, second].into_iter().flatten().flatten().collect();
    for id in &ids {
        ledger.keep(*id, doc)?;
    }
    for id in ids.into_iter().chain(fastrand::choice(ledger.kept.values().copied())) {
        let (read, written) = join!(timeout(ATTEMPT, read(client, id)), timeout(ATTEMPT, write(client, id)));
        if let Ok(Ok(schema)) = read {
            ledger.check_read(id, schema)?;
        }
        match written {
            Ok(Ok(true)) => Effect::RecordsValidated.count(1),
            Ok(Ok(false)) => return Err(format!("validation has rejected schema {id}, which is registered")),
            _ => {}
        }
    }
    Ok(())
}

async fn register_and_delete(client: &TopicClient, ledger: &mut Ledger, doc: &str) -> Result<(), String> {
    let Ok(Ok(id)) = timeout(ATTEMPT, Box::pin(register(client, doc.to_owned(), doc))).await else {
        return Ok(());
    };
    ledger.acknowledge(id, doc)?;
    let delete = async {
        let subject: Subject = doc.parse()?;
        registry(client).delete_subject(&subject, false).await?;
        Attempt::Ok(registry(client).delete_subject(&subject, true).await?)
    };
    if let Ok(Ok(_)) = timeout(ATTEMPT, delete).await {
        ledger.deleted.insert(id);
        Effect::SchemasDeleted.count(1);
    }
    Ok(())
}

async fn check_at_end(client: &TopicClient, ledger: &mut Ledger) -> Result<(), String> {
    for doc in ledger.kept.keys().cloned().chain(["last".to_owned()]).collect::<Vec<_>>() {
        let attempt = async || register(client, format!("{TOPIC}-value"), &doc).await;
        let id = client.retry("register a schema", attempt).await;
        ledger.keep(id, &doc)?;
        ledger.check_read(id, client.retry("read a schema", async || read(client, id).await).await)?;
    }
    // A restoration imports the schemas of its backup again.
    for &id in ledger.deleted.iter().filter(|_| !client.plan.has(Feature::Backups)) {
        let path = paths::details(SchemaKey::Id(id));
        let attempt = async || found(registry(client).get::<SchemaDetails>(&path).await);
        if client.retry("read a deleted schema", attempt).await.is_some() {
            return Err(format!("schema {id} has returned after its permanent deletion"));
        }
    }
    if client.retry("write a record", async || write(client, SchemaId(i32::MAX)).await).await {
        return Err("validation has accepted an id that was never registered".to_owned());
    }
    Ok(())
}

/// Returns a client for one attempt at a random broker.
fn registry(client: &TopicClient) -> RegistryClient {
    let broker = url(fastrand::u16(client.plan.broker_ids()));
    RegistryClient::new(client.metadata.http().clone(), [broker]).with_retry_time(Duration::ZERO)
}

/// Returns a schema whose records are empty. All of them are compatible.
fn text(doc: &str) -> String {
    format!(r#"{{"type":"record","name":"Payment","doc":"{doc}","fields":[]}}"#)
}

async fn register(client: &TopicClient, subject: String, doc: &str) -> Attempt<SchemaId> {
    let request = SchemaRequest { schema: text(doc), ..SchemaRequest::default() };
    Ok(registry(client).register(&subject.parse()?, &request).await?.id)
}

async fn read(client: &TopicClient, id: SchemaId) -> Attempt<Option<RegisteredSchema>> {
    found(registry(client).schema(SchemaKey::Id(id), &RegistryQuery::default()).await)
}

fn found<T>(result: Result<T, RegistryCallError>) -> Attempt<Option<T>> {
    match result {
        Err(error) if error.is_not_found() => Ok(None),
        result => Ok(Some(result?)),
    }
}

/// Writes a record with this id. Returns `false` if validation rejects it.
async fn write(client: &TopicClient, id: SchemaId) -> Attempt<bool> {
    let value = [[0].as_slice(), &id.0.to_be_bytes()].concat();
    let record = NewRecord { timestamp_ms: timestamp_ms(), key: None, value: Some(&value), headers: &[] };
    match client.producer.send(TOPIC, Some(PartitionId(0)), &record).await?.acked().await {
        Ok(_) => Ok(true),
        Err(ProduceError::Refused { code: ErrorCode::INVALID_RECORD, .. }) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// The acknowledged registrations and deletions. A schema is known by its `doc`.
#[derive(Debug, Default)]
struct Ledger {
    meanings: BTreeMap<SchemaId, String>,
    /// The schemas that are never deleted.
    kept: BTreeMap<String, SchemaId>,
    deleted: BTreeSet<SchemaId>,
}

impl Ledger {
    fn acknowledge(&mut self, id: SchemaId, doc: &str) -> Result<(), String> {
        match self.meanings.insert(id, doc.to_owned()) {
            Some(known) if known != doc => {
                return Err(format!("id {id} of `{known}` was assigned to `{doc}`"));
            }
            Some(_) => {}
            None => Effect::SchemasRegistered.count(1),
        }
        Ok(())
    }

    fn keep(&mut self, id: SchemaId, doc: &str) -> Result<(), String> {
        self.acknowledge(id, doc)?;
        match self.kept.insert(doc.to_owned(), id) {
            Some(known) if known != id => Err(format!("schema `{doc}` has the ids {known} and {id}")),
            _ => Ok(()),
        }
    }

    fn check_read(&self, id: SchemaId, found: Option<RegisteredSchema>) -> Result<(), String> {
        let found = found.ok_or_else(|| format!("schema {id} is registered, but was not found"))?.schema;
        match self.meanings.get(&id) {
            Some(doc) if found == text(doc) => Ok(()),
            doc => Err(format!("id {id} of {doc:?} now has the schema {found}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reused_duplicate_changed_and_missing_ids_are_found() {
        let mut ledger = Ledger::default();
        let schema = |doc| Some(RegisteredSchema { schema: text(doc), ..RegisteredSchema::default() });
        ledger.keep(SchemaId(1), "a").unwrap();
        ledger.keep(SchemaId(1), "a").unwrap();
        ledger.check_read(SchemaId(1), schema("a")).unwrap();
        assert!(ledger.check_read(SchemaId(1), schema("b")).unwrap_err().contains("now has"));
        assert!(ledger.check_read(SchemaId(1), None).unwrap_err().contains("not found"));
        assert!(ledger.keep(SchemaId(2), "a").unwrap_err().contains("has the ids"));
        assert!(ledger.acknowledge(SchemaId(1), "b").unwrap_err().contains("was assigned"));
    }
}
