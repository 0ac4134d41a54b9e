//! Reads the declarations of an encoded `FileDescriptorProto`. The numbers are those of its fields
//! in `google/protobuf/descriptor.proto`.
//!
//! Like Confluent's registry, it keeps only the standard options below, and Confluent's own. Map
//! entries and groups become declared messages in their positions, so each index stays.

use std::collections::BTreeMap;

use prost_reflect::prost_types::field_descriptor_proto::Type;

use super::{Block, Field, File, Method, Setting, Span, Value};
use crate::{
    NESTING_MAX,
    protobuf::{
        model::scalar_name,
        options::unescape,
        wire::{self, Reader},
    },
};

/// The number of a standard option, its name, and the words for its values. A string has none.
type Standard = (u32, &'static str, &'static [&'static str]);

const BOOL: &[&str] = &["false", "true"];

const FILE_OPTIONS: &[Standard] = &[
    (1, "java_package", &[]),
    (8, "java_outer_classname", &[]),
    (10, "java_multiple_files", BOOL),
    (20, "java_generate_equals_and_hash", BOOL),
    (27, "java_string_check_utf8", BOOL),
    (9, "optimize_for", &["", "SPEED", "CODE_SIZE", "LITE_RUNTIME"]),
    (11, "go_package", &[]),
    (16, "cc_generic_services", BOOL),
    (17, "java_generic_services", BOOL),
    (18, "py_generic_services", BOOL),
    (23, "deprecated", BOOL),
    (31, "cc_enable_arenas", BOOL),
    (36, "objc_class_prefix", &[]),
    (37, "csharp_namespace", &[]),
    (39, "swift_prefix", &[]),
    (40, "php_class_prefix", &[]),
    (41, "php_namespace", &[]),
    (44, "php_metadata_namespace", &[]),
    (45, "ruby_package", &[]),
];
const MESSAGE_OPTIONS: &[Standard] =
    &[(2, "no_standard_descriptor_accessor", BOOL), (3, "deprecated", BOOL), (7, "map_entry", BOOL)];
const FIELD_OPTIONS: &[Standard] = &[
    (1, "ctype", &["STRING", "CORD", "STRING_PIECE"]),
    (2, "packed", BOOL),
    (6, "jstype", &["JS_NORMAL", "JS_STRING", "JS_NUMBER"]),
    (3, "deprecated", BOOL),
    (16, "debug_redact", BOOL),
    (17, "retention", &["RETENTION_UNKNOWN", "RETENTION_RUNTIME", "RETENTION_SOURCE"]),
];
const ENUM_OPTIONS: &[Standard] = &[(2, "allow_alias", BOOL), (3, "deprecated", BOOL)];
const VALUE_OPTIONS: &[Standard] = &[(1, "deprecated", BOOL), (3, "debug_redact", BOOL)];
const SERVICE_OPTIONS: &[Standard] = &[(33, "deprecated", BOOL)];
const METHOD_OPTIONS: &[Standard] = &[
    (33, "deprecated", BOOL),
    (34, "idempotency_level", &["IDEMPOTENCY_UNKNOWN", "NO_SIDE_EFFECTS", "IDEMPOTENT"]),
];

/// The number of all extensions in `confluent/meta.proto`.
const META: u32 = 1088;

/// An encoded message, which `Source` has already decoded once.
#[derive(Debug, Clone, Copy, Default)]
struct Encoded<'a>(&'a [u8]);

impl<'a> Encoded<'a> {
    fn values(self, number: u32) -> impl Iterator<Item = wire::Value<'a>> {
        let mut reader = Reader(self.0);
        let fields = std::iter::from_fn(move || reader.field().ok().flatten());
        fields.filter_map(move |(found, value)| (found == number).then_some(value))
    }

    fn messages(self, number: u32) -> impl Iterator<Item = Self> {
        self.values(number).map(|value| Self(value.bytes))
    }

    fn message(self, number: u32) -> Self {
        self.messages(number).last().unwrap_or_default()
    }

    fn texts(self, number: u32) -> impl Iterator<Item = String> {
        self.values(number).map(|value| String::from_utf8_lossy(value.bytes).into_owned())
    }

    fn text(self, number: u32) -> Option<String> {
        self.texts(number).last()
    }

    fn name(self) -> String {
        self.text(1).unwrap_or_default()
    }

    fn integer(self, number: u32) -> Option<i32> {
        self.values(number).last().map(|value| value.bits as i32)
    }

    fn is_set(self, number: u32) -> bool {
        self.integer(number).is_some_and(|value| value != 0)
    }
}

