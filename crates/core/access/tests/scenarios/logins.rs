//! SCRAM and PLAIN logins: the vectors of RFC 7677, the messages of known clients, and attacks.

use std::sync::LazyLock;

use access::{
    PlainLogin, SecretBytes,
    scram::{
        ClientFirst, ClientKeys, Decoy, Exchange, ScramCredential, ScramError, ScramLogin, ScramMechanism,
        client_first,
    },
};
use proptest::prelude::*;

const CLIENT_NONCE: &str = "rOprNGfwEbeRWgbNEkqO";
const SERVER_NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
const SALT: [u8; 16] =
    [0x5b, 0x6d, 0x99, 0x68, 0x9d, 0x12, 0x35, 0x8e, 0xec, 0xa0, 0x4b, 0x14, 0x12, 0x36, 0xfa, 0x81];

fn key() -> SecretBytes {
    SecretBytes::new(b"the secret of the cluster")
}

fn decoy(key: &SecretBytes) -> Decoy<'_> {
    Decoy { key, iterations: 4_096, salt_length: SALT.len() }
}

/// The credential of the password `pencil`. Deriving it takes long without optimization.
fn credential(mechanism: ScramMechanism) -> ScramCredential {
    static CREDENTIALS: LazyLock<[ScramCredential; 2]> = LazyLock::new(|| {
        ScramMechanism::VALUES.map(|it| ScramCredential::from_password(it, b"pencil", &SALT, 4_096))
    });
    CREDENTIALS.iter().find(|credential| credential.mechanism == mechanism).unwrap().clone()
}

fn start(first: &str, credential: Option<&ScramCredential>) -> Exchange {
    let mechanism = credential.map_or(ScramMechanism::Sha256, |it| it.mechanism);
    let first = ClientFirst::parse(first.as_bytes()).unwrap();
    Exchange::start(mechanism, first, credential, decoy(&key()), SERVER_NONCE)
}

/// The last message of the client in the example of RFC 7677, with another proof if needed.
fn last(proof: &str) -> String {
    format!("c=biws,r={CLIENT_NONCE}{SERVER_NONCE},p={proof}")
}

const PROOF: &str = "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";

