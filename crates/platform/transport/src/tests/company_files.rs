//! Tests with the files that `openssl` and `keytool` write.

use std::{fs, process::Command, sync::atomic::Ordering, time::Duration};

use common::{ListenerName, SecurityProtocol};
use rustls::pki_types::UnixTime;
use settings::services_json::{ListenerEntry, SecurityMode::Required};
use tempfile::TempDir;
use tokio::{
    io::AsyncWriteExt as _,
    net::{TcpListener, TcpStream},
};

use super::{LIMIT, broker, connect, connected, load};
use crate::{
    Stream, Tls, WebConnector, file_formats,
    trust::{Authorities, Revocations},
};

/// Shell functions. `issue NAME ISSUER EXTENSIONS [OPTIONS]` writes a key and a chain.
const FUNCTIONS: &str = r#"
CA=basicConstraints=critical,CA:true
CLIENT=extendedKeyUsage=clientAuth
NODE=subjectAltName=IP:127.0.0.1,URI:dmq://test/broker/101
request() { n=$1; shift; openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout $n.key -subj /CN=$n "$@"; }
sign() { printf "$3\n" >ext; openssl x509 -req -CA $2.crt -CAkey $2.key -CAcreateserial -extfile ext $4 >$1.crt; cat $2.crt >>$1.crt; }
issue() { request $1 | sign "$@"; }
revoke() {
    : >index; echo 01 >number; printf "[ca]\ndefault_ca=x\n[x]\ndatabase=index\ndefault_md=sha256\n$3\n" >conf
    openssl ca -config conf -cert $2.crt -keyfile $2.key -revoke $1.crt
    openssl ca -config conf -cert $2.crt -keyfile $2.key -gencrl -crldays 1 >>revoked.crl
}
convert() { f=$1; shift; openssl "$@" -in $f -out new; mv new $f; }
"#;

/// The files of a broker, and of a user whose certificate has two intermediate CAs.
struct Company(TempDir);

impl Company {
    fn new() -> Self {
        let company = Self(TempDir::new().unwrap());
        company.run(
            "for root in ca users-ca other; do request $root -x509 >$root.crt; done; issue node ca $NODE
             issue division users-ca $CA; issue team division $CA; issue client team $CLIENT",
        );
        company
    }

