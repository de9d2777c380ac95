//! `quoratectl events`: what happened at one node.

use std::io::BufRead as _;
use std::time::{Duration, SystemTime};

use clap::Args;
use serde_json::Value;

use super::http_client::{Received, encode, next_event};
use super::{Api, pause};
use crate::exit::CommandError;
use crate::output::{is_output_closed, print_line, printable};

/// Shows the recent events of a node: elections, lost and returned members, rolled-back writes
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Events {
    /// Also show new events, until Ctrl-C
    #[arg(short, long)]
    watch: bool,
}

/// The interval between attempts to reach a node that does not respond.
const RETRY: Duration = Duration::from_secs(1);

/// How long one stream is read. A watch then continues with another one.
const STREAM_MAX: Duration = Duration::from_secs(15);

impl Events {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        // A stream without `after` begins with the id of the newest event.
        let newest = next_event(api.follow("/v1/events", Some(STREAM_MAX))?.lines())
            .map(|received| received.id);
        let mut last = "0".to_owned();
        loop {
            let mut stream = match api
                .follow(&format!("/v1/events?after={}", encode(&last)), Some(STREAM_MAX))
            {
                Ok(stream) => stream.lines(),
                // The node is restarting, or the network is partitioned.
                Err(CommandError::Failed(_) | CommandError::Later(_))
                    if self.watch && last != "0" =>
                {
                    pause(RETRY);
                    continue;
                }
                Err(error) => return Err(error),
            };
            while let Some(Received { id, event }) = next_event(&mut stream) {
                if let Some(event) = event {
                    show(api, &event);
                }
                if is_output_closed() || (!self.watch && newest.as_ref() == Some(&id)) {
                    return Ok(());
                }
                last = id;
            }
            if !self.watch {
                return Err(CommandError::Failed(
                    "the list may be incomplete, because the node is shutting down or a load balancer is in between: query a running node directly".to_owned(),
                ));
            }
            pause(RETRY);
        }
    }
}

fn show(api: &Api, event: &Value) {
    if api.output.print_json(event) {
        return;
    }
    let Some(text) = event["text"].as_str() else { return };
    let since = Duration::from_millis(event["time_ms"].as_u64().unwrap_or(0));
    let time = humantime::format_rfc3339_seconds(SystemTime::UNIX_EPOCH + since);
    print_line(&format!("{time}  {}", printable(text)));
}
