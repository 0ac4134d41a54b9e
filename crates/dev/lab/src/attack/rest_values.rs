//! [`Form`]: the values that a JSON Schema allows, from a small valid one to the largest.
//!
//! Values are built as JSON text, because a tree of a million items would take too long.

#![allow(clippy::indexing_slicing, reason = "a missing part of a JSON value is `null`")]

use http_api::route::Schemas;
use serde_json::Value;

/// Recursive schemas end at this depth.
const DEPTH_MAX: usize = 6;

/// Marks that a list of distinct items replaces by the number of the item. Elsewhere, the first
/// disappears and the second becomes 0.
const SUFFIX: char = '~';
const INDEX: char = '#';

/// The digits of such a number.
const NUMBER_BYTES: usize = 7;

const UUID: &str = "11111111-1111-4111-8111-111111111111";

/// The values of a parameter. All strings are JSON.
#[derive(Debug, Clone)]
pub(super) enum Form {
    /// A flag or an enum.
    Fixed {
        sample: String,
        last: String,
    },
    Number {
        sample: String,
        max: usize,
    },
    Text {
        sample: String,
    },
    /// An array, or an object whose keys are like `key`.
    Collection {
        key: Option<String>,
        item: Box<Form>,
    },
    Object(Vec<Field>),
    OneOf(Vec<Form>),
}

#[derive(Debug, Clone)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) is_required: bool,
    pub(super) form: Form,
}

/// A value for one parameter of a request.
#[derive(Debug, Clone, Default)]
pub(super) struct Argument {
    /// For messages, such as `.body.records.key`.
    pub(super) name: String,
    /// The index of each field, item or alternative on the way to the parameter.
    pub(super) position: Vec<usize>,
    /// Whether a list repeats one item, or a text repeats a word with commas.
    pub(super) repeats: bool,
    /// A number, or the length of a text or a list. `None` is the small valid value.
    pub(super) size: Option<usize>,
}

/// Converts schemas to forms.
pub(super) struct SchemaReader<'a> {
    pub(super) schemas: &'a Schemas,
    /// The name of a topic. All other resources get it, too.
    pub(super) resource: &'a str,
}

impl SchemaReader<'_> {
    /// Reads the schema of the parameter `name`.
    pub(super) fn read(&self, schema: &Value, name: &str, depth: usize) -> Form {
        let fixed = |value: String| Form::Fixed { sample: value.clone(), last: value };
        let list = |key: &str| schema.get(key).and_then(Value::as_array);
        if depth > DEPTH_MAX {
            return fixed("null".to_owned());
        }
        if let Some(target) = schema["$ref"].as_str().and_then(|it| self.schemas.get(it.rsplit('/').next()?))
        {
            return self.read(target, name, depth);
        }
        if let Some((first, last)) = list("enum").and_then(|it| it.first().zip(it.last())) {
            return Form::Fixed { sample: first.to_string(), last: last.to_string() };
        }
        if let Some(alternatives) = list("oneOf").or_else(|| list("anyOf")) {
            let present = alternatives.iter().filter(|it| it["type"] != "null");
            return Form::OneOf(present.map(|it| self.read(it, name, depth)).collect());
        }
        if let Some(parts) = list("allOf") {
            return Form::Object(
                parts.iter().flat_map(|it| self.read(it, name, depth).into_fields()).collect(),
            );
        }
        let item = |key: &str| Box::new(self.read(&schema[key], name, depth + 1));
        // A type such as `["string", "null"]` is optional.
        match schema["type"].as_str().or_else(|| schema["type"][0].as_str()) {
            Some("boolean") => Form::Fixed { sample: "false".to_owned(), last: "true".to_owned() },
            // A long wait would only cost time.
            Some("integer" | "number") if name.to_lowercase().contains("wait") => fixed("1".to_owned()),
            Some("integer" | "number") => Form::Number {
                sample: sample_number(name),
                max: if schema["format"] == "int32" { i32::MAX as usize } else { isize::MAX as usize },
            },
            Some("string") if schema["format"] == "uuid" => fixed(format!("\"{UUID}\"")),
            Some("string") => Form::Text { sample: self.sample_text(name) },
            Some("array") => Form::Collection { key: None, item: item("items") },
            Some("object") => match schema["properties"].as_object() {
                Some(properties) => {
                    let fields = properties.iter().map(|(name, schema)| Field {
                        name: name.clone(),
                        is_required: list("required").is_some_and(|all| all.iter().any(|it| it == name)),
                        form: self.read(schema, name, depth + 1),
                    });
                    Form::Object(fields.collect())
                }
                None => {
                    let key = self.read(&schema["propertyNames"], "setting", depth).template(&[], 0, 0);
                    Form::Collection { key: Some(key), item: item("additionalProperties") }
                }
            },
            _ => Form::OneOf(vec![
                Form::Text { sample: self.sample_text(name) },
                Form::Collection { key: None, item: Box::new(fixed("0".to_owned())) },
            ]),
        }
    }

    /// Knows the parameters whose syntax no schema describes.
    fn sample_text(&self, name: &str) -> String {
        let text = match name {
            "offset" => "0",
            "version" | "id" => "1",
            "guid" | "lease" => UUID,
            "host" => "127.0.0.1",
            "principal" => "User:absent",
            "setting" => "retention.ms",
            "configs" => "100000000",
            "schema" => r#"\"int\""#,
            "compatibility" => "NONE",
            "mode" => "READWRITE",
            _ => self.resource,
        };
        format!("\"{text}{SUFFIX}\"")
    }
}

