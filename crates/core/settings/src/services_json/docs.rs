//! The tables of `docs/reference/configuration.md`, generated from the declarations of the fields.

use std::fmt::Write as _;

use super::{
    cluster::SECTIONS,
    fields::{Field, FieldKind, Presence},
};

/// Returns one table for each section of `services.json`, with the columns field, value, default
/// and meaning.
pub fn markdown() -> String {
    let mut text = String::new();
    for section in SECTIONS {
        let _ = writeln!(text, "### `{}`\n\n{}\n", section.title, section.description);
        text.push_str("| field | value | default | meaning |\n|---|---|---|---|\n");
        for field in section.fields {
            let _ = writeln!(
                text,
                "| `{}` | {} | {} | {} |",
                field.name,
                value(&field.kind),
                default(field),
                field.description
            );
        }
        text.push('\n');
    }
    text
}

fn default(field: &Field) -> String {
    match field.presence {
        Presence::Required => "required".to_owned(),
        Presence::Default(json) => format!("`{json}`"),
        Presence::Derived(words) => words.to_owned(),
    }
}

fn value(kind: &FieldKind) -> String {
    match kind {
        FieldKind::Integer(bounds, unit) => {
            format!("{} to {} {unit}", bounds.start(), bounds.end()).trim_end().to_owned()
        }
        FieldKind::IntegerPair(bounds, unit) => {
            format!("`[min, max]`, each {} to {} {unit}", bounds.start(), bounds.end())
        }
        FieldKind::Name(length_max) => format!("1 to {length_max} of `a-z A-Z 0-9 . _ -`"),
        FieldKind::Text(bytes_max) => format!("text of 1 to {bytes_max} bytes"),
        FieldKind::Choice(words) => {
            words.iter().map(|word| format!("`{word}`")).collect::<Vec<_>>().join(", ")
        }
        FieldKind::Host => "host name or address".to_owned(),
        FieldKind::Url => "`http://host:port`".to_owned(),
        FieldKind::HttpsUrl => "`https://host/path`".to_owned(),
        FieldKind::Database => "`sqlite:<path>`, `postgres://...`; may contain `${VAR}`".to_owned(),
        FieldKind::Directory => "path".to_owned(),
        FieldKind::Section(section) => format!("see [`{}`](#{})", section.title, anchor(section.title)),
        FieldKind::List(section, min, max) => {
            format!("{min} to {max} of [`{}`](#{})", section.title, anchor(section.title))
        }
    }
}

/// Returns the anchor that Markdown viewers generate for a heading.
fn anchor(title: &str) -> String {
    title.chars().filter(|c| c.is_ascii_alphanumeric() || *c == '-').collect::<String>().to_lowercase()
}
