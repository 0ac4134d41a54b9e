//! Decides about each parameter and field of a request, so that none is dropped silently.
//!
//! An input works, or it is refused by name, or ignoring it cannot change a result. Unknown names
//! are refused unless they are unset, because clients send options that their user has not set.

use std::fmt;

use serde::{
    Deserializer as _,
    de::{MapAccess, Visitor},
};
use serde_json::value::RawValue;

use super::{RegistryCode, RegistryError};

/// The most characters of a name or a value in an error.
const QUOTED_CHARS_MAX: usize = 64;

/// The part of a request that has an input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InputPlace {
    /// The query of any request.
    Query,
    /// The body of a registration, a lookup or a compatibility test.
    Schema,
    /// The body of `PUT /config`.
    Config,
    /// The body of `PUT /mode`.
    Mode,
    /// The body of an import.
    Import,
    /// The body that names the mirror.
    Mirror,
}

#[derive(Debug, Clone, Copy)]
enum Treatment {
    /// The type of the body has the field.
    Works,
    /// The reference has the reason.
    Ignored,
    /// It must be unset. The text is the advice.
    Refused(&'static str),
    /// It must be absent or have this value. The second text is the advice.
    Fixed(&'static str, &'static str),
}

/// All inputs, except for the parameters that the parser of the query reads.
const INPUTS: &[(InputPlace, &[&str], Treatment)] = {
    use InputPlace::{Config, Import, Mirror, Mode, Query, Schema};
    use Treatment::{Fixed, Ignored, Refused, Works};
    &[
        (Query, &["aliases", "reference_format", "_"], Ignored),
        (Query, &["format"], Fixed("default", "use `resolved` or `serialized`")),
        (Query, &["referenceFormat"], Refused("a reference without a context is in that of its schema")),
        (Query, &["findTags"], Refused("read the tags in the text of the schema")),
        (Query, &["ruleType"], Refused("filter the list by its field `ruleSet`")),
        (Query, &["resourceType", "associationType", "lifecycle"], Refused("there are no associations")),
        (Query, &["deletedAsNegative"], Refused("use `deletedOnly`")),
        (Schema, &["schema", "schemaType", "references", "metadata", "ruleSet"], Works),
        (Schema, &["id", "version", "guid"], Works),
        (Schema, &["subject", "ts", "deleted", "user", "maxId"], Ignored),
        (
            Schema,
            &["schemaTagsToAdd", "schemaTagsToRemove", "propagateSchemaTags"],
            Refused("write the tags into the schema or its `metadata`"),
        ),
        (Config, &["compatibility", "compatibilityLevel", "compatibilityPolicy"], Works),
        (Config, &["compatibilityGroup", "normalize"], Works),
        (Config, &["alias", "aliasForDeks"], Refused("use the name of the subject")),
        (
            Config,
            &["defaultMetadata", "overrideMetadata", "defaultRuleSet", "overrideRuleSet"],
            Refused("send `metadata` and `ruleSet` with the schema"),
        ),
        (Config, &["validateFields"], Refused("the registry does not check reserved names")),
        (Config, &["validateRules"], Refused("only the clients run rules")),
        (Config, &["validateNewSchemas"], Fixed("true", "add such a schema in IMPORT mode")),
        (Mode, &["mode"], Works),
        (Import, &["versions", "settings", "nextIds", "retiredGuids", "dryRun"], Works),
        (Mirror, &["mirror"], Works),
    ]
};

impl InputPlace {
    /// Checks one input. `value` is the text of a parameter, or the JSON of a field.
    ///
    /// # Errors
    /// Returns an error that names the input if the registry would not do what it asks for.
    pub fn check(self, name: &str, value: &str) -> Result<(), RegistryError> {
        let row = INPUTS.iter().find(|(place, names, _)| *place == self && names.contains(&name));
        let reason = match row.map(|(_, _, treatment)| *treatment) {
            Some(Treatment::Works | Treatment::Ignored) => return Ok(()),
            Some(Treatment::Fixed(only, _)) if is_word(value, only) || is_absent(value) => return Ok(()),
            Some(Treatment::Fixed(_, advice)) => format!("cannot be `{}`; {advice}", shorten(value)),
            _ if is_unset(value) => return Ok(()),
            Some(Treatment::Refused(advice)) => format!("is not supported; {advice}"),
            None if self == Self::Schema => {
                "is unknown; remove it, or move it into the JSON string in the field `schema`".to_owned()
            }
            None => "is unknown; check its spelling".to_owned(),
        };
        let problem = format!("`{}` {reason}", shorten(name));
        Err(match self {
            Self::Query => RegistryError::new(RegistryCode::BAD_REQUEST, format!("The parameter {problem}")),
            Self::Schema => RegistryError::invalid_schema(format_args!("the field {problem}")),
            Self::Config => RegistryError::not_permitted(format!("The setting {problem}")),
            Self::Mode => RegistryError::invalid_mode(format_args!("the field {problem}")),
            Self::Import | Self::Mirror => {
                RegistryError::new(RegistryCode::BAD_REQUEST, format!("The field {problem}"))
            }
        })
    }

