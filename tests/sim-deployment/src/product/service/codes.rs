//! A login server, which issues codes with a TTL, counts their uses, and reports which ones it finds.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use quorate::{Collection, Error, ErrorKind, Runner, Shutdown};
use tokio::time::timeout;

use super::requests::judge_failure;
use super::{Service, rng};
use crate::product::world::codes::{Code, Lookup};
use crate::product::world::{Action, World, millis, seconds};

pub(super) fn add_login(runner: Runner, service: &Service) -> Runner {
    let login = Login { service: service.clone() };
    runner.server("login", |stop| login.serve(stop))
}

struct Login {
    service: Service,
}

impl Login {
    /// Gets requests from when the pod is first ready.
    async fn serve(self, stop: Shutdown) -> Result<(), Infallible> {
        let world = self.service.world();
        let mut stop = pin!(stop);
        let mut was_ready = false;
        while timeout(rng().duration(Duration::ZERO, seconds(3)), &mut stop).await.is_err() {
            was_ready |= self.service.process.is_ready();
            if !was_ready {
                continue;
            }
            let began = world.now();
            let result =
                if rng().below(2) == 0 { self.issue().await } else { self.use_one().await };
            if let Err(error) = result {
                judge_failure(
                    world,
                    self.service.cluster(),
                    began,
                    format_args!("a login: {error}"),
                );
            }
        }
        Ok(())
    }

    fn codes(&self, ttl: Duration) -> Collection<u32> {
        self.service.state.collection("code/").with_ttl(ttl)
    }

    /// The code replaces one with an earlier deadline, which it must survive.
    async fn issue(&self) -> Result<(), Error> {
        let world = self.service.world();
        let name = world.lock().codes.next_name();
        self.codes(millis(200)).create(&name, &0).await?;

        let ttl = rng().duration(millis(1), seconds([5, 120][rng().index(2)]));
        let began = world.now();
        self.codes(ttl).set(&name, &0).await?;
        let code = Code { cluster: self.service.cluster(), ttl, written: began..world.now() };
        world.lock().codes.issued(name, code);
        world.count(Action::IssueCode);
        Ok(())
    }

    /// Lists all codes, and updates one. That must not move its deadline.
    async fn use_one(&self) -> Result<(), Error> {
        let codes = self.codes(seconds(600));
        let began = self.service.world().now();
        let found: Vec<String> = codes.list().await?.into_keys().collect();
        self.report(&Lookup { cluster: self.service.cluster(), began, found: &found });
        if found.is_empty() {
            return Ok(());
        }
        match codes.update(&found[rng().index(found.len())], |uses| *uses += 1).await {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    fn report(&self, lookup: &Lookup<'_>) {
        let World { codes, conditions, findings, .. } = &mut *self.service.world().lock();
        codes.saw(lookup, conditions, findings);
    }
}
