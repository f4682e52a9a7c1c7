//! What the README and the pages below docs/ show is what happens.
//!
//! `DACAPO_UPDATE_README=1` writes what happens into the pages instead; docs/internals/contributing.md has the command.

#[expect(dead_code, clippy::print_stdout, reason = "that it compiles is what is tested")]
mod client;
pub(crate) mod commands;
#[cfg(target_os = "linux")]
mod compose;
#[expect(clippy::needless_pass_by_value, clippy::unnecessary_wraps, reason = "routes have given signatures")]
mod greeter;
mod greeting;
pub(crate) mod pages;
#[cfg(target_os = "linux")]
#[expect(clippy::needless_pass_by_value, reason = "handlers have given signatures")]
pub(crate) mod payment;
mod picture;
#[allow(dead_code, reason = "that it compiles is what is tested")]
mod plain_greeter;
#[expect(dead_code, reason = "that it compiles is what is tested")]
mod program;
#[cfg(target_os = "linux")]
mod properties;
#[cfg(target_os = "linux")]
mod python;
pub(crate) mod reader;
#[expect(dead_code, reason = "that it compiles is what is tested")]
mod router;
#[cfg(target_os = "linux")]
mod saga;
#[cfg(target_os = "linux")]
mod stock;
#[cfg(target_os = "linux")]
mod tickets;
pub(crate) mod tutorial;
#[cfg(target_os = "linux")]
pub(crate) mod typescript;

use std::{collections::BTreeSet, fs, path::Path, process::Output};

use dacapo_core::{Limits, planted::Bug};
use dacapo_properties::{Judge, Scenario as _};
use greeter::{GuestEvent, greeter};
use pages::{Page, root};

use crate::{
    reporting_order::{ROWS_MAX, rows_on_screen},
    support::{self, Scratch, code, run, stderr, stdout},
};

const SUCCESS: &str = "dacapo sim bank --seeds 10";
const FAILURE: &str = "dacapo sim --bug overdraft-unguarded";
/// How the report of a failure begins.
const VIOLATED: &str = "VIOLATED ";

#[test]
fn the_table_of_planted_bugs_names_every_bug_and_how_it_was_measured() {
    let text = Page::of("benches/planted/README.md").text();
    let (_, rest) = text.split_once("<!-- planted bugs: begin -->").expect("the table begins");
    let (table, _) = rest.split_once("<!-- planted bugs: end -->").expect("the table ends");
    for bug in Bug::ALL {
        let row = table.lines().find(|line| line.starts_with(&format!("| `{bug}`: ")));
        let row = row.unwrap_or_else(|| panic!("{bug} has no row"));
        assert!(row.contains(bug.story()), "{row}");
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let [_, _, median, p95, shrunk, caught_by, _] = cells[..] else { panic!("{row}") };
        assert!(median.parse::<u64>().is_ok(), "half of the campaigns find {bug}: {median}");
        assert!(p95.trim_start_matches("> ").parse::<u64>().is_ok(), "{row}");
        assert!(shrunk.contains("operation") && caught_by.starts_with('`'), "{row}");
    }
    let (_, measured) = table.split_once("Measured by `dacapo bugs planted").expect("it says by what command");
    let (_, commit) = measured.split_once("at commit `").expect("it says of which commit");
    let (commit, _) = commit.split_once('`').expect("the commit ends");
    assert!(commit.len() == 40 && commit.chars().all(|digit| digit.is_ascii_hexdigit()), "{commit}");
}

/// Runs the binary elsewhere, but of this commit.
fn run_here(directory: &Path, arguments: &[&str]) -> Output {
    let mut command = support::dacapo(directory);
    command.env("GIT_DIR", root().join(".git")).env("GIT_WORK_TREE", root()).env("COLUMNS", "100");
    command.args(arguments).output().expect("the binary can be started")
}

/// What the lines are about: the first word of each line that does not go on with the one before.
fn heads<S: AsRef<str>>(lines: impl IntoIterator<Item = S>) -> Vec<String> {
    lines
        .into_iter()
        .filter(|line| line.as_ref().starts_with(|first: char| first.is_alphabetic()))
        .map(|line| line.as_ref().split([' ', ':']).next().unwrap_or_default().to_owned())
        .collect()
}

#[test]
fn the_campaign_that_is_shown_prints_what_it_shows() {
    let (scratch, page) = (Scratch::new("readme"), Page::of("docs/reference/campaigns.md"));
    if std::env::var_os("DACAPO_UPDATE_README").is_some() {
        page.update("success", SUCCESS, &stdout(&run_here(scratch.path(), &["sim", "bank", "--seeds", "10"])));
    }
    let shown = page.block("success");
    assert_eq!(shown[0], format!("$ {SUCCESS}"));
    let output = run(scratch.path(), &["sim", "bank", "--seeds", "10"]);
    assert_eq!(code(&output), 0, "{output:?}");
    let printed = stdout(&output);
    assert_eq!(heads(&shown[1..]), heads(printed.lines()), "{printed}");
    assert_eq!(shown.last().map(String::as_str), printed.lines().last());
}

