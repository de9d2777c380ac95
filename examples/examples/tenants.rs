//! One job for each tenant, spread over the instances, while tenants come and go.
//! Run it in several terminals beside `quorated`: `cargo run -p quorate-examples --example tenants -- quorate://127.0.0.1:7946`
//!
//! Add a tenant with `quoratectl kv put tenant/ada true`, and remove it with `quoratectl kv delete tenant/ada`.
//!
//! ```toml
//! [dependencies]
//! quorate = { git = "REPOSITORY", features = ["client", "postgres"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! tracing-subscriber = "0.3"
//! ```

use quorate::{BoxError, Lock, Runner, State};

async fn serve(tenant: &str, lock: &Lock) -> Result<(), BoxError> {
    println!("serving {tenant}");
    lock.state().collection::<u64>("token/").set(tenant, &lock.token().0).await?;
    lock.ends().await; // the tenant has moved or gone, or this instance is stopping
    println!("leaving {tenant}");
    Ok(())
}

pub(crate) fn runner(state: &State) -> Runner {
    let tenants = state.collection::<bool>("tenant/");
    let runner = state.runner();
    runner.jobs_for(state.spread("tenants"), &tenants, async |tenant, lock| {
        serve(&tenant, &lock).await
    })
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    tracing_subscriber::fmt().init(); // a key that can't have a job is logged
    let url = std::env::args().nth(1).ok_or("give the URL of a cluster or of PostgreSQL")?;
    let state = quorate::connect(&url).await?;
    Ok(runner(&state).run_until_signal().await?)
}
