//! Real etcd and Kubernetes API servers on loopback.

use std::fs;
use std::path::{Path, PathBuf};

use crate::certificates::Authority;
use crate::clock::{PATIENCE, wait_until};
use crate::external::server::Server;
use crate::ports::free_port;

const ETCD: &str = "/usr/bin/etcd";

/// A running etcd; `None` if it is not installed.
#[must_use]
pub fn etcd() -> Option<Server> {
    let mut server = Server::of(Path::new(ETCD))?;
    let port = server.port;
    start_etcd(&mut server, &format!("http://127.0.0.1:{port}"), "");
    Some(server)
}

/// A running etcd that requires TLS, and client certificates of `authority`; `None` if it is not installed.
#[must_use]
pub fn etcd_with_tls(authority: &Authority) -> Option<Server> {
    let mut server = Server::of(Path::new(ETCD))?;
    authority.issue(&server.path(""));
    let flags = " --cert-file DIR/node.pem --key-file DIR/node.key --trusted-ca-file DIR/ca.pem --client-cert-auth";
    start_etcd(&mut server, "https://127.0.0.1:PORT", flags);
    Some(server)
}

fn start_etcd(server: &mut Server, client: &str, flags: &str) {
    let peer = format!("http://127.0.0.1:{}", free_port());
    let urls = format!(
        "--listen-client-urls {client} --advertise-client-urls {client} --listen-peer-urls {peer} \
         --initial-advertise-peer-urls {peer} --initial-cluster default={peer}"
    );
    server.start(&format!("{ETCD} --data-dir DIR/data {urls}{flags}"), &[]);
}

/// A `kube-apiserver` over its own etcd, ready for requests; `None` unless the variable `KUBE_APISERVER` names the program.
///
/// Its directory has a kubeconfig for each of three users: `admin`, `quorate` (the service account of that name in the
/// namespace `default`) and `stranger`. The last two have no permissions yet.
///
/// # Panics
///
/// If the server does not start.
#[must_use]
pub fn kubernetes() -> Option<Server> {
    let program =
        std::env::var_os("KUBE_APISERVER").map_or_else(|| "$KUBE_APISERVER".into(), PathBuf::from);
    Server::of(Path::new(ETCD))?;
    let mut server = Server::of(&program)?;
    let etcd = free_port();
    start_etcd(&mut server, &format!("http://127.0.0.1:{etcd}"), "");
    write_credentials(&server).expect("the directory is writable");
    let options = format!(
        "--etcd-servers=http://127.0.0.1:{etcd} --bind-address=127.0.0.1 --advertise-address=127.0.0.1 \
         --secure-port=PORT --endpoint-reconciler-type=none --cert-dir=DIR/certs --token-auth-file=DIR/tokens.csv \
         --authorization-mode=RBAC --service-account-issuer=https://127.0.0.1:PORT \
         --service-account-key-file=DIR/public.pem --service-account-signing-key-file=DIR/private.pem \
         --service-cluster-ip-range=10.96.0.0/24"
    );
    server.start(&format!("{} {options}", program.display()), &[]);
    let is_ready = |path| kubernetes_call(&server, "GET", path, "") == Some(200);
    let ready = wait_until(PATIENCE * 3, || {
        ["/readyz", "/api/v1/namespaces/default"].into_iter().all(is_ready).then_some(())
    });
    assert!(ready.is_some(), "{}", server.log());
    Some(server)
}

fn write_credentials(server: &Server) -> std::io::Result<()> {
    let key = rcgen::KeyPair::generate().map_err(std::io::Error::other)?;
    fs::write(server.path("private.pem"), key.serialize_pem())?;
    fs::write(server.path("public.pem"), key.public_key_pem())?;
    let tokens = "admin,admin,1,system:masters\nquorate,system:serviceaccount:default:quorate,2\nstranger,stranger,3\n";
    fs::write(server.path("tokens.csv"), tokens)?;
    for user in ["admin", "quorate", "stranger"] {
        let cluster = serde_json::json!({
            "server": format!("https://127.0.0.1:{}", server.port),
            "certificate-authority": server.path("certs/apiserver.crt"),
        });
        let config = serde_json::json!({
            "clusters": [{ "name": "test", "cluster": cluster }],
            "users": [{ "name": user, "user": { "token": user } }],
            "contexts": [{ "name": "test", "context": { "cluster": "test", "user": user } }],
            "current-context": "test",
        });
        fs::write(server.path(user), config.to_string())?;
    }
    Ok(())
}

/// Sends a request with a YAML body as `admin`, and returns the status of the response.
#[must_use]
pub fn kubernetes_call(server: &Server, method: &str, path: &str, yaml: &str) -> Option<u16> {
    use ureq::tls::{PemItem, RootCerts, TlsConfig, parse_pem};

    let pem = fs::read(server.path("certs/apiserver.crt")).ok()?;
    let roots = parse_pem(&pem).filter_map(|item| match item {
        Ok(PemItem::Certificate(certificate)) => Some(certificate),
        _ => None,
    });
    let tls = TlsConfig::builder().root_certs(RootCerts::from(roots));
    let tls = tls.unversioned_rustls_crypto_provider(quorate_tls::provider());
    let agent = ureq::Agent::config_builder()
        .tls_config(tls.build())
        .proxy(None)
        .http_status_as_error(false);
    let request = ureq::http::Request::builder()
        .method(method)
        .uri(format!("https://127.0.0.1:{}{path}", server.port));
    let request =
        request.header("Authorization", "Bearer admin").header("Content-Type", "application/yaml");
    let agent = agent.timeout_global(Some(PATIENCE)).build().new_agent();
    Some(agent.run(request.body(yaml).ok()?).ok()?.status().as_u16())
}

/// Creates the service account, role and binding in `manifest`, in the namespace `default`.
///
/// # Panics
///
/// If the server refuses one of them.
pub fn apply_rbac(server: &Server, manifest: &str) {
    let rbac = "/apis/rbac.authorization.k8s.io/v1";
    let kinds = [("/api/v1", "serviceaccounts"), (rbac, "roles"), (rbac, "rolebindings")];
    for (object, (group, kind)) in manifest.split("\n---\n").zip(kinds) {
        let path = format!("{group}/namespaces/default/{kind}?fieldValidation=Strict");
        assert_eq!(kubernetes_call(server, "POST", &path, object), Some(201), "{object}");
    }
}
