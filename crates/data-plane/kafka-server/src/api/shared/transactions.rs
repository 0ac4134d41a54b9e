//! Access to the transaction coordinator for the transaction APIs.
//!
//! The handlers only convert between Kafka's message versions and the requests of
//! `coordinator::transactions`, which implements the rules for transactions.

use coordinator::transactions::{Call, TransactionError};
use kafka_wire::{ApiKey, ErrorCode};

use super::RequestContext;
use crate::errors;

impl RequestContext {
    /// Sends a request to the coordinator of a transactional id. Returns early if the process is
    /// shutting down.
    ///
    /// # Errors
    /// Returns an error code that the request's version supports.
    pub(crate) async fn call_transaction_coordinator<C, T>(
        &self,
        transactional_id: &str,
        request: C,
    ) -> Result<T, ErrorCode>
    where
        C: Call<Reply = Result<T, TransactionError>>,
    {
        if transactional_id.is_empty() {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        let call = self.server.transactions.call(self.client.session.owner(), transactional_id, request);
        let reply = self.client.stop.or(call).await;
        let code = match reply {
            Some(Ok(Ok(reply))) => return Ok(reply),
            Some(Ok(Err(error))) => errors::from_transaction_error(&error),
            Some(Err(error)) => errors::from_coordinator_error(error),
            None => ErrorCode::NOT_COORDINATOR,
        };
        Err(self.code_for_version(code))
    }

    /// Replaces error codes that this request's version does not support.
    pub(crate) fn code_for_version(&self, code: ErrorCode) -> ErrorCode {
        code_for_version(self.header.key, self.version(), code)
    }
}

/// Replaces transaction error codes that a request version does not support. Clients treat unknown
/// codes as fatal.
fn code_for_version(api: ApiKey, version: i16, code: ErrorCode) -> ErrorCode {
    let (fenced_since, abortable_since) = match api {
        ApiKey::InitProducerId => (4, 5),
        ApiKey::AddPartitionsToTxn => (2, 5),
        ApiKey::AddOffsetsToTxn | ApiKey::EndTxn => (2, 4),
        ApiKey::TxnOffsetCommit => (i16::MAX, 4),
        ApiKey::Produce => (i16::MAX, 11),
        _ => return code,
    };
    match code {
        ErrorCode::PRODUCER_FENCED if version < fenced_since => ErrorCode::INVALID_PRODUCER_EPOCH,
        ErrorCode::TRANSACTION_ABORTABLE if version < abortable_since => ErrorCode::INVALID_TXN_STATE,
        code => code,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_versions_get_old_error_codes() {
        let fenced = |api, version| code_for_version(api, version, ErrorCode::PRODUCER_FENCED);
        for (api, since) in [
            (ApiKey::InitProducerId, 4),
            (ApiKey::AddPartitionsToTxn, 2),
            (ApiKey::AddOffsetsToTxn, 2),
            (ApiKey::EndTxn, 2),
        ] {
            assert_eq!(fenced(api, since), ErrorCode::PRODUCER_FENCED);
            assert_eq!(fenced(api, since - 1), ErrorCode::INVALID_PRODUCER_EPOCH);
        }
        assert_eq!(fenced(ApiKey::TxnOffsetCommit, 5), ErrorCode::INVALID_PRODUCER_EPOCH);
        let abortable = |api, version| code_for_version(api, version, ErrorCode::TRANSACTION_ABORTABLE);
        assert_eq!(abortable(ApiKey::EndTxn, 4), ErrorCode::TRANSACTION_ABORTABLE);
        assert_eq!(abortable(ApiKey::EndTxn, 3), ErrorCode::INVALID_TXN_STATE);
        assert_eq!(abortable(ApiKey::AddPartitionsToTxn, 4), ErrorCode::INVALID_TXN_STATE);
    }
}
