//! Named listeners of a broker, each with the address that its clients use.
//!
//! A broker has several listeners if its clients are in different networks, for example inside and
//! outside a Kubernetes cluster. Responses list each broker's address for the listener to which the
//! client is connected.

use std::{borrow::Cow, fmt};

use serde::{Deserialize, Serialize};
use thiserror::Error;
use utoipa::ToSchema;

use crate::{Endpoint, limits::LISTENER_NAME_LENGTH_MAX};

/// The name of a listener: letters, digits, `_`, `-` and `.`. As in Kafka, names are
/// case-insensitive and are stored in upper case.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(try_from = "String", into = "String")]
#[schema(value_type = String, pattern = "^[A-Za-z0-9._-]{1,64}$", example = "EXTERNAL")]
pub struct ListenerName(Cow<'static, str>);

/// The protocol of a Kafka listener, with Kafka's names.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum SecurityProtocol {
    /// Neither encryption nor authentication.
    #[default]
    Plaintext,
    /// TLS. Clients can authenticate with a certificate.
    Ssl,
    /// Clients authenticate with SASL, without encryption.
    SaslPlaintext,
    /// TLS, and clients authenticate with SASL.
    SaslSsl,
}

/// A Kafka listener of a broker, as clients see it. Its text form follows the format of Kafka's
/// `advertised.listeners`: `EXTERNAL://broker.example.com:9092`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Listener {
    /// Name of the listener.
    pub name: ListenerName,
    /// Protocol of the listener.
    #[serde(default)]
    pub protocol: SecurityProtocol,
    /// Host name or address at which clients reach the listener.
    #[schema(example = "broker.example.com")]
    pub host: String,
    /// Port at which clients reach the listener.
    #[schema(example = 9092)]
    pub port: u16,
}

/// The text is not a valid listener name or address.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidListener {
    /// The name is empty, too long, or contains invalid characters.
    #[error(
        "a listener name must consist of 1 to {LISTENER_NAME_LENGTH_MAX} characters from a-z A-Z 0-9 . _ -"
    )]
    Name,
    /// The text does not have the form `NAME://host:port`.
    #[error("a listener must have the form NAME://host:port, for example EXTERNAL://0.0.0.0:9092")]
    Form,
}

impl ListenerName {
    /// The default name for a broker's only Kafka listener.
    pub const PLAINTEXT: Self = Self(Cow::Borrowed("PLAINTEXT"));

    /// The name of the REST API in client sessions.
    pub const REST: Self = Self(Cow::Borrowed("REST"));

    /// Checks `name` and converts it to upper case.
    ///
    /// # Errors
    /// Returns [`InvalidListener::Name`].
    pub fn new(name: &str) -> Result<Self, InvalidListener> {
        let is_valid = (1..=LISTENER_NAME_LENGTH_MAX).contains(&name.len())
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-'));
        if is_valid { Ok(Self(name.to_ascii_uppercase().into())) } else { Err(InvalidListener::Name) }
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for ListenerName {
    type Error = InvalidListener;

    fn try_from(name: String) -> Result<Self, InvalidListener> {
        Self::new(&name)
    }
}

impl From<ListenerName> for String {
    fn from(name: ListenerName) -> Self {
        name.0.into_owned()
    }
}

impl fmt::Display for ListenerName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl SecurityProtocol {
    pub const ALL: [Self; 4] = [Self::Plaintext, Self::Ssl, Self::SaslPlaintext, Self::SaslSsl];

    /// Returns Kafka's name, for example `SASL_SSL`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Plaintext => "PLAINTEXT",
            Self::Ssl => "SSL",
            Self::SaslPlaintext => "SASL_PLAINTEXT",
            Self::SaslSsl => "SASL_SSL",
        }
    }

    /// Whether clients must use TLS.
    pub const fn requires_tls(self) -> bool {
        matches!(self, Self::Ssl | Self::SaslSsl)
    }

    /// Whether clients must log in with SASL.
    pub const fn requires_login(self) -> bool {
        matches!(self, Self::SaslPlaintext | Self::SaslSsl)
    }

    /// Returns the default protocol for a listener: the protocol of the same name, or PLAINTEXT if
    /// there is none.
    pub fn of_listener(name: &ListenerName) -> Self {
        Self::ALL.into_iter().find(|protocol| protocol.as_str() == name.as_str()).unwrap_or_default()
    }
}

impl fmt::Display for SecurityProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Listener {
    /// Returns the address at which clients reach the listener.
    pub fn endpoint(&self) -> Endpoint {
        Endpoint::new(&self.host, self.port)
    }
}

impl fmt::Display for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", self.name, self.endpoint())
    }
}

/// Parses `NAME://host:port`. The listener gets the default protocol for its name.
impl std::str::FromStr for Listener {
    type Err = InvalidListener;

    fn from_str(text: &str) -> Result<Self, InvalidListener> {
        let (name, address) = text.split_once("://").ok_or(InvalidListener::Form)?;
        let name = ListenerName::new(name)?;
        // As in Kafka, an empty host means all addresses.
        let any_host = if address.starts_with(':') { "0.0.0.0" } else { "" };
        let endpoint = Endpoint::parse(&format!("{any_host}{address}")).ok_or(InvalidListener::Form)?;
        let protocol = SecurityProtocol::of_listener(&name);
        Ok(Self { name, protocol, host: endpoint.host().to_owned(), port: endpoint.port() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_compared_in_upper_case() {
        assert_eq!(ListenerName::new("plaintext"), Ok(ListenerName::PLAINTEXT));
        assert_eq!(serde_json::from_str::<ListenerName>("\"Plaintext\"").unwrap(), ListenerName::PLAINTEXT);
        for name in ["", "a b", "a/b", "ä", &"a".repeat(LISTENER_NAME_LENGTH_MAX + 1)] {
            assert_eq!(ListenerName::new(name), Err(InvalidListener::Name), "{name:?}");
        }
    }

    #[test]
    fn a_listener_has_kafkas_text_form() {
        for (text, protocol) in [
            ("EXTERNAL://broker.example.com:9092", SecurityProtocol::Plaintext),
            ("SASL_SSL://[::1]:9093", SecurityProtocol::SaslSsl),
        ] {
            let listener: Listener = text.parse().unwrap();
            assert_eq!((listener.to_string().as_str(), listener.protocol), (text, protocol));
        }
        for text in ["broker:9092", "A://", "A://broker", "A://broker:0", "A://broker:9092/x"] {
            assert_eq!(text.parse::<Listener>(), Err(InvalidListener::Form), "{text}");
        }
        assert_eq!("a b://broker:1".parse::<Listener>(), Err(InvalidListener::Name));
    }
}
