//! Maps client certificates to user names: Kafka's `ssl.principal.mapping.rules`.

use common::{Principal, PrincipalName};
use regex::{Captures, Regex, RegexBuilder};
use thiserror::Error;

/// The maximum size of a compiled pattern, in bytes.
const PATTERN_BYTES_MAX: usize = 1024 * 1024;

/// Maps the distinguished name in a certificate to a user name. The first rule whose pattern
/// matches the whole name applies.
///
/// The rules are separated by commas. Each is `DEFAULT`, which uses the name unchanged, or
/// `RULE:pattern/replacement/`, followed by `L` for lower case or `U` for upper case.
#[derive(Debug, Clone)]
pub struct CertificateNames {
    rules: Vec<Rule>,
}

#[derive(Debug, Clone)]
enum Rule {
    Default,
    Replace { whole: Regex, pattern: Regex, replacement: String, case: Case },
}

#[derive(Debug, Clone, Copy)]
enum Case {
    Unchanged,
    Lower,
    Upper,
}

/// The reason why the rules are not valid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidRules {
    #[error("`{rest}` is not a rule; expected DEFAULT or RULE:pattern/replacement/ with an optional L or U")]
    Syntax {
        /// The rest of the text, starting with the invalid rule.
        rest: String,
    },
    /// A pattern is not a valid regular expression.
    #[error("the pattern `{pattern}` is invalid: {error}")]
    Pattern { pattern: String, error: String },
}

impl std::str::FromStr for CertificateNames {
    type Err = InvalidRules;

    fn from_str(text: &str) -> Result<Self, InvalidRules> {
        let mut rules = Vec::new();
        let mut rest = text.trim_start();
        while !rest.is_empty() {
            let (rule, after) = parse_rule(rest)?;
            rules.push(rule);
            let after = after.trim_start();
            rest = match after.strip_prefix(',') {
                Some(next) => next.trim_start(),
                None if after.is_empty() => after,
                None => return Err(InvalidRules::Syntax { rest: rest.to_owned() }),
            };
        }
        if rules.is_empty() {
            rules.push(Rule::Default);
        }
        Ok(Self { rules })
    }
}

impl CertificateNames {
    /// Returns the principal for a verified certificate. `distinguished_name` is the subject in RFC
    /// 2253 format, for example `CN=alice,O=example`. Returns `None` if no rule applies or the
    /// result is not a valid name; the connection must then be closed.
    pub fn principal(&self, distinguished_name: &str) -> Option<Principal> {
        let user = self.user(distinguished_name)?;
        PrincipalName::of_user(&user).ok().map(Principal::authenticated)
    }

    fn user(&self, name: &str) -> Option<String> {
        self.rules.iter().find_map(|rule| match rule {
            Rule::Default => Some(name.to_owned()),
            Rule::Replace { whole, pattern, replacement, case } => whole.is_match(name).then(|| {
                let user = pattern.replace_all(name, |found: &Captures<'_>| expand(replacement, found));
                match case {
                    Case::Unchanged => user.into_owned(),
                    Case::Lower => user.to_lowercase(),
                    Case::Upper => user.to_uppercase(),
                }
            }),
        })
    }
}

/// Parses the first rule of `text` and returns the text after it.
fn parse_rule(text: &str) -> Result<(Rule, &str), InvalidRules> {
    if let Some(rest) = text.strip_prefix("DEFAULT") {
        return Ok((Rule::Default, rest));
    }
    let parts = text.strip_prefix("RULE:").and_then(|rest| {
        let (pattern, rest) = split_at_slash(rest)?;
        let (replacement, rest) = split_at_slash(rest)?;
        Some((pattern, replacement, rest))
    });
    let Some((pattern, replacement, rest)) = parts else {
        return Err(InvalidRules::Syntax { rest: text.to_owned() });
    };
    let (case, rest) = match (rest.strip_prefix('L'), rest.strip_prefix('U')) {
        (Some(rest), _) => (Case::Lower, rest),
        (_, Some(rest)) => (Case::Upper, rest),
        (None, None) => (Case::Unchanged, rest),
    };
    let compile = |source: &str| {
        RegexBuilder::new(source)
            .size_limit(PATTERN_BYTES_MAX)
            // Each thread would keep a cache of up to 2 MiB for each pattern. Names are short.
            .dfa_size_limit(0)
            .build()
            .map_err(|error| InvalidRules::Pattern { pattern: pattern.to_owned(), error: error.to_string() })
    };
    let rule = Rule::Replace {
        whole: compile(&format!("^(?:{pattern})$"))?,
        pattern: compile(pattern)?,
        replacement: replacement.to_owned(),
        case,
    };
    Ok((rule, rest))
}

/// Splits the text at the first `/` that is not escaped with a backslash.
fn split_at_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    let slash = text.find(|character| {
        let found = character == '/' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        found
    })?;
    text.get(..slash).zip(text.get(slash + 1..))
}

