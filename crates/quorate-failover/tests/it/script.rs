//! [`Script`]: drives one agent by hand.

use std::time::Duration;

use quorate_core::{FencingToken, Instant, Machine as _, NodeId, Outbox};
use quorate_failover::{
    Agent, AgentConfig, FailoverPolicy, FailoverRole, Holder, Input, Lock, Output, Record, View,
};

pub(crate) fn node(name: &str) -> NodeId {
    NodeId::new(name).unwrap()
}

pub(crate) fn config(role: FailoverRole) -> AgentConfig {
    let policy = FailoverPolicy::default();
    AgentConfig { node: node("a"), life: "1".to_owned(), role, priority: 100, policy }
}

/// An agent, and a service that answers at once.
pub(crate) struct Script {
    pub(crate) agent: Agent,
    pub(crate) now: Instant,
    pub(crate) view: View,
    pub(crate) refuses_writes: bool,
    /// The outputs that are no calls, as text.
    told: Vec<String>,
}

impl Script {
    pub(crate) fn new(role: FailoverRole, view: View) -> Self {
        Self::with_config(config(role), view)
    }

    pub(crate) fn with_config(config: AgentConfig, view: View) -> Self {
        let agent = Agent::new(config, Instant::ZERO);
        let mut script =
            Self { agent, now: Instant::ZERO, view, refuses_writes: false, told: Vec::new() };
        script.tell(Input::Wanted(true));
        script
    }

    pub(crate) fn tell(&mut self, input: Input) {
        let mut inputs = vec![input];
        while let Some(input) = inputs.pop() {
            let mut out = Outbox::new();
            self.agent.handle(self.now, input, &mut out);
            inputs.extend(out.drain().filter_map(|output| self.answer(output)));
        }
    }

    /// Passes `input`, and returns the outputs without answering them.
    pub(crate) fn outputs(&mut self, input: Input) -> Vec<Output> {
        let mut out = Outbox::new();
        self.agent.handle(self.now, input, &mut out);
        out.drain().collect()
    }

    /// Wakes the agent at its next deadline, and returns the outputs without answering them.
    pub(crate) fn wake(&mut self) -> Vec<Output> {
        self.now = self.agent.deadline().expect("the agent waits for something");
        let mut out = Outbox::new();
        self.agent.wake(self.now, &mut out);
        out.drain().collect()
    }

    pub(crate) fn seen(&self) -> Input {
        Input::Seen(Some(Box::new(self.view.clone())))
    }

    fn answer(&mut self, output: Output) -> Option<Input> {
        match output {
            Output::TryLock { lock, owner, sent } => {
                let ticket = FencingToken(self.view.version + 10);
                if lock == Lock::Primary {
                    self.view.holder = Some(Holder { owner, ticket });
                } else {
                    self.view.ready.insert(node("a"));
                }
                Some(Input::Locked { lock, sent, reply: Some(Some(ticket)) })
            }
            Output::Extend { lock, ticket, sent } => {
                Some(Input::Extended { lock, ticket, sent, reply: Some(true) })
            }
            Output::Release { lock: Lock::Primary, .. } => {
                self.view.holder = None;
                self.told.push("release".to_owned());
                None
            }
            Output::Release { lock: Lock::Ready, .. } => {
                self.view.ready.remove(&node("a"));
                None
            }
            Output::Write { record, .. } if self.refuses_writes => {
                Some(Input::Written { epoch: record.epoch(), reply: None })
            }
            Output::Write { version, record } => {
                let is_written = version == self.view.version;
                let epoch = record.epoch();
                if is_written {
                    self.view.record = *record;
                    self.view.version = version + 1;
                }
                Some(Input::Written { epoch, reply: Some(is_written) })
            }
            // The test passes each view by itself.
            Output::Look { .. } | Output::Extended { .. } => None,
            Output::Begin { .. } => self.tell_program("begin"),
            Output::End => self.tell_program("end"),
            Output::Lost => self.tell_program("lost"),
        }
    }

    fn tell_program(&mut self, text: &str) -> Option<Input> {
        self.told.push(text.to_owned());
        None
    }

    /// Passes the current view every 100 ms, for `time`.
    pub(crate) fn run(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            self.now += Duration::from_millis(100);
            self.tell(self.seen());
        }
    }

    pub(crate) fn told(&mut self) -> String {
        std::mem::take(&mut self.told).join(" ")
    }
}

/// Changes the record as an operator does.
pub(crate) fn edit(script: &mut Script, change: impl FnOnce(&mut Record, u64)) {
    change(&mut script.view.record, script.view.version);
    script.view.version += 1;
}

pub(crate) const SHORT: Duration = Duration::from_millis(300);
pub(crate) const LEASE: Duration = Duration::from_millis(1_500);
