//! The HTTP client of the storages, with a local server that speaks the protocol of S3.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a panic here is a failed test")]

use std::{
    collections::{BTreeMap, VecDeque},
    io,
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{
    Router,
    body::{Body, Bytes, to_bytes},
    extract::{Request, State},
    http::{Method, StatusCode, header, request::Parts},
    response::Response,
};
use certificates::{CertificateAuthority, DAY};
use common::{BrokerId, ClusterId, ClusterMember, NodeName};
use futures_util::stream;
use object_storage::{ObjectInfo, ObjectStorage, PART_BYTES, StorageError};
use settings::services_json::SecurityMode;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
    time::timeout,
};
use transport::Tls;

/// The maximum time of a test.
const DEADLINE: Duration = Duration::from_secs(60);

/// A failure of the server at the next request.
#[derive(Debug, Clone, Copy)]
enum Fault {
    /// Responds with status 503.
    Busy,
    /// Closes the connection in the middle of the response.
    Truncated,
    /// Does not respond.
    Silent,
    /// Responds with status 400.
    Refused,
    /// Responds with status 404.
    NoBucket,
    /// Responds to a deletion with status 200, and with an error for the key.
    NotDeleted,
}

#[derive(Debug, Default)]
struct Server {
    objects: Mutex<BTreeMap<String, Bytes>>,
    /// The parts of the current multipart upload, by their numbers.
    upload: Mutex<Option<BTreeMap<u32, Bytes>>>,
    faults: Mutex<VecDeque<Fault>>,
    requests: Mutex<Vec<Method>>,
}

impl Server {
    fn fail(&self, fault: Fault) {
        self.faults.lock().unwrap().push_back(fault);
        self.requests.lock().unwrap().clear();
    }

    fn requests(&self) -> Vec<Method> {
        self.requests.lock().unwrap().clone()
    }
}

async fn respond(State(server): State<Arc<Server>>, request: Request) -> Response {
    server.requests.lock().unwrap().push(request.method().clone());
    let fault = server.faults.lock().unwrap().pop_front();
    let (head, body) = request.into_parts();
    let body = to_bytes(body, usize::MAX).await.unwrap();
    match fault {
        Some(Fault::Busy) => return response(StatusCode::SERVICE_UNAVAILABLE, "busy"),
        Some(Fault::Silent) => return std::future::pending().await,
        Some(Fault::Refused) => return response(StatusCode::BAD_REQUEST, "refused"),
        Some(Fault::NoBucket) => return response(StatusCode::NOT_FOUND, "NoSuchBucket"),
        Some(Fault::NotDeleted) => {
            let error = "<Key>backups/one</Key><Code>InternalFailure</Code><Message>no</Message>";
            return response(StatusCode::OK, format!("<DeleteResult><Error>{error}</Error></DeleteResult>"));
        }
        Some(Fault::Truncated) | None => {}
    }
    if head.method == Method::PUT && !head.headers.contains_key("x-amz-checksum-sha256") {
        return response(StatusCode::BAD_REQUEST, "a bucket with object lock requires a checksum");
    }
    let key = head.uri.path().trim_start_matches("/bucket").trim_start_matches('/').to_owned();
    if head.uri.query().is_some_and(|query| query.contains("upload")) {
        return respond_to_upload(&server, &head, key, body);
    }
    let mut objects = server.objects.lock().unwrap();
    match head.method {
        Method::PUT => {
            objects.insert(key, body);
            response(StatusCode::OK, "")
        }
        Method::POST => {
            let text = String::from_utf8(body.to_vec()).unwrap();
            let (_, deleted) = text.split_once("<Key>").unwrap();
            let (deleted, _) = deleted.split_once("</Key>").unwrap();
            objects.remove(deleted);
            let result = format!("<DeleteResult><Deleted><Key>{deleted}</Key></Deleted></DeleteResult>");
            response(StatusCode::OK, result)
        }
        _ if key.is_empty() => response(StatusCode::OK, listing(&objects)),
        _ => {
            let Some(object) = objects.get(&key) else { return response(StatusCode::NOT_FOUND, "") };
            let range = head.headers.get(header::RANGE).map(|range| range.to_str().unwrap());
            if matches!(fault, Some(Fault::Truncated)) { truncated(object) } else { content(object, range) }
        }
    }
}