#[test]
fn the_failure_that_is_shown_names_the_promise_in_its_words() {
    let whole = Page::of("bank/README.md");
    // Shrinking takes most of a minute. `commands` runs the campaign without that.
    let shrinks = dacapo_testkit::repeats(false, true) || std::env::var_os("DACAPO_UPDATE_README").is_some();
    let printed = (dacapo_core::planted::BUILT_IN && shrinks).then(|| {
        let scratch = Scratch::new("readme-failure");
        let output = run_here(scratch.path(), &["sim", "--bug", "overdraft-unguarded"]);
        assert_eq!(code(&output), 1, "{output:?}");
        let printed = stdout(&output);
        whole.update("failure", FAILURE, &printed);
        // A campaign has little time for shrinking, and a busy machine may need more.
        let id = printed.split_whitespace().find(|word| word.starts_with("bug-")).expect("it is saved");
        let shrunk = run_here(scratch.path(), &["shrink", id, "--time", "10m"]);
        let shown = Page::of("bank/README.md").block("failure").join("\n");
        let operations = shown.lines().find_map(|line| line.strip_prefix("plan")?.split_whitespace().next());
        let smallest = format!(" {} operations and 0 faults; minimal", operations.expect("the plan is shown"));
        assert!(stdout(&shrunk).contains(&smallest), "{shrunk:?}");
        picture::is_of_the_bug_in(scratch.path());
        printed
    });
    let judged = Judge::new(&Limits::default(), dacapo_bank::bank().properties()).summary();
    let shown = whole.block("failure");
    assert_eq!(shown[0], format!("$ {FAILURE}"));
    assert!(rows_on_screen(&shown[1..].join("\n")) <= ROWS_MAX, "{shown:#?}");
    let violated = shown.iter().find_map(|line| line.strip_prefix(VIOLATED)).expect("a promise is broken");
    let in_its_words = |name: &str, sentence: &str| violated == format!("{name}: {sentence}");
    assert!(judged.iter().any(|judged| in_its_words(judged.name, judged.sentence)), "{violated}");
    if let Some(printed) = printed {
        // Whether the deciding step is found in time depends on the machine.
        let labels =
            |text: &str| heads(text.lines().filter(|line| line.contains("  ") && !line.starts_with("decided")));
        assert_eq!(labels(&whole.block("failure").join("\n")), labels(&printed), "{printed}");
    }
}

#[test]
fn the_sources_that_are_shown_are_those_that_are_tested() {
    for (page, name, file) in [
        ("docs/guides/rust.md", "service", "cli/tests/suite/readme/greeter.rs"),
        ("docs/guides/rust.md", "unit test", "cli/tests/suite/readme/greeter.rs"),
        ("docs/guides/rust.md", "router", "cli/tests/suite/readme/router.rs"),
        ("docs/guides/rust-read-models.md", "view", "examples/seats/src/seats.rs"),
        ("docs/guides/rust-read-models.md", "table", "examples/orders/src/table.rs"),
        ("docs/guides/rust-read-models.md", "route", "examples/orders/src/lib.rs"),
        ("docs/reference/rust.md", "service", "cli/tests/suite/readme/plain_greeter.rs"),
        ("docs/guides/rust.md", "program", "cli/tests/suite/readme/program.rs"),
        ("docs/guides/rust.md", "client", "cli/tests/suite/readme/client.rs"),
        ("docs/guides/actions.md", "test", "cli/tests/suite/readme/greeting.rs"),
        ("README.md", "invariant", "examples/expiry/invariants.lua"),
        ("README.md", "typed test", "cli/src/new/rust/tests.rs"),
        ("README.md", "service", "examples/expiry/services/orders.lua"),
        ("docs/tutorials/bus-service.md", "file services/orders.lua", "examples/expiry/services/orders.lua"),
        ("docs/tutorials/bus-service.md", "file invariants.lua", "examples/expiry/invariants.lua"),
        ("docs/tutorials/bus-service.md", "file workload.lua", "examples/expiry/workload.lua"),
        ("docs/tutorials/first-bug.md", "file bank_app.py", "examples/known/web/bank_app.py"),
        ("docs/tutorials/first-bug.md", "file schema.sql", "examples/known/web/schema.sql"),
        ("docs/tutorials/first-bug.md", "file Dockerfile", "examples/known/web/Dockerfile"),
        ("docs/tutorials/first-bug.md", "file compose.yaml", "examples/known/web/compose.yaml"),
        ("docs/tutorials/first-bug.md", "file test_bank.py", "examples/known/web/test_bank.py"),
        ("docs/guides/programs.md", "server", "examples/tickets/tickets.py"),
        ("docs/guides/programs.md", "tickets' workload", "examples/tickets/workload.lua"),
        ("docs/guides/programs.md", "test", "examples/shop/tests/suite/simulated/mod.rs"),
        ("docs/guides/calls.md", "payment", "cli/tests/suite/readme/payment.rs"),
        ("docs/guides/calls.md", "part of python/payment.py", "examples/recipes/python/payment.py"),
        ("docs/guides/calls.md", "part of typescript/payment.ts", "examples/recipes/typescript/payment.ts"),
        ("docs/guides/calls.md", "script", "cli/tests/suite/lua/calls/services/welcome.lua"),
        ("examples/seats/README.md", "actions", "examples/seats/tests/suite/simulation/customers.rs"),
        ("examples/seats/README.md", "test", "examples/seats/tests/suite/simulation/mod.rs"),
        ("examples/seats/README.md", "promise", "examples/seats/tests/suite/simulation/promises.rs"),
    ] {
        let source = fs::read_to_string(root().join(file)).expect("is there").replace("pub(crate) ", "");
        let shown = Page::of(page).block(name).join("\n").replace("pub(crate) ", "");
        assert!(source.contains(shown.trim()), "{page} shows another {name} than {file} has");
    }
}

