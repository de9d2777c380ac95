//! The admission of clients by token, cluster and cluster name.

use quorate::Config;
use quorate_client::{Client, ClientRefusal, DialError};
use quorate_wire::ClientGreeting;

use crate::real_nodes::node;
use crate::scripted::greet;

const TOKEN: &str = "correct horse battery staple";

#[tokio::test]
async fn a5_a_client_without_the_token_learns_nothing() {
    let (node, _data_dir) = node(|config| config.flag("cluster.client_token", TOKEN)).await;
    let address = node.address().to_string();
    let client = Client::builder()
        .token(TOKEN)
        .connect([&address])
        .await
        .expect("the node accepts the client");
    client.within(crate::WAIT_MAX).set("k", "v").await.expect("written");
    for wrong in ["", "correct horse battery stapl", "correct horse battery staplE"] {
        // A client without the token must not learn the cluster name either.
        let stranger = Client::builder().cluster_name("guess").token(wrong);
        let refused = stranger.connect([&address]).await.expect_err("no token");
        assert_eq!(refused.why, DialError::Refused(ClientRefusal::WrongToken));
    }
    // The node's thread counts a refusal after it has sent it.
    crate::within_limit(async {
        while node.stats().transport.rejected_frames.get("client_wrong_token") != Some(&3) {
            tokio::task::yield_now().await;
        }
    })
    .await;
    let shown: Vec<String> = node.config().options().map(|option| option.value).collect();
    let shown = format!("{shown:?} {:?} {client:?}", node.config());
    assert!(!shown.contains("horse"), "{shown}");
    node.shutdown().await;
}

#[tokio::test]
async fn the_old_token_works_beside_the_new_one() {
    const OLD: &str = "the token of last year";
    let (node, _data_dir) =
        node(|config| config.client_token(TOKEN).flag("cluster.old_client_token", OLD)).await;
    let address = node.address().to_string();
    for (token, is_accepted) in [(TOKEN, true), (OLD, true), ("", false)] {
        let connected = Client::builder().token(token).connect([&address]).await;
        assert_eq!(connected.is_ok(), is_accepted, "{token}");
    }
    node.shutdown().await;
}

#[test]
fn a5_errors_do_not_show_the_token() {
    let texts = [
        // A token of digits without quotes is a number in TOML.
        "[cluster]\nclient_token = 1234567890123456789\n",
        "[cluster]\nclient_token = 1234567890123456.789\n",
        "[cluster]\nclient_token = [1234567890123456789]\n",
        "[cluster]\nclient_token = \"1234567\"\n",
        "[cluster]\nclient_token = \"1234567890123456789\nport = 1\n",
        "[cluster]\nclient_token = \"1234567890123456789\"\nport = \"x\"\n",
        "[cluster]\nkeyring = [1234567890123456789]\n",
    ];
    for text in texts {
        let error = Config::builder().enable_state().file(text).build().expect_err("not in order");
        assert!(!error.to_string().contains("1234567"), "{error}");
        assert!(!format!("{error:?}").contains("1234567"), "{error:?}");
    }
}

#[tokio::test]
async fn a4_a_node_without_a_cluster_refuses_clients() {
    let seeds = ["127.0.0.1:1", "127.0.0.1:2"];
    let (node, _data_dir) = node(|config| config.seeds(seeds).min_nodes(3)).await;
    let refused = Client::connect([node.address().to_string()]).await.expect_err("no cluster");
    assert_eq!(refused.why, DialError::Refused(ClientRefusal::NoCluster));
    node.shutdown().await;
}

#[tokio::test]
async fn a_wrong_cluster_name_is_reported_at_once() {
    let (node, _data_dir) = node(|config| config.cluster_name("theirs")).await;
    let refused = Client::connect([node.address().to_string()]).await.expect_err("another name");
    let ours = "theirs".to_owned();
    let theirs = "quorate".to_owned();
    let foreign = ClientRefusal::ForeignName { ours, theirs };
    assert_eq!(refused.why, DialError::Refused(foreign));
    node.shutdown().await;
}

#[tokio::test]
async fn a_client_below_version_5_is_told_how_to_upgrade() {
    let (node, _data_dir) = node(|config| config).await;
    let (_, greeting) = greet(node.address(), quorate_wire::Versions { min: 1, max: 4 }).await;
    let ClientGreeting::Refused(ClientRefusal::Other { text }) = greeting else {
        panic!("{greeting:?}")
    };
    assert!(text.contains("to 0.1.3 first, or stop them all"), "{text}");
}
