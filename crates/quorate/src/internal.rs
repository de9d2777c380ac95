//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

pub use quorate_config::internal::{
    FILE_BYTES_MAX, ProgramDefaults, TokenKind, VariableValue, accept_cluster_name, api_options,
    parse_duration, parse_size, read_variable, remove_secrets, takes_init, variables_of_file,
    with_program_defaults,
};
pub use quorate_config::text_of_file;
pub use quorate_failover::internal::{prolong_handover, record_failed_stop, role_holder};
#[cfg(feature = "health")]
pub use quorate_health::internal::passes_primary_check;
pub use quorate_offline::internal::{BackupFile, backup_file};
pub use quorate_tokio::KeyringError as RingError;
pub use quorate_tokio::internal::{DurationHistogram, ipv4_instead};

pub use crate::runtime::diagnosis::disk_room::{BackupOutcome, disk_room, report_backup};
pub use crate::runtime::diagnosis::service_work::{
    copy_of_state, failing_jobs, has_current_state, jobs_here,
};
pub use crate::runtime::diagnosis::unserved_api::set_api_served;
pub use crate::runtime::diagnosis::{cluster_advice, stop_guards, verdict_within};
pub use crate::runtime::driver::builder::{
    with_api_address, with_disk_lease, with_initial_members, with_load_progress,
    with_supervised_command,
};
pub use crate::runtime::driver::start::memory_limit::{connection_bytes_max, request_bytes_max};
pub use crate::runtime::driver::start::new_node::check_data_dir;
pub use crate::runtime::driver::start::reconfigure::reconfigure;
pub use crate::runtime::handles::failover::{
    failover_stop_max, report_program_failure, report_stop_failure, set_primary_optional,
};
pub use crate::runtime::handles::node::{
    api_part, boot, certificates, current_config, expiry_lag, keyring, leaderless_for, request,
    request_durations, set_api_certificate, sync_durations, time_stalled,
};
pub use crate::runtime::handles::replication::rolled_back_writes;
pub use crate::runtime::handles::shutdown::{
    claim_drain_grace, hold_port, stop_now, stop_without_drain,
};
pub use crate::runtime::link::StateCopy;
pub use crate::runtime::link::connect::connect_within;
pub use crate::runtime::{
    DiskLease, KeyStatus, Keyring, KeyringError, LoadProgress, Resubmitted, RolledBackBatch,
    RolledBackWrite, RolledBackWrites, StopGuard, is_primary_failing,
};
