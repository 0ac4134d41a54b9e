//! Sends requests about jobs to any broker.

use std::time::Duration;

use metadata_client::Call;
use serde::de::DeserializeOwned;

use crate::{commands::group::Brokers, connection::ConnectionArgs, exit::Failure};

/// Sends a request to any broker.
pub(super) async fn call<T>(connection: &ConnectionArgs, call: Call<T>) -> Result<T, Failure>
where
    T: DeserializeOwned + 'static,
{
    call_within(connection, call, connection.retry_time()).await
}

/// Sends a request to any broker and waits up to `timeout` for the response.
pub(super) async fn call_within<T>(
    connection: &ConnectionArgs,
    call: Call<T>,
    timeout: Duration,
) -> Result<T, Failure>
where
    T: DeserializeOwned + 'static,
{
    Brokers::find(connection).await?.call(&call.timeout(timeout)).await
}
