//! [`InPython`]: a column that a Python process times.

use std::path::Path;
use std::process::Stdio;

use anyhow::{Context as _, Result};
use futures_util::future::LocalBoxFuture;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use super::columns::Caller;
use super::loads::Load;

pub(super) struct InPython {
    requests: ChildStdin,
    responses: Lines<BufReader<ChildStdout>>,
    _process: Child,
}

impl InPython {
    pub(super) fn start(python: &Path, arguments: &[&str]) -> Result<Self> {
        let worker = concat!(env!("CARGO_MANIFEST_DIR"), "/python/features/worker.py");
        let mut command = Command::new(python);
        command.args(["-B", worker]).args(arguments).kill_on_drop(true);
        let process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut process = process.with_context(|| format!("cannot start {}", python.display()))?;
        Ok(Self {
            requests: process.stdin.take().context("it has a pipe")?,
            responses: BufReader::new(process.stdout.take().context("it has a pipe")?).lines(),
            _process: process,
        })
    }

    async fn ask(&mut self, command: &str, load: &Load) -> Result<Option<f64>> {
        const FAILED: &str = "the Python process has failed; its error is above";
        let request = format!("{}\n", json!([command, load]));
        self.requests.write_all(request.as_bytes()).await.context(FAILED)?;
        Ok(serde_json::from_str(&self.responses.next_line().await?.context(FAILED)?)?)
    }
}

impl Caller for InPython {
    fn fill<'a>(&'a mut self, load: &'a Load) -> LocalBoxFuture<'a, Result<()>> {
        Box::pin(async { self.ask("fill", load).await.map(drop) })
    }

    fn time<'a>(&'a mut self, load: &'a Load) -> LocalBoxFuture<'a, Result<Option<f64>>> {
        Box::pin(self.ask("time", load))
    }
}
