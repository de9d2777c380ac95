//! [`RowChanges`]: the changes of a collection, as a stream that a client can resume.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::stream::{BoxStream, Stream, StreamExt as _};
use quorate_kv::{KeyChange, Watched};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Collection;
use super::encoding::{check_is_text, decode};
use crate::error::Error;
use crate::keys::positions::{Position, positioned_changes};

/// An item of [`Collection::changes`]. In JSON it is an object with a `type`, such as `{"type":"delete","key":"7"}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum RowChange<T> {
    /// A key was set.
    Set {
        /// The key, without the prefix of the collection.
        key: String,
        /// Its new value.
        value: T,
    },
    /// A key was deleted, or has expired.
    Delete {
        /// The key, without the prefix of the collection.
        key: String,
    },
    /// Changes are missing, because the position is too old, or from another store or before a restore. Read the rows again.
    Gap,
    /// No row has changed. Keep the position anyway, because older ones expire.
    Checkpoint,
}

/// The result of [`Collection::changes`]. It yields each change with the position after it.
///
/// A value that cannot be decoded yields an error. So does an outage, within 7 s and then repeatedly. The stream continues
/// after every error, and ends only when a [`Runner`](crate::Runner) drains its tasks or the node in this process has
/// stopped.
#[must_use = "a stream does nothing until it is polled"]
pub struct RowChanges<T>(BoxStream<'static, Result<(Position, RowChange<T>), Error>>);

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> Collection<T> {
    /// Each change after the position `since`, in order. Unlike [`watch`](Self::watch), this never reads the collection.
    ///
    /// The first item is a [`Checkpoint`](RowChange::Checkpoint) or a [`Gap`](RowChange::Gap). With `None`, the stream
    /// begins only then, so wait for that item before you read the rows that the changes should keep up to date.
    ///
    /// A node keeps the last 16 MiB of changes, and PostgreSQL those of five minutes unless it restarts. A stream that resumes
    /// in the middle of a transaction may repeat some of its changes, but skips none. A witness polls for changes every
    /// second.
    ///
    /// ```no_run
    /// # use quorate_dist_state::{Error, Position, RowChange, State};
    /// # async fn run(state: State, mut kept: Option<Position>) -> Result<(), Error> {
    /// let mut changes = state.collection::<u32>("stock/").changes(kept);
    /// while let Some(next) = changes.next().await {
    ///     let (position, change) = next?;
    ///     if let RowChange::Set { key, value } = change {
    ///         println!("{value} {key} left");
    ///     }
    ///     kept = Some(position);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn changes(&self, since: impl Into<Option<Position>>) -> RowChanges<T> {
        let collection = self.clone();
        let changes = positioned_changes(self.state.clone(), self.full(""), since.into());
        let decoded = changes.map(move |next| {
            let (position, watched) = next?;
            Ok((position, collection.row_change(watched)?))
        });
        RowChanges(decoded.boxed())
    }

    fn row_change(&self, watched: Option<Watched>) -> Result<RowChange<T>, Error> {
        Ok(match watched {
            Some(Watched::Changed(KeyChange { key, value: Some(value), .. })) => {
                RowChange::Set { value: decode(&key, &value)?, key: self.short(&key) }
            }
            Some(Watched::Changed(KeyChange { key, .. })) => {
                check_is_text(&key)?;
                RowChange::Delete { key: self.short(&key) }
            }
            Some(_) => RowChange::Gap,
            None => RowChange::Checkpoint,
        })
    }
}

impl<T> RowChanges<T> {
    /// The next change. This is cancel safe.
    pub async fn next(&mut self) -> Option<Result<(Position, RowChange<T>), Error>> {
        self.0.next().await
    }
}

impl<T> Stream for RowChanges<T> {
    type Item = Result<(Position, RowChange<T>), Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(cx)
    }
}

impl<T> fmt::Debug for RowChanges<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RowChanges").finish_non_exhaustive()
    }
}