fn sample_number(name: &str) -> String {
    match name {
        "partition" | "offset" => INDEX.to_string(),
        _ if name.ends_with("Ms") => "60000".to_owned(),
        _ => format!("1{SUFFIX}"),
    }
}

impl Form {
    fn into_fields(self) -> Vec<Field> {
        match self {
            Self::Object(fields) => fields,
            Self::OneOf(forms) => forms.into_iter().take(1).flat_map(Self::into_fields).collect(),
            _ => Vec::new(),
        }
    }

    /// Adds an argument for each value inside this one, which is at the position of `own`.
    pub(super) fn list_parameters(&self, own: &Argument, found: &mut Vec<Argument>) {
        let part = |index: usize, name: &str| Argument {
            name: format!("{}{name}", own.name),
            position: [own.position.as_slice(), &[index]].concat(),
            ..Argument::default()
        };
        let repeated = Argument { name: format!("{} (repeated)", own.name), repeats: true, ..own.clone() };
        match self {
            // A query has no other syntax for lists.
            Self::Text { .. } if own.name.starts_with(".query") => found.extend([own.clone(), repeated]),
            Self::Fixed { .. } | Self::Number { .. } | Self::Text { .. } => found.push(own.clone()),
            Self::Collection { item, .. } => {
                found.extend([own.clone(), repeated]);
                item.list_parameters(&part(0, "[]"), found);
            }
            Self::Object(fields) => {
                for (index, field) in fields.iter().enumerate() {
                    field.form.list_parameters(&part(index, &format!(".{}", field.name)), found);
                }
            }
            Self::OneOf(forms) => {
                for (index, form) in forms.iter().enumerate() {
                    form.list_parameters(&part(index, ""), found);
                }
            }
        }
    }

    /// Returns the JSON of a field of this object, with its required parts and the arguments in it.
    /// Each argument takes about `room` bytes at most. Earlier arguments take precedence.
    pub(super) fn field_json(&self, name: &str, arguments: &[&Argument], room: usize) -> Option<String> {
        let Self::Object(fields) = self else { return None };
        let (index, field) = fields.iter().enumerate().find(|(_, field)| field.name == name)?;
        Some(without_marks(&field.form.template(&inside(arguments, 0, index), 1, room)))
    }

    fn template(&self, arguments: &[&Argument], depth: usize, room: usize) -> String {
        let own = arguments.iter().find(|it| it.position.len() == depth);
        let repeats = own.is_some_and(|it| it.repeats);
        let part = |form: &Self, index| form.template(&inside(arguments, depth, index), depth + 1, room);
        match (self, own.and_then(|it| it.size)) {
            (Self::Fixed { sample, .. } | Self::Number { sample, .. } | Self::Text { sample }, None) => {
                sample.clone()
            }
            (Self::Fixed { last, .. }, Some(_)) => last.clone(),
            (Self::Number { max, .. }, Some(size)) => size.min(*max).to_string(),
            (Self::Text { .. }, Some(size)) if repeats => {
                format!("\"a{}\"", ",a".repeat(size.min(room / 2) - 1))
            }
            (Self::Text { .. }, Some(size)) => format!("\"{}{SUFFIX}\"", "x".repeat(size.min(room))),
            (Self::Collection { key: None, item }, size) => {
                format!("[{}]", items(part(item, 0), size, repeats, room))
            }
            (Self::Collection { key: Some(key), item }, size) => {
                format!("{{{}}}", items(format!("{key}:{}", part(item, 0)), size, repeats, room))
            }
            (Self::Object(fields), _) => {
                let mut present = Vec::new();
                for (index, Field { name, is_required, form }) in fields.iter().enumerate() {
                    if *is_required || !inside(arguments, depth, index).is_empty() {
                        present.push(format!("\"{name}\":{}", part(form, index)));
                    }
                }
                format!("{{{}}}", present.join(","))
            }
            (Self::OneOf(forms), _) => {
                let index = arguments.first().and_then(|it| it.position.get(depth).copied()).unwrap_or(0);
                forms.get(index).map_or_else(|| "null".to_owned(), |form| part(form, index))
            }
        }
    }
}

/// Selects the arguments in one part of the value at this depth.
fn inside<'a>(arguments: &[&'a Argument], depth: usize, index: usize) -> Vec<&'a Argument> {
    arguments.iter().copied().filter(|it| it.position.get(depth) == Some(&index)).collect()
}

/// Returns as many of `count` items as fit into `room` bytes, and at least one.
fn items(item: String, count: Option<usize>, repeats: bool, room: usize) -> String {
    let Some(count) = count else { return item };
    let mut text = without_marks(&item);
    let marked = if repeats { text.clone() } else { item };
    let pieces: Vec<&str> = marked.split(SUFFIX).flat_map(|it| it.split(INDEX)).collect();
    let item_bytes = 1 + marked.len() + (pieces.len() - 1) * NUMBER_BYTES;
    let count = count.min(room / item_bytes).max(1);
    if pieces.len() == 1 {
        return text + &format!(",{marked}").repeat(count - 1);
    }
    for number in 1..count {
        text.push(',');
        text += &pieces.join(number.to_string().as_str());
    }
    text
}

fn without_marks(template: &str) -> String {
    // `replace` is much slower in code without optimization.
    template.split(SUFFIX).collect::<String>().split(INDEX).collect::<Vec<_>>().join("0")
}
