//! Sends requests about groups to any broker that responds.

use std::time::Duration;

use common::{BackOff, BrokerStatus};
use http_api::{
    BrokerInfo, Problem,
    groups::{GroupListEntry, GroupsQuery},
};
use metadata_client::{Call, CallError, HttpClient, HttpError, HttpRequest, api};
use tokio::time::{Instant, sleep};

use crate::{
    connection::ConnectionArgs,
    exit::{Exit, Failure},
};

/// The back-off between rounds in which every broker failed.
const BACK_OFF: BackOff = BackOff::new(Duration::from_millis(20), Duration::from_millis(500));

/// The ONLINE brokers.
pub(in crate::commands) struct Brokers {
    http: HttpClient,
    urls: Vec<String>,
    /// How long to retry while a coordinator or a leader is not available.
    retry_time: Duration,
}

impl Brokers {
    /// Finds the ONLINE brokers.
    pub(in crate::commands) async fn find(connection: &ConnectionArgs) -> Result<Self, Failure> {
        let brokers = connection.client()?.call(&api::brokers()).await?;
        let online = Self::online(connection.http(), &brokers)?;
        Ok(Self { retry_time: connection.retry_time(), ..online })
    }

    /// Selects the ONLINE brokers from `brokers`. Sends each request to a broker at most once.
    pub(in crate::commands) fn online(http: HttpClient, brokers: &[BrokerInfo]) -> Result<Self, Failure> {
        let online = brokers.iter().filter(|broker| broker.status == BrokerStatus::Online);
        let mut urls: Vec<String> = online.map(BrokerInfo::url).collect();
        if urls.is_empty() {
            return Err(Failure::new(Exit::Unavailable, "no broker is ONLINE"));
        }
        // Shuffle, so that repeated commands spread their load across the brokers.
        fastrand::shuffle(&mut urls);
        Ok(Self { http, urls, retry_time: Duration::ZERO })
    }

    /// Like [`Brokers::call`], for repeated calls. `found` caches the ONLINE brokers until a call
    /// fails.
    pub(in crate::commands) async fn find_and_call<T: serde::de::DeserializeOwned + 'static>(
        found: &mut Option<Self>,
        connection: &ConnectionArgs,
        call: &Call<T>,
    ) -> Result<T, Failure> {
        let brokers = match found.take() {
            Some(brokers) => brokers,
            None => Self::find(connection).await?,
        };
        let response = brokers.call(call).await?;
        *found = Some(brokers);
        Ok(response)
    }

    /// Sends a request to each broker in turn until one processes it. Retries temporary errors.
    ///
    /// Stops if a request that must not be repeated may have been executed.
    pub(in crate::commands) async fn call<T: serde::de::DeserializeOwned + 'static>(
        &self,
        call: &Call<T>,
    ) -> Result<T, Failure> {
        let deadline = Instant::now() + self.retry_time;
        let mut failures = 0;
        loop {
            let mut last = None;
            for url in &self.urls {
                match call.send(&self.http, url).await {
                    Ok(response) => return Ok(response),
                    Err(CallError::NoResponse(error))
                        if !call.is_repeatable() && !error.was_not_received() =>
                    {
                        return Err(CallError::OutcomeUnknown { detail: error.to_string() }.into());
                    }
                    Err(error) if is_final(&error) => return Err(error.into()),
                    Err(error) => last = Some(error),
                }
            }
            match last {
                Some(error) if is_temporary(&error) && Instant::now() < deadline => failures += 1,
                last => return Err(no_response(last)),
            }
            sleep(BACK_OFF.jittered_pause(failures, fastrand::f64())).await;
        }
    }

    /// Returns all groups with their lag. `timeout` applies to each page.
    pub(in crate::commands) async fn list_groups(
        &self,
        timeout: Duration,
    ) -> Result<Vec<GroupListEntry>, Failure> {
        api::all_groups(
            GroupsQuery::FIRST_WITH_LAG,
            |call| async move { self.call(&call.timeout(timeout)).await },
        )
        .await
    }

    /// Requests a non-JSON response from each broker in turn until one responds.
    pub(in crate::commands) async fn get_bytes(
        &self,
        path: &str,
        timeout: Duration,
    ) -> Result<Vec<u8>, Failure> {
        let mut last = None;
        for url in &self.urls {
            let request = HttpRequest::get(format!("{url}{path}")).timeout(timeout);
            let error = match self.http.send(request).await {
                Ok(response) if response.status.is_success() => return Ok(response.body.into()),
                Ok(response) => match response.json::<Problem>() {
                    Ok(problem) => CallError::Problem(Box::new(problem)),
                    Err(error) => CallError::InvalidResponse {
                        url: url.clone(),
                        status: response.status.as_u16(),
                        detail: error.to_string(),
                    },
                },
                Err(error) => CallError::NoResponse(error),
            };
            if is_final(&error) {
                return Err(error.into());
            }
            last = Some(error);
        }
        Err(no_response(last))
    }
}

