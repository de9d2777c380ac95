//! One job for each tenant, spread over the instances, while tenants come and go.
//! Run it in several terminals beside `quorated`: `cargo run -p quorate-examples --example tenants -- quorate://127.0.0.1:7946`
//!
//! Add a tenant with `quoratectl kv put tenant/ada true`, and remove it with `quoratectl kv delete tenant/ada`.
//!
//! ```toml
//! [dependencies]
//! quorate = { git = "REPOSITORY", features = ["client", "postgres"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```

use std::collections::{BTreeMap, BTreeSet};

use quorate::errors::Unanswered;
use quorate::jobs::{JobError, Spread};
use quorate::{BoxError, Event, Lock, State};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

async fn serve(tenant: &str, lock: &Lock) -> Result<(), BoxError> {
    println!("serving {tenant}");
    lock.state().collection::<u64>("token/").set(tenant, &lock.token().0).await?;
    lock.ends().await; // the tenant has moved or gone, or this instance is stopping
    println!("leaving {tenant}");
    Ok(())
}

/// The jobs that this instance offers.
struct Offers {
    spread: Spread<State>,
    /// Dropping a sender ends its job gracefully.
    stops: BTreeMap<String, oneshot::Sender<()>>,
    /// Each returns its name.
    jobs: JoinSet<Result<String, Unanswered>>,
}

impl Offers {
    fn add(&mut self, tenant: String) {
        if self.stops.contains_key(&tenant) {
            return;
        }
        let (stop, stopped) = oneshot::channel();
        self.stops.insert(tenant.clone(), stop);
        let name = format!("tenant/{tenant}");
        let job = self.spread.job(&name).until(stopped).try_run(move |lock| {
            let tenant = tenant.clone();
            async move { serve(&tenant, &lock).await }
        });
        self.jobs.spawn(async { job.await.map(|()| name) });
    }

    fn replace(&mut self, tenants: BTreeSet<String>) {
        self.stops.retain(|tenant, _| tenants.contains(tenant));
        for tenant in tenants {
            self.add(tenant);
        }
    }
}

/// Keeps the status from reporting the job of a former tenant as overdue. The last instance to end the job succeeds.
async fn forget(state: &State, job: &str) {
    if let Err(JobError::Unanswered(error)) = state.jobs().forget(job).await {
        eprintln!("could not forget {job}: {error}");
    }
}

/// Offers a job for each key below `tenant/`, until this instance stops.
pub(crate) async fn follow_tenants(state: State) -> Result<(), BoxError> {
    let spread = state.spread("tenants");
    let mut offers = Offers { spread, stops: BTreeMap::new(), jobs: JoinSet::new() };
    let mut tenants = state.collection::<bool>("tenant/").watch();
    loop {
        tokio::select! {
            biased;
            () = state.stopping() => break,
            Some(ended) = offers.jobs.join_next() => forget(&state, &ended??).await,
            Some(event) = tenants.next() => match event {
                Ok(Event::Reset(all)) => offers.replace(all.into_keys().collect()),
                Ok(Event::Set(tenant, _)) => offers.add(tenant),
                Ok(Event::Delete(tenant)) => drop(offers.stops.remove(&tenant)),
                Err(error) => eprintln!("{error}"), // the stream continues
            },
        }
    }
    // Each job ends by itself at a shutdown.
    offers.jobs.join_all().await;
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let url = std::env::args().nth(1).ok_or("give the URL of a cluster or of PostgreSQL")?;
    let state = quorate::connect(&url).await?;
    Ok(state.runner().task("tenants", follow_tenants(state.clone())).run_until_signal().await?)
}
