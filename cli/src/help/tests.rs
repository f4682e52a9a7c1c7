//! The help of every command: its size, its completeness and its examples.

use std::{collections::BTreeSet, ffi::OsString};

use clap::{Command, CommandFactory as _, error::ErrorKind};

use super::{EXAMPLES, GROUPS, TASKS, short::SUMMARIES, with_layout};
use crate::arguments::Arguments;

const COLUMNS: usize = 80;
const LINES: usize = 24;

/// Every command, with the words that lead to it.
fn all_commands() -> Vec<(String, Command)> {
    let mut found = Vec::new();
    let mut left = vec![("dacapo".to_owned(), Arguments::command())];
    while let Some((path, command)) = left.pop() {
        left.extend(command.get_subcommands().map(|below| (format!("{path} {}", below.get_name()), below.clone())));
        found.push((path, command));
    }
    assert!(found.iter().any(|(path, _)| path == "dacapo token new"), "verbs have verbs of their own");
    found
}

/// What a command prints for `-h` or `--help` in a terminal of this width. With 0, no line is wrapped.
fn printed(path: &str, flag: &str, columns: usize) -> String {
    let words: Vec<OsString> = path.split(' ').chain([flag]).map(OsString::from).collect();
    let help = with_layout(&words, Arguments::command()).term_width(columns).try_get_matches_from(words).unwrap_err();
    assert_eq!(help.kind(), ErrorKind::DisplayHelp, "{help}");
    help.to_string()
}

#[test]
fn every_verb_stands_in_one_group() {
    let command = Arguments::command();
    let verbs: BTreeSet<&str> =
        command.get_subcommands().filter(|verb| !verb.is_hide_set()).map(Command::get_name).collect();
    let grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, verbs)| *verbs).copied().chain(["serviced"]).collect();
    assert_eq!(grouped.len(), verbs.len());
    assert_eq!(grouped.into_iter().collect::<BTreeSet<_>>(), verbs);
}

#[test]
fn every_flag_of_sim_has_a_task() {
    let command = Arguments::command();
    let sim = command.find_subcommand("sim").unwrap();
    let flags: BTreeSet<&str> = sim.get_arguments().map(|flag| flag.get_id().as_str()).collect();
    assert_eq!(flags, TASKS.iter().flat_map(|(_, flags)| *flags).copied().chain(["scenario"]).collect());
}

#[test]
fn every_short_help_fits_a_screen() {
    let helps = all_commands().into_iter().map(|(path, _)| printed(&path, "-h", COLUMNS));
    let too_long: Vec<String> = helps.filter(|help| help.lines().count() > LINES).collect();
    assert!(too_long.is_empty(), "these need a shorter summary in help/short.rs:\n{}", too_long.join("\n"));
}

#[test]
fn a_summary_shows_its_flags_and_the_required_ones_and_points_to_the_rest() {
    let commands = all_commands();
    for summary in SUMMARIES {
        let path = format!("dacapo {}", summary.verb);
        let help = printed(&path, "-h", 0);
        for (name, text) in summary.flags {
            assert!(help.contains(text), "{path} has no flag {name}");
        }
        let (_, command) = commands.iter().find(|(other, _)| *other == path).unwrap();
        for flag in command.get_opts().filter(|flag| flag.is_required_set()) {
            assert!(summary.flags.iter().any(|(name, _)| flag.get_id() == name), "{path} hides {}", flag.get_id());
        }
        assert!(help.contains("see more with '--help'"), "{help}");
    }
}

#[test]
fn the_long_help_explains_every_flag() {
    for (path, command) in all_commands() {
        let help = printed(&path, "--help", 0);
        for flag in command.get_arguments().filter(|flag| !flag.is_hide_set()) {
            let text = flag.get_long_help().or(flag.get_help());
            let text = text.unwrap_or_else(|| panic!("{} of {path} has no text", flag.get_id())).to_string();
            assert!(text.lines().all(|line| help.contains(line)), "{path} --help lacks {text:?}");
        }
    }
}

#[test]
fn the_examples_are_accepted() {
    for example in EXAMPLES.lines().skip(1).chain(SUMMARIES.iter().map(|summary| summary.example)) {
        let parsed = Arguments::command().try_get_matches_from(shlex::split(example).unwrap());
        parsed.unwrap_or_else(|error| panic!("{example}: {error}"));
    }
}

#[test]
fn help_fits_eighty_columns_and_breaks_no_word() {
    for (path, _) in all_commands() {
        for flag in ["-h", "--help"] {
            let (help, unbroken) = (printed(&path, flag, COLUMNS), printed(&path, flag, 0));
            for line in help.lines() {
                assert!(line.chars().count() <= COLUMNS, "{path} {flag} is too wide:\n{line}");
            }
            assert!(help.split_whitespace().eq(unbroken.split_whitespace()), "{path} {flag} breaks a word:\n{help}");
        }
    }
}
