//! Rounds in which all pods want the same job, role, lock or key, and leave as soon as they have had it.
//!
//! Every TTL and interval is far longer than a round, so no poll hides a lost wake-up. Each round has names of its own,
//! because a pod that dies blocks them for the rest of the run.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use quorate::config::{FailoverOptions, FailoverRole};
use quorate::parts::{Command, Link, LinkWrapper, WriteResponse};
use quorate::{BoxError, Error, Failover, Job, NodeId, State};
use quorate_core::ConsistencyLevel;
use quorate_core::internal::reserved_names::{failover_prefix, job_lock};
use quorate_kv::{Found, Query, ReadLevel, Revision};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::{Service, has_checks, rng};
use crate::product::options::SMALL_SESSIONS;
use crate::product::world::rounds::Round;
use crate::product::world::{Action, Invariant, millis, seconds};

/// What the pods of a round want.
#[derive(Debug, Clone, Copy)]
enum Prize {
    Job,
    SpreadJob,
    Role,
    Lock,
    /// All register the same key, and see in a mirror who has it.
    Registration,
}

const PRIZES: [Prize; 5] =
    [Prize::Job, Prize::SpreadJob, Prize::Role, Prize::Lock, Prize::Registration];

pub(super) async fn join_rounds(service: Service) -> Result<(), Infallible> {
    let world = service.world();
    let mut contenders = JoinSet::new();
    let mut number = 0;
    loop {
        number = 1 + number.max(world.now().div_duration_f64(ROUND_EVERY) as u32);
        tokio::select! {
            biased;
            () = service.state.stopping() => break,
            () = sleep((ROUND_EVERY * number).saturating_sub(world.now())) => {}
        }
        let prize = PRIZES[number as usize % PRIZES.len()];
        // A registration needs a session, and is withdrawn while a check fails.
        let is_impeded = matches!(prize, Prize::Registration)
            && (world.has(SMALL_SESSIONS) || has_checks(world));
        if service.process.is_ready() && !is_impeded && !world.lock().conditions.is_resting() {
            // A wake-up is often lost among three: one leaves, one comes and goes, and one sleeps.
            for place in 0..2 {
                contenders.spawn(Contender::new(&service, number, prize, place).contend());
            }
        }
    }
    contenders.join_all().await;
    Ok(())
}

/// One of those who want the prize of a round.
#[derive(Clone)]
struct Contender {
    service: Service,
    id: NodeId,
    number: u32,
    /// The name of the prize.
    name: String,
    prize: Prize,
    turn: Arc<Notify>,
    writes: Arc<Notify>,
}

impl Contender {
    fn new(service: &Service, number: u32, prize: Prize, place: usize) -> Self {
        let writes = Arc::<Notify>::default();
        let delay_max = millis(rng().below(2) * 60);
        let slows_reads = matches!(prize, Prize::Registration);
        let link = SlowLink { delay_max, slows_reads, writes: writes.clone() };
        Self {
            service: Service { state: service.state.wrap_link(link), ..service.clone() },
            id: NodeId::new(&format!("{}-{place}", service.process.name)).expect("it is valid"),
            number,
            name: format!("round/{number:04}"),
            prize,
            turn: Arc::default(),
            writes,
        }
    }

    async fn contend(self) {
        let state = &self.service.state;
        match self.prize {
            Prize::Job => self.offer(state.job(&self.name)).await,
            Prize::SpreadJob => self.offer(state.spread(&self.name).job(&self.name)).await,
            Prize::Role => self.while_staying(self.be_primary()).await,
            Prize::Lock => self.while_staying(self.hold_lock()).await,
            Prize::Registration => self.while_staying(self.register()).await,
        }
    }

    async fn offer(&self, job: Job<State>) {
        let job = job.on(self.id.as_str()).takeover(LONG).until(self.clone().stay());
        let work = job.try_run(|lock| {
            self.has_turn();
            async move {
                lock.ends().await;
                Ok(())
            }
        });
        // The other work shows whether a node stops by itself.
        let _ = work.await;
    }

    async fn be_primary(&self) -> Result<Infallible, BoxError> {
        let mut options = FailoverOptions {
            role: FailoverRole::Primary,
            group: self.name.clone(),
            ..FailoverOptions::default()
        };
        options.policy.health_check_interval = LONG / 3;
        let failover = Failover::start(self.service.state.clone(), self.id.clone(), options)?;
        let _role = failover.primary().await?;
        self.has_turn();
        pending().await
    }

    async fn hold_lock(&self) -> Result<Infallible, BoxError> {
        let _lock = self.service.state.within(LONG).lock(&self.name, LONG).await?;
        self.has_turn();
        pending().await
    }

    async fn register(&self) -> Result<Infallible, BoxError> {
        let keys = self.service.state.collection::<String>(&self.name);
        let mut mirror = keys.mirror();
        let see_own_key = async {
            // Until then, the first writes replace each other.
            sleep(HELD_FOR).await;
            while mirror.get("").await.ok().flatten().as_deref() != Some(self.id.as_str()) {
                mirror.changed().await?;
            }
            self.has_turn();
            Ok(())
        };
        tokio::try_join!(biased; keys.register("", &self.id.to_string()), see_own_key)?;
        pending().await
    }

