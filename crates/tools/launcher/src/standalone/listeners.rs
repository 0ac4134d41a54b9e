//! Translates the settings that describe listeners.

use std::collections::BTreeMap;

use common::{Listener, ListenerName, SecurityProtocol};
use settings::services_json::ListenerEntry;

use super::environment::{NO_SECURITY, Properties};

const LISTENERS: &str = "listeners";
const ADVERTISED: &str = "advertised.listeners";
const PROTOCOLS: &str = "listener.security.protocol.map";

/// The address of a listener without a host. It includes IPv6.
pub(super) const ANY_HOST: &str = "0.0.0.0";

/// Used instead of `localhost`, which can resolve to `::1`, where a published port may be closed.
pub(super) const LOOPBACK: &str = "127.0.0.1";

/// Returns the listeners for clients. Those of Kafka's controller have no equivalent.
pub(super) fn translate(properties: &mut Properties) -> Result<Vec<ListenerEntry>, String> {
    let mut advertised = parse(properties, ADVERTISED)?;
    let mut bound = parse(properties, LISTENERS)?;
    if bound.is_empty() {
        if advertised.is_empty() {
            advertised.push(ListenerEntry::plaintext(ANY_HOST, 9092, LOOPBACK).advertised());
        }
        bound = advertised.iter().map(|it| Listener { host: ANY_HOST.to_owned(), ..it.clone() }).collect();
    }
    check_plaintext(properties, &bound)?;
    let controllers = properties.take_list("controller.listener.names");
    let is_for_clients = |it: &Listener| !controllers.iter().any(|name| is_named(it, name));
    bound.retain(is_for_clients);
    advertised.retain(is_for_clients);
    let listeners = properties.origin(LISTENERS);
    if bound.is_empty() {
        return Err(format!("{listeners} has no listener for clients; add PLAINTEXT://:9092"));
    }
    let names = advertised.iter().map(|it| (ADVERTISED, it.name.to_string()));
    let inter_broker = "inter.broker.listener.name";
    for (setting, name) in names.chain(properties.take(inter_broker).map(|name| (inter_broker, name))) {
        if !bound.iter().any(|it| is_named(it, &name)) {
            let origin = properties.origin(setting);
            return Err(format!(
                "{origin} contains {name}, but {listeners} has no such listener for clients"
            ));
        }
    }
    let own_name = properties.variable("HOSTNAME").unwrap_or(LOOPBACK);
    let entry = |listener: &Listener| {
        let address = advertised.iter().find(|it| it.name == listener.name).unwrap_or(listener);
        let is_any = [ANY_HOST, "::"].contains(&address.host.as_str());
        let host = if is_any { own_name } else { &address.host };
        let entry = ListenerEntry::plaintext(&listener.host, listener.port, host);
        ListenerEntry { name: listener.name.clone(), advertised_port: address.port, ..entry }
    };
    Ok(bound.iter().map(entry).collect())
}

fn is_named(listener: &Listener, name: &str) -> bool {
    listener.name.as_str().eq_ignore_ascii_case(name)
}

fn parse(properties: &mut Properties, setting: &str) -> Result<Vec<Listener>, String> {
    let origin = properties.origin(setting);
    let parse = |text: &String| text.parse().map_err(|error| format!("{origin} contains `{text}`; {error}"));
    properties.take_list(setting).iter().map(parse).collect()
}

/// Refuses listeners with TLS or SASL. The map can have such protocols for unused names.
fn check_plaintext(properties: &mut Properties, listeners: &[Listener]) -> Result<(), String> {
    let mut protocols = BTreeMap::new();
    for item in properties.take_list(PROTOCOLS) {
        let pair = item.split_once(':').and_then(|(name, protocol)| {
            let mut known = SecurityProtocol::ALL.into_iter();
            let protocol = known.find(|it| it.as_str().eq_ignore_ascii_case(protocol.trim()))?;
            Some((ListenerName::new(name.trim()).ok()?, protocol))
        });
        let origin = properties.origin(PROTOCOLS);
        let invalid = || format!("{origin} contains `{item}`; use NAME:PROTOCOL, such as HOST:PLAINTEXT");
        let (name, protocol) = pair.ok_or_else(invalid)?;
        protocols.insert(name, protocol);
    }
    for Listener { name, protocol, .. } in listeners {
        let protocol = protocols.get(name).unwrap_or(protocol);
        if *protocol != SecurityProtocol::Plaintext {
            return Err(format!("the listener {name} has the protocol {protocol}, but {NO_SECURITY}"));
        }
    }
    Ok(())
}
