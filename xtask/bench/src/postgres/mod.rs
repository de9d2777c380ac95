//! PostgreSQL: a primary with standbys, and a client.

mod client;
mod group;

pub(crate) use client::PostgresConnection;
pub(crate) use group::{PostgresGroup, directory};
