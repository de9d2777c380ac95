//! Conformance suites for backends that other crates implement: `lock_service` for a store of locks and records, and
//! `sources` for node discovery and leader nomination.

pub(crate) mod lock_service;
pub(crate) mod sources;
