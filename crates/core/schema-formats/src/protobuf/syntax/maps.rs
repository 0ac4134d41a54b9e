//! Prints maps so that Go's clients can read the text.
//!
//! Confluent's text of a descriptor declares the entries of maps, which they cannot parse. And it
//! moves maps before nested messages, whose indexes then change for them. The registry stores a
//! text without these faults, and uses Confluent's only for the GUID and for an export.

use std::collections::BTreeMap;

use common::CollectTree;

use super::{Block, Field, File, Setting, Value, print::Layout};
use crate::protobuf::{camel_case, qualified};

impl File {
    /// Returns the text to store for a text, and Confluent's if it differs.
    pub(in crate::protobuf) fn print_text(&self) -> Result<(String, Option<String>), String> {
        let confluents = self.print()?;
        if !confluents.contains("map<") {
            return Ok((confluents, None));
        }
        let stored = self.print_in(Layout::MapsStayLast)?;
        let differing = Some(confluents).filter(|text| *text != stored);
        Ok((stored, differing))
    }

    /// The same for a descriptor. The text has `map<>` unless that changes an index or loses a
    /// detail.
    pub(in crate::protobuf) fn print_descriptor(mut self) -> Result<(String, Option<String>), String> {
        let declared = self.print()?;
        if !declared.contains("map_entry") {
            return Ok((declared, None));
        }
        self.body.messages.iter_mut().for_each(remove_entries);
        let short = self.print_in(Layout::MapsStayLast)?;
        Ok(if self.print_with_entries()? == declared { (short, Some(declared)) } else { (declared, None) })
    }

    /// Prints each map as a list of entries, which are declared behind the other messages.
    pub(in crate::protobuf) fn print_with_entries(mut self) -> Result<String, String> {
        let style = EntryStyle {
            label: (self.syntax.as_deref() != Some("proto3")).then_some("optional"),
            has_json_names: self.body.messages.iter().all(has_all_json_names),
        };
        let scope = self.package.as_deref().unwrap_or_default();
        self.body.messages.iter_mut().for_each(|message| declare_entries(message, scope, style));
        self.print()
    }
}

/// The form of the two fields of an entry.
#[derive(Debug, Clone, Copy)]
struct EntryStyle {
    label: Option<&'static str>,
    /// Some compilers give each field a JSON name.
    has_json_names: bool,
}

fn has_all_json_names(message: &Block) -> bool {
    message.fields.iter().all(|field| field.options.iter().any(|it| it.name == "json_name"))
        && message.messages.iter().chain(&message.oneofs).all(has_all_json_names)
}

fn entry_name(field: &Field) -> String {
    format!("{}Entry", camel_case(&format!("_{}", field.name)))
}

fn remove_entries(message: &mut Block) {
    let entries = message.messages.extract_if(.., |nested| nested.is_map_entry());
    let entries: BTreeMap<_, _> = entries.map(|entry| (entry.name, entry.fields)).collect_tree();
    message.messages_before_maps = (!entries.is_empty()).then_some(message.messages.len());
    for field in &mut message.fields {
        if let Some([key, value]) = entries.get(&entry_name(field)).map(Vec::as_slice) {
            field.label = None;
            (field.key_type, field.type_name) = (Some(key.type_name.clone()), value.type_name.clone());
        }
    }
    message.messages.iter_mut().for_each(remove_entries);
}

fn declare_entries(message: &mut Block, scope: &str, style: EntryStyle) {
    let EntryStyle { label, has_json_names } = style;
    let scope = qualified(scope, &message.name);
    message.messages.iter_mut().for_each(|nested| declare_entries(nested, &scope, style));
    for field in &mut message.fields {
        let Some(key_type) = field.key_type.take() else { continue };
        let name = entry_name(field);
        let value_type = std::mem::replace(&mut field.type_name, format!(".{scope}.{name}"));
        field.label = Some("repeated");
        let member = |(number, name, type_name): (i64, &str, String)| {
            let json_name =
                has_json_names.then(|| Setting::standard("json_name", Value::Text(name.to_owned())));
            Field {
                label,
                key_type: None,
                type_name,
                name: name.to_owned(),
                number,
                options: Vec::from_iter(json_name),
            }
        };
        message.messages.push(Block {
            options: vec![Setting::standard("map_entry", Value::Word("true".to_owned()))],
            fields: [(1, "key", key_type), (2, "value", value_type)].map(member).into(),
            ..Block::named(name)
        });
    }
}
