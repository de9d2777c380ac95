//! End-to-end tests with real processes, sockets and disks.

mod arbiter;
mod backup;
mod bad_days;
mod client_protocol;
mod common;
mod configurations;
mod containers;
mod embedded;
mod ephemeral;
mod exercises;
#[cfg(feature = "external")]
mod external;
mod failover;
mod full_disk;
mod health;
mod http;
mod jobs;
mod locked_command;
mod locks;
mod members;
mod membership;
mod merged;
mod monitoring;
mod offline;
mod openapi;
mod overload;
mod platforms;
mod processes;
mod quoratectl;
mod stable_leader;
mod tls;
mod unusable_data_dir;
mod whole_or_none;