    fn run(&self, script: &str) {
        let all = format!("{FUNCTIONS}{script}");
        let output = Command::new("sh").args(["-ec", &all]).current_dir(self.0.path()).output().unwrap();
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// Returns a copy of the files after `script` has changed them.
    fn with(&self, script: &str) -> Self {
        let copy = Self(TempDir::new().unwrap());
        copy.run(&format!("cp '{}'/* .; {script}", self.0.path().display()));
        copy
    }

    fn server(&self) -> Tls {
        load(Required, self.0.path(), Some(broker()))
    }

    fn client(&self) -> Tls {
        load(Required, self.0.path(), None)
    }

    async fn accept(&self) -> Result<Stream, String> {
        connect(&self.client(), &self.server()).await.1.map_err(|error| error.to_string())
    }

    fn assert_error(&self, file: &str, remedy: &str) {
        let error = Tls::load(Required, self.0.path(), Some(broker())).unwrap_err().to_string();
        assert!(error.contains(&format!("/{file}: ")) && error.contains(remedy), "{remedy}: {error}");
    }
}

#[tokio::test]
async fn usual_file_formats_are_read() {
    let company = Company::new().with("echo secret >node.password");
    for script in [
        "convert node.key pkcs8 -topk8 -passout pass:secret",
        "convert node.key pkcs8 -topk8 -passout pass:secret -v2 des3 -v2prf hmacWithSHA1 -outform DER",
        "convert node.key ec -outform DER; for f in node ca users-ca; do convert $f.crt x509 -outform DER; done",
        "(cat ca.crt; openssl x509 -in node.crt) >new; mv new node.crt",
        r"(printf '\357\273\277'; cat ca.crt) >new; mv new ca.crt; : >revoked.crl",
    ] {
        assert!(company.with(script).accept().await.unwrap().peer_user().is_some(), "{script}");
    }
}

#[test]
fn errors_name_the_file_and_the_remedy() {
    let company = Company::new();
    let encrypt = "convert node.key pkcs8 -topk8 -passout pass:secret";
    for (script, file, remedy) in [
        (encrypt, "node.key", "put its password in the file node.password"),
        (&format!("{encrypt}; echo wrong >node.password"), "node.key", "correct the password"),
        (&format!("{encrypt} -v1 PBE-SHA1-3DES"), "node.key", "openssl pkcs8"),
        ("convert node.key ec -aes256 -passout pass:secret", "node.key", "openssl pkcs8"),
        ("cp client.key node.key", "node.key", "does not belong to node.crt"),
        ("openssl genrsa 1024 >node.key", "node.key", "2048"),
        ("convert node.crt pkcs12 -export -inkey node.key -passout pass:", "node.crt", "openssl pkcs12"),
        ("openssl crl2pkcs7 -nocrl -certfile team.crt >users-ca.crt", "users-ca.crt", "openssl pkcs7"),
        ("issue node other $NODE", "node.crt", "intermediate CAs"),
        ("issue node ca $NODE -sha1", "node.crt", "SHA-256"),
        (r#"issue node ca "$NODE\n$CLIENT""#, "node.crt", "serverAuth"),
        ("issue node ca subjectAltName=DNS:example.com", "node.crt", "`certificate`"),
        ("cp client.crt revoked.crl", "revoked.crl", "openssl crl"),
    ] {
        company.with(script).assert_error(file, remedy);
    }
}

#[tokio::test]
async fn revocations_apply_to_the_whole_chain() {
    let company = Company::new();
    for script in [
        "revoke client team",
        "revoke division users-ca crlnumber=number",
        "revoke team division; convert revoked.crl crl -outform DER",
        "issue former team $CLIENT; revoke former team crlnumber=number; revoke client team crlnumber=number",
        "revoke division users-ca; cp team.crt users-ca.crt; convert client.crt x509",
    ] {
        // The error of an expired copy of an issuer must not hide the revocation.
        let copy = company.with("openssl req -x509 -key team.key -subj /CN=team -days 1 >>client.crt");
        let server = copy.server();
        let (_client, accepted) = connected(&copy.client(), &server).await;
        let certificate = accepted.peer_certificate().unwrap();
        copy.run(script);
        let later = UnixTime::since_unix_epoch(
            Duration::from_secs(UnixTime::now().as_secs()) + 2 * certificates::DAY,
        );
        assert!(server.is_valid_at(certificate, later), "{script}");
        assert!(server.reload().unwrap() && !server.is_valid_at(certificate, later), "{script}");
        assert!(copy.accept().await.unwrap_err().contains("Revoked"), "{script}");
    }
    let other = company.with("issue former team $CLIENT; revoke former team");
    assert!(other.accept().await.unwrap().peer_user().is_some());
}

#[tokio::test]
async fn a_certificate_of_an_unrelated_ca_counts_as_none() {
    let company = Company::new();
    let accepted = company.with("issue client other $CLIENT").accept().await.unwrap();
    assert!(accepted.peer_user().is_none() && accepted.peer_certificate().is_none());
    let forged = "cp users-ca.crt real; request users-ca -x509 >users-ca.crt; issue client users-ca $CLIENT
                  mv real users-ca.crt";
    for script in ["issue client other $NODE", forged] {
        assert!(company.with(script).accept().await.is_err(), "{script}");
    }
}

#[tokio::test]
async fn a_trusted_certificate_that_is_not_a_ca_signs_no_others() {
    for extension in ["subjectKeyIdentifier=hash", "basicConstraints=critical,CA:false"] {
        let company = Company::new().with(&format!(
            "request client -x509 -config /dev/null -addext {extension} >client.crt; cat client.crt >>users-ca.crt"
        ));
        assert!(company.accept().await.unwrap().peer_user().is_some(), "{extension}");
        let forged =
            company.with("issue admin client $CLIENT; mv admin.crt client.crt; mv admin.key client.key");
        assert!(forged.accept().await.is_err(), "{extension}");
    }
}

#[tokio::test]
async fn a_refused_certificate_is_logged() {
    let company = Company::new().with("issue client team extendedKeyUsage=serverAuth");
    let server = company.server();
    assert!(connect(&company.client(), &server).await.1.is_err());
    assert_ne!(server.refused_in_minute.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn certificates_of_version_1_are_verified_like_others() {
    // Since OpenSSL 3.2, this version needs an option.
    let company = Company::new().with(
        "request client -x509v1 -config /dev/null -CA team.crt -CAkey team.key -outform DER >client.der ||
         request client | openssl x509 -req -CA team.crt -CAkey team.key -outform DER >client.der
         openssl x509 -inform DER -in client.der -text | cat - team.crt >client.crt; grep 'Version: 1' client.crt",
    );
    assert!(company.accept().await.unwrap().peer_user().unwrap().ends_with(b"client"));
    assert!(company.with("revoke client team").accept().await.unwrap_err().contains("Revoked"));
    assert!(
        company
            .with("issue child client $CLIENT; mv child.crt client.crt; mv child.key client.key")
            .accept()
            .await
            .is_err()
    );

    let read = |file| fs::read(company.0.path().join(file)).unwrap();
    let team = Authorities::read(&read("team.crt"), Revocations::default().into()).unwrap();
    let now = UnixTime::now();
    let is_valid = |der: &[u8]| team.verify(&der.into(), &[], webpki::KeyUsage::client_auth(), now).is_ok();
    let der = read("client.der");
    assert!(is_valid(&der));
    for position in 0..der.len() {
        let mut changed = der.clone();
        changed[position] ^= 1;
        assert!(!is_valid(&changed) && file_formats::certificates(&der[..position]).is_err(), "{position}");
    }
}

#[tokio::test]
async fn listeners_have_their_own_tls_settings() {
    let company = Company::new().with("issue public other subjectAltName=IP:127.0.0.1");
    let entry = |name, protocol| ListenerEntry {
        name: ListenerName::new(name).unwrap(),
        protocol,
        ..ListenerEntry::plaintext("", 0, "")
    };
    let entries = [
        entry("INTERNAL", SecurityProtocol::SaslSsl),
        ListenerEntry { certificate: Some("public".to_owned()), ..entry("PUBLIC", SecurityProtocol::Ssl) },
        ListenerEntry { tls_ends_at_proxy: true, ..entry("PROXIED", SecurityProtocol::SaslSsl) },
    ];
    let server = Tls::load_with_listeners(Required, company.0.path(), broker(), &entries).unwrap();
    assert!(server.expiries().iter().any(|expiry| expiry.file == "public.crt"));
    company.run("convert client.key pkcs8 -topk8 -passout pass:secret");
    let read = |file| fs::read(company.0.path().join(file)).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    for (entry, (ca, has_user)) in
        entries.iter().zip([("ca.crt", true), ("other.crt", true), ("ca.crt", false)])
    {
        let accept =
            async || server.accept_on(listener.accept().await.unwrap().0, Some(&entry.name), LIMIT).await;
        let client = WebConnector::with_authorities(&read(ca)).unwrap();
        let client = client.with_identity(&read("client.crt"), &read("client.key"), Some("secret")).unwrap();
        let (_client, accepted) = tokio::join!(client.connect("127.0.0.1", address.port()), accept());
        assert_eq!(accepted.unwrap().peer_user().is_some(), has_user, "{}", entry.name);
        let mut plain = TcpStream::connect(address).await.unwrap();
        plain.write_all(&[0]).await.unwrap();
        assert_eq!(accept().await.is_ok(), entry.tls_ends_at_proxy, "{}", entry.name);
    }
}

#[tokio::test]
async fn key_stores_work_after_the_advised_conversion_with_java() {
    let company = Company::new().with(
        "rm node.*; store='-keystore broker-101.jks -storetype JKS -storepass secret -keypass secret'
         keytool -genkeypair $store -keyalg RSA -dname CN=broker
         keytool -certreq $store | sign signed ca $NODE
         keytool -importcert $store -noprompt -file signed.crt",
    );
    company.assert_error("broker-101.jks", "keytool -importkeystore");
    company.run(
        "keytool -importkeystore -srckeystore broker-101.jks -destkeystore broker-101.p12 -deststoretype PKCS12 \
         -srcstorepass secret -deststorepass secret",
    );
    company.assert_error("broker-101.p12", "openssl pkcs12");
    company.run(
        "openssl pkcs12 -in broker-101.p12 -passin pass:secret -nokeys -out broker-101.crt
         openssl pkcs12 -in broker-101.p12 -passin pass:secret -nocerts -out broker-101.key -passout pass:secret
         echo secret >broker-101.password",
    );
    company.accept().await.unwrap();
}
