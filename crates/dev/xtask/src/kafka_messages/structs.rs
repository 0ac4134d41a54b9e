//! Generates a Rust structure: the type, its default values, and its codec.

use super::{schema::Field, versions::Versions};

/// Maximum length of a line.
const LINE_WIDTH: usize = 110;

/// A structure of a schema.
pub(super) struct Struct<'a> {
    /// The Rust name.
    pub(super) name: String,
    pub(super) about: String,
    /// The versions in which it is used.
    pub(super) versions: Versions,
    pub(super) fields: &'a [Field],
}

/// A field of the Rust structure.
struct Member<'a> {
    field: &'a Field,
    name: String,
    rust_type: String,
    /// The versions that contain the field.
    versions: Versions,
    /// Whether it can be null in some version. Its type is then an `Option`.
    nullable: bool,
    kind: TypeKind,
}

/// The kind of a type, which determines how its default value is written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TypeKind {
    Number,
    Float,
    Bool,
    ErrorCode,
    Uuid,
    Text,
    Bytes,
    Records,
    Array,
    Struct,
}

/// Generates the code of a structure.
pub(super) fn render(of: &Struct<'_>, rename: &dyn Fn(&str) -> String) -> Result<String, String> {
    let all = of.versions;
    let mut members = Vec::new();
    for field in of.fields {
        let versions = field.versions.and(all);
        // Omits fields that no supported version contains.
        if !versions.is_none() {
            members.push(member(field, versions, rename)?);
        }
    }
    let plain_default = members.iter().all(|member| member.has_rust_default());
    let derives =
        if plain_default { "Debug, Clone, PartialEq, Eq, Default" } else { "Debug, Clone, PartialEq, Eq" };
    let mut text = format!("{}#[derive({derives})]\npub struct {} {{\n", doc(&of.about, 0), of.name);
    for member in &members {
        text.extend(member.remarks(all).map(|remarks| doc(&remarks, 4)));
        text += &format!("pub {}: {},\n", member.name, member.rust_type);
    }
    text += "}\n\n";
    if !plain_default {
        text += &format!("impl Default for {} {{ fn default() -> Self {{ Self {{\n", of.name);
        for member in &members {
            text += &format!("{}: {},\n", member.name, member.default()?);
        }
        text += "} } }\n\n";
    }
    text +=
        &format!("impl Struct for {} {{\n{}{}}}\n\n", of.name, decode(&members, all), encode(&members, all)?);
    Ok(text)
}

