//! Checks as people type them.

use std::time::Duration;

use super::*;

#[test]
fn the_url_of_a_program_has_the_address_of_its_database() {
    for (url, found) in [
        ("127.0.0.1/shop", Some("127.0.0.1:5432")),
        ("127.0.0.1", Some("127.0.0.1:5432")),
        ("127.0.0.1:6000/shop", Some("127.0.0.1:6000")),
        ("app@db.example/shop", Some("db.example:5432")),
        ("app@db.example:6000", Some("db.example:6000")),
        ("app@[::1]:6000/shop", Some("[::1]:6000")),
        ("[::1]/", Some("[::1]:5432")),
        ("guest@127.0.0.1/%2F", Some("127.0.0.1:5432")),
        // A socket, several hosts, and a port that is none.
        ("/shop", None),
        ("%2Frun%2Fpostgresql/shop", None),
        ("10.0.0.1,10.0.0.2/shop", None),
        ("127.0.0.1:port/shop", None),
        ("app:secret@127.0.0.1/shop", None),
        (":secret@127.0.0.1:6000/0", None),
    ] {
        assert_eq!(database(url, 5432).ok().as_deref(), found, "{url}");
    }
}

#[test]
fn all_text_after_recover_is_the_command() {
    let five = Some(Duration::from_secs(5));
    for (text, target, command, every) in [
        ("//h?every=5s&recover=stop && start", "//h", "stop && start", five),
        ("//h?every=5s&recover=stop & start", "//h", "stop & start", five),
        ("//h?recover=stop; start", "//h", "stop; start", None),
        ("//h?recover=start &", "//h", "start &", None),
        ("//h?recover=curl 'g/?x=1&y=2'", "//h", "curl 'g/?x=1&y=2'", None),
        ("//h?every=5s&recover=ls a? >b 2>&1", "//h", "ls a? >b 2>&1", five),
        ("//h?x=1&every=5s&recover=a && b", "//h?x=1", "a && b", five),
        ("test -e a? && b?every=5s&recover=a && b", "test -e a? && b", "a && b", five),
        // Options at the end, as earlier releases read them.
        ("//h?recover=stop && start&every=5s", "//h", "stop && start", five),
        ("//h?recover=a=1 b&every=5s&critical=true", "//h", "a=1 b", five),
        ("//h?recover=a &&every=5s", "//h", "a &&every=5s", None),
        // As people write options, and the command itself.
        ("//h?recover=restart app?every=5s", "//h", "restart app", five),
        ("//h?recover=curl http://g/?every=5s", "//h", "curl http://g/?every=5s", None),
        ("//h?every=5s & recover=restart app", "//h", "restart app", five),
        ("//h&recover=restart app & every=5s", "//h", "restart app", five),
        ("//h?recover=\"restart app\"", "//h", "restart app", None),
        ("//h?recover='restart app'&every=5s", "//h", "restart app", five),
        ("//h?recover='/opt/my app/start'", "//h", "'/opt/my app/start'", None),
        ("//h?recover='/opt/my app/start' 'a b'", "//h", "'/opt/my app/start' 'a b'", None),
        ("//h?recover=exec:restart app", "//h", "restart app", None),
    ] {
        let (found, options) = Options::split(text).unwrap();
        assert_eq!((&*found, options.recover.as_deref()), (target, Some(command)), "{text}");
        assert_eq!(options.every, every, "{text}");
    }
}

#[test]
fn each_kind_finds_its_target_in_a_typed_text() {
    for (text, target) in
        [tcp_and_http_targets(), database_targets(), local_targets()].into_iter().flatten()
    {
        let text = format!("name={text}");
        let (name, found, _) = read(&text).unwrap_or_else(|error| panic!("{text}: {error}"));
        assert_eq!((name, found), ("name", target), "{text}");
    }
}

