//! All storages behave alike. `s3_server.rs` runs the same checks with an S3 server.

#![allow(clippy::unwrap_used, reason = "a panic here is a failed test")]

use bytes::Bytes;
use object_storage::{Fault, ObjectStorage, SimulatedStorage, StorageError};

#[tokio::test]
async fn simulated_storage() {
    let storage = ObjectStorage::from(SimulatedStorage::new());
    assert_eq!(storage.check("check").await, Ok(()));
}

#[tokio::test]
async fn directory() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("new");
    let storage = ObjectStorage::open(path.to_str().unwrap(), []).unwrap();
    assert_eq!(storage.check("check").await, Ok(()));
}

#[tokio::test]
async fn only_empty_directories_are_removed() {
    let dir = tempfile::tempdir().unwrap();
    let storage = ObjectStorage::open(dir.path().to_str().unwrap(), []).unwrap();
    for name in ["a/deleted/0/x", "a/kept/0/x"] {
        storage.put(name, Bytes::new()).await.unwrap();
    }
    storage.delete("a/deleted/0/x").await.unwrap();
    storage.remove_empty_directories("a").await;
    assert!(!dir.path().join("a/deleted").exists() && dir.path().join("a/kept/0/x").exists());
}

#[tokio::test]
async fn a_failed_check_leaves_no_objects() {
    let simulated = SimulatedStorage::new();
    let storage = ObjectStorage::from(simulated.clone());
    storage.put("check/a/old", Bytes::from_static(b"old")).await.unwrap();
    let error = storage.check("check").await.unwrap_err();
    assert!(error.contains("empty directories"), "{error}");
    assert_eq!(simulated.names(), ["check/a/old"]);
}

#[tokio::test]
async fn temporary_errors_are_retried() {
    let simulated = SimulatedStorage::new();
    let storage = ObjectStorage::from(simulated.clone());
    for fault in [Fault::Before, Fault::After] {
        simulated.fail_at(simulated.requests(), fault);
        storage.put("x", Bytes::from_static(b"x")).await.unwrap();
        assert_eq!(storage.get("x").await.unwrap(), "x");
    }
    simulated.fail_at(simulated.requests(), Fault::FromHere);
    let refused = storage.get("x").await.unwrap_err();
    assert!(refused.is_temporary(), "{refused}");
    simulated.recover();
    assert!(storage.get("x").await.is_ok());
}

#[test]
fn invalid_addresses_are_refused() {
    let opened = ObjectStorage::open("ftp://host/backups", []);
    assert!(matches!(opened, Err(StorageError::InvalidUrl { .. })), "{opened:?}");
}

/// The options are all environment variables of the process. An invalid value shows which are used.
#[test]
fn variables_of_other_programs_are_ignored() {
    let account = r#"{"private_key": "", "private_key_id": "", "client_email": "", "disable_oauth": true}"#;
    let credentials = [
        ("AWS_ACCESS_KEY_ID", "user"),
        ("AWS_SECRET_ACCESS_KEY", "password"),
        ("GOOGLE_SERVICE_ACCOUNT_KEY", account),
        ("AZURE_STORAGE_ACCOUNT_NAME", "account"),
        ("AZURE_STORAGE_ACCOUNT_KEY", "a2V5"),
    ];
    for (address, own) in
        [("s3://bucket", "AWS_TIMEOUT"), ("gs://bucket", "GOOGLE_TIMEOUT"), ("az://bucket", "AZURE_TIMEOUT")]
    {
        let open = |variable: &'static str| {
            let options = credentials.into_iter().chain([(variable, "never")]);
            ObjectStorage::open(address, options.map(|(name, value)| (name.to_owned(), value.to_owned())))
        };
        open("TIMEOUT").unwrap();
        open(own).unwrap_err();
    }
}
