//! Redis: a master with replicas, and a client.

mod client;
mod group;

pub(crate) use client::{RedisConnection, Waits};
pub(crate) use group::{RedisGroup, Writes, version};
