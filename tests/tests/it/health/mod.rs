//! The checks of quorate-health against the real servers: killed, stopped and started again.

mod node;
mod server;
mod servers;
