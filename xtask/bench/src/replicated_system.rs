//! Replicated systems behind a common interface: quorate, Redis and PostgreSQL, each with a leader
//! and two replicas.

use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use quorate_core::Durability;
use quorate_tests::now;
use tokio::time::{sleep, timeout};

use crate::load::{self, Copies, Work};
use crate::paused_process::PausedProcess;
use crate::postgres::{PostgresConnection, PostgresGroup};
use crate::redis::{self, RedisConnection, RedisGroup, Waits, Writes};
use crate::system::{Load, Measured, System, measure};

/// A running system of three nodes.
pub(crate) struct ReplicatedSystem {
    /// The name in the report.
    pub(crate) name: String,
    kind: Kind,
}

enum Kind {
    Quorate(System, Durability),
    Redis(Rc<RedisGroup>, Writes, Waits),
    Postgres(PostgresGroup),
}

impl ReplicatedSystem {
    pub(crate) fn quorate(durability: Durability) -> Result<Self, String> {
        let system = System::quorate_with_durability(durability)?;
        Ok(Self { name: system.name.clone(), kind: Kind::Quorate(system, durability) })
    }

    /// Whether a power failure can lose acknowledged writes.
    pub(crate) const fn is_in_memory(&self) -> bool {
        matches!(
            self.kind,
            Kind::Quorate(_, Durability::Memory) | Kind::Redis(_, Writes::Nothing, _)
        )
    }

    /// One Redis group, measured with a `WAIT` per put, and with one `WAIT` for a whole pipeline.
    pub(crate) fn redis(binary: &Path, writes: Writes) -> Result<[Self; 2], String> {
        let group = RedisGroup::start(binary, writes).map_err(|error| format!("Redis: {error}"))?;
        let group = Rc::new(group);
        let how = match writes {
            Writes::Nothing => "in memory",
            Writes::Always => "appendfsync always",
        };
        let name = format!("Redis {}, {how}", redis::version(binary));
        Ok([Waits::Each, Waits::Together].map(|waits| {
            let kind = Kind::Redis(Rc::clone(&group), writes, waits);
            Self { name: name.clone(), kind }
        }))
    }

    /// A PostgreSQL group with connections for `clients` clients.
    pub(crate) async fn postgres(programs: &Path, clients: usize) -> Result<Self, String> {
        let group = PostgresGroup::start(programs, clients).await?;
        let name = format!("PostgreSQL {}", group.version().await?);
        Ok(Self { name, kind: Kind::Postgres(group) })
    }

    /// The setting of the system and the guarantee of an acknowledged put, for the report.
    pub(crate) fn waited(&self, copies: Copies) -> String {
        let level = copies.level();
        let replicas = copies.replicas();
        let on = |what: &str| match copies {
            Copies::One => format!("1 of 3 {what}"),
            Copies::Majority => format!("2 of 3 {what}"),
            Copies::All => format!("all 3 {what}"),
        };
        match &self.kind {
            Kind::Quorate(_, Durability::Fsync) => format!("{level}: {}", on("disks")),
            Kind::Quorate(_, Durability::Memory) => {
                format!("{level}: {}, NO DISK", on("memories"))
            }
            Kind::Redis(_, writes, waits) => {
                let wait = match copies {
                    Copies::One => "no WAIT".to_owned(),
                    _ => format!("WAIT {replicas}"),
                };
                let of = if *waits == Waits::Together { " for all at once" } else { "" };
                let on = match writes {
                    Writes::Always => on("disks"),
                    Writes::Nothing => format!("{}, NO DISK", on("memories")),
                };
                format!("{wait}{of}: {on}")
            }
            Kind::Postgres(_) if copies == Copies::One => format!("no standby: {}", on("disks")),
            Kind::Postgres(_) => format!("ANY {replicas}: {}", on("disks")),
        }
    }

    /// Whether to measure this load. A shared `WAIT` differs from a `WAIT` per put only in a
    /// pipeline.
    pub(crate) fn offers(&self, work: Work, copies: Copies) -> bool {
        let together = matches!(self.kind, Kind::Redis(_, _, Waits::Together));
        !together || matches!(work, Work::Puts(_)) && copies != Copies::One
    }