fn decode(members: &[Member<'_>], all: Versions) -> String {
    let mut body = Branches::default();
    let mut tags = String::new();
    for member in members {
        let name = &member.name;
        let field = &member.field.name;
        let read = match member.nulls_differ() {
            _ if member.is_nullable_tag() => format!("this.{name} = decoder.read_nullable_tag(\"{field}\")?"),
            Some(nulls) => format!(
                "this.{name} = if {} {{ decoder.read(\"{field}\")? }} else {{ decoder.read_some(\"{field}\")? }}",
                nulls.condition(member.versions).unwrap_or_default(),
            ),
            None => format!("this.{name} = decoder.read(\"{field}\")?"),
        };
        match member.field.tag {
            // In versions without this tag, it is skipped like any unknown tag.
            Some(tag) => match member.versions.condition(all) {
                Some(condition) => tags += &format!("{tag} if {condition} => {read},\n"),
                None => tags += &format!("{tag} => {read},\n"),
            },
            None => body.push(member.versions.condition(all), &format!("{read};\n"), ""),
        }
    }
    let end = match tags.as_str() {
        "" => "decoder.skip_tags()?;\n".to_owned(),
        tags => format!(
            "decoder.tags(|tag, decoder| {{\nmatch tag {{\n{tags}_ => return Ok(false),\n}}\nOk(true)\n}})?;\n"
        ),
    };
    let body = body.finish() + &end;
    format!(
        "fn decode(decoder: &mut Decoder<'_>) -> Result<Self, DecodeError> {{\n{}let mut this = Self::default();\n\
         {body}Ok(this)\n}}\n\n",
        version_line(&body, "decoder"),
    )
}

fn encode(members: &[Member<'_>], all: Versions) -> Result<String, String> {
    let mut body = Branches::default();
    let mut tags = Branches::default();
    // Tagged fields must be in the order of their tags (KIP-482).
    let mut members: Vec<_> = members.iter().collect();
    members.sort_by_key(|member| member.field.tag);
    for member in members {
        let name = &member.name;
        let field = &member.field.name;
        let condition = member.versions.condition(all);
        let absent = match member.field.ignorable {
            true => String::new(),
            false => format!("encoder.absent(\"{field}\", {})?;\n", member.is_default(true)?),
        };
        match (member.field.tag, member.nulls_differ()) {
            (Some(tag), _) => {
                let default = member.is_default(false)?;
                let method = if member.is_nullable_tag() { "nullable_tag" } else { "tag" };
                let write =
                    format!("encoder.{method}(&mut tags, {tag}, \"{field}\", &self.{name}, {default})?;\n");
                tags.push(condition, &write, &absent);
            }
            (None, Some(nulls)) => {
                let mut write = Branches::default();
                write.push(
                    nulls.condition(member.versions),
                    &format!("encoder.write(\"{field}\", &self.{name})?;\n"),
                    &format!("encoder.write_some(\"{field}\", &self.{name})?;\n"),
                );
                body.push(condition, &write.finish(), &absent);
            }
            (None, None) => {
                body.push(condition, &format!("encoder.write(\"{field}\", &self.{name})?;\n"), &absent);
            }
        }
    }
    let end = match tags.finish() {
        tags if tags.is_empty() => "encoder.no_tags();\n".to_owned(),
        tags => format!("let mut tags = encoder.begin_tags();\n{tags}encoder.end_tags(tags);\n"),
    };
    let body = body.finish() + &end;
    Ok(format!(
        "fn encode(&self, encoder: &mut Encoder) -> Result<(), EncodeError> {{\n{}{body}Ok(())\n}}\n",
        version_line(&body, "encoder"),
    ))
}

fn version_line(body: &str, codec: &str) -> String {
    let used = ["version >", "version <", "version ==", "&version"].iter().any(|usage| body.contains(usage));
    if used { format!("let version = {codec}.version();\n") } else { String::new() }
}

/// Statements that apply only to certain versions. Adjacent statements for the same versions share
/// one `if`.
#[derive(Default)]
struct Branches {
    text: String,
    condition: Option<String>,
    then: String,
    or_else: String,
}

impl Branches {
    /// Without a condition, `or_else` is unreachable and omitted.
    fn push(&mut self, condition: Option<String>, then: &str, or_else: &str) {
        if condition != self.condition {
            self.close();
            self.condition = condition;
        }
        self.then += then;
        self.or_else += or_else;
    }

    fn close(&mut self) {
        let then = std::mem::take(&mut self.then);
        let or_else = std::mem::take(&mut self.or_else);
        self.text += &match (self.condition.take(), or_else.as_str()) {
            (None, _) => then,
            (Some(condition), "") => format!("if {condition} {{ {then} }}\n"),
            (Some(condition), or_else) => format!("if {condition} {{ {then} }} else {{ {or_else} }}\n"),
        };
    }

    fn finish(mut self) -> String {
        self.close();
        self.text
    }
}

fn member<'a>(
    field: &'a Field,
    versions: Versions,
    rename: &dyn Fn(&str) -> String,
) -> Result<Member<'a>, String> {
    let (kind, base) = rust_type(field, rename)?;
    // Null records are decoded as empty ones and never written.
    let nullable = kind != TypeKind::Records && !field.nullable_versions.and(versions).is_none();
    if field.tag.is_some() && !field.tagged_versions.covers(versions) {
        return Err(format!(
            "field {} is tagged in only some of its versions, which the generator does not support",
            field.name
        ));
    }
    if field.tag.is_some() && nullable && !field.nullable_versions.covers(versions) {
        return Err(format!(
            "tagged field {} is nullable in only some of its versions, which the generator does not support",
            field.name
        ));
    }
    let rust_type = if nullable { format!("Option<{base}>") } else { base };
    let name = match snake_case(&field.name).as_str() {
        name @ ("type" | "match") => format!("r#{name}"),
        name => name.to_owned(),
    };
    Ok(Member { field, name, rust_type, versions, nullable, kind })
}

