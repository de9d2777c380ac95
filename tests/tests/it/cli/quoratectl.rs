//! `quoratectl` beside a running cluster.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::process::{Command, Output};
use std::time::Duration;

use quorate_tests::{Cluster, ClusterOptions, PATIENCE, binary, wait_until};
use serde_json::{Value, json};

use crate::common::{ctl, exit_of, prepared, ready_cluster, sigterm, single_node, three_nodes};

struct Operator {
    api: String,
}

impl Operator {
    fn run(&self, arguments: &[&str]) -> Output {
        let mut quoratectl = Command::new(binary().with_file_name("quoratectl"));
        let quoratectl = quoratectl.args(["--api", &self.api]).args(arguments);
        quoratectl.output().expect("quoratectl is built")
    }

    /// The output and the exit code.
    fn ask(&self, arguments: &[&str]) -> (String, Option<i32>) {
        let output = self.run(arguments);
        let text = [output.stdout, output.stderr].concat();
        (String::from_utf8(text).expect("text"), output.status.code())
    }
}

#[test]
fn an_operator_sees_a_dead_node_and_what_to_do() {
    let (mut cluster, leader) = three_nodes(&[]);
    let operator = Operator { api: cluster.api_address(leader).to_owned() };
    let well =
        wait_until(PATIENCE, || Some(operator.ask(&["status"])).filter(|it| it.1 == Some(0)));
    let (text, _) = well.unwrap_or_else(|| panic!("{:?}", operator.ask(&["status"])));
    let leads = format!("  {} is the leader. 3 of 3 voters are reachable", cluster.id(leader));
    assert!(text.starts_with("OK: All is well\n") && text.contains(&leads), "{text}");
    assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
    let version = env!("CARGO_PKG_VERSION");
    let release = format!("runs quorate {version}, which reads data formats 2 to 5.\n");
    assert!(text.ends_with(&format!("{} {release}", cluster.id(leader))), "{text}");
    let (_, status) = cluster.client(leader).call("GET", "/v1/status", None).expect("a response");
    let release = serde_json::json!({"version": version, "data_formats": [2, 3, 4, 5]});
    assert_eq!(status["release"], release);

    // A new cluster has locks once all of its members have shown that they can read them.
    assert_eq!(operator.ask(&["lock", "x", "--", "true"]), (String::new(), Some(0)));
    let other = (leader + 1) % 3;
    let dead = cluster.id(other).to_owned();
    let (text, code) = operator.ask(&["can-stop", &dead]);
    assert!(text.starts_with(&format!("{dead} can stop\n")) && code == Some(0), "{text}");
    cluster.kill(other);
    let advice = format!("Start {dead} again");
    let told = wait_until(PATIENCE, || {
        Some(operator.ask(&["status"]))
            .filter(|(text, code)| text.contains(&advice) && *code == Some(1))
    });
    assert!(told.is_some(), "{:?}", operator.ask(&["status"]));
    let is_logged = |line: &str| line.contains(" WARN ") && line.contains(&advice);
    let logged = wait_until(PATIENCE, || cluster.log(leader).lines().any(is_logged).then_some(()));
    assert!(logged.is_some(), "{}", cluster.log(leader));
    let (text, code) = operator.ask(&["can-stop", cluster.id((leader + 2) % 3)]);
    assert_eq!(code, Some(1), "{text}");

    let api = [other, leader].map(|node| cluster.api_address(node)).join(", ");
    let both = Operator { api };
    assert_eq!(both.ask(&["kv", "put", "a", "b"]), (String::new(), Some(0)));
    assert_eq!(both.ask(&["lock", "x", "--", "true"]), (String::new(), Some(0)));

    let (text, code) = operator.ask(&["remove", &dead]);
    assert!(text.starts_with(&format!("{dead} is removed.")) && code == Some(0), "{text}");
    let members = operator.ask(&["members"]).0;
    let lists = |id: &str| members.contains(&format!("{id} "));
    assert!(lists(cluster.id(leader)) && !lists(&dead), "{members}");
    let (text, code) = operator.ask(&["remove", "nobody"]);
    assert!(text.contains("nobody") && code == Some(1), "{text}");

    // The removed node waits, and both sides say what to do.
    cluster.start_node(other).expect("it restarts");
    let returned = Operator { api: cluster.api_address(other).to_owned() };
    let add = format!("add {dead}`");
    for operator in [&operator, &returned] {
        let said = || operator.ask(&["status"]).0.split_whitespace().collect::<Vec<_>>().join(" ");
        let told = wait_until(PATIENCE, || said().contains(&add).then_some(()));
        assert!(told.is_some(), "{:?}", operator.ask(&["status"]));
    }
    assert_eq!(operator.ask(&["add", &dead]).1, Some(0));
    let is_well = || (operator.ask(&["status"]).1 == Some(0)).then_some(());
    assert!(wait_until(PATIENCE, is_well).is_some(), "{:?}", operator.ask(&["status"]));

    let nobody = Operator { api: "127.0.0.1:1".to_owned() };
    let (text, code) = nobody.ask(&["status"]);
    assert!(code == Some(1) && text.contains("--api"), "{text}");
}