    /// A call that fails leaves the contender waiting, which is a violation unless a fault explains it.
    async fn while_staying(&self, wanting: impl Future<Output = Result<Infallible, BoxError>>) {
        tokio::select! {
            biased;
            () = self.clone().stay() => {}
            Ok(never) = wanting => match never {},
        }
    }

    fn has_turn(&self) {
        self.service.world().count(Action::TakeTurn);
        self.round(|round| round.has_begun = true);
        self.turn.notify_one();
    }

    /// Returns when this contender leaves the round. Some leave during a write, which may be the one that gets them the prize.
    async fn stay(self) {
        self.round(|round| round.contenders.insert(self.id.clone()));
        let _present = Present(&self);
        let quits = async {
            self.writes.notified().await;
            rng().chance(400_000) && self.round(|round| round.has_begun)
        };
        let waits = async {
            sleep(HELD_FOR).await;
            tokio::select! {
                biased;
                () = self.turn.notified() => {}
                true = quits => {}
                () = self.check() => {}
            }
        };
        tokio::select! {
            biased;
            () = self.service.state.stopping() => {}
            () = waits => {}
        }
    }

    /// Returns when the round is stuck. That is a violation, unless something that a fault has left behind is in the way.
    async fn check(&self) {
        let world = self.service.world();
        let is_quiet_since = |time| world.lock().conditions.is_quiet_since(time);
        let mut since = world.now();
        while world.now() < since + PROMPT {
            sleep(PROMPT / 10).await;
            if !is_quiet_since(since) {
                since = world.now();
            } else if self.round(|round| round.is_void)
                || !(is_quiet_since(ROUND_EVERY * self.number) || self.is_free().await)
            {
                return;
            }
            since = since.max(self.round(|round| round.moved_at));
        }
        if is_quiet_since(since) {
            let detail = format_args!("{} sleeps in {} ({:?})", self.id, self.name, self.prize);
            world.violate(Invariant::WakeUps, "what is free and wanted is taken", detail);
        }
    }

    /// Whether only contenders that are still in the round hold anything.
    async fn is_free(&self) -> bool {
        let state = &self.service.state;
        let is_here = |owner: &[u8]| {
            let id = owner.split(|byte| *byte == b'/').next();
            self.round(|round| round.contenders.iter().any(|it| Some(it.as_str().as_bytes()) == id))
        };
        let prefix = match self.prize {
            Prize::Job => job_lock(&self.name),
            Prize::Role => failover_prefix(&self.name),
            Prize::Registration => {
                let owner = state.collection::<String>(&self.name).get("").await;
                return owner.is_ok_and(|owner| owner.is_none_or(|it| is_here(it.as_bytes())));
            }
            // Dead assignees and dead waiters delay these on purpose.
            Prize::SpreadJob | Prize::Lock => return false,
        };
        let query = Query::Locks { prefix: prefix.into(), after: None };
        let found = state.read(query, ReadLevel::Linearizable).await;
        matches!(found, Ok(Found::Locks { locks, .. }) if locks.iter().all(|it| is_here(&it.owner)))
    }

    fn round<T>(&self, access: impl FnOnce(&mut Round) -> T) -> T {
        access(self.service.world().lock().rounds.entry(self.number).or_default())
    }
}

/// Delays the calls of one contender, so that the others can do several things between two of them.
struct SlowLink {
    delay_max: Duration,
    /// A registration's watch follows a read. The others wait in `changed`, and need reads that overtake their writes.
    slows_reads: bool,
    writes: Arc<Notify>,
}

impl SlowLink {
    async fn delay(&self) {
        sleep(rng().duration(Duration::ZERO, self.delay_max)).await;
    }
}

impl LinkWrapper for SlowLink {
    async fn write(
        &self,
        link: &Arc<dyn Link>,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, Error> {
        self.writes.notify_waiters();
        self.delay().await;
        link.write(command, level, wait).await
    }

    async fn read(
        &self,
        link: &Arc<dyn Link>,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> Result<(Found, Revision), Error> {
        let found = link.read(query, level, wait).await;
        if self.slows_reads {
            self.delay().await;
        }
        found
    }

    async fn changed(
        &self,
        link: &Arc<dyn Link>,
        prefix: &str,
        seen: u64,
        wait: Duration,
    ) -> Result<u64, Error> {
        self.delay().await;
        link.changed(prefix, seen, wait).await
    }
}

/// Takes the contender out of the round, even in a crash.
struct Present<'a>(&'a Contender);

impl Drop for Present<'_> {
    fn drop(&mut self) {
        let now = self.0.service.world().now();
        self.0.round(|round| round.leave(&self.0.id, now));
    }
}

const ROUND_EVERY: Duration = seconds(2);

/// How long the first contender keeps the prize, so that the others are asleep by then.
const HELD_FOR: Duration = millis(500);

/// How soon the next one must get it. A waiter for a lock renews its place after 3.3 s, which would hide a lost wake-up.
const PROMPT: Duration = millis(2_500);

const LONG: Duration = seconds(3_600);
