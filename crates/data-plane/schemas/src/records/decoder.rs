//! [`SchemaDecoder`]: converts stored keys and values to JSON, for `format=decoded`.

use std::{sync::Arc, time::Duration};

use common::schemas::{SchemaFormat, SchemaKey};
use futures_util::{FutureExt as _, future::BoxFuture};
use http_api::records::{JsonBytes, RecordSchema};
use record_batch::{Record, buffer_bytes_max};
use record_service::decoding::{DecodedData, RecordDecoder};
use registry::{SchemaDetails, Subject};
use schema_formats::{Framed, Steps, json_tree_bytes};
use tokio::time::Instant;

use super::{
    RecordSide, last_header,
    schema_set::{NoSchema, SchemaSet},
    shorten,
};
use crate::{CachedSchema, SchemaCache};

/// How long a page waits for its schemas. It must fit into the timeout of a forwarded read.
const LOAD_TIMEOUT: Duration = Duration::from_secs(2);

/// The largest JSON of a key or value, in bytes.
const JSON_BYTES_MAX: usize = 8 << 20;

/// The memory of a page also covers a JSON tree of this size, in bytes.
const SMALL_TREE_BYTES: usize = 1 << 20;

/// Decodes the records of one page for one client.
pub struct SchemaDecoder {
    cache: Arc<SchemaCache>,
    sides: [SideDecoder; 2],
    /// The header that names the original topic of a record.
    topic_header: Option<&'static str>,
    steps: Steps,
    /// The memory for the tree of a JSON Schema payload: what this pass has, and the most that its
    /// records need. The next pass gets the latter.
    tree_bytes: usize,
    needed_tree_bytes: usize,
    /// Whether this pass has not returned a record yet.
    is_first: bool,
    deadline: Option<Instant>,
    failure: Option<String>,
}

/// Keys and values have separate sets, so that binary keys that look like ids cannot use up the
/// requests for the values.
struct SideDecoder {
    side: RecordSide,
    subject: Option<Subject>,
    schemas: SchemaSet,
}

impl SchemaDecoder {
    /// Creates a decoder for records of `topic`. It uses only schemas that have a subject which the
    /// client `may_read`, and whose references it `may_follow`. The JSON reveals those, too.
    /// `may_follow` also gets the selected subject, which most likely allows the references.
    pub fn new(
        cache: &Arc<SchemaCache>,
        topic: &str,
        may_read: impl Fn(&Subject) -> bool + Clone + Send + Sync + 'static,
        may_follow: impl Fn(&SchemaDetails, &Subject) -> bool + Clone + Send + Sync + 'static,
    ) -> Self {
        let select = move |schema: &CachedSchema, expected: &Subject| {
            let versions = || schema.details.versions.iter().enumerate();
            let own = schema.versions_named(expected.name()).filter(|(_, it)| may_read(&it.subject));
            let own = own.max_by_key(|(_, it)| (!it.deleted, it.version));
            let (index, version) = own.or_else(|| versions().find(|(_, it)| may_read(&it.subject)))?;
            may_follow(&schema.details, &version.subject).then_some(index)
        };
        let sides = [RecordSide::Key, RecordSide::Value].map(|side| SideDecoder {
            side,
            subject: side.subject_of(topic),
            schemas: SchemaSet::new(cache, true, Box::new(select.clone())),
        });
        let cache = Arc::clone(cache);
        let steps = Steps::for_payloads(0);
        Self {
            cache,
            sides,
            topic_header: None,
            steps,
            tree_bytes: 0,
            needed_tree_bytes: 0,
            is_first: true,
            deadline: None,
            failure: None,
        }
    }

    /// Takes the topic of each record from this header, for copies from other topics.
    #[must_use]
    pub fn with_topic_header(self, name: &'static str) -> Self {
        Self { topic_header: Some(name), ..self }
    }

    fn needs_load(&self) -> bool {
        self.failure.is_none() && self.sides.iter().any(|side| side.schemas.has_missing())
    }

    fn needs_memory(&self) -> bool {
        self.needed_tree_bytes > self.tree_bytes
    }
}

impl RecordDecoder for SchemaDecoder {
    fn begin_page(&mut self, bytes: usize) -> usize {
        (self.steps, self.is_first) = (Steps::for_payloads(bytes), true);
        self.tree_bytes = std::mem::take(&mut self.needed_tree_bytes);
        self.tree_bytes
    }

