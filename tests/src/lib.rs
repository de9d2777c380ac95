//! The harness of the end-to-end tests: clusters of real `quorated` processes on loopback, an HTTP
//! client that distinguishes failed from unknown outcomes, a load generator with a linearizability
//! check, and a network with loss, delay and partitions.
//!
//! A slow or stalling machine must make a test slower, but never fail it. So no test sleeps for a
//! fixed time: each wait polls its condition until a generous deadline. Clusters have long election
//! timeouts, and a test retries only requests that were [`Unavailable`], never a wrong answer.

pub mod balanced;
mod certificates;
mod client;
mod clock;
mod cluster;
mod external;
mod load;
mod namespace;
mod network;
mod order_service;
mod ports;
mod process;
mod programs;
mod raw_http;
mod relay;
mod say;
mod skip;
mod small_disk;
mod stable_leader;
mod stop_flag;
mod unavailable;
mod witness;

pub use certificates::{Authority, Certificates};
pub use client::{Client, Item, Outcome};
pub use clock::{PATIENCE, now, wait_until};
pub use cluster::{Cluster, ClusterOptions};
pub use external::browser::Browser;
pub use external::postgres::{
    pgbouncer, pgbouncer_with, postgres, postgres_program, promote_standby, start_postgres,
    start_postgres_with, start_standby, wait_for_postgres,
};
pub use external::proxy::{Proxy, ProxyTraffic};
pub use external::server::Server;
pub use external::stores::{apply_rbac, etcd, etcd_with_tls, kubernetes, kubernetes_call};
pub use load::{Load, LoadReport};
pub use namespace::Namespace;
pub use network::{DatagramFaults, Network, Traffic};
pub use order_service::{OrderService, Orders, SERVE_ORDERS};
pub use ports::free_port;
pub use process::{Daemon, run_to_end};
pub use programs::binary;
pub use raw_http::{RawHttp, Reply};
pub use rcgen;
pub use say::say;
pub use skip::skip;
pub use small_disk::SmallDisk;
pub use stable_leader::with_stable_leader;
pub use stop_flag::SetOnDrop;
pub use unavailable::Unavailable;
pub use witness::Witness;

// Only the tests use these, but dev-dependencies cannot be optional.
#[cfg(feature = "external")]
use {quorate_etcd as _, quorate_kubernetes as _};
