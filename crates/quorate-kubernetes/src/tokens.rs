//! [`Tokens`]: draws fencing tokens from the counter, with one write for all callers that are waiting.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use k8s_openapi::api::coordination::v1::Lease;
use quorate_core::{FencingToken, Unanswered};
use tokio::sync::Mutex;

use crate::api::Api;
use crate::objects::{COUNTER, TOKEN, blank, number, set_number};

#[derive(Default)]
pub(crate) struct Tokens {
    /// Numbers the callers as they arrive.
    arrivals: AtomicU64,
    last_draw: Mutex<Draw>,
}

/// Consecutive tokens for the callers that had arrived before they were drawn.
#[derive(Default)]
struct Draw {
    callers: Range<u64>,
    first_token: u64,
}

impl Tokens {
    /// A token that is higher than all that were drawn before this call began.
    pub(crate) async fn next(&self, api: &Api) -> Result<FencingToken, Unanswered> {
        let caller = self.arrivals.fetch_add(1, Ordering::SeqCst);
        let mut last = self.last_draw.lock().await;
        if !last.callers.contains(&caller) {
            let callers = caller..self.arrivals.load(Ordering::SeqCst);
            let first_token = draw(api, callers.end - callers.start).await?;
            *last = Draw { callers, first_token };
        }
        Ok(FencingToken(last.first_token + (caller - last.callers.start)))
    }
}

/// Returns the first of `count` new tokens.
async fn draw(api: &Api, count: u64) -> Result<u64, Unanswered> {
    loop {
        let mut counter: Lease = api.get(COUNTER).await?.unwrap_or_else(|| blank(COUNTER));
        // The clock keeps the tokens rising if the counter is lost with its namespace or cluster.
        let now = u64::try_from(quorate_core::since_1970().as_micros()).unwrap_or(0);
        let first = now.max(number(&counter, TOKEN) + 1);
        set_number(&mut counter, TOKEN, first + count - 1);
        if api.put(&counter).await?.is_some() {
            return Ok(first);
        }
    }
}
