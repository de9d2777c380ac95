//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

pub use crate::digest::Digest;
pub use crate::protocol::client_messages::waits_max;
pub use crate::protocol::command::{set_op, swap_op};
pub use crate::protocol::error_kind::summary_of;
pub use crate::protocol::limits::{STATE_BYTES_DEFAULT, VALUE_BYTES_MAX};
pub use crate::protocol::lock_op::DEFAULT_CALL;
pub use crate::protocol::ttl_query::{ttl_in, ttl_item, ttl_query, ttl_subject};
pub use crate::store::changes::all_changes;
pub use crate::store::image_items::{ImageItem, ImageItems, ImageStart};
pub use crate::store::keys::KeysView;
pub use crate::store::keys_view;
pub use crate::store::portable::{
    PortableKey, PortableStore, is_portable_record, portable_keys, portable_records,
};
pub use crate::store::queries::check_query;
pub use crate::store::rows::with_deadlines;
pub use crate::store::size_accounting::memory_bytes;
pub use crate::store::snapshot::{flip_a_byte, replace_items, take_items};