fn rust_type(field: &Field, rename: &dyn Fn(&str) -> String) -> Result<(TypeKind, String), String> {
    if let Some(element) = field.kind.strip_prefix("[]") {
        return Ok((TypeKind::Array, format!("Vec<{}>", simple_type(element, rename)?.1)));
    }
    match field.kind.as_str() {
        "int16" if field.name.ends_with("ErrorCode") => Ok((TypeKind::ErrorCode, "ErrorCode".to_owned())),
        kind => simple_type(kind, rename),
    }
}

fn simple_type(kind: &str, rename: &dyn Fn(&str) -> String) -> Result<(TypeKind, String), String> {
    let (kind, name) = match kind {
        "int8" => (TypeKind::Number, "i8"),
        "int16" => (TypeKind::Number, "i16"),
        "uint16" => (TypeKind::Number, "u16"),
        "int32" => (TypeKind::Number, "i32"),
        "int64" => (TypeKind::Number, "i64"),
        "float64" => (TypeKind::Float, "Float64"),
        "bool" => (TypeKind::Bool, "bool"),
        "uuid" => (TypeKind::Uuid, "Uuid"),
        "string" => (TypeKind::Text, "String"),
        "bytes" => (TypeKind::Bytes, "Bytes"),
        "records" => (TypeKind::Records, "Records"),
        name if name.starts_with(|first: char| first.is_ascii_uppercase()) => {
            return Ok((TypeKind::Struct, rename(name)));
        }
        other => return Err(format!("type `{other}` is not known to the generator")),
    };
    Ok((kind, name.to_owned()))
}

