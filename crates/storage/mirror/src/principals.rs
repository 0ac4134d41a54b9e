//! Finds users of the source that have another name in this cluster, or none.
//!
//! Kafka names the user of a certificate by the whole subject, and this cluster by the common name,
//! unless their rules say otherwise. An ACL or a quota for the old name would apply to no client.

use std::collections::BTreeSet;

use access::CertificateNames;
use common::PrincipalName;

use crate::{Mirror, MirrorError};

/// The broker setting that reports `security.certificateNames`.
const RULES: &str = "ssl.principal.mapping.rules";

/// The rule that keeps the whole subject.
const WHOLE_SUBJECT: &str = "DEFAULT";

/// The ways in which both clusters name their users.
#[derive(Debug, Default)]
pub(crate) struct UserNames {
    /// The rules of this cluster, and those of the source. `None` if they are equal.
    rules: Option<(CertificateNames, String)>,
    /// The users with a password in one of the clusters. No rules apply to them.
    with_password: BTreeSet<String>,
}

/// A user whose name may not occur in this cluster.
#[derive(Debug)]
pub(crate) struct RenamedUser {
    /// The name of its certificate here, if it is known.
    pub(crate) name: Option<PrincipalName>,
    /// The problem and its solution.
    pub(crate) detail: String,
}

impl UserNames {
    pub(crate) async fn read(mirror: &Mirror, with_password: BTreeSet<String>) -> Result<Self, MirrorError> {
        let unknown = || MirrorError::Request(format!("the brokers do not report `{RULES}`; upgrade them"));
        let here = mirror.target.cluster.broker_setting(RULES).await?.ok_or_else(unknown)?;
        let source = match mirror.source.cluster.broker_setting(RULES).await {
            Err(error) if error.is_retriable() => return Err(error.into()),
            // Hosted clusters hide the settings of their brokers.
            found => found.ok().flatten(),
        };
        Self::new(&here, source.as_deref().unwrap_or(WHOLE_SUBJECT), with_password)
    }

    pub(crate) fn new(
        here: &str,
        source: &str,
        with_password: BTreeSet<String>,
    ) -> Result<Self, MirrorError> {
        let rules = here.parse().map_err(|error| MirrorError::Request(format!("`{RULES}`: {error}")))?;
        Ok(Self { rules: (here != source).then(|| (rules, source.to_owned())), with_password })
    }

    /// Returns `None` if the clients of this user have the same name in both clusters.
    pub(crate) fn renamed(&self, user: &str) -> Option<RenamedUser> {
        let (rules, source) = self.rules.as_ref()?;
        if self.with_password.contains(user) || user == PrincipalName::anonymous().user() {
            return None;
        }
        let name = rules.principal(user).filter(|_| is_subject(user)).map(|it| it.name().clone());
        let problem = match &name {
            Some(name) if name.user() == user => return None,
            Some(name) => format!("cannot occur here, where its certificate is `{name}`"),
            None if is_subject(user) => {
                "cannot occur here, because no rule accepts its certificate".to_owned()
            }
            None if source == WHOLE_SUBJECT => return None,
            None => {
                "may have another name here, because the source has other rules for certificates".to_owned()
            }
        };
        let detail = format!("`User:{user}` {problem}; set `security.certificateNames` to `{source}`");
        Some(RenamedUser { name, detail })
    }
}

/// Whether a name begins like a distinguished name (RFC 2253).
fn is_subject(user: &str) -> bool {
    let is_type = |name: &str| name.chars().all(|it| it.is_ascii_alphanumeric() || it == '.');
    user.split_once('=').is_some_and(|(name, value)| is_type(name) && !value.trim_matches('=').is_empty())
}

#[cfg(test)]
mod tests {
    use auth::authorizer::COMMON_NAME;

    use super::*;

    #[test]
    fn only_names_that_depend_on_different_rules_are_reported() {
        let lower_case = "RULE:^CN=([^,]*).*/$1/L";
        for (here, source, user, is_renamed) in [
            (COMMON_NAME, "DEFAULT", "CN=intern,O=Example", true),
            (COMMON_NAME, "DEFAULT", "O=Example", true),
            (COMMON_NAME, "DEFAULT", "intern", false),
            (COMMON_NAME, "DEFAULT", "with=password", false),
            ("DEFAULT", "DEFAULT", "CN=intern,O=Example", false),
            ("RULE:^CN=admin$/admin/,DEFAULT", "DEFAULT", "CN=intern", false),
            (COMMON_NAME, lower_case, "intern", true),
            (lower_case, lower_case, "intern", false),
        ] {
            let names = UserNames::new(here, source, ["with=password".to_owned()].into()).unwrap();
            assert_eq!(names.renamed(user).is_some(), is_renamed, "{here} {source} {user}");
        }
    }
}
