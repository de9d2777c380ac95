//! The mirror and the watches of the service, which follow the console's transactions.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate::state::{Revision, Watched};
use quorate::{Error, Mirror, Runner};
use tokio::time::{Instant, sleep};

use super::{ACCOUNTS, Service, rng};
use crate::product::world::data::TWINS;
use crate::product::world::{Invariant, World, millis, seconds};

pub(super) fn add_readers(runner: Runner, service: &Service) -> Runner {
    let accounts = service.state.collection::<u64>(ACCOUNTS);
    let mirror = accounts.mirror();
    let errors = Arc::new(AtomicU64::new(0));
    let comparison = Comparison {
        service: service.clone(),
        mirror: mirror.clone(),
        watch_errors: Arc::clone(&errors),
    };
    let mut events = accounts.watch();
    let watch = async move {
        while let Some(event) = events.next().await {
            errors.fetch_add(u64::from(event.is_err()), Ordering::Relaxed);
        }
        Ok::<_, Infallible>(())
    };
    runner
        .task("watch", watch)
        .task("mirror", check_mirror(service.clone(), mirror))
        .task("changes", check_changes(service.clone()))
        .task("comparison", comparison.run())
}

async fn check_mirror(service: Service, mut mirror: Mirror<u64>) -> Result<(), Infallible> {
    while mirror.changed().await.is_ok() {
        if let Ok(accounts) = mirror.list().await {
            let cluster = service.cluster();
            let World { data, findings, .. } = &mut *service.world().lock();
            data.saw_accounts(cluster, &accounts, findings);
        }
    }
    Ok(())
}

/// Follows one key from the very first revision, and sometimes falls behind.
async fn check_changes(service: Service) -> Result<(), Infallible> {
    let mut changes = service.state.changes(format!("{ACCOUNTS}{}", TWINS[0]), Revision::ZERO);
    let mut position = 0;
    // The highest number of a transaction since the last gap.
    let mut highest = None;
    while let Some(next) = changes.next().await {
        let (first, last) = match next {
            Ok(Watched::Changed(change)) => {
                let cluster = service.cluster();
                let number = change.value.and_then(|text| str::from_utf8(&text).ok()?.parse().ok());
                let World { data, findings, .. } = &mut *service.world().lock();
                data.learn_revision(cluster, change.revision.0);
                if let Some((highest, number)) = highest.zip(number) {
                    data.saw_transaction(cluster, highest, number, findings);
                }
                highest = highest.max(number);
                (change.revision.0, change.revision.0)
            }
            // A gap may begin with the rest of the transaction that was reported last.
            Ok(Watched::Gap { from, to }) => {
                highest = None;
                (from.0.max(position) + 1, to.0)
            }
            // The stream continues after an outage.
            _ => continue,
        };
        let cluster = service.cluster();
        {
            let World { data, findings, .. } = &mut *service.world().lock();
            data.saw_change(cluster, position, first, findings);
        }
        position = last;
        if rng().chance(30_000) {
            sleep(millis(700)).await;
        }
    }
    Ok(())
}

/// Compares the readers with direct reads.
struct Comparison {
    service: Service,
    mirror: Mirror<u64>,
    watch_errors: Arc<AtomicU64>,
}

/// Direct reads that have failed one after the other.
struct Outage {
    /// Without the time in which the process was paused.
    lasted: Duration,
    errors_before: u64,
}

impl Comparison {
    async fn run(self) -> Result<(), Infallible> {
        tokio::select! {
            biased;
            () = self.service.state.stopping() => Ok(()),
            never = self.compare() => never,
        }
    }

    async fn compare(&self) -> Result<(), Infallible> {
        let mut outage = None;
        let mut stale = (None, 0);
        loop {
            let began = Instant::now();
            let direct = self.read_directly().await;
            sleep(seconds(1)).await;
            match direct {
                Ok(direct) => {
                    outage = None;
                    stale = self.check_staleness(direct, stale).await;
                }
                Err(_) => self.check_outage(&mut outage, began.elapsed().min(seconds(6))),
            }
        }
    }

    async fn read_directly(&self) -> Result<Option<u64>, Error> {
        let cluster = self.service.cluster();
        let floor = self.service.world().lock().data.last_committed(cluster);
        let seen = self.service.state.collection::<u64>(ACCOUNTS).get(TWINS[0]).await?;
        if self.service.cluster() == cluster {
            let World { data, findings, .. } = &mut *self.service.world().lock();
            data.saw_twin(cluster, floor, seen, findings);
        }
        Ok(seen)
    }

    /// `stale` is the mirror's last value, and for how many reads it has been behind without saying so.
    async fn check_staleness(
        &self,
        direct: Option<u64>,
        stale: (Option<u64>, u32),
    ) -> (Option<u64>, u32) {
        if self.mirror.error().is_some() {
            return (None, 0);
        }
        let Ok(mirrored) = self.mirror.get(TWINS[0]).await else { return (None, 0) };
        let reads = if mirrored < direct && mirrored == stale.0 { stale.1 + 1 } else { 0 };
        if reads > REPORTED_WITHIN.as_secs() as u32 {
            let detail = format_args!(
                "{} still has {mirrored:?}, not {direct:?}",
                self.service.process.name
            );
            self.service.world().violate(
                Invariant::TrueReads,
                "a mirror catches up or fails",
                detail,
            );
        }
        (mirrored, reads)
    }

    fn check_outage(&self, outage: &mut Option<Outage>, took: Duration) {
        let errors = self.watch_errors.load(Ordering::Relaxed);
        let outage = outage.get_or_insert(Outage { lasted: Duration::ZERO, errors_before: errors });
        outage.lasted += took;
        if outage.lasted > 2 * REPORTED_WITHIN && errors == outage.errors_before {
            let detail = format_args!(
                "the reads of {} have failed for {:.0?}",
                self.service.process.name, outage.lasted
            );
            self.service.world().violate(
                Invariant::TrueStatus,
                "a watch reports an outage",
                detail,
            );
        }
    }
}

/// How soon the manual says that a reader reports an outage, at the latest.
const REPORTED_WITHIN: Duration = seconds(12);