impl Member<'_> {
    /// The versions in which the field can be null; `None` if it is nullable in all of its versions
    /// or in none.
    fn nulls_differ(&self) -> Option<Versions> {
        let nulls = self.field.nullable_versions.and(self.versions);
        (self.nullable && nulls != self.versions).then_some(nulls)
    }

    /// Whether it is a tagged structure that can be null, which has a special encoding.
    fn is_nullable_tag(&self) -> bool {
        self.field.tag.is_some() && self.nullable && self.kind == TypeKind::Struct
    }

    /// The default value from the schema. If the schema has none, the default is the empty value,
    /// not null.
    fn default_text(&self) -> String {
        match &self.field.default {
            None => String::new(),
            Some(serde_json::Value::String(text)) => text.clone(),
            Some(other) => other.to_string(),
        }
    }

    /// Whether the schema's default equals the `Default` of the Rust type.
    fn has_rust_default(&self) -> bool {
        match self.default_text().as_str() {
            "null" => true,
            "" => !self.nullable,
            text => matches!(text, "0" | "false"),
        }
    }

    fn default(&self) -> Result<String, String> {
        let text = self.default_text();
        Ok(match (self.kind, text.as_str()) {
            (_, "null") => "None".to_owned(),
            _ if self.nullable && text.is_empty() => "Some(Default::default())".to_owned(),
            (TypeKind::Number, "") => "0".to_owned(),
            (TypeKind::Number, text) => number(text)?.to_string(),
            (TypeKind::Bool, text) => (text == "true").to_string(),
            (_, "" | "0") => "Default::default()".to_owned(),
            (_, text) => {
                return Err(format!("field {} has the unsupported default `{text}`", self.field.name));
            }
        })
    }

    /// The expression that tests for the default value. With `null_is_empty`, null and empty are
    /// equal.
    fn is_default(&self, null_is_empty: bool) -> Result<String, String> {
        let text = self.default_text();
        let this = format!("self.{}", self.name);
        Ok(match self.kind {
            _ if self.nullable && text == "null" => format!("{this}.is_none()"),
            TypeKind::Text | TypeKind::Array | TypeKind::Bytes if self.nullable && null_is_empty => {
                format!("{this}.as_ref().is_none_or(|value| value.is_empty())")
            }
            TypeKind::Text | TypeKind::Array | TypeKind::Bytes if self.nullable => {
                format!("{this}.as_ref().is_some_and(|value| value.is_empty())")
            }
            TypeKind::Struct if self.nullable && null_is_empty => format!("{this}.is_none()"),
            TypeKind::Struct if self.nullable => format!("{this} == Some(Default::default())"),
            TypeKind::Number => format!("{this} == {}", self.default()?),
            TypeKind::Bool if text == "true" => this,
            TypeKind::Bool => format!("!{this}"),
            TypeKind::ErrorCode => format!("{this}.is_none()"),
            TypeKind::Uuid => format!("{this}.is_nil()"),
            TypeKind::Struct | TypeKind::Float => format!("{this} == {}::default()", self.rust_type),
            TypeKind::Text | TypeKind::Array | TypeKind::Bytes | TypeKind::Records => {
                format!("{this}.is_empty()")
            }
        })
    }

    /// The versions in which the field exists or can be null, if they are not all versions.
    fn remarks(&self, all: Versions) -> Option<String> {
        let nulls = self.field.nullable_versions.and(self.versions);
        let remarks = [
            self.versions.words(all),
            self.nulls_differ().and_then(|_| nulls.words(self.versions)).map(|words| format!("null {words}")),
        ];
        let mut text = remarks.into_iter().flatten().collect::<Vec<_>>().join("; ");
        text.get_mut(..1)?.make_ascii_uppercase();
        Some(text)
    }
}

fn number(text: &str) -> Result<i64, String> {
    let parsed = match text.strip_prefix("0x") {
        Some(hex) => i64::from_str_radix(hex, 16),
        None => text.parse(),
    };
    parsed.map_err(|error| format!("invalid default `{text}`: {error}"))
}

/// Formats a doc comment with line breaks.
fn doc(about: &str, indent: usize) -> String {
    let about = about.trim().trim_end_matches('.');
    let text = format!("{about}.");
    let mut lines = vec![String::new()];
    for word in text.split_whitespace() {
        let line = lines.last_mut().filter(|line| line.len() + word.len() + indent + 5 <= LINE_WIDTH);
        match line {
            Some(line) if line.is_empty() => *line += word,
            Some(line) => *line += &format!(" {word}"),
            None => lines.push(word.to_owned()),
        }
    }
    lines.iter().map(|line| format!("/// {line}\n")).collect()
}

/// Converts `FetchOffset` to `fetch_offset`. A run of capitals counts as one word.
pub(super) fn snake_case(name: &str) -> String {
    let letters: Vec<char> = name.chars().collect();
    let mut out = String::new();
    for (index, letter) in letters.iter().enumerate() {
        let after_small =
            index > 0 && letters.get(index - 1).is_some_and(|before| !before.is_ascii_uppercase());
        let before_small = letters.get(index + 1).is_some_and(char::is_ascii_lowercase);
        if letter.is_ascii_uppercase() && index > 0 && (after_small || before_small) {
            out.push('_');
        }
        out.push(letter.to_ascii_lowercase());
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_become_snake_case() {
        assert_eq!(snake_case("LogAppendTimeMs"), "log_append_time_ms");
        assert_eq!(snake_case("ACLOperations"), "acl_operations");
        assert_eq!(snake_case("timeoutMs"), "timeout_ms");
    }
}
