//! The options of a run.

/// The service runs in pods of its own, as a remote client. Otherwise it embeds the nodes.
pub(super) const CLIENT: &str = "client";
/// The nodes keep their names and disks, as in a `StatefulSet`. Otherwise they are ephemeral.
pub(super) const FIXED: &str = "fixed";
/// The nodes find each other through a registry instead of seeds.
pub(super) const REGISTRY: &str = "registry";
/// Half of the new pods get the address of a dead one.
pub(super) const REUSE: &str = "reuse";

pub(super) const JOBS: &str = "jobs";
pub(super) const PRIMARY: &str = "primary";
/// Requests take a contended lock.
pub(super) const LOCKS: &str = "locks";
/// Mirrors and watches.
pub(super) const READERS: &str = "readers";
pub(super) const REGISTRATION: &str = "registration";
/// Only with fixed nodes that the service embeds.
pub(super) const MULTI_MASTER: &str = "multi-master";
/// Work fails, panics, leaves tasks behind, and ignores or drops its lock.
pub(super) const MISBEHAVIOUR: &str = "misbehaviour";
/// One job fails on one pod only, and the nodes of a primary have a critical check that fails at times.
pub(super) const BROKEN_MACHINE: &str = "broken-machine";
/// The operator pauses, resumes, runs and cancels jobs, and moves the primary.
pub(super) const COMMANDS: &str = "commands";
/// Bursts of unrelated writes.
pub(super) const IMPORTS: &str = "imports";
/// Typed transactions that move money and audit it.
pub(super) const TRANSFERS: &str = "transfers";
/// Login codes that expire.
pub(super) const CODES: &str = "codes";
/// Shards that spread over the pods.
pub(super) const SPREAD: &str = "spread";
/// A job for each key of a collection, whose keys go and return.
pub(super) const TENANTS: &str = "tenants";
/// A job and a primary that read a number and write the next one, through the service's own handle.
pub(super) const INVOICES: &str = "invoices";
/// That primary keeps its role in the outside store.
pub(super) const OUTSIDE_ROLE: &str = "outside-role";
/// The pods hand over jobs, roles, locks and keys whose intervals are so long that only a wake-up makes progress.
pub(super) const WAKE_UPS: &str = "wake-ups";

// The kinds of steps.
pub(super) const STOPS: &str = "stops";
pub(super) const KILLS: &str = "kills";
pub(super) const PARTITIONS: &str = "partitions";
pub(super) const ROLLOUTS: &str = "rollouts";
pub(super) const SCALING: &str = "scaling";
pub(super) const MISTAKES: &str = "mistakes";
pub(super) const DISASTERS: &str = "disasters";

// These shrink the limits of the same name: see `quorate_core::internal::limit`.
const SMALL_BUFFER: &str = "small-buffer";
pub(super) const SMALL_SESSIONS: &str = "small-sessions";
pub(super) const SMALL_WAITS: &str = "small-waits";
const SMALL_SNAPSHOTS: &str = "small-snapshots";

/// The options of a run: its topology, workloads, kinds of steps, and shrunken limits.
// A plan stores them by their position, so add new ones at the end.
pub const OPTIONS: &[&str] = &[
    CLIENT,
    FIXED,
    REGISTRY,
    REUSE,
    JOBS,
    PRIMARY,
    LOCKS,
    READERS,
    REGISTRATION,
    MULTI_MASTER,
    MISBEHAVIOUR,
    BROKEN_MACHINE,
    COMMANDS,
    IMPORTS,
    STOPS,
    KILLS,
    PARTITIONS,
    ROLLOUTS,
    SCALING,
    MISTAKES,
    DISASTERS,
    SMALL_BUFFER,
    SMALL_SESSIONS,
    SMALL_WAITS,
    SMALL_SNAPSHOTS,
    TRANSFERS,
    CODES,
    SPREAD,
    INVOICES,
    OUTSIDE_ROLE,
    WAKE_UPS,
    TENANTS,
];
