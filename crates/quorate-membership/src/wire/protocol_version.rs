//! The packet versions and storage formats that a node supports, which it advertises for rolling upgrades.

use serde::{Deserialize, Serialize};

/// The packet versions that a process reads, and its optional features.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Protocol {
    /// The oldest version.
    pub min: u8,
    /// The newest version.
    pub max: u8,
    /// One bit for each optional feature, for example [`Self::FORMAT_3`].
    pub features: u8,
}

impl Protocol {
    /// The process reads logs, journals and snapshots of format 3.
    pub const FORMAT_3: u8 = 1;
    /// The process reads logs, journals and snapshots of format 4.
    pub const FORMAT_4: u8 = 2;
    /// The process can apply writes of keys with a TTL.
    pub const KEY_TTL: u8 = 4;
    /// The process serves scans, counts and reads of many keys.
    pub const SCANS: u8 = 8;

    /// The features without which a node can't run beside this release. 0.1.3 checks each of them.
    pub const REQUIRED: u8 = Self::FORMAT_3 | Self::FORMAT_4 | Self::KEY_TTL;

    /// The versions and features of this build.
    pub const SUPPORTED: Self = Self { min: 1, max: 1, features: Self::REQUIRED | Self::SCANS };

    /// Whether all of `features` are supported.
    #[must_use]
    pub const fn has(self, features: u8) -> bool {
        self.features & features == features
    }

    /// Whether the process reads logs, journals and snapshots of `format`.
    #[must_use]
    pub const fn reads_format(self, format: u32) -> bool {
        match format {
            ..3 => true,
            3 => self.has(Self::FORMAT_3),
            4 => self.has(Self::FORMAT_4),
            _ => false,
        }
    }

    /// Whether packets of `version` are read.
    #[must_use]
    pub const fn reads(self, version: u8) -> bool {
        self.min <= version && version <= self.max
    }
}
