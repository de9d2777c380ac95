//! The files in `examples/deploy/`, and nodes that start as the pods of a stateful set do.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::process::Command;

use quorate_health::internal::descendants;
use quorate_tests::{
    Client, ClusterOptions, Daemon, PATIENCE, binary, free_port, skip, wait_until,
};
use serde_json::Value;

use crate::common::prepared;

fn deploy(file: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/deploy").join(file);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The options of a node with these arguments and variables, as `--check-config` prints them.
fn options(arguments: &[String], variables: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let checked =
        Command::new(binary()).arg("--check-config").args(arguments).envs(variables).output();
    let checked = checked.expect("quorated is built");
    assert!(checked.status.success(), "{}", String::from_utf8_lossy(&checked.stderr));
    let text = String::from_utf8(checked.stdout).expect("text");
    let option = |line: &str| {
        let (name, rest) = line.split_once(' ')?;
        let value = match rest.trim().strip_prefix('"') {
            Some(text) => text.split('"').next()?,
            // The origin follows the value, which is a number or a list.
            None => rest.trim(),
        };
        Some((name.to_owned(), value.to_owned()))
    };
    text.lines().filter_map(option).collect()
}

fn texts(list: &Value) -> Vec<String> {
    let list = list.as_array().expect("a list");
    list.iter().map(|text| text.as_str().expect("a text").to_owned()).collect()
}

#[test]
fn the_image_has_both_programs_and_the_user_of_the_manifest() {
    let text = deploy("Containerfile");
    let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let steps: Vec<(&str, &str)> =
        lines.map(|line| line.split_once(' ').expect("a step")).collect();
    let known = ["FROM", "COPY", "RUN", "USER", "ENTRYPOINT"];
    assert!(steps.iter().all(|(name, _)| known.contains(name)), "{steps:?}");
    let rust = format!("rust:{} AS build", env!("CARGO_PKG_RUST_VERSION"));
    assert_eq!(steps[0], ("FROM", rust.as_str()), "the image builds with the Rust of Cargo.toml");
    let programs = "--from=build /out/bin/quorated /out/bin/quoratectl /usr/local/bin/";
    assert!(steps.contains(&("COPY", programs)), "{steps:?}");
    assert!(text.contains("--features stores"), "`store.url` must work in the image");
    assert!(text.contains("/etc/ssl/certs/ca-certificates.crt"), "TLS to a store needs the CAs");
    assert_eq!(steps.last(), Some(&("ENTRYPOINT", "[\"quorated\"]")));
    let user = steps.iter().find(|(name, _)| *name == "USER").expect("no root").1;
    assert!(deploy("kubernetes.yaml").contains(&format!("runAsUser: {user}, fsGroup: {user}")));
}

#[test]
fn the_nodes_of_the_compose_file_find_each_other() {
    let file: Value = serde_saphyr::from_str(&deploy("compose.yaml")).expect("it is YAML");
    let services = file["services"].as_object().expect("services");
    assert_eq!(services.len(), 3);
    let mut ports = BTreeSet::new();
    for (name, service) in services {
        assert!(service["stop_grace_period"] == "45s" && service["hostname"] == name.as_str());
        let variables = service["environment"].as_object().expect("variables").iter();
        let variables = variables
            .map(|(name, value)| (name.clone(), value.as_str().expect("a text").to_owned()));
        let options = options(&texts(&service["command"]), &variables.collect());
        assert_eq!(options["node.id"], *name);
        assert_eq!(options["cluster.advertise"], format!("{name}:7946"));
        for other in services.keys() {
            assert!(options["cluster.seeds"].contains(&format!("{other}:7946")), "{options:?}");
        }
        let port = options["api.advertise"].strip_prefix("localhost:").expect("this machine");
        assert!(options["api.port"].starts_with("8080 "), "{options:?}");
        assert_eq!(texts(&service["ports"]), [format!("127.0.0.1:{port}:8080")]);
        assert!(ports.insert(port.to_owned()), "two nodes have port {port}");
        assert_eq!(texts(&service["volumes"]), [format!("{name}:/data")]);
        assert!(
            file["volumes"].get(name).is_some() && options["node.data_dir"].starts_with("/data/")
        );
    }
}

/// The arguments and the variables of the pods in a manifest. Each secret is replaced by a valid value.
pub(crate) fn pods(manifest: &str) -> (Vec<String>, BTreeMap<String, String>) {
    let documents: Vec<Value> = serde_saphyr::from_multiple(&deploy(manifest)).expect("it is YAML");
    let [service, clients, set, _] = &documents[..] else { panic!("{documents:?}") };
    assert_eq!(service["spec"]["publishNotReadyAddresses"], true);
    assert_eq!(clients["spec"]["clusterIP"], Value::Null, "clients need one address");
    assert_eq!(set["spec"]["podManagementPolicy"], "Parallel");
    assert_eq!(set["spec"]["serviceName"], service["metadata"]["name"]);
    let pod = &set["spec"]["template"]["spec"];
    assert_eq!(pod["enableServiceLinks"], false);
    let container = &pod["containers"][0];
    let mut variables = BTreeMap::new();
    for variable in container["env"].as_array().expect("a list") {
        let name = variable["name"].as_str().expect("a name").to_owned();
        let value = match &variable["value"] {
            Value::String(value) => value.clone(),
            _ if variable["valueFrom"]["secretKeyRef"].is_object() => "0123456789abcdef".repeat(4),
            _ => continue,
        };
        variables.insert(name, value);
    }
    let has_tls = variables.contains_key("QUORATE__API__TLS_CERT");
    for probe in ["startupProbe", "livenessProbe", "readinessProbe"] {
        let is_https = container[probe]["httpGet"]["scheme"] == "HTTPS";
        assert_eq!(is_https, has_tls, "{probe}");
    }
    (texts(&container["args"]), variables)
}

#[test]
fn the_pods_of_each_manifest_find_each_other() {
    for manifest in ["kubernetes.yaml", "kubernetes-tls.yaml"] {
        let (arguments, variables) = pods(manifest);
        for pod in ["quorate-0", "quorate-1", "quorate-2"] {
            let argument = |it: &String| {
                it.replace("$(NAMESPACE)", "shop")
                    .replace("$(POD)", pod)
                    .replace("$(IP)", "10.0.0.7")
            };
            let arguments: Vec<String> = arguments.iter().map(argument).collect();
            let options = options(&arguments, &variables);
            assert_eq!(options["node.id"], pod);
            assert_eq!(options["cluster.name"], "shop.quorate");
            assert_eq!(options["cluster.address"], "10.0.0.7");
            let name = format!("{pod}.quorate:7946");
            assert!(options["cluster.seeds"].contains(&name), "{options:?}");
        }
    }
}

#[test]
fn the_pods_of_the_deployment_are_ephemeral() {
    let documents: Vec<Value> =
        serde_saphyr::from_multiple(&deploy("kubernetes-deployment.yaml")).expect("it is YAML");
    assert_eq!(documents[0]["spec"]["publishNotReadyAddresses"], true);
    let container = &documents[2]["spec"]["template"]["spec"]["containers"][0];
    let argument = |it: &String| it.replace("$(NAMESPACE)", "shop").replace("$(IP)", "10.0.0.7");
    let arguments: Vec<String> = texts(&container["args"]).iter().map(argument).collect();
    let options = options(&arguments, &[("TMPDIR".to_owned(), "/tmp".to_owned())].into());
    assert!(
        options["cluster.ephemeral"].starts_with("true")
            && options["cluster.seeds"].contains("quorate:7946")
    );
    assert_eq!(
        [&options["cluster.address"], &options["api.advertise"]],
        ["10.0.0.7", "10.0.0.7:8080"]
    );
    assert!(options["cluster.min_nodes"].starts_with("3 "), "{options:?}");
    assert_eq!(options["node.data_dir"], "/tmp/quorate-shop.quorate-7946");
    assert_eq!(container["volumeMounts"][0]["mountPath"], "/tmp");
}

#[test]
fn a_pod_with_an_ipv6_address_listens_there() {
    for manifest in ["kubernetes.yaml", "kubernetes-deployment.yaml"] {
        let documents: Vec<Value> =
            serde_saphyr::from_multiple(&deploy(manifest)).expect("it is YAML");
        let container = &documents[2]["spec"]["template"]["spec"]["containers"][0];
        let argument = |it: &String| {
            it.replace("$(NAMESPACE)", "shop").replace("$(POD)", "a").replace("$(IP)", "fd00::7")
        };
        let arguments: Vec<String> = texts(&container["args"]).iter().map(argument).collect();
        let options = options(&arguments, &BTreeMap::new());
        assert_eq!([&options["cluster.address"], &options["api.address"]], ["fd00::7", "::"]);
    }
}

#[test]
fn a_rollout_spreads_the_new_pods_without_counting_the_old_ones() {
    for manifest in ["kubernetes-deployment.yaml", "kubernetes-shop.yaml"] {
        let documents: Vec<Value> =
            serde_saphyr::from_multiple(&deploy(manifest)).expect("it is YAML");
        let deployment = documents.iter().find(|it| it["kind"] == "Deployment").expect("one");
        let constraints = &deployment["spec"]["template"]["spec"]["topologySpreadConstraints"];
        // A second constraint would turn this one off on machines that lack its label.
        let [constraint] = &constraints.as_array().expect("a list")[..] else {
            panic!("{constraints}")
        };
        assert_eq!(constraint["topologyKey"], "kubernetes.io/hostname");
        assert_eq!(texts(&constraint["matchLabelKeys"]), ["pod-template-hash"]);
    }
}

#[test]
fn the_pod_for_offline_commands_has_the_volume_of_a_node() {
    let pod: Value =
        serde_saphyr::from_str(&deploy("kubernetes-offline.yaml")).expect("it is YAML");
    let nodes: Vec<Value> =
        serde_saphyr::from_multiple(&deploy("kubernetes.yaml")).expect("it is YAML");
    let pod = &pod["spec"];
    let set = &nodes[2]["spec"];
    let node = &set["template"]["spec"];
    assert_eq!(pod["securityContext"], node["securityContext"]);
    for part in ["image", "volumeMounts", "securityContext"] {
        assert_eq!(pod["containers"][0][part], node["containers"][0][part], "{part}");
    }
    let claim = format!(
        "{}-quorate-0",
        set["volumeClaimTemplates"][0]["metadata"]["name"].as_str().expect("a name")
    );
    assert_eq!(pod["volumes"][0]["persistentVolumeClaim"]["claimName"], *claim);
}

/// A launcher that gives a node host names of its own: those in the file `hosts`, and no name server.
fn with_own_names(directory: &Path) -> Vec<String> {
    let hosts = directory.join("hosts").display().to_string();
    let sources = directory.join("nsswitch.conf").display().to_string();
    fs::write(&hosts, "127.0.0.1 localhost\n").expect("the directory is writable");
    fs::write(&sources, "hosts: files\n").expect("the directory is writable");
    let mounts = "mount --bind $1 /etc/hosts && mount --bind $2 /etc/nsswitch.conf && shift 2 && \
                  exec \"$@\"";
    let unshare = ["unshare", "--mount", "--map-root-user"];
    let shell = ["sh", "-c", mounts, "sh", &hosts, &sources];
    unshare.into_iter().chain(shell).map(str::to_owned).collect()
}

/// The name of a pod resolves only after its process has started, and the pods start in any order.
#[test]
fn pods_whose_names_appear_late_form_one_cluster() {
    let orders = [[0, 1, 2], [2, 0, 1], [1, 2, 0]];
    for order in orders {
        let directory = tempfile::tempdir().expect("a directory");
        let launcher = with_own_names(directory.path());
        let output = Command::new("env").args(&launcher).arg("true").output().expect("env runs");
        if !output.status.success() {
            let why = String::from_utf8_lossy(&output.stderr);
            return skip("pods_whose_names_appear_late_form_one_cluster", why.trim());
        }
        let options = ClusterOptions { launcher, ..ClusterOptions::default() };
        let mut cluster = prepared(options);
        let pod = |node: usize| {
            let (_, port) = cluster.cluster_address(node).rsplit_once(':').expect("a port");
            format!("quorate-{node}.quorate:{port}")
        };
        let pods = [pod(0), pod(1), pod(2)];
        let mut hosts =
            File::options().append(true).open(directory.path().join("hosts")).expect("the file");
        for node in order {
            let flags = ["--advertise", &pods[node], "--seeds", &pods.join(",")];
            cluster.start_node_with(node, &flags.map(str::to_owned)).expect("the node starts");
            let client = cluster.client(node);
            cluster.until(|| client.probe("/livez").then_some(()));
            writeln!(hosts, "127.0.0.1 quorate-{node}.quorate").expect("the file is writable");
        }
        cluster.wait_ready(PATIENCE).unwrap_or_else(|| panic!("{order:?}\n{}", cluster.logs()));
        let id = |node: usize| {
            let (_, info) = cluster.client(node).call("GET", "/v1/cluster", None)?;
            info["cluster_id"].as_str().map(str::to_owned)
        };
        assert!(id(0).is_some(), "{:?}", cluster.client(0).call("GET", "/v1/cluster", None));
        assert!(id(0) == id(1) && id(1) == id(2), "{order:?}: more than one cluster");
    }
}

/// `quorated` is process 1 of its container, as in the image.
#[test]
fn process_1_reaps_what_a_check_leaves_behind() {
    let name = "process_1_reaps_what_a_check_leaves_behind";
    let container = ["--map-root-user", "--pid", "--fork", "--kill-child", "--mount-proc"];
    let tried = Command::new("unshare").args(container).arg("true").output();
    if !tried.as_ref().is_ok_and(|output| output.status.success()) {
        return skip(name, &format!("no container: {tried:?}"));
    }
    let directory = tempfile::tempdir().expect("a directory");
    let file = |name: &str| directory.path().join(name).display().to_string();
    // Process 1 becomes the parent of `sleep`. The entry in the process table disappears when `sleep` is reaped.
    let orphan = format!(
        "(sleep 0 & echo $! > {0}); while test -e /proc/$(cat {0}); do :; done",
        file("id")
    );
    let check = format!("orphans={{ exec = '{orphan}', every = '100ms', timeout = '60s' }}");
    let api = format!("127.0.0.1:{}", free_port());
    let cluster = format!("127.0.0.1:{}", free_port());
    let program = binary().display().to_string();
    let node = [&program, "--node-id", "n1", "--data-dir", &file("data"), "--check", &check];
    let ports = ["--bind", &cluster, "--api-bind", &api];
    let arguments = container.into_iter().chain(node).chain(ports).map(str::to_owned);
    let arguments: Vec<String> = arguments.collect();
    let log = directory.path().join("log");
    let mut contained =
        Daemon::start(Path::new("unshare"), &arguments, &log, None).expect("unshare runs");
    let client = Client::new(&api);
    let status = || client.call("GET", "/v1/health/orphans", None).map(|(_, body)| body);
    let reaped = wait_until(PATIENCE, || status().filter(|body| body["status"] == "healthy"));
    assert!(reaped.is_some(), "{:?}\n{}", status(), contained.log());

    let [first, node] = descendants(contained.pid())[..2] else { panic!("two processes") };
    let signal = |id: u32| Command::new("kill").arg(id.to_string()).status().expect("kill runs");
    assert!(first != node && signal(first).success());
    let ended = contained.wait_exit(PATIENCE).and_then(|status| status.code());
    assert!(ended == Some(0) && contained.log().contains("drained"), "{}", contained.log());
}