/// RFC 7677, section 3. The values for SHA-512 come from the same messages and Python's `hashlib`.
#[test]
fn examples_of_the_rfc_succeed() {
    let proof_512 =
        "gMGXRcevScNtxZ6/8lQYpGtnsNAc3mGcmNomv+xnoOMw+3R2xNJdMNnzMlTN8PPC6wdp6dybEmDYXYTxwnYPJQ==";
    let reply_512 =
        "v=ZQnYEgWQMFmmsM8aQMF0nDDCy/AgCzkwk8CmMZYcMg0vSVlKDanekLtifDSeVGT4+5ZxXnJq199RVG2rR7N7Zw==";
    for (mechanism, proof, reply) in [
        (ScramMechanism::Sha256, PROOF, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="),
        (ScramMechanism::Sha512, proof_512, reply_512),
    ] {
        let exchange = start(&format!("n,,n=user,r={CLIENT_NONCE}"), Some(&credential(mechanism)));
        let expected = format!("r={CLIENT_NONCE}{SERVER_NONCE},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096");
        assert_eq!(exchange.reply(), expected.as_bytes());
        let ScramLogin { principal, reply: found, .. } = exchange.finish(last(proof).as_bytes()).unwrap();
        assert_eq!(principal.name().as_str(), "User:user");
        assert_eq!(String::from_utf8(found).unwrap(), reply);
    }
}

#[test]
fn our_client_sends_the_messages_of_the_rfc() {
    let first = client_first("user", CLIENT_NONCE);
    assert_eq!(first, format!("n,,n=user,r={CLIENT_NONCE}"));
    let challenge = format!("r={CLIENT_NONCE}{SERVER_NONCE},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096");
    let keys = ClientKeys::derive(ScramMechanism::Sha256, "pencil", challenge.as_bytes()).unwrap();
    assert_eq!(keys.prove(&first, challenge.as_bytes()), Ok(last(PROOF)));
    let other = challenge.replace(CLIENT_NONCE, "other");
    assert!(keys.prove(&first, other.as_bytes()).is_err());
    let endless = challenge.replace("i=4096", "i=2147483647");
    assert!(ClientKeys::derive(ScramMechanism::Sha256, "pencil", endless.as_bytes()).is_err());
    assert_eq!(client_first("a,b=c", "x"), "n,,n=a=2Cb=3Dc,r=x");
}

/// A client that computes the proof with the credential, which contains the server's keys only. The
/// password is therefore needed.
fn proof(mechanism: ScramMechanism, password: &[u8], signed: &str) -> String {
    use base64::{Engine as _, engine::general_purpose::STANDARD};
    use hmac::{Hmac, KeyInit, Mac};
    use sha2::{Digest as _, Sha256};
    assert_eq!(mechanism, ScramMechanism::Sha256);
    let hmac = |key: &[u8], data: &[u8]| {
        let mac = Hmac::<Sha256>::new_from_slice(key).unwrap();
        mac.chain_update(data).finalize().into_bytes().to_vec()
    };
    let mut salted = [0; 32];
    pbkdf2::pbkdf2_hmac::<Sha256>(password, &SALT, 4_096, &mut salted);
    let client_key = hmac(&salted, b"Client Key");
    let signature = hmac(&Sha256::digest(&client_key), signed.as_bytes());
    STANDARD.encode(client_key.iter().zip(signature).map(|(key, mask)| key ^ mask).collect::<Vec<_>>())
}

/// Logs in with messages whose fixed parts can differ from those of the RFC.
fn log_in(first: &str, without_proof: &str, password: &[u8]) -> Result<String, ScramError> {
    let exchange = start(first, Some(&credential(ScramMechanism::Sha256)));
    let bare = first.splitn(3, ',').nth(2).unwrap();
    let signed = format!("{bare},{},{without_proof}", String::from_utf8(exchange.reply().to_vec()).unwrap());
    let last = format!("{without_proof},p={}", proof(ScramMechanism::Sha256, password, &signed));
    exchange.finish(last.as_bytes()).map(|login| login.principal.name().as_str().to_owned())
}

#[test]
fn messages_of_known_clients_are_accepted() {
    let nonces = format!("c=biws,r=abc{SERVER_NONCE}");
    let alice = Ok("User:alice".to_owned());
    assert_eq!(log_in("n,,n=alice,r=abc", &nonces, b"pencil"), alice);
    // librdkafka before 2.6.1 repeats its nonce.
    assert_eq!(log_in("n,,n=alice,r=abc", &format!("c=biws,r=abcabc{SERVER_NONCE}"), b"pencil"), alice);
    // Kafka's Java client sends extensions for delegation tokens.
    assert_eq!(log_in("n,,n=alice,r=abc,tokenauth=true", &nonces, b"pencil"), alice);
    assert_eq!(log_in("n,,n=alice,r=abc", &format!("{nonces},x=y"), b"pencil"), alice);
    // "n,a=alice," and "y,," in base64.
    assert_eq!(
        log_in("n,a=alice,n=alice,r=abc", &nonces.replace("biws", "bixhPWFsaWNlLA=="), b"pencil"),
        alice
    );
    assert_eq!(log_in("y,,n=alice,r=abc", &nonces.replace("biws", "eSws"), b"pencil"), alice);
    assert_eq!(log_in("n,,n=a=2Cb=3Dc,r=abc", &nonces, b"pencil"), Ok("User:a,b=c".to_owned()));
    assert_eq!(log_in("n,,n=alice,r=abc", &nonces, b"pencils"), Err(ScramError::Credentials));
}

#[test]
fn altered_messages_are_rejected() {
    for last in [
        format!("c=biws,r=abc,p={PROOF}"),
        format!("c=biws,r={SERVER_NONCE},p={PROOF}"),
        format!("c=biws,r=x{CLIENT_NONCE}{SERVER_NONCE},p={PROOF}"),
        format!("c=eSws,r={CLIENT_NONCE}{SERVER_NONCE},p={PROOF}"),
        format!("c=biws,r={CLIENT_NONCE}{SERVER_NONCE}"),
        last("%"),
        String::new(),
    ] {
        let exchange =
            start(&format!("n,,n=user,r={CLIENT_NONCE}"), Some(&credential(ScramMechanism::Sha256)));
        assert!(matches!(exchange.finish(last.as_bytes()), Err(ScramError::Malformed(_))), "{last}");
    }
    for first in [
        "",
        "n",
        "n,,",
        "n,,n=user",
        "n,,r=a,n=user",
        "n,,n=,r=a",
        "n,,n=user,r=",
        "n,,m=x,n=user,r=a",
        "n,,n=a=b,r=a",
        "p=tls-unique,,n=user,r=a",
        "n,b=user,n=user,r=a",
        "n,,n=user,r=a b",
        "n,,n=user,r=\u{7f}",
    ] {
        assert!(matches!(ClientFirst::parse(first.as_bytes()), Err(ScramError::Malformed(_))), "{first}");
    }
    // CVE-2017-12610: the login of one user with the authorization id of another.
    assert_eq!(ClientFirst::parse(b"n,a=admin,n=user,r=a"), Err(ScramError::Credentials));
    assert!(matches!(ClientFirst::parse(b"n,,n=\xff,r=a"), Err(ScramError::Malformed(_))));
    for (nonce_length, is_valid) in [(1_024, true), (1_025, false)] {
        let first = format!("n,,n=alice,r={}", "x".repeat(nonce_length));
        assert_eq!(ClientFirst::parse(first.as_bytes()).is_ok(), is_valid, "{nonce_length}");
    }
}

#[test]
fn unknown_users_cannot_be_distinguished_from_wrong_passwords() {
    let reply = |user: &str, credential| {
        let exchange = start(&format!("n,,n={user},r=abc"), credential);
        String::from_utf8(exchange.reply().to_vec()).unwrap()
    };
    let known = credential(ScramMechanism::Sha256);
    let existing = reply("alice", Some(&known));
    let missing = reply("bob", None);
    assert_eq!(existing.len(), missing.len());
    assert_eq!(missing, reply("bob", None), "the salt of an unknown user does not change");
    assert_ne!(missing, reply("eve", None));
    let wrong = last(PROOF).replace(CLIENT_NONCE, "abc");
    for credential in [Some(&known), None] {
        let exchange = start("n,,n=alice,r=abc", credential);
        assert_eq!(exchange.finish(wrong.as_bytes()), Err(ScramError::Credentials));
    }
}

#[test]
fn credentials_without_secrets_accept_no_login() {
    let mut json = serde_json::to_value(credential(ScramMechanism::Sha256)).unwrap();
    assert_eq!(
        serde_json::from_value::<ScramCredential>(json.clone()).unwrap(),
        credential(ScramMechanism::Sha256)
    );
    access::remove_secrets(&mut json);
    assert_eq!(json, serde_json::json!({"mechanism": "SCRAM-SHA-256", "iterations": 4096}));
    let redacted: ScramCredential = serde_json::from_value(json).unwrap();
    let exchange = start(&format!("n,,n=user,r={CLIENT_NONCE}"), Some(&redacted));
    assert_eq!(exchange.finish(last(PROOF).as_bytes()), Err(ScramError::Credentials));
    let key = key();
    let login = PlainLogin::parse(b"\0user\0pencil").unwrap();
    assert_eq!(login.verify(Some(&redacted), decoy(&key)), Err(ScramError::Credentials));
}

#[test]
fn credentials_outside_kafkas_limits_are_rejected() {
    let valid = credential(ScramMechanism::Sha512);
    assert_eq!(valid.validate(), Ok(()));
    for iterations in [0, 4_095, 16_385] {
        assert!(ScramCredential { iterations, ..valid.clone() }.validate().is_err());
    }
    let other = ScramCredential { mechanism: ScramMechanism::Sha256, ..valid };
    assert!(other.validate().unwrap_err().to_string().contains("requires 32"));
    assert!(ScramCredential::from_password(ScramMechanism::Sha256, b"a", &[], 4_096).validate().is_err());
}

#[test]
fn plain_logins_need_the_password_of_an_existing_user() {
    let key = key();
    let known = credential(ScramMechanism::Sha512);
    let verify = |message: &[u8], credential| {
        let login = PlainLogin::parse(message)?;
        login.verify(credential, decoy(&key)).map(|it| it.name().as_str().to_owned())
    };
    assert_eq!(verify(b"\0alice\0pencil", Some(&known)), Ok("User:alice".to_owned()));
    assert_eq!(verify(b"alice\0alice\0pencil", Some(&known)), Ok("User:alice".to_owned()));
    for message in [&b"\0alice\0pencils"[..], b"admin\0alice\0pencil", b"\0*\0pencil"] {
        assert_eq!(verify(message, Some(&known)), Err(ScramError::Credentials));
    }
    assert_eq!(verify(b"\0alice\0pencil", None), Err(ScramError::Credentials));
    for message in
        [&b""[..], b"alice\0pencil", b"\0\0pencil", b"\0alice\0", b"\0alice\0pencil\0", b"\0alice\0\xff"]
    {
        assert!(matches!(verify(message, Some(&known)), Err(ScramError::Malformed(_))));
    }
    let login = PlainLogin::parse(b"\0alice\0pencil").unwrap();
    assert_eq!(format!("{login:?}"), "PlainLogin(***)");
}

proptest! {
    /// No message causes a panic, and no altered last message succeeds.
    #[test]
    fn arbitrary_messages_do_not_log_in(
        first in prop::collection::vec(any::<u8>(), 0..60),
        position in 0_usize..44,
        replacement in "[A-Za-z0-9+/,=]",
        text in "[cnr]=[a-z,=]{0,20}",
    ) {
        let _ = ClientFirst::parse(&first);
        let _ = PlainLogin::parse(&first);
        let _ = ClientFirst::parse(format!("n,,{text}").as_bytes());
        let mut proof = PROOF.to_owned();
        proof.replace_range(position..=position, &replacement);
        prop_assume!(proof != PROOF);
        let exchange = start(&format!("n,,n=user,r={CLIENT_NONCE}"), Some(&credential(ScramMechanism::Sha256)));
        prop_assert!(exchange.finish(last(&proof).as_bytes()).is_err());
    }
}
