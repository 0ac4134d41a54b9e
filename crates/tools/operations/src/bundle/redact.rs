//! Removes secrets from JSON.
//!
//! Servers already omit the secrets that they know. These rules cover `services.json`, the
//! responses to a node's certificate, and secrets that a user has put into a name by mistake.

use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde_json::Value;
use settings::services_json::redact_url;

const MASK: &str = "***";

static SECRET_NAME: LazyLock<Regex> = LazyLock::new(|| {
    pattern("(?i)^[^/]*(passw|secret|token|credential|jaas|(api|access|private).?key)[^/]*$")
});

/// A URL, an assignment such as `password=x`, an API token, or a JSON Web Token.
static SECRET_TEXT: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r#"(?x) (?<url> [a-z][a-z0-9]*://[^\s"]+ )
        | (?<name> (?i:password|secret|token)= ) [^\s"]+
        | dmq_[a-z2-7]{38}
        | eyJ[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+\.[A-Za-z0-9_-]*"#,
    )
});

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the pattern is valid")
}

pub(super) fn redact(json: &mut Value) {
    redact_below(json, false);
}

fn redact_below(json: &mut Value, is_secret: bool) {
    match json {
        Value::String(text) => *text = if is_secret { MASK.to_owned() } else { redact_text(text) },
        Value::Array(items) => items.iter_mut().for_each(|item| redact_below(item, is_secret)),
        Value::Object(fields) => {
            for (name, mut value) in std::mem::take(fields) {
                // The password in this URL can contain spaces and quotes.
                if let ("database", Value::String(url)) = (name.as_str(), &mut value) {
                    *url = redact_url(url);
                }
                redact_below(&mut value, is_secret || SECRET_NAME.is_match(&name));
                fields.insert(redact_text(&name), value);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn redact_text(text: &str) -> String {
    let replace = |found: &Captures<'_>| match found.name("url") {
        Some(url) => redact_url(url.as_str()),
        None => format!("{}{MASK}", found.name("name").map_or("", |name| name.as_str())),
    };
    SECRET_TEXT.replace_all(text, replace).into_owned()
}

#[cfg(test)]
mod tests {
    use access::token::ApiToken;
    use serde_json::json;

    use super::*;

    #[test]
    fn secrets_are_masked_and_the_rest_stays() {
        let token = ApiToken::new([7; 20]);
        let token = token.expose();
        let mut json = json!({
            "database": "postgres://dmq:a \"b@db/raft",
            "user": {"secret": {"salt": "abc", "iterations": 1}, "ssl.key.password": ["x"]},
            "message": "cannot open s3://id:key@bucket/a?sig=x with Password=x or eyJh.eyJz.c2ln",
            "metrics": format!("dmq_lag{{group=\"{token}\",url=\"http://a:1\"}} 5"),
            token: "orders",
        });
        redact(&mut json);
        let expected = json!({
            "database": "postgres://dmq:***@db/raft",
            "user": {"secret": {"salt": "***", "iterations": 1}, "ssl.key.password": ["***"]},
            "message": "cannot open s3://id:***@bucket/a with Password=*** or ***",
            "metrics": "dmq_lag{group=\"***\",url=\"http://a:1\"} 5",
            "***": "orders",
        });
        assert_eq!(json, expected);
    }
}
