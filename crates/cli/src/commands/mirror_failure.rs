//! Maps the errors of `dmq mirror` to exit codes.

use mirror::MirrorError;

use crate::exit::Failure;

pub(super) fn failure(error: MirrorError) -> Failure {
    match error {
        MirrorError::Read(error @ backup::BackupError::Unavailable(_)) => super::backup::failure(error),
        MirrorError::Call(error) => error.into(),
        MirrorError::Cluster(error) => error.into(),
        MirrorError::Produce(error) => error.into(),
        MirrorError::Consume(error) => error.into(),
        error => Failure::failed(error),
    }
}
