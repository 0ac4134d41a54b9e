//! Encodes and validates the JSON records of a request before they are written.

use std::{collections::BTreeMap, sync::Arc};

use access::Operation;
use auth::Permissions;
use common::{Offset, Topic, schemas::SchemaFormat};
use http_api::{
    ErrorCode, Problem,
    records::{JsonBytes, NewRecord, RequestedFormat, SchemaChoice},
};
use record_batch::BatchBuilder;
use record_service::{RecordService, decoded_record::DecodedRecord, problems};
use registry::{RegistryCode, RegistryError, SUBJECT_BYTES_MAX, Subject};
use replica_manager::{DecompressionJob, InvalidRecord, PartitionError, SchemaCheck, ValidationAllowance};
use schema_formats::{Steps, json_tree_bytes};
use settings::topic_config::{SchemaValidation, ValidationMode};
use tokio::{sync::Semaphore, time::Instant};

use crate::{CachedSchema, SchemaCache, SchemaValidator, records::readers::sees_references};

/// The most schemas with which one request can encode records.
const SCHEMAS_MAX: usize = 32;

/// Records are validated in batches of about this size, in bytes.
const BATCH_BYTES: usize = 1 << 20;

/// The memory for encoding: for each byte of JSON, and at most.
const MEMORY_FACTOR: usize = 32;
const MEMORY_BYTES_MAX: usize = 48 << 20;

/// The defaults of a schema can make a record much larger than its JSON. The encoded records of a
/// request may have this many bytes: for each byte of JSON, for each record, and in addition.
const GROWTH_FACTOR: usize = 8;
const GROWTH_BYTES_PER_RECORD: usize = 1 << 10;
const GROWTH_BYTES: usize = 64 << 10;

/// The `keySchema` and `valueSchema` of records that have none.
type DefaultSchemas = [Option<Box<SchemaChoice>>; 2];

/// Encodes the records of one request. It uses the same version of a subject for all of them.
pub struct RecordEncoder<'a> {
    service: &'a RecordService,
    cache: &'a Arc<SchemaCache>,
    permissions: &'a Permissions,
    schemas: BTreeMap<SchemaChoice, Arc<ChosenSchema>>,
    /// Encoding and validation share it.
    allowance: ValidationAllowance,
}

struct ChosenSchema {
    schema: Arc<CachedSchema>,
    message: Option<String>,
}

/// A key or value that waits for its encoding.
struct PendingData {
    index: usize,
    is_key: bool,
    json: JsonBytes,
    schema: Arc<ChosenSchema>,
}

impl<'a> RecordEncoder<'a> {
    pub fn new(
        service: &'a RecordService,
        cache: &'a Arc<SchemaCache>,
        permissions: &'a Permissions,
    ) -> Self {
        Self {
            service,
            cache,
            permissions,
            schemas: BTreeMap::new(),
            allowance: ValidationAllowance::default(),
        }
    }

