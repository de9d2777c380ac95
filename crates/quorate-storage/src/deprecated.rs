//! Old names of public items, so that programs written for them still compile.

use quorate_core::LogId;

use crate::disk::cell_disk::CellDisk;
use crate::disk::data_dir_view::DataDirView;
use crate::disk::file_disk::DataDirError;
use crate::error::WriteError;
use crate::journal::Journal;

/// See [`DataDirError`].
#[deprecated(note = "renamed to `DataDirError`")]
pub type FolderError = DataDirError;

/// See [`DataDirView`].
#[deprecated(note = "renamed to `DataDirView`")]
pub type FolderView = DataDirView;

#[doc(hidden)]
impl Journal {
    /// See [`Self::mark_durable`].
    ///
    /// # Errors
    ///
    /// As [`Self::mark_durable`].
    #[deprecated(note = "renamed to `mark_durable`")]
    pub fn settle(&mut self) -> Result<(), WriteError> {
        self.mark_durable()
    }

    /// See [`Self::has_background_work`].
    #[deprecated(note = "renamed to `has_background_work`")]
    #[must_use]
    pub fn has_chores(&self) -> bool {
        self.has_background_work()
    }

    /// See [`Self::is_background_work_due`].
    #[deprecated(note = "renamed to `is_background_work_due`")]
    #[must_use]
    pub fn is_chore_due(&self) -> bool {
        self.is_background_work_due()
    }

    /// See [`Self::do_background_work`].
    ///
    /// # Errors
    ///
    /// As [`Self::do_background_work`].
    #[deprecated(note = "renamed to `do_background_work`")]
    pub fn do_chore(&mut self) -> Result<Option<LogId>, WriteError> {
        self.do_background_work()
    }
}

#[doc(hidden)]
impl CellDisk {
    /// See [`Self::had_previous_owner`].
    #[deprecated(note = "renamed to `had_previous_owner`")]
    #[must_use]
    pub fn had_another(&self) -> bool {
        self.had_previous_owner()
    }
}
