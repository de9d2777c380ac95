//! `touch` reads a key and its deadline concurrently, so they may be from different moments.

use std::sync::Arc;
use std::time::Duration;

use quorate::parts::{Found, Link, LinkWrapper, Query, ReadLevel};
use quorate::state::Revision;
use quorate::{Error, State};
use tokio::sync::watch;

/// Makes the key `seat` permanent after the first read of its deadline, and before any read of its value.
struct SaleBetweenTheReads {
    seller: State,
    is_sold: watch::Sender<bool>,
}

impl LinkWrapper for SaleBetweenTheReads {
    async fn read(
        &self,
        link: &Arc<dyn Link>,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> Result<(Found, Revision), Error> {
        let Query::Get { key } = &query else { return link.read(query, level, wait).await };
        if key == "seat" {
            self.is_sold.subscribe().wait_for(|is_sold| *is_sold).await.expect("it has a sender");
        }
        let found = link.read(query, level, wait).await;
        if !*self.is_sold.borrow() {
            self.seller.set("seat", "1").await?;
            self.is_sold.send_replace(true);
        }
        found
    }
}

#[tokio::test]
async fn a_touch_does_not_trust_a_deadline_that_is_older_than_the_value() -> anyhow::Result<()> {
    let state = quorate::connect("memory://").await?;
    state.set_with_ttl("seat", "1", Duration::from_secs(30)).await?;
    let sale = SaleBetweenTheReads { seller: state.clone(), is_sold: watch::Sender::new(false) };
    let holds = state.wrap_link(sale).collection::<u32>("").with_ttl(Duration::from_secs(60));
    holds.touch("seat").await?;
    assert_eq!(state.ttl("seat").await?, None);
    Ok(())
}