    fn decode(&mut self, record: &Record<'_>) -> Option<[Option<DecodedData>; 2]> {
        let topic = self.topic_header.and_then(|name| std::str::from_utf8(last_header(record, name)?).ok());
        // The result of this pass will be dropped, so it only collects the ids.
        let only_collects = self.needs_load();
        let decoded = self.sides.each_mut().map(|SideDecoder { side, subject, schemas }| {
            let framed = side.framed(record)?.ok()?;
            let id = match framed.schema {
                // Small integers in big-endian order begin like this.
                SchemaKey::Id(id) if id.0 <= 0 => return None,
                SchemaKey::Id(id) => Some(id),
                SchemaKey::Guid(_) => None,
            };
            let original = topic.and_then(|topic| side.subject_of(topic));
            let found = schemas.get(framed.schema, original.as_ref().or(subject.as_ref())?);
            if let Ok((schema, _)) = found {
                self.needed_tree_bytes = self.needed_tree_bytes.max(tree_reservation(schema, &framed));
            }
            match found {
                _ if only_collects || self.needed_tree_bytes > self.tree_bytes => None,
                Ok((schema, version)) => Some(decode(schema, version, &framed, &mut self.steps)),
                Err(reason) => {
                    let error = Some(shorten(no_schema(reason, framed.schema, self.failure.as_deref())));
                    Some(DecodedData {
                        json: None,
                        schema: RecordSchema { id, error, ..RecordSchema::default() },
                    })
                }
            }
        });
        // The next page has new steps. Only its first record can fail for lack of them.
        (std::mem::take(&mut self.is_first) || !self.steps.is_exhausted()).then_some(decoded)
    }

    fn load(&mut self) -> Option<BoxFuture<'_, ()>> {
        if !self.needs_load() {
            return self.needs_memory().then(|| std::future::ready(()).boxed());
        }
        let deadline = *self.deadline.get_or_insert_with(|| self.cache.optional_deadline(LOAD_TIMEOUT));
        let load = async move {
            for side in &mut self.sides {
                if let Err(reason) = side.schemas.load(deadline).await {
                    self.failure = Some(reason);
                }
            }
        };
        Some(load.boxed())
    }

    fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }
}

/// Returns the memory to reserve for a payload. Powers of two limit the number of passes.
fn tree_reservation(schema: &CachedSchema, framed: &Framed<'_>) -> usize {
    let is_json = schema.details.schema.schema_type == SchemaFormat::Json;
    match is_json.then(|| json_tree_bytes(framed.payload())) {
        Some(bytes @ SMALL_TREE_BYTES..) => bytes.next_power_of_two(),
        _ => 0,
    }
}

fn decode(cached: &CachedSchema, version: usize, framed: &Framed<'_>, steps: &mut Steps) -> DecodedData {
    let version = cached.details.versions.get(version);
    let format = cached.details.schema.schema_type;
    let parsed = cached.parsed();
    let protobuf = parsed.as_ref().ok().filter(|_| format == SchemaFormat::Protobuf);
    let message = protobuf.and_then(|schema| schema.record_name(framed));
    let json = parsed.and_then(|schema| {
        let json = schema.decode(framed, steps).map_err(|error| error.to_string())?;
        let bytes_max = JSON_BYTES_MAX.min(buffer_bytes_max());
        if json.len() > bytes_max {
            return Err(format!("its JSON has {} bytes; the maximum is {bytes_max}", json.len()));
        }
        JsonBytes::from_json(json).ok_or_else(|| "it is not valid JSON".to_owned())
    });
    let schema = RecordSchema {
        id: version.map(|it| it.id),
        subject: version.map(|it| it.subject.to_string()),
        version: version.map(|it| it.version),
        schema_type: Some(format),
        message,
        error: json.as_ref().err().cloned().map(shorten),
    };
    DecodedData { json: json.ok(), schema }
}

fn no_schema(reason: NoSchema, key: SchemaKey, failure: Option<&str>) -> String {
    match (reason, failure) {
        (NoSchema::Unknown, _) => format!("the registry has no schema {key}"),
        (NoSchema::NoVersion, _) => {
            format!("decoding needs Read on a subject that has schema {key}, and on its references")
        }
        (NoSchema::NotLoaded, Some(failure)) => failure.to_owned(),
        (NoSchema::NotLoaded | NoSchema::TooMany, _) => {
            format!("schema {key} was not loaded, because the page names too many; read fewer records")
        }
    }
}
