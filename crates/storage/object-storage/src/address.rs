//! Parses the address of an object store.
//!
//! Almost any text is a valid path, and URL parsers drop the parts that they do not need. A typing
//! error would then store data in an unexpected place, so all doubtful addresses are refused.

use std::path::PathBuf;

use url::Url;

use crate::StorageError;

/// The schemes that a user may have meant.
const SCHEMES: [&str; 10] = ["s3", "s3a", "gs", "gcs", "az", "azure", "abfs", "abfss", "https", "file"];

/// The location of an object store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StorageAddress {
    /// A path or a `file://` URL. The directory may not exist.
    Directory(PathBuf),
    /// A bucket or container, with an optional prefix.
    Service(Url),
}

impl StorageAddress {
    /// Parses a path, or a URL such as `s3://bucket/prefix`.
    ///
    /// # Errors
    /// Returns [`StorageError::InvalidUrl`], also for a path that looks like a mistyped URL.
    pub fn parse(address: &str) -> Result<Self, StorageError> {
        let parsed = match address.split_once("://") {
            _ if address.is_empty() => Err("it is empty; specify a directory or a URL".to_owned()),
            _ if address.trim() != address || address.contains(char::is_control) => {
                Err("remove the surrounding spaces and all control characters".to_owned())
            }
            Some(("file", path)) if path.starts_with('/') => Ok(Self::Directory(path.into())),
            Some(("file", _)) => Err("a file URL has three slashes, as in `file:///mnt/backups`".to_owned()),
            Some(_) => parse_url(address).map(Self::Service),
            None => parse_path(address).map(Self::Directory),
        };
        parsed.map_err(|reason| StorageError::InvalidUrl { url: without_password(address), reason })
    }
}

/// A secret key can contain slashes, so a URL parser would not find its end.
fn without_password(address: &str) -> String {
    let hidden = address.split_once("://").and_then(|(scheme, rest)| {
        let (login, location) = rest.rsplit_once('@')?;
        login.contains(':').then(|| format!("{scheme}://***@{location}"))
    });
    hidden.unwrap_or_else(|| address.to_owned())
}

fn parse_path(path: &str) -> Result<PathBuf, String> {
    let (first, rest) = path.split_once('/').unwrap_or((path, ""));
    let word = first.trim_end_matches(|c: char| c.is_ascii_punctuation()).to_ascii_lowercase();
    let has_separator = rest.starts_with('/') || word.len() < first.len();
    let problem = if first.contains(':') || (has_separator && SCHEMES.contains(&word.as_str())) {
        "a URL has the form `s3://bucket/path`, `gs://bucket/path` or `az://container/path`"
    } else if first.starts_with(['~', '$', '"', '\'']) {
        "`~`, variables and quotes are not expanded here, so write the full path"
    } else {
        return Ok(path.into());
    };
    Err(format!("{problem}; for a local directory with this name, write `./{path}`"))
}

fn parse_url(address: &str) -> Result<Url, String> {
    let url = Url::parse(address).map_err(|error| format!("{error}; use the form `s3://bucket/path`"))?;
    let problem = if url.host_str().is_none_or(str::is_empty) {
        "the bucket is missing; it follows the two slashes, as in `s3://bucket/path`"
    } else if url.query().is_some() || url.fragment().is_some() {
        "the text from `?` or `#` on would be ignored; remove it, or write `%3F` or `%23`"
    } else if url.port().is_some() {
        "a bucket has no port; set the server with a variable such as `AWS_ENDPOINT`"
    } else if url.password().is_some() {
        "credentials would be ignored; set them with variables such as `AWS_ACCESS_KEY_ID`"
    } else if address.split('/').any(|part| part == "." || part == "..") {
        "remove `.` and `..` from the path"
    } else {
        return Ok(url);
    };
    Err(problem.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typing_errors_are_refused() {
        let paths =
            ["", "s3:/b/p", "s3:b", "S3//b", "gs;/b", "me@nas:/b", "~/b", "$DIR/b", "file:/b", "file://b"];
        let urls = [
            " s3://b",
            "s3://b/p\n",
            "s3:///b",
            "s3://b/p#1",
            "s3://b?region=x",
            "s3://minio:9000/b",
            "s3://b/p/..",
        ];
        for address in paths.into_iter().chain(urls) {
            assert!(StorageAddress::parse(address).is_err(), "{address:?}");
        }
    }

    #[test]
    fn unusual_names_are_accepted() {
        for path in ["s3/b", "./s3:/b", "/mnt/12:00", "a//b", "../a b#1"] {
            assert_eq!(StorageAddress::parse(path), Ok(StorageAddress::Directory(path.into())));
        }
        assert_eq!(StorageAddress::parse("file:///a"), Ok(StorageAddress::Directory("/a".into())));
        for url in ["s3://b", "s3://b/a b/+&=@%23/", "abfs://container@account.dfs.core.windows.net/p"] {
            assert!(matches!(StorageAddress::parse(url), Ok(StorageAddress::Service(_))), "{url}");
        }
    }

    #[test]
    fn an_error_hides_credentials() {
        for address in ["s3://key:hush@b/p", "s3://key:hush/hush@b/p"] {
            assert!(!StorageAddress::parse(address).unwrap_err().to_string().contains("hush"));
        }
    }
}
