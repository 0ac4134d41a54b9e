//! Sends requests to any broker that responds.

use std::time::Duration;

use cli_support::{
    connector::Connector,
    exit::{Exit, Failure},
};
use common::BrokerStatus;
use http_api::{
    BrokerInfo,
    groups::{GroupListEntry, GroupsQuery},
};
use metadata_client::{Call, CallError, HttpClient, api};
use serde::de::DeserializeOwned;

/// The ONLINE brokers.
pub struct Brokers {
    http: HttpClient,
    pub urls: Vec<String>,
    /// How long to retry while a coordinator or a leader is not available.
    retry_time: Duration,
}

impl Brokers {
    /// Finds the ONLINE brokers.
    pub async fn find(connection: &dyn Connector) -> Result<Self, Failure> {
        let brokers = connection.client()?.call(&api::brokers()).await?;
        let online = Self::online(connection.http(), &brokers)?;
        Ok(Self { retry_time: connection.retry_time(), ..online })
    }

    /// Selects the ONLINE brokers from `brokers`. Sends each request to a broker at most once.
    pub fn online(http: HttpClient, brokers: &[BrokerInfo]) -> Result<Self, Failure> {
        http.routes().add_brokers(brokers);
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
    pub async fn find_and_call<T: DeserializeOwned + 'static>(
        found: &mut Option<Self>,
        connection: &dyn Connector,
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
    pub async fn call<T: DeserializeOwned + 'static>(&self, call: &Call<T>) -> Result<T, Failure> {
        call.send_to_any(&self.http, &self.urls, self.retry_time).await.map_err(|error| match error {
            CallError::NoResponse(error) if error.was_not_received() => {
                let advice =
                    "this command needs a broker; run it where an address in `dmq broker list` is reachable";
                Failure::new(Exit::Unavailable, format!("{error}\n     {advice}"))
            }
            error => error.into(),
        })
    }

    /// Returns all groups with their lag. `timeout` applies to each page.
    pub async fn list_groups(&self, timeout: Duration) -> Result<Vec<GroupListEntry>, Failure> {
        self.query_groups(GroupsQuery::FIRST_WITH_LAG, timeout).await
    }

    /// Returns the groups of all pages from `first` on.
    pub async fn query_groups(
        &self,
        first: GroupsQuery,
        timeout: Duration,
    ) -> Result<Vec<GroupListEntry>, Failure> {
        api::all_groups(first, |call| async move { self.call(&call.timeout(timeout)).await }).await
    }

    /// Requests a response that is not JSON.
    pub async fn get_bytes(&self, path: &str, timeout: Duration) -> Result<Vec<u8>, Failure> {
        self.call(&Call::read_bytes(path).timeout(timeout)).await
    }
}

/// Sends a request to any broker and waits up to `timeout` for the response.
pub async fn call_within<T>(
    connection: &dyn Connector,
    call: Call<T>,
    timeout: Duration,
) -> Result<T, Failure>
where
    T: DeserializeOwned + 'static,
{
    Brokers::find(connection).await?.call(&call.timeout(timeout)).await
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
