//! Decodes the client of a poll, an acknowledgement or a redrive, and encodes the response.

use std::sync::Arc;

use auth::{ClientSession, Permissions};
use axum::{
    http::{HeaderValue, header, request::Parts},
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use group_service::GroupSender;
use http_api::headers;

use crate::{context::Context, forward::work_owner};

pub(super) fn sender_of(
    context: &Context,
    group_id: String,
    permissions: Permissions,
    received: &Parts,
) -> GroupSender {
    let mut headers = received.headers.clone();
    // Without authorization, the header is not set yet, but quotas and shares need the user.
    if !headers.contains_key(headers::FORWARDED_BY)
        && let Some(session) =
            received.extensions.get::<Arc<ClientSession>>().filter(|it| it.node().is_none())
        && let Ok(user) = HeaderValue::from_bytes(session.to_forwarded_user().to_string().as_bytes())
    {
        headers.insert(headers::ON_BEHALF_OF, user);
    }
    GroupSender::new(
        Arc::clone(&context.group_service),
        group_id,
        permissions,
        work_owner(context, received),
        headers,
    )
}

pub(super) fn json(text: Bytes) -> Response {
    ([(header::CONTENT_TYPE, HeaderValue::from_static("application/json"))], text).into_response()
}
