//! The dashboard in a real browser, while the leader is killed and an operator moves the primary.

use quorate_tests::{Browser, Cluster, ClusterOptions, skip};

/// Chooses an action, confirms it with `word`, and sends it with `token`.
fn order(browser: &mut Browser, action: &str, word: &str, token: &str) {
    let script = format!(
        "(() => {{
            const select = document.querySelector('#actions select');
            const wanted = [...select.options].find((option) => option.text === '{action}');
            if (!wanted) return [...select.options].map((option) => option.text).join(', ');
            select.value = wanted.value;
            document.querySelector('#actions form').requestSubmit();
            document.getElementById('word').value = '{word}';
            document.getElementById('order-token').value = '{token}';
            document.querySelector('dialog form').requestSubmit();
            return 'sent';
        }})()"
    );
    assert_eq!(browser.evaluate(&script).expect("the script runs"), "sent");
}

#[test]
fn an_open_page_shows_a_killed_leader_and_moves_the_primary() {
    let Some(program) = Browser::find() else {
        return skip("the dashboard in a browser", "no Chromium or Chrome is installed");
    };
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("quorate.toml");
    std::fs::write(&file, "[api]\ntoken = 'a-secret-of-the-test'\n").expect("a file");

    let mut cluster = Cluster::start(ClusterOptions::default().with_flags(&[
        "--enable",
        "failover",
        "--config",
        &file.display().to_string(),
    ]))
    .expect("it starts");
    // The API of these nodes wants a token, so their probes tell whether they are ready.
    let leads = |node: &usize| cluster.client(*node).probe("/leader");
    let leader = cluster.until(|| (0..3).find(leads));
    let [seen, other] = [1, 2].map(|step| (leader + step) % 3);

    let url = format!("http://{}/", cluster.api_address(seen));
    let mut browser = Browser::open(&program, &url).expect("the browser starts");
    browser.wait_for("This node needs a token").expect("the page asks");
    let token = "sessionStorage.setItem('quorate:', 'a-secret-of-the-test'); location.reload()";
    browser.evaluate(token).expect("the script runs");
    browser.wait_for("All is well").expect("the page shows a healthy cluster");

    let dead = cluster.id(leader).to_owned();
    cluster.kill(leader);
    browser.wait_for(&format!("{dead} is not responding")).expect("the page shows the dead node");
    browser.wait_for(&format!("Start {dead} again")).expect("the page says what to do");
    cluster.start_node(leader).expect("the node starts");
    browser.wait_for("All is well").expect("the page shows the healthy cluster again");

    // The primary may be any node, so move the role to one node and then to another one.
    for node in [seen, other] {
        let id = cluster.id(node);
        if cluster.client(node).probe("/primary") {
            continue;
        }
        let action = format!("Make {id} primary");
        browser.wait_for(&action).expect("the node is ready to become primary");
        order(&mut browser, &action, id, "wrong");
        browser.wait_for("Authorization: Bearer").expect("a wrong token is refused");
        order(&mut browser, &action, id, "a-secret-of-the-test");
        browser.wait_for(&format!("{action}: done.")).expect("the role moves");
        assert!(cluster.client(node).probe("/primary"), "{}", cluster.logs());
    }
}
