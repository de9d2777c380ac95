//! The files of `quoratectl setup` during a rotation of the tokens. `external/setup` runs one.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use regex::Regex;

use super::setup::{append, changed_by, check_refused, files, setup_ok};

const TWO: &str = "shop n1=10.77.2.1 n2=10.77.2.2";

/// The files whose tokens the operator and the timer use.
const OWN: [&str; 3] = ["operator.env", "n1/operator.env", "n1/backup.env"];

/// The files that the operator hands out.
const HANDED_OUT: [&str; 2] = ["application.env", "metrics.token"];

fn tokens_in(at: &Path, names: &[&str]) -> BTreeSet<String> {
    let files = files(at);
    let token = Regex::new("[0-9a-f]{64}").expect("a pattern");
    let found = names.iter().flat_map(|name| token.find_iter(&files[*name]));
    found.map(|it| it.as_str().to_owned()).collect()
}

#[test]
fn each_token_is_accepted_before_it_is_used_and_unused_before_it_is_revoked() {
    let directory = tempfile::tempdir().unwrap();
    let at = directory.path();
    setup_ok(at, TWO);
    append(at, "cluster.toml", "# rack 7");
    let accepted = || tokens_in(at, &["n1/quorate.toml"]);
    let old = accepted();

    assert!(setup_ok(at, "shop --new-tokens").contains("n2/install.sh --restart"));
    let new = &accepted() - &old;
    assert!(new.len() == 4 && accepted().is_superset(&old));
    assert!(tokens_in(at, &OWN).is_subset(&old) && tokens_in(at, &HANDED_OUT).is_subset(&new));
    check_refused(at, "shop --new-tokens", "--revoke-old-tokens");
    assert!(setup_ok(at, "shop n3=10.77.2.3").contains("The old tokens still work"));

    let printed = setup_ok(at, "shop --revoke-old-tokens");
    assert!(printed.contains("n2/install.sh --restart") && !printed.contains("still work"));
    assert_eq!(accepted(), new);
    let has_old = |(_, text): &(String, String)| old.iter().any(|token| text.contains(token));
    let holders: Vec<_> = files(at).into_iter().filter(has_old).map(|(name, _)| name).collect();
    assert_eq!(holders, ["revoked.toml"]);
    assert!(files(at)["cluster.toml"].contains("# rack 7"));
    assert_eq!(changed_by(at, "shop --revoke-old-tokens"), [""; 0]);
}

#[test]
fn a_token_cannot_be_replaced_in_one_step() {
    let directory = tempfile::tempdir().unwrap();
    let at = directory.path();
    setup_ok(at, TWO);
    let record = files(at)["cluster.toml"].clone();
    for token in tokens_in(at, &["n1/quorate.toml"]) {
        let edited = record.replace(&token, &"e".repeat(64));
        fs::write(at.join("quorate-shop/cluster.toml"), edited).unwrap();
        check_refused(at, "shop", "--new-tokens");
    }
}
