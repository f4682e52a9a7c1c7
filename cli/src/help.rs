//! The layout of the help. Its texts are the doc comments of the command line's types.
//!
//! * `--help` and `help COMMAND` show everything: verbs in groups, and the flags of a simulation by task.
//! * `-h` fits a screen of 80 columns and 24 lines. The module `short` chooses what it keeps.
//! * `reference` writes the same definitions into the manual.
//!
//! Both layouts accept the same command lines.

#[cfg(test)]
mod reference;
mod short;
#[cfg(test)]
mod tests;

use std::{ffi::OsString, fmt::Write as _};

use clap::Command;

/// The display order of a flag that comes after all others except `--help`.
pub(crate) const LAST: usize = 998;

/// The groups, each with its verbs. `serviced` is in none, since it is only for those who come from the old platform.
const GROUPS: &[(&str, &[&str])] = &[
    ("Start here", &["sim", "replay", "serve", "check", "view", "new", "demo"]),
    ("Study a failure", &["bugs", "shrink", "blame", "diff", "export", "list"]),
    ("Operate the bus", &["service", "publish", "bridge", "types", "retry", "skip", "pause"]),
    ("Look up and forget", &["events", "state", "why", "personal", "forget"]),
    ("Keep a store safe", &["backup", "restore", "verify", "copy", "accept-loss"]),
    ("Change services", &["rehearse", "fork", "join", "readers", "retire"]),
    ("Test the bus itself", &["bench", "search", "crash"]),
    ("Set up", &["doctor", "token", "completions", "man"]),
];

/// The flags of `sim`, grouped by task. Each flag is given by its field name.
const TASKS: &[(&str, &[&str])] = &[
    (
        "What to simulate",
        &["compose", "env_file", "program", "services", "with_bus", "former", "images", "images_from"],
    ),
    (
        "The workload and its checks",
        &["test", "test_read", "test_webhook", "test_ignore", "client", "check", "workload", "customers", "operations"],
    ),
    ("Faults", &["faults", "without", "lasting", "profile"]),
    (
        CAMPAIGN,
        &[
            "seeds",
            "seed",
            "time",
            "strict",
            "until_covered",
            "jobs",
            "keep_going",
            "verify",
            "partition",
            "engine",
            "bug",
        ],
    ),
    (RESULTS, &["report", "report_images", "junit", "verbose", "bugs", "no_shrink", "shrink_all"]),
    (
        "Setting up programs",
        &["variable", "port", "directory", "file", "shared_files", "prepare", "date", "stop_signal", "may_exit"],
    ),
    ("Waiting for programs", &["ready", "ready_within", "patience", "recover_within", "settling"]),
    ("Recorded requests as the workload", &["from", "at", "requests", "with_personal"]),
];

/// The tasks that only `sim` has.
const CAMPAIGN: &str = "The campaign";
const RESULTS: &str = "Results";

const EXAMPLES: &str = r#"Examples:
  dacapo sim --test "pytest e2e"
  dacapo sim --compose compose.yaml --client c:3="python3 c.py" --check set
  dacapo sim --program shop=./shop --workload shop.lua --faults power-cut"#;

/// Wide enough for the longest verb.
const VERB_WIDTH: usize = 11;

const TEMPLATE_START: &str = "{about-with-newline}\n{usage-heading} {usage}\n";

/// Applies the full or the short layout, as the arguments ask. Clap has only one template and one set of headings for both.
pub(crate) fn with_layout(words: &[OsString], command: Command) -> Command {
    let asks_for_all = words.iter().any(|word| word == "--help" || word == "help");
    if asks_for_all { full_layout(command) } else { short::short_layout(command) }
}

fn full_layout(command: Command) -> Command {
    let header = *command.get_styles().get_header();
    let groups: String = GROUPS.iter().map(|(title, verbs)| format_group(&command, title, verbs)).collect();
    let template = format!("{TEMPLATE_START}{groups}\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    command.help_template(template).mut_subcommands(|verb| match verb.get_name() {
        "sim" => group_by_task(verb, &[]).after_help(EXAMPLES),
        "replay" | "shrink" | "blame" => group_by_task(verb, &[CAMPAIGN, RESULTS]),
        _ => verb,
    })
}

/// Formats a group of verbs, each with its description.
fn format_group(command: &Command, title: &str, verbs: &[&str]) -> String {
    let (header, literal) = (*command.get_styles().get_header(), *command.get_styles().get_literal());
    let mut text = format!("\n{header}{title}:{header:#}\n");
    for verb in verbs {
        let about = command.find_subcommand(verb).and_then(Command::get_about);
        let about = about.unwrap_or_else(|| panic!("{verb} is a verb with a sentence"));
        writeln!(text, "  {literal}{verb:<VERB_WIDTH$}{literal:#}  {about}").expect("texts take all");
    }
    text
}

/// Puts the flags of a verb under the headings of their tasks.
fn group_by_task(mut verb: Command, left_out: &[&str]) -> Command {
    for (task, flags) in TASKS.iter().filter(|(task, _)| !left_out.contains(task)) {
        for (index, flag) in flags.iter().enumerate() {
            verb = verb.mut_arg(flag, |flag| flag.help_heading(*task).display_order(index));
        }
    }
    verb
}
