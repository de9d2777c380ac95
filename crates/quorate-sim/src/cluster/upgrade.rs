//! Simulates a rolling upgrade of the program's state machine, with a rollback on the way.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate::errors::{StartError, StopReason};
use quorate::state::Applied;
use quorate::{Config, Node, StateMachine};
use quorate_raft::internal::{encode_state_and_read_back, with_enough_stack};
use quorate_raft::{EncodedStateMachine, decode, encode};
use serde::{Deserialize, Serialize};

use super::state_machine::{check_command, check_reply};
use crate::service::{Me, Simulation, service};

/// Tests the upgrade from the state machine `Old` to `New` on three real nodes, under faults.
///
/// Each run deploys `New` node by node, rolls back to `Old`, deploys `New` again, and calls `finalize_upgrade`. All the
/// while, every process sends commands of its own build: `old_command` and `new_command` turn a number into one. `first`
/// is the initial state.
///
/// A run fails if two replicas differ in a reply, their digest or their state (decoded as `New`), if a build cannot start
/// or stops, or if the upgrade never completes. Commands that a mixed cluster refuses are fine, but not those that their
/// own build would always refuse.
///
/// # Example
///
/// ```
/// use quorate::StateMachine;
/// use quorate::state::Applied;
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Clone, Serialize, Deserialize)]
/// struct Shop<const FEE: u32> { sum: u32 }
/// impl<const FEE: u32> StateMachine for Shop<FEE> {
///     type Command = u32;
///     type Reply = ();
///     fn apply(&mut self, _: Applied, amount: u32) { self.sum += amount.saturating_sub(FEE); }
/// }
///
/// // The new build charges a fee, but doesn't raise `VERSION`.
/// let upgrade = quorate_sim::cluster::upgrade::<Shop<0>, Shop<1>>(Shop { sum: 0 }, |n| n % 9, |n| n % 9);
/// let hunt = upgrade.minimise_runs(0).seeds(0..10);
/// assert!(hunt.to_string().contains("the builds reach different states"), "{hunt}");
/// ```
pub fn upgrade<Old: StateMachine, New: StateMachine>(
    first: Old,
    old_command: impl Fn(u32) -> Old::Command + Send + Sync + 'static,
    new_command: impl Fn(u32) -> New::Command + Send + Sync + 'static,
) -> Simulation<Rollout> {
    let builds = Arc::new((first, old_command, new_command));
    let process = move |me: Me<Rollout>| {
        let builds = Arc::clone(&builds);
        async move {
            let (first, old_command, new_command) = &*builds;
            let index = me.index();
            let ended = if me.outside().call(move |rollout| rollout.is_new(index)).await {
                match as_new::<New>(first) {
                    Ok(first) => run::<New, New>(&me, first, true, new_command).await,
                    Err(problem) => Err(problem),
                }
            } else {
                run::<Old, New>(&me, first.clone(), false, old_command).await
            };
            if let Err(problem) = ended {
                me.outside().call(|rollout| rollout.problem = Some(problem)).await;
            }
            Err::<(), _>("it restarts with the build that is deployed now")
        }
    };
    let outside = || {
        AUDIT.take();
        Rollout { step: 0, problem: None }
    };
    service(NODES as u8, outside, process)
        .all_processes_return()
        .allow_restarts()
        .always("the builds are compatible", |rollout| rollout.problem.is_none())
        .finally("the upgrade is finalized", |rollout| rollout.step > FINALIZE)
}

/// The progress of the deployment in a run of [`upgrade`].
pub struct Rollout {
    /// The number of completed steps. Each of those before [`FINALIZE`] redeploys one node.
    step: usize,
    problem: Option<String>,
}

/// What the rollout wants from a process.
enum NextStep {
    KeepRunning,
    /// Exit, and restart with the other build.
    Redeploy,
    /// Call `finalize_upgrade`.
    Finalize,
}

const NODES: usize = 3;
const FINALIZE: usize = 3 * NODES;
/// The commands that a process sends before the rollout moves on.
const COMMANDS: u32 = 4;
const COMMAND_EVERY: Duration = Duration::from_millis(100);

impl Rollout {
    /// Whether process `index` should run the new build.
    const fn is_new(&self, index: usize) -> bool {
        let redeployments = (self.step + NODES - index) / NODES;
        redeployments >= 3 || redeployments == 1
    }

    /// Notes that process `index` works with this build, and tells it what to do next.
    fn works(&mut self, index: usize, is_new: bool) -> NextStep {
        if self.problem.is_none() {
            self.problem = AUDIT.with_borrow(|audit| audit.problem.clone());
        }
        if self.step < FINALIZE && self.step % NODES == index && self.is_new(index) == is_new {
            self.step += 1;
        }
        if self.is_new(index) != is_new {
            NextStep::Redeploy
        } else if self.step == FINALIZE {
            NextStep::Finalize
        } else {
            NextStep::KeepRunning
        }
    }
}

impl fmt::Debug for Rollout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let phases = [
            "during the first rollout",
            "during the rollback",
            "during the second rollout",
            "at finalization",
        ];
        f.write_str(phases[self.step / NODES])?;
        if let Some(problem) = &self.problem {
            write!(f, ", {problem}")?;
        }
        Ok(())
    }
}