/// A fault of a cluster. The numbers are places after the leader: 0 is the leader itself.
#[derive(Debug, Clone, Copy)]
enum Fault {
    Killed(usize),
    Stopped(usize),
    Hang(&'static [usize]),
    /// No packet passes between these groups. A node of no group reaches all.
    Apart(&'static [&'static [usize]]),
}

impl Fault {
    const fn answers(self, node: usize) -> bool {
        match self {
            Self::Killed(gone) | Self::Stopped(gone) => node != gone,
            Self::Hang([one]) => node != *one,
            Self::Hang([one, other]) => node != *one && node != *other,
            Self::Hang(_) | Self::Apart(_) => true,
        }
    }

    /// Whether packets pass between two nodes.
    fn connects(self, a: usize, b: usize) -> bool {
        let Self::Apart(groups) = self else { return self.answers(a) && self.answers(b) };
        let group = |node| groups.iter().position(|group| group.contains(&node));
        group(a).is_none() || group(b).is_none() || group(a) == group(b)
    }
}

#[test]
fn status_tells_the_truth_when_a_node_is_gone() {
    check_status_in(&[Fault::Killed(1), Fault::Killed(0), Fault::Stopped(1), Fault::Stopped(0)]);
}

#[test]
fn status_tells_the_truth_when_nodes_hang() {
    check_status_in(&[Fault::Hang(&[1]), Fault::Hang(&[0]), Fault::Hang(&[1, 2])]);
}

#[test]
fn status_tells_the_truth_when_nodes_are_isolated() {
    check_status_in(&[
        Fault::Apart(&[&[0], &[1, 2]]),
        Fault::Apart(&[&[1], &[0, 2]]),
        Fault::Apart(&[&[0], &[1], &[2]]),
    ]);
}

#[test]
fn status_tells_the_truth_when_one_link_is_down() {
    check_status_in(&[Fault::Apart(&[&[0], &[1]]), Fault::Apart(&[&[1], &[2]])]);
}

