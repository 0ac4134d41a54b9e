//! Avro's rules for the parts of a reader that correspond to those of a writer.

use super::types::{Field, Kind, Record, Type, TypeId, Types, split_name};
use crate::{Steps, steps::OutOfSteps};

/// The writer's fields that have the name or an alias of a reader's field.
pub(super) enum Source<'a> {
    None,
    /// With its position in the writer's record.
    One(usize, &'a Field),
    /// The second match. Java's check refuses even an alias that repeats the name of its field.
    Several(usize, &'a Field),
}

pub(super) fn source_of<'a>(
    field: &Field,
    writer: &'a Record,
    steps: &mut Steps,
) -> Result<Source<'a>, OutOfSteps> {
    let names = || [&field.name].into_iter().chain(&field.aliases);
    steps.take(names().map(|name| lookup_steps(name)).sum())?;
    let mut found = names().filter_map(|name| writer.field(name));
    Ok(match (found.next(), found.next()) {
        (None, _) => Source::None,
        (Some((position, source)), None) => Source::One(position, source),
        (_, Some((position, by_alias))) => Source::Several(position, by_alias),
    })
}

/// Returns the cost of finding a name in a sorted list.
pub(super) fn lookup_steps(name: &str) -> u64 {
    1 + name.len() as u64 / 64
}

/// Whether the reader's type accepts the writer's, without regard to their contents.
pub(super) fn matches(reader: &Type, writer: &Type, steps: &mut Steps) -> Result<bool, OutOfSteps> {
    if !reader.kind.is_like(&writer.kind) {
        steps.take(1)?;
        return Ok(promotes(&writer.kind, &reader.kind));
    }
    let name = writer.full_name();
    let aliases = reader.aliases();
    steps.take(lookup_steps(name) * (1 + aliases.len() as u64) + reader.full_name().len() as u64 / 64)?;
    Ok(reader.short_name() == writer.short_name()
        || (can_be_alias(writer, reader) && aliases.iter().any(|alias| alias == name)))
}

/// Java does not find a type without a namespace among the aliases of a type that has one.
pub(super) fn can_be_alias(writer: &Type, reader: &Type) -> bool {
    !split_name(writer.full_name()).0.is_empty() || split_name(reader.full_name()).0.is_empty()
}

fn promotes(writer: &Kind, reader: &Kind) -> bool {
    matches!(
        (writer, reader),
        (Kind::Int, Kind::Long | Kind::Float | Kind::Double)
            | (Kind::Long, Kind::Float | Kind::Double)
            | (Kind::Float, Kind::Double)
            | (Kind::String, Kind::Bytes)
            | (Kind::Bytes, Kind::String)
    )
}

/// Returns the reader's type or those of its branches that match the writer's type, which is not a
/// union. A branch with the same full name comes first, because consumers prefer it.
pub(super) fn candidates(
    types: &Types,
    reader: TypeId,
    writer: &Type,
    steps: &mut Steps,
) -> Result<Vec<TypeId>, OutOfSteps> {
    let branches = match &types.get(reader).kind {
        Kind::Union(union) => union.branches.as_slice(),
        _ => std::slice::from_ref(&reader),
    };
    let mut found = Vec::new();
    for &id in branches {
        if matches(types.get(id), writer, steps)? {
            found.push(id);
        }
    }
    found.sort_by_key(|&id| types.get(id).full_name() != writer.full_name());
    Ok(found)
}
