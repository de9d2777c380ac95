//! `quoratectl restore --into` and `backup --from`: moves between a cluster and PostgreSQL.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate::State;
use quorate_postgres::{Claim as _, FenceError, SETUP};
use quorate_tests::{Cluster, ClusterOptions, PATIENCE, Server, binary, postgres, start_postgres};
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio::time::{sleep, timeout};
use tokio_postgres::{Client, NoTls};

use super::backends::connected;
use crate::cli::exports::{count, fill, lines};
use crate::cli::random_keys::{client_of, ensure_has, for_random_keys, write};
use crate::common::{ctl, prepared, ready_cluster, single_node, three_nodes};

const HOUR: Duration = Duration::from_secs(3_600);

/// A new database, and a directory for backups.
struct Scene {
    url: String,
    sql: Client,
    directory: TempDir,
}

impl Scene {
    async fn new(server: &Server) -> Result<Self> {
        let url = |name: &str| format!("postgresql://postgres@127.0.0.1:{}/{name}", server.port);
        connected(&url("postgres")).await?;
        let name = format!("db{}", quorate_core::entropy());
        sql(&url("postgres")).await?.batch_execute(&format!("CREATE DATABASE {name}")).await?;
        let url = url(&name);
        Ok(Self { sql: sql(&url).await?, url, directory: tempfile::tempdir()? })
    }

    fn path(&self, name: &str) -> String {
        self.directory.path().join(name).display().to_string()
    }

    async fn state(&self) -> Result<State> {
        Ok(connected(&self.url).await?.within(PATIENCE).with_retries())
    }

    fn back_up(&self, cluster: &Cluster) -> String {
        let file = self.path(&format!("{}.backup", quorate_core::entropy()));
        succeeds(&["backup", &file, "--api", cluster.api_address(0)]);
        file
    }

    fn restore(&self, file: &str) -> (i32, String) {
        ctl(&["restore", file, "--into", &self.url])
    }

    /// A cluster of one node with the state of the database.
    fn move_back(&self) -> Cluster {
        let file = self.path("database.backup");
        succeeds(&["backup", &file, "--from", &self.url]);
        let mut cluster = prepared(ClusterOptions::of(1));
        let data = cluster.data_dir(0).display().to_string();
        succeeds(&["restore", &file, "--node-id", cluster.id(0), "--data-dir", &data]);
        cluster.start_node(0).expect("the process starts");
        cluster.ready();
        cluster
    }

    async fn number(&self, query: &str) -> Result<i64> {
        Ok(self.sql.query_one(query, &[]).await?.get(0))
    }

    /// Kills a command while it waits for a lock on `table`.
    async fn kill_at(&self, table: &str, arguments: &[&str]) -> Result<()> {
        let blocker = sql(&self.url).await?;
        blocker.batch_execute(&format!("BEGIN; LOCK TABLE {table}")).await?;
        let mut command = Command::new(binary().with_file_name("quoratectl"));
        let mut child = command.args(arguments).stdout(Stdio::null()).spawn()?;
        let is_blocked = async {
            while self.number("SELECT count(*) FROM pg_locks WHERE NOT granted").await? == 0 {
                sleep(Duration::from_millis(10)).await;
            }
            anyhow::Ok(())
        };
        let blocked = timeout(PATIENCE, is_blocked).await;
        child.kill()?;
        child.wait()?;
        blocked?
    }
}

async fn sql(url: &str) -> Result<Client> {
    let (client, connection) = tokio_postgres::connect(url, NoTls).await?;
    tokio::spawn(connection);
    Ok(client)
}

#[track_caller]
fn succeeds(arguments: &[&str]) {
    let (code, text) = ctl(arguments);
    assert_eq!(code, 0, "{arguments:?}: {text}");
}

fn started() -> Option<Server> {
    let mut server = postgres()?;
    start_postgres(&mut server);
    Some(server)
}

#[test]
fn random_keys_survive_a_move_to_postgres_and_back() {
    let Some(server) = started() else { return };
    let runtime = Runtime::new().expect("a runtime");
    for_random_keys(5, |keys| {
        runtime.block_on(async {
            let scene = Scene::new(&server).await?;
            let cluster = single_node();
            let _session = write(&client_of(&cluster).await?, keys).await?;
            let (code, text) = scene.restore(&scene.back_up(&cluster));
            ensure!(code == 0 && !text.contains("WARNING"), "{text}");
            let database = scene.state().await?;
            ensure_has(&database, keys).await?;
            let _session = write(&database, &[].into()).await?;
            let cluster = scene.move_back();
            ensure_has(&client_of(&cluster).await?, keys).await
        })
    });
}

/// The numbers that one store has issued.
#[derive(Debug, Default, Clone, Copy)]
struct Issued {
    revision: u64,
    token: u64,
}

