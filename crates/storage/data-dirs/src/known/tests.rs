use super::*;

fn open(root: &Path, others: &[&str]) -> Result<DataDirs, DataDirError> {
    let others: Vec<PathBuf> = others.iter().map(|name| root.join(name)).collect();
    DataDirs::open(&root.join("a"), &others, &ClusterId("c".to_owned()), BrokerId(1))
}

fn names(dirs: &DataDirs) -> Vec<String> {
    let name = |path: PathBuf| path.file_name().unwrap().to_string_lossy().into_owned();
    dirs.available().into_iter().map(name).collect()
}

#[test]
fn a_missing_directory_is_remembered_until_it_is_forgotten() {
    let root = tempfile::tempdir().unwrap();
    let mut dirs = open(root.path(), &["b", "d"]).unwrap();
    dirs.known.confirm_available().unwrap();
    assert_eq!((names(&dirs), dirs.known().has_missing()), (vec!["a".into(), "b".into(), "d".into()], false));
    drop(dirs);
    assert!(open(root.path(), &["d"]).unwrap().known().has_missing());
    let returned = open(root.path(), &["b", "d"]).unwrap();
    assert_eq!(names(&returned), ["a", "d", "b"], "the directory that returned comes last");
    assert!(!returned.known().has_missing());
    drop(returned);
    open(root.path(), &["b"]).unwrap().known.forget_missing();
    assert!(!open(root.path(), &["b"]).unwrap().known().has_missing());
}

/// The outdated replicas of the directory may not be renamed before the broker stops again.
#[test]
fn a_directory_that_failed_comes_last_until_it_is_confirmed() {
    let root = tempfile::tempdir().unwrap();
    let mut dirs = open(root.path(), &["b", "d"]).unwrap();
    dirs.known.confirm_available().unwrap();
    dirs.known.record_failures(&[root.path().join("b")]).unwrap();
    assert!(dirs.known().has_missing());
    drop(dirs);
    for _ in 0..2 {
        assert_eq!(names(&open(root.path(), &["b", "d"]).unwrap()), ["a", "d", "b"]);
    }
    open(root.path(), &["b", "d"]).unwrap().known.confirm_available().unwrap();
    assert_eq!(names(&open(root.path(), &["b", "d"]).unwrap()), ["a", "b", "d"]);
}

#[test]
fn a_first_directory_that_failed_comes_last_until_it_is_confirmed() {
    let root = tempfile::tempdir().unwrap();
    let (first, away) = (root.path().join("a"), root.path().join("away"));
    let mut dirs = open(root.path(), &["b", "d"]).unwrap();
    dirs.known.confirm_available().unwrap();
    fs::rename(&first, &away).unwrap();
    dirs.known.record_failures(std::slice::from_ref(&first)).unwrap();
    assert!(!first.exists());
    // The next failure is stored in the directory that still works.
    dirs.known.record_failures(&[root.path().join("b")]).unwrap();
    dirs.known.forget_missing();
    drop(dirs);
    fs::rename(&away, &first).unwrap();
    for _ in 0..2 {
        assert_eq!(names(&open(root.path(), &["b", "d"]).unwrap()), ["d", "a", "b"]);
    }
    assert!(root.path().join("d").join(FILE_NAME).exists());
    open(root.path(), &["b", "d"]).unwrap().known.confirm_available().unwrap();
    assert!(!root.path().join("d").join(FILE_NAME).exists());
    assert_eq!(names(&open(root.path(), &["b", "d"]).unwrap()), ["a", "b", "d"]);
}

#[test]
fn a_first_directory_that_failed_counts_as_an_older_copy_without_the_others() {
    let root = tempfile::tempdir().unwrap();
    let first = root.path().join("a");
    let stamps = || fs::read_to_string(first.join("directory-stamps")).unwrap_or_default();
    let mut dirs = open(root.path(), &["b"]).unwrap();
    dirs.known.confirm_available().unwrap();
    dirs.known.record_failures(std::slice::from_ref(&first)).unwrap();
    let stamp = dirs.known.stamp().unwrap().to_string();
    assert!(!stamps().contains(&stamp));
    drop(dirs);
    drop(open(root.path(), &["b"]).unwrap());
    assert!(stamps().contains(&stamp));
    // The outdated replicas have not been renamed yet.
    drop(open(root.path(), &[]).unwrap());
    assert!(!stamps().contains(&stamp));
    assert_eq!(stamps().lines().skip(1).count(), 1, "only a new stamp is left");
}

