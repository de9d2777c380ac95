//! Filters and pages the lists of the dashboard.

use serde::{Deserialize, Serialize};

/// The rows that a request asks for.
#[derive(Debug, Deserialize)]
#[serde(default)]
pub(super) struct Selection {
    /// A text to search for.
    q: Search,
    /// Only the rows in this group. Each list has its own groups.
    only: String,
    /// Only the jobs of this instance.
    instance: Option<String>,
    /// From 1.
    page: usize,
    #[serde(skip)]
    page_size: usize,
}

impl Default for Selection {
    fn default() -> Self {
        Self { q: Search::default(), only: String::new(), instance: None, page: 1, page_size: 50 }
    }
}

/// A text that matches in upper and lower case.
#[derive(Debug, Default, Deserialize)]
#[serde(from = "String")]
struct Search {
    typed: String,
    lower_case: String,
}

impl From<String> for Search {
    fn from(text: String) -> Self {
        let typed = text.trim().to_owned();
        Self { lower_case: typed.to_lowercase(), typed }
    }
}

/// Where a page lies in its list.
#[derive(Debug, Serialize)]
pub(super) struct Position {
    /// How many rows the selection has.
    matching: usize,
    page: usize,
    pages: usize,
}

impl Selection {
    /// The first few rows, for the overview.
    pub(super) fn brief() -> Self {
        Self { page_size: 5, ..Self::default() }
    }

    /// Whether the search finds a row with `texts`.
    pub(super) fn finds<T: AsRef<str>>(&self, texts: impl IntoIterator<Item = T>) -> bool {
        let wanted = &self.q.lower_case;
        wanted.is_empty() || texts.into_iter().any(|it| it.as_ref().to_lowercase().contains(wanted))
    }

    /// Whether `name` is exactly what was typed. That row comes first, however many others contain its name.
    pub(super) fn names(&self, name: &[u8]) -> bool {
        self.q.typed.as_bytes() == name
    }

    /// Whether a row that is in `groups` is wanted.
    pub(super) fn wants<'a>(&self, groups: impl IntoIterator<Item = &'a str>) -> bool {
        self.only.is_empty() || groups.into_iter().any(|group| group == self.only)
    }

    pub(super) fn instance(&self) -> Option<&str> {
        self.instance.as_deref()
    }

    /// The requested page of `rows`, or the last one if the list has become shorter.
    pub(super) fn page_of<'a, T>(&self, rows: &'a [T]) -> (&'a [T], Position) {
        let pages = rows.len().div_ceil(self.page_size).max(1);
        let page = self.page.clamp(1, pages);
        let shown = rows.chunks(self.page_size).nth(page - 1).unwrap_or_default();
        (shown, Position { matching: rows.len(), page, pages })
    }
}