/// Checks `status` in each fault, at each node that answers.
///
/// It must say `DOWN` exactly while writes fail there. It must name each node that this one does not
/// reach, or at which writes fail, and those that do not reach each other. Its words, exit code and
/// JSON must agree.
fn check_status_in(faults: &[Fault]) {
    let options = ClusterOptions { network: Some(1), ..ClusterOptions::default() };
    let mut cluster = Cluster::start(options).expect("processes start");
    for &fault in faults {
        for node in 0..3 {
            wait_until(PATIENCE, || (judged(&cluster, node).0 == "OK").then_some(()))
                .unwrap_or_else(|| panic!("before {fault:?}: {}", judged(&cluster, node).1));
        }
        let leader = cluster.ready();
        let place = |node: &usize| (leader + node) % 3;
        inflict(&mut cluster, fault, place, true);
        for node in (0..3).filter(|node| fault.answers(*node)) {
            let missing = (0..3).filter(|other| *other != node && !fault.connects(node, *other));
            let missing: Vec<&str> = missing.map(|other| cluster.id(place(&other))).collect();
            let writes = |node: &usize| {
                let client = cluster.client(place(node)).within(Duration::from_secs(1));
                client.put("k", "v").ok().is_some()
            };
            let is_true = || {
                let takes_writes = writes(&node);
                let others = (0..3).filter(|other| fault.answers(*other) && takes_writes);
                let failing = others.filter(|other| !writes(other));
                let failing = failing.map(|other| cluster.id(place(&other)));
                // Of the nodes that this one reaches. After a failure of this node they could elect no leader.
                let one = (node + 1) % 3;
                let other = (node + 2) % 3;
                let is_apart = missing.is_empty() && !fault.connects(one, other);
                let apart = if is_apart { vec![one, other] } else { Vec::new() };
                let apart = apart.into_iter().map(|other| cluster.id(place(&other)));
                let named: Vec<&str> =
                    missing.iter().copied().chain(failing).chain(apart).collect();
                let (level, text) = judged(&cluster, place(&node));
                let expected = match (takes_writes, named.is_empty()) {
                    (true, true) => "OK",
                    (true, false) => "WARNING",
                    (false, _) => "DOWN",
                };
                (level == expected && named.iter().all(|id| text.contains(id))).then_some(())
            };
            wait_until(PATIENCE, is_true).unwrap_or_else(|| {
                panic!(
                    "{fault:?} at {node}, without {missing:?}: {}",
                    judged(&cluster, place(&node)).1
                )
            });
        }
        if matches!(fault, Fault::Apart([[1], [2]])) {
            let operator = Operator { api: cluster.api_address(leader).to_owned() };
            assert_eq!(operator.ask(&["can-stop", cluster.id(leader)]).1, Some(1));
        }
        inflict(&mut cluster, fault, place, false);
    }
}

/// Begins or ends a fault.
fn inflict(cluster: &mut Cluster, fault: Fault, place: impl Fn(&usize) -> usize, begins: bool) {
    match fault {
        Fault::Killed(node) if begins => cluster.kill(place(&node)),
        Fault::Stopped(node) if begins => {
            sigterm(cluster, place(&node));
            exit_of(cluster, place(&node));
        }
        Fault::Killed(node) | Fault::Stopped(node) => {
            cluster.start_node(place(&node)).expect("the node restarts");
        }
        Fault::Hang(nodes) => {
            for node in nodes {
                let daemon = cluster.daemon(place(node)).expect("it runs");
                daemon.signal(if begins { "STOP" } else { "CONT" }).expect("it is there");
            }
        }
        Fault::Apart(groups) if begins => {
            let ids = |group: &&[usize]| group.iter().map(|node| cluster.id(place(node))).collect();
            let groups: Vec<Vec<&str>> = groups.iter().map(ids).collect();
            let groups: Vec<&[&str]> = groups.iter().map(Vec::as_slice).collect();
            cluster.network().split(&groups);
        }
        Fault::Apart(_) => cluster.network().heal(),
    }
}

/// The first word of `status` and its text, which agree with the exit code and the JSON.
fn judged(cluster: &Cluster, node: usize) -> (String, String) {
    let operator = Operator { api: cluster.api_address(node).to_owned() };
    let agreed = wait_until(PATIENCE, || {
        let (text, code) = operator.ask(&["status"]);
        let json = operator.run(&["status", "-o", "json"]);
        let cluster: Value = serde_json::from_slice(&json.stdout).unwrap_or_default();
        let is_well = text.starts_with("OK: ");
        assert_eq!(code == Some(0), is_well, "{text}");
        // The state may have changed between the two calls.
        let agrees = json.status.success() == is_well && cluster["is_healthy"] == is_well;
        agrees.then_some(text)
    });
    let text = agreed.expect("the words and the JSON agree");
    (text.split(':').next().unwrap_or_default().to_owned(), text)
}

/// A node that takes each request, and closes the connection without an answer.
#[test]
fn a_lost_answer_to_a_change_has_an_exit_code_of_its_own() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let operator = Operator { api: listener.local_addr().expect("an address").to_string() };
    std::thread::spawn(move || {
        for connection in listener.incoming().take(2) {
            let mut request = [0; 4096];
            connection.and_then(|mut it| it.read(&mut request)).expect("a request");
        }
    });
    let (text, code) = operator.ask(&["kv", "put", "a", "b"]);
    assert!(code == Some(4) && text.contains("may have taken effect"), "{code:?}: {text}");
    let (text, code) = operator.ask(&["kv", "get", "a"]);
    assert_eq!(code, Some(1), "{text}");
}