    /// Replaces each key and value that has a schema with its encoded form. Null stays null.
    ///
    /// # Errors
    /// Returns INVALID_RECORD for the first one that does not match its schema.
    pub async fn encode(
        &mut self,
        records: &mut [NewRecord],
        [default_key, default_value]: &DefaultSchemas,
    ) -> Result<(), Problem> {
        let mut pending = Vec::new();
        for (index, record) in records.iter_mut().enumerate() {
            let NewRecord { key, key_schema, value, value_schema, .. } = record;
            for (is_key, data, own, default) in
                [(true, key, key_schema, default_key), (false, value, value_schema, default_value)]
            {
                let Some(choice) = own.as_ref().or(default.as_ref()) else { continue };
                let schema = self.find(choice).await?;
                pending.extend(data.take().map(|json| PendingData { index, is_key, json, schema }));
            }
        }
        if pending.is_empty() {
            return Ok(());
        }
        let json_bytes: usize = pending.iter().map(|data| data.json.json_bytes()).sum();
        let used_up = || Problem::new(ErrorCode::NotReady, ValidationAllowance::USED_UP);
        let steps_max = self.allowance.offer().ok_or_else(used_up)?;
        let documents =
            pending.iter().filter(|it| it.schema.schema.details.schema.schema_type == SchemaFormat::Json);
        let tree_bytes = documents.map(|it| json_tree_bytes(it.json.as_json().as_bytes())).max().unwrap_or(0);
        let memory_bytes = (MEMORY_FACTOR * json_bytes + GROWTH_BYTES).min(MEMORY_BYTES_MAX) + tree_bytes;
        let own = Steps::for_payloads(json_bytes + 64 * pending.len());
        let mut steps = own.at_most(steps_max);
        let granted = steps.left();
        let partition = &Arc::new(Semaphore::new(1));
        let job = DecompressionJob::Append { memory_bytes, request_bytes: json_bytes, partition };
        let threads = self.service.partitions.services().decompression();
        let encoded = threads.run(job, move || (encode_all(pending, json_bytes, &mut steps), steps)).await;
        let ((encoded, steps), _) = encoded.map_err(|busy| problems::decompression_busy(&busy))?;
        self.allowance.charge(granted - steps.left());
        if steps.is_exhausted() && granted < own.left() {
            return Err(used_up());
        }
        for PendingData { index, is_key, json, .. } in encoded.map_err(|record| invalid_records(&[record]))? {
            if let Some(record) = records.get_mut(index) {
                *(if is_key { &mut record.key } else { &mut record.value }) = Some(json);
            }
        }
        Ok(())
    }

    /// Validates records before they reach a producer. The leader would refuse its whole batch,
    /// which can include the records of other requests.
    ///
    /// # Errors
    /// Returns INVALID_RECORD, or NOT_READY if the registry does not respond or the allowance is
    /// used up.
    pub async fn validate(&self, topic: &Topic, records: &[NewRecord]) -> Result<(), Problem> {
        let settings = SchemaValidation::new(&topic.configs);
        // The leader reports invalid records, and accepts them.
        if !settings.is_enabled() || settings.mode == ValidationMode::Report {
            return Ok(());
        }
        let validator = &SchemaValidator(Arc::clone(self.cache));
        let threads = (self.service.partitions.services().decompression(), &Arc::new(Semaphore::new(1)));
        let mut first = 0;
        while let Some(rest) = records.get(first..).filter(|rest| !rest.is_empty()) {
            let (batch, count) = build_batch(self.service, topic, rest)?;
            let check = SchemaCheck {
                validator,
                arrived: Instant::now(),
                request_bytes: batch.len(),
                allowance: &self.allowance,
            };
            match Box::pin(check.run(&topic.topic_name, settings, &batch.into(), threads)).await {
                Ok(_) => first += count,
                Err(PartitionError::InvalidRecords(mut invalid)) => {
                    invalid.iter_mut().for_each(|record| record.index += first);
                    return Err(invalid_records(&invalid).with("topicName", topic.topic_name.as_str()));
                }
                Err(error @ PartitionError::NothingAppended(_)) => {
                    return Err(Problem::new(ErrorCode::NotReady, error.to_string()));
                }
                Err(error) => return Err(Problem::new(ErrorCode::InvalidRecord, error.to_string())),
            }
        }
        Ok(())
    }

