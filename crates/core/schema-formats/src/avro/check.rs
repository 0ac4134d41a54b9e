//! The rules for names and defaults. Older tools ignored them, so stored schemas are exempt.

use super::{
    encode::{Notation, encode, is_special_float},
    types::{Kind, Types, split_name},
    value::quoted,
};
use crate::{InvalidSchema, Steps};

pub(super) fn check_new(types: &Types) -> Result<(), InvalidSchema> {
    let mut steps = Steps::for_comparisons();
    for checked in types.0.iter().filter(|it| it.named.is_some() && !it.is_referenced()) {
        let owner = checked.full_name();
        let mut parts = owner.rsplit('.');
        check_name(parts.next().unwrap_or_default(), "the name", owner)?;
        parts
            .filter(|part| !is_usual_in_namespace(part))
            .try_for_each(|part| check_name(part, "the name", owner))?;
        checked.aliases().iter().try_for_each(|alias| check_name(split_name(alias).1, "an alias", owner))?;
        match &checked.kind {
            Kind::Enum(it) => {
                it.symbols.iter().try_for_each(|symbol| check_name(symbol, "a symbol", owner))?
            }
            Kind::Record(record) => {
                for field in &record.fields {
                    check_name(&field.name, "a field", owner)?;
                    let Some(default) = &field.default else { continue };
                    if !is_special_float(types.get(field.type_id), default) {
                        encode(types, field.type_id, default, Notation::Declared, &mut steps).map_err(
                            |fault| {
                                let error = fault.in_field(&field.name).below(checked.short_name());
                                InvalidSchema(format!("invalid default for {error}"))
                            },
                        )?;
                    }
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// Java does not check namespaces before 1.12, and connectors derive them from the names of servers
/// and databases, as in `my-server.2024_sales`.
fn is_usual_in_namespace(part: &str) -> bool {
    !part.is_empty() && part.chars().all(|it| it.is_alphanumeric() || matches!(it, '_' | '-'))
}

/// Like Java, this accepts the letters and digits of all scripts.
fn check_name(name: &str, place: &str, owner: &str) -> Result<(), InvalidSchema> {
    let is_allowed = |it: char| it == '_' || (it.is_alphanumeric() && it.len_utf16() == 1);
    if name.chars().all(is_allowed) && name.chars().next().is_some_and(|first| !first.is_numeric()) {
        return Ok(());
    }
    Err(InvalidSchema(format!(
        "{} is not valid in {place} of {}; use only letters, digits and `_`, and no digit at the start",
        quoted(name),
        quoted(owner)
    )))
}