/// Runs one build until it must be replaced or a fault ends it. An error is an incompatibility.
async fn run<S: StateMachine, New: StateMachine>(
    me: &Me<Rollout>,
    first: S,
    is_new: bool,
    command: impl Fn(u32) -> S::Command,
) -> Result<(), String> {
    let build = if is_new { "new" } else { "old" };
    let config = Config::builder().enable_state().build().map_err(|error| error.to_string())?;
    let checked = Checked::<S, New>(first, PhantomData);
    let node = match me.builder(config).state_machine("tested", checked).start().await {
        Ok(node) => node,
        Err(StartError::Node(error)) => {
            return Err(format!("the {build} build cannot start: {error:?}"));
        }
        Err(StartError::StateMachine(why)) => {
            return Err(format!("the {build} build cannot start: {why}"));
        }
        Err(_) => return Ok(()),
    };
    let terminated = async {
        me.terminated().await;
        node.stop();
        node.stopped().await
    };
    let reason = tokio::select! {
        biased;
        reason = node.stopped() => Some(reason),
        reason = terminated => Some(reason),
        () = work(me, &node, is_new, command) => None,
    };
    node.shutdown().await;
    match reason {
        Some(
            why @ (StopReason::Snapshot(_)
            | StopReason::StateMachinePanicked(_)
            | StopReason::Diverged),
        ) => Err(format!("the {build} build stops: {why}")),
        _ => Ok(()),
    }
}

/// Sends commands until another build is deployed.
async fn work<S: StateMachine>(
    me: &Me<Rollout>,
    node: &Node<S>,
    is_new: bool,
    command: impl Fn(u32) -> S::Command,
) {
    let machine = node.machine().within(Duration::from_secs(1));
    let index = me.index();
    let mut numbers = quorate_core::Rng::seeded(me.seed());
    loop {
        for _ in 0..COMMANDS {
            let command = command(numbers.below(1_000) as u32);
            AUDIT.with_borrow_mut(|audit| audit.note(check_command::<S>(&command)));
            // The audit sees every command that takes effect.
            let _ = machine.apply(command).await;
            tokio::time::sleep(COMMAND_EVERY).await;
        }
        if machine.read(|_| ()).await.is_err() {
            continue;
        }
        match me.outside().call(move |rollout| rollout.works(index, is_new)).await {
            NextStep::KeepRunning => {}
            NextStep::Redeploy => return,
            NextStep::Finalize => {
                if machine.finalize_upgrade().await.is_ok() {
                    me.outside().call(|rollout| rollout.step = FINALIZE + 1).await;
                }
            }
        }
    }
}

/// Wraps `S` so that it reports each command to the audit.
#[derive(Clone, Serialize, Deserialize)]
#[serde(transparent)]
struct Checked<S, New>(S, #[serde(skip)] PhantomData<New>);

impl<S: StateMachine, New: StateMachine> StateMachine for Checked<S, New> {
    const VERSION: u32 = S::VERSION;
    type Command = S::Command;
    type Reply = S::Reply;

    fn upgrade(&mut self, to: u32) {
        self.0.upgrade(to);
    }

    fn required_version(command: &S::Command) -> u32 {
        S::required_version(command)
    }

    fn apply(&mut self, at: Applied, command: S::Command) -> S::Reply {
        let reply = self.0.apply(at, command);
        let state = as_new::<New>(&self.0).map(|state| encode(&state).unwrap_or_default());
        AUDIT.with_borrow_mut(|audit| {
            let encoded = encode(&reply).unwrap_or_default();
            audit.note(check_reply::<S>(&encoded));
            audit.note(check_snapshot(&self.0));
            audit.applied(at.id.index.0, encoded, state, self.0.digest());
        });
        reply
    }

    fn digest(&self) -> u64 {
        self.0.digest()
    }
}

/// Fails if a real node would keep its log instead of saving `state`.
fn check_snapshot<S: StateMachine>(state: &S) -> Result<(), String> {
    let saved = encode_state_and_read_back(&EncodedStateMachine::new(state.clone()));
    saved.map(drop).map_err(|error| format!("the state cannot be saved: {}", error.0))
}

fn as_new<New: StateMachine>(state: &impl Serialize) -> Result<New, String> {
    let decoded = encode(state).and_then(|bytes| with_enough_stack(&bytes, decode));
    decoded.map_err(|error| format!("the new build cannot read the state: {}", error.0))
}

thread_local! {
    /// A state machine has no place for a handle, but all processes of a run share one thread.
    static AUDIT: RefCell<Audit> = RefCell::default();
}

/// The reply, the state and its digest after each log index, from the first replica that reached it.
#[derive(Default)]
struct Audit {
    known: BTreeMap<u64, (Bytes, Bytes, u64)>,
    problem: Option<String>,
}

impl Audit {
    fn applied(&mut self, index: u64, reply: Bytes, state: Result<Bytes, String>, digest: u64) {
        let compared = state.and_then(|state| {
            let known = self.known.entry(index).or_insert_with(|| (reply.clone(), state.clone(), digest));
            let what = match (known.0 == reply, known.1 == state) {
                (true, true) if known.2 == digest => return Ok(()),
                (true, true) => "compute different digests",
                (_, false) => "reach different states",
                (false, true) => "give different replies",
            };
            Err(format!("the builds {what} at log index {index}: raise `VERSION`, and make the change in `upgrade`"))
        });
        self.note(compared);
    }

    /// Keeps the first problem.
    fn note(&mut self, checked: Result<(), String>) {
        if self.problem.is_none() {
            self.problem = checked.err();
        }
    }
}
