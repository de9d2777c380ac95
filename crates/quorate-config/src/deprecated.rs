//! The old names of renamed items, so that programs written for them keep compiling.

use quorate_core::renamed;
impl crate::error::ConfigError {
    renamed!(const ArbiterWithFolder = ArbiterWithDataDir);
}
