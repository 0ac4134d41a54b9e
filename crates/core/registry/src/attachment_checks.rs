//! Checks the `metadata` and the `ruleSet` of a new version. Clients cannot read invalid ones.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::{Attachment, RegistryError, SchemaDraft};

/// The longest name of a rule, in characters.
const RULE_NAME_CHARS_MAX: usize = 256;

const RECORD_MODES: &[&str] = &["WRITE", "READ", "WRITEREAD"];

/// The lists of a rule set, with the modes of their rules.
const RULE_LISTS: [(&str, &[&str]); 3] = [
    ("migrationRules", &["UPGRADE", "DOWNGRADE", "UPDOWN"]),
    ("domainRules", RECORD_MODES),
    ("encodingRules", RECORD_MODES),
];

impl SchemaDraft {
    /// Checks the attachments in the request. Inherited ones can come from an import, and stay.
    ///
    /// # Errors
    /// Returns an error that names the invalid member.
    pub fn check_attachments(&self) -> Result<(), RegistryError> {
        let tree = |it: &Option<Attachment>| {
            it.as_ref().and_then(Attachment::to_text).map(|text| text.to_value()).unwrap_or_default()
        };
        check_metadata(&tree(&self.metadata)).map_err(RegistryError::invalid_schema)?;
        check_rule_set(&tree(&self.rule_set)).map_err(RegistryError::invalid_rule_set)
    }
}

/// The members that must have one of these forms if they are present.
type Forms = [(&'static str, fn(&Value) -> bool, &'static str)];

fn check_members(object: &Value, path: &str, forms: &Forms) -> Result<(), String> {
    match forms.iter().find(|(name, is_valid, _)| object.get(name).is_some_and(|it| !is_valid(it))) {
        Some((name, _, form)) => Err(format!("`{path}.{name}` must be {form}")),
        None => Ok(()),
    }
}

fn is_scalar(value: &Value) -> bool {
    !value.is_array() && !value.is_object()
}

fn is_list(value: &Value) -> bool {
    value.as_array().is_some_and(|items| items.iter().all(is_scalar))
}

fn is_map(value: &Value) -> bool {
    value.as_object().is_some_and(|members| members.values().all(is_scalar))
}

fn check_metadata(metadata: &Value) -> Result<(), String> {
    let forms: &Forms = &[
        ("tags", |it| it.as_object().is_some_and(|it| it.values().all(is_list)), "an object of lists"),
        ("properties", is_map, "an object of strings"),
        ("sensitive", is_list, "a list of strings"),
    ];
    check_members(metadata, "metadata", forms)
}

fn check_rule_set(rule_set: &Value) -> Result<(), String> {
    read_word(rule_set, "ruleSet", "enableAt", "ALL", &["ALL", "CLIENT", "GATEWAY", "SERVER", "NONE"])?;
    let mut names = BTreeSet::new();
    for (list, modes) in RULE_LISTS {
        let Some(rules) = rule_set.get(list) else { continue };
        let rules = rules.as_array().ok_or_else(|| format!("`ruleSet.{list}` must be a list"))?;
        for (index, rule) in rules.iter().enumerate() {
            let path = format!("ruleSet.{list}[{index}]");
            let name = check_rule(rule, &path, modes)?;
            if !names.insert(name) {
                return Err(format!("`{path}.name` is `{name}`, which another rule has"));
            }
        }
    }
    Ok(())
}

/// Returns the name of a valid rule.
fn check_rule<'a>(rule: &'a Value, path: &str, modes: &[&str]) -> Result<&'a str, String> {
    let text = |member| rule.get(member).and_then(Value::as_str);
    let is_name = |name: &&str| {
        name.starts_with(|it: char| it.is_alphabetic() || it == '_')
            && name.chars().all(|it| it.is_alphanumeric() || it == '_' || it == '-')
            && name.chars().count() <= RULE_NAME_CHARS_MAX
    };
    let name = text("name").filter(is_name).ok_or_else(|| {
        format!(
            "`{path}.name` must have 1 to {RULE_NAME_CHARS_MAX} letters, digits, `_` and `-`, and begin \
             with a letter or `_`"
        )
    })?;
    text("type").ok_or_else(|| format!("`{path}.type` must be a string, such as `CEL`"))?;
    read_word(rule, path, "kind", "TRANSFORM", &["TRANSFORM", "CONDITION"])?;
    let mode = read_word(rule, path, "mode", "WRITEREAD", modes)?;
    for action in ["onSuccess", "onFailure"] {
        if text(action).is_some_and(|it| it.contains(',')) && !matches!(mode, "WRITEREAD" | "UPDOWN") {
            return Err(format!("`{path}.{action}` has two actions, but the mode {mode} has one direction"));
        }
    }
    let forms: &Forms = &[
        ("tags", is_list, "a list of strings"),
        ("params", is_map, "an object of strings"),
        ("expr", is_scalar, "a string"),
        ("disabled", Value::is_boolean, "`true` or `false`"),
    ];
    check_members(rule, path, forms).map(|()| name)
}

fn read_word<'a>(
    object: &'a Value,
    path: &str,
    name: &str,
    default: &'a str,
    words: &[&str],
) -> Result<&'a str, String> {
    let word = object.get(name).map_or(Some(default), Value::as_str).filter(|word| words.contains(word));
    word.ok_or_else(|| format!("`{path}.{name}` must be one of {}", words.join(", ")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_invalid_rule_is_named_by_its_path() {
        let valid = json!({"name": "_a-1", "type": "CEL", "onFailure": "ERROR,NONE"});
        assert_eq!(check_rule_set(&json!({"domainRules": [valid], "enableAt": "CLIENT"})), Ok(()));
        for (member, value) in [
            ("name", json!("1a")),
            ("name", json!("a b")),
            ("name", json!("a".repeat(257))),
            ("name", valid["name"].clone()),
            ("type", Value::Null),
            ("kind", json!("CHECK")),
            ("mode", json!("UPGRADE")),
            ("onSuccess", json!("NONE,NONE")),
            ("params", json!(["a"])),
        ] {
            let mut rule = json!({"name": "b", "type": "CEL", "mode": "WRITE"});
            rule[member] = value;
            let error =
                check_rule_set(&json!({"domainRules": [valid], "encodingRules": [rule]})).unwrap_err();
            assert!(error.starts_with(&format!("`ruleSet.encodingRules[0].{member}`")), "{error}");
        }
        assert!(check_rule_set(&json!({"migrationRules": [valid]})).is_err(), "the default is WRITEREAD");
    }

    #[test]
    fn metadata_has_the_form_that_clients_read() {
        let valid = json!({"tags": {"a": ["PII"]}, "properties": {"a": "b", "n": 1}, "sensitive": ["a"]});
        assert_eq!(check_metadata(&valid), Ok(()));
        for invalid in [json!({"tags": 5}), json!({"properties": {"a": {"b": 1}}}), json!({"sensitive": "a"})]
        {
            assert!(check_metadata(&invalid).is_err(), "{invalid}");
        }
    }
}
