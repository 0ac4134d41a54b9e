//! [`SchemaValidator`]: checks the records of producers against the registry.

use std::{sync::Arc, time::Duration};

use common::{
    TopicName,
    schemas::{SchemaFormat, SchemaKey},
};
use futures_util::{FutureExt as _, future::BoxFuture};
use record_batch::{BatchError, Compression, Record, RecordStream};
use registry::{ContextName, Subject};
use replica_manager::{
    BatchValidation, INVALID_RECORDS_MAX, InvalidRecord, RecordValidator, ValidationEffort, ValidationVerdict,
};
use schema_formats::{Framed, Steps, json_tree_bytes, json_tree_bytes_max};
use settings::topic_config::{SchemaValidation, SubjectNameStrategy, ValidationMode};
use tokio::time::Instant;

use super::{
    RecordSide,
    schema_set::{NoSchema, SchemaSet},
    shorten,
};
use crate::{CachedSchema, SchemaCache};

/// How long a batch waits for the owner in mode `report`, which accepts it in any case.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The decompressed bytes that cost as much as one step.
const READ_BYTES_PER_STEP: usize = 64;

/// Validates records with the schemas in a cache.
#[derive(Debug)]
pub struct SchemaValidator(pub Arc<SchemaCache>);

impl RecordValidator for SchemaValidator {
    fn begin(&self, topic: &TopicName, settings: SchemaValidation) -> Box<dyn BatchValidation> {
        let sides = [
            (RecordSide::Key, settings.checks_keys, settings.key_strategy),
            (RecordSide::Value, settings.checks_values, settings.value_strategy),
        ];
        let sides = sides.into_iter().filter(|(_, is_checked, _)| *is_checked);
        let sides =
            sides.map(|(side, _, strategy)| SideCheck::new(&self.0, topic, side, strategy, settings.mode));
        Box::new(BatchCheck {
            cache: Arc::clone(&self.0),
            mode: settings.mode,
            sides: sides.collect(),
            passed_records: 0,
            payload_steps: 0,
            used_steps: 0,
        })
    }
}

struct BatchCheck {
    cache: Arc<SchemaCache>,
    mode: ValidationMode,
    sides: Vec<SideCheck>,
    /// The first records, which the next check of the batch skips.
    passed_records: usize,
    /// The steps that all checks have taken from the budget of the batch.
    payload_steps: u64,
    used_steps: u64,
}

/// The reason why a key or value has not passed.
enum Fault {
    Invalid(String),
    NotLoaded,
    NeedsThread,
    NeedsMemory,
}

impl BatchCheck {
    /// `is_reduced` says that the request has left fewer `steps` than the batch may have.
    fn check_records(
        &mut self,
        records: &mut RecordStream<'_>,
        effort: ValidationEffort,
        steps: &mut Steps,
        is_reduced: bool,
    ) -> Result<ValidationVerdict, BatchError> {
        let is_quick = effort == ValidationEffort::Quick;
        let mut invalid = Vec::new();
        let mut index = 0;
        let mut has_skipped = false;
        let codec = records.header().attributes.compression()?;
        while let Some(record) = records.next() {
            let record = record?;
            self.used_steps += 1;
            if index < self.passed_records {
                index += 1;
                continue;
            }
            for side in &mut self.sides {
                // After a missing schema, the payloads are left to the next check.
                let reason = match side.check(&record, effort, (!has_skipped).then_some(&mut *steps)) {
                    Ok(()) => continue,
                    Err(Fault::NotLoaded) => {
                        has_skipped = true;
                        continue;
                    }
                    Err(Fault::NeedsThread) => return Ok(ValidationVerdict::NeedsThread),
                    Err(Fault::NeedsMemory) => {
                        return Ok(ValidationVerdict::NeedsMemory(json_tree_bytes_max()));
                    }
                    Err(Fault::Invalid(reason)) if !steps.is_exhausted() => reason,
                    Err(Fault::Invalid(_)) if is_quick => return Ok(ValidationVerdict::NeedsThread),
                    Err(Fault::Invalid(_)) if is_reduced => return Ok(ValidationVerdict::NeedsSteps),
                    Err(Fault::Invalid(reason)) if index == 0 => reason,
                    // This becomes MESSAGE_TOO_LARGE, after which Java's producer splits the batch.
                    Err(Fault::Invalid(_)) if codec != Compression::None && invalid.is_empty() => {
                        let limit = records.decompressed_bytes();
                        return Err(BatchError::DecompressedTooLarge { codec, limit });
                    }
                    Err(Fault::Invalid(_)) => {
                        "the records up to this one need too much work; send smaller batches".to_owned()
                    }
                };
                invalid.push(InvalidRecord {
                    index,
                    reason: shorten(format!("{}: {reason}", side.side.name())),
                });
                break;
            }
            if invalid.len() == INVALID_RECORDS_MAX || (!invalid.is_empty() && steps.is_exhausted()) {
                break;
            }
            index += 1;
            if invalid.is_empty() && !has_skipped {
                self.passed_records = index;
            }
        }
        // A record stays unchecked only if another one has already failed the batch.
        let has_missing = self.sides.iter_mut().flat_map(SideCheck::sets).any(|set| set.has_missing());
        if has_missing || (has_skipped && invalid.is_empty()) {
            return Ok(ValidationVerdict::NeedsSchemas);
        }
        Ok(ValidationVerdict::Checked(invalid))
    }
}