/// The other directories recorded the failure of the first one, but were missing at the next
/// start, so that the first one became current again.
#[test]
fn the_directories_of_the_last_start_are_current() {
    let root = tempfile::tempdir().unwrap();
    let mut dirs = open(root.path(), &["b", "d"]).unwrap();
    dirs.known.confirm_available().unwrap();
    for failed in ["a", "d"] {
        dirs.known.record_failures(&[root.path().join(failed)]).unwrap();
    }
    drop(dirs);
    assert_eq!(names(&open(root.path(), &[]).unwrap()), ["a"]);
    assert_eq!(names(&open(root.path(), &["b", "d"]).unwrap()), ["a", "b", "d"]);
}

#[test]
fn a_partly_stored_failure_is_replaced_by_the_next_one() {
    let root = tempfile::tempdir().unwrap();
    let [a, b, d, away] = ["a", "b", "d", "away"].map(|name| root.path().join(name));
    let mut dirs = open(root.path(), &["b", "d"]).unwrap();
    dirs.known.confirm_available().unwrap();
    fs::rename(&d, &away).unwrap();
    dirs.known.record_failures(std::slice::from_ref(&a)).unwrap_err();
    assert!(b.join(FILE_NAME).exists());
    fs::rename(&away, &d).unwrap();
    dirs.known.record_failures(&[a, b]).unwrap();
    drop(dirs);
    assert_eq!(names(&open(root.path(), &["b", "d"]).unwrap()), ["d", "a", "b"]);
}

#[test]
fn an_empty_disk_can_replace_a_first_directory_that_failed() {
    let root = tempfile::tempdir().unwrap();
    let first = root.path().join("a");
    let mut dirs = open(root.path(), &["b"]).unwrap();
    dirs.known.record_failures(std::slice::from_ref(&first)).unwrap();
    drop(dirs);
    fs::remove_dir_all(&first).unwrap();
    let dirs = open(root.path(), &["b"]).unwrap();
    assert_eq!((names(&dirs), dirs.known().has_missing()), (vec!["a".into(), "b".into()], false));
}

/// The replicas of the last directory cannot be created elsewhere.
#[test]
fn the_failure_of_all_directories_is_not_recorded() {
    let root = tempfile::tempdir().unwrap();
    let mut dirs = open(root.path(), &["b"]).unwrap();
    dirs.known.record_failures(&["a", "b"].map(|name| root.path().join(name))).unwrap_err();
    assert!(!dirs.known().has_missing());
}

#[test]
fn a_failure_that_is_not_stored_has_no_effect() {
    let root = tempfile::tempdir().unwrap();
    let mut dirs = open(root.path(), &["b"]).unwrap();
    dirs.known.confirm_available().unwrap();
    let (first, away) = (root.path().join("a"), root.path().join("away"));
    fs::rename(&first, &away).unwrap();
    dirs.known.record_failures(&[root.path().join("b")]).unwrap_err();
    assert!(!dirs.known().has_missing());
    fs::rename(&away, &first).unwrap();
    dirs.known.record_failures(&[root.path().join("b")]).unwrap();
    assert!(dirs.known().has_missing());
}

fn no_space() -> DataDirError {
    let source = io::Error::from_raw_os_error(nix::errno::Errno::ENOSPC as i32);
    DataDirError::Io { path: PathBuf::new(), action: "write", source }
}

#[test]
fn a_failure_is_stored_in_another_directory_while_the_first_one_is_full() {
    let root = tempfile::tempdir().unwrap();
    let mut dirs = open(root.path(), &["b", "d"]).unwrap();
    dirs.known.confirm_available().unwrap();
    dirs.known.record_failures_with(&[root.path().join("b")], |_| Err(no_space())).unwrap();
    assert!(dirs.known.has_missing() && dirs.known.stamp().is_some());
    drop(dirs);
    assert_eq!(names(&open(root.path(), &["b", "d"]).unwrap()), ["a", "d", "b"]);
}

#[test]
fn a_full_directory_does_not_prevent_a_record_in_others() {
    let broken =
        || DataDirError::Io { path: PathBuf::new(), action: "write", source: io::Error::other("broken") };
    let is_stored = |writes: Vec<Result<(), DataDirError>>| {
        require_one(writes.into_iter()).is_some_and(|result| result.is_ok())
    };
    assert!(is_stored(vec![Err(no_space()), Ok(())]));
    assert!(is_stored(vec![Ok(()), Err(no_space())]));
    assert!(!is_stored(vec![Err(no_space())]));
    assert!(!is_stored(vec![Ok(()), Err(broken())]));
    assert!(!is_stored(vec![]));
}

