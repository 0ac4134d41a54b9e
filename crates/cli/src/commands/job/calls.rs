//! Sends requests about jobs to any broker.

use metadata_client::Call;
use operations::brokers::call_within;
use serde::de::DeserializeOwned;

use crate::{connection::ConnectionArgs, exit::Failure};

/// Sends a request to any broker.
pub(super) async fn call<T>(connection: &ConnectionArgs, call: Call<T>) -> Result<T, Failure>
where
    T: DeserializeOwned + 'static,
{
    call_within(connection, call, connection.retry_time()).await
}
