//! Exports, imports and checks the state of each feature, for backups and mirrors.
//!
//! Each module implements [`FeatureState`] and [`MirroredState`] for one feature. This is the code
//! of a client, and it rarely runs. It is separate from the services, which are compiled with
//! optimization and therefore cannot depend on `backup` and `mirror`.

pub mod jobs;
pub mod schemas;
pub mod shares;

use backup::feature::FeatureState;
use mirror::feature::MirroredState;

use self::{jobs::Jobs, schemas::Schemas, shares::Shares};

const SHARES: &Shares = &Shares { accepts_dead_letters: false };
const SCHEMAS: &Schemas = &Schemas { is_restored: true };

/// All features, for backups and for restores with the default options.
pub const BACKUP_FEATURES: &[&dyn FeatureState] = &restore_features(SHARES, SCHEMAS);

/// All features, for mirrors.
pub const MIRROR_FEATURES: &[&dyn MirroredState] = &[&Jobs, SHARES, SCHEMAS];

/// Returns all features, for a restore with other options.
pub const fn restore_features<'a>(shares: &'a Shares, schemas: &'a Schemas) -> [&'a dyn FeatureState; 3] {
    [&Jobs, shares, schemas]
}
