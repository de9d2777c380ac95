//! Checks in text form.

use std::time::Duration;

use quorate_health::{Check, InvalidCheck};

#[test]
fn a_text_gives_the_same_check_as_the_builder() {
    let show = |check: Check| format!("{check:?}");
    let read = |text: &str| show(text.parse().unwrap());
    let seconds = Duration::from_secs;
    let text = "db=postgres://127.0.0.1:5432?critical=true&every=5s&timeout=1s";
    let check = Check::postgres("db", "127.0.0.1:5432").critical();
    assert_eq!(read(text), show(check.every(seconds(5)).timeout(seconds(1))));
    for (text, check) in [
        ("a=tcp://[::1]:80?alive=true", Check::tcp("a", "[::1]:80").alive()),
        ("a=mariadb://127.0.0.1", Check::mariadb("a", "127.0.0.1:3306")),
        ("a=redis://127.0.0.1", Check::redis("a", "127.0.0.1:6379")),
        ("a=rabbitmq://127.0.0.1", Check::rabbitmq("a", "127.0.0.1:5672")),
        ("a=nats://127.0.0.1", Check::nats("a", "127.0.0.1:4222")),
        ("a=disk:/tmp?free=1GiB", Check::disk("a", "/tmp").free_at_least(1 << 30)),
        ("a=tcp://127.0.0.1:1?critical=yes", Check::tcp("a", "127.0.0.1:1").critical()),
        ("a=tcp://127.0.0.1:1?critical=0", Check::tcp("a", "127.0.0.1:1")),
        ("a=tcp://127.0.0.1:1?every=30", Check::tcp("a", "127.0.0.1:1").every(seconds(30))),
        ("a=tcp://127.0.0.1:1?timeout=1m", Check::tcp("a", "127.0.0.1:1").timeout(seconds(60))),
        (
            "a=http://127.0.0.1/x?y=1&critical=true",
            Check::http("a", "http://127.0.0.1/x?y=1").critical(),
        ),
        ("a=exec:test -e /tmp", Check::exec("a", "test -e /tmp")),
    ] {
        assert_eq!(read(text), show(check), "{text}");
    }
}

#[test]
fn an_invalid_text_is_refused_with_the_fix() {
    for (text, expected) in [
        ("db", "NAME=KIND://ADDRESS"),
        ("=tcp://127.0.0.1:1", "NAME=KIND://ADDRESS"),
        ("db=127.0.0.1", "NAME=KIND://ADDRESS"),
        ("db=oracle://127.0.0.1:1", "use tcp, http, postgres"),
        ("db=tcp://127.0.0.1", "`127.0.0.1` is not an address: write host:port"),
        ("db=tcp://127.0.0.1:5432/app", "write host:port"),
        ("db=postgres://127.0.0.1?critcal=true", "`critcal` is not an option"),
        ("db=postgres://127.0.0.1?critical=2", "`critical=true`"),
        ("db=postgres://127.0.0.1?every=5d", "`every=5s`"),
        ("db=postgres://127.0.0.1?timeout=0s", "`timeout=500ms`"),
        ("db=postgres://127.0.0.1?free=1GiB", "`free` is not an option"),
        ("data=disk:/tmp", "add `?free=1GiB`"),
        ("data=disk:/tmp?free=1EB", "`free=1GiB`"),
        ("a=http:///path", "write host:port"),
    ] {
        let error = text.parse::<Check>().unwrap_err().to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
    for url in [
        "postgres://app:secret@127.0.0.1/shop",
        "postgres://app:a?secret@127.0.0.1/shop",
        "redis://:secret@127.0.0.1",
        "nats://a:secret@b@c",
    ] {
        let error = format!("db={url}").parse::<Check>().unwrap_err();
        assert_eq!(error, InvalidCheck::Credentials);
        assert!(!error.to_string().contains("secret"));
    }
}