/// Responds to the requests of a multipart upload.
fn respond_to_upload(server: &Server, head: &Parts, key: String, body: Bytes) -> Response {
    let query = head.uri.query().unwrap();
    let mut upload = server.upload.lock().unwrap();
    if !query.contains("uploadId") {
        *upload = Some(BTreeMap::new());
        let result = "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>";
        return response(StatusCode::OK, result);
    }
    let Some(parts) = upload.as_mut() else {
        return response(StatusCode::NOT_FOUND, "<Error><Code>NoSuchUpload</Code></Error>");
    };
    match head.method {
        Method::PUT => {
            assert_eq!(head.headers.get("x-amz-content-sha256").unwrap().len(), 64, "a part has a checksum");
            let number = query.split('&').find_map(|pair| pair.strip_prefix("partNumber=")).unwrap();
            parts.insert(number.parse().unwrap(), body);
            response(StatusCode::OK, "")
        }
        Method::POST => {
            let parts: Vec<Bytes> = parts.values().cloned().collect();
            server.objects.lock().unwrap().insert(key, parts.concat().into());
            let result = "<CompleteMultipartUploadResult><ETag>1</ETag></CompleteMultipartUploadResult>";
            response(StatusCode::OK, result)
        }
        _ => {
            *upload = None;
            response(StatusCode::NO_CONTENT, "")
        }
    }
}

fn response(status: StatusCode, body: impl Into<Body>) -> Response {
    Response::builder().status(status).header(header::ETAG, "\"1\"").body(body.into()).unwrap()
}

fn listing(objects: &BTreeMap<String, Bytes>) -> String {
    let entry = |(key, object): (&String, &Bytes)| {
        let time = "2026-01-01T00:00:00.000Z";
        let size = object.len();
        format!("<Contents><Key>{key}</Key><LastModified>{time}</LastModified><Size>{size}</Size></Contents>")
    };
    let entries: String = objects.iter().map(entry).collect();
    format!("<ListBucketResult>{entries}</ListBucketResult>")
}

/// Returns an object, or the part of it that a header such as `bytes=1-2` requests.
fn content(object: &Bytes, range: Option<&str>) -> Response {
    let Some(range) = range else { return response(StatusCode::OK, object.clone()) };
    let (first, last) = range.strip_prefix("bytes=").unwrap().split_once('-').unwrap();
    let first: usize = first.parse().unwrap();
    let last: usize = last.parse().unwrap();
    let mut response = response(StatusCode::PARTIAL_CONTENT, object.slice(first..=last));
    let range = format!("bytes {first}-{last}/{}", object.len());
    response.headers_mut().insert(header::CONTENT_RANGE, range.parse().unwrap());
    response
}

/// Announces the whole object, but sends only its first byte.
fn truncated(object: &Bytes) -> Response {
    let pieces = [Ok(object.slice(..1)), Err(io::Error::other("truncated"))];
    let mut response = response(StatusCode::OK, Body::from_stream(stream::iter(pieces)));
    response.headers_mut().insert(header::CONTENT_LENGTH, object.len().into());
    response
}

/// Opens the storage at `address`. `more` are options in addition to the credentials.
fn open(address: &str, more: &[(&str, &str)]) -> ObjectStorage {
    let options = [
        ("AWS_ENDPOINT", address),
        ("AWS_REGION", "local"),
        ("AWS_ACCESS_KEY_ID", "user"),
        ("AWS_SECRET_ACCESS_KEY", "password"),
    ];
    let options = options.iter().chain(more).map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    ObjectStorage::open("s3://bucket/backups", options).unwrap()
}

/// Runs a test with a server and its storage.
async fn with_server(request_timeout: &str, test: impl AsyncFnOnce(&Server, ObjectStorage)) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let storage = open(&address, &[("AWS_ALLOW_HTTP", "true"), ("AWS_TIMEOUT", request_timeout)]);
    let server = Arc::new(Server::default());
    let router = Router::new().fallback(respond).with_state(Arc::clone(&server));
    tokio::select! {
        served = async { axum::serve(listener, router).await } => panic!("the server ended: {served:?}"),
        tested = timeout(DEADLINE, test(&server, storage)) => tested.unwrap(),
    }
}

#[tokio::test]
async fn objects_are_written_read_listed_and_deleted() {
    with_server("30s", async |server: &Server, storage: ObjectStorage| {
        storage.put("a/one", Bytes::from_static(b"first")).await.unwrap();
        assert!(server.objects.lock().unwrap().contains_key("backups/a/one"));
        assert_eq!(storage.get("a/one").await.unwrap(), "first");
        assert_eq!(storage.get_range("a/one", 1..3).await.unwrap(), "ir");
        let listed = storage.list("a").await.unwrap();
        assert_eq!(listed, [ObjectInfo { name: "a/one".to_owned(), bytes: 5 }]);
        storage.delete("a/one").await.unwrap();
        let missing = storage.get("a/one").await;
        assert!(matches!(missing, Err(StorageError::NotFound { .. })), "{missing:?}");
    })
    .await;
}

