//! [`Responder`]: what the checks and error responses need to know about their server.

use quorate::config::Secret;
use quorate_config::ApiConfig;

use super::meta::Meta;
use crate::memory_budget::MemoryBudget;

/// The API of a node, or that of the jobs in another store.
pub(crate) trait Responder: Send + Sync {
    fn config(&self) -> &ApiConfig;

    /// The token of applications, which opens the routes for their data.
    fn client_token(&self) -> Option<&Secret>;

    /// The `meta` of a response.
    fn meta(&self) -> Meta;

    fn memory(&self) -> &MemoryBudget;
}
