//! The manual's ticket server in Python, followed as a reader would: from its blocks, in an empty folder.

use std::{fs, process::Command};

use super::pages::Page;
use crate::support::{code, run, scratch_for_programs, stderr, stdout};

const PYTHON: &str = "/usr/bin/python3";
/// The line that the page tells the reader to add.
const REMEDY: &str = r#"db.execute("PRAGMA synchronous = EXTRA")"#;

/// Which seed and which ticket it is may depend on the versions of Python and SQLite.
fn without_numbers(line: &str) -> String {
    line.replace(|letter: char| letter.is_ascii_digit(), "")
}

#[test]
fn a_ticket_is_sold_twice_until_the_line_is_added() {
    let asked = Command::new(PYTHON).args(["-c", "import http.server, sqlite3"]).output();
    if !asked.is_ok_and(|output| output.status.success()) {
        dacapo_testkit::skip(&format!("there is no {PYTHON} with sqlite3"));
        return;
    }
    let (scratch, page) = (scratch_for_programs("readme-tickets"), Page::of("docs/guides/programs.md"));
    let save = |file: &str, lines: &[String]| fs::write(scratch.path().join(file), lines.join("\n")).expect("is saved");
    let mut server = page.block("server");
    save("tickets.py", &server);
    save("workload.lua", &page.block("tickets' workload"));
    let commands = page.commands();
    let arguments = commands.iter().filter_map(super::pages::Command::of_dacapo).find(|all| all.contains(&"--program"));
    let mut arguments = [arguments.expect("the command is shown"), vec!["--no-shrink"]].concat();

    let found = run(scratch.path(), &arguments);
    assert_eq!(code(&found), 1, "{found:?}");
    let printed = stdout(&found);
    let picture = printed.lines().find_map(|line| line.strip_prefix("picture")).expect("it names a picture").trim();
    assert!(scratch.join(picture).is_file() && !stderr(&found).contains("error:"), "{found:?}");
    for shown in page.block("ticket sold twice").iter().skip(1).filter(|line| *line != "…") {
        assert!(printed.lines().any(|line| without_numbers(line) == without_numbers(shown)), "{shown}\n{printed}");
    }

    assert!(page.text().contains(&format!("Add `{REMEDY}` after the line with `connect`")));
    let connects = server.iter().position(|line| line.contains("connect")).expect("it connects");
    server.insert(connects + 1, format!("        {REMEDY}"));
    save("tickets.py", &server);
    // The seeds up to the one that has failed decide.
    let failed = printed.lines().find_map(|line| line.strip_prefix("failed: seed ")?.split(' ').next());
    let seeds = arguments.iter().position(|word| *word == "--seeds").expect("they are limited") + 1;
    arguments[seeds] = dacapo_testkit::repeats(failed.expect("it is named"), arguments[seeds]);
    let mended = run(scratch.path(), &arguments);
    assert_eq!(code(&mended), 0, "{mended:?}");
}