/// Returns the error from the last broker tried, or a generic error if there is none.
fn no_response(last: Option<CallError>) -> Failure {
    last.map_or_else(|| Failure::new(Exit::Unavailable, "no broker responds"), Failure::from)
}

/// Whether another broker would return the same error.
fn is_final(error: &CallError) -> bool {
    match error {
        CallError::Problem(problem) => !problem.is_temporary(),
        CallError::OutcomeUnknown { .. } => true,
        _ => false,
    }
}

/// Whether the same request may succeed soon.
fn is_temporary(error: &CallError) -> bool {
    match error {
        CallError::Problem(problem) => problem.is_temporary(),
        CallError::NoResponse(error) => {
            !matches!(error, HttpError::InvalidUrl { .. } | HttpError::BodyTooLarge { .. })
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use http_api::{ErrorCode, Problem};
    use metadata_client::HttpOptions;
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
    };

    use super::*;

    /// Sends the responses, each on its own connection.
    async fn respond(listener: &TcpListener, responses: &[(u16, String)]) {
        for (status, body) in responses {
            let (mut stream, _) = listener.accept().await.unwrap();
            assert!(stream.read(&mut [0; 4_096]).await.unwrap() > 0);
            let length = body.len();
            let head =
                format!("HTTP/1.1 {status} -\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n");
            stream.write_all(format!("{head}{body}").as_bytes()).await.unwrap();
        }
        pending().await
    }

    /// Lists the groups at a broker that sends these responses.
    async fn list(retry_time: Duration, responses: &[(u16, String)]) -> Result<Vec<GroupListEntry>, Failure> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let urls = vec![format!("http://{}", listener.local_addr().unwrap())];
        let brokers = Brokers { http: HttpClient::new(HttpOptions::default()), urls, retry_time };
        let call = api::groups(&GroupsQuery::FIRST_WITH_LAG);
        tokio::select! {
            listed = brokers.call(&call) => listed,
            () = respond(&listener, responses) => panic!("the broker does not end"),
        }
    }

    #[tokio::test]
    async fn requests_wait_until_the_coordinator_is_available() {
        let problem = |code: ErrorCode| {
            (code.status(), serde_json::to_string(&Problem::new(code, "the coordinator is loading")).unwrap())
        };
        let loading = problem(ErrorCode::CoordinatorNotAvailable);
        let responses = [loading.clone(), loading, (200, "[]".to_owned())];
        assert!(list(Duration::from_secs(60), &responses).await.unwrap().is_empty());
        assert_eq!(list(Duration::ZERO, &responses).await.unwrap_err().exit, Exit::Unavailable);
        let unknown = [problem(ErrorCode::UnknownGroup)];
        assert_eq!(list(Duration::from_secs(60), &unknown).await.unwrap_err().exit, Exit::Failed);
    }
}