    /// Runs one load.
    pub(crate) async fn measure(&self, load: Load) -> Result<Measured, String> {
        let clients = load.clients;
        match &self.kind {
            Kind::Quorate(system, _) => system.measure(load).await,
            Kind::Redis(group, _, waits) => {
                let connections = redis(group, clients, load.copies, *waits).await?;
                measure(load, connections, &group.pids()).await
            }
            Kind::Postgres(group) => {
                let connections = postgres(group, clients, load.copies).await?;
                measure(load, connections, &group.pids()).await
            }
        }
    }

    /// Runs one load while a replica is paused, and then waits until the replica has caught up.
    pub(crate) async fn measure_held(&self, load: Load) -> Result<Measured, String> {
        let measured = match &self.kind {
            Kind::Quorate(system, _) => {
                // Asked before the pause, because all nodes must report the leader.
                let (nodes, leader) = system.leader().await?;
                let _held = PausedProcess::pause(system.pids()[(leader + 1) % nodes.len()])?;
                system.measure_at(&nodes[leader..=leader], load).await?
            }
            Kind::Redis(group, ..) => {
                let _held = PausedProcess::pause(group.pids()[1])?;
                self.measure(load).await?
            }
            Kind::Postgres(group) => {
                let _held = PausedProcess::pause(group.pids()[1])?;
                self.measure(load).await?
            }
        };
        self.wait_for_replicas().await?;
        Ok(measured)
    }

    /// Writes every key to all nodes.
    pub(crate) async fn fill(&self, keys: u64) -> Result<(), String> {
        let clients = usize::try_from(keys).unwrap_or(usize::MAX).min(FILLERS);
        match &self.kind {
            Kind::Quorate(system, _) => system.fill(keys, Copies::All).await,
            Kind::Redis(group, _, waits) => {
                load::fill(redis(group, clients, Copies::All, *waits).await?, keys).await
            }
            Kind::Postgres(group) => {
                load::fill(postgres(group, clients, Copies::All).await?, keys).await
            }
        }
    }

    /// Waits until all replicas have caught up: a put that waits for all nodes succeeds.
    pub(crate) async fn wait_for_replicas(&self) -> Result<(), String> {
        let end = now() + SETTLE_MAX;
        loop {
            let why = match timeout(SETTLE_MAX, self.fill(1)).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(why)) => why,
                Err(_) => "no answer".to_owned(),
            };
            if now() >= end {
                return Err(format!(
                    "{}: a replica does not catch up: {why}\n{}",
                    self.name,
                    self.log()
                ));
            }
            sleep(POLL_EVERY).await;
        }
    }

    fn log(&self) -> String {
        match &self.kind {
            Kind::Quorate(..) => String::new(),
            Kind::Redis(group, ..) => group.log(),
            Kind::Postgres(group) => group.log(),
        }
    }
}

async fn redis(
    group: &RedisGroup,
    clients: usize,
    copies: Copies,
    waits: Waits,
) -> Result<Vec<RedisConnection>, String> {
    let mut connections = Vec::new();
    for _ in 0..clients {
        let opened = RedisConnection::open(group.master(), copies, waits).await;
        connections.push(opened.map_err(|error| format!("Redis: {error}"))?);
    }
    Ok(connections)
}

async fn postgres(
    group: &PostgresGroup,
    clients: usize,
    copies: Copies,
) -> Result<Vec<PostgresConnection>, String> {
    group.wait_for(copies).await?;
    let mut connections = Vec::new();
    for _ in 0..clients {
        connections.push(PostgresConnection::open(group.port()).await?);
    }
    Ok(connections)
}

/// The maximum number of clients that write the keys before a measurement.
const FILLERS: usize = 64;
const SETTLE_MAX: Duration = Duration::from_secs(60);
const POLL_EVERY: Duration = Duration::from_millis(50);
