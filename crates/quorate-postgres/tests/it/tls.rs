//! `sslmode`, against a server that demands TLS.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};

use quorate_dist_state::check_link;
use quorate_postgres::{Unanswered, connect};
use quorate_tests::Authority;

use crate::database::{Database, until};

/// Connects, or else is refused with a text that contains `refusal`.
async fn check(url: &str, refusal: Option<&str>) {
    match (connect(url).await, refusal) {
        (Ok(_), None) => {}
        (Err(Unanswered::Refused(text)), Some(refusal)) if text.contains(refusal) => {}
        (result, _) => panic!("{url}: {result:?}"),
    }
}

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
        ("ssl=true&ssl_min_protocol_version=TLSv1.3", None),
        ("ssl_min_protocol_version=TLSv1.3&ssl_max_protocol_version=TLSv1.2", Some("must allow")),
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
        check(&url(options), refusal).await;
    }
    let port = database.0.port;
    check(&format!("hostaddr=127.0.0.1 port={port} user=shop dbname=postgres password=p@ss"), None)
        .await;
    let url = url("sslmode=verify-full&sslrootcert=CA");
    let (one, other) = tokio::try_join!(connect(&url), connect(&url)).unwrap();
    assert_eq!(check_link(&one, &other, "suite").await, Ok(()));
}

/// Before version 3.2, `openssl x509 -req` makes certificates of X.509 version 1. None has a subject alternative name.
#[tokio::test(flavor = "multi_thread")]
async fn certificates_that_are_made_as_in_the_manual_of_postgres_work() {
    let Some(database) = Database::start() else { return };
    let openssl = |arguments: &str| database.0.prepare(&format!("openssl {arguments}"));
    // The stranger has the same name as the real CA, but another key.
    for ca in ["root", "stranger"] {
        openssl(&format!("req -x509 -nodes -subj /CN=root -keyout {ca}.key -out {ca}.crt"));
    }
    let extensions = "[ca]\nbasicConstraints=CA:TRUE\n[leaf]\nbasicConstraints=CA:FALSE\nsubjectAltName=IP:127.0.0.2\n";
    fs::write(database.0.path("extensions"), extensions).unwrap();
    for (name, subject, issuer, options) in [
        ("server", "*.db", "root", "-days 1"),
        ("client", "shop", "root", "-days 1"),
        ("expired", "x", "root", "-days -1"),
        ("old", "old", "root", "-days -1 -extfile extensions -extensions ca"),
        ("leaf", "leaf", "root", "-days 1 -extfile extensions -extensions leaf"),
        ("under-old", "x", "old", "-days 1"),
        ("under-leaf", "x", "leaf", "-days 1"),
    ] {
        openssl(&format!("req -new -nodes -subj /CN={subject} -keyout {name}.key -out {name}.csr"));
        openssl(&format!(
            "x509 -req -in {name}.csr {options} -CA {issuer}.crt -CAkey {issuer}.key -out {name}.crt"
        ));
    }
    let path = |name: &str| database.0.path(name).display().to_string();
    let rules = "hostssl all shop 127.0.0.1/32 cert\nhostnossl all plain 127.0.0.1/32 trust\n\
                 host all postgres 127.0.0.1/32 trust\n";
    fs::write(path("data/pg_hba.conf"), rules).unwrap();
    database.run("CREATE ROLE shop SUPERUSER LOGIN; CREATE ROLE plain SUPERUSER LOGIN").await;
    let serve = async |name: &str| {
        database.configure("ssl_key_file", &path(&format!("{name}.key"))).await;
        database.configure("ssl_cert_file", &path(&format!("{name}.crt"))).await;
    };
    serve("server").await;
    database.configure("ssl_ca_file", &path("root.crt")).await;
    database.configure("ssl", "on").await;

    let url = |options: &str| {
        let options = options.replace("DIR/", &path(""));
        format!("{} hostaddr=127.0.0.1 {options}", database.address("postgres"))
    };
    for (options, refusal) in [
        ("", None),
        ("user=plain", None),
        ("sslrootcert=DIR/stranger.crt", None),
        ("user=plain sslmode=require", Some("pg_hba.conf")),
        ("user=shop sslcert=DIR/client.crt sslkey=DIR/client.key", None),
        ("sslmode=verify-ca sslrootcert=DIR/root.crt ssl_max_protocol_version=TLSv1.2", None),
        ("sslmode=verify-ca sslrootcert=DIR/stranger.crt", Some("invalid peer certificate")),
        ("sslmode=verify-full sslrootcert=DIR/root.crt host=One.DB", None),
        ("sslmode=verify-full sslrootcert=DIR/root.crt host=db", Some("Name")),
        ("sslmode=verify-full sslrootcert=DIR/root.crt host=two.one.db", Some("Name")),
        ("sslmode=verify-full host=one.db", Some("invalid peer certificate")),
    ] {
        check(&url(options), refusal).await;
    }
    serve("expired").await;
    check(&url("sslmode=verify-ca sslrootcert=DIR/root.crt"), Some("xpired")).await;
    check(&url("sslmode=verify-ca sslrootcert=DIR/expired.crt"), Some("xpired")).await;
    for issuer in ["old", "leaf"] {
        serve(&format!("under-{issuer}")).await;
        let trusting = url(&format!("sslmode=verify-ca sslrootcert=DIR/{issuer}.crt"));
        check(&trusting, Some("invalid peer certificate")).await;
    }
    serve("leaf").await;
    check(&url("sslmode=verify-full sslrootcert=DIR/root.crt host=leaf"), None).await;
    serve("root").await;
    check(&url("sslmode=verify-full sslrootcert=DIR/root.crt host=root"), None).await;
}
