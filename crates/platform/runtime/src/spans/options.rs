//! [`SpanOptions`]: collector settings, read from the OpenTelemetry environment variables.

use std::path::PathBuf;

use http::Uri;

/// The base URL of the collector.
const ENDPOINT: &str = "OTEL_EXPORTER_OTLP_ENDPOINT";

/// The fraction of requests that are sampled.
const RATIO: &str = "OTEL_TRACES_SAMPLER_ARG";

/// A file with the CAs of the collector.
pub(super) const CERTIFICATE: &str = "OTEL_EXPORTER_OTLP_CERTIFICATE";

/// Headers for the collector, which the exporter reads itself.
const HEADERS: &str = "OTEL_EXPORTER_OTLP_HEADERS";
/// The path for spans, after the base URL (OTLP/HTTP).
const PATH: &str = "/v1/traces";

/// Where spans are exported, and what fraction of requests is sampled.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct SpanOptions {
    pub(super) url: Uri,
    /// The fraction of requests that are sampled, from 0 to 1.
    pub(super) ratio: f64,
    pub(super) ca_file: Option<PathBuf>,
}

impl SpanOptions {
    /// Reads the options. Returns `None` if no collector is set, and an error if a value is
    /// invalid.
    pub(super) fn from_environment() -> Result<Option<Self>, String> {
        let read = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        let Some(endpoint) = read(ENDPOINT) else { return Ok(None) };
        let options = Self::parse(&endpoint, read(RATIO).as_deref())?;
        read(HEADERS).as_deref().map(check_headers).transpose()?;
        Ok(Some(Self { ca_file: read(CERTIFICATE).map(PathBuf::from), ..options }))
    }

    fn parse(endpoint: &str, ratio: Option<&str>) -> Result<Self, String> {
        if endpoint.contains('@') {
            // Do not echo the URL, since it may contain a password.
            return Err(format!("{ENDPOINT} contains a user name; use {HEADERS} to log in"));
        }
        let url = format!("{}{PATH}", endpoint.trim_end_matches('/')).parse::<Uri>().ok();
        let url =
            url.filter(|url| matches!(url.scheme_str(), Some("http" | "https")) && url.host().is_some());
        let url = url.ok_or_else(|| {
            format!("{ENDPOINT} is `{endpoint}`; it must be a URL such as `http://localhost:4318`")
        })?;
        let Some(text) = ratio else { return Ok(Self { url, ratio: 1.0, ca_file: None }) };
        let ratio = text.parse::<f64>().ok().filter(|ratio| (0.0..=1.0).contains(ratio));
        let ratio = ratio.ok_or_else(|| format!("{RATIO} is `{text}`; it must be a number from 0 to 1"))?;
        Ok(Self { url, ratio, ca_file: None })
    }
}

/// The exporter would skip an invalid header silently. The error omits the text, which is secret.
fn check_headers(text: &str) -> Result<(), String> {
    let is_valid = |header: &str| {
        header.split_once('=').is_some_and(|(name, _)| name.trim().parse::<http::HeaderName>().is_ok())
    };
    if text.split_terminator(',').all(is_valid) {
        return Ok(());
    }
    Err(format!("{HEADERS} must have the form `name=value,name=value`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_in_the_form_of_curl_are_refused() {
        assert_eq!(check_headers("authorization=Basic a==, x-team=b"), Ok(()));
        for text in ["x-api-key: secret", "authorization: Basic secret=="] {
            assert!(!check_headers(text).unwrap_err().contains("secret"));
        }
    }

    #[test]
    fn values_are_checked() {
        let options = SpanOptions::parse("http://jaeger:4318/", Some("0.01")).unwrap();
        assert_eq!((options.url.to_string().as_str(), options.ratio), ("http://jaeger:4318/v1/traces", 0.01));
        assert_eq!(SpanOptions::parse("http://jaeger:4318", None).unwrap().ratio, 1.0);
        for endpoint in ["jaeger:4318", "grpc://jaeger:4318", "http://", "http://a b"] {
            let problem = SpanOptions::parse(endpoint, None).unwrap_err();
            assert!(problem.contains(&format!("`{endpoint}`")), "{problem}");
        }
        for endpoint in ["http://alice:pencil@jaeger:4318", "https://alice:pencil@jaeger"] {
            let problem = SpanOptions::parse(endpoint, None).unwrap_err();
            assert!(!problem.contains("pencil"), "{problem}");
        }
        for ratio in ["", "2", "-1", "NaN", "all"] {
            let problem = SpanOptions::parse("http://jaeger:4318", Some(ratio)).unwrap_err();
            assert!(problem.contains(&format!("`{ratio}`")), "{problem}");
        }
    }
}