#[tokio::test]
async fn requests_are_repeated_after_temporary_failures() {
    with_server("30s", async |server: &Server, storage: ObjectStorage| {
        server.fail(Fault::Busy);
        storage.put("one", Bytes::from_static(b"first")).await.unwrap();
        assert_eq!(server.requests(), [Method::PUT, Method::PUT]);
        server.fail(Fault::Truncated);
        assert_eq!(storage.get("one").await.unwrap(), "first");
        assert_eq!(server.requests(), [Method::GET, Method::GET]);
    })
    .await;
}

#[tokio::test]
async fn refused_requests_are_not_repeated() {
    with_server("30s", async |server: &Server, storage: ObjectStorage| {
        server.fail(Fault::Refused);
        storage.put("one", Bytes::from_static(b"first")).await.unwrap_err();
        assert_eq!(server.requests(), [Method::PUT]);
    })
    .await;
}

#[tokio::test]
async fn writes_report_a_missing_bucket() {
    with_server("30s", async |server: &Server, storage: ObjectStorage| {
        server.fail(Fault::NoBucket);
        let small = storage.put("small", Bytes::from_static(b"first")).await;
        server.fail(Fault::NoBucket);
        let mut writer = storage.writer("large");
        let large = writer.write_shared(vec![1_u8; PART_BYTES].into()).await;
        for error in [small.unwrap_err(), large.unwrap_err()] {
            assert!(error.to_string().contains("the bucket or container does not exist"), "{error}");
        }
    })
    .await;
}

#[tokio::test]
async fn requests_without_a_response_time_out() {
    with_server("1s", async |server: &Server, storage: ObjectStorage| {
        storage.put("one", Bytes::from_static(b"first")).await.unwrap();
        server.fail(Fault::Silent);
        assert_eq!(storage.get("one").await.unwrap(), "first");
        assert!(server.requests().len() >= 2, "{:?}", server.requests());
    })
    .await;
}

/// AutoMQ#3416: the caller reuses its buffer for each part.
#[tokio::test]
async fn a_repeated_part_has_the_same_content() {
    with_server("30s", async |server: &Server, storage: ObjectStorage| {
        let mut writer = storage.writer("large");
        let mut buffer = vec![1_u8; PART_BYTES];
        writer.write(&buffer).await.unwrap();
        buffer.fill(2);
        server.fail(Fault::Busy);
        writer.write(&buffer).await.unwrap();
        assert_eq!(server.requests(), [Method::PUT, Method::PUT]);
        buffer.fill(3);
        writer.write(buffer.first_chunk::<5>().unwrap()).await.unwrap();
        buffer.fill(4);
        server.fail(Fault::Busy);
        writer.finish().await.unwrap();
        assert_eq!(server.requests(), [Method::PUT, Method::PUT, Method::POST]);
        let written = [vec![1_u8; PART_BYTES], vec![2; PART_BYTES], vec![3; 5]].concat();
        let is_equal = storage.get("large").await.unwrap() == written;
        assert!(is_equal, "the object differs from what was written");
    })
    .await;
}

/// AutoMQ#3418: the response to the next part, or to the completion, is `NoSuchUpload`.
#[tokio::test]
async fn a_lost_upload_fails_at_once_and_can_start_again() {
    with_server("30s", async |server: &Server, storage: ObjectStorage| {
        let start = async || {
            let mut writer = storage.writer("large");
            writer.write_shared(vec![1_u8; PART_BYTES].into()).await.unwrap();
            writer
        };
        for (rest, failing) in [("rest", Method::PUT), ("", Method::POST)] {
            let mut writer = start().await;
            *server.upload.lock().unwrap() = None;
            server.requests.lock().unwrap().clear();
            writer.write(rest.as_bytes()).await.unwrap();
            let error = writer.finish().await.unwrap_err();
            assert!(error.is_temporary(), "{error}");
            assert_eq!(server.requests(), [failing, Method::DELETE]);
            assert!(server.objects.lock().unwrap().is_empty());
        }
        start().await.finish().await.unwrap();
        assert_eq!(storage.get("large").await.unwrap().len(), PART_BYTES);
    })
    .await;
}

#[tokio::test]
async fn failed_and_abandoned_uploads_leave_no_parts() {
    with_server("30s", async |server: &Server, storage: ObjectStorage| {
        for is_abandoned in [true, false] {
            let mut writer = storage.writer("large");
            writer.write_shared(vec![1_u8; PART_BYTES].into()).await.unwrap();
            assert!(server.upload.lock().unwrap().is_some());
            if is_abandoned {
                writer.abort().await;
            } else {
                server.fail(Fault::Refused);
                writer.finish().await.unwrap_err();
            }
            assert!(server.upload.lock().unwrap().is_none(), "abandoned: {is_abandoned}");
            assert!(server.objects.lock().unwrap().is_empty());
        }
    })
    .await;
}

