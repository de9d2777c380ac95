//! 2,000 tenants come and go on three instances, through kills and a rollout. No tenant may be served twice or stay idle, and
//! at the end, nothing of them may remain.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Write as _;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use quorate::State;
use quorate_tests::{
    Daemon, free_port, now, postgres, say, start_postgres, wait_for_postgres, wait_until,
};
use tempfile::TempDir;
use tokio::runtime::Runtime;

#[path = "support/harness.rs"]
mod harness;

#[path = "tenants/instance.rs"]
mod instance;

const INSTANCE: &str = "run-an-instance";

/// A job that its assignee didn't take in time returns to it after a minute.
const PATIENCE: Duration = Duration::from_secs(180);

fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    if arguments.get(1).is_some_and(|first| first == INSTANCE) {
        return instance::run(&arguments[2..]).expect("the instance runs");
    }
    harness::run_tests!(tenants_come_and_go_on_embedded_nodes, tenants_come_and_go_on_postgres);
}

fn tenants_come_and_go_on_embedded_nodes() {
    let directory = tempfile::tempdir().expect("a directory");
    let addresses = [(); 3].map(|()| format!("127.0.0.1:{}", free_port()));
    let seeds = addresses.join(",");
    let settings = [0, 1, 2].map(|index| {
        let name = format!("n{index}");
        let data = directory.path().join(&name).display().to_string();
        vec![name, addresses[index].clone(), seeds.clone(), data]
    });
    let mut service = Service::start(&format!("quorate://{seeds}/tenants"), settings);
    let report = |service: &Service| service.instances[0].log().lines().last().map(str::to_owned);
    let before = wait_until(PATIENCE, || report(&service).filter(|line| line.ends_with("[]")));
    assert!(before.is_some(), "{:?}", report(&service));
    service.come_and_go();
    wait_until(PATIENCE, || (report(&service) == before).then_some(()));
    assert_eq!(report(&service), before);
    say(&format!("before and after: {before:?}"));
}

fn tenants_come_and_go_on_postgres() {
    let Some(mut database) = postgres() else { return };
    start_postgres(&mut database);
    wait_for_postgres(&database);
    let url = format!("postgresql://postgres@127.0.0.1:{}/postgres", database.port);
    let mut service = Service::start(&url, [(); 3].map(|()| vec![url.clone()]));
    let before = count_rows(&url);
    service.come_and_go();
    wait_until(PATIENCE, || (count_rows(&url) == before).then_some(()));
    assert_eq!(count_rows(&url), before);
    say(&format!("before and after: {before} rows"));
}

/// The store's ID stays, and the rows of old locks are swept only after 5 minutes.
#[tokio::main(flavor = "current_thread")]
async fn count_rows(url: &str) -> i64 {
    let (client, connection) =
        tokio_postgres::connect(url, tokio_postgres::NoTls).await.expect("it connects");
    tokio::spawn(connection);
    let count = "SELECT (SELECT count(*) FROM quorate_keys)
        + (SELECT count(*) FROM quorate_records WHERE name NOT LIKE '%quorate/store')";
    client.query_one(count, &[]).await.expect("the tables exist").get(0)
}

struct Service {
    instances: Vec<Daemon>,
    settings: [Vec<String>; 3],
    tenants: BTreeSet<String>,
    operator: State,
    runtime: Runtime,
    folder: TempDir,
}

impl Service {
    fn start(url: &str, settings: [Vec<String>; 3]) -> Self {
        let folder = tempfile::tempdir().expect("a directory");
        File::create(folder.path().join("events")).expect("a file");
        let instances =
            (0..3).map(|index| start_instance(&folder, index, &settings[index])).collect();
        let runtime = Runtime::new().expect("a runtime");
        let operator = wait_until(PATIENCE, || runtime.block_on(quorate::connect(url)).ok());
        let operator = operator.expect("the backend responds");
        Self { instances, settings, tenants: BTreeSet::new(), operator, runtime, folder }
    }