/// Writes and claims a lock, and checks that the numbers have risen since `before`.
async fn work(state: &State, fenced: &Client, before: Issued) -> Result<(Issued, quorate::Lock)> {
    let revision = state.set("written", "").await?.mod_revision.unwrap_or_default().0;
    let lock = state.lock("payout", HOUR).await?;
    lock.claim(fenced).await?;
    let issued = Issued { revision, token: lock.token().0 };
    ensure!(
        issued.revision > before.revision && issued.token > before.token,
        "{before:?}, {issued:?}"
    );
    Ok((issued, lock))
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_fences_and_rising_numbers_survive_a_move_in_both_directions() -> Result<()> {
    let Some(server) = started() else { return Ok(()) };
    let scene = Scene::new(&server).await?;
    // The service fences its transactions in a database of its own.
    let own = Scene::new(&server).await?;
    own.sql.batch_execute(SETUP).await?;
    let (cluster, _) = three_nodes(&[]);
    let state = client_of(&cluster).await?;
    let (ran, mut runs) = tokio::sync::mpsc::channel(1);
    let job = state.job("report").every(HOUR);
    let runner = state.runner().job(job, async move |_| anyhow::Ok(ran.send(()).await?));
    runner.run_until(async { runs.recv().await.unwrap_or_default() }).await?;
    let state = client_of(&cluster).await?;
    state.jobs().pause("report").await?;
    let job = state.jobs().get("report").await?;
    ensure!(job.last.is_some());
    let (issued, first_lock) = work(&state, &own.sql, Issued::default()).await?;
    let backup = scene.back_up(&cluster);
    let issued = Issued {
        revision: state.set("after the backup", "").await?.mod_revision.unwrap_or_default().0,
        ..issued
    };

    // An earlier trial has left a fence with its own store, and with a token far ahead.
    scene.sql.batch_execute(SETUP).await?;
    let stale =
        "INSERT INTO quorate_fences VALUES ('payout', 4000000000000000, 'store of a trial')";
    scene.sql.batch_execute(stale).await?;
    let (code, text) = scene.restore(&backup);
    assert!(code == 0 && text.contains("If your service was running"), "{text}");
    let database = scene.state().await?;
    let (issued, second_lock) = work(&database, &own.sql, issued).await?;
    second_lock.claim(&scene.sql).await?;
    assert!(matches!(first_lock.claim(&own.sql).await, Err(FenceError::Lost)));

    let cluster = scene.move_back();
    let state = client_of(&cluster).await?;
    let (_, third_lock) = work(&state, &own.sql, issued).await?;
    third_lock.claim(&scene.sql).await?;
    for moved in [database.jobs().list().await?, state.jobs().list().await?] {
        assert_eq!(
            Vec::from_iter(moved.iter().map(|it| (&it.name, it.state, &it.last))),
            [(&job.name, job.state, &job.last)]
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_in_use_and_a_backup_that_does_not_fit_are_refused() -> Result<()> {
    let Some(server) = started() else { return Ok(()) };
    let scene = Scene::new(&server).await?;
    let is_refused = |(code, text): (i32, String), cause: &str| {
        assert!(code == 3 && text.contains(cause), "{code}: {text}");
    };
    is_refused(ctl(&["backup", &scene.path("empty"), "--from", &scene.url]), "no tables");
    let cluster = single_node();
    fill(&cluster, &lines("row/", 3));
    let backup = scene.back_up(&cluster);
    fill(&cluster, &lines(&"k".repeat(2_043), 2));
    is_refused(scene.restore(&scene.back_up(&cluster)), "2 longer ones");
    let file = Some("[replication]\nmode = 'multi_master'".to_owned());
    let (masters, _) = ready_cluster(ClusterOptions { file, ..ClusterOptions::of(1) });
    let add = serde_json::json!({"add": 1});
    assert_eq!(
        masters.client(0).call_with_retry("POST", "/v1/merged/counter/c", Some(&add)).0,
        200
    );
    is_refused(scene.restore(&scene.back_up(&masters)), "multi-master");
    assert_eq!(
        scene.number("SELECT count(*) FROM pg_tables WHERE tablename LIKE 'quorate%'").await?,
        0
    );

    scene.sql.batch_execute(SETUP).await?;
    for (row, cause) in [
        ("quorate_keys VALUES ('k', '', 1, 1, 1)", "has keys"),
        ("quorate_records VALUES ('r', '', 1)", "has records"),
        ("quorate_locks VALUES ('l', 'me', 3600000, 1, 0, now())", "has held locks"),
    ] {
        scene.sql.batch_execute(&format!("INSERT INTO {row}")).await?;
        let (code, text) = scene.restore(&backup);
        is_refused((code, text.clone()), cause);
        scene.sql.batch_execute(text.split('`').nth(1).expect("it names a statement")).await?;
    }

    let spoil = "CREATE FUNCTION spoil() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.value := NEW.key; RETURN NEW; END $$;
        CREATE TRIGGER spoil BEFORE INSERT ON quorate_keys FOR EACH ROW EXECUTE FUNCTION spoil()";
    scene.sql.batch_execute(spoil).await?;
    let (code, text) = scene.restore(&backup);
    assert!(code == 1 && text.contains("differ from the backup"), "{text}");
    scene.sql.batch_execute("DROP TRIGGER spoil ON quorate_keys").await?;
    assert_eq!(scene.restore(&backup).0, 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_move_leaves_nothing_and_can_be_repeated() -> Result<()> {
    let Some(server) = started() else { return Ok(()) };
    let scene = Scene::new(&server).await?;
    scene.sql.batch_execute(SETUP).await?;
    let cluster = single_node();
    fill(&cluster, &lines("row/", 2_000));
    let backup = scene.back_up(&cluster);
    // It needs this table after it has written the keys.
    scene.kill_at("quorate_fences", &["restore", &backup, "--into", &scene.url]).await?;
    assert_eq!(scene.number("SELECT count(*) FROM quorate_keys").await?, 0);
    assert_eq!(scene.restore(&backup).0, 0);

    let file = scene.path("database.backup");
    scene.kill_at("quorate_keys", &["backup", &file, "--from", &scene.url]).await?;
    assert!(!fs::exists(&file)?);
    assert_eq!(count(&scene.move_back(), 0), 2_000);
    Ok(())
}
