//! The old names of renamed items, so that programs written for them keep compiling.

use quorate_core::{LogId, renamed};

use crate::disk::data_dir_view::DataDirView;
use crate::disk::diskless::CellDisk;
use crate::disk::file_disk::directory_lock::DataDirError;
use crate::error::WriteError;
use crate::journal::Journal;

renamed!(type FolderError = DataDirError);
renamed!(type FolderView = DataDirView);

impl Journal {
    renamed!(fn settle(&mut self) -> Result<(), WriteError> = mark_durable);
    renamed!(#[must_use] fn has_chores(&self) -> bool = has_background_work);
    renamed!(#[must_use] fn is_chore_due(&self) -> bool = is_background_work_due);
    renamed!(fn do_chore(&mut self) -> Result<Option<LogId>, WriteError> = do_background_work);
}

impl CellDisk {
    renamed!(#[must_use] fn had_another(&self) -> bool = had_previous_owner);
}