/// Each row has the answer of a node or proxy, a variable, and what the user must read.
#[test]
fn an_error_names_its_cause() {
    let half = "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nquorate backup 1\n";
    let refused = "HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\n\r\n";
    for (answer, variable, value, wanted) in [
        (half, "QUORATE_TOKEN", "", "the response was cut short"),
        (refused, "QUORATE_TOKEN", "", "set QUORATE_TOKEN"),
        (refused, "QUORATE_TOKEN", "0123456789abcdef", "set QUORATE_TOKEN"),
        ("", "QUORATE_TOKEN", "Schlüssel", "a non-ASCII character"),
        // The proxy does not speak TLS, and no request reaches the node.
        (refused, "HTTP_PROXY", "https://", "through the proxy https://127.0.0.1"),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("an address").to_string();
        std::thread::spawn(move || {
            let (mut connection, _) = listener.accept()?;
            // The request fits into one packet.
            assert!(connection.read(&mut [0; 4096])? > 0);
            connection.write_all(answer.as_bytes())
        });
        let (api, value) = match variable {
            "HTTP_PROXY" => ("192.0.2.1:8080", format!("{value}{address}")),
            _ => (&*address, value.to_owned()),
        };
        let mut quoratectl = Command::new(binary().with_file_name("quoratectl"));
        quoratectl.args(["--api", api, "backup", "-"]).env_clear().env(variable, &value);
        let output = quoratectl.output().expect("quoratectl is built");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(said.contains(wanted) && !said.contains("panicked"), "{variable}={value}: {said}");
    }
}

#[test]
fn of_many_members_status_lists_those_with_problems() {
    let member = |n: usize| {
        let state = if n == 17 { "UNREACHABLE" } else { "ACTIVE" };
        json!({"node_id": format!("n{n}"), "state": state, "address": "10.0.0.1", "port": 7946})
    };
    let members: Vec<Value> = (1..=50).map(member).collect();
    let summary = json!({"level": "warning", "title": "n17 is not responding"});
    let meta = json!({"node": "n1"});
    let answers = [
        json!({"summary": summary, "is_healthy": true, "meta": meta}),
        json!({"members": members, "meta": meta}),
    ];
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let operator = Operator { api: listener.local_addr().expect("an address").to_string() };
    std::thread::spawn(move || {
        for (answer, connection) in answers.into_iter().zip(listener.incoming()) {
            let mut connection = connection.expect("a connection");
            let body = answer.to_string();
            let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len());
            // The request fits into one packet.
            assert!(connection.read(&mut [0; 4096]).is_ok_and(|bytes| bytes > 0));
            connection.write_all((head + &body).as_bytes()).expect("quoratectl reads");
        }
    });
    let (text, code) = operator.ask(&["status"]);
    assert!(text.starts_with("WARNING: n17 is not responding\n") && code == Some(1), "{text}");
    assert!(text.contains("\nn17 ") && text.contains("49 of 50 members are healthy"), "{text}");
    assert!(!text.contains("n18"), "{text}");
}

#[test]
fn one_node_shows_its_health_and_events_and_warns_of_a_pause() {
    let (cluster, _) = ready_cluster(ClusterOptions::of(1).with_flags(&["--enable", "failover"]));
    let operator = Operator { api: cluster.api_address(0).to_owned() };
    let asks = |arguments: &[&str], wanted: &str| {
        let found =
            wait_until(PATIENCE, || operator.ask(arguments).0.contains(wanted).then_some(()));
        assert!(found.is_some(), "{arguments:?} lacks {wanted}: {:?}", operator.ask(arguments));
    };
    asks(&["events"], "this node is the leader in term 1");
    asks(&["health"], "COMPONENT");
    asks(&["failover"], "n1 is primary");
    asks(&["events"], "n1 is primary");
    assert_eq!(operator.ask(&["pause"]).1, Some(0));
    asks(&["status"], "failover is paused");
    // Without the address the command could change another cluster.
    let text = operator.ask(&["status"]).0.split_whitespace().collect::<Vec<_>>().join(" ");
    let resume = format!("`quoratectl --api {} resume`", operator.api);
    assert!(text.contains(&resume), "{text}");
    asks(&["failover"], "failover is paused");
    assert_eq!(operator.ask(&["resume"]).1, Some(0));
    assert!(!operator.ask(&["status"]).0.contains("failover is paused"));
    for table in [&["status"][..], &["members"], &["health"], &["failover"], &["kv", "list"]] {
        let output = operator.run(&[table, &["-o", "json"]].concat()).stdout;
        assert!(serde_json::from_slice::<Value>(&output).is_ok(), "{table:?}: {output:?}");
    }
    asks(&["completions", "bash"], "switchover");
}

