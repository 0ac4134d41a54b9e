//! Records each request and its error in the broker's table of clients.

use std::{io::ErrorKind, sync::Arc};

use http_api::{connections::Refusal, diagnosis::Resource};
use kafka_wire::{ApiKey, ErrorCode};
use record_service::usage::{ClientMeter, Usage};
use transport::AcceptError;

use crate::{
    Server,
    api::shared::{Client, RequestContext},
};

/// Errors that are part of the normal course of a protocol.
const ORDINARY_ERRORS: [ErrorCode; 8] = [
    ErrorCode::MEMBER_ID_REQUIRED,
    ErrorCode::REBALANCE_IN_PROGRESS,
    ErrorCode::UNKNOWN_MEMBER_ID,
    ErrorCode::ILLEGAL_GENERATION,
    ErrorCode::STALE_MEMBER_EPOCH,
    ErrorCode::FENCED_MEMBER_EPOCH,
    ErrorCode::UNKNOWN_LEADER_EPOCH,
    ErrorCode::GROUP_ID_NOT_FOUND,
];

/// The error of a request, if its handler knows more than the code.
#[derive(Debug)]
pub(crate) struct RequestError {
    pub(crate) code: ErrorCode,
    pub(crate) topic: String,
    pub(crate) message: String,
}

impl RequestContext {
    /// Names the topic and the reason of a failure. Only the first call has an effect.
    pub(crate) fn note_error(&self, code: ErrorCode, topic: &str, message: &str) {
        self.error.get_or_init(|| RequestError {
            code,
            topic: topic.to_owned(),
            message: message.to_owned(),
        });
    }

    /// Records the request. `code` is the first error in its response that is not retriable.
    pub(crate) fn record_usage(&self, response_bytes: usize, code: Option<ErrorCode>) {
        let Some(meter) = self.meter() else { return };
        let api = self.header.key;
        let usage = Usage {
            requests: 1,
            bytes_in: self.request_bytes as u64,
            bytes_out: response_bytes as u64,
            producer_ids: u64::from(api == ApiKey::InitProducerId && code.is_none()),
            throttled_ms: u64::try_from(self.quota.throttle_time_ms()).unwrap_or(0),
            ..Usage::default()
        };
        meter.add(self.arrived, usage);
        if let Some((denial, code)) = self.permissions().first_denial().zip(code) {
            let resource = denial.name.clone().map(|name| Resource::new(denial.resource_type, name));
            meter.refuse(api.name(), &code.to_string(), resource, &denial.to_string());
        } else if let Some(RequestError { code, topic, message }) = self.error.get() {
            meter.refuse(api.name(), &code.to_string(), Some(Resource::topic(topic)), message);
        } else if let Some(code) = code.filter(|code| !ORDINARY_ERRORS.contains(code)) {
            meter.refuse(api.name(), &code.to_string(), None, "");
        }
    }

    /// A connection keeps the entry of its first request. Brokers have none.
    fn meter(&self) -> Option<&Arc<ClientMeter>> {
        let open = || {
            let user = self.client.session.principal().name();
            let meter = self.server.activity.usage.meter(user, self.client_id());
            meter.add(self.arrived, Usage { connections: 1, ..Usage::default() });
            meter
        };
        self.client.meter.get_or_init(|| (!self.is_from_broker()).then(open)).as_ref()
    }
}

impl Server {
    /// Records a connection that the broker closes. Without `client`, it has sent no request.
    pub(crate) fn refuse_connection(&self, client: Option<&Client>, error: &str, reason: &str) {
        let usage = &self.activity.usage;
        let meter = match client {
            None => Some(usage.meter(&common::PrincipalName::anonymous(), "")),
            // After a login, the connection has no entry until its next request is complete.
            Some(client) => client.meter.get().cloned().unwrap_or_else(|| {
                client.connection.client().map(|(it, _)| usage.meter(&it.user, &it.client_id))
            }),
        };
        if let Some(meter) = meter {
            meter.refuse(Refusal::CONNECTION, error, None, reason);
        }
    }
}

/// Separates the failures by the side that has ended the handshake, because a run of errors keeps
/// only its first message.
pub(crate) fn handshake_error(error: &AcceptError) -> &'static str {
    let AcceptError::Handshake(error) = error else { return "TLS_FAILED" };
    match error.kind() {
        ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => {
            Refusal::TLS_ABANDONED
        }
        _ if error.to_string().contains("received fatal alert") => Refusal::TLS_REJECTED,
        _ => "TLS_FAILED",
    }
}
