//! The changes that Confluent's registry makes to properties and defaults for `normalize=true`.

use super::{
    encode::{Notation, encode},
    logical::{Decimal, Logical},
    types::{Field, Kind, TypeId, Types},
    value::{Members, Value},
};
use crate::Steps;

/// Returns the properties in their order: those of a valid logical type, then the others by name.
pub(super) fn properties(members: &Members, logical: Option<Logical>) -> Members {
    let first: &[&str] = match logical {
        Some(Logical::Decimal(Decimal { scale: 0, .. })) => &["logicalType", "precision"],
        Some(Logical::Decimal(_)) => &["logicalType", "precision", "scale"],
        Some(_) => &["logicalType"],
        None => &[],
    };
    let mut members = by_key(members.iter().map(|(key, value)| (key.clone(), sorted(value))).collect());
    members.sort_by_key(|(key, _)| !first.contains(&key.as_str()));
    members
}

/// Returns the default of a field as a value of its type, or of the first branch of its union.
///
/// Like Confluent, this drops a number or a string that only a later branch accepts. An invalid
/// default stays, so that a registration still fails.
pub(super) fn default(types: &Types, field: &Field, steps: &mut Steps) -> Option<Value> {
    let value = field.default.as_ref()?;
    converted(types, field.type_id, value).or_else(|| {
        let is_dropped = !matches!(value, Value::Array(_) | Value::Object(_))
            && encode(types, field.type_id, value, Notation::Declared, steps).is_ok();
        (!is_dropped).then(|| sorted(value))
    })
}

/// Returns `None` if Java cannot read the value as this type.
fn converted(types: &Types, id: TypeId, value: &Value) -> Option<Value> {
    Some(match (&types.get(id).kind, value) {
        (Kind::Union(union), _) => converted(types, *union.branches.first()?, value)?,
        (Kind::Float, _) if let Some(number) = value.as_f64() => Value::float(number as f32),
        (Kind::Double, _) if let Some(number) = value.as_f64() => Value::float(number),
        (Kind::Bytes | Kind::Fixed(_), Value::String(text)) => {
            Value::String(text.replace(|it| it > '\u{ff}', "?"))
        }
        (&Kind::Array(item), Value::Array(items)) => {
            Value::Array(items.iter().map(|it| converted(types, item, it)).collect::<Option<_>>()?)
        }
        (&Kind::Map(values), Value::Object(members)) => object(types, members, |_| Some(values))?,
        (Kind::Record(record), Value::Object(members)) => {
            object(types, members, |key| Some(record.field(key)?.1.type_id))?
        }
        (_, Value::Null | Value::Bool(_) | Value::Object(_))
        | (Kind::Int | Kind::Long, Value::Integer(_))
        | (Kind::String | Kind::Enum(_), Value::String(_)) => sorted(value),
        _ => return None,
    })
}

fn object(types: &Types, members: &Members, type_of: impl Fn(&str) -> Option<TypeId>) -> Option<Value> {
    let members = members.iter().map(|(key, it)| Some((key.clone(), converted(types, type_of(key)?, it)?)));
    Some(Value::Object(by_key(members.collect::<Option<_>>()?)))
}

fn sorted(value: &Value) -> Value {
    match value {
        Value::Array(items) => Value::Array(items.iter().map(sorted).collect()),
        Value::Object(members) => Value::Object(properties(members, None)),
        other => other.clone(),
    }
}

/// Java compares strings by their UTF-16 units.
fn by_key(mut members: Members) -> Members {
    members.sort_unstable_by(|a, b| a.0.encode_utf16().cmp(b.0.encode_utf16()));
    members
}
