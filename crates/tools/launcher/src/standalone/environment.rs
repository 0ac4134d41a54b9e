//! The environment variables of a container.

use std::collections::BTreeMap;

/// The end of all errors about security.
pub(super) const NO_SECURITY: &str =
    "the standalone broker has no TLS, logins or ACLs; use `dmq up --secure` for tests that need them";

/// The variables that are not translated yet. Empty ones count as unset.
pub(super) struct Variables(pub(super) BTreeMap<String, String>);

impl Variables {
    pub(super) fn new(all: impl IntoIterator<Item = (String, String)>) -> Self {
        let trimmed = all.into_iter().map(|(name, value)| (name, value.trim().to_owned()));
        Self(trimmed.filter(|(_, value)| !value.is_empty()).collect())
    }

    pub(super) fn take(&mut self, name: &str) -> Option<String> {
        self.0.remove(name)
    }

    /// Takes a list that is separated by commas.
    pub(super) fn take_list(&mut self, name: &str) -> Vec<String> {
        let text = self.take(name).unwrap_or_default();
        text.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
    }
}
