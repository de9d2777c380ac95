//! [`IntoKey`]: what the raw calls accept as a key.

use bytes::Bytes;

/// A key: anything that converts into [`Bytes`], such as a string literal or a `String`, or a reference to a `String`,
/// `Vec<u8>` or `Bytes`. For a borrowed `&str`, use `to_owned()` or a collection.
///
/// `M` only tells the two cases apart, and is always inferred.
pub trait IntoKey<M> {
    /// The bytes of the key.
    fn into_key(self) -> Bytes;
}

/// Marks the keys that convert into [`Bytes`].
#[derive(Debug)]
pub enum OwnedKey {}

/// Marks the keys that are copied from a reference.
#[derive(Debug)]
pub enum BorrowedKey {}

impl<K: Into<Bytes>> IntoKey<OwnedKey> for K {
    fn into_key(self) -> Bytes {
        self.into()
    }
}

impl IntoKey<BorrowedKey> for &String {
    fn into_key(self) -> Bytes {
        self.clone().into()
    }
}

impl IntoKey<BorrowedKey> for &Vec<u8> {
    fn into_key(self) -> Bytes {
        self.clone().into()
    }
}

impl IntoKey<BorrowedKey> for &Bytes {
    fn into_key(self) -> Bytes {
        self.clone()
    }
}