fn tcp_and_http_targets() -> Vec<(&'static str, Target)> {
    let tcp = |text: &str| Target::Tcp(text.to_owned());
    let http = |text: &str| Target::Http(text.to_owned());
    vec![
        ("tcp://10.0.0.7:25", tcp("10.0.0.7:25")),
        ("tcp:10.0.0.7:25", tcp("10.0.0.7:25")),
        ("tcp://[fd00::7]:25", tcp("[fd00::7]:25")),
        ("tcp://[fe80::7%2]:25?every=30", tcp("[fe80::7%2]:25")),
        ("tcp://mail.example:25?critical=yes", tcp("mail.example:25")),
        ("tcp://localhost:25?alive=on&every=1h", tcp("localhost:25")),
        ("tcp://mail_relay:25?recover=a | b", tcp("mail_relay:25")),
        ("http://10.0.0.7", http("http://10.0.0.7")),
        ("http://10.0.0.7:8080/", http("http://10.0.0.7:8080/")),
        ("http://[::1]:8080/health", http("http://[::1]:8080/health")),
        ("http://[::1]/health", http("http://[::1]/health")),
        ("http://a.example/h?user=a@b&x=1", http("http://a.example/h?user=a@b&x=1")),
        ("http://a.example/h?a=1&critical=1&b=2", http("http://a.example/h?a=1&b=2")),
        ("http://a.example?x=1", http("http://a.example?x=1")),
        ("http://a.example/a b", http("http://a.example/a b")),
        ("http://a.example/h?url=http://b/?x=1", http("http://a.example/h?url=http://b/?x=1")),
        ("http://a.example/h?every=5&recover=a?b&c", http("http://a.example/h")),
        ("http://a.example#top", http("http://a.example#top")),
        ("http://a/h?b=1&timeout=1s&every=5", http("http://a/h?b=1&timeout=1s")),
        ("http://a/h?timeout=1s&every=5", http("http://a/h")),
        // Parameters with the name of an option, in front of a second `?`.
        ("http://a/h?b=1&timeout=50s?every=30s", http("http://a/h?b=1&timeout=50s")),
        ("http://a/h?b=1&timeout=50s?", http("http://a/h?b=1&timeout=50s")),
        ("http://a/h?recover=1&every=2?", http("http://a/h?recover=1&every=2")),
        ("http://a.example/h&critical=true", http("http://a.example/h")),
        ("http://a.example/a&b=1", http("http://a.example/a&b=1")),
    ]
}

fn database_targets() -> Vec<(&'static str, Target)> {
    let postgres = |text: &str| Target::Postgres(text.to_owned());
    let mariadb = |text: &str| Target::MariaDb(text.to_owned());
    let redis = |text: &str| Target::Redis(text.to_owned());
    let rabbitmq = |text: &str| Target::RabbitMq(text.to_owned());
    let nats = |text: &str| Target::Nats(text.to_owned());
    vec![
        ("postgres://10.0.0.5", postgres("10.0.0.5:5432")),
        ("postgresql://app@db.example:6432/shop", postgres("db.example:6432")),
        ("postgresql+asyncpg://app@db.example/shop", postgres("db.example:5432")),
        ("jdbc:postgresql://db.example/shop", postgres("db.example:5432")),
        ("postgres://[::1]/shop", postgres("[::1]:5432")),
        ("postgres://app%40corp@10.0.0.5/shop", postgres("10.0.0.5:5432")),
        ("postgres://10.0.0.5/shop?critical=YES&every=30", postgres("10.0.0.5:5432")),
        ("postgres://10.0.0.5/shop?recover=a && b || c", postgres("10.0.0.5:5432")),
        ("mysql://app@10.0.0.5/shop", mariadb("10.0.0.5:3306")),
        ("mysql+pymysql://app@10.0.0.5:3307/shop", mariadb("10.0.0.5:3307")),
        ("jdbc:mariadb://10.0.0.5:3307/shop", mariadb("10.0.0.5:3307")),
        ("jdbc:mysql://10.0.0.5", mariadb("10.0.0.5:3306")),
        ("mariadb://[fd00::5]:3307", mariadb("[fd00::5]:3307")),
        ("mariadb://localhost", mariadb("localhost:3306")),
        ("mariadb:localhost", mariadb("localhost:3306")),
        ("redis://10.0.0.6/0", redis("10.0.0.6:6379")),
        ("redis://10.0.0.6:6380/0", redis("10.0.0.6:6380")),
        ("redis://default@10.0.0.6", redis("10.0.0.6:6379")),
        ("redis://cache", redis("cache:6379")),
        ("redis://[::1]", redis("[::1]:6379")),
        ("redis://cache/?timeout=1", redis("cache:6379")),
        ("redis://cache?recover=redis-cli -p 6379 ping && a", redis("cache:6379")),
        ("amqp://guest@10.0.0.8/%2F", rabbitmq("10.0.0.8:5672")),
        ("amqp://10.0.0.8//", rabbitmq("10.0.0.8:5672")),
        ("amqp://10.0.0.8:5673/shop", rabbitmq("10.0.0.8:5673")),
        ("rabbitmq://queue", rabbitmq("queue:5672")),
        ("rabbitmq://[::1]:5672", rabbitmq("[::1]:5672")),
        ("rabbitmq://queue?every=60s&timeout=10", rabbitmq("queue:5672")),
        ("nats://10.0.0.9", nats("10.0.0.9:4222")),
        ("nats://app@10.0.0.9:4223", nats("10.0.0.9:4223")),
        ("nats://10.0.0.9/", nats("10.0.0.9:4222")),
        ("nats://[::1]:4222", nats("[::1]:4222")),
        ("nats://nats.example?critical=true", nats("nats.example:4222")),
        ("nats:nats", nats("nats:4222")),
    ]
}

