//! The flags that choose the system to compare with, shared by the benchmarks.

use std::path::PathBuf;

use clap::Args;

use crate::programs;
use crate::system::System;
use quorate_bench_report::say;

/// The system to compare with: etcd by default.
#[derive(Debug, Args)]
pub(crate) struct Comparison {
    /// Compare with this build of `quorated` instead of etcd.
    #[arg(long, value_name = "FILE", conflicts_with = "alone")]
    beside: Option<PathBuf>,
    /// Measure only quorate.
    #[arg(long)]
    alone: bool,
}

impl Comparison {
    /// Starts quorate and the system to compare with.
    pub(crate) async fn systems(&self) -> Result<Vec<System>, String> {
        let mut systems = vec![System::quorate("quorate", None)?];
        if let Some(binary) = &self.beside {
            systems.push(System::quorate("the other build", Some(binary.clone()))?);
        } else if !self.alone {
            match programs::find("etcd") {
                Some(binary) => systems.push(System::etcd(&binary).await?),
                None => say("\n*** etcd is not in the PATH, so the tables below contain only \
                             quorate. ***\n"),
            }
        }
        Ok(systems)
    }

    /// Starts etcd with the timeouts of quorate, if the comparison is with etcd.
    pub(crate) async fn timed(&self) -> Result<Option<System>, String> {
        if self.alone || self.beside.is_some() {
            return Ok(None);
        }
        match programs::find("etcd") {
            Some(binary) => System::etcd_timed(&binary).await.map(Some),
            None => Ok(None),
        }
    }
}
