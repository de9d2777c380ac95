//! Frees the space of removed files in the background, in small steps.
//!
//! Some file systems need a second to free 1 GiB, and every fsync waits meanwhile.

use std::fs::File;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// The bytes that are freed in one step, and the pause that lets syncs through before the next one.
const STEP_BYTES: u64 = 4 << 20;
const PAUSE: Duration = Duration::from_millis(25);

/// How many removed files may wait to be freed. Each of them holds a file descriptor.
const WAITING_MAX: usize = 64;

/// The bytes of all [`Removed`] files of this process.
static UNFREED: AtomicU64 = AtomicU64::new(0);

/// The space that no directory shows, but that is about to be free.
pub(crate) fn unfreed_bytes() -> u64 {
    UNFREED.load(Ordering::Relaxed)
}

/// The thread that frees removed files.
#[derive(Debug)]
pub(super) struct Freeing {
    files: mpsc::SyncSender<Removed>,
    /// `None` if it could not be started.
    thread: Option<JoinHandle<()>>,
    is_urgent: Arc<AtomicBool>,
}

impl Freeing {
    pub(super) fn start() -> Self {
        let (files, waiting) = mpsc::sync_channel(WAITING_MAX);
        let is_urgent = Arc::new(AtomicBool::new(false));
        let run = {
            let is_urgent = is_urgent.clone();
            move || waiting.iter().for_each(|file: Removed| file.shrink(&is_urgent))
        };
        let thread = thread::Builder::new().name("quorate-free".to_owned()).spawn(run).ok();
        Self { files, thread, is_urgent }
    }

    /// Frees `file`, which no longer has a name.
    pub(super) fn free(&self, file: File) {
        // If the thread is too busy or missing, the file is closed here. That frees the space too, but at once.
        let _ = self.files.try_send(Removed::new(file));
    }

    /// Waits until all files are freed, without the pauses.
    pub(super) fn finish(self) {
        self.is_urgent.store(true, Ordering::Relaxed);
        drop(self.files);
        // The thread cannot panic, and its result is not needed.
        let _ = self.thread.map(JoinHandle::join);
    }
}

/// An open file without a name.
#[derive(Debug)]
struct Removed {
    file: File,
    length: u64,
}

impl Removed {
    fn new(file: File) -> Self {
        let length = file.metadata().map_or(0, |file| file.len());
        UNFREED.fetch_add(length, Ordering::Relaxed);
        Self { file, length }
    }

    fn shrink(mut self, is_urgent: &AtomicBool) {
        while self.length > 0 {
            let step = self.length.min(STEP_BYTES);
            self.length -= step;
            // If this fails, the space is freed when the file is closed.
            let _ = self.file.set_len(self.length);
            UNFREED.fetch_sub(step, Ordering::Relaxed);
            if self.length > 0 && !is_urgent.load(Ordering::Relaxed) {
                thread::park_timeout(PAUSE);
            }
        }
    }
}

impl Drop for Removed {
    fn drop(&mut self) {
        UNFREED.fetch_sub(self.length, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two handles of a sparse file without a name.
    fn removed_file(bytes: u64) -> (File, File) {
        let file = tempfile::tempfile().unwrap();
        file.set_len(bytes).unwrap();
        (file.try_clone().unwrap(), file)
    }

    #[test]
    fn a_file_shrinks_in_steps_until_its_space_is_needed() {
        // With the pauses, this takes almost two minutes.
        let bytes = 16 << 30;
        let (file, watched) = removed_file(bytes);
        let length = || watched.metadata().unwrap().len();
        let freeing = Freeing::start();
        freeing.free(file);
        while length() == bytes {
            thread::yield_now();
        }
        assert!(length() > bytes / 2 && unfreed_bytes() > bytes / 2);
        freeing.finish();
        assert_eq!(length(), 0);
        assert!(unfreed_bytes() < bytes / 2);
    }
}
