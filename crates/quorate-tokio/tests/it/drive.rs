//! Tests of the event loop.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_core::{Clock, Instant, Machine, Outbox};
use quorate_tokio::{BootClock, DriveEnd, IDLE_MAX, Perform, Pulse, drive, run, sleep_until};
use tokio::sync::{mpsc, oneshot};

use crate::net::patiently;

/// A machine that collects inputs and outputs them when it is woken. Asserts that time never goes
/// back.
#[derive(Default)]
struct Batching {
    now: Instant,
    batch: Vec<u32>,
    alarm: Option<Instant>,
}

#[derive(Debug, Clone, Copy)]
enum Input {
    Add(u32),
    AlarmIn(Duration),
}

#[derive(Debug, PartialEq)]
enum Output {
    Batch(Vec<u32>),
    Rang(Instant),
}

impl Machine for Batching {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Instant, input: Input, _: &mut Outbox<Output>) {
        assert!(now >= self.now);
        self.now = now;
        match input {
            Input::Add(n) => self.batch.push(n),
            Input::AlarmIn(delay) => self.alarm = Some(now + delay),
        }
    }

    fn wake(&mut self, now: Instant, out: &mut Outbox<Output>) {
        assert!(now >= self.now);
        self.now = now;
        if !self.batch.is_empty() {
            out.push(Output::Batch(std::mem::take(&mut self.batch)));
        }
        if self.alarm.is_some_and(|alarm| alarm <= now) {
            out.push(Output::Rang(self.alarm.take().unwrap()));
        }
    }

    fn deadline(&self) -> Option<Instant> {
        if self.batch.is_empty() { self.alarm } else { Some(self.now) }
    }
}

/// A clock that sometimes goes back.
#[derive(Default)]
struct Shaky(AtomicU64);

impl Clock for Shaky {
    fn now(&self) -> Instant {
        let n = self.0.fetch_add(1, Ordering::Relaxed);
        Instant::from_millis(1_000_000 + n - 5 * (n % 3))
    }
}

#[tokio::test]
async fn t7_time_never_goes_back_and_inputs_are_applied_in_order() {
    let (inputs, mut received) = mpsc::channel(10_000);
    for n in 0..2_000 {
        inputs.send(Input::Add(n)).await.unwrap();
    }
    drop(inputs);
    let mut seen = Vec::new();
    let mut batches = 0;
    let mut perform = |_, output| {
        let Output::Batch(batch) = output else { return Err("no alarm was set") };
        seen.extend(batch);
        batches += 1;
        Ok(())
    };
    let mut machine = Batching::default();
    let clock = Shaky::default();
    let pulse = Pulse::new();
    let never = pending();
    let end = drive(&mut machine, &clock, &mut received, &mut perform, &pulse, never);
    assert_eq!(patiently(end).await, Ok(DriveEnd::InputsClosed));
    // The last inputs are included: they were flushed in their own iteration.
    assert_eq!(seen, (0..2_000).collect::<Vec<_>>());
    assert!(batches < 100, "inputs are taken in batches, not one by one: {batches}");
}

#[tokio::test]
async fn deadlines_are_kept_and_an_idle_loop_still_runs() {
    let (inputs, mut received) = mpsc::channel(8);
    inputs.send(Input::AlarmIn(Duration::from_millis(30))).await.unwrap();
    let pulse = Pulse::new();
    let began = BootClock.now();
    let mut machine = Batching::default();
    let mut rang = None;
    let mut perform = |now: Instant, output| match output {
        Output::Rang(due) => {
            assert!(now >= due);
            rang = Some(due);
            Err("rang")
        }
        Output::Batch(_) => Ok(()),
    };
    let never = pending();
    let end = drive(&mut machine, &BootClock, &mut received, &mut perform, &pulse, never);
    assert_eq!(patiently(end).await, Err("rang"));
    assert!(rang.unwrap() >= began + Duration::from_millis(30));

    // The pulse advances without deadlines and inputs.
    let before = pulse.last_turned();
    let watched = pulse.clone();
    let later = async move {
        while watched.last_turned() <= before {
            sleep_until(&BootClock, BootClock.now() + IDLE_MAX / 10).await;
        }
    };
    let mut silent = |_, _| Ok::<(), ()>(());
    let end = drive(&mut machine, &BootClock, &mut received, &mut silent, &pulse, later);
    assert_eq!(patiently(end).await, Ok(DriveEnd::Shutdown));
}

