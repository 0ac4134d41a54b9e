//! Only authenticators create a `Principal`, so no other code can grant the rights of a user.

use super::{
    Finding,
    banned_paths::{self, BannedPath},
};
use crate::workspace::SourceFile;

/// The files of the authenticators.
const AUTHENTICATORS: &[&str] = &[
    "crates/platform/auth/src/client_session.rs",
    "crates/core/access/src/certificate_names.rs",
    "crates/core/access/src/plain.rs",
    "crates/core/access/src/scram/exchange.rs",
    "crates/core/access/src/users.rs",
    "crates/platform/auth/src/oidc/validator.rs",
];

const CONSTRUCTOR: &[BannedPath] =
    &[(&["Principal", "authenticated"], "take the principal from the `ClientSession`")];

pub(super) fn check(file: &SourceFile) -> Vec<Finding> {
    if AUTHENTICATORS.iter().any(|known| file.path.ends_with(known)) {
        return Vec::new();
    }
    banned_paths::find(file, CONSTRUCTOR, "a file that is not an authenticator")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_principal_is_created_only_by_authenticators() {
        let text = "fn f(name: PrincipalName) { common::Principal::authenticated(name); }";
        let findings =
            |path: &str, text: &str| check(&SourceFile { path: path.into(), text: text.to_owned() }).len();
        assert_eq!(findings("crates/broker/src/x.rs", text), 1);
        assert_eq!(findings(AUTHENTICATORS[0], text), 0);
        assert_eq!(findings("crates/x/src/x.rs", &format!("#[cfg(test)] mod tests {{ {text} }}")), 0);
    }
}
