//! `dmq up --secure`: certificates and configuration files for clients.

use std::path::Path;

use certificates::{CA_CERTIFICATE, CLIENT_NAME, CertificateError};
use settings::services_json::ClusterConfig;

/// The configuration file for Java clients.
pub const JAVA_FILE: &str = "client.properties";

/// The configuration file for kcat and other librdkafka-based clients.
pub const LIBRDKAFKA_FILE: &str = "librdkafka.conf";

/// The configuration file for curl.
pub const CURL_FILE: &str = "curl.conf";

/// The certificate and the key for Java clients, which read both from one file.
const JAVA_KEY_FILE: &str = "client.pem";

/// Creates the certificates of all processes, and the files that clients use to log in as the
/// administrator.
pub fn create_files(config: &ClusterConfig) -> Result<(), CertificateError> {
    crate::create_certificates(config)?;
    let directory = Path::new(&config.security.directory);
    let path = |name: &str| directory.join(name).display().to_string();
    let ca = path(CA_CERTIFICATE);
    let [certificate, key] = ["crt", "key"].map(|extension| path(&format!("{CLIENT_NAME}.{extension}")));
    let both = path(JAVA_KEY_FILE);
    let read = |path: &str| {
        std::fs::read_to_string(path).map_err(|source| CertificateError::File { path: path.into(), source })
    };
    let pair = format!("{}{}", read(&key)?, read(&certificate)?);
    certificates::write(Path::new(&both), &pair, 0o600)?;
    let listeners = config.brokers.iter().filter_map(|broker| broker.kafka_listeners().into_iter().next());
    let addresses: Vec<String> = listeners.map(|it| it.advertised().endpoint().to_string()).collect();
    let addresses = addresses.join(",");
    for (name, content) in [
        (
            JAVA_FILE,
            format!(
                "bootstrap.servers={addresses}\nsecurity.protocol=SSL\nssl.truststore.type=PEM\n\
                 ssl.truststore.location={ca}\nssl.keystore.type=PEM\nssl.keystore.location={both}\n"
            ),
        ),
        (
            LIBRDKAFKA_FILE,
            format!(
                "bootstrap.servers={addresses}\nsecurity.protocol=ssl\nssl.ca.location={ca}\n\
                 ssl.certificate.location={certificate}\nssl.key.location={key}\n"
            ),
        ),
        (CURL_FILE, format!("cacert = \"{ca}\"\ncert = \"{certificate}\"\nkey = \"{key}\"\n")),
    ] {
        certificates::write(&directory.join(name), &content, 0o644)?;
    }
    Ok(())
}
