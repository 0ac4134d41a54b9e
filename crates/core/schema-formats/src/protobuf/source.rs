//! Reads one file from a text or from a descriptor in base64. Its names are not resolved yet.

use std::collections::BTreeSet;

use base64::{
    Engine, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use common::CollectTree;
use prost::Message;
use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto, field_descriptor_proto::Type};

use super::{
    limits::{self, Budget, NO_EDITIONS},
    syntax,
    visit::visit_options,
    wire::{Reader, excerpt},
};

/// Standard base64 with or without padding.
pub(super) const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

const CONFLUENT_META: &str = "confluent/meta.proto";

/// The fields of `FileDescriptorProto` that [`with_header`] replaces: the name, the three lists of
/// imports, the source positions and the syntax.
const HEADER_FIELDS: [u32; 6] = [1, 3, 9, 10, 11, 12];

#[derive(Debug)]
pub(super) struct Source {
    pub(super) file: FileDescriptorProto,
    /// The bytes of a received descriptor. `file` lacks their custom options.
    pub(super) received: Option<Vec<u8>>,
}

/// A text with a declaration has a space, `;` or `{`, so it is never mistaken for base64.
pub(super) fn is_descriptor(text: &str) -> bool {
    text.trim().bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte))
}

pub(super) fn descriptor_bytes(text: &str) -> Result<Vec<u8>, String> {
    BASE64.decode(text.trim()).map_err(|_| not_protobuf(text))
}

fn not_protobuf(text: &str) -> String {
    format!("`{}` is neither Protobuf text nor a descriptor in base64", excerpt(text.trim()))
}

impl Source {
    pub(super) fn of(file: FileDescriptorProto) -> Self {
        Self { file, received: None }
    }

    pub(super) fn read(text: &str, budget: &mut Budget) -> Result<Self, String> {
        if text.trim().is_empty() {
            return Err("the schema is empty".to_owned());
        }
        let mut source = if is_descriptor(text) {
            Self::of_descriptor(text, budget)?
        } else {
            Self::of_text(text.trim_start_matches('\u{feff}'), budget)?
        };
        source.file.source_code_info = None;
        budget.check_file(&mut source.file, source.received.is_some())?;
        if source.received.is_none() {
            let moves_groups = text.contains("group ") && has_confluents_layout(text);
            source.file.message_type.iter_mut().for_each(|it| move_generated_messages(it, moves_groups));
            import_confluent_options(&mut source.file);
        }
        Ok(source)
    }

    fn of_text(text: &str, budget: &mut Budget) -> Result<Self, String> {
        if limits::tokens(text).next() == Some(b"edition") {
            return Err(NO_EDITIONS.to_owned());
        }
        budget.check_text(text)?;
        // Only `Debug` prints the position, as `file:line:column: reason`.
        let file = protox::file::File::from_source("", text).map_err(|error| {
            let error: String = format!("{error:?}").chars().take(300).collect();
            error.strip_prefix(':').map_or_else(|| error.clone(), |positioned| format!("line {positioned}"))
        })?;
        Ok(Self::of(file.into()))
    }

    fn of_descriptor(text: &str, budget: &mut Budget) -> Result<Self, String> {
        let bytes = descriptor_bytes(text)?;
        budget.check_descriptor(&bytes)?;
        let file = FileDescriptorProto::decode(bytes.as_slice()).map_err(|_| not_protobuf(text))?;
        budget.add_custom_option_bytes(bytes.len().saturating_sub(file.encoded_len()))?;
        Ok(Self { received: Some(bytes), ..Self::of(file) })
    }

    pub(super) fn remove_options(&mut self) {
        visit_options(&mut self.file, &mut |options| options.remove());
        self.received = None;
    }
}

/// Returns an encoded file with the name, the imports and the syntax of `header`.
pub(super) fn with_header(encoded: &[u8], header: &FileDescriptorProto) -> Result<Vec<u8>, String> {
    let mut out = header.encode_to_vec();
    let mut reader = Reader(encoded);
    while let Some((number, value)) = reader.field().map_err(|_| "the descriptor is malformed")? {
        if !HEADER_FIELDS.contains(&number) {
            value.write_field(number, &mut out);
        }
    }
    Ok(out)
}

/// Version 0.2.0 stored texts in other layouts and counted their groups. Their records still do.
fn has_confluents_layout(text: &str) -> bool {
    // Normalization orders the options of a field differently.
    let sorted = |text: &str| {
        let mut bytes = text.as_bytes().to_vec();
        bytes.sort_unstable();
        bytes
    };
    syntax::File::read(text)
        .and_then(|file| file.print())
        .is_ok_and(|printed| sorted(&printed) == sorted(text))
}

/// Java counts only the messages that a text declares, so groups and generated entries go behind.
fn move_generated_messages(message: &mut DescriptorProto, moves_groups: bool) {
    let groups = message.field.iter().filter(|field| moves_groups && field.r#type() == Type::Group);
    let groups: BTreeSet<_> = groups.map(|field| field.type_name()).collect_tree();
    message.nested_type.iter_mut().for_each(|nested| move_generated_messages(nested, moves_groups));
    // In a declared entry, the option is still uninterpreted.
    let is_entry = |nested: &DescriptorProto| nested.options.as_ref().is_some_and(|it| it.map_entry());
    message.nested_type.sort_by_key(|nested| (is_entry(nested), groups.contains(nested.name())));
}

/// Accepts Confluent's options without their import, and in packages such as `io.confluent.x`,
/// where the rules of scopes would hide them.
fn import_confluent_options(file: &mut FileDescriptorProto) {
    let mut is_used = false;
    visit_options(file, &mut |options| {
        for part in options.uninterpreted().iter_mut().filter_map(|option| option.name.first_mut()) {
            if part.is_extension && is_confluent_option(&part.name_part) {
                part.name_part.insert(0, '.');
                is_used = true;
            }
        }
    });
    let is_imported = file.dependency.iter().any(|name| name.ends_with("meta.proto"));
    if is_used && !is_imported && file.package() != "confluent" {
        file.dependency.push(CONFLUENT_META.to_owned());
    }
}

pub(super) fn is_confluent_option(name: &str) -> bool {
    let element = name.strip_prefix("confluent.").and_then(|name| name.strip_suffix("_meta"));
    matches!(element, Some("file" | "message" | "field" | "enum" | "enum_value"))
}