pub(super) fn file(bytes: &[u8]) -> Result<File, String> {
    let encoded = Encoded(bytes);
    let syntax = encoded.text(12).filter(|it| !it.is_empty());
    let is_proto3 = syntax.as_deref() == Some("proto3");
    let body = Block {
        options: options(encoded.message(8), FILE_OPTIONS, "file"),
        messages: encoded.messages(4).map(|it| message(it, is_proto3, 0)).collect::<Result<_, _>>()?,
        enums: encoded.messages(5).map(enumeration).collect(),
        services: encoded.messages(6).map(service).collect(),
        extends: extends(encoded.messages(7), is_proto3),
        ..Block::default()
    };
    let mut file =
        File { syntax, package: encoded.text(2).filter(|it| !it.is_empty()), body, ..File::default() };
    let mut imports: Vec<_> = encoded.texts(3).map(Some).collect();
    for (number, list) in [(10, &mut file.public_imports), (11, &mut file.weak_imports)] {
        list.extend(encoded.values(number).filter_map(|index| imports.get_mut(index.bits as usize)?.take()));
    }
    file.imports = imports.into_iter().flatten().collect();
    Ok(file)
}

fn message(encoded: Encoded<'_>, is_proto3: bool, depth: usize) -> Result<Block, String> {
    if depth >= NESTING_MAX {
        return Err(format!("messages are nested more than {NESTING_MAX} levels deep"));
    }
    let mut block = Block {
        options: options(encoded.message(7), MESSAGE_OPTIONS, "message"),
        messages: encoded
            .messages(3)
            .map(|it| message(it, is_proto3, depth + 1))
            .collect::<Result<_, _>>()?,
        enums: encoded.messages(4).map(enumeration).collect(),
        extensions: encoded.messages(5).map(|it| (range(it, 1), Vec::new())).collect(),
        extends: extends(encoded.messages(6), is_proto3),
        oneofs: encoded.messages(8).map(|it| Block::named(it.name())).collect(),
        reserved: reserved(encoded, 9, 1),
        ..Block::named(encoded.name())
    };
    for it in encoded.messages(2) {
        let index = it.integer(9).filter(|_| !it.is_set(17));
        match index.and_then(|index| block.oneofs.get_mut(usize::try_from(index).ok()?)) {
            Some(oneof) => oneof.fields.push(Field { label: None, ..field(it, is_proto3) }),
            None => block.fields.push(field(it, is_proto3)),
        }
    }
    block.oneofs.retain(|oneof| !oneof.fields.is_empty());
    Ok(block)
}

fn field(encoded: Encoded<'_>, is_proto3: bool) -> Field {
    let scalar =
        || scalar_name(encoded.integer(5).and_then(|it| Type::try_from(it).ok()).unwrap_or_default());
    let type_name = encoded.text(6).filter(|it| !it.is_empty()).unwrap_or_else(scalar);
    let default = encoded.text(7).filter(|_| !is_proto3).map(|text| match type_name.as_str() {
        "string" => Value::Text(text),
        "bytes" => Value::of_bytes(&unescape(text.as_bytes())),
        _ => Value::Word(text.replace('+', "")),
    });
    let mut options = options(encoded.message(8), FIELD_OPTIONS, "field");
    options.extend(default.map(|value| Setting::standard("default", value)));
    options.extend(encoded.text(10).map(|name| Setting::standard("json_name", Value::Text(name))));
    let label = match encoded.integer(4) {
        Some(3) => Some("repeated"),
        Some(2) if !is_proto3 => Some("required"),
        _ => (!is_proto3 || encoded.is_set(17)).then_some("optional"),
    };
    let number = encoded.integer(3).unwrap_or(0).into();
    Field { label, key_type: None, type_name, name: encoded.name(), number, options }
}

fn extends<'a>(fields: impl Iterator<Item = Encoded<'a>>, is_proto3: bool) -> Vec<Block> {
    let mut blocks = Vec::new();
    let mut positions = BTreeMap::new();
    for it in fields {
        let position = *positions.entry(it.text(2).unwrap_or_default()).or_insert_with_key(|extended| {
            blocks.push(Block::named(extended.clone()));
            blocks.len() - 1
        });
        blocks.get_mut(position).into_iter().for_each(|block| block.fields.push(field(it, is_proto3)));
    }
    blocks
}