/// Replaces `$1` with the first capture group, as in Java. A number with no matching group is
/// literal text, and a backslash escapes the next character.
fn expand(replacement: &str, found: &Captures<'_>) -> String {
    let mut result = String::new();
    let mut characters = replacement.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '\\' => result.extend(characters.next()),
            '$' => {
                let mut group = None;
                while let Some(digit) = characters.peek().and_then(|it| it.to_digit(10)) {
                    let longer = group.unwrap_or(0_usize).saturating_mul(10).saturating_add(digit as usize);
                    if longer >= found.len() {
                        break;
                    }
                    group = Some(longer);
                    characters.next();
                }
                match group {
                    Some(group) => result.push_str(found.get(group).map_or("", |it| it.as_str())),
                    None => result.push('$'),
                }
            }
            _ => result.push(character),
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(rules: &str, name: &str) -> Option<String> {
        rules.parse::<CertificateNames>().unwrap().user(name)
    }

    /// The cases of Kafka's `SslPrincipalMapperTest`.
    #[test]
    fn names_are_mapped_as_in_kafka() {
        let rules = "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L, \
                     RULE:^CN=(.*?),OU=(.*?),O=(.*?),L=(.*?),ST=(.*?),C=(.*?)$/$1@$2/L, \
                     RULE:^cn=(.*?),ou=(.*?),dc=(.*?),dc=(.*?)$/$1@$2/U, \
                     RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/U, \
                     DEFAULT";
        for (name, expected) in [
            ("CN=Duke,OU=ServiceUsers,O=Org,C=US", "duke"),
            ("CN=Duke,OU=SME,O=mycp,L=Fulton,ST=MD,C=US", "duke@sme"),
            ("cn=duke,ou=sme,dc=mycp,dc=com", "DUKE@SME"),
            ("cN=duke,OU=JavaSoft,O=Sun Microsystems", "DUKE"),
            ("OU=JavaSoft,O=Sun Microsystems,C=US", "OU=JavaSoft,O=Sun Microsystems,C=US"),
        ] {
            assert_eq!(user(rules, name).as_deref(), Some(expected));
        }
    }

    #[test]
    fn invalid_rules_are_rejected() {
        for rules in [
            "default",
            "DEFAULT/L",
            "DEFAULT/",
            "RULE:CN=(.*?),OU=ServiceUsers.*/$1",
            "rule:^CN=(.*?),OU=ServiceUsers.*$/$1/L/U",
            "RULE:^CN=(.*?),OU=ServiceUsers.*$/L",
            "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/U\\",
            "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/LU",
            "RULE:(/$1/",
            "RULE:a{1000}{1000}/$1/",
        ] {
            assert!(rules.parse::<CertificateNames>().is_err(), "{rules}");
        }
    }

    #[test]
    fn patterns_match_the_whole_name() {
        assert_eq!(user("RULE:CN=a/x/", "CN=ab"), None);
        assert_eq!(user("RULE:CN=(a\\/b)/\\$1-$1$2\\/$/", "CN=a/b").as_deref(), Some("$1-a/b$2/$"));
        assert_eq!(user("", "CN=a").as_deref(), Some("CN=a"));
        let rules: CertificateNames = "RULE:^CN=(.*)$/$1/".parse().unwrap();
        assert_eq!(rules.principal("CN=alice").unwrap().name().as_str(), "User:alice");
        assert_eq!(rules.principal("CN=*"), None, "this would be everyone");
        assert_eq!(rules.principal("CN="), None);
    }
}
