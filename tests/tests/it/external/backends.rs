//! The same code, written against `quorate::State`, on an embedded node, a remote cluster and PostgreSQL.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate::errors::{Failure, LockError};
use quorate::{Error, ErrorKind, Event, Node, State};
use quorate_tests::{PATIENCE, free_port, postgres, start_postgres};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::embedded::config;

const TTL: Duration = Duration::from_secs(600);
const TOKEN: &str = "a-token/with+base64==";

/// Uses the everyday calls, and then shuts down while a watch runs and a caller waits for a lock.
async fn serve(state: &State) -> anyhow::Result<()> {
    let state = state.within(PATIENCE);
    let seats = state.collection::<u32>("seat/");
    seats.create("stalls", &2).await?;
    let mut events = seats.watch();
    assert_eq!(
        events.next().await.transpose()?,
        Some(Event::Reset([("stalls".to_owned(), 2)].into()))
    );

    let lock = state.lock("booking", TTL).await?;
    lock.state().collection::<u32>("seat/").update("stalls", |left| *left -= 1).await?;
    assert_eq!(events.next().await.transpose()?, Some(Event::Set("stalls".to_owned(), 1)));
    assert_eq!(seats.mirror().get("stalls").await?, Some(1));

    increment_at_once(&state).await?;

    let busy = state.within(Duration::ZERO).lock("booking", TTL).await;
    let busy = busy.expect_err("it is held");
    assert_eq!(busy.kind(), ErrorKind::Contended);
    assert!(busy.to_string().starts_with("the lock is busy: held by"), "{busy}");

    let runner = state.runner().task("watch", async move {
        while events.next().await.is_some() {}
        anyhow::Ok(())
    });
    let standby = async {
        let refused = state.lock("booking", TTL).await.err();
        drop(lock);
        refused
    };
    let (refused, stopped) = tokio::join!(standby, runner.run_until(async {}));
    // If the machine stalls, a node may stop before it has confirmed that the caller has left the queue.
    assert!(
        matches!(
            refused.as_ref().and_then(Error::lock_error),
            Some(LockError::Failed(Failure::Stopping) | LockError::Unknown { .. })
        ),
        "{refused:?}"
    );
    Ok(stopped?)
}

/// More callers than fit into one round update the same key.
async fn increment_at_once(state: &State) -> anyhow::Result<()> {
    let increment = |_| {
        let visits = state.collection::<u32>("visits/");
        async move { visits.update_or_default("home", |count| *count += 1).await }
    };
    let callers: JoinSet<_> = (0..600).map(increment).collect();
    let counts: Result<BTreeSet<u32>, Error> = callers.join_all().await.into_iter().collect();
    assert!(counts?.into_iter().eq(1..=600));
    Ok(())
}

async fn serve_without_a_node(state: State) -> anyhow::Result<()> {
    serve(&state).await?;
    timeout(PATIENCE, state.stopping()).await?;
    Ok(())
}

/// Waits until the server has started.
pub(super) async fn connected(url: &str) -> anyhow::Result<State> {
    let connecting = async {
        loop {
            match quorate::connect(url).await {
                Err(error) if error.kind() == ErrorKind::Unavailable => {
                    sleep(Duration::from_millis(20)).await;
                }
                result => return result,
            }
        }
    };
    Ok(timeout(PATIENCE, connecting).await??)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_runs_on_an_embedded_node() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let node = Node::builder(config(&directory).build()?).start().await?;
    serve(&node.state()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_runs_on_a_remote_cluster() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let config = config(&directory).cluster_name("theatre").client_token(TOKEN).build()?;
    let node = Node::builder(config).start().await?;
    let state = connected(&format!("quorate://{TOKEN}@{}/theatre\n", node.address())).await?;
    assert!(!format!("{state:?}").contains(TOKEN));
    serve_without_a_node(state).await?;

    let wrong_token = format!("quorate://another-{TOKEN}@{}/theatre", node.address());
    let refused: Error = connected(&wrong_token).await.expect_err("it is refused").downcast()?;
    assert_eq!(refused.kind(), ErrorKind::Rejected);
    assert!(refused.to_string().contains("the cluster refuses this client"), "{refused}");
    assert!(!format!("{refused} {refused:?}").contains(TOKEN), "{refused:?}");
    node.shutdown().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_runs_on_postgres() -> anyhow::Result<()> {
    let Some(mut server) = postgres() else { return Ok(()) };
    start_postgres(&mut server);
    let url = format!("postgresql://postgres@127.0.0.1:{}/postgres", server.port);
    serve_without_a_node(connected(&url).await?).await
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_keep_their_rules_on_postgres() -> anyhow::Result<()> {
    let Some(mut server) = postgres() else { return Ok(()) };
    start_postgres(&mut server);
    let url = format!("postgresql://postgres@127.0.0.1:{}/postgres", server.port);
    crate::transactions::check(connected(&url).await?, connected(&url).await?).await
}

#[tokio::test(flavor = "multi_thread")]
async fn ttls_keep_their_rules_on_postgres() -> anyhow::Result<()> {
    let Some(mut server) = postgres() else { return Ok(()) };
    start_postgres(&mut server);
    let url = format!("postgresql://postgres@127.0.0.1:{}/postgres", server.port);
    crate::ttl::calls::check(connected(&url).await?, 2_048).await
}

#[tokio::test(flavor = "multi_thread")]
async fn collections_keep_their_rules_on_postgres() -> anyhow::Result<()> {
    let Some(mut server) = postgres() else { return Ok(()) };
    start_postgres(&mut server);
    let url = format!("postgresql://postgres@127.0.0.1:{}/postgres", server.port);
    crate::collections::check(connected(&url).await?).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_connect_names_its_cause_and_no_secret() {
    let nobody = format!("127.0.0.1:{}", free_port());
    for (url, kind, cause) in [
        (format!("quorate://secret@{nobody}"), ErrorKind::Unavailable, "no node can be reached"),
        (format!("postgresql://me:secret@{nobody}/db"), ErrorKind::Unavailable, "PostgreSQL"),
        (
            format!("redis://me:secret@{nobody}"),
            ErrorKind::Rejected,
            "`quorate://` or `postgresql://`",
        ),
        (format!("quorate://secret@{nobody}?tls_ca=missing.pem"), ErrorKind::Rejected, "`tls_ca`"),
        ("quorate://secret".to_owned(), ErrorKind::Rejected, "`host:port`"),
    ] {
        let error = quorate::connect(&url).await.expect_err("nothing listens");
        let text = format!("{error} {error:?}");
        assert_eq!(error.kind(), kind, "{text}");
        assert!(text.contains(cause), "{text}");
        assert!(!text.contains("secret") && !text.contains("lock service"), "{text}");
    }
}
