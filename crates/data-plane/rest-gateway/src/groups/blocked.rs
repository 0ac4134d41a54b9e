//! `GET /api/v1/storage/blocked-groups`: only leaders know why dead letters are not written.

use std::{collections::BTreeMap, sync::Arc};

use axum::{Json, extract::State};
use http_server::NoQueryParams;

use crate::context::Context;

/// Handles `LIST_BLOCKED_GROUPS`.
pub(crate) async fn list_blocked(
    State(context): State<Arc<Context>>,
    _: NoQueryParams,
) -> Json<BTreeMap<String, String>> {
    Json(context.shares.blocked_groups())
}
