//! Helpers that several tests share.

pub(crate) mod backends;
pub(crate) mod bare_link;
pub(crate) mod scene;
pub(crate) mod tricky_link;
