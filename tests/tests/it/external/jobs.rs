//! The scenes of jobs over PostgreSQL and etcd.

use quorate::errors::Unanswered;
use quorate::parts::LockService as _;
use quorate_lock::Job;
use quorate_tests::{etcd, postgres, start_postgres};

use crate::jobs::play;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn over_postgres() {
    let Some(mut server) = postgres() else { return };
    start_postgres(&mut server);
    let url = format!("postgresql://postgres@127.0.0.1:{}/postgres", server.port);
    play(quorate_postgres::PostgresLocks::connect_lazy(&url, tokio_postgres::NoTls).unwrap()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn over_etcd() {
    let Some(server) = etcd() else { return };
    let store =
        quorate_etcd::EtcdLocks::connect([format!("http://127.0.0.1:{}", server.port)]).unwrap();
    play(store.clone()).await;

    let refusal = |result: Result<(), Unanswered>| match result {
        Err(Unanswered::Refused(why)) => why,
        other => panic!("{other:?}"),
    };
    let clash = Job::new(store.clone(), "an outage/runs").try_run(|_| async { Ok(()) }).await;
    assert!(refusal(clash).contains("holds a record"));
    for size in [2 << 20, 5 << 20] {
        let large = store.compare_and_swap("large", 0, vec![0; size]).await;
        assert!(refusal(large.map(drop)).contains("large"));
    }
}
