//! The keys and values of an [`Image`](crate::Image), apart from it, so that they can be encoded and decoded one by one.
//!
//! An encoded image is an [`ImageStart`], the number of its items, each [`ImageItem`] in order, and then the rest.

use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::inline_key::Key;
use super::keys::ItemMap;
use super::snapshot::RestoreError;
use crate::protocol::item::{Item, Revision};
use crate::protocol::limits::Limits;

/// What precedes the number of items in an encoded image.
pub type ImageStart = (Limits, Revision);

/// A key with its item.
#[derive(Deserialize)]
pub struct ImageItem(Key, Arc<Item>);

/// All keys with their items. They share their memory with the store that they come from.
#[derive(Clone, Default)]
pub struct ImageItems(pub(super) ItemMap);

impl ImageItems {
    /// The number of items.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there are no items.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Appends the next item.
    ///
    /// # Errors
    ///
    /// Its key is not greater than all earlier ones.
    pub fn push(&mut self, ImageItem(key, item): ImageItem) -> Result<(), RestoreError> {
        if self.0.get_max().is_some_and(|(last, _)| *last >= key) {
            return Err(RestoreError::Inconsistent {
                what: "the keys are not in increasing order",
            });
        }
        self.0.insert(key, item);
        Ok(())
    }

    /// The keys from `first` on, each with a value that encodes as its [`ImageItem`].
    pub fn starting_at<'a>(
        &'a self,
        first: &'a [u8],
    ) -> impl Iterator<Item = (&'a [u8], impl Serialize)> {
        let items = self.0.range::<_, [u8]>((Bound::Included(first), Bound::Unbounded));
        items.map(|(key, item)| (&**key, (key, item)))
    }
}

impl fmt::Debug for ImageItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ImageItem").field(&self.0.to_bytes()).finish_non_exhaustive()
    }
}

impl fmt::Debug for ImageItems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ImageItems").field(&self.len()).finish()
    }
}