#[test]
fn a_broker_starts_without_a_failed_disk() {
    let root = tempfile::tempdir().unwrap();
    drop(open(root.path(), &["b"]).unwrap());
    fs::remove_dir_all(root.path().join("b")).unwrap();
    fs::write(root.path().join("b"), "not a directory").unwrap();
    let dirs = open(root.path(), &["b"]).unwrap();
    assert_eq!((names(&dirs), dirs.offline().len()), (vec!["a".to_owned()], 1));
    assert!(dirs.known().has_missing());
}

#[test]
fn the_first_directory_stays_the_first_one() {
    let root = tempfile::tempdir().unwrap();
    DirectoryStamps::add(open(root.path(), &[]).unwrap().first().path(), DirectoryStamp(Uuid::nil()));
    let open = |first: &str, other: &str| {
        let others = [root.path().join(other)];
        DataDirs::open(&root.path().join(first), &others, &ClusterId("c".to_owned()), BrokerId(1))
    };
    assert!(matches!(open("new", "a"), Err(DataDirError::FormerFirst { .. })));
    open("a", "new").unwrap();
}

#[test]
fn a_directory_cannot_be_used_twice() {
    let root = tempfile::tempdir().unwrap();
    assert!(matches!(open(root.path(), &["a"]), Err(DataDirError::InUse { .. })));
}

/// Starts with the directories `a` and `b`. Returns whether the registered stamp is lost.
fn starts_as_older_copy(root: &Path) -> bool {
    let (first, registered) = (root.join("a"), DirectoryStamp(Uuid::new_v4()));
    fs::create_dir_all(&first).unwrap();
    DirectoryStamps::add(&first, registered);
    open(root, &["b"]).unwrap().known.confirm_available().unwrap();
    !DirectoryStamps::add(&first, DirectoryStamp(Uuid::new_v4())).all().contains(&registered)
}

/// Runs `action` while writes of a file fail.
fn without_writes(file: &Path, action: impl FnOnce()) {
    let temporary = file.with_extension("tmp");
    fs::create_dir(&temporary).unwrap();
    action();
    fs::remove_dir(&temporary).unwrap();
}

/// Returns directories of which `b` predates the last start.
fn with_older_copy() -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    let file = root.path().join("b").join(paired_stamps::FILE_NAME);
    assert!(!starts_as_older_copy(root.path()));
    let copy = fs::read(&file).unwrap();
    assert!(!starts_as_older_copy(root.path()));
    fs::write(file, copy).unwrap();
    root
}

#[test]
fn an_older_copy_is_reported_once_although_starts_are_interrupted() {
    for unwritten in ["a", "b"] {
        let root = with_older_copy();
        let root = root.path();
        without_writes(&root.join("a/directory-stamps"), || drop(open(root, &["b"]).unwrap_err()));
        let file = root.join(unwritten).join(paired_stamps::FILE_NAME);
        without_writes(&file, || assert!(starts_as_older_copy(root)));
        assert!(!starts_as_older_copy(root));
        without_writes(&file, || (0..3).for_each(|_| assert!(!starts_as_older_copy(root))));
        assert!(!starts_as_older_copy(root));
    }
}

#[test]
fn an_older_copy_that_returns_is_reported_unless_it_was_forgotten() {
    for is_forgotten in [false, true] {
        let root = with_older_copy();
        let mut dirs = open(root.path(), &[]).unwrap();
        if is_forgotten {
            dirs.known.forget_missing();
        }
        drop(dirs);
        assert_eq!(starts_as_older_copy(root.path()), !is_forgotten);
    }
}

#[test]
fn a_disk_that_is_mounted_late_is_neither_missing_nor_an_older_copy() {
    for (name, missing) in [("a", 0), ("b", 1)] {
        let root = tempfile::tempdir().unwrap();
        let (root, dir, away) = (root.path(), root.path().join(name), root.path().join("away"));
        assert!(!starts_as_older_copy(root));
        fs::rename(&dir, &away).unwrap();
        for _ in 0..3 {
            assert_eq!(open(root, &["b"]).unwrap().known.missing_used().len(), missing);
        }
        fs::remove_dir_all(&dir).unwrap();
        fs::rename(&away, &dir).unwrap();
        assert!(!starts_as_older_copy(root));
        assert_eq!(open(root, &["b"]).unwrap().known.missing_used(), []);
    }
}

#[test]
fn a_replacement_disk_counts_as_missing_once_it_was_used() {
    let root = tempfile::tempdir().unwrap();
    for name in ["b", "d"] {
        open(root.path(), &[name]).unwrap().known.confirm_available().unwrap();
    }
    assert_eq!(open(root.path(), &[]).unwrap().known.missing_used().len(), 2);
}
