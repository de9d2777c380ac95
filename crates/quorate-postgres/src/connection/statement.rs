//! [`Statement`]: a call of one of our functions or procedures, on its way from a caller to the database.

use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio_postgres::Row;

use super::RESPONSE_WITHIN;
use super::fault::Fault;
use super::sql_parameters::Encoded;

pub(super) struct Statement {
    routine: &'static str,
    params: Vec<Encoded>,
    access: Access,
    /// `None` for a probe, which only checks that the connection works.
    caller: Option<(Reply, OwnedSemaphorePermit)>,
    is_repeated: bool,
}

type Reply = oneshot::Sender<Result<Vec<Row>, Fault>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    /// A function. If the connection dies, it is repeated once over the next one.
    Read,
    /// A function that may work for `patience` before it responds, so its silence is no reason to send it twice.
    SlowRead { patience: Duration },
    /// A procedure.
    Write,
    /// A procedure that is repeated like a read, and whose response may take `patience`.
    Heartbeat { patience: Duration },
}

impl Statement {
    pub(super) const fn new(
        routine: &'static str,
        params: Vec<Encoded>,
        access: Access,
        reply: Reply,
        slot: OwnedSemaphorePermit,
    ) -> Self {
        Self { routine, params, access, caller: Some((reply, slot)), is_repeated: false }
    }

    pub(super) const fn probe() -> Self {
        let params = Vec::new();
        Self { routine: PROBE, params, access: Access::Read, caller: None, is_repeated: false }
    }

    pub(super) const fn access(&self) -> Access {
        self.access
    }

    pub(super) fn is_awaited(&self) -> bool {
        self.caller.as_ref().is_some_and(|(reply, _)| !reply.is_closed())
    }

    /// The SQL and its parameters. The call fails unless it leads to the tables in `schema`. Only probes and cleanup,
    /// which do no harm in any schema, have no argument that could carry the check.
    pub(super) fn in_schema(&self, schema: &Encoded) -> (String, Vec<Encoded>) {
        let mut params = self.params.clone();
        let mut arguments: Vec<_> = (1..=params.len()).map(|number| format!("${number}")).collect();
        if let Some(first) = arguments.first_mut() {
            params.push(schema.clone());
            *first = format!("quorate_in_schema($1, ${})", params.len());
        }
        let verb = match self.access {
            Access::Read | Access::SlowRead { .. } => "SELECT * FROM",
            Access::Write | Access::Heartbeat { .. } => "CALL",
        };
        (format!("{verb} {}({})", self.routine, arguments.join(", ")), params)
    }

    /// How long the connection may be silent after this statement.
    pub(super) fn patience(&self) -> Duration {
        match self.access {
            Access::Read | Access::Write => RESPONSE_WITHIN + self.upload_time(),
            Access::SlowRead { patience } | Access::Heartbeat { patience } => patience,
        }
    }

    /// How long a slow network may take to carry the parameters.
    pub(super) fn upload_time(&self) -> Duration {
        let bytes: usize = self.params.iter().map(Encoded::len).sum();
        Duration::from_secs((bytes / BYTES_PER_SECOND_MIN) as u64)
    }

    /// The connection has ended under this statement. Returns it if it may be sent again.
    pub(super) fn lost(self, fault: Fault) -> Option<Self> {
        if self.access != Access::Write && !self.is_repeated {
            return Some(Self { is_repeated: true, ..self });
        }
        self.answer(Err(fault));
        None
    }

    pub(super) fn answer(self, result: Result<Vec<Row>, Fault>) {
        if let Some((reply, _slot)) = self.caller {
            // An error means that the caller has given up.
            let _ = reply.send(result);
        }
    }
}

/// A function that needs neither a lock nor a privilege.
pub(super) const PROBE: &str = "pg_backend_pid";

const BYTES_PER_SECOND_MIN: usize = 256 << 10;