/// AutoMQ#3392: the status of the response does not show that a key was skipped.
#[tokio::test]
async fn the_result_of_each_deleted_key_is_checked() {
    with_server("30s", async |server: &Server, storage: ObjectStorage| {
        storage.put("one", Bytes::from_static(b"first")).await.unwrap();
        server.fail(Fault::NotDeleted);
        let error = storage.delete("one").await.unwrap_err();
        assert!(error.to_string().contains("InternalFailure"), "{error}");
        storage.delete("one").await.unwrap();
        assert!(server.objects.lock().unwrap().is_empty());
    })
    .await;
}

async fn read_head(stream: &mut (impl AsyncRead + Unpin)) -> String {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap());
    }
    String::from_utf8(head).unwrap()
}

/// The server is the proxy and also the storage behind it.
#[tokio::test]
async fn encrypted_requests_use_a_proxy_and_a_private_ca() {
    let directory = tempfile::tempdir().unwrap();
    let authority = CertificateAuthority::open_or_create(directory.path(), DAY).unwrap();
    let member = ClusterMember::Broker(BrokerId(101));
    let name = NodeName { cluster_id: ClusterId("test".to_owned()), member };
    let issued = authority.issue(&name, &["storage.test".to_owned()], DAY).unwrap();
    issued.write(directory.path(), &name.member.to_string()).unwrap();
    let tls = Tls::load(SecurityMode::Required, directory.path(), Some(name)).unwrap();

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy = format!("http://{}", listener.local_addr().unwrap());
    let ca_file = directory.path().join("ca.crt");
    let options = [("AWS_PROXY_URL", proxy.as_str()), ("SSL_CERT_FILE", ca_file.to_str().unwrap())];
    let storage = open("https://storage.test", &options);
    let respond = async {
        let (mut socket, _) = listener.accept().await.unwrap();
        let request = read_head(&mut socket).await;
        assert!(request.starts_with("CONNECT storage.test:443 "), "{request}");
        socket.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
        let mut stream = tls.accept(socket, DEADLINE).await.unwrap();
        let request = read_head(&mut stream).await;
        assert!(request.starts_with("GET /bucket/backups/one "), "{request}");
        stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nfirst").await.unwrap();
        stream.flush().await.unwrap();
        stream
    };
    let exchange = async { tokio::join!(storage.get("one"), respond) };
    let (content, _stream) = timeout(DEADLINE, exchange).await.unwrap();
    assert_eq!(content.unwrap(), "first");
}

#[tokio::test]
async fn an_unencrypted_address_names_the_option_that_allows_it() {
    let storage = open("http://127.0.0.1:1", &[("AWS_ALLOW_HTTP", "false")]);
    let error = storage.get("one").await.unwrap_err();
    assert!(error.to_string().contains("AWS_ALLOW_HTTP=true"), "{error}");
}

#[test]
fn a_missing_ca_file_is_refused() {
    let options = [("SSL_CERT_FILE".to_owned(), "/nonexistent/ca.pem".to_owned())];
    let error = ObjectStorage::open("s3://bucket", options).unwrap_err();
    assert!(error.to_string().contains("/nonexistent/ca.pem does not exist"), "{error}");
}

#[tokio::test]
async fn uploads_to_azure_and_google_carry_a_checksum() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let router = Router::new().fallback(async |request: Request| {
        let headers = request.headers();
        let is_valid = headers.get("content-md5").is_some_and(|it| it == "kAFQmDzST7DWlj99KOF/cg==")
            && headers.get_all(header::AUTHORIZATION).iter().count() <= 1;
        response(if is_valid { StatusCode::OK } else { StatusCode::BAD_REQUEST }, "")
    });
    let account = format!(
        r#"{{"gcs_base_url": "{address}", "disable_oauth": true, "client_email": "", "private_key": "", "private_key_id": ""}}"#
    );
    let options = [
        ("AZURE_ENDPOINT", address.as_str()),
        ("AZURE_ALLOW_HTTP", "true"),
        ("AZURE_STORAGE_ACCOUNT_NAME", "account"),
        ("AZURE_STORAGE_ACCOUNT_KEY", "a2V5"),
        ("GOOGLE_SERVICE_ACCOUNT_KEY", account.as_str()),
        ("GOOGLE_ALLOW_HTTP", "true"),
    ];
    let upload = async {
        for url in ["az://container/backups", "gs://bucket/backups"] {
            let options = options.map(|(name, value)| (name.to_owned(), value.to_owned()));
            let mut writer = ObjectStorage::open(url, options).unwrap().writer("one");
            for piece in ["a", "bc"] {
                writer.write_shared(Bytes::from(piece)).await.unwrap();
            }
            writer.finish().await.unwrap();
        }
    };
    tokio::select! {
        served = axum::serve(listener, router) => panic!("the server has stopped: {served:?}"),
        uploaded = timeout(DEADLINE, upload) => uploaded.unwrap(),
    }
}