fn local_targets() -> Vec<(&'static str, Target)> {
    let disk = |path: &str, free| Target::Disk(path.to_owned(), free);
    let exec = |text: &str| Target::Exec(text.to_owned());
    let bytes = Free::Bytes;
    let percent = Free::Percent;
    vec![
        ("disk:/?free=10%", disk("/", percent(10))),
        ("disk:/?free=0", disk("/", bytes(0))),
        ("disk:/var/lib?free=1GB", disk("/var/lib", bytes(1_000_000_000))),
        ("disk:/var/lib?free=1gb", disk("/var/lib", bytes(1_000_000_000))),
        ("disk:/var/lib?free=2G", disk("/var/lib", bytes(2 << 30))),
        ("disk:/var/lib?free=2Gi", disk("/var/lib", bytes(2 << 30))),
        ("disk:/var/lib?free=500MiB&critical=yes", disk("/var/lib", bytes(500 << 20))),
        ("disk:///var/lib?free=1K", disk("///var/lib", bytes(1_024))),
        ("disk://var/lib?free=1K", disk("//var/lib", bytes(1_024))),
        ("disk:/with space?free=1TB", disk("/with space", bytes(1_000_000_000_000))),
        ("disk:data?free=1048576", disk("data", bytes(1_048_576))),
        ("exec:pgrep nginx || exit 2", exec("pgrep nginx || exit 2")),
        ("exec:pgrep -x 'my app' || exit 2?every=30", exec("pgrep -x 'my app' || exit 2")),
        ("exec:a | grep -q b?critical=yes", exec("a | grep -q b")),
        ("exec:a && b & wait", exec("a && b & wait")),
        ("exec:test $(ls /tmp/a? | wc -l) = 3", exec("test $(ls /tmp/a? | wc -l) = 3")),
        ("exec:curl 'http://h/?a=1&every=5'", exec("curl 'http://h/?a=1&every=5'")),
        ("exec:curl \"http://h/?every=5\"", exec("curl \"http://h/?every=5\"")),
        ("exec:curl 'http://h/?timeout=5&a=1'", exec("curl 'http://h/?timeout=5&a=1'")),
        ("exec:curl http://h/?a=1&critical=true", exec("curl http://h/?a=1")),
        ("exec:curl 'h/?a=1' | grep ok?every=5s&timeout=9s", exec("curl 'h/?a=1' | grep ok")),
        ("exec:X=1 a -b=c", exec("X=1 a -b=c")),
        ("exec:a || exit 2&critical=true", exec("a || exit 2")),
        ("exec:a || exit 2?every=5s & critical=true &", exec("a || exit 2")),
        ("exec:a; exit $?", exec("a; exit $?")),
        ("exec:a; exit $?every=5s", exec("a; exit $?")),
        ("exec:curl -fs $URL?full=1", exec("curl -fs $URL?full=1")),
        ("exec:test \"$(curl \"h/?a=1&b=2\")\" = ok", exec("test \"$(curl \"h/?a=1&b=2\")\" = ok")),
        ("exec:test $(curl 'h/?a=1&b=2') = ok?every=5", exec("test $(curl 'h/?a=1&b=2') = ok")),
        ("exec:curl -f localhost:80/?deep=1", exec("curl -f localhost:80/?deep=1")),
        ("exec:curl http://h/?timeout=5 | grep a", exec("curl http://h/?timeout=5 | grep a")),
        ("exec:curl http://h/health?critical=true", exec("curl http://h/health")),
        ("exec:curl 'http://h/?recover=1'", exec("curl 'http://h/?recover=1'")),
        ("exec:dd if=/dev/sd? of=/dev/null count=1", exec("dd if=/dev/sd? of=/dev/null count=1")),
        ("exec:a & X=1 b", exec("a & X=1 b")),
        ("exec:\"pgrep nginx\"?every=5s", exec("pgrep nginx")),
        ("exec:'/opt/my app/check'", exec("'/opt/my app/check'")),
        ("exec:curl -fsS https://h/ || exit 2", exec("curl -fsS https://h/ || exit 2")),
        ("exec://usr/bin/true", exec("//usr/bin/true")),
    ]
}