#[test]
fn every_command_of_every_page_is_one() {
    let scratch = Scratch::new("readme-commands");
    let mut tried = 0;
    for command in Page::all().iter().flat_map(Page::commands) {
        if let Some(mut arguments) = command.of_dacapo() {
            // Whatever stands before it is read first: verbs, flags and their values.
            arguments.push("--help");
            let output = run(scratch.path(), &arguments);
            assert_eq!(code(&output), 0, "{}: {:?}: {}", command.page, command.words, stderr(&output));
            tried += 1;
        } else if command.words[0] == "cargo" || command.words[0] == "tools/test" {
            names_what_there_is(&command);
        }
    }
    assert!(tried > 30, "the pages show commands: {tried}");
}

/// Packages and suites of a command for cargo, or the crate of one for `tools/test`.
fn names_what_there_is(command: &pages::Command) {
    let workspace = fs::read_to_string(root().join("Cargo.toml")).expect("is there");
    let (_, members) = workspace.split_once("\nmembers = [").expect("it has members");
    let members = members.split_once(']').expect("they end").0.split('"').skip(1).step_by(2);
    let mut packages = BTreeSet::new();
    let mut suites = BTreeSet::new();
    for member in members {
        let manifest = fs::read_to_string(root().join(member).join("Cargo.toml")).expect("is there");
        let name = manifest.lines().find_map(|line| line.strip_prefix("name = ")).expect("has a name");
        packages.insert(name.trim_matches('"').to_owned());
        let Ok(tests) = fs::read_dir(root().join(member).join("tests")) else { continue };
        suites.extend(
            tests
                .map(|entry| entry.expect("can be read").path().with_extension(""))
                .filter_map(|path| path.file_name().map(|name| name.to_string_lossy().into_owned())),
        );
    }
    let mut words = command.words.clone();
    words.retain(|word| word != "--all" && word != "--suite");
    for pair in words.windows(2) {
        let there = match pair[0].as_str() {
            "-p" | "--package" => packages.contains(&pair[1]),
            "--test" => suites.contains(&pair[1]),
            "tools/test" => ["", "dacapo-", "dacapo-example-"]
                .iter()
                .any(|prefix| packages.contains(&format!("{prefix}{}", pair[1]))),
            _ => true,
        };
        assert!(there, "{}: {:?}: there is no {}", command.page, command.words, pair[1]);
    }
}

#[test]
fn only_unoptimised_builds_say_that_they_are() {
    let target = Scratch::below(Path::new(env!("CARGO_TARGET_TMPDIR")), "profiles");
    let says_so = ["debug", "quick", "release"].map(|profile| {
        let binary = target.join(profile).join("dacapo");
        fs::create_dir(target.join(profile)).expect("can be made");
        fs::hard_link(env!("CARGO_BIN_EXE_dacapo"), &binary).expect("can be linked");
        let output =
            std::process::Command::new(binary).args(["sim", "bank", "--seeds", "1"]).current_dir(&*target).output();
        stdout(&output.expect("starts")).contains("unoptimised, and slow; the fast one is `cargo run --release")
    });
    assert_eq!(says_so, [true, true, false]);
}
