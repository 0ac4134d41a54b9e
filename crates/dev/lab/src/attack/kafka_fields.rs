//! The fields of Kafka's messages. `cargo xtask kafka-messages` writes them to `kafka_fields.json`.

use std::{collections::BTreeMap, sync::LazyLock};

use bytes::{Buf as _, Bytes};
use kafka_wire::{ApiKey, ErrorCode};
use serde::Deserialize;

static MESSAGES: LazyLock<BTreeMap<String, Vec<FieldEntry>>> = LazyLock::new(|| {
    serde_json::from_str(include_str!("kafka_fields.json")).expect("the generated file is valid")
});

/// A field in all versions.
#[derive(Deserialize)]
struct FieldEntry {
    name: String,
    kind: String,
    versions: [i16; 2],
    nullable: Option<[i16; 2]>,
    tag: Option<usize>,
    entity: Option<String>,
    default: Option<String>,
    #[serde(default)]
    fields: Vec<Self>,
}

/// A field in one version.
pub(super) struct Field {
    /// For example `.Fetch.Topics.Partitions`.
    pub(super) path: String,
    /// The type of the value, or of each element of a list.
    pub(super) kind: Kind,
    pub(super) is_list: bool,
    pub(super) is_nullable: bool,
    pub(super) tag: Option<usize>,
    /// The default, or the kind of resource that a string names, such as `topicName`.
    pub(super) usual: Option<&'static str>,
    pub(super) fields: Vec<Self>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A number or a boolean with this many bytes.
    Number(usize),
    Uuid,
    String,
    Bytes,
    Records,
    Struct,
}

/// Returns the fields of a message. `side` is `Request` or `Response`.
pub(super) fn fields_of(key: ApiKey, side: &str, version: i16) -> Vec<Field> {
    let entries = MESSAGES.get(&format!("{}{side}", key.name())).expect("the generator lists each API");
    resolve(entries, version, &format!(".{}", key.name()))
}

fn resolve(entries: &'static [FieldEntry], version: i16, parent: &str) -> Vec<Field> {
    let applies = |[min, max]: [i16; 2]| (min..=max).contains(&version);
    let field = |entry: &'static FieldEntry| {
        let path = format!("{parent}.{}", entry.name);
        let kind = match entry.kind.trim_start_matches("[]") {
            "bool" | "int8" => Kind::Number(1),
            "int16" | "uint16" => Kind::Number(2),
            "int32" | "uint32" => Kind::Number(4),
            "int64" | "float64" => Kind::Number(8),
            "uuid" => Kind::Uuid,
            "string" => Kind::String,
            "bytes" => Kind::Bytes,
            "records" => Kind::Records,
            _ => Kind::Struct,
        };
        let default = entry.default.as_deref();
        Field {
            fields: resolve(&entry.fields, version, &path),
            path,
            kind,
            is_list: entry.kind.starts_with("[]"),
            is_nullable: entry.nullable.is_some_and(applies),
            tag: entry.tag,
            usual: entry.entity.as_deref().filter(|_| kind == Kind::String).or(default),
        }
    };
    entries.iter().filter(|entry| applies(entry.versions)).map(field).collect()
}

/// Returns all error codes in a response, which begins after its length. `None` if it is invalid.
pub fn error_codes(key: ApiKey, version: i16, response: Bytes) -> Option<Vec<ErrorCode>> {
    let mut reader =
        ResponseReader { rest: response, is_flexible: key.is_flexible(version), codes: Vec::new() };
    let _correlation_id = reader.rest.try_get_i32().ok()?;
    if key != ApiKey::ApiVersions {
        reader.skip_tags()?;
    }
    reader.read_struct(&fields_of(key, "Response", version))?;
    reader.rest.is_empty().then_some(reader.codes)
}

struct ResponseReader {
    rest: Bytes,
    is_flexible: bool,
    codes: Vec<ErrorCode>,
}

impl ResponseReader {
    fn read_struct(&mut self, fields: &[Field]) -> Option<()> {
        for field in fields.iter().filter(|field| field.tag.is_none()) {
            let count = match field.kind {
                _ if field.is_list => self.read_length(4)?,
                Kind::Struct if field.is_nullable => usize::from(self.rest.try_get_i8().ok()? > 0),
                _ => 1,
            };
            (0..count).try_for_each(|_| self.read_value(field))?;
        }
        self.skip_tags()
    }

    fn read_value(&mut self, field: &Field) -> Option<()> {
        let bytes = match field.kind {
            Kind::Struct => return self.read_struct(&field.fields),
            Kind::Number(2) if field.path.ends_with("ErrorCode") => {
                self.codes.push(ErrorCode(self.rest.try_get_i16().ok()?));
                return Some(());
            }
            Kind::Number(bytes) => bytes,
            Kind::Uuid => 16,
            Kind::String => self.read_length(2)?,
            Kind::Bytes | Kind::Records => self.read_length(4)?,
        };
        self.skip(bytes)
    }

    /// Returns 0 for null. `bytes` is the size of the length in versions that are not flexible.
    fn read_length(&mut self, bytes: usize) -> Option<usize> {
        if self.is_flexible {
            return Some(self.read_varint()?.saturating_sub(1));
        }
        let is_null = *self.rest.first()? == 0xff;
        let length = self.rest.try_get_uint(bytes).ok()?;
        Some(if is_null { 0 } else { length as usize })
    }

    fn read_varint(&mut self) -> Option<usize> {
        let mut value = 0;
        for shift in [0, 7, 14, 21, 28] {
            let byte = self.rest.try_get_u8().ok()?;
            value |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(value);
            }
        }
        None
    }

    fn skip_tags(&mut self) -> Option<()> {
        let count = if self.is_flexible { self.read_varint()? } else { 0 };
        for _ in 0..count {
            let _tag = self.read_varint()?;
            let bytes = self.read_varint()?;
            self.skip(bytes)?;
        }
        Some(())
    }

    fn skip(&mut self, bytes: usize) -> Option<()> {
        (bytes <= self.rest.len()).then(|| self.rest.advance(bytes))
    }
}