    async fn find(&mut self, choice: &SchemaChoice) -> Result<Arc<ChosenSchema>, Problem> {
        if let Some(known) = self.schemas.get(choice) {
            return Ok(Arc::clone(known));
        }
        let (subject, version, message) = match choice {
            SchemaChoice::Latest(subject) => (subject, None, None),
            SchemaChoice::Version { subject, version, message } => (subject, *version, message.clone()),
        };
        let invalid = |detail: String| Problem::new(ErrorCode::InvalidRequest, detail);
        if self.schemas.len() == SCHEMAS_MAX {
            return Err(invalid(format!("the request names more than {SCHEMAS_MAX} schemas; split it")));
        }
        if message.as_ref().is_some_and(|name| name.len() > SUBJECT_BYTES_MAX) {
            return Err(invalid(format!("`message` has more than {SUBJECT_BYTES_MAX} bytes")));
        }
        if let Some(number @ ..=0) = version {
            return Err(invalid(format!("`version` is {number}; use at least 1, or omit it for the latest")));
        }
        let from_registry = |error: RegistryError| match error.code {
            RegistryCode::UNAVAILABLE => Problem::new(ErrorCode::NotReady, error.message),
            _ => invalid(format!("the schema of a record cannot be used: {}", error.message)),
        };
        let subject: Subject = subject.parse().map_err(from_registry)?;
        self.permissions.require_subject(Operation::Read, &subject)?;
        let schema = Box::pin(self.cache.version(&subject, version)).await;
        let schema = schema.map_err(from_registry)?;
        // The errors of the encoder name the fields of referenced schemas.
        if !sees_references(self.permissions, &schema.details, &subject) {
            self.permissions.require_references(&schema.details)?;
        }
        let chosen = Arc::new(ChosenSchema { schema, message });
        self.schemas.insert(choice.clone(), Arc::clone(&chosen));
        Ok(chosen)
    }
}

/// Replaces the JSON of each key or value with its bytes in base64. Blocks.
fn encode_all(
    mut pending: Vec<PendingData>,
    json_bytes: usize,
    steps: &mut Steps,
) -> Result<Vec<PendingData>, InvalidRecord> {
    let bytes_max = GROWTH_FACTOR * json_bytes + GROWTH_BYTES_PER_RECORD * pending.len() + GROWTH_BYTES;
    let bytes_max = bytes_max.min(MEMORY_BYTES_MAX / 2);
    let mut total = 0;
    for (position, PendingData { index, is_key, json, schema }) in pending.iter_mut().enumerate() {
        let invalid = |reason: String| InvalidRecord {
            index: *index,
            reason: format!("{}: {reason:.500}", if *is_key { "key" } else { "value" }),
        };
        let ChosenSchema { schema, message } = &**schema;
        let parsed = schema.parsed().map_err(invalid)?;
        let bytes = match parsed.encode(schema.details.id, message.as_deref(), json.as_json(), steps) {
            Ok(bytes) => bytes,
            Err(_) if steps.is_exhausted() && position > 0 => {
                return Err(invalid("the records up to this one need too much work; send fewer".to_owned()));
            }
            Err(error) => return Err(invalid(error.to_string())),
        };
        total += bytes.len();
        if total > bytes_max {
            return Err(invalid(format!("the encoded records exceed {bytes_max} bytes; omit fewer fields")));
        }
        let encoded = JsonBytes::encode(Some(&bytes), RequestedFormat::Base64);
        (*json, _) = encoded.ok_or_else(|| invalid("it cannot be converted to base64".to_owned()))?;
    }
    Ok(pending)
}

/// Returns a batch with the first records, and their number.
fn build_batch(
    service: &RecordService,
    topic: &Topic,
    records: &[NewRecord],
) -> Result<(Vec<u8>, usize), Problem> {
    let mut batch = BatchBuilder::default();
    let mut bytes = 0;
    let mut count = 0;
    for record in records {
        // A record with invalid base64 gets its own problem when it is written.
        match DecodedRecord::new(record, topic, service.wall_clock()) {
            Ok(decoded) => {
                let headers = decoded.headers();
                let record = kafka_client::NewRecord { timestamp_ms: 0, ..decoded.with_headers(&headers) };
                bytes += kafka_client::producer::estimate_size(&record);
                batch.push(&record)
            }
            Err(_) => batch.record(0, None, None),
        };
        count += 1;
        if bytes >= BATCH_BYTES {
            break;
        }
    }
    let batch = batch.build(Offset(0));
    Ok((batch.map_err(|error| Problem::new(ErrorCode::RecordTooLarge, error.to_string()))?, count))
}

fn invalid_records(records: &[InvalidRecord]) -> Problem {
    let listed = records.iter().map(|it| serde_json::json!({"index": it.index, "reason": it.reason}));
    Problem::new(ErrorCode::InvalidRecord, InvalidRecord::summary(records))
        .with("invalidRecords", listed.collect::<serde_json::Value>())
}