impl BatchValidation for BatchCheck {
    fn check(
        &mut self,
        mut records: RecordStream<'_>,
        effort: ValidationEffort,
    ) -> Result<ValidationVerdict, BatchError> {
        let (own, steps_max) = match effort {
            ValidationEffort::Quick => (Steps::for_payloads(0), u64::MAX),
            ValidationEffort::Full { bytes, steps_max, .. } => (Steps::for_batch(bytes), steps_max),
        };
        let mut steps = own.at_most(own.left().min(steps_max).saturating_sub(self.payload_steps));
        let granted = steps.left();
        let verdict = self.check_records(&mut records, effort, &mut steps, steps_max < own.left());
        self.payload_steps += granted - steps.left();
        self.used_steps +=
            granted - steps.left() + (records.decompressed_bytes() / READ_BYTES_PER_STEP) as u64;
        verdict
    }

    fn take_used_steps(&mut self) -> u64 {
        std::mem::take(&mut self.used_steps)
    }

    fn load(&mut self, mut deadline: Instant) -> BoxFuture<'_, Result<(), String>> {
        if self.mode == ValidationMode::Report {
            deadline = deadline.min(self.cache.optional_deadline(REPORT_TIMEOUT));
        }
        let sets: Vec<_> = self.sides.iter_mut().flat_map(SideCheck::sets).collect();
        async move {
            for set in sets {
                set.load(deadline).await?;
            }
            Ok(())
        }
        .boxed()
    }

    fn is_suspended(&self) -> BoxFuture<'_, bool> {
        self.cache.is_mirrored().boxed()
    }
}

/// The check of the keys or of the values.
struct SideCheck {
    side: RecordSide,
    checks_payload: bool,
    /// The subject of `TopicNameStrategy`. With other strategies, it only selects the context.
    topic_subject: Option<Subject>,
    /// If the subject depends on the record's name: its prefix, and the schemas with the names.
    named: Option<(String, SchemaSet)>,
    /// The schemas that their expected subject has.
    registered: SchemaSet,
}

impl SideCheck {
    fn new(
        cache: &Arc<SchemaCache>,
        topic: &TopicName,
        side: RecordSide,
        strategy: SubjectNameStrategy,
        mode: ValidationMode,
    ) -> Self {
        let checks_payload = mode != ValidationMode::Id;
        let prefix = match strategy {
            SubjectNameStrategy::Topic => None,
            SubjectNameStrategy::Record => Some(String::new()),
            SubjectNameStrategy::TopicRecord => Some(format!("{topic}-")),
        };
        // Consumers find the subject in any context. The default context takes precedence, or the
        // writers of any other context could avoid the rules of the topic's subject.
        let in_subject = |schema: &CachedSchema, subject: &Subject| {
            schema.versions_named(subject.name()).find(|(_, it)| !it.is_shadowed).map(|(index, _)| index)
        };
        Self {
            side,
            checks_payload,
            topic_subject: side.subject_of(topic.as_str()),
            registered: SchemaSet::new(cache, checks_payload || prefix.is_some(), Box::new(in_subject)),
            named: prefix.map(|prefix| (prefix, SchemaSet::new(cache, true, Box::new(|_, _| Some(0))))),
        }
    }