#[test]
fn failover_trigger_moves_the_primary() {
    let (cluster, leader) = three_nodes(&["--enable", "failover"]);
    let operator = Operator { api: cluster.api_address(leader).to_owned() };
    // Failover is paused below, so that no automatic failback undoes the move.
    let status = || cluster.client(leader).call("GET", "/v1/failover", None).map(|it| it.1);
    let next = || Some(status()?["secondary_nodes"][0].as_str()?.to_owned());
    cluster.until(|| status()?["primary_node"].as_str().map(drop));
    assert_eq!(operator.ask(&["pause"]).1, Some(0));
    let to = cluster.until(next);
    let (text, code) = operator.ask(&["failover", "trigger", "--to", &to]);
    assert_eq!(code, Some(0), "{text}");
    cluster.until(|| (status()?["primary_node"] == to.as_str()).then_some(()));
}

#[test]
fn a_new_cluster_says_that_a_witness_is_no_data_node() {
    let mut cluster = prepared(ClusterOptions::default());
    for node in [0, 1] {
        cluster.start_node(node).expect("it starts");
    }
    cluster.start_node_with(2, &["--witness".to_owned()]).expect("it starts");
    let operator = Operator { api: cluster.api_address(0).to_owned() };
    let words = || operator.ask(&["status"]).0.split_whitespace().collect::<Vec<_>>().join(" ");
    let text = "2 of 3 are found, and a witness, which does not count: start another data node";
    let told = wait_until(PATIENCE, || words().contains(text).then_some(()));
    assert!(told.is_some(), "{}\n{}", words(), cluster.logs());
}

#[test]
fn keys_are_read_and_written_and_a_locked_command_runs_once() {
    let cluster = single_node();
    let operator = Operator { api: cluster.api_address(0).to_owned() };
    assert_eq!(operator.ask(&["kv", "put", "a/b c", "ü"]), (String::new(), Some(0)));
    assert_eq!(operator.ask(&["kv", "get", "a/b c"]), ("ü\n".to_owned(), Some(0)));
    assert_eq!(operator.ask(&["kv", "list", "a/"]), ("a/b c\tü\n".to_owned(), Some(0)));
    assert_eq!(operator.ask(&["kv", "put", "a/b c"]).1, Some(64));
    let program = binary().with_file_name("quoratectl");
    let api = &operator.api;
    let piped = format!("seq 50000 | {} --api {api} kv put 'a/b c' --stdin", program.display());
    assert!(Command::new("sh").args(["-c", &piped]).status().expect("sh runs").success());
    assert!(operator.ask(&["kv", "get", "a/b c"]).0.ends_with("\n49999\n50000\n\n"));
    assert_eq!(operator.ask(&["kv", "delete", "a/b c"]).1, Some(0));
    assert_eq!(operator.ask(&["kv", "get", "a/b c"]).1, Some(1));

    // The inner command finds the lock taken. The exit code of a command is passed on.
    let inner = format!("{} lock --api {api} x -- true; test $? = 1 && exit 7", program.display());
    let (text, code) = operator.ask(&["lock", "x", "--", "sh", "-c", &inner]);
    assert_eq!(code, Some(7), "{text}");
    let token = operator.ask(&["lock", "x", "--", "sh", "-c", "echo $QUORATE_LOCK_TOKEN"]);
    assert!(token.1 == Some(0) && token.0.trim().parse::<u64>().is_ok(), "{token:?}");
}

