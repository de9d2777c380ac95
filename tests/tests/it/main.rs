//! End-to-end tests with real processes, sockets and disks.

mod backup_upload;
mod cli;
mod client_protocol;
mod collections;
mod common;
mod deployment;
mod embedded;
#[cfg(feature = "external")]
mod external;
mod failover;
#[cfg(target_os = "linux")]
mod failover_command;
mod faults;
mod health;
mod http;
mod jobs;
mod key_paths;
mod loading;
mod locks;
mod members;
mod membership;
mod merged;
mod openapi;
mod processes;
#[cfg(target_os = "linux")]
mod secrets;
mod simulated;
mod stable_leader;
mod tls;
mod tokenless_api;
mod transactions;
mod ttl;
mod zones;

#[path = "../../../crates/quorate-core/tests/support/faulty_store.rs"]
mod faulty_store;