fn enumeration(encoded: Encoded<'_>) -> Block {
    let value = |it: Encoded<'_>| Field {
        name: it.name(),
        number: it.integer(2).unwrap_or(0).into(),
        options: options(it.message(3), VALUE_OPTIONS, "enum_value"),
        ..Field::default()
    };
    Block {
        fields: encoded.messages(2).map(value).collect(),
        options: options(encoded.message(3), ENUM_OPTIONS, "enum"),
        reserved: reserved(encoded, 4, 0),
        ..Block::named(encoded.name())
    }
}

fn service(encoded: Encoded<'_>) -> Block {
    let method = |it: Encoded<'_>| Method {
        name: it.name(),
        types: [(5, 2), (6, 3)].map(|(stream, name)| (it.is_set(stream), it.text(name).unwrap_or_default())),
        options: standard_options(it.message(4), METHOD_OPTIONS),
    };
    Block {
        methods: encoded.messages(2).map(method).collect(),
        options: standard_options(encoded.message(3), SERVICE_OPTIONS),
        ..Block::named(encoded.name())
    }
}

/// The field `ranges` has the numbers, and the next field has the names.
fn reserved(encoded: Encoded<'_>, ranges: u32, beyond_end: i64) -> Vec<Vec<Span>> {
    let names = encoded.texts(ranges + 1).map(|name| vec![Span::Name(name)]);
    encoded.messages(ranges).map(|it| range(it, beyond_end)).chain(names).collect()
}

/// The ranges of a message exclude their end, and those of an enum include it.
fn range(encoded: Encoded<'_>, beyond_end: i64) -> Vec<Span> {
    let [start, end] = [1, 2].map(|number| i64::from(encoded.integer(number).unwrap_or(0)));
    vec![if start == end - beyond_end { Span::Number(start) } else { Span::Range(start, end - beyond_end) }]
}

fn standard_options(encoded: Encoded<'_>, known: &[Standard]) -> Vec<Setting> {
    let settings = known.iter().filter_map(|(number, name, words)| {
        let value = match words {
            [] => Value::Text(encoded.text(*number)?),
            _ => Value::Word((*words.get(usize::try_from(encoded.integer(*number)?).ok()?)?).to_owned()),
        };
        Some(Setting::standard(name, value))
    });
    settings.collect()
}

/// Returns the standard options, and `confluent.{element}_meta`.
fn options(encoded: Encoded<'_>, known: &[Standard], element: &str) -> Vec<Setting> {
    let mut options = standard_options(encoded, known);
    let meta = encoded.message(META);
    let texts = |of: Encoded<'_>, names: &[(u32, &str)]| -> Vec<(String, Value)> {
        let text = |(number, name): &(u32, &str)| {
            Some(((*name).to_owned(), Value::Text(of.text(*number).filter(|text| !text.is_empty())?)))
        };
        names.iter().filter_map(text).collect()
    };
    let parameter = |it: Encoded<'_>| {
        let field =
            |(number, name): (u32, &str)| (name.to_owned(), Value::Text(it.text(number).unwrap_or_default()));
        let mut fields = [(1, "key"), (2, "value")].map(field);
        if matches!(it.name().as_str(), "precision" | "scale") {
            fields.reverse();
        }
        Value::Message(fields.into())
    };
    let rule = |it| Value::Message(texts(it, &[(1, "name"), (2, "doc"), (3, "expr"), (4, "sql")]));
    let lists: [(_, Vec<_>); 3] = [
        ("params", meta.messages(2).map(parameter).collect()),
        ("tags", meta.texts(3).map(Value::Text).collect()),
        ("rules", meta.messages(4).map(rule).collect()),
    ];
    let mut fields = texts(meta, &[(1, "doc")]);
    let lists = lists.into_iter().filter(|(_, items)| !items.is_empty());
    fields.extend(lists.map(|(name, items)| (name.to_owned(), Value::List(items))));
    if !fields.is_empty() {
        let name = format!("confluent.{element}_meta");
        options.push(Setting { name, is_extension: true, path: Vec::new(), value: Value::Message(fields) });
    }
    options
}
