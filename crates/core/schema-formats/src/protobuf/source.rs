//! Reads one file from a text or from a descriptor in base64. Its names are not resolved yet.

use std::collections::BTreeMap;

use base64::{
    Engine, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use prost::Message;
use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto};

use super::{
    limits::{self, Budget, NO_EDITIONS},
    qualified,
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
    /// For each nested message of a text, its index if the generated map entries stayed in place.
    pub(super) protoc_indexes: BTreeMap<String, usize>,
}

/// A text with a declaration has a space, `;` or `{`, so it is never mistaken for base64.
pub(super) fn is_descriptor(text: &str) -> bool {
    text.trim().bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte))
}

impl Source {
    pub(super) fn of(file: FileDescriptorProto) -> Self {
        Self { file, received: None, protoc_indexes: BTreeMap::new() }
    }

    pub(super) fn read(text: &str, budget: &mut Budget) -> Result<Self, String> {
        if text.trim().is_empty() {
            return Err("the schema is empty".to_owned());
        }
        let mut source = if is_descriptor(text) {
            Self::of_descriptor(text.trim(), budget)?
        } else {
            Self::of_text(text.trim_start_matches('\u{feff}'), budget)?
        };
        source.file.source_code_info = None;
        budget.check_file(&mut source.file, source.received.is_some())?;
        if source.received.is_none() {
            let package = source.file.package().to_owned();
            for message in &mut source.file.message_type {
                move_map_entries(&package, message, &mut source.protoc_indexes);
            }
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
        let invalid = || format!("`{}` is neither Protobuf text nor a descriptor in base64", excerpt(text));
        let bytes = BASE64.decode(text).map_err(|_| invalid())?;
        budget.check_descriptor(&bytes)?;
        let file = FileDescriptorProto::decode(bytes.as_slice()).map_err(|_| invalid())?;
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

/// Java counts only the messages that a text declares, so the generated entries go behind them.
fn move_map_entries(
    scope: &str,
    message: &mut DescriptorProto,
    protoc_indexes: &mut BTreeMap<String, usize>,
) {
    let scope = qualified(scope, message.name());
    for (index, nested) in message.nested_type.iter_mut().enumerate() {
        protoc_indexes.insert(qualified(&scope, nested.name()), index);
        move_map_entries(&scope, nested, protoc_indexes);
    }
    // In a declared entry, the option is still uninterpreted.
    message.nested_type.sort_by_key(|nested| nested.options.as_ref().is_some_and(|it| it.map_entry()));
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
