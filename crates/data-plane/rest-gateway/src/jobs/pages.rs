//! Sends a list of any length as one JSON array, with only one page in memory.

use axum::{
    BoxError, Json,
    body::Body,
    http::header,
    response::{IntoResponse as _, Response},
};
use futures_util::{StreamExt as _, future::BoxFuture, stream};
use http_api::Problem;
use queues::api::page::Page;
use serde::Serialize;

/// Responds with the `first` page and all that follow it. If one of them cannot be read, the
/// connection is closed, so that the client does not take the list for complete.
pub(super) fn respond<T, C>(
    first: Page<T, C>,
    read: impl Fn(C) -> BoxFuture<'static, Result<Page<T, C>, Problem>> + Send + 'static,
) -> Response
where
    T: Serialize + Send + 'static,
    C: Send + 'static,
{
    if first.next.is_none() {
        return Json(first.items).into_response();
    }
    let rest = stream::try_unfold(first.next, move |after| {
        let reading = after.map(&read);
        async move {
            let Some(reading) = reading else { return Ok(None) };
            let page = reading.await.map_err(|problem| BoxError::from(problem.to_string()))?;
            Ok::<_, BoxError>(Some((page.items, page.next)))
        }
    });
    let mut is_first = true;
    let items = stream::iter([Ok(first.items)]).chain(rest).map(move |items| {
        let mut json = Vec::new();
        for item in items? {
            if !std::mem::take(&mut is_first) {
                json.push(b',');
            }
            serde_json::to_writer(&mut json, &item)?;
        }
        Ok::<_, BoxError>(json)
    });
    let array = stream::iter([Ok(vec![b'['])]).chain(items).chain(stream::iter([Ok(vec![b']'])]));
    ([(header::CONTENT_TYPE, "application/json")], Body::from_stream(array)).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn pages_form_one_array_even_if_some_are_empty() {
        let page = |number: u32| Page {
            items: if number % 2 == 1 { vec![number; 2] } else { Vec::new() },
            next: (number < 4).then_some(number + 1),
        };
        let response = respond(page(0), move |number| Box::pin(async move { Ok(page(number)) }));
        assert_eq!(axum::body::to_bytes(response.into_body(), 100).await.unwrap(), "[1,1,3,3]");
    }
}
