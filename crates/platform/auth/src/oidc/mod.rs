//! OpenID Connect: verifies the access tokens of an identity provider.
//!
//! | module | purpose |
//! |---|---|
//! | [`token`] | the parts of a signed token (JWT) |
//! | [`keys`] | the public keys of the issuer (JWKS) |
//! | [`validator`] | all checks of a token, which lead to a user with its roles |
//! | [`bearer`] | the message of SASL OAUTHBEARER that contains a token |
//!
//! This module does not perform I/O and reads no clocks. The authorizer fetches the keys.

pub mod bearer;
pub mod keys;
pub mod testing;
pub mod token;
pub mod validator;

pub use bearer::BearerMessage;
pub use keys::KeySet;
pub use token::{SignedToken, TokenError};
pub use validator::{OidcUser, Validator};
