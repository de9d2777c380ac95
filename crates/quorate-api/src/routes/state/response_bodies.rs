//! JSON bodies that several responses share: items, log ids, and the copies of a write.

use std::borrow::Cow;

use quorate::NodeId;
use quorate::parts::{Listed, WriteResponse};
use quorate::state::{ConsistencyLevel, Item};
use quorate_core::millis;
use serde::Serialize;

use crate::http::encoding::{Encoding, KeyEncoding, key_text, text_of};
use crate::http::meta::LogIdBody;

/// A key with its value and revisions.
#[derive(Debug, Serialize)]
pub(super) struct ItemBody<'a> {
    key: Cow<'a, str>,
    /// The encoding of `key`, unless `key` is plain text.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_encoding: Option<KeyEncoding>,
    value: Cow<'a, str>,
    encoding: Encoding,
    create_revision: u64,
    mod_revision: u64,
    version: u64,
    /// `null` if the key has no TTL, and missing if the response doesn't say.
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl_ms: Option<Option<u64>>,
    /// Only beside `ttl_ms`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_session: bool,
}

impl<'a> ItemBody<'a> {
    pub(super) fn of(key: &'a [u8], item: &'a Item, keys: KeyEncoding) -> Self {
        let (value, encoding) = text_of(&item.value);
        let (key, keys) = key_text(key, keys);
        Self {
            key,
            key_encoding: (keys != KeyEncoding::Utf8).then_some(keys),
            value,
            encoding,
            create_revision: item.create_revision.0,
            mod_revision: item.mod_revision.0,
            version: item.version,
            ttl_ms: None,
            has_session: false,
        }
    }

    pub(super) fn with_ttl(
        Listed { key, item, ttl, has_session }: &'a Listed,
        keys: KeyEncoding,
    ) -> Self {
        Self {
            ttl_ms: Some(ttl.map(millis)),
            has_session: *has_session,
            ..Self::of(key, item, keys)
        }
    }
}

/// The log entry of a write, and the nodes that acknowledged it.
#[derive(Debug, Serialize)]
pub(super) struct CopiesBody {
    log_id: LogIdBody,
    /// The consistency level that the write has reached: the requested one.
    reached: ConsistencyLevel,
    copies: usize,
    acked: Vec<NodeId>,
}

impl CopiesBody {
    pub(super) fn of(response: &WriteResponse) -> Self {
        Self {
            log_id: response.log_id.into(),
            reached: response.reached,
            copies: response.acked.len(),
            acked: response.acked.clone(),
        }
    }
}
