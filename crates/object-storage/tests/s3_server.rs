//! An S3 server behaves like all other storages. Skipped if none is installed.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a panic here is a failed test")]

use std::process::ExitCode;

use object_storage::{ObjectStorage, PART_BYTES, StorageError};
use testkit::{
    S3Server, S3ServerError,
    skippable::{self, TestResult},
};

fn main() -> ExitCode {
    skippable::main("s3_server", || {
        let server = match S3Server::start() {
            Ok(server) => server,
            Err(error @ S3ServerError::NotInstalled) => return TestResult::Skipped(error.to_string()),
            Err(error) => panic!("{error}"),
        };
        let runtime = tokio::runtime::Runtime::new().unwrap();
        for directory in ["", "a/prefix"] {
            assert_eq!(runtime.block_on(open(&server, directory, &[]).check("check")), Ok(()));
        }
        let refused = runtime.block_on(open(&server, "", &[("AWS_SECRET_ACCESS_KEY", "wrong")]).get("a"));
        assert!(matches!(refused, Err(StorageError::Refused { .. })), "{refused:?}");
        runtime.block_on(Box::pin(check_lost_upload(&server)));
        TestResult::Passed
    })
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
