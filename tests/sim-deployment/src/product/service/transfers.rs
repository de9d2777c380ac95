//! A second server of the service, which moves money between wallets and audits them, both in typed transactions.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use quorate::{Collection, Error, Runner, Shutdown};
use tokio::time::{sleep, timeout};

use super::requests::judge_failure;
use super::{Service, rng};
use crate::product::world::bank::{WALLETS, parties};
use crate::product::world::{Action, Invariant, World, millis};

pub(super) fn add_teller(runner: Runner, service: &Service) -> Runner {
    let teller = Teller { service: service.clone(), books: service.state.collection("bank/") };
    runner.server("transfers", |stop| teller.serve(stop))
}

struct Teller {
    service: Service,
    books: Collection<i64>,
}

impl Teller {
    /// Gets requests from when the pod is first ready.
    async fn serve(self, stop: Shutdown) -> Result<(), Infallible> {
        let world = self.service.world();
        let mut stop = pin!(stop);
        let mut was_ready = false;
        while timeout(rng().duration(Duration::ZERO, millis(2_000)), &mut stop).await.is_err() {
            was_ready |= self.service.process.is_ready();
            if !was_ready {
                continue;
            }
            let began = world.now();
            let results = match rng().below(4) {
                0 => tokio::join!(biased; self.transfer(), self.transfer()),
                1 => tokio::join!(biased; self.transfer(), self.check_books()),
                _ => tokio::join!(biased; self.transfer(), self.audit()),
            };
            if let (Err(error), _) | (_, Err(error)) = results {
                let error = format_args!("a transaction: {error}");
                judge_failure(world, self.service.cluster(), began, error);
            }
        }
        Ok(())
    }

    async fn transfer(&self) -> Result<(), Error> {
        let Self { service, books } = self;
        let number = service.world().lock().bank.next_number();
        let [from, to] = parties(number);
        let amount = 1 + rng().below(3).cast_signed();
        let transferred = service.state.transact(async |tx| {
            for (wallet, change) in [(from, -amount), (to, amount)] {
                // An empty wallet is deleted, so that keys come and go.
                if tx.update_or_default(books, wallet, |cents| *cents += change).await? == 0 {
                    tx.delete(books, wallet).await?;
                }
            }
            // `create` would prevent the second commit that the simulation looks for.
            tx.set(books, &number.to_string(), &amount).await
        });
        let result = transferred.await;
        let cluster = service.cluster();
        service.world().lock().bank.ended(cluster, number, &result);
        result.inspect(|()| service.world().count(Action::Transfer))
    }

    /// Adds the wallets up slowly, so that transfers commit between the reads.
    async fn audit(&self) -> Result<(), Error> {
        let audited = self.service.state.transact(async |tx| {
            let mut total = 0;
            for wallet in WALLETS {
                total += tx.get(&self.books, wallet).await?.unwrap_or(0);
                sleep(millis(20)).await;
            }
            if total != 0 {
                let claim = "a transaction sees a state that existed";
                let detail = format_args!("the wallets add up to {total}");
                self.service.world().violate(Invariant::TrueReads, claim, detail);
            }
            Ok(())
        });
        audited.await
    }

    async fn check_books(&self) -> Result<(), Error> {
        let cluster = self.service.cluster();
        let acknowledged = self.service.world().lock().bank.acknowledged(cluster);
        let books = self.books.list().await?;
        let World { bank, findings, .. } = &mut *self.service.world().lock();
        bank.saw_books(&books, &acknowledged, findings);
        Ok(())
    }
}