    fn come_and_go(&mut self) {
        self.change(0..0, 0..2_000);
        self.expect_all_served("the start");

        self.kill(1);
        self.change(0..500, 2_000..2_500);
        self.expect_all_served("a kill");
        self.restart(1);

        for (index, first) in [(2, 500), (1, 600), (0, 700)] {
            self.instances[index].signal("TERM").expect("it runs");
            self.change(first..first + 100, first + 2_000..first + 2_100);
            let exit = self.instances[index].wait_exit(PATIENCE);
            assert!(exit.is_some_and(|it| it.success()), "{}", self.instances[index].log());
            self.restart(index);
            self.expect_all_served("a step of the rollout");
        }

        // The instance dies with the locks of its tenants, just as they are deleted.
        self.kill(2);
        self.restart(2);
        self.change(800..1_000, 0..0);
        self.expect_all_served("a crash and restart");
        self.change(1_000..2_800, 0..0);
        self.expect_all_served("the last delete");
    }

    fn change(&mut self, gone: Range<u32>, new: Range<u32>) {
        let name = |number: u32| format!("{:08x}-{number}", number.wrapping_mul(0x9e37_79b9));
        let changed = Vec::from_iter(gone.clone().chain(new.clone()).map(name));
        self.tenants = &self.tenants - &gone.map(name).collect();
        self.tenants.extend(new.map(name));
        for tenants in changed.chunks(50) {
            let store = || self.runtime.block_on(self.store(tenants)).ok();
            wait_until(PATIENCE, store).expect("the keys can be changed");
        }
    }

    /// Creates or deletes the keys of `tenants`, as `self.tenants` says.
    async fn store(&self, tenants: &[String]) -> Result<(), quorate::Error> {
        let mut transaction = self.operator.transaction();
        for tenant in tenants {
            let key = format!("tenant/{tenant}");
            let exists = self.tenants.contains(tenant);
            transaction =
                if exists { transaction.set(key, "true") } else { transaction.delete(key) };
        }
        transaction.commit().await.map(drop)
    }

    fn kill(&mut self, index: usize) {
        self.instances[index].kill();
        let mut events = File::options().append(true).open(self.events()).expect("the file exists");
        let line = format!("{} dies -\n", self.instances[index].pid());
        events.write_all(line.as_bytes()).expect("the file can be written");
    }

    fn restart(&mut self, index: usize) {
        self.instances[index] = start_instance(&self.folder, index, &self.settings[index]);
    }

    /// Waits until exactly the existing tenants are served and listed.
    fn expect_all_served(&self, after: &str) {
        let began = now();
        let mut differences = Default::default();
        let is_served = wait_until(PATIENCE, || {
            differences = (&self.served() ^ &self.tenants).len();
            (differences == 0).then_some(())
        });
        assert!(
            is_served.is_some(),
            "{differences} tenants are wrongly idle or served after {after}"
        );
        let served_after = now() - began;
        let is_listed = wait_until(PATIENCE, || {
            let jobs = self.runtime.block_on(self.operator.jobs().list()).ok()?;
            jobs.iter().map(|job| &job.name["tenant/".len()..]).eq(&self.tenants).then_some(())
        });
        assert!(is_listed.is_some(), "the jobs differ from the tenants after {after}");
        say(&format!(
            "after {after}: served in {served_after:.1?}, and listed in {:.1?}",
            now() - began
        ));
    }

    /// The tenants whose work runs now. Fails if any has ever run twice at once.
    fn served(&self) -> BTreeSet<String> {
        let events = fs::read_to_string(self.events()).expect("the file exists");
        let mut holders = BTreeMap::new();
        for line in events.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')) {
            match line.split(' ').collect::<Vec<_>>()[..] {
                [pid, "begins", tenant] => assert_eq!(holders.insert(tenant, pid), None, "{line}"),
                [_, "ends", tenant] => drop(holders.remove(tenant)),
                [pid, "dies", _] => holders.retain(|_, holder| *holder != pid),
                _ => panic!("an unknown event: {line}"),
            }
        }
        holders.into_keys().map(str::to_owned).collect()
    }

    fn events(&self) -> PathBuf {
        self.folder.path().join("events")
    }
}

fn start_instance(folder: &TempDir, index: usize, settings: &[String]) -> Daemon {
    let program = std::env::current_exe().expect("this program has a path");
    let events = folder.path().join("events").display().to_string();
    let arguments = [&[INSTANCE.to_owned(), events], settings].concat();
    Daemon::start(&program, &arguments, &folder.path().join(index.to_string()), None)
        .expect("it starts")
}
