//! The book has every page of the manual, and the paths that programs print lead to pages.

use std::{collections::BTreeSet, path::Path};

use crate::tree::{anchors, files, read};

/// The pages below `docs/`, by their paths from there.
fn pages() -> BTreeSet<String> {
    let mut pages = BTreeSet::new();
    for path in files().iter().filter(|path| path.extension().is_some_and(|extension| extension == "md")) {
        if let Ok(page) = path.strip_prefix("docs") {
            pages.insert(page.to_string_lossy().into_owned());
        }
    }
    pages
}

/// The text and the target of the first link in a line.
fn link(line: &str) -> Option<(&str, &str)> {
    let (text, rest) = line.split_once('[')?.1.split_once("](")?;
    Some((text, rest.split_once(')')?.0))
}

fn page_text(page: &str) -> String {
    read(Path::new("docs").join(page))
}

#[test]
fn the_summary_lists_every_page_for_users_by_its_title() {
    let mut listed = BTreeSet::new();
    // An entry without a page is the title of a group.
    for (text, page) in page_text("SUMMARY.md").lines().filter_map(link).filter(|(_, page)| !page.is_empty()) {
        assert_eq!(page_text(page).lines().find_map(|line| line.strip_prefix("# ")), Some(text), "the title of {page}");
        listed.insert(page.to_owned());
    }
    let mut for_users = pages();
    for_users.retain(|page| !page.starts_with("internals/") && !["FORMATS.md", "SUMMARY.md"].contains(&page.as_str()));
    let differing: Vec<_> = for_users.symmetric_difference(&listed).collect();
    assert!(differing.is_empty(), "docs/SUMMARY.md must list exactly the pages for users: {differing:?}");
}

#[test]
fn the_sections_of_the_architecture_that_properties_name_are_there() {
    let sections = anchors(&read("ARCHITECTURE.md"));
    for section in ["what-is-promised", "the-rules-of-the-bus", "the-rules-of-services"] {
        assert!(sections.contains(section), "ARCHITECTURE.md lacks {section}");
    }
}

#[test]
fn every_page_and_heading_that_the_source_names_is_there() {
    let pages = pages();
    let is_source = |path: &Path| {
        let extension = path.extension().and_then(std::ffi::OsStr::to_str);
        let is_foreign = path.iter().any(|part| part == "released" || part == "last_release" || part == "node_modules");
        !is_foreign && matches!(extension, Some("rs" | "py" | "ts" | "cjs" | "lua" | "toml" | "yaml" | "json"))
    };
    let mut named = 0;
    for file in files().iter().filter(|path| is_source(path)) {
        for rest in read(file).split("docs/").skip(1) {
            let is_end = |letter: char| !letter.is_ascii_alphanumeric() && !"/.#_-".contains(letter);
            let target = rest.split(is_end).next().unwrap_or_default().trim_end_matches('.');
            let (page, heading) = target.split_once('#').unwrap_or((target, ""));
            if Path::new(page).extension().is_some_and(|extension| extension == "md") {
                let is_there =
                    pages.contains(page) && (heading.is_empty() || anchors(&page_text(page)).contains(heading));
                assert!(is_there, "{} names docs/{target}, which has moved or is not there", file.display());
                named += 1;
            }
        }
    }
    assert!(named > 50, "paths were looked at: {named}");
}