    /// Checks each field of a body. The parser of its type reports invalid JSON.
    ///
    /// # Errors
    /// Returns the first error of [`check`](Self::check).
    pub fn check_body(self, json: &[u8]) -> Result<(), RegistryError> {
        let mut result = Ok(());
        visit_fields(json, &mut |name, value| {
            if result.is_ok() {
                result = self.check(name, value);
            }
        });
        result
    }

    /// Reads a parameter that is `true` or `false`, in any case.
    ///
    /// # Errors
    /// Returns an error for other values, such as `1` and `yes`.
    pub fn read_flag(name: &str, value: &str) -> Result<bool, RegistryError> {
        let is_set = is_word(value, "true");
        if is_set || is_unset(value) {
            return Ok(is_set);
        }
        let message = format!("The parameter `{name}` cannot be `{}`; use `true` or `false`", shorten(value));
        Err(RegistryError::new(RegistryCode::BAD_REQUEST, message))
    }
}

/// Compares without case and white space.
fn is_word(value: &str, word: &str) -> bool {
    value.bytes().filter(|it| !it.is_ascii_whitespace()).map(|it| it.to_ascii_lowercase()).eq(word.bytes())
}

/// Python and JavaScript print a missing argument as `None` and `undefined`.
fn is_absent(value: &str) -> bool {
    ["", "null", "none", "undefined"].iter().any(|word| is_word(value, word))
}

fn is_unset(value: &str) -> bool {
    is_absent(value) || ["false", "\"\"", "[]", "{}"].iter().any(|word| is_word(value, word))
}

fn shorten(text: &str) -> String {
    text.chars().take(QUOTED_CHARS_MAX).collect()
}

/// Passes the name and the JSON of each field to `visit`, up to the first syntax error. It builds
/// no tree, which could be 100 times as large as the body.
pub(super) fn visit_fields(json: &[u8], visit: &mut dyn FnMut(&str, &str)) {
    struct Fields<'a>(&'a mut dyn FnMut(&str, &str));

    impl<'de> Visitor<'de> for Fields<'_> {
        type Value = ();

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
            while let Some((name, value)) = fields.next_entry::<String, &RawValue>()? {
                self.0(&name, value.get());
            }
            Ok(())
        }
    }

    let _ = serde_json::Deserializer::from_slice(json).deserialize_map(Fields(visit));
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::{Value, from_value, json, to_value};

    use super::*;
    use crate::{ConfigUpdate, ImportRequest, RegistryMirror, SchemaRequest};

    #[test]
    fn the_fields_that_work_are_those_of_the_types() {
        let schema = json!({"references": [{"name": "a", "subject": "a", "version": 1}], "metadata": {},
            "ruleSet": {}, "id": 1, "version": 1, "guid": "095d71cf-1255-6b9d-5e33-0ad575b3df5d"});
        let config = json!({"compatibility": "NONE", "compatibilityPolicy": "STRICT",
            "compatibilityGroup": "a", "normalize": true});
        let mut config = to_value(from_value::<ConfigUpdate>(config).unwrap()).unwrap();
        config["compatibilityLevel"] = Value::Null;
        for (place, body) in [
            (InputPlace::Schema, to_value(from_value::<SchemaRequest>(schema).unwrap()).unwrap()),
            (InputPlace::Config, config),
            (InputPlace::Import, to_value(ImportRequest::default()).unwrap()),
            (InputPlace::Mirror, to_value(RegistryMirror::default()).unwrap()),
        ] {
            let rows = INPUTS.iter().filter(|row| row.0 == place && matches!(row.2, Treatment::Works));
            let listed: BTreeSet<&str> = rows.flat_map(|row| row.1).copied().collect();
            assert_eq!(listed, body.as_object().unwrap().keys().map(String::as_str).collect());
        }
    }

    #[test]
    fn the_reference_lists_each_input_that_is_refused_or_ignored() {
        let page = include_str!("../../../../../docs/reference/schema-registry.md");
        let section = |title| page.split_once(title).unwrap().1.split_once("\n#").unwrap().0;
        for (place, names, treatment) in INPUTS {
            let (title, is_refused) = match treatment {
                Treatment::Works => continue,
                Treatment::Ignored => ("### Ignored", false),
                Treatment::Refused(_) | Treatment::Fixed(..) => ("### Refused", true),
            };
            for name in *names {
                assert!(section(title).contains(&format!("`{name}`")), "{title} lacks `{name}`");
                assert_eq!(place.check(name, "null"), Ok(()));
                let error = place.check(name, "7").err();
                assert_eq!(error.map(|it| it.message.contains(name)), is_refused.then_some(true), "{name}");
            }
        }
    }

    #[test]
    fn an_unknown_field_must_be_unset() {
        let check = |json: &str| InputPlace::Config.check_body(json.as_bytes()).map_err(|it| it.message);
        assert_eq!(check(r#"{"a": null, "b": false, "c": "", "d": [ ], "e": {}}"#), Ok(()));
        for value in ["true", "0", "\"none\"", "[null]", "{\"a\": 1}"] {
            let error = check(&format!(r#"{{"normalize": true, "\u0061": {value}, "b": 1}}"#));
            assert_eq!(error.unwrap_err(), "The setting `a` is unknown; check its spelling");
        }
        assert_eq!(check(r#"{"validateNewSchemas": true}"#), Ok(()));
        assert!(check(r#"{"validateNewSchemas": false}"#).is_err());
    }
}
