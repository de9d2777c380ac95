//! A headless Chromium with one page, driven by its `DevTools` protocol.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::clock::{PATIENCE, wait_until};

/// A running browser. Dropping it ends the process.
#[derive(Debug)]
pub struct Browser {
    process: Child,
    commands: File,
    answers: BufReader<File>,
    /// The page, as the protocol names it.
    session: String,
    last: u64,
    _directory: TempDir,
}

impl Browser {
    /// The path of an installed Chromium or Chrome.
    #[must_use]
    pub fn find() -> Option<PathBuf> {
        let names = ["chromium", "chromium-browser", "google-chrome"];
        let path = std::env::var_os("PATH")?;
        let files = std::env::split_paths(&path).flat_map(|folder| names.map(|it| folder.join(it)));
        files.into_iter().find(|file| file.is_file())
    }

    /// Starts `program` and opens `url`, in a window of 1,100 x 1,200 pixels.
    ///
    /// # Errors
    ///
    /// Those of the operating system, and errors that the browser reports.
    pub fn open(program: &Path, url: &str) -> io::Result<Self> {
        let directory = tempfile::Builder::new().prefix("browser-").tempdir()?;
        // The browser reads commands from descriptor 3 and answers at 4, which the shell can open.
        // Root may not use the sandbox. The browser opens only the page of the test.
        let script = "mkfifo \"$1/in\" \"$1/out\" && exec \"$0\" --headless=new --no-sandbox \
                      --disable-gpu --disable-dev-shm-usage --no-first-run --window-size=1100,1200 \
                      --disable-background-networking --remote-debugging-pipe \
                      --user-data-dir=\"$1/profile\" about:blank 3<\"$1/in\" 4>\"$1/out\"";
        let mut shell = Command::new("sh");
        shell.args(["-c", script]).arg(program).arg(directory.path());
        let process =
            shell.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        let pipe = |name| directory.path().join(name);
        wait_until(PATIENCE, || (pipe("in").exists() && pipe("out").exists()).then_some(()))
            .ok_or_else(|| io::Error::new(io::ErrorKind::TimedOut, "the browser does not start"))?;
        // Opening a pipe waits for the other side: in the same order as in the shell.
        let commands = File::options().write(true).open(pipe("in"))?;
        let answers = BufReader::new(File::open(pipe("out"))?);
        let mut browser = Self {
            process,
            commands,
            answers,
            session: String::new(),
            last: 0,
            _directory: directory,
        };
        let target = browser.call("Target.createTarget", json!({"url": url}))?;
        browser.attach(&target["targetId"])?;
        Ok(browser)
    }

    fn attach(&mut self, target: &Value) -> io::Result<()> {
        self.session.clear();
        let attach = json!({"targetId": target, "flatten": true});
        let attached = self.call("Target.attachToTarget", attach)?;
        attached["sessionId"].as_str().unwrap_or_default().clone_into(&mut self.session);
        Ok(())
    }

    /// Continues in the tab whose URL begins with `url`, once the page has opened it.
    ///
    /// # Errors
    ///
    /// `TimedOut`, and those of the pipe.
    pub fn switch_to(&mut self, url: &str) -> io::Result<()> {
        let tab = wait_until(PATIENCE, || {
            let targets = self.call("Target.getTargets", json!({})).ok()?;
            let is_wanted =
                |tab: &&Value| tab["url"].as_str().is_some_and(|it| it.starts_with(url));
            targets["targetInfos"].as_array()?.iter().find(is_wanted).cloned()
        });
        let tab = tab.ok_or_else(|| io::Error::new(io::ErrorKind::TimedOut, "no such tab"))?;
        self.attach(&tab["targetId"])
    }

    /// The value of a JavaScript expression on the page. It waits for a promise.
    ///
    /// # Errors
    ///
    /// Those of the pipe, and errors of the script.
    pub fn evaluate(&mut self, expression: &str) -> io::Result<Value> {
        let script = json!({"expression": expression, "returnByValue": true, "awaitPromise": true, "userGesture": true});
        let answer = self.call("Runtime.evaluate", script)?;
        match answer.get("exceptionDetails") {
            Some(error) => Err(io::Error::other(error.to_string())),
            None => Ok(answer["result"]["value"].clone()),
        }
    }

    /// Waits until the visible text of the page contains `text`. Otherwise the error has the page's text.
    ///
    /// # Errors
    ///
    /// `TimedOut`, and those of [`evaluate`](Self::evaluate).
    pub fn wait_for(&mut self, text: &str) -> io::Result<()> {
        let mut seen = String::new();
        let found = wait_until(PATIENCE, || {
            match self.evaluate("document.body ? document.body.innerText : ''") {
                Ok(page) => seen = page.as_str().unwrap_or_default().to_owned(),
                Err(error) => seen = error.to_string(),
            }
            seen.contains(text).then_some(())
        });
        found.ok_or_else(|| {
            io::Error::new(io::ErrorKind::TimedOut, format!("no `{text}` in: {seen}"))
        })
    }

    /// Sends a command of the protocol and returns its result. Events are ignored.
    ///
    /// # Errors
    ///
    /// Those of the pipe, and errors that the browser reports.
    pub fn call(&mut self, method: &str, parameters: Value) -> io::Result<Value> {
        self.last += 1;
        let mut command = json!({"id": self.last, "method": method, "params": parameters});
        if !self.session.is_empty() {
            command["sessionId"] = json!(self.session);
        }
        self.commands.write_all(format!("{command}\0").as_bytes())?;
        loop {
            let mut message = Vec::new();
            if self.answers.read_until(0, &mut message)? == 0 {
                return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the browser has ended"));
            }
            message.pop();
            let mut message: Value = serde_json::from_slice(&message)?;
            if message["id"] == self.last {
                return match message.get("error") {
                    Some(error) => Err(io::Error::other(format!("{method}: {error}"))),
                    None => Ok(message["result"].take()),
                };
            }
        }
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // The browser ends its own processes. An error means that it has ended already.
        let _ = self.call("Browser.close", json!({}));
        let _ = wait_until(PATIENCE, || self.process.try_wait().ok().flatten());
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
