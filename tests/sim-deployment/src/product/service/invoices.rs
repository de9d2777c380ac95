//! A job and a primary that number invoices with `get` and `set`. Only their scopes keep them from losing an update.

use std::sync::Arc;
use std::time::Duration;

use quorate::config::FailoverOptions;
use quorate::{Error, Failover, Lock, Runner};
use quorate_dist_state::internal::with_locks_in;
use tokio::time::sleep;

use super::queued_link::Queued;
use super::{Service, rng};
use crate::product::options::OUTSIDE_ROLE;
use crate::product::world::invoices::{NO_LOST_UPDATE, Series};
use crate::product::world::{Action, Invariant, World, millis, seconds};

pub(super) fn add_billing(runner: Runner, service: &Service) -> Runner {
    let job = service.state.job("billing").takeover(seconds(2)).finish_within(seconds(1));
    let work = |issuer| {
        let service = service.clone();
        move |lock| bill(service, issuer, lock)
    };
    runner.job(job, work("job")).job(failover(service), work("primary"))
}

/// A group of its own, because the checks of the service's primary assume that the cluster has the role.
fn failover(service: &Service) -> Failover {
    let mut state = service.state.clone();
    if service.world().has(OUTSIDE_ROLE) {
        let store = Arc::new(service.world().lock().store.clone());
        state = with_locks_in(state, store, "billing/store".to_owned());
    }
    let options = FailoverOptions { group: "billing".to_owned(), ..FailoverOptions::default() };
    Failover::start(state, service.process.name.clone(), options).expect("the policy is valid")
}

/// A write with an unknown outcome may still take effect under this lock, so any error ends the attempt.
async fn bill(service: Service, issuer: &'static str, lock: Arc<Lock>) -> Result<(), Error> {
    let series = Series { cluster: service.cluster(), issuer };
    loop {
        issue(&service, series).await?;
        tokio::select! {
            biased;
            () = lock.ends() => return Ok(()),
            () = sleep(pause(&service)) => {}
        }
    }
}

async fn issue(service: &Service, series: Series) -> Result<(), Error> {
    let world = service.world();
    let numbers = service.state.collection::<u64>("invoice/");
    let floor = world.lock().invoices.last(series);
    let last = numbers.get(series.issuer).await?.unwrap_or(0);
    if last < floor {
        let detail = format_args!("the {} reads {last} after {floor}", series.issuer);
        world.violate(Invariant::OneWriter, NO_LOST_UPDATE, detail);
    }
    let queued = service.state.wrap_link(Queued).collection::<u64>("invoice/");
    queued.set(series.issuer, &(last + 1)).await?;
    world.count(Action::IssueInvoice);
    let World { invoices, findings, .. } = &mut *world.lock();
    invoices.issued(series, last + 1, findings);
    Ok(())
}

/// During faults, a write is often on its way. One that arrives during this pause shows at the next read.
fn pause(service: &Service) -> Duration {
    let is_calm = service.world().lock().conditions.is_calm();
    rng().duration(Duration::ZERO, if is_calm { seconds(2) } else { millis(200) })
}
