//! Every link in the manual, and every page that the code names, exists. The pages read well as plain Markdown.

use std::fs;
use std::path::{Path, PathBuf};

fn root() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
}

/// The files below `folder` with one of the `extensions`, without hidden directories and build output.
fn files(folder: &Path, extensions: &[&str]) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).expect("a directory").map(|it| it.expect("an entry").path());
    let visit = |path: PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        match path.is_dir() {
            true if name.starts_with('.') || name == "target" => Vec::new(),
            true => files(&path, extensions),
            false if extensions.iter().any(|it| name.ends_with(it)) => vec![path],
            false => Vec::new(),
        }
    };
    entries.flat_map(visit).collect()
}

/// The text of a page outside of its code blocks.
fn prose(page: &Path) -> String {
    fs::read_to_string(page).expect("text").split("```").step_by(2).collect()
}

fn links(page: &Path) -> Vec<String> {
    let text = prose(page).replace("src=\"", "](");
    let targets = text.split("](").skip(1).filter_map(|rest| rest.split([')', '"']).next());
    targets.map(str::to_owned).collect()
}

/// The anchors that GitHub gives to the headings of a page.
fn anchors(page: &Path) -> Vec<String> {
    let anchor = |heading: &str| {
        let heading = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        heading.chars().filter(|it| it.is_alphanumeric() || "-_".contains(*it)).collect()
    };
    prose(page).lines().filter(|line| line.starts_with('#')).map(anchor).collect()
}

#[test]
fn every_link_leads_to_a_file_and_its_heading() {
    let mut broken = Vec::new();
    let mut checked = 0;
    for page in files(root(), &[".md"]) {
        for link in links(&page).iter().filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            if !target.exists()
                || !anchor.is_empty() && !anchors(&target).iter().any(|it| it == anchor)
            {
                broken.push(format!("{}: {link}", page.display()));
            }
            checked += 1;
        }
    }
    assert!(broken.is_empty() && checked > 300, "{checked} links, broken:\n{}", broken.join("\n"));
}

#[test]
fn the_index_lists_every_page() {
    let index = root().join("docs/README.md");
    let listed: Vec<PathBuf> = links(&index).iter().map(|it| index.with_file_name(it)).collect();
    for page in files(&root().join("docs"), &[".md"]) {
        assert!(page == index || listed.contains(&page), "the index lacks {}", page.display());
    }
}

#[test]
fn every_page_that_a_message_or_comment_names_exists() {
    for file in files(root(), &[".rs", ".yaml", ".html", ".txt", ".toml"]) {
        let text = fs::read_to_string(&file).expect("text");
        let is_end = |it: char| !it.is_alphanumeric() && !"/-_.".contains(it);
        let names = text.split("docs/").skip(1).filter_map(|rest| rest.split(is_end).next());
        for name in names.map(|it| it.trim_end_matches('.')).filter(|it| it.contains(".md")) {
            assert!(root().join("docs").join(name).is_file(), "{} names {name}", file.display());
        }
    }
}

#[test]
fn no_example_has_lines_that_only_rustdoc_hides() {
    for page in files(root(), &[".md"]) {
        let text = fs::read_to_string(&page).expect("text");
        let examples = text.split("```").skip(1).step_by(2).filter(|it| it.starts_with("rust"));
        for line in examples.flat_map(str::lines).map(str::trim) {
            assert!(line != "#" && !line.starts_with("# "), "{}: {line}", page.display());
        }
    }
}