#[test]
fn a_typed_text_that_cannot_work_is_refused_with_the_fix() {
    for (text, fix) in [
        ("a=tcp://10.0.0.7", "write host:port"),
        ("a=tcp://fd00::7:25", "[::1]:5432"),
        ("a=tcp://[fe80::7%eth0]:25", "write host:port"),
        ("a=tcp://10.0.0.7:smtp", "write host:port"),
        ("a=tcp://10.0.0.7:25/", "write host:port"),
        ("a=tcp://10.0.0.7:70000", "write host:port"),
        ("a=tcp://user@10.0.0.7:25", "remove the part before `@`"),
        ("a=http://user:secret@10.0.0.7/", "exec:curl -fsS -u"),
        ("a=http://user:se/secret@10.0.0.7/", "exec:curl -fsS -u"),
        ("a=http://user:a?every=secret@10.0.0.7/", "password"),
        ("a=https://10.0.0.7/", "exec:curl -fsS https://"),
        ("a=postgres://app:secret@10.0.0.5/shop", "remove the part before `@`"),
        ("a=postgres://10.0.0.5/shop?sslmode=disable", "remove the parameters"),
        ("a=postgres://10.0.0.5,10.0.0.6/shop", "write host:port"),
        ("a=postgres:///shop", "write host:port"),
        ("a=postgres://%2Frun%2Fpostgresql/shop", "write host:port"),
        ("a=mysql://app:secret@10.0.0.5/shop", "remove the part before `@`"),
        ("a=mysql://10.0.0.5/shop?charset=utf8mb4", "remove the parameters"),
        ("a=mysql://10.0.0.5:3306:3306", "write host:port"),
        ("a=mariadb://unix(/run/mysqld.sock)/shop", "write host:port"),
        ("a=postgres://app:secret/shop", "write host:port"),
        ("a=postgres://app:a?every=secret@10.0.0.5/shop", "remove the part before `@`"),
        ("a=postgres://app:a&b=secret@10.0.0.5/shop", "remove the part before `@`"),
        ("a=postgres://10.0.0.5/shop&critcal=true", "`critcal` is not an option"),
        ("a=:secret@10.0.0.5:6379", "`` is not a kind"),
        ("a=secret@10.0.0.9:4222", "NAME=KIND://ADDRESS"),
        ("a=redis://10.0.0.6,b=tcp://10.0.0.7:25", "a line of its own"),
        ("a=rediss://10.0.0.6", "tcp://HOST:PORT"),
        ("a=redis://:secret@10.0.0.6/0", "remove the part before `@`"),
        ("a=redis://10.0.0.6?db=1", "remove the parameters"),
        ("a=amqps://10.0.0.8", "tcp://HOST:PORT"),
        ("a=amqp://guest:guest@10.0.0.8/%2F", "remove the part before `@`"),
        ("a=amqp://10.0.0.8?heartbeat=30", "remove the parameters"),
        ("a=tls://10.0.0.9:4222", "plain text"),
        ("a=nats://a:4222,nats://b:4222", "write host:port"),
        ("a=nats://token:secret@10.0.0.9", "remove the part before `@`"),
        ("a=disk:/var/lib", "add `?free=1GiB`"),
        ("a=disk:?free=1GB", "must be followed by a command or a path"),
        ("a=disk:/var/lib?free=101%", "`free=1GiB`"),
        ("a=disk:/var/lib?free=1PB", "`free=1GiB`"),
        ("a=disk:/var/lib?free=99999999999T", "`free=1GiB`"),
        ("a=disk:/var/lib?free=-1", "`free=1GiB`"),
        ("a=exec:", "must be followed by a command or a path"),
        ("a=exec: ?every=5", "must be followed by a command or a path"),
        ("a=exec:true?every=often", "`every=5s`"),
        ("a=exec:true?critical=ja", "`critical=true`"),
        ("a=exec:true?timeout=0", "`timeout=500ms`"),
        // A shell would end the command at `&`, so the check would be healthy for ever.
        (
            "a=exec:test -e /a || exit 2?every=1&critical=true&retries=3",
            "`retries` is not an option",
        ),
        ("a=exec:test -e /a || exit 2?every=1&fall=3&rise=2", "`fall` is not an option"),
        ("a=exec:test -e /a || exit 2?every=1&interval=5s", "`interval` is not an option"),
        ("a=exec:test -e /a || exit 2?every=1&Critical=true", "`Critical` is not an option"),
        ("a=exec:test -e /a || exit 2?critical=true&every=5 s", "`every=5s`"),
        ("a=exec:test -e /a || exit 2&retries=3", "`retries` is not an option"),
        ("a=exec:/opt/check.sh?interval=30s", "`interval` is not an option"),
        ("a=exec:/opt/check.sh?interval=30s&recover=restart app", "`interval` is not an option"),
        ("a=exec:/opt/check.sh?recovery=restart app", "`recovery` is not an option"),
        ("a=exec:/opt/check.sh?critical", "`critical=true`"),
        ("a=exec:/opt/check.sh?every=5s && b", "`b` is not an option"),
        ("a=exec:curl http://h/?a=1&b=2", "an argument with `?` or `&` in quotes"),
        ("a=exec:curl http://h/?a=1&b=2 || exit 2", "an argument with `?` or `&` in quotes"),
        ("a=exec:curl http://h/?a=1&b=2 || exit 2?critical=true", "`b` is not an option"),
        ("a=exec:curl http://h/?a=1&_t=2", "`_t` is not an option"),
        ("a=exec:curl $URL?a=1&b=2 || exit 2", "`b` is not an option"),
        ("a=exec:false || exit 2?every=1&critical=true?timeout=1", "with `?` or `&` in quotes"),
        ("a=exec:pgrep -f app-?name=web", "an argument with `?` or `&` in quotes"),
        ("a=tcp://h:1?recover=", "`recover=systemctl restart app`"),
        ("a=tcp://h:1?recover=true", "`recover=systemctl restart app`"),
        ("a=tcp://h:1?recover=restart app&critcal=true", "`critcal` is not an option"),
        ("a=tcp://h:1?recover=restart app?critcal=true", "`critcal` is not an option"),
        ("a=http://h/?recover=1&every=2", "`recover=systemctl restart app`"),
        ("postgres://10.0.0.5?critical=yes", "NAME=KIND://ADDRESS"),
        ("postgres://10.0.0.5?recover=exec:a", "NAME=KIND://ADDRESS"),
        ("a=/var/lib", "NAME=KIND://ADDRESS"),
        ("a=mongodb://10.0.0.5", "use tcp, http"),
    ] {
        let error = text.parse::<Check>().expect_err(text).to_string();
        assert!(error.contains(fix), "{text}: {error}");
        assert!(!error.contains("secret"), "{error}");
    }
}
