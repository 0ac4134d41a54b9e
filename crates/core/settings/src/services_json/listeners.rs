//! The Kafka listeners of a broker in the configuration.

use common::{Listener, ListenerName, SecurityProtocol, limits::LISTENER_NAME_LENGTH_MAX};
use serde_json::{Value, json};

use super::{
    fields::{FieldKind, PORT, Presence, Section, field},
    read::{Errors, ObjectReader},
};

/// A Kafka listener of a broker: the address to listen on, and the address advertised to clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenerEntry {
    /// The name, unique among the listeners of the broker.
    pub name: ListenerName,
    pub protocol: SecurityProtocol,
    /// The address to listen on.
    pub host: String,
    /// The port to listen on.
    pub port: u16,
    /// The host at which clients reach the listener.
    pub advertised_host: String,
    /// The port at which clients reach the listener.
    pub advertised_port: u16,
    /// The base name of the certificate and key that replace those of the broker.
    pub certificate: Option<String>,
    /// Whether a proxy decrypts the connections, so that they count as encrypted.
    pub tls_ends_at_proxy: bool,
}

impl ListenerEntry {
    /// Returns the only listener of a broker without named listeners.
    pub fn plaintext(host: &str, port: u16, advertised_host: &str) -> Self {
        Self {
            name: ListenerName::PLAINTEXT,
            protocol: SecurityProtocol::Plaintext,
            host: host.to_owned(),
            port,
            advertised_host: advertised_host.to_owned(),
            advertised_port: port,
            certificate: None,
            tls_ends_at_proxy: false,
        }
    }

    /// Whether the broker needs certificates for this listener.
    pub fn needs_certificates(&self) -> bool {
        self.protocol.requires_tls() && !self.tls_ends_at_proxy
    }

    /// Returns a TLS field that the listener cannot have at this position, and the reason.
    pub fn tls_conflict(&self, position: usize) -> Option<(&'static str, &'static str)> {
        const FIRST: &str = "other brokers use the first listener; add a second listener for clients";
        Some(match (self.certificate.is_some(), self.tls_ends_at_proxy) {
            (true, true) => ("certificate", "the proxy presents the certificate; remove this field"),
            (true, _) if position == 0 => ("certificate", FIRST),
            (_, true) if position == 0 => ("tlsEndsAt", FIRST),
            (true, _) if !self.protocol.requires_tls() => {
                ("certificate", "the protocol does not use TLS; set it to SSL or SASL_SSL")
            }
            (_, true) if !self.protocol.requires_login() => {
                ("tlsEndsAt", "clients of a proxy must log in; set the protocol to SASL_SSL")
            }
            _ => return None,
        })
    }

    /// Returns the listener as clients see it.
    pub fn advertised(&self) -> Listener {
        Listener {
            name: self.name.clone(),
            protocol: self.protocol,
            host: self.advertised_host.clone(),
            port: self.advertised_port,
        }
    }
}

/// An element of `listeners`.
pub(super) static LISTENER: Section = Section {
    title: "services.storage-services[].listeners[]",
    description: "A Kafka listener. Its clients receive the addresses that the brokers advertise for \
                  listeners of this name.",
    fields: &[
        field(
            "name",
            FieldKind::Name(LISTENER_NAME_LENGTH_MAX),
            Presence::Required,
            "Name of the listener, for example `EXTERNAL`. Use the same names on all brokers.",
        ),
        field("host", FieldKind::Host, Presence::Derived("`host` of the broker"), "Address to listen on."),
        field("port", FieldKind::Integer(PORT, ""), Presence::Required, "Port to listen on."),
        field(
            "advertisedHost",
            FieldKind::Host,
            Presence::Derived("`advertisedHost` of the broker"),
            "Host at which clients of this listener reach the broker.",
        ),
        field(
            "advertisedPort",
            FieldKind::Integer(PORT, ""),
            Presence::Derived("`port`"),
            "Port at which clients of this listener reach the broker.",
        ),
        field(
            "protocol",
            FieldKind::Choice(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]),
            Presence::Derived("the protocol with this `name`, otherwise `PLAINTEXT`"),
            "Protocol of the listener. `SSL` and `SASL_SSL` refuse connections without TLS. `SASL_PLAINTEXT` \
             and `SASL_SSL` refuse clients that do not log in.",
        ),
        field(
            "certificate",
            FieldKind::Name(LISTENER_NAME_LENGTH_MAX),
            Presence::Derived("the certificate of the broker"),
            "Certificate for the clients of this listener, from any CA. `public` selects `public.crt` and \
             `public.key` in `security.directory`.",
        ),
        field(
            "tlsEndsAt",
            FieldKind::Choice(&["broker", "proxy"]),
            Presence::Derived("`broker`"),
            "With `proxy`, the listener accepts logins without TLS. Only the proxy that ends TLS must be able \
             to reach its port.",
        ),
    ],
};

/// `host` and `advertised_host` are those of the broker.
pub(super) fn read_listener(
    object: &ObjectReader<'_>,
    host: &str,
    advertised_host: &str,
    errors: &mut Errors,
) -> ListenerEntry {
    let name = object.text("name", errors).and_then(|name| ListenerName::new(&name).ok());
    let name = name.unwrap_or(ListenerName::PLAINTEXT);
    let protocol = object.text("protocol", errors);
    let protocol = SecurityProtocol::ALL.into_iter().find(|it| protocol.as_deref() == Some(it.as_str()));
    let port = object.port("port", errors).unwrap_or_default();
    ListenerEntry {
        protocol: protocol.unwrap_or_else(|| SecurityProtocol::of_listener(&name)),
        name,
        host: object.optional_host("host", errors).unwrap_or_else(|| host.to_owned()),
        port,
        advertised_host: object
            .optional_host("advertisedHost", errors)
            .unwrap_or_else(|| advertised_host.to_owned()),
        advertised_port: object.port("advertisedPort", errors).unwrap_or(port),
        certificate: object.text("certificate", errors),
        tls_ends_at_proxy: object.text("tlsEndsAt", errors).as_deref() == Some("proxy"),
    }
}

pub(super) fn write_listener(listener: &ListenerEntry) -> Value {
    let mut fields = json!({
        "name": listener.name,
        "host": listener.host,
        "port": listener.port,
        "advertisedHost": listener.advertised_host,
        "advertisedPort": listener.advertised_port,
        "protocol": listener.protocol,
    });
    if let Some(fields) = fields.as_object_mut() {
        fields.extend(listener.certificate.as_ref().map(|name| ("certificate".to_owned(), json!(name))));
        fields.extend(listener.tls_ends_at_proxy.then(|| ("tlsEndsAt".to_owned(), json!("proxy"))));
    }
    fields
}