    fn sets(&mut self) -> impl Iterator<Item = &mut SchemaSet> {
        self.named.iter_mut().map(|(_, set)| set).chain([&mut self.registered])
    }

    /// Without `steps`, the payload is not checked.
    #[inline]
    fn check(
        &mut self,
        record: &Record<'_>,
        effort: ValidationEffort,
        steps: Option<&mut Steps>,
    ) -> Result<(), Fault> {
        let Some(framed) = self.side.framed(record) else { return Ok(()) };
        let framed = framed.map_err(invalid)?;
        let topic_subject = self.topic_subject.as_ref().ok_or_else(|| invalid("the topic has no subject"))?;
        let record_subject = match &mut self.named {
            Some((prefix, schemas)) => Some(record_subject(schemas, prefix, &framed, topic_subject)?),
            None => None,
        };
        let subject = record_subject.as_ref().unwrap_or(topic_subject);
        let found = self.registered.get(framed.schema, subject);
        let (schema, _) = found.map_err(|reason| match (reason, &self.named) {
            // The producer can send any id, and may lack the permission to read this name.
            (NoSchema::NoVersion, Some((prefix, _))) => invalid(format_args!(
                "schema {} is not a version of subject `{prefix}NAME`, where NAME is the full name of its \
                 record; register it there",
                framed.schema
            )),
            _ => no_schema(reason, framed.schema, subject),
        })?;
        let format = schema.details.schema.schema_type;
        let steps = steps.filter(|_| self.checks_payload);
        // Validation builds a tree of the document.
        if format == SchemaFormat::Json && steps.is_some() {
            let ValidationEffort::Full { tree_bytes, .. } = effort else { return Err(Fault::NeedsThread) };
            if json_tree_bytes(framed.payload()) > tree_bytes {
                return Err(Fault::NeedsMemory);
            }
        }
        match (format, steps) {
            (_, Some(steps)) => schema.parsed().map_err(invalid)?.validate(&framed, steps).map_err(invalid),
            // An imported schema that cannot be parsed still has a valid id.
            (SchemaFormat::Protobuf, None) => {
                schema.parsed().map_or(Ok(()), |schema| schema.validate_framing(&framed)).map_err(invalid)
            }
            (SchemaFormat::Avro | SchemaFormat::Json, None) => Ok(()),
        }
    }
}

/// Returns the subject that consists of `prefix` and the name of the record's type.
fn record_subject(
    schemas: &mut SchemaSet,
    prefix: &str,
    framed: &Framed<'_>,
    hint: &Subject,
) -> Result<Subject, Fault> {
    let key = framed.schema;
    let (schema, _) = schemas.get(key, hint).map_err(|reason| no_schema(reason, key, hint))?;
    let schema = schema.parsed().map_err(invalid)?;
    schema.validate_framing(framed).map_err(invalid)?;
    let name = schema.record_name(framed).ok_or_else(|| {
        invalid(format_args!(
            "schema {key} has no record name, which the topic's subject name strategy needs"
        ))
    })?;
    Subject::new(ContextName::DEFAULT, &format!("{prefix}{name}")).map_err(|error| invalid(error.message))
}

#[cold]
fn invalid(reason: impl ToString) -> Fault {
    Fault::Invalid(reason.to_string())
}

#[cold]
fn no_schema(reason: NoSchema, key: SchemaKey, subject: &Subject) -> Fault {
    match reason {
        NoSchema::Unknown => invalid(format_args!(
            "the registry has no schema {key}; check that the producer uses the registry of this cluster"
        )),
        NoSchema::NoVersion => {
            invalid(format_args!("schema {key} is not a version of subject `{subject}`; register it there"))
        }
        NoSchema::TooMany => invalid("the batch uses too many schemas; send smaller batches"),
        NoSchema::NotLoaded => Fault::NotLoaded,
    }
}
