//! The limit on the size of all data.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{Instant, Machine as _, NodeId, Outbox};
use quorate_multi_master::{
    Actor, ConsistencyLevel, Input, MultiMaster, Output, RequestId, Store, Write, WriteError,
};

fn write(master: &mut MultiMaster, write: Write) -> Result<(), WriteError> {
    let level = ConsistencyLevel::Eventual;
    let input = Input::Write { id: RequestId(1), write, level, wall: 0, within: Duration::ZERO };
    let mut out = Outbox::new();
    master.handle(Instant::ZERO, input, &mut out);
    let Some(Output::Answer { outcome, .. }) = out.drain().last() else { panic!("no response") };
    outcome
}

#[test]
fn a_full_master_refuses_only_the_writes_that_add_data() {
    let me = NodeId::new("a").unwrap();
    let mut master = MultiMaster::new(me.clone(), Actor(1), Store::default(), Instant::ZERO);
    master.handle(Instant::ZERO, Input::Masters([me].into()), &mut Outbox::new());
    // All registers share this memory.
    let mebibyte = Bytes::from(vec![0; 1 << 20]);
    let set = |n: u32| Write::Set { name: n.to_string().into(), value: mebibyte.clone() };
    for n in 0..1_023 {
        write(&mut master, set(n)).unwrap();
    }
    assert_eq!(write(&mut master, set(1_023)), Err(WriteError::Full { max: 1 << 30 }));
    assert_eq!(master.store().register("1023"), None);
    write(&mut master, set(0)).unwrap();
    write(&mut master, Write::Delete { name: "0".into() }).unwrap();
    write(&mut master, set(1_023)).unwrap();
}
