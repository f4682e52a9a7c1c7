//! The order of the help: verbs in groups, and the flags of `sim` by task, as people need them.

use std::fmt::Write as _;

use clap::Command;

/// The groups, each with its verbs. `serviced` is in none, since it is only for those who come from the old platform.
const GROUPS: &[(&str, &[&str])] = &[
    ("Start here", &["sim", "demo", "new", "doctor"]),
    ("Find bugs", &["replay", "shrink", "blame", "bugs", "search", "crash"]),
    (
        "Run it",
        &[
            "serve",
            "service",
            "publish",
            "types",
            "retry",
            "skip",
            "token",
            "backup",
            "restore",
            "copy",
            "accept-loss",
            "bench",
        ],
    ),
    ("Look into it", &["events", "state", "view", "why", "verify", "export", "diff", "list"]),
    ("Forget a person", &["personal", "forget"]),
    ("Change it", &["rehearse", "fork", "join", "readers", "retire"]),
    ("Set up your shell", &["completions", "man"]),
];

/// The flags of `sim` by task, each with its name in the code.
const TASKS: &[(&str, &[&str])] = &[
    ("What to simulate", &["compose", "env_file", "program", "services", "with_bus", "images", "images_from"]),
    (
        "The workload and its checks",
        &[
            "test",
            "test_read",
            "test_webhook",
            "test_ignore",
            "client",
            "check",
            "workload",
            "customers",
            "operations",
            "strict",
        ],
    ),
    ("Faults", &["faults", "without", "lasting", "profile"]),
    (
        "The campaign",
        &["seeds", "seed", "time", "until_covered", "jobs", "keep_going", "verify", "partition", "engine", "bug"],
    ),
    ("Results", &["report", "report_images", "junit", "verbose", "bugs", "no_shrink", "shrink_all"]),
    (
        "Setting up programs",
        &["variable", "port", "directory", "file", "shared_files", "prepare", "date", "stop_signal", "may_exit"],
    ),
    ("Waiting for programs", &["ready", "ready_within", "patience", "recover_within", "settling"]),
    ("Recorded requests as the workload", &["from", "at", "requests", "with_personal"]),
];

/// What `sim -h` has, each with a text that fits one line.
const FIRST_FLAGS: &[(&str, &str)] = &[
    ("compose", "The services of a compose file"),
    ("program", "One Linux program; repeatable"),
    ("test", "Race and crash the requests of a test"),
    ("client", "A program that prints its operations"),
    ("check", "Judge those: set, register, queue, bank"),
    ("workload", "Requests and invariants in Lua"),
    ("faults", "Only these kinds, such as power-cut"),
    ("seeds", "How many runs [default: 100, or all trials]"),
    ("seed", "The first seed; alone, only that one"),
    ("time", "Run for this long, such as 90s or 15m"),
    ("report", "Write pages, plans and recordings there"),
];

const EXAMPLES: &str = r#"Examples:
  dacapo sim --test "pytest e2e"
  dacapo sim --compose compose.yaml --client c:3="python3 c.py" --check set
  dacapo sim --program shop=./shop --workload shop.lua --faults power-cut"#;

/// Wide enough for the longest verb.
const VERB_WIDTH: usize = 11;

/// The same command with its verbs in groups; clap itself knows one list only.
pub(crate) fn in_groups(command: Command) -> Command {
    let (header, literal) = (*command.get_styles().get_header(), *command.get_styles().get_literal());
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (title, verbs) in GROUPS {
        writeln!(template, "\n{header}{title}:{header:#}").expect("texts take all");
        for verb in *verbs {
            let about = command.find_subcommand(verb).and_then(Command::get_about);
            let about = about.unwrap_or_else(|| panic!("{verb} is a verb with a sentence"));
            writeln!(template, "  {literal}{verb:<VERB_WIDTH$}{literal:#}  {about}").expect("texts take all");
        }
    }
    write!(template, "\n{header}Options:{header:#}\n{{options}}{{after-help}}").expect("texts take all");
    command.help_template(template).mut_subcommands(|verb| if verb.get_name() == "sim" { by_task(verb) } else { verb })
}

/// `sim` with its flags by task, and only the first ones in its short help.
fn by_task(sim: Command) -> Command {
    let flags = TASKS.iter().flat_map(|(task, flags)| flags.iter().map(move |flag| (*task, *flag)));
    let sim = flags
        .enumerate()
        .fold(sim, |sim, (place, (task, flag))| sim.mut_arg(flag, |flag| flag.help_heading(task).display_order(place)));
    let sim = sim.mut_args(|flag| match FIRST_FLAGS.iter().find(|(first, _)| flag.get_id() == first) {
        Some((_, short)) => {
            let long = flag.get_long_help().or(flag.get_help()).cloned().unwrap_or_default();
            flag.help(short).long_help(long)
        }
        None => flag.hide_short_help(true),
    });
    sim.after_help(EXAMPLES)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::Command;

    use super::{EXAMPLES, GROUPS, TASKS};
    use crate::arguments::Arguments;

    const COLUMNS: usize = 80;

    /// This command and all below it, each with the words that lead to it.
    fn all(command: &Command, path: &str, found: &mut Vec<(String, Command)>) {
        found.push((path.to_owned(), command.clone()));
        for below in command.get_subcommands() {
            all(below, &format!("{path} {}", below.get_name()), found);
        }
    }

    #[test]
    fn every_verb_stands_in_one_group() {
        let command = Arguments::command_in_groups();
        let verbs: BTreeSet<&str> =
            command.get_subcommands().filter(|verb| !verb.is_hide_set()).map(Command::get_name).collect();
        let grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, verbs)| *verbs).copied().chain(["serviced"]).collect();
        assert_eq!(grouped.len(), verbs.len());
        assert_eq!(grouped.into_iter().collect::<BTreeSet<_>>(), verbs);
    }

    #[test]
    fn every_flag_of_sim_has_a_task_and_its_short_help_fits_a_screen_and_a_half() {
        let mut sim = Arguments::command_in_groups().find_subcommand("sim").unwrap().clone().term_width(COLUMNS);
        let flags: BTreeSet<&str> = sim.get_arguments().map(|flag| flag.get_id().as_str()).collect();
        assert_eq!(flags, TASKS.iter().flat_map(|(_, flags)| *flags).copied().chain(["scenario"]).collect());
        let short = sim.render_help().to_string();
        // `--json` is added later.
        assert!(short.lines().count() < 36, "{short}");
        assert!(short.contains("--seed <") && short.contains("--time <"), "{short}");
    }

    #[test]
    fn the_examples_of_sim_are_accepted() {
        for example in EXAMPLES.lines().skip(1) {
            Arguments::command_in_groups().try_get_matches_from(shlex::split(example).unwrap()).unwrap();
        }
    }

    #[test]
    fn help_fits_eighty_columns_and_breaks_no_word() {
        let mut commands = Vec::new();
        all(&Arguments::command_in_groups(), "dacapo", &mut commands);
        assert!(commands.len() > 30, "verbs have verbs of their own");
        for (path, command) in commands {
            let render = |columns: usize| {
                let mut command = command.clone().term_width(columns);
                [command.render_help().to_string(), command.render_long_help().to_string()]
            };
            let unbroken: String = render(0).concat();
            let known: BTreeSet<&str> = unbroken.split_whitespace().collect();
            for help in render(COLUMNS) {
                for line in help.lines() {
                    assert!(line.chars().count() <= COLUMNS, "{path} --help is too wide:\n{line}");
                }
                for word in help.split_whitespace() {
                    assert!(known.contains(word), "{path} --help breaks a word: {word:?}");
                }
            }
        }
    }
}
