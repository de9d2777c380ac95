//! Gives the multi-master data of a backup to the node that restores it.

use bytes::Bytes;
use quorate_config::{Config, ReplicationMode};

use crate::runtime::inner::Inner;

/// Adds `data` durably to that of the running node. Repeating this is harmless.
#[cfg(feature = "multi-master")]
pub(super) async fn restore(inner: &Inner, data: Bytes) -> Result<(), String> {
    use quorate_multi_master::internal::{restore, restore_running};

    use crate::runtime::inner::MergedData;

    if let Some(running) = inner.merged.get() {
        return restore_running(running.merged(), data).await;
    }
    let directory = MergedData::directory(&inner.config);
    let directory = directory.ok_or("it has multi-master data, which needs `node.data_dir`")?;
    let me = inner.me.clone();
    let restored = quorate_tokio::blocking(move || restore(&directory, &me, &data)).await;
    restored.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
    warn_if_unserved(&inner.current_config.get());
    Ok(())
}

#[cfg(not(feature = "multi-master"))]
#[expect(clippy::unused_async, reason = "it is async with the feature")]
pub(super) async fn restore(_: &Inner, _: Bytes) -> Result<(), String> {
    Err("it has multi-master data, which needs the feature `multi-master`".to_owned())
}

pub(crate) fn warn_if_unserved(config: &Config) {
    if config.replication.mode != ReplicationMode::MultiMaster {
        tracing::warn!(
            "the backup has multi-master data, which this node keeps but doesn't serve: set `replication.mode` to \
             `multi_master`"
        );
    }
}
