//! An S3 server behaves like all other storages.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a panic here is a failed test")]

use object_storage::{ObjectStorage, PART_BYTES, StorageError};
use testkit::S3Server;

#[tokio::test]
async fn objects_are_stored_on_s3() {
    let server = S3Server::start().unwrap_or_else(|error| panic!("{error}"));
    for directory in ["", "a/prefix"] {
        assert_eq!(open(&server, directory, &[]).check("check").await, Ok(()));
    }
    let refused = open(&server, "", &[("AWS_SECRET_ACCESS_KEY", "wrong")]).get("a").await;
    assert!(matches!(refused, Err(StorageError::Refused { .. })), "{refused:?}");
    Box::pin(check_lost_upload(&server)).await;
}

/// AutoMQ#3418: an upload that the server has lost fails, and a new one succeeds.
async fn check_lost_upload(server: &S3Server) {
    let storage = open(server, "uploads", &[]);
    let start = async || {
        let mut writer = storage.writer("large");
        writer.write_shared(vec![1_u8; PART_BYTES].into()).await.unwrap();
        writer
    };
    let lost = start().await;
    assert!(server.lose_uploads().unwrap() > 0);
    let error = lost.finish().await.unwrap_err();
    assert!(error.is_temporary(), "{error}");
    assert!(storage.list("").await.unwrap().is_empty());
    start().await.finish().await.unwrap();
    assert_eq!(storage.get("large").await.unwrap().len(), PART_BYTES);
}

/// Opens a directory in the bucket. `changes` replace variables of the server.
fn open(server: &S3Server, directory: &str, changes: &[(&str, &str)]) -> ObjectStorage {
    let changes = changes.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    ObjectStorage::open(&server.url(directory), server.variables().into_iter().chain(changes)).unwrap()
}
