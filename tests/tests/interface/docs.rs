//! Compares the tables of the documentation with the code.

use std::collections::BTreeSet;
use std::process::Command;

use quorate::Config;
use quorate_tests::binary;

/// The text of a file in the repository.
fn read(path: &str) -> String {
    let file = format!("{}/../{path}", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(file).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// The names in backquotes at the beginning of the table rows below `heading`, up to the next
/// heading of the same or a higher level.
fn rows(page: &str, heading: &str) -> Vec<String> {
    let text = format!("\n{}", read(page));
    let below = text.split_once(&format!("\n{heading}\n")).map(|(_, below)| below);
    let below = below.unwrap_or_else(|| panic!("{page} lacks the heading `{heading}`"));
    let level = |line: &str| line.split(' ').next().filter(|it| it.starts_with('#')).map(str::len);
    let section = below.lines().take_while(|line| {
        level(line).is_none_or(|level_of_line| Some(level_of_line) > level(heading))
    });
    let cells = section.filter_map(|line| line.strip_prefix("| `")?.split(" |").next());
    let names = cells.flat_map(|cell| cell.split('`').step_by(2));
    names.filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

/// Fails unless `page` has a row for each name in the code, and no other.
fn compare(page: &str, rows: Vec<String>, code: impl Iterator<Item = String>) {
    let rows = BTreeSet::from_iter(rows);
    let code = BTreeSet::from_iter(code);
    assert!(!code.is_empty(), "found no names in the code to compare with {page}");
    let missing = code.difference(&rows).map(|name| format!("{page} lacks `{name}`: add a row"));
    let gone = rows.difference(&code);
    let gone = gone.map(|name| format!("{page} has `{name}`, which is gone: remove the row"));
    let problems: Vec<String> = missing.chain(gone).collect();
    assert!(problems.is_empty(), "\n{}", problems.join("\n"));
}

#[test]
fn options_have_rows_with_their_defaults() {
    let page = "docs/reference/options.md";
    let options: Vec<_> = Config::builder().build().unwrap().options().collect();
    compare(page, rows(page, "## By section"), options.iter().map(|it| it.name.to_owned()));
    let cell = |text: Option<String>| text.map_or_else(|| " ".to_owned(), |it| format!(" `{it}` "));
    for option in &options {
        let flag = cell(option.flag.as_ref().map(|flag| format!("--{flag}")));
        let variable = cell(option.variable.map(str::to_owned));
        let default = cell(Some(option.value.clone()).filter(|value| value != "(unset)"));
        let row = format!("| `{}` |{flag}|{variable}|{default}", option.name);
        let text = read(page);
        let found = text.lines().find(|line| line.starts_with(&row));
        let found =
            found.unwrap_or_else(|| panic!("{page}: the row of this option begins with {row}"));
        let meaning = without_links(found.trim_end_matches(" |").rsplit("| ").next().unwrap());
        assert_eq!(
            meaning, option.about,
            "{page}: the meaning of {}, as in options.txt",
            option.name
        );
    }
}

/// The text that a reader of the page sees.
fn without_links(markdown: &str) -> String {
    let mut text = markdown.replace("**", "");
    while let Some((before, after)) = text.split_once("](") {
        let (before, label) = before.rsplit_once('[').expect("a link");
        let (_, after) = after.split_once(')').expect("a link");
        text = format!("{before}{label}{after}");
    }
    text
}

#[test]
fn routes_have_rows() {
    let page = "docs/reference/http.md";
    let router = read("crates/quorate-api/src/routes/mod.rs");
    let mut routes = Vec::new();
    for route in router.split("\n        .").skip(1) {
        let Some((kind, route)) = route.split_once('"') else { continue };
        let (path, handlers) = route.split_once('"').unwrap();
        let handlers = handlers.split("\n}").next().unwrap();
        // A probe answers GET, and other methods in the same way.
        let is_read = kind.starts_with("read(") || kind.starts_with("probe(");
        let handlers = if is_read { "get(" } else { handlers };
        let methods = ["get", "post", "put", "delete"].into_iter();
        let methods = methods.filter(|method| handlers.contains(&format!("{method}(")));
        routes.extend(methods.map(|method| format!("{} {path}", method.to_uppercase())));
    }
    compare(page, rows(page, "## Routes"), routes.into_iter());
}

#[test]
fn http_errors_have_rows() {
    let page = "docs/reference/http.md";
    // The code has tuples such as `(503, "no_leader", ..)`.
    let code = |text: &str| {
        let (status, rest) = text.split_once(", \"")?;
        status.parse::<u16>().ok()?;
        rest.split('"').next().map(str::to_owned)
    };
    let problems = read("crates/quorate-api/src/http/problem.rs");
    compare(page, rows(page, "## Errors"), problems.split('(').filter_map(code));
}

#[test]
fn flags_have_rows() {
    let page = "docs/reference/commands.md";
    for (heading, program) in [
        ("## quorated", "quorated"),
        ("### quoratectl inspect", "quoratectl"),
        ("### quoratectl recover", "quoratectl"),
        ("### quoratectl bootstrap abort", "quoratectl"),
    ] {
        let mut help = Command::new(binary().with_file_name(program));
        let help = help.args(heading.split(' ').skip(2)).arg("--help").output();
        let help = help.unwrap_or_else(|error| panic!("build {program} first: {error}"));
        let help = String::from_utf8(help.stdout).unwrap();
        // The long form of a flag begins at column 6: `  -o, --output <OUTPUT>`.
        let flags = help.lines().filter_map(|line| line.get(6..)?.split(' ').next());
        let flags = flags.filter(|flag| flag.starts_with("--"));
        // The last four stand in all pages of `quoratectl`.
        let common = ["--help", "--version", "--api", "--token", "--ca", "--output"];
        let flags = flags.filter(|flag| !common.contains(flag));
        let rows = rows(page, heading).iter().map(|row| row.split(' ').take(1).collect()).collect();
        // The other page has the flags that set options.
        let options = Config::builder().build().unwrap().flags();
        let is_option = |flag: &&str| options.iter().any(|option| flag[2..] == *option.name);
        let flags = flags.filter(|flag| program == "quoratectl" || !is_option(flag));
        compare(page, rows, flags.map(str::to_owned));
    }
}

#[test]
fn quorated_accepts_the_commands_in_the_manual() {
    for page in [
        "docs/guides/health.md",
        "docs/operations/topologies.md",
        "docs/reference/commands.md",
        "crates/quorate-node/README.md",
    ] {
        let text = read(page).replace("\\\n", "");
        let commands: Vec<&str> =
            text.lines().filter_map(|line| line.strip_prefix("quorated --")).collect();
        assert!(!commands.is_empty(), "{page} has no command");
        for arguments in commands {
            // `--check-config` opens no port and no directory.
            let mut shell = Command::new("sh");
            shell.args(["-c", &format!("\"$0\" --check-config --{arguments}")]).arg(binary());
            let output = shell.env("S", "10.0.0.1:7946,10.0.0.2:7946").output().unwrap();
            let error = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.success(), "{page}: quorated --{arguments}\n{error}");
        }
    }
}

#[test]
fn each_recipe_is_the_code_of_a_short_example() {
    let guide = read("docs/guides/recipes.md");
    for name in
        ["rate_limit", "idempotency_key", "outbox", "status_index", "seat_hold", "semaphore"]
    {
        let example = read(&format!("examples/examples/{name}.rs"));
        assert!(example.lines().count() <= 60, "{name} is too long");
        let (_, code) = example.split_once("\n\n").unwrap();
        let (recipe, _) = code.split_once("\n#[tokio::main]").unwrap();
        assert!(
            guide.contains(&recipe.replace("pub(crate) ", "")),
            "the guide differs from {name}"
        );
    }
}

#[test]
fn tasks_have_rows() {
    let page = "xtask/README.md";
    let code = read("xtask/src/main.rs");
    let help = code.split("const HELP").nth(1).unwrap().split("\";").next().unwrap();
    let tasks = help.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    compare(page, rows(page, "## Tasks"), tasks.map(str::to_owned));
}

#[test]
fn metrics_have_rows() {
    let page = "docs/reference/metrics.md";
    // `/metrics` adds these endings to the names in the code.
    let base = |name: &str| {
        let endings = ["_total", "_info", "_seconds"];
        endings.into_iter().fold(name, str::trim_end_matches).to_owned()
    };
    let files = [
        "mod",
        "gossip",
        "locks",
        "jobs",
        "limits",
        "failover",
        "multi_master",
        "certificates",
        "latency",
    ];
    let code = files.map(|file| read(&format!("crates/quorate-api/src/metrics/{file}.rs")));
    let names =
        code.iter().flat_map(|text| text.split('"')).filter(|it| it.starts_with("quorate_"));
    compare(page, rows(page, "# Metrics").iter().map(|row| base(row)).collect(), names.map(base));
}

#[test]
fn events_have_rows() {
    let page = "docs/operations/monitoring.md";
    // The code has `(INFO, "founded", format!(..))`.
    let event = |text: &str| text.split_once("\", ").map(|(name, _)| name.to_owned());
    let code = read("crates/quorate-machine/src/event.rs");
    let (code, _) = code.split_once("fn describe_packet").expect("the events that are only logged");
    let levels = ["INFO, \"", "WARN, \"", "ERROR, \"", "DEBUG, \""];
    let events = levels.iter().flat_map(|level| code.split(level).skip(1).filter_map(event));
    let events = events.chain(["missed".to_owned()]);
    compare(page, rows(page, "## Events"), events);
}

#[test]
fn exit_codes_have_rows() {
    let page = "docs/operations/deploy.md";
    let code = read("crates/quorate-node/src/exit.rs");
    let exits = code.lines().filter_map(|line| line.split_once(" = ")?.1.strip_suffix(','));
    compare(page, rows(page, "## Exit codes"), exits.chain(["0"]).map(str::to_owned));
}

#[test]
fn limits_agree_with_the_code() {
    let page = "docs/reference/limits.md";
    let text = without_links(&read(page));
    let definitions = include_str!("limits.txt");
    let mut defined = Vec::new();
    for line in definitions.lines().skip(2) {
        let cells: Vec<&str> = line.split(" | ").collect();
        let [limit, value, file, quotes @ ..] = &cells[..] else { panic!("limits.txt: {line}") };
        for quote in quotes {
            let is_there = read(file).contains(quote);
            assert!(is_there, "{file} lacks `{quote}`: correct limits.txt and {page}");
        }
        defined.push(format!("{limit} | {value}"));
    }

    let limit_and_value = |row: &str| Some(row.rsplit_once(" | ")?.0.to_owned());
    let rows = text.lines().filter_map(|line| line.strip_prefix("| "));
    let rows = rows.filter(|row| !row.starts_with("limit |")).filter_map(limit_and_value);
    compare(page, rows.collect(), defined.into_iter());

    for line in read("crates/quorate-kv/src/protocol/limits.rs").lines() {
        let limit = line.strip_prefix("    pub ").and_then(|field| field.strip_suffix(": u64,"));
        let is_there = limit.is_none_or(|limit| definitions.contains(&format!("| {limit}: ")));
        assert!(is_there, "limits.txt and {page} lack a limit: add a row for {}", line.trim());
    }
}
