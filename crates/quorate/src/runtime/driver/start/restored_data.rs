//! Completes a restore: moves the backup's multi-master data into its journal.

use quorate_config::Config;
use quorate_core::{Disk, NodeId};
use quorate_offline::internal::multi_master as restored;
use quorate_storage::WriteError;

use crate::runtime::driver::start_error::StartError;
use crate::runtime::handles::creation::restored_data::warn_if_unserved;

/// Does this in either mode, because a Python program may change the mode later. Blocks.
#[cfg_attr(
    not(feature = "multi-master"),
    expect(unused_variables, clippy::needless_pass_by_ref_mut)
)]
pub(super) fn import(config: &Config, me: &NodeId, disk: &mut dyn Disk) -> Result<(), StartError> {
    let failed = |source| WriteError::Disk { source };
    if !restored::is_pending(disk).map_err(failed)? {
        return Ok(());
    }
    #[cfg(feature = "multi-master")]
    if let Some(directory) = crate::runtime::inner::MergedData::directory(config) {
        let data = restored::read(disk).map_err(failed)?;
        quorate_multi_master::internal::restore(&directory, me, &data)?;
        restored::remove(disk).map_err(failed)?;
        tracing::info!(bytes = data.len(), "restored the multi-master data of the backup");
    }
    warn_if_unserved(config);
    Ok(())
}
