//! Reads the small files that accompanied a checkpoint of format 1. Format 2 contains their values.

use common::Offset;
use record_batch::binary::Reader;

use super::LogRecovery;
use crate::{
    checkpoint::{read_small, unseal},
    error::DiskError,
    log::{CleanedOffsets, FileSwap, UnappliedLoss, consistency::Inconsistency},
    segment::parse_file_name,
};

pub(crate) fn is_small_file(name: &str) -> bool {
    ["swap", "cleaned", "unapplied"].contains(&name) || name.ends_with(".incarnation")
}

impl LogRecovery {
    /// Copies the content of such a file to the checkpoint in memory. Ignores other files.
    pub(super) fn adopt_small_file(&mut self, name: &str) -> Result<(), DiskError> {
        let read = |magic: &[u8; 8]| {
            let bytes = read_small(&self.files, &self.dir.join(name), *magic)?.unwrap_or_default();
            Ok::<_, DiskError>(unseal(*magic, &bytes).unwrap_or_default().to_vec())
        };
        let checkpoint = &mut self.checkpoint;
        match (name, parse_file_name(name)) {
            (_, Some((Offset(number), "incarnation"))) => {
                checkpoint.incarnation = number.try_into().unwrap_or(0)
            }
            ("cleaned", _) => {
                let body = read(b"dmqcln\0\x01")?;
                let mut reader = Reader::new(&body);
                let [until, highest] = [reader.i64(), reader.i64()].map(|it| Offset(it.unwrap_or(0).max(0)));
                checkpoint.cleaned =
                    Some(CleanedOffsets { until, highest: highest.max(until), ..Default::default() });
            }
            ("unapplied", _) => {
                checkpoint.unapplied = UnappliedLoss::decode(&read(b"dmqlst\0\x01")?).map(Box::new)
            }
            ("swap", _) => match FileSwap::decode(&read(b"dmqswp\0\x01")?) {
                Some(swap) => checkpoint.swap = Some(Box::new(swap)),
                None => checkpoint.inconsistency = Some(Inconsistency::Lost("swap").to_string().into()),
            },
            _ => {}
        }
        Ok(())
    }
}
