//! A job for each tenant, while the console deletes the tenants' keys and creates them again.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate::parts::{Command, Link, LinkWrapper, LockService, WriteResponse};
use quorate::status::ClusterId;
use quorate::{BoxError, Error, Runner, State};
use quorate_core::ConsistencyLevel;
use quorate_core::internal::reserved_names::{job_lock, job_record};
use quorate_kv::{LockOp, LockReply, Op, Reply};
use tokio::time::sleep;

use super::queued_link::Queued;
use super::shards::Serving;
use super::{Service, rng};
use crate::product::world::tenants::{Census, TENANTS};
use crate::product::world::{Action, Invariant, Shared, World, millis, seconds};

const PREFIX: &str = "tenant/";

/// A runner with the jobs of the tenants. Its writes are queued, so that a key can return while its job is being forgotten.
pub(super) fn runner(service: &Service) -> Runner {
    let observer = Observer { service: service.clone(), acquired_at: Mutex::default() };
    let state = service.state.wrap_link(Queued).wrap_link(observer);
    let spread = state.spread("tenants");
    let jobs = move |name| spread.job(name).takeover(seconds(4));
    let service = service.clone();
    state.runner().jobs_for(jobs, &state.collection::<bool>(PREFIX), async move |tenant, lock| {
        let serving =
            Serving::begin(&service, |world| &mut world.tenants.holders, tenant.parse()?, &lock);
        lock.ends().await;
        serving.write(&lock).await;
        Ok::<_, BoxError>(())
    })
}

/// Checks each delete of a job's record.
struct Observer {
    service: Service,
    /// When this process last got the lock of each tenant's job.
    acquired_at: Mutex<BTreeMap<usize, Duration>>,
}

impl LinkWrapper for Observer {
    async fn write(
        &self,
        link: &Arc<dyn Link>,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, Error> {
        let mut acquires = None;
        match &command.op {
            Op::Lock(LockOp::Acquire { name, .. }) => acquires = tenant_of(name, job_lock),
            Op::CompareAndSwap { key, new: None, .. } => {
                if let Some(tenant) = tenant_of(key, job_record) {
                    self.check_delete(tenant);
                }
            }
            _ => {}
        }
        let response = link.write(command, level, wait).await?;
        if let (Some(tenant), Reply::Lock(LockReply::Acquired { .. })) = (acquires, &response.reply)
        {
            self.acquired_at.lock().insert(tenant, self.service.world().now());
        }
        Ok(response)
    }
}

impl Observer {
    fn check_delete(&self, tenant: usize) {
        let cluster = self.service.cluster();
        let acquired_at = self.acquired_at.lock().get(&tenant).copied();
        let World { tenants, findings, .. } = &mut *self.service.world().lock();
        findings.count(Action::ForgetTenant.name());
        if acquired_at.is_none_or(|at| tenants.has_existed_since(cluster, tenant, at)) {
            let claim = "the job of an existing key is never forgotten";
            findings.violate(Invariant::NothingLost, claim, format_args!("tenant {tenant}"));
        }
    }
}

fn tenant_of(name: &[u8], name_of: fn(&str) -> String) -> Option<usize> {
    (0..TENANTS).find(|tenant| name_of(&key_of(*tenant)).as_bytes() == name)
}

fn key_of(tenant: usize) -> String {
    format!("{PREFIX}{tenant}")
}

/// The console's part: it creates and deletes keys, and once the run rests, it takes a census.
pub(super) async fn come_and_go(state: &State, cluster: ClusterId, world: &Shared) -> Infallible {
    let keys = state.collection::<bool>(PREFIX);
    while !world.lock().conditions.is_resting() {
        let tenant = rng().index(TENANTS);
        world.lock().tenants.begin_delete(cluster, tenant);
        if keys.delete(&tenant.to_string()).await.is_ok() {
            world.lock().tenants.deleted(cluster, tenant);
        }
        sleep(rng().duration(Duration::ZERO, millis(1_500))).await;
        if rng().chance(750_000) && keys.set(&tenant.to_string(), &true).await.is_ok() {
            let now = world.now();
            world.lock().tenants.created(cluster, tenant, now);
        }
        sleep(rng().duration(Duration::ZERO, seconds(1))).await;
    }
    loop {
        if let Ok(census) = take_census(state, cluster, world.now()).await {
            world.lock().tenants.counted(census);
        }
        sleep(seconds(1)).await;
    }
}

async fn take_census(
    state: &State,
    cluster: ClusterId,
    began: Duration,
) -> Result<Census, BoxError> {
    let listed = state.jobs().list().await?;
    let [mut keys, mut jobs, mut records] = [(); 3].map(|()| BTreeSet::new());
    for tenant in 0..TENANTS {
        let key = key_of(tenant);
        keys.extend(state.get(key.as_str()).await?.map(|_| tenant));
        jobs.extend(listed.iter().find(|job| job.name == key).map(|_| tenant));
        records.extend(LockService::get(state, &job_record(&key)).await?.map(|_| tenant));
    }
    Ok(Census { cluster, began, keys, jobs, records })
}
