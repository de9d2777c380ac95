//! [`Scan`]: reads a collection of any size, in pages or as a stream.

use std::fmt;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::stream::{self, BoxStream, Stream, StreamExt as _};
use quorate_kv::{ErrorKind, Listed};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::coop::consume_budget;
use tokio::time::sleep;

use super::Collection;
use super::encoding::decode;
use super::transact::misuse::reject_direct_call;
use crate::error::Error;
use crate::keys::scans::{Cursor, PAGE_MAX, RawScan, count_keys};
use crate::link::changes::RETRY;
use crate::state::State;

/// Reads the rows of a collection in the order of their keys: see [`Collection::scan`].
///
/// Keys are ordered by their bytes, so pad numbers with zeros, as in `format!("{id:020}")`.
#[must_use = "a scan reads nothing until `page` or `stream` is called"]
pub struct Scan<T> {
    state: State,
    raw: RawScan,
    of: PhantomData<fn() -> T>,
}

/// A key of a collection with its value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Row<T> {
    /// The key, without the prefix of the collection.
    pub key: String,
    /// The value.
    pub value: T,
    /// The time until the key expires, if it has a TTL. It is not serialized.
    #[serde(skip)]
    pub ttl: Option<Duration>,
}

/// The result of [`Scan::page`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct RowPage<T> {
    /// The rows, in the order of the scan.
    pub rows: Vec<Row<T>>,
    /// Where the next page begins; `None` if this is the last one.
    pub next: Option<Cursor>,
}

/// The result of [`Scan::stream`].
#[must_use = "a stream does nothing until it is polled"]
pub struct RowStream<T>(BoxStream<'static, Result<Row<T>, Error>>);

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> Collection<T> {
    /// Begins a read in pages or as a stream, for a collection that is too large to [`list`](Self::list).
    ///
    /// ```no_run
    /// # use quorate_dist_state::{Error, State};
    /// # async fn run(state: State) -> Result<(), Error> {
    /// let orders = state.collection::<String>("order/");
    /// let newest = orders.scan().reverse().page(50).await?;
    /// if let Some(cursor) = newest.next {
    ///     let older = orders.scan().reverse().after(cursor).page(50).await?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn scan(&self) -> Scan<T> {
        let raw = RawScan { prefix: self.full(""), after: None, reverse: false };
        Scan { state: self.state.clone(), raw, of: PhantomData }
    }

    /// The number of keys at one moment during the call. No value is transferred or decoded, but the store visits each key.
    ///
    /// # Errors
    ///
    /// [`Unavailable`](ErrorKind::Unavailable).
    pub async fn count(&self) -> Result<u64, Error> {
        reject_direct_call()?;
        count_keys(&self.state, self.full("")).await
    }
}

impl<T: DeserializeOwned + Send + 'static> Scan<T> {
    /// Begins with the highest key.
    pub const fn reverse(mut self) -> Self {
        self.raw.reverse = true;
        self
    }

    /// Continues after the page that has returned `cursor`, even if its last row has been deleted since. With `None`, the
    /// scan starts at its beginning.
    pub fn after(mut self, cursor: impl Into<Option<Cursor>>) -> Self {
        self.raw.after = cursor.into();
        self
    }

    /// Up to `limit` rows, as they were at one moment during the call. A page also ends at 2 MiB, so only
    /// [`next`](RowPage::next) tells whether it is the last one.
    ///
    /// # Errors
    ///
    /// [`Rejected`](ErrorKind::Rejected) unless `limit` is between 1 and 1,000, and as [`Collection::get`]. One undecodable
    /// value fails the call, with its [key](Error::key).
    pub async fn page(self, limit: u32) -> Result<RowPage<T>, Error> {
        let (items, next) = self.read(limit).await?;
        let rows = items.iter().map(|listed| self.row(listed)).collect::<Result<_, _>>()?;
        Ok(RowPage { rows, next })
    }

    /// All rows, with one page of them in memory at a time.
    ///
    /// The stream doesn't show one moment. Each key that exists throughout appears exactly once and in order, and a key
    /// that is created or deleted meanwhile appears at most once.
    ///
    /// A value that can't be decoded yields an error with its [key](Error::key), and an outage yields
    /// [`Unavailable`](ErrorKind::Unavailable). You can keep reading after both without missing another row. Any other
    /// error, or one after a shutdown, is the last item.
    pub fn stream(self) -> RowStream<T> {
        let reader = Reader { scan: self, page: Vec::new().into_iter(), next: NextPage::Now };
        let rows =
            stream::unfold(reader, |mut reader| async { Some((reader.next().await?, reader)) });
        RowStream(rows.fuse().boxed())
    }

    async fn read(&self, limit: u32) -> Result<(Vec<Listed>, Option<Cursor>), Error> {
        reject_direct_call()?;
        self.raw.page(&self.state, limit).await
    }

    fn row(&self, Listed { key, item, ttl, .. }: &Listed) -> Result<Row<T>, Error> {
        let value = decode(key, &item.value)?;
        let key = String::from_utf8_lossy(&key[self.raw.prefix.len()..]).into_owned();
        Ok(Row { key, value, ttl: *ttl })
    }
}

struct Reader<T> {
    scan: Scan<T>,
    page: std::vec::IntoIter<Listed>,
    next: NextPage,
}

enum NextPage {
    Now,
    /// The last read has failed, and a caller that ignores errors must not spin.
    AfterPause,
    Never,
}

impl<T: DeserializeOwned + Send + 'static> Reader<T> {
    async fn next(&mut self) -> Option<Result<Row<T>, Error>> {
        // A whole page is ready at once, so let other tasks run in between.
        consume_budget().await;
        loop {
            if let Some(listed) = self.page.next() {
                return Some(self.scan.row(&listed));
            }
            match self.next {
                NextPage::Now => {}
                NextPage::AfterPause => sleep(RETRY).await,
                NextPage::Never => return None,
            }
            // Boxed, because the future of each row would otherwise be as large as that of a read.
            if let Err(error) = Box::pin(self.read_page()).await {
                let may_recover = error.kind() == ErrorKind::Unavailable
                    && !self.scan.state.lifecycle().has_stopped();
                self.next = if may_recover { NextPage::AfterPause } else { NextPage::Never };
                return Some(Err(error));
            }
        }
    }

    async fn read_page(&mut self) -> Result<(), Error> {
        let (items, cursor) = self.scan.read(PAGE_MAX).await?;
        self.page = items.into_iter();
        self.next = if cursor.is_some() { NextPage::Now } else { NextPage::Never };
        self.scan.raw.after = cursor;
        Ok(())
    }
}

impl<T> RowStream<T> {
    /// The next row. This is cancel safe.
    pub async fn next(&mut self) -> Option<Result<Row<T>, Error>> {
        self.0.next().await
    }
}

impl<T> Stream for RowStream<T> {
    type Item = Result<Row<T>, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(cx)
    }
}

impl<T> fmt::Debug for Scan<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Scan").field(&self.raw).finish()
    }
}

impl<T> fmt::Debug for RowStream<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RowStream").finish_non_exhaustive()
    }
}
