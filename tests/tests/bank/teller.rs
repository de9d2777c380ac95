//! One process of the bank. It prints the outcome of each transfer, and what each audit has seen.

use quorate::{Config, Error, Node, State};
use quorate_core::{Rng, entropy};
use quorate_tests::say;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

/// Their balances add up to zero. An empty account is deleted, so that keys come and go.
pub(super) const ACCOUNTS: [&str; 4] = ["a", "b", "c", "d"];

/// Says that one cent has moved between these accounts.
#[derive(Serialize, Deserialize)]
pub(super) struct Receipt {
    pub(super) from: usize,
    pub(super) to: usize,
}

/// Runs until it is killed.
#[tokio::main(worker_threads = 2)]
pub(super) async fn run(arguments: &[String]) -> anyhow::Result<()> {
    let state = match arguments {
        [url] => quorate::connect(url).await?,
        [name, address, seeds, directory] => {
            let config = Config::builder()
                .cluster_name("bank")
                .node_id(name.clone())
                .bind(address.parse()?)
                .seeds(seeds.split(','))
                .data_dir(directory)
                .enable_state();
            Node::builder(config.build()?).start().await?.state()
        }
        _ => anyhow::bail!("expected a URL, or the settings of a node"),
    };
    let tasks: JoinSet<_> = (0..3).map(|_| work(state.clone())).collect();
    tasks.join_all().await;
    Ok(())
}

async fn work(state: State) {
    let mut rng = Rng::seeded(entropy());
    loop {
        for _ in 0..4 {
            let id = rng.next_u64().to_string();
            let from = rng.index(ACCOUNTS.len());
            let to = (from + 1 + rng.index(ACCOUNTS.len() - 1)) % ACCOUNTS.len();
            let result = transfer(&state, &id, &Receipt { from, to }).await;
            let outcome = result.map_or_else(|error| error.kind().code(), |()| "ok");
            say(&format!("transfer {id} {outcome}"));
        }
        if let Err(error) = audit(&state).await {
            say(&format!("an audit has failed: {error}"));
        }
    }
}

async fn transfer(state: &State, id: &str, receipt: &Receipt) -> Result<(), Error> {
    let accounts = state.collection::<i64>("bank/account/");
    let receipts = state.collection::<Receipt>("bank/receipt/");
    let transferred = state.transact(async |tx| {
        for (name, amount) in [(ACCOUNTS[receipt.from], -1), (ACCOUNTS[receipt.to], 1)] {
            if tx.update_or_default(&accounts, name, |cents| *cents += amount).await? == 0 {
                tx.delete(&accounts, name).await?;
            }
        }
        // `create` would prevent the second commit that this test looks for.
        tx.set(&receipts, id, receipt).await
    });
    transferred.await
}

async fn audit(state: &State) -> Result<(), Error> {
    let accounts = state.collection::<i64>("bank/account/");
    let audited = state.transact(async |tx| {
        let get = |index: usize| tx.get(&accounts, ACCOUNTS[index]);
        let (a, b) = tokio::try_join!(get(0), get(1))?;
        let balances = [a, b, get(2).await?, get(3).await?];
        say(&format!("total {}", balances.iter().flatten().sum::<i64>()));
        Ok(())
    });
    audited.await
}