struct Viewed {
    turns: Arc<AtomicU64>,
    stop: Option<oneshot::Sender<()>>,
}

impl Perform<Batching> for Viewed {
    type Error = &'static str;

    fn perform(&mut self, _: Instant, _: Output) -> Result<(), Self::Error> {
        Ok(())
    }

    fn turned(&mut self, now: Instant, machine: &Batching) -> Result<(), Self::Error> {
        assert!(machine.batch.is_empty() && machine.now == now, "called after the outputs");
        self.turns.fetch_add(1, Ordering::Relaxed);
        if let Some(stop) = self.stop.take() {
            stop.send(()).unwrap();
        }
        Ok(())
    }
}

#[tokio::test]
async fn shutdown_ends_the_loop_even_with_constant_inputs() {
    let (inputs, mut received) = mpsc::channel(8);
    let flood = tokio::spawn(async move { while inputs.send(Input::Add(1)).await.is_ok() {} });
    let (stop, stopped) = oneshot::channel();
    let turns = Arc::new(AtomicU64::new(0));
    let mut perform = Viewed { turns: Arc::clone(&turns), stop: Some(stop) };
    let mut machine = Batching::default();
    let pulse = Pulse::new();
    let signal = async { stopped.await.unwrap() };
    let end = drive(&mut machine, &BootClock, &mut received, &mut perform, &pulse, signal);
    assert_eq!(patiently(end).await, Ok(DriveEnd::Shutdown));
    assert!(turns.load(Ordering::Relaxed) >= 1);
    drop(received);
    patiently(flood).await.unwrap();
}

#[test]
fn the_boot_clock_advances() {
    let first = BootClock.now();
    assert!(first > Instant::ZERO);
    while BootClock.now() == first {}
    assert!(BootClock.now() > first);
}

/// The error of a task, such as the storage thread, says more than the failed attempt to use it.
#[tokio::test]
async fn the_error_of_a_task_counts_before_that_of_an_output() {
    let end_with = async |of_task: Option<&'static str>, of_output| {
        let (inputs, mut received) = mpsc::channel(8);
        let (failed, mut failure) = mpsc::channel(1);
        inputs.send(Input::Add(1)).await.unwrap();
        let mut perform = |_, _: Output| {
            if let Some(why) = of_task {
                failed.try_send(why).unwrap();
            }
            of_output
        };
        let mut machine = Batching::default();
        let pulse = Pulse::new();
        let never = pending();
        patiently(run(&mut machine, &mut received, &mut perform, &pulse, never, &mut failure)).await
    };
    assert_eq!(end_with(Some("disk full"), Err("no thread")).await, Err("disk full"));
    assert_eq!(end_with(Some("disk full"), Ok(())).await, Err("disk full"));
    assert_eq!(end_with(None, Err("no thread")).await, Err("no thread"));
}

/// Records what the loop tells its driver.
#[derive(Default)]
struct Calls(Vec<&'static str>);

impl Perform<Batching> for Calls {
    type Error = ();

    fn perform(&mut self, _: Instant, _: Output) -> Result<(), ()> {
        self.0.push("perform");
        Ok(())
    }

    fn stepping(&mut self) {
        self.0.push("stepping");
    }

    fn stepped(&mut self, machine: &Batching) {
        assert!(machine.batch.is_empty(), "the last wake-up is part of the step");
        self.0.push("stepped");
    }
}

/// A node withdraws its view for readers before a step, and publishes the next one before it wakes them.
#[tokio::test]
async fn the_driver_hears_of_both_ends_of_a_step_before_its_outputs() {
    let (inputs, mut received) = mpsc::channel(1);
    inputs.send(Input::Add(1)).await.unwrap();
    drop(inputs);
    let mut machine = Batching::default();
    let mut calls = Calls::default();
    let pulse = Pulse::new();
    let end = drive(&mut machine, &BootClock, &mut received, &mut calls, &pulse, pending());
    assert_eq!(patiently(end).await, Ok(DriveEnd::InputsClosed));
    assert_eq!(calls.0, ["stepping", "stepped", "perform"]);
}
