//! [`Page`]: the dashboard, driven by its visible labels and the keyboard. Each step panics if it fails.

use std::fmt::Display;
use std::path::Path;

use quorate_tests::{Browser, PATIENCE, wait_until};
use serde_json::{Value, json};

pub(super) const DESKTOP: (u32, u32) = (1_280, 800);
pub(super) const PHONE: (u32, u32) = (390, 720);

pub(super) struct Page(pub(super) Browser);

impl Page {
    pub(super) fn open(program: &Path, address: impl Display) -> Self {
        let browser = Browser::open(program, &format!("http://{address}"));
        let mut page = Self(browser.expect("the browser starts"));
        page.resize(DESKTOP);
        page
    }

    pub(super) fn signed_in(program: &Path, address: impl Display, token: &str) -> Self {
        let mut page = Self::open(program, address);
        page.sees("This node needs a token");
        page.sign_in(token);
        page.sees("as seen by");
        page
    }

    pub(super) fn sign_in(&mut self, token: &str) {
        self.fill("#token", token);
        self.press("Enter");
    }

    pub(super) fn resize(&mut self, (width, height): (u32, u32)) {
        let size =
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.0.call("Emulation.setDeviceMetricsOverride", size).expect("the browser responds");
    }

    #[track_caller]
    pub(super) fn value(&mut self, expression: &str) -> Value {
        self.0.evaluate(expression).expect("the script runs")
    }

    #[track_caller]
    pub(super) fn text(&mut self) -> String {
        self.value("document.body.innerText").as_str().expect("text").to_owned()
    }

    #[track_caller]
    pub(super) fn sees(&mut self, text: &str) {
        self.0.wait_for(text).expect("the page shows the text");
    }

    /// Waits until `expression` has the value `expected`.
    #[track_caller]
    pub(super) fn until(&mut self, expression: &str, expected: impl Into<Value>) {
        let expected = expected.into();
        let mut last = None;
        wait_until(PATIENCE, || {
            last = self.0.evaluate(expression).ok();
            last.as_ref().filter(|value| **value == expected).map(drop)
        });
        assert_eq!(last, Some(expected), "{expression} in: {}", self.text());
    }

    /// Waits until the first rows of the first table have these names.
    #[track_caller]
    pub(super) fn lists_first(&mut self, names: &[&str]) {
        let rows = "[...document.querySelector('tbody').rows]";
        let first = format!(
            "{rows}.slice(0, {}).map((row) => row.querySelector('bdi').innerText)",
            names.len()
        );
        self.until(&first, names);
    }

    /// Waits for the button or link `label`, and gives it the focus.
    #[track_caller]
    pub(super) fn focus(&mut self, label: &str) {
        let found = control(label);
        self.until(&format!("{found}?.focus(), document.activeElement === {found}"), true);
    }

    /// Activates the button or link `label` with the keyboard.
    #[track_caller]
    pub(super) fn choose(&mut self, label: &str) {
        self.focus(label);
        self.press("Enter");
    }

    pub(super) fn offers(&mut self, label: &str) -> bool {
        self.value(&format!("Boolean({})", control(label))) == true
    }

    /// Replaces the text of an input.
    #[track_caller]
    pub(super) fn fill(&mut self, selector: &str, text: &str) {
        let input = format!("document.querySelector('{selector}')");
        self.until(
            &format!("{input}.focus(), {input}.select(), document.activeElement === {input}"),
            true,
        );
        self.0.call("Input.insertText", json!({ "text": text })).expect("the browser responds");
    }

    pub(super) fn search(&mut self, text: &str) {
        // A link that was just chosen resets the search box, but only in a later task of the browser.
        self.until("known.url === urlWith({})", true);
        self.fill("[type=search]", text);
    }

    /// Presses `Enter`, `Tab` or `Escape`.
    pub(super) fn press(&mut self, key: &str) {
        let (code, text) = match key {
            "Enter" => (13, "\r"),
            "Tab" => (9, ""),
            _ => (27, ""),
        };
        for kind in ["keyDown", "keyUp"] {
            let event =
                json!({"type": kind, "key": key, "windowsVirtualKeyCode": code, "text": text});
            self.0.call("Input.dispatchKeyEvent", event).expect("the browser responds");
        }
    }

    /// Chooses an action, and confirms it with `word`.
    #[track_caller]
    pub(super) fn send(&mut self, action: &str, word: &str) {
        self.choose(action);
        self.fill("#action-word", word);
        self.press("Enter");
    }

    /// As [`send`](Self::send), and waits for its success.
    #[track_caller]
    pub(super) fn act(&mut self, action: &str, word: &str) {
        self.send(action, word);
        let result = "document.querySelector('#result .good span')?.innerText";
        self.until(&format!("{result}.startsWith({})", json!(action)), true);
    }

    /// Checks the layout on a phone, in a narrow window and on a desktop.
    #[track_caller]
    pub(super) fn is_readable(&mut self) {
        for size in [PHONE, (1_101, 800), DESKTOP] {
            self.resize(size);
            assert_eq!(self.value(include_str!("layout.js")), json!([]), "{size:?}");
        }
    }
}

/// The script that finds the visible button or link `label`.
fn control(label: &str) -> String {
    let label = json!(label);
    format!(
        "[...document.querySelectorAll('a, button, summary')].find((it) => it.checkVisibility() && (it.ariaLabel ?? it.innerText) === {label})"
    )
}
