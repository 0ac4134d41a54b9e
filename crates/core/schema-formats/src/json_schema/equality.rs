//! The equality of JSON Schema, in which `1` equals `1.0`.

use std::hash::{DefaultHasher, Hash, Hasher};

use serde_json::Value;

use super::graph::float;
use crate::steps::{OutOfSteps, Steps};

pub(super) fn are_equal(first: &Value, second: &Value) -> bool {
    match (first, second) {
        (Value::Number(a), Value::Number(b)) if a.is_f64() || b.is_f64() => float(a) == float(b),
        (Value::Array(a), Value::Array(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| are_equal(a, b))
        }
        (Value::Object(a), Value::Object(b)) => {
            a.len() == b.len() && a.iter().all(|(name, a)| b.get(name).is_some_and(|b| are_equal(a, b)))
        }
        _ => first == second,
    }
}

/// Returns the indexes of two equal items.
pub(super) fn find_duplicate(
    items: &[Value],
    steps: &mut Steps,
) -> Result<Option<(usize, usize)>, OutOfSteps> {
    let mut hashed = Vec::with_capacity(items.len());
    for (index, item) in items.iter().enumerate() {
        let mut hasher = DefaultHasher::new();
        let size = hash(item, &mut hasher);
        steps.take(2 * size + 1)?;
        hashed.push((hasher.finish(), index, item, size));
    }
    hashed.sort_unstable_by_key(|it| (it.0, it.1));
    let mut pairs = Vec::new();
    for similar in hashed.chunk_by(|a, b| a.0 == b.0) {
        for (position, &(_, index, item, size)) in similar.iter().enumerate().skip(1) {
            steps.take(position as u64 * size / 4)?;
            if let Some(earlier) = similar.iter().take(position).find(|it| are_equal(it.2, item)) {
                pairs.push((earlier.1, index));
                break;
            }
        }
    }
    Ok(pairs.into_iter().min_by_key(|pair| pair.1))
}

/// Gives equal values the same hash. Returns the size of the value in steps.
fn hash(value: &Value, hasher: &mut DefaultHasher) -> u64 {
    let mut size = 1;
    match value {
        Value::Null => hasher.write_u64(3_221_225_473),
        Value::Bool(value) => hasher.write_u64(u64::from(*value)),
        // The addition turns -0 into 0.
        Value::Number(number) => hasher.write_u64((float(number) + 0.0).to_bits()),
        Value::String(text) => {
            text.hash(hasher);
            size += text.len() as u64 / 64;
        }
        Value::Array(items) => size += items.iter().map(|item| hash(item, hasher)).sum::<u64>(),
        Value::Object(members) => {
            let mut combined = 0;
            for (name, member) in members {
                let mut hasher = DefaultHasher::new();
                name.hash(&mut hasher);
                size += 1 + name.len() as u64 / 64 + hash(member, &mut hasher);
                combined ^= hasher.finish();
            }
            hasher.write_u64(combined);
        }
    }
    size
}
