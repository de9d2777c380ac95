//! The report of a failure must explain it.

use std::fs;

use quorate::Config;
use quorate_sim::service::Me;
use quorate_sim::{Plan, service};

/// The tutorial's bug: a read and a write in place of an update.
async fn sell(me: Me<u32>) -> anyhow::Result<()> {
    let node = me.node(Config::builder().enable_state().build()?).await?;
    let stock = node.state().collection::<u32>("stock/");
    loop {
        let left = stock.get("tea").await?.unwrap_or(20);
        if left == 0 {
            node.stopped().await;
            return Ok(());
        }
        stock.set("tea", &(left - 1)).await?;
        me.outside().call(|shipped| *shipped += 1).await;
    }
}

#[test]
fn a_report_begins_with_the_verdict_shows_values_and_names_the_files_of_the_run() {
    let shop =
        || service(3, u32::default, sell).always("we ship what we had", |shipped| *shipped <= 20);
    let report = shop().minimise_runs(20).seeds(0..20).to_string();
    println!("{report}");
    let lines: Vec<&str> = report.lines().collect();
    assert!(lines[0].ends_with(" violated an invariant: we ship what we had: 21"), "{report}");
    assert_eq!(lines[1], "It happens without any fault.");
    for part in [r#" read "stock/tea" = 1"#, r#" set "stock/tea" = 1"#, "; now 21", "`.seeds("] {
        assert!(report.contains(part), "`{part}` is missing: {report}");
    }
    assert!(!report.contains("takes effect") && !report.contains("answer arrives"), "{report}");

    let file = |extension: &str| {
        let (before, _) = report.split_once(extension).expect("the report names the file");
        let start = ["is in ", "copy "]
            .iter()
            .filter_map(|word| Some(before.rfind(word)? + word.len()))
            .max();
        fs::read_to_string(format!("{}{extension}", &before[start.expect("a sentence names it")..]))
            .unwrap()
    };
    let timeline = file(".txt");
    assert!(timeline.contains("n0 starts") && timeline.contains("; now 1\n"), "{timeline}");
    assert!(shop().minimise_runs(0).plan(Plan::from_toml(&file(".toml")).unwrap()).found.is_some());
}
