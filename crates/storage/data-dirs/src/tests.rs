//! Starts on directories that are missing, damaged, foreign or older copies.

use std::{
    fs, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use common::{BrokerId, ClusterId, MetadataVersion, QuorumId, limits::DIRECTORY_STAMPS_MAX};
use uuid::Uuid;

use super::{files::*, known::require_one, *};

fn open(root: &Path, others: &[&str]) -> Result<DataDirs, DataDirError> {
    let others: Vec<PathBuf> = others.iter().map(|name| root.join(name)).collect();
    DataDirs::open(&root.join("a"), &others, &ClusterId("c".to_owned()), BrokerId(1))
}

fn refusal<T: std::fmt::Debug>(result: Result<T, DataDirError>) -> String {
    let Err(DataDirError::Refused { reason, .. }) = result else { panic!("not refused: {result:?}") };
    reason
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
    assert_eq!((names(&dirs), dirs.known.has_missing()), (vec!["a".into(), "b".into(), "d".into()], false));
    drop(dirs);
    assert!(open(root.path(), &["d"]).unwrap().known.has_missing());
    let returned = open(root.path(), &["b", "d"]).unwrap();
    assert_eq!(names(&returned), ["a", "d", "b"], "the directory that returned comes last");
    assert!(!returned.known.has_missing());
    drop(returned);
    open(root.path(), &["b"]).unwrap().known.forget_missing();
    assert!(!open(root.path(), &["b"]).unwrap().known.has_missing());
}

/// The outdated replicas of the directory may not be renamed before the broker stops again.
#[test]
fn a_directory_that_failed_comes_last_until_it_is_confirmed() {
    let root = tempfile::tempdir().unwrap();
    let mut dirs = open(root.path(), &["b", "d"]).unwrap();
    dirs.known.confirm_available().unwrap();
    dirs.known.record_failures(&[root.path().join("b")]).unwrap();
    assert!(dirs.known.has_missing());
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
    let first = root.path().join("a");
    let away = root.path().join("away");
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
    assert!(root.path().join("d").join(KNOWN).exists());
    open(root.path(), &["b", "d"]).unwrap().known.confirm_available().unwrap();
    assert!(!root.path().join("d").join(KNOWN).exists());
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
    assert!(b.join(KNOWN).exists());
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
    assert_eq!((names(&dirs), dirs.known.has_missing()), (vec!["a".into(), "b".into()], false));
}

/// The replicas of the last directory cannot be created elsewhere.
#[test]
fn the_failure_of_all_directories_is_not_recorded() {
    let root = tempfile::tempdir().unwrap();
    let mut dirs = open(root.path(), &["b"]).unwrap();
    dirs.known.record_failures(&["a", "b"].map(|name| root.path().join(name))).unwrap_err();
    assert!(!dirs.known.has_missing());
}

#[test]
fn a_failure_that_is_not_stored_has_no_effect() {
    let root = tempfile::tempdir().unwrap();
    let mut dirs = open(root.path(), &["b"]).unwrap();
    dirs.known.confirm_available().unwrap();
    let first = root.path().join("a");
    let away = root.path().join("away");
    fs::rename(&first, &away).unwrap();
    dirs.known.record_failures(&[root.path().join("b")]).unwrap_err();
    assert!(!dirs.known.has_missing());
    fs::rename(&away, &first).unwrap();
    dirs.known.record_failures(&[root.path().join("b")]).unwrap();
    assert!(dirs.known.has_missing());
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
    dirs.known.record_failures_with(&[root.path().join("b")], |_, _| Err(no_space())).unwrap();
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
    assert_eq!((names(&dirs), dirs.offline.len()), (vec!["a".to_owned()], 1));
    assert!(dirs.known.has_missing());
}

#[test]
fn the_first_directory_stays_the_first_one() {
    let root = tempfile::tempdir().unwrap();
    open(root.path(), &[]).unwrap();
    let open = |first: &str, other: &str| {
        let others = [root.path().join(other)];
        DataDirs::open(&root.path().join(first), &others, &ClusterId("c".to_owned()), BrokerId(1))
    };
    assert!(refusal(open("new", "a")).contains("must remain first"));
    open("a", "new").unwrap();
}

#[test]
fn a_directory_cannot_be_used_twice() {
    let root = tempfile::tempdir().unwrap();
    assert!(refusal(open(root.path(), &["a"])).contains("is in use"));
}

/// Starts with the directories `a` and `b`. Returns whether the registered stamp is lost.
fn starts_as_older_copy(root: &Path) -> bool {
    let before = read(&root.join("a"), STAMPS, stamps::parse).unwrap();
    let mut dirs = open(root, &["b"]).unwrap();
    dirs.known.confirm_available().unwrap();
    before.intact().is_some_and(|before| !dirs.stamps.all().contains(before.last().unwrap()))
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
    let file = root.path().join("b").join(PAIRS);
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
        let file = root.join(unwritten).join(PAIRS);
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

#[test]
fn a_directory_keeps_a_limited_number_of_stamps_since_the_last_confirmed_one() {
    let root = tempfile::tempdir().unwrap();
    let start = || open(root.path(), &[]).map(|dirs| (dirs.stamps, dirs.run)).unwrap();
    let (_, first) = start();
    assert_eq!(first.previous, None);
    let mut last = first;
    for count in 2..DIRECTORY_STAMPS_MAX + 3 {
        let (stamps, run) = start();
        assert_eq!(stamps.all().len(), count.min(DIRECTORY_STAMPS_MAX));
        assert_eq!(stamps.all().first().copied(), first.current);
        assert_eq!((run.previous, run.current), (last.current, stamps.all().last().copied()));
        last = run;
    }
    start().0.keep_last();
    let (stamps, run) = start();
    assert_eq!(stamps.all(), [run.previous.unwrap(), run.current.unwrap()]);
}

#[test]
fn a_broker_never_registers_without_stamps() {
    let root = tempfile::tempdir().unwrap();
    let file = root.path().join("a").join(STAMPS);
    let first = open(root.path(), &[]).unwrap().run.current.unwrap();
    without_writes(&file, || {
        let dirs = open(root.path(), &[]).unwrap();
        assert_eq!((dirs.stamps.all(), dirs.run.current), (&[first][..], None));
    });
    fs::write(&file, "rot").unwrap();
    without_writes(&file, || drop(open(root.path(), &[]).unwrap_err()));
    let dirs = open(root.path(), &[]).unwrap();
    assert_eq!((dirs.stamps.all(), dirs.run.previous), (&[dirs.run.current.unwrap()][..], None));
}

/// Deletes, damages or rolls back each pair of files, and follows the remedies.
#[test]
fn changed_files_have_a_remedy_and_never_pass_for_the_last_start() {
    // Thousands of syncs are slow on a real disk.
    let root = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
    let root = root.path();
    let names = [IDENTITY, STAMPS, PAIRS, KNOWN, QUORUM, REFUSAL];
    let files = ["a", "b"].map(|dir| names.map(|name| root.join(dir).join(name))).concat();
    let [(_, earlier), (registered, current)] = [1, 2].map(|version| {
        let mut dirs = open(root, &["b"]).unwrap();
        dirs.known.confirm_available().unwrap();
        quorum_file::store(&dirs.available(), QuorumId(Uuid::nil()));
        refusal_file::store(&dirs.available(), MetadataVersion(version));
        (dirs.run.current.unwrap(), files.iter().map(|file| fs::read(file).ok()).collect::<Vec<_>>())
    });
    let set = |index: usize, content: &Option<Vec<u8>>| match content {
        Some(content) => fs::write(&files[index], content).unwrap(),
        None => drop(fs::remove_file(&files[index])),
    };
    let existing = (0..files.len()).filter(|index| current[*index].is_some());
    let faults: Vec<_> = existing
        .flat_map(|index| [None, Some(b"rot".to_vec()), earlier[index].clone()].map(|it| (index, it)))
        .filter(|(index, content)| *content != current[*index])
        .collect();
    for (position, one) in faults.iter().enumerate() {
        for other in &faults[position..] {
            current.iter().enumerate().for_each(|(index, content)| set(index, content));
            [one, other].into_iter().for_each(|(index, content)| set(*index, content));
            let started = (0..3).find_map(|_| {
                let error = match open(root, &["b"]) {
                    Ok(dirs) => return Some(dirs),
                    Err(error) => error.to_string(),
                };
                let index = files.iter().position(|file| error.contains(file.to_str().unwrap())).unwrap();
                assert!(error.contains("delete this file") || error.contains("Restore the file"), "{error}");
                set(index, &current[index].clone().filter(|_| error.contains("Restore the file")));
                None
            });
            let dirs = started.unwrap();
            assert_eq!(dirs.offline, []);
            let is_accepted = dirs.stamps.all().contains(&registered);
            assert!(!is_accepted || dirs.run.previous.is_none_or(|previous| previous == registered));
            assert!(!is_accepted || [one, other].iter().all(|(index, _)| !files[*index].ends_with(STAMPS)));
        }
    }
}

#[cfg(target_os = "linux")]
#[test]
fn records_on_another_device_are_refused() {
    use std::os::unix::fs::MetadataExt as _;

    let root = tempfile::tempdir().unwrap();
    let device = |path: &Path| fs::metadata(path).unwrap().dev();
    let other = ["/dev/shm", "/var/tmp"].into_iter().find(|it| device(it.as_ref()) != device(root.path()));
    let other = tempfile::tempdir_in(other.unwrap()).unwrap();
    let root = root.path();
    let other = other.path();
    // The data directory itself, links on its device and the links of other programs are valid.
    let data = root.join("a");
    fs::create_dir(root.join("real")).unwrap();
    symlink(root.join("real"), &data).unwrap();
    open(root, &[]).unwrap();
    for replica in [root.join("near"), other.to_owned()] {
        fs::create_dir_all(replica.join("empty")).unwrap();
        fs::write(replica.join(PARTITION_METADATA), "").unwrap();
    }
    symlink(root.join("near"), data.join("orders-0")).unwrap();
    symlink(other.join("empty"), data.join(".snapshot")).unwrap();
    for (link, target) in [
        ("journal", "empty"),
        ("orders-1", "."),
        ("orders-1", "not-mounted"),
        ("orders-0/0.log", PARTITION_METADATA),
    ] {
        open(root, &[]).unwrap();
        symlink(other.join(target), data.join(link)).unwrap();
        assert!(refusal(open(root, &[])).contains(link));
        assert!(refusal(check_device(&data, &data.join(link.split('/').next().unwrap()))).contains(link));
        fs::remove_file(data.join(link)).unwrap();
    }
}

#[test]
fn a_target_inside_a_data_directory_is_refused() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    open(root, &[]).unwrap();
    fs::create_dir(root.join("a/orders-0")).unwrap();
    symlink(root.join("a/orders-0"), root.join("link")).unwrap();
    for inside in ["a", "a/orders-0", "a/new/newer", "link/new", "link/../new", "new/../link"] {
        assert!(refusal(check_outside(&root.join(inside))).contains("outside"), "{inside}");
    }
    for outside in ["", "ab", "a/../new"] {
        check_outside(&root.join(outside)).unwrap();
    }
}
