//! `sslmode`, against a server that demands TLS.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};

use quorate_dist_state::running::check_link;
use quorate_postgres::connect;
use quorate_tests::Authority;

use crate::database::{Database, until};

#[tokio::test(flavor = "multi_thread")]
async fn each_sslmode_checks_what_libpq_checks() {
    let Some(database) = Database::start() else { return };
    let data = database.0.path("data");
    let stranger = database.0.path("stranger.pem");
    let files = Authority::create().issue(&data);
    fs::write(&stranger, Authority::create().pem()).unwrap();
    fs::set_permissions(&files.key, fs::Permissions::from_mode(0o600)).unwrap();
    chown(&files.key, Some(data.metadata().unwrap().uid()), None).unwrap();
    let client = database.connect().await;
    for statement in [
        "ALTER SYSTEM SET ssl = on",
        "ALTER SYSTEM SET ssl_cert_file = 'node.pem'",
        "ALTER SYSTEM SET ssl_key_file = 'node.key'",
        "ALTER SYSTEM SET ssl_ca_file = 'ca.pem'",
        "CREATE ROLE shop SUPERUSER LOGIN PASSWORD 'p@ss'",
    ] {
        client.batch_execute(statement).await.unwrap();
    }
    let rules = "hostssl all shop 127.0.0.1/32 scram-sha-256\nhostssl all postgres 127.0.0.1/32 trust clientcert=verify-ca\n";
    fs::write(data.join("pg_hba.conf"), rules).unwrap();
    client.batch_execute("SELECT pg_reload_conf()").await.unwrap();

    let url = |options: &str| {
        let options = options
            .replace("CA", &files.ca.display().to_string())
            .replace("STRANGER", &stranger.display().to_string());
        format!("postgres://shop:p%40ss@127.0.0.1:{}/postgres?{options}", database.0.port)
    };
    until("TLS", async || connect(&url("sslmode=require")).await.is_ok()).await;
    let identity =
        format!("user=postgres&sslcert={}&sslkey={}", files.cert.display(), files.key.display());
    // With `hostaddr`, the host name is only compared with the certificate, and never resolved.
    for (options, refusal) in [
        ("", None),
        ("sslmode=require&channel_binding=require", None),
        ("sslmode=verify-ca&sslrootcert=CA&host=other&hostaddr=127.0.0.1", None),
        (&identity, None),
        ("user=postgres", Some("client certificate")),
        ("sslmode=disable", Some("no encryption")),
        ("sslmode=require&sslrootcert=STRANGER", Some("invalid peer certificate")),
        ("sslmode=verify-full", Some("invalid peer certificate")),
        (
            "sslmode=verify-full&sslrootcert=CA&host=other&hostaddr=127.0.0.1",
            Some("not valid for name"),
        ),
        ("sslmode=verify-full&sslrootcert=missing.pem", Some("missing.pem")),
    ] {
        let error = connect(&url(options)).await.err().map(|error| error.to_string());
        assert_eq!(error.is_some(), refusal.is_some(), "{options}: {error:?}");
        assert!(
            error.iter().zip(refusal).all(|(error, refusal)| error.contains(refusal)),
            "{options}: {error:?}"
        );
    }
    let url = url("sslmode=verify-full&sslrootcert=CA");
    let (one, other) = tokio::try_join!(connect(&url), connect(&url)).unwrap();
    assert_eq!(check_link(&one, &other, "suite").await, Ok(()));
}
