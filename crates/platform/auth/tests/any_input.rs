//! No input causes a panic, and no token without a valid signature is accepted.

use auth::oidc::{BearerMessage, KeySet, SignedToken, Validator};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use proptest::prelude::*;
use serde_json::json;

fn validator() -> Validator {
    Validator {
        issuer: "https://issuer".to_owned(),
        audience: "dmq".to_owned(),
        user_claim: "sub".to_owned(),
        groups_claim: "groups".to_owned(),
    }
}

/// Numbers of any length, and those with the lengths of real keys.
fn number() -> impl Strategy<Value = String> {
    let length = prop::sample::select(&[0_usize, 1, 3, 32, 64, 256, 300][..]);
    length.prop_flat_map(|length| {
        prop::collection::vec(any::<u8>(), length).prop_map(|bytes| URL_SAFE_NO_PAD.encode(bytes))
    })
}

proptest! {
    #[test]
    fn any_bytes_can_be_parsed(bytes in prop::collection::vec(any::<u8>(), 0..200), text in ".{0,200}") {
        let _ = (BearerMessage::parse(&bytes), KeySet::parse(&bytes));
        let _ = (BearerMessage::parse(text.as_bytes()), SignedToken::parse(&text).is_ok());
    }

    #[test]
    fn any_key_can_be_used(
        kty in prop::sample::select(&["RSA", "EC", "OKP", "oct"][..]),
        crv in prop::sample::select(&["P-256", "Ed25519", "P-521"][..]),
        alg in prop::sample::select(&["RS256", "ES256", "EdDSA"][..]),
        (n, e, x, y, signature) in (number(), number(), number(), number(), number()),
    ) {
        let document = json!({"keys": [{"kty": kty, "crv": crv, "n": n, "e": e, "x": x, "y": y, "k": n}, 1]});
        let keys = KeySet::parse(document.to_string().as_bytes()).unwrap();
        let header = URL_SAFE_NO_PAD.encode(json!({"alg": alg}).to_string());
        let claims = json!({"iss": "https://issuer", "aud": "dmq", "sub": "admin", "exp": 4_000_000_000_u64});
        let token = format!("{header}.{}.{signature}", URL_SAFE_NO_PAD.encode(claims.to_string()));
        let token = SignedToken::parse(&token).unwrap();
        prop_assert!(validator().verify(&keys, &token, 0).is_err());
    }
}
