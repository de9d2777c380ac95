//! A small file system, to test full disks.

use std::fs;
use std::io::{self, Write as _};
use std::path::PathBuf;

use crate::namespace::Namespace;

/// A small private file system, which exists until the value is dropped. The test and its children reach it
/// through `/proc`.
#[derive(Debug)]
pub struct SmallDisk {
    namespace: Namespace,
    path: PathBuf,
}

impl SmallDisk {
    /// Mounts a file system of `kilobytes`.
    ///
    /// # Errors
    ///
    /// If the system does not permit namespaces or mounts. The text contains its message.
    pub fn mount(kilobytes: u32) -> io::Result<Self> {
        // Any directory works as mount point: only the namespace sees the mount.
        let mount = format!("mount -t tmpfs -o size={kilobytes}k,nr_inodes=64 tmpfs /tmp");
        let namespace = Namespace::new(&mount)?;
        let path = ["/proc", &namespace.pid().to_string(), "root", "tmp"].iter().collect();
        Ok(Self { namespace, path })
    }

    /// The path of the file system for this process and its children.
    #[must_use]
    pub const fn path(&self) -> &PathBuf {
        &self.path
    }

    /// Writes a file until the file system is full.
    ///
    /// # Errors
    ///
    /// Those of the file system, except for the expected full disk.
    pub fn fill(&self) -> io::Result<()> {
        let mut file = fs::File::create(self.path.join("ballast"))?;
        loop {
            match file.write(&[1; 4096]) {
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::StorageFull => return Ok(()),
                Err(error) => return Err(error),
            }
        }
    }

    /// Creates files until the file system has no inode left.
    ///
    /// # Errors
    ///
    /// Those of the file system, except for the expected full disk.
    pub fn fill_names(&self) -> io::Result<()> {
        for n in 0.. {
            match fs::File::create(self.path.join(format!("ballast {n}"))) {
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::StorageFull => break,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Enlarges the file system to `kilobytes`.
    pub fn grow(&mut self, kilobytes: u32) -> io::Result<()> {
        self.remount(&format!("size={kilobytes}k"))
    }

    /// Changes the options of the mount, such as `ro` for a read-only file system.
    pub fn remount(&mut self, options: &str) -> io::Result<()> {
        self.namespace.run(&format!("mount -o remount,{options} /tmp"))
    }
}