/// Secrets made by `echo`, service files with unset variables, and a proxy for the whole machine.
#[test]
fn quoratectl_takes_its_variables_as_platforms_provide_them() {
    let cluster = single_node();
    let proxy = TcpListener::bind("127.0.0.1:0").expect("a free port");
    proxy.set_nonblocking(true).expect("a listener");
    let proxy_url = format!("http://{}", proxy.local_addr().expect("an address"));
    let api = cluster.api_address(0);
    let line = format!("{api}\n");
    let quoted = format!("'{api}'");
    let marked = format!("\u{feff}{api}\r\n");
    let ask = |variable: &str, text: &str| {
        let mut quoratectl = Command::new(binary().with_file_name("quoratectl"));
        quoratectl.args(["members"]).env("QUORATE_API", api).env(variable, text);
        let output = quoratectl.output().expect("quoratectl is built");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        (output.status.code(), text)
    };
    for (variable, text) in [
        ("QUORATE_API", &*line),
        ("QUORATE_API", &quoted),
        ("QUORATE_API", &marked),
        ("QUORATE_TOKEN", ""),
        ("QUORATE_TOKEN", "0123456789abcdef\n"),
        ("QUORATE_TOKEN", "\u{feff}0123456789abcdef\r\n"),
        ("QUORATE_TOKEN", "\"0123456789abcdef\""),
        ("QUORATE_CA", ""),
        ("HTTP_PROXY", &proxy_url),
        ("http_proxy", &proxy_url),
        ("ALL_PROXY", &proxy_url),
    ] {
        let (code, said) = ask(variable, text);
        assert!(code == Some(0) && said.contains("n1"), "{variable}={text:?}: {said}");
    }
    assert!(proxy.accept().is_err(), "a proxy sees no request to this machine");
    let (code, said) = ask("QUORATE_TOKEN", "0123456789abcdef\n0123456789abcdef");
    assert!(code == Some(64) && said.contains("QUORATE_TOKEN"), "{said}");
}

#[test]
fn keys_and_values_cannot_control_the_terminal() {
    let cluster = single_node();
    let operator = Operator { api: cluster.api_address(0).to_owned() };
    let key = "a\u{1b}[2J\nb";
    assert_eq!(operator.ask(&["kv", "put", key, "1\t\u{7}"]).1, Some(0));
    assert_eq!(operator.ask(&["kv", "list"]).0, "a\\u{1b}[2J\\nb\t1\\t\\u{7}\n");
    // A pipe gets the value as it is.
    assert_eq!(operator.ask(&["kv", "get", key]).0, "1\t\u{7}\n");
    let (error, _) = operator.ask(&["kv", "get", "b\u{1b}[2J"]);
    assert!(error.contains(r"there is no key `b\u{1b}[2J`"), "{error:?}");
}

#[test]
fn a_list_continues_after_a_page_that_ends_with_a_binary_key() {
    let cluster = single_node();
    // Each value fills a page. The first two keys are `k\x80` and `k\x81`, and the third is `kü`.
    let body = json!({ "value": "x".repeat(1 << 20) });
    for key in ["a4A", "a4E", "a8O8"] {
        let path = format!("/v1/kv/{key}?key_encoding=base64url");
        assert_eq!(cluster.client(0).call_with_retry("PUT", &path, Some(&body)).0, 200);
    }
    let operator = Operator { api: cluster.api_address(0).to_owned() };
    let (listed, code) = operator.ask(&["kv", "list", "k"]);
    let keys: Vec<_> = listed.lines().filter_map(|line| line.split('\t').next()).collect();
    assert_eq!(keys, ["base64url:a4A", "base64url:a4E", "kü"]);
    assert_eq!(code, Some(0));
}

#[test]
fn a_switchover_to_the_primary_says_that_nothing_moved() {
    let (cluster, _) = three_nodes(&["--enable", "failover"]);
    let primary = cluster.until(|| (0..3).find(|node| cluster.client(*node).probe("/primary")));
    let next = (primary + 1) % 3;
    let switch_over = || {
        let (code, said) =
            ctl(&["--api", cluster.api_address(next), "switchover", cluster.id(next)]);
        (code == 0).then_some(said)
    };
    cluster.until(switch_over);
    cluster.until(|| cluster.client(next).probe("/primary").then_some(()));
    let said = cluster.until(switch_over);
    assert!(said.contains("nothing moved") && !said.contains("can-stop"), "{said}");
    let said = cluster.until(|| {
        let (code, said) = ctl(&["--api", cluster.api_address(next), "failback"]);
        (code == 0).then_some(said)
    });
    assert!(said.contains("nothing moved"), "{said}");
}
