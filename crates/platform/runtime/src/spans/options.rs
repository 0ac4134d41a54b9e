//! [`SpanOptions`]: collector settings, read from the OpenTelemetry environment variables.

use http::Uri;

/// The base URL of the collector.
const ENDPOINT: &str = "OTEL_EXPORTER_OTLP_ENDPOINT";

/// The fraction of requests that are sampled.
const RATIO: &str = "OTEL_TRACES_SAMPLER_ARG";

/// The path for spans, after the base URL (OTLP/HTTP).
const PATH: &str = "/v1/traces";

/// Where spans are exported, and what fraction of requests is sampled.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct SpanOptions {
    /// The URL that receives spans.
    pub(super) url: Uri,
    /// The fraction of requests that are sampled, from 0 to 1.
    pub(super) ratio: f64,
}

impl SpanOptions {
    /// Reads the options. Returns `None` if no collector is set, and an error if a value is
    /// invalid.
    pub(super) fn from_environment() -> Result<Option<Self>, String> {
        let read = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        let Some(endpoint) = read(ENDPOINT) else { return Ok(None) };
        Self::parse(&endpoint, read(RATIO).as_deref()).map(Some)
    }

    fn parse(endpoint: &str, ratio: Option<&str>) -> Result<Self, String> {
        if endpoint.contains('@') {
            // Do not echo the URL, since it may contain a password.
            return Err(format!("{ENDPOINT} contains a user name, which is not supported"));
        }
        let url = format!("{}{PATH}", endpoint.trim_end_matches('/')).parse::<Uri>().ok();
        let url = url.filter(|url| url.scheme_str() == Some("http") && url.host().is_some());
        let url = url.ok_or_else(|| {
            format!("{ENDPOINT} is `{endpoint}`; it must be a URL such as `http://localhost:4318`")
        })?;
        let Some(text) = ratio else { return Ok(Self { url, ratio: 1.0 }) };
        let ratio = text.parse::<f64>().ok().filter(|ratio| (0.0..=1.0).contains(ratio));
        let ratio = ratio.ok_or_else(|| format!("{RATIO} is `{text}`; it must be a number from 0 to 1"))?;
        Ok(Self { url, ratio })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_checked() {
        let options = SpanOptions::parse("http://jaeger:4318/", Some("0.01")).unwrap();
        assert_eq!((options.url.to_string().as_str(), options.ratio), ("http://jaeger:4318/v1/traces", 0.01));
        assert_eq!(SpanOptions::parse("http://jaeger:4318", None).unwrap().ratio, 1.0);
        for endpoint in ["jaeger:4318", "https://jaeger:4318", "http://", "http://a b"] {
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
